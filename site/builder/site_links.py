"""Checks the built site: every link and anchor exists, and no page loads anything from another host."""

import os
import re
from html.parser import HTMLParser
from pathlib import Path
from urllib.parse import unquote, urlsplit

CSS_URL = re.compile(r"""(?:url\(|@import +(?=["']))\s*["']?([^"')\s]+)""")
# rustdoc's source view resolves ranges of lines with a script.
LINE_RANGE = re.compile(r"\d+-\d+")
# An unresolved link of rustdoc, such as `crate::Span`, also looks like a URL with a scheme.
SCHEMES = {"http", "https", "file", "mailto", "data", "javascript"}


class Page(HTMLParser):
    """The anchors of an HTML file, its links, the resources that it loads, and where it redirects to."""

    def __init__(self, file: Path) -> None:
        super().__init__()
        self.anchors: set[str] = {"", "top"}
        self.links: set[str] = set()
        self.resources: set[str] = set()
        self.redirect: str | None = None
        self.feed(file.read_text())

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if value is None:
                continue
            if name == "id" or (tag, name) == ("a", "name"):
                self.anchors.add(value)
            elif (tag, name) == ("a", "href"):
                self.links.add(value)
            elif name in ("href", "src"):
                self.resources.add(value)
            elif (tag, name) == ("meta", "content") and value.startswith("0;URL="):
                self.redirect = value.removeprefix("0;URL=")


def problems(site: Path) -> list[str]:
    """Returns a message for each broken link and each resource on another host. Links to other hosts aren't followed."""
    pages = {file: Page(file) for file in site.rglob("*.html")}
    resources = {file: set(CSS_URL.findall(file.read_text())) for file in site.rglob("*.css")}
    resources |= {file: page.resources for file, page in pages.items()}
    found = []
    for file, urls in resources.items():
        name = file.relative_to(site)
        found += [f"{name} loads {url} from another host" for url in urls if urlsplit(url).netloc]
        links = pages[file].links if file in pages else set()
        found += [f"{name}: {url} is broken" for url in urls | links if not _exists(site, file, url, pages)]
    return sorted(found)


def _exists(site: Path, file: Path, url: str, pages: dict[Path, Page]) -> bool:
    parts = urlsplit(url)
    if parts.scheme or parts.netloc:
        return parts.scheme in SCHEMES
    target = Path(os.path.normpath(file.parent / unquote(parts.path))) if parts.path else file
    # rustdoc redirects from an item's private module to its public page, and keeps the anchor.
    if target in pages and (redirect := pages[target].redirect):
        target = Path(os.path.normpath(target.parent / redirect))
    if target not in pages:
        return target.is_relative_to(site) and target.is_file()
    return not pages[target].anchors.isdisjoint({parts.fragment, unquote(parts.fragment)}) or (
        target.name.endswith(".rs.html") and LINE_RANGE.fullmatch(parts.fragment) is not None
    )
