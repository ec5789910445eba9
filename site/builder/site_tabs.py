"""Converts language tabs, which GitHub shows as plain sections, to the site generator's syntax."""

import re

LANGUAGES = ["Python", "JavaScript", "Rust", "Java"]
OPTIONAL: tuple[list[str], ...] = ([], ["Kotlin"], ["Swift"], ["Kotlin", "Swift"])
START, END = "<!-- tabs -->", "<!-- end of tabs -->"
# Code is matched first, so that what looks like markup in it is left alone. Misspelt markers match too.
TOKEN = re.compile(
    r"(?s:^```.*?^```$)|^(?P<marker> *<!--[\w /]{0,8}\btabs? *-->.*)|^\*\*(?P<label>[\w ]+)\*\*$|^(?P<heading>#+ .*)",
    re.MULTILINE | re.IGNORECASE,
)


def convert(text: str) -> str:
    """Returns the page with its tabs converted. Raises `ValueError` if their markup is malformed."""
    labels: list[str] | None = None
    start = 0

    def replace(match: re.Match[str]) -> str:
        nonlocal labels, start
        line = text.count("\n", 0, match.start()) + 1
        if labels is None and match["marker"] == START:
            labels, start = [], match.end()
            return ""
        if labels is not None and match["marker"] == END:
            if not any(labels == LANGUAGES + more for more in OPTIONAL):
                raise ValueError(f"line {line}: the tabs are {labels}: use {LANGUAGES}, then optionally Kotlin and Swift")
            labels = None
            return "\n///\n"
        if match["marker"]:
            raise ValueError(f"line {line}: found {match[0]}, but expected {START if labels is None else END}")
        if labels is not None and match["heading"]:
            raise ValueError(f"line {line}: a tab can't contain a heading: put {END} before it")
        if labels is not None and match["label"]:
            if not labels and text[start : match.start()].strip():
                raise ValueError(f"line {line}: the text before this label is in no tab: move it above {START}")
            labels.append(match["label"])
            return ("\n///\n\n" if labels[1:] else "") + f"/// tab | {match['label']}\n"
        return match[0]

    converted = TOKEN.sub(replace, text)
    if labels is not None:
        raise ValueError(f"the last tabs are not closed: add {END}")
    return converted
