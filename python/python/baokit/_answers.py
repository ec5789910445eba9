"""The hand-written result tuples. _results.py has those that are generated from core's structs."""

from collections import namedtuple

__all__ = ["Change"]


class Change(namedtuple("Change", "old_version new_version")):
    """The versions before (0 if there was none) and after a write or rotation: `old, new = client.write(…)`.

    The attribute `created` is "key" or "secret" if the change created one, None if it replaced a value. Check it after a
    rotation: if the key was misspelt, the old value is still in use.
    """

    __module__ = "baokit"
    created = None

    def __new__(cls, old_version, new_version, created=None):
        change = super().__new__(cls, old_version, new_version)
        change.created = created
        return change

    def __repr__(self):
        created = f", created={self.created!r}" if self.created else ""
        return f"Change(old_version={self.old_version}, new_version={self.new_version}{created})"


class Request(namedtuple("Request", "method target headers status")):
    """A request to the dev server: its method, path with query, names of headers, and the answer's status."""

    __slots__ = ()
    __module__ = "baokit.testing"

    def __repr__(self):
        return f"Request({self.method} {self.target} -> {self.status})"
