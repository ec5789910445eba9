"""The hand-written result tuples. _results.py has those that are generated from core's structs."""

from collections import namedtuple

__all__ = ["DataKey"]


class DataKey(namedtuple("DataKey", "plaintext ciphertext")):
    """A new random key. Store its ciphertext; Transit.decrypt returns the plaintext again."""

    __slots__ = ()
    __module__ = "baokit"


class Request(namedtuple("Request", "method target headers status")):
    """A request to the dev server: its method, path with query, names of headers, and the answer's status."""

    __slots__ = ()
    __module__ = "baokit.testing"

    def __repr__(self):
        return f"Request({self.method} {self.target} -> {self.status})"
