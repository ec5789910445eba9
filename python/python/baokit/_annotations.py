"""Looks through aliases, unions and nested classes in the type annotations of settings."""

from annotationlib import Format, get_annotations
from collections.abc import Callable, Iterator
from types import UnionType
from typing import Annotated, Any, Literal, Union, get_args, get_origin, get_type_hints

# A bound for recursive aliases, such as `type A = A | None`.
_MAX_DEPTH = 16


def unwrap(annotation: object) -> tuple[object, list[object]]:
    """Returns the type behind aliases, `NewType` and `Annotated`, and their metadata, innermost first."""
    metadata: list[object] = []
    for _ in range(_MAX_DEPTH):
        if get_origin(annotation) is Annotated:
            annotation, *inner = get_args(annotation)
            metadata = inner + metadata
        elif (target := _target(annotation)) is not None:
            annotation = target
        else:
            break
    return annotation, metadata


def alternatives(annotation: object, depth: int = 0) -> Iterator[object]:
    """Yields the members of a union other than `None`, or else the type itself, without type arguments."""
    kind, _ = unwrap(annotation)
    if get_origin(kind) in (Union, UnionType) and depth < _MAX_DEPTH:
        for member in get_args(kind):
            yield from alternatives(member, depth + 1)
    elif kind is not type(None):
        yield get_origin(kind) or kind


def accepts_none(annotation: object, depth: int = 0) -> bool:
    """Returns whether `None` is a value of the type."""
    kind, _ = unwrap(annotation)
    if get_origin(kind) in (Union, UnionType, Literal) and depth < _MAX_DEPTH:
        return any(accepts_none(member, depth + 1) for member in get_args(kind))
    return kind in (None, type(None), Any, object)


def reachable(annotation: object, fields_of: Callable[[type], list[object]]) -> Iterator[object]:
    """Yields each type and each piece of metadata in an annotation once, including those of the fields of classes."""
    # Holding the objects keeps their IDs unique.
    seen: dict[int, object] = {}
    pending = [annotation]
    while pending:
        part = pending.pop()
        if id(part) not in seen:
            seen[id(part)] = part
            yield part
            pending += [*get_args(part), get_origin(part), _target(part)]
            if isinstance(part, type) and get_origin(part) is None:
                pending += fields_of(part)


def declared(cls: type) -> list[object]:
    """Returns the annotations of a class. If a name in them can't be resolved, postponed annotations stay strings."""
    try:
        return list(get_type_hints(cls, include_extras=True).values())
    except Exception:  # Evaluating an annotation can raise anything.
        hints = [hint for base in cls.__mro__ for hint in get_annotations(base, format=Format.FORWARDREF).values()]
        return [getattr(hint, "__forward_arg__", hint) for hint in hints]


def _target(annotation: object) -> object:
    """Returns what a `type` alias or a `NewType` stands for, or `None`."""
    return getattr(annotation, "__value__", None) or getattr(annotation, "__supertype__", None)
