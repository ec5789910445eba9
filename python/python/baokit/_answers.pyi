# Types of what operations and the dev server answer.

from typing import NamedTuple

from ._baokit import Plaintext

__all__ = ["DataKey"]

class DataKey(NamedTuple):
    plaintext: Plaintext
    ciphertext: str

class Request(NamedTuple):
    method: str
    target: str
    headers: list[str]
    status: int
