"""Recognises the hosts that mean this machine alone. Clients and servers trust these more than others."""

from ipaddress import ip_address


def is_loopback(host: str) -> bool:
    """Return whether a host is `localhost` or a loopback address.

    No name is resolved, because anybody can point a name of their own at a loopback address.
    """
    try:
        return host == "localhost" or ip_address(host).is_loopback
    except ValueError:
        return False
