# Types of what operations and the dev server answer.

from typing import Literal, NamedTuple

__all__ = ["Change"]

class Change(NamedTuple):
    old_version: int
    new_version: int
    @property
    def created(self) -> Literal["key", "secret"] | None: ...

class Request(NamedTuple):
    method: str
    target: str
    headers: list[str]
    status: int
