"""Reads a scheduler's metrics without a server."""


def scraped(metrics) -> bytes:
    """Return the page that a client gets if it asks for no particular format."""
    page, _ = metrics.negotiated(accept="")
    return page
