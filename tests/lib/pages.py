"""Checks the Markdown files: links, code blocks, quoted code, and references to files outside the repository."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import repository
from children import ROOT, run
from report import Part

# A code block, with the optional comment that names its source file or explains why it is not run.
BLOCK = re.compile(r"(?:^<!-- (lines of|not run:) ([^>]+?) -->\n)?^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
LINK = re.compile(r"\]\(([^()\s]+(?:\([^()\s]*\)[^()\s]*)*)\)|^\[[^\]]+\]: (\S+)$", re.MULTILINE)
HEADING = re.compile(r"^#{1,6} +(.+?) *#*$", re.MULTILINE)
# Design notes that are not part of the repository.
ELSEWHERE = r"\b(design|contract|guide)\.md\b|\.\./shared/"
CRATES = json.loads((ROOT / "release" / "crates.json").read_text())
PACKAGE_READMES = [
    f"{folder}/README.md" for folder in (*CRATES.values(), "python", "wasm", "bindings/uniffi", "bindings/uniffi/swift")
]


def shell_blocks(page: Path) -> list[str]:
    """Returns the `sh` blocks that are neither marked as not run, nor quoted from a file, which has its own test."""
    return [code for mark, _, language, code in BLOCK.findall(page.read_text()) if language == "sh" and not mark]


def printed(code: str) -> list[str]:
    """Returns the lines that the `prints` comments of a block promise."""
    return re.findall(r"(?:#|//) prints (.+)$", code, re.MULTILINE)


def check(part: Part) -> None:
    """Checks all Markdown files."""
    pages = {name: (ROOT / name).read_text() for name in repository.files("*.md")}
    found = {
        "links lead to files and headings": [failure for name, text in pages.items() for failure in _links(name, text, pages)],
        "no suite skips an unmarked block": [failure for name, text in pages.items() for failure in _skipped(name, text)],
        "quoted code matches its source": [failure for name, text in pages.items() for failure in _quotes(name, text)],
        "no references to files outside the repository": _elsewhere(),
    }
    for title, messages in found.items():
        part.verdict(title, "; ".join(messages))


def _links(name: str, text: str, pages: dict[str, str]) -> Iterator[str]:
    prose = re.sub(r"`[^`\n]*`", "", BLOCK.sub("", text))
    for link in (first or second for first, second in LINK.findall(prose)):
        if re.match(r"[a-z]+:", link):
            continue
        path, _, heading = link.partition("#")
        target = ((ROOT / name).parent / path).resolve() if path else ROOT / name
        if path and name in PACKAGE_READMES:
            yield f"{name}: {link} is broken in the installed package"
        elif not target.is_relative_to(ROOT) or not target.exists():
            yield f"{name}: {link} leads nowhere"
        elif heading and target.suffix == ".md" and heading not in _headings(pages, target):
            yield f"{name}: {link} has no such heading"


def _headings(pages: dict[str, str], file: Path) -> set[str]:
    """Returns the anchors that GitHub generates for a page."""
    anchors: list[str] = []
    for heading in HEADING.findall(BLOCK.sub("", pages[str(file.relative_to(ROOT))])):
        plain = re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading)
        anchor = re.sub(r"[^\w\- ]", "", plain.lower()).replace(" ", "-")
        repeats = sum(re.fullmatch(re.escape(anchor) + r"(-\d+)?", one) is not None for one in anchors)
        anchors.append(f"{anchor}-{repeats}" if repeats else anchor)
    return set(anchors)


def _skipped(name: str, text: str) -> Iterator[str]:
    """Yields a failure for each block that a reader would take to be tested, but whose language no suite runs."""
    compiled = ("rust", "kotlin", "java", "swift") if name.startswith("docs/guide/") else ()
    for mark, _, language, _ in BLOCK.findall(text):
        if not mark and language in ("", "bash", "shell", "console", *compiled):
            yield f"{name}: no suite runs a block of ```{language}: use ```sh, quote a tested file, or mark it as not run"


def _quotes(name: str, text: str) -> Iterator[str]:
    """Yields a failure for each quoted block that is missing from its source file."""
    for mark, file, _, block in BLOCK.findall(text):
        if mark == "lines of":
            quoted, source = _lines(block), _lines((ROOT / file).read_text())
            if not any(source[at : at + len(quoted)] == quoted for at in range(len(source))):
                yield f"{name}: a code block differs from {file}"


def _lines(text: str) -> list[str]:
    """Returns the non-empty lines, stripped of indentation."""
    return [line.strip() for line in text.splitlines() if line.strip()]


def _elsewhere() -> list[str]:
    status, text = run(["git", "grep", "-nIE", "--untracked", ELSEWHERE, "--", ":!tests/lib/pages.py"], timeout=60, quiet=True)
    # Status 1 means that nothing matches.
    return [] if status == 1 else [":".join(line.split(":")[:2]) for line in text.splitlines()] or ["git grep failed"]
