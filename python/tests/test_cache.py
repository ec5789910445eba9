"""The read cache and its two settings."""

from baokit import Client
from baokit.testing import DevServer

URI = "openbao+kv2://secret/app/cached#token"


def test_cached_secret_is_readable_while_sealed(baokit_server: DevServer) -> None:
    with Client.from_env(baokit_server.env, cache_ttl=30, cache_stale_if_error=60) as client:
        client.write(URI, "first-value")
        assert client.read(URI).expose() == "first-value"
        baokit_server.seal()
        assert client.read(URI).expose() == "first-value"
