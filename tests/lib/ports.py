"""Ports for servers that can't listen on port 0 and report the result."""

import socket


def free_port() -> int:
    """Returns a port of 127.0.0.1 that stays reserved for a minute; see tests/openbao/src/port.rs."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        listener.accept()[0].close()
        return int(listener.getsockname()[1])
