"""The site's Python reference, which griffe reads from the sources and stubs without importing them.

mkdocstrings loads this file as an extension. As a script, `python_api.py FOLDER` writes a page for each public module, and prints
the public items that have no description, one per line, after their file.
"""

import sys
from collections.abc import Iterator
from pathlib import Path

import griffe  # type: ignore[import-not-found]

ROOT = Path(__file__).resolve().parents[1]
PAGE = """---
title: {module}
---

::: {module}
    options:
      members: {members}
"""
ERROR_CAUSES = {
    "CallerError": "the application's arguments, settings or use of the client",
    "PolicyError": "a missing permission, or a rejected login",
    "ServerError": "OpenBao or its proxy",
    "TransportError": "the network",
    "InternalError": "a bug in baokit",
}


class PublicApi(griffe.Extension):  # type: ignore[misc]
    """Supplies what the package only computes when it is imported."""

    def on_class(self, *, cls: griffe.Class, **_: object) -> None:
        # Native classes have only `__new__`, but the reference takes a constructor's signature from `__init__`.
        new = cls.members.get("__new__")
        if new and "__init__" not in cls.members:
            cls.set_member("__init__", griffe.Function("__init__", parameters=new.parameters, docstring=new.docstring))

    def on_package(self, *, pkg: griffe.Module, **_: object) -> None:
        # The exception classes are created from core's table, and declared only in the stubs.
        for name in pkg["_errors"].exports:
            pkg.set_member(name, griffe.Alias(name, pkg["_errors"][name]))
        for name, cause in ERROR_CAUSES.items():
            pkg["_errors"][name].docstring = griffe.Docstring(f"An error caused by {cause}. `ERROR_CODES` lists the codes.")
        # The class's attributes are only placeholders: each error has its own values.
        for attribute in pkg["_errors.BaokitError"].attributes.values():
            attribute.value = None
        for name, setting in pkg["_settings.SecretsApiSettings"].members.items():
            setting.docstring = pkg["_settings.Settings"][name].docstring
        # griffe takes an assignment in `__init__` for a new attribute, which would hide the inherited description.
        for name in ("_strategy._OnClient", "_base._Checked"):
            pkg[f"crudservice.{name}"].del_member("client")
        # The package builds `__all__` from its imports.
        pkg.exports = [name for name, member in pkg.members.items() if member.is_alias and not name.startswith("_")]


def public_names(module: griffe.Module) -> list[str]:
    """Returns the names in `__all__`, or else those that the module defines."""
    names = module.exports or [name for name, member in module.members.items() if not member.is_alias]
    return sorted(name for name in names if not name.startswith("_"))


def undescribed(item: griffe.Object) -> Iterator[str]:
    """Yields the file and name of `item` and of its public members, if they have no docstring."""
    item = item.final_target if item.is_alias else item
    if not item.docstring:
        yield f"{item.filepath.relative_to(ROOT)} {item.path}"
    if item.is_module or item.is_class:
        for name in public_names(item) if item.is_module else item.all_members:
            if not name.startswith("_"):
                yield from undescribed(item[name])


def main(folder: Path) -> None:
    extensions = griffe.load_extensions(PublicApi())
    package = griffe.load("baokit", search_paths=[ROOT / "python" / "python"], allow_inspection=False, extensions=extensions)
    folder.mkdir(parents=True)
    submodules = [module for name, module in package.members.items() if not name.startswith("_") and module.is_module]
    for module in [package, *submodules]:
        (folder / f"{module.path}.md").write_text(PAGE.format(module=module.path, members=public_names(module)))
        for line in undescribed(module):
            print(line)


if __name__ == "__main__":
    main(Path(sys.argv[1]))
