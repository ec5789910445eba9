"""The suites manual and site: build the Markdown files and the API references into target/site, and check the result."""

import os
import re
import shutil
import sys
from pathlib import Path
from urllib.parse import quote, unquote

import repository
import site_links
import site_llms
import site_references
import site_search
import site_tabs
import tools
from children import ROOT
from report import Part
from site_references import CONFIG, WORK

SITE = ROOT / "target" / "site"
PAGES = WORK / "pages"
# Code is matched first, so that what looks like a link in it is left alone.
CODE_OR_LINK = re.compile(
    r"^```.*?^```$|`[^`\n]*`|(?P<start>\]\(|^\[[^\]\n]+\]: )(?P<path>[^()\s:#]+)(?=[#)]|$)", re.MULTILINE | re.DOTALL
)
TABLE_ROW = re.compile(r"^\|.*\|$", re.MULTILINE)
IMAGES = (".svg", ".png")
# Scripts that the theme would otherwise load from a CDN, and their npm packages.
SCRIPTS = {"mermaid.js": "@mermaid-js/tiny/dist/mermaid.tiny.js", "iframe-worker.js": "iframe-worker/shim/index.js"}

UNSEARCHED = "---\nsearch: {exclude: true}\n---\n"
# By top-level file or folder. GitHub would show front matter as a table, so only the site's copies have it.
FRONT_MATTER = {"README.md": "---\nhide: [toc]\n---\n", "CHANGELOG.md": UNSEARCHED, "tests": UNSEARCHED}


def manual(part: Part) -> None:
    """builds the manual; tests its search, tabs and layout in Chromium, at the widths of a laptop and a phone"""
    part.check("the markup of tabs", [sys.executable, "-B", "site/builder/test_site_tabs.py"])
    if build(part):
        env = {"NODE_PATH": str(tools.npm_packages("site", CONFIG)), "CHROMIUM": str(shutil.which("chromium"))}
        part.tap("the manual in Chromium", ["node", "--test-reporter=tap", CONFIG / "manual.test.mjs"], env=env)


def site(part: Part) -> None:
    """builds the manual and the API references into target/site; checks links and descriptions"""
    if not build(part):
        return
    site_references.rust(part, SITE / "api" / "rust")
    site_references.typescript(part, SITE / "api" / "typescript")
    site_references.kotlin(part, SITE / "api" / "kotlin")
    part.verdict("links resolve, and nothing loads from another host", "\n".join(site_links.problems(SITE)))
    print(f"the site is at {(SITE / 'index.html').as_uri()}")


def build(part: Part) -> bool:
    """Builds the Markdown files and the Python reference. Returns whether that succeeded."""
    for folder in (SITE, WORK):
        shutil.rmtree(folder, ignore_errors=True)
    packages = tools.python_packages(CONFIG / "requirements.txt")
    # mkdocstrings looks for ruff on the PATH.
    environment = {"PYTHONPATH": str(packages), "PATH": f"{packages / 'bin'}{os.pathsep}{os.environ['PATH']}"}
    environment["PYTHONDONTWRITEBYTECODE"] = "1"
    sources = _copy_pages(part)
    site_references.python(part, PAGES / "api" / "python", environment)

    config = (CONFIG / "zensical.toml").read_text()
    pages = {str(file.relative_to(PAGES)) for file in PAGES.rglob("*.md")}
    listed = set(re.findall(r'"([^"\n]+\.md)"', config))
    errors = [f"add {name} to `nav` in site/zensical.toml" for name in sorted(pages - listed)]
    errors += [f"{name} doesn't exist: remove it from site/zensical.toml" for name in sorted(listed - pages)]
    part.verdict("the navigation lists every page", "\n".join(errors))

    shutil.copy(CONFIG / "zensical.toml", WORK)
    shutil.copytree(CONFIG / "theme", WORK / "theme")
    for name, source in SCRIPTS.items():
        shutil.copy(tools.npm_packages("site", CONFIG) / source, WORK / "theme" / "assets" / name)
    command = [sys.executable, "-m", "zensical", "build", "--strict"]
    if not part.check("zensical", command, cwd=WORK, env=environment, expect=site_references.warnings):
        return False
    (WORK / "html").rename(SITE)
    site_search.adjust(SITE)
    site_llms.write(SITE, config, sources)
    # These need the site's URL, which isn't known here.
    for name in ("404.html", "sitemap.xml"):
        (SITE / name).unlink()
    return True


def _copy_pages(part: Part) -> dict[str, str]:
    """Copies the Markdown files and their images, and points links to any other file at the repository.

    Returns each file's text by its name, with those links but without the site generator's syntax.
    """
    sources = {}
    missing: list[str] = []
    malformed = []
    for page in (ROOT / name for name in repository.files("*.md", ":!.github")):
        source = _relink(page, missing)
        sources[str(page.relative_to(ROOT))] = source
        text = TABLE_ROW.sub(_unescape_pipes, source)
        try:
            text = site_tabs.convert(text)
        except ValueError as error:
            malformed.append(f"{page.relative_to(ROOT)}: {error}")
        _copy_of(page).write_text(FRONT_MATTER.get(page.relative_to(ROOT).parts[0], "") + text)
    part.verdict("language tabs are well-formed", "\n".join(malformed))
    part.verdict("links to source files resolve", "\n".join(missing))
    return sources


def _relink(page: Path, missing: list[str]) -> str:
    def replace(match: re.Match[str]) -> str:
        if not match["path"] or match["path"].endswith(".md"):
            return match[0]
        target = (page.parent / unquote(match["path"])).resolve()
        if not target.is_relative_to(ROOT) or not target.exists():
            missing.append(f"{page.relative_to(ROOT)}: {match['path']} doesn't exist")
        elif target.suffix in IMAGES:
            shutil.copy(target, _copy_of(target))
        else:
            return match["start"] + _source_url(target)
        return match[0]

    return CODE_OR_LINK.sub(replace, page.read_text())


def _unescape_pipes(row: re.Match[str]) -> str:
    """GitHub needs a backslash before a pipe in a table's code, but Python-Markdown would show it."""
    return re.sub(r"`[^`]*`", lambda code: code[0].replace("\\|", "|"), row[0])


def _copy_of(file: Path) -> Path:
    copy = PAGES / file.relative_to(ROOT)
    copy.parent.mkdir(parents=True, exist_ok=True)
    return copy


def _source_url(file: Path) -> str:
    """Returns the URL of a file or folder at the commit that a workflow builds, or else in this checkout."""
    server, repository, commit = (os.environ.get(f"GITHUB_{name}") for name in ("SERVER_URL", "REPOSITORY", "SHA"))
    if not (server and repository and commit):
        return file.as_uri()
    return f"{server}/{repository}/{'tree' if file.is_dir() else 'blob'}/{commit}/{quote(str(file.relative_to(ROOT)))}"
