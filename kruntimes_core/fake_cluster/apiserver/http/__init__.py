"""Serves an `ApiServer` over HTTP. No other part of the API server imports aiohttp."""
