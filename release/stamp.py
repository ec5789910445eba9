#!/usr/bin/env python3
"""Writes the repository's URL into the manifest of every published package, and points its README at the registry and the manual.

Run it in a fresh checkout, and don't commit the result.
"""

import argparse
import json
import re
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
POMS = ("bindings/uniffi/kotlin/pom.xml", "bindings/uniffi/android/pom.xml", "bindings/spring-boot/pom.xml")
CRATES = json.loads((ROOT / "release" / "crates.json").read_text())
READMES = [f"{folder}/README.md" for folder in (*CRATES.values(), "python", "wasm", "bindings/uniffi", "bindings/uniffi/swift")]
# What a README says in the repository, and what it says in the published package.
INSTALLATION = {
    "baokit isn't on crates.io yet, so depend on a clone:": "Add this to `Cargo.toml`:",
    "baokit isn't on crates.io yet. In a clone, run `cargo install --locked --path cli/baokit`.": (
        "Run `cargo install --locked baokit-cli`."
    ),
    "baokit isn't on PyPI yet.": "Run `pip install baokit`.",
    "baokit isn't on npm yet.": "Run `npm install baokit`.",
}
# A page of the manual, as a README names it in the repository. One that is already a link follows a bracket.
MANUAL_PAGE = re.compile(r"(?<!\[)`(docs/[\w/-]+\.md)`")
# These characters need no escaping in TOML, JSON or XML.
URL = re.compile(r"https://[\w.:-]+/[\w.-]+/[\w.-]+", re.ASCII)


def main() -> None:
    """Stamps the checkout that contains this script."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("url", help="https://HOST/OWNER/NAME")
    url = parser.parse_args().url
    if not URL.fullmatch(url) or url.endswith(".git"):
        parser.error("the URL must have the form https://HOST/OWNER/NAME, without .git")
    profile = url.rpartition("/")[0]
    owner = profile.rpartition("/")[2]
    for folder in CRATES.values():
        insert(f"{folder}/Cargo.toml", "license.workspace = true\n", f'repository = "{url}"\n')
    insert("python/pyproject.toml", 'dynamic = ["version"]\n', f'urls = {{ Repository = "{url}" }}\n')
    repository = json.dumps({"type": "git", "url": f"git+{url}.git"})
    insert("wasm/npm/package.json", '  "name": "baokit",\n', f'  "repository": {repository},\n')
    elements = f"""\
  <url>{url}</url>
  <scm>
    <url>{url}</url>
    <connection>scm:git:{url}.git</connection>
    <developerConnection>scm:git:{url}.git</developerConnection>
  </scm>
  <developers>
    <developer><id>{owner}</id><name>{owner}</name><url>{profile}</url></developer>
  </developers>
"""
    for pom in POMS:
        insert(pom, "  </licenses>\n", elements)
    [version] = re.findall(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(encoding="utf-8"), re.MULTILINE)
    for readme in READMES:
        use_registry(readme, version)
        link_manual(readme, url, version)


def use_registry(name: str, version: str) -> None:
    """Makes a README install this version from its registry, instead of from a clone."""
    text = (ROOT / name).read_text(encoding="utf-8")
    for unpublished, published in INSTALLATION.items():
        text = text.replace(unpublished, published)
    text = re.sub(r'path = "\.\./baokit/[^"]+"', f'version = "{version}"', text)
    (ROOT / name).write_text(text, encoding="utf-8")


def link_manual(name: str, url: str, version: str) -> None:
    """Links a README's paths of manual pages to the release's tag, so that they keep describing this version."""
    text = (ROOT / name).read_text(encoding="utf-8")
    text = MANUAL_PAGE.sub(rf"[`\1`]({url}/blob/v{version}/\1)", text)
    (ROOT / name).write_text(text, encoding="utf-8")


def insert(name: str, anchor: str, addition: str) -> None:
    """Adds lines below the line `anchor`, unless they are already there."""
    text = (ROOT / name).read_text(encoding="utf-8")
    if text.count(anchor) != 1:
        sys.exit(f"{name} must have the line {anchor.strip()!r} exactly once: restore it, or update release/stamp.py")
    if addition not in text:
        if anchor + addition.partition("https://")[0] + "https://" in text:
            sys.exit(f"{name} has another URL: restore the manifests with git, and run this again")
        (ROOT / name).write_text(text.replace(anchor, anchor + addition), encoding="utf-8")


if __name__ == "__main__":
    main()
