"""Adjusts the search index, so that a task finds its guide and a setting's name finds its definition.

The search ranks any match in a title above all matches in text, and accepts prefixes. It ignores a page's `boost`.
"""

import json
import re
from pathlib import Path
from typing import Any

# The lists that tests/docs/settings.rs writes below a setting's heading.
OTHER_NAMES = re.compile(r"<li>(?:Option|Aliases|If unset).*?</li>")
NAME = re.compile(r"<code>\w+</code>")
TAG_OR_WORD = re.compile(r"(<[^>]*>)|[A-Za-z0-9]+")
WORD_JOINER = "\N{WORD JOINER}"

Item = dict[str, Any]


def adjust(site: Path) -> None:
    index = json.loads((site / "search.json").read_text())
    items = index["items"]
    items += _other_names(items)
    for item in items:
        if item["location"].startswith("api/python/"):
            _demote(item)
    # Equally good matches stay in the order of the index.
    items.sort(key=lambda item: not item["location"].startswith("docs/guide/"))
    text = json.dumps(index, separators=(",", ":"))
    (site / "search.json").write_text(text)
    # A page that is opened from a file loads this copy.
    (site / "search.js").write_text(f"var __index = {text};")


def _other_names(items: list[Item]) -> list[Item]:
    """Returns a result for each option, alias and fallback variable, which leads to the setting."""
    entries = [item for item in items if NAME.fullmatch(item["title"])]
    titles = {item["title"] for item in entries}
    added = []
    for entry in entries:
        names = dict.fromkeys(NAME.findall("".join(OTHER_NAMES.findall(entry["text"]))))
        # They have no text, or a search for its words would list the setting once for each name.
        others = [entry | {"title": name, "text": ""} for name in names if name not in titles]
        added += others
        # The breadcrumbs decide between titles that match equally well.
        for item in (entry, *others):
            item["path"] = [*item["path"], item["title"]]
    return added


def _demote(item: Item) -> None:
    """Makes an item of the Python reference match only by its text, which ranks it below every matching heading.

    Each word of the title gets an invisible first character, so that no query is a prefix of it.
    """
    name = item["title"].partition(" ")[0]
    item["text"] = f"<p>{name}</p> {item['text']}"
    item["title"] = TAG_OR_WORD.sub(lambda found: found[1] or WORD_JOINER + found[0], item["title"])
