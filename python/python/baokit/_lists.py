"""The results of list and search operations."""

from collections.abc import Iterator
from dataclasses import dataclass

from ._results import Entry
from ._uris import SecretUri

__all__ = ["Entries", "Names", "Search"]


@dataclass(frozen=True)
class Names:
    """The names in a folder, as an iterable. A folder's name ends in a slash. Each name can be passed back unchanged.

    `is_complete` is False if names may be missing, because a policy hides some and limits the length of lists.
    """

    names: list[str]
    """The names of the secrets and subfolders."""
    is_complete: bool
    """False if names may be missing."""

    def __iter__(self) -> Iterator[str]:
        return iter(self.names)

    def __len__(self) -> int:
        return len(self.names)


@dataclass(frozen=True)
class Entries:
    """The entries of a folder, with each secret's metadata, as an iterable. See `Names` for `is_complete`."""

    entries: list[Entry]
    """The secrets and subfolders."""
    is_complete: bool
    """False if entries may be missing."""

    def __iter__(self) -> Iterator[Entry]:
        return iter(self.entries)

    def __len__(self) -> int:
        return len(self.entries)


@dataclass(frozen=True)
class Search:
    """The URIs that a search found, as an iterable sorted by path.

    `is_complete` is False if secrets may be missing: there were too many, or the token lacks access to some.
    """

    uris: list[SecretUri]
    """The URIs of the matching secrets."""
    is_complete: bool
    """False if matching secrets may be missing."""

    def __iter__(self) -> Iterator[SecretUri]:
        return iter(self.uris)

    def __len__(self) -> int:
        return len(self.uris)


Names.__module__ = Entries.__module__ = Search.__module__ = "baokit"
