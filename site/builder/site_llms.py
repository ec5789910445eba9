"""Writes llms.txt, an index of the manual for language models, and the Markdown files that it links to."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

# These sections are for applications. The others go below "Optional", which a reader with little room may skip.
MAIN_SECTIONS = ("Home", "Guide", "Reference", "Languages and APIs")
SECTION_HEADING = re.compile(r"^```.*?^```$|^## ([^\n]+)", re.MULTILINE | re.DOTALL)


def write(site: Path, config: str, pages: dict[str, str]) -> None:
    """Lists the pages in the order of the navigation. `pages` maps each file's name to its Markdown."""
    project = tomllib.loads(config)["project"]
    sections: dict[str, list[str]] = {}
    for section in project["nav"]:
        ((title, entries),) = section.items()
        links = [_link(name, pages[name]) for name in _files(entries) if name in pages]
        sections.setdefault(title if title in MAIN_SECTIONS else "Optional", []).extend(links)
    blocks = [f"# {project['site_name']}", f"> {project['site_description']}"]
    for title, links in sections.items():
        blocks += [f"## {title}", "\n".join(links)]
    (site / "llms.txt").write_text("\n\n".join(blocks) + "\n")
    for name, text in pages.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).write_text(text)


def _files(entry: str | list[Any] | dict[str, Any]) -> Iterator[str]:
    if isinstance(entry, str):
        yield entry
    else:
        for child in entry.values() if isinstance(entry, dict) else entry:
            yield from _files(child)


def _link(name: str, text: str) -> str:
    """Returns a list item with the page's title, and its section headings as the description."""
    title = re.search(r"^# (.+)", text, re.MULTILINE)
    headings = "; ".join(filter(None, SECTION_HEADING.findall(text)))
    return f"- [{title[1] if title else name}]({name})" + (f": {headings}" if headings else "")
