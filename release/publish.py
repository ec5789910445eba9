#!/usr/bin/env python3
"""Publishes this checkout's version to one registry, and skips what the registry already has.

No address has a default. docs/releasing.md describes how release.yml and the rehearsal use this script.
"""

import argparse
import base64
import hashlib
import inspect
import json
import os
import re
import subprocess
import sys
import tempfile
import time
import zipfile
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

ROOT = Path(__file__).resolve().parents[1]
VERSION = re.findall(r'^version = "(.+)"$', (ROOT / "Cargo.toml").read_text(encoding="utf-8"), re.MULTILINE)[0]
TAG = f"v{VERSION}"
GROUP = "org.baokit"
# The time limit of each command, and of the waits for Maven Central and npm, in seconds.
LIMIT = 3600
POLL_INTERVAL = 15


def guard(repository: str, environment: str, tag: str) -> None:
    """Fails unless the tag names this version and the GitHub environment requires an approval."""
    if tag != TAG:
        sys.exit(f"the tag {tag} doesn't match the version in Cargo.toml: tag this commit {TAG}")
    # GitHub creates a missing environment without protection as soon as a job uses it.
    rules = (github_api(repository, f"environments/{environment}") or {}).get("protection_rules", [])
    if not any(rule["type"] == "required_reviewers" and rule["reviewers"] for rule in rules):
        sys.exit(f"the environment {environment} is missing or has no required reviewers: see docs/releasing.md")


def pypi(packages: str, upload_url: str, index_url: str) -> None:
    """Uploads the wheels and the sdist with uv, which uses trusted publishing or UV_PUBLISH_TOKEN."""
    files = verified(packages)
    files = [*(file for file in files if file.suffix == ".whl"), *select(files, f"baokit-{VERSION}.tar.gz")]
    run("uv", "publish", "--no-config", "--no-cache", "--publish-url", upload_url, "--check-url", index_url, *files)


def npm(packages: str, registry_url: str) -> None:
    """Uploads the tarball with npm, which uses trusted publishing or its own login, and waits until it can be installed."""
    [tarball] = select(verified(packages), f"baokit-{VERSION}.tgz")
    if is_on_npm(tarball, registry_url):
        print(f"{tarball.name} is already published")
        return
    advice = f"If npm says that {VERSION} is already staged or published, wait until `npm view baokit@{VERSION}` shows it"
    run("npm", "publish", tarball, "--ignore-scripts", "--registry", registry_url, advice=f"{advice}. Otherwise fix the cause")
    # npm hides a new version while it scans it. Until then, another run would upload it again, and be rejected.
    for _ in range(LIMIT // POLL_INTERVAL):
        if is_on_npm(tarball, registry_url):
            print(f"{tarball.name} is now published")
            return
        print(f"waiting for npm to scan {tarball.name}", flush=True)
        time.sleep(POLL_INTERVAL)
    sys.exit(f"npm still hides {tarball.name} after {LIMIT} s: run this again when `npm view baokit@{VERSION}` shows it")


def is_on_npm(tarball: Path, registry_url: str) -> bool:
    """Returns `True` if the registry shows this version. Fails if it has other content than the tarball."""
    view = ("npm", "view", f"baokit@{VERSION}", "dist.integrity", "--prefer-online", "--registry", registry_url)
    published = (capture(*view, allow="E404") or "").strip()
    if published and published != "sha512-" + base64.b64encode(hashlib.sha512(tarball.read_bytes()).digest()).decode():
        sys.exit(f"the registry has another {tarball.name}: publish the packages of the first build, or release a new version")
    return bool(published)


def crates(packages: str, registry: str) -> None:
    """Publishes the crates to a registry of Cargo's configuration, such as crates-io. Cargo packs them again, without a build."""
    files = verified(packages)
    for name in json.loads((ROOT / "release" / "crates.json").read_text()):
        [crate] = select(files, f"{name}-{VERSION}.crate")
        # release/stamp.py has changed the manifests.
        options = ("--locked", "--no-verify", "--allow-dirty", "--registry", registry, "--package", name)
        with tempfile.TemporaryDirectory() as target:
            capture("cargo", "package", *options, "--target-dir", target)
            if Path(target, "package", crate.name).read_bytes() != crate.read_bytes():
                sys.exit(f"this checkout differs from {crate.name}: use a stamped clone of {TAG}, and the release's Rust version")
        is_new = capture("cargo", "publish", *options, allow=f"{name}@{VERSION} already exists") is not None
        print(f"{name} is {'now' if is_new else 'already'} published", flush=True)


def maven(packages: str, portal_url: str) -> None:
    """Signs the Maven artifacts, and uploads them to the Central Portal as one bundle.

    Reads MAVEN_CENTRAL_USERNAME, MAVEN_CENTRAL_PASSWORD, MAVEN_GPG_KEY and, if the key has one, MAVEN_GPG_PASSPHRASE.
    """
    files = verified(packages)
    api = f"{portal_url.rstrip('/')}/api/v1/publisher"
    denied = "the portal rejected MAVEN_CENTRAL_USERNAME and MAVEN_CENTRAL_PASSWORD: set them to a current user token"
    token = base64.b64encode(f"{secret('MAVEN_CENTRAL_USERNAME')}:{secret('MAVEN_CENTRAL_PASSWORD')}".encode()).decode()

    def portal(path: str, *options: str, allow: str = "error: 401") -> str | None:
        # The token goes to standard input, because other processes can read arguments.
        curl = ("curl", "--silent", "--show-error", "--fail-with-body", "--header", "@-", *options)
        return capture(*curl, f"{api}/{path}", stdin=f"Authorization: Bearer {token}", allow=allow)

    names = [file.name.removesuffix(f"-{VERSION}.pom") for file in files if file.suffix == ".pom"]
    if not names:
        sys.exit(f"{packages} has no POM: build the Maven artifacts with `tests/run release`")
    query = f"published?namespace={GROUP}&version={VERSION}&name="
    missing = [name for name in names if not json.loads(portal(query + name) or sys.exit(denied))["published"]]
    if not missing:
        print(f"{', '.join(names)} are already published")
        return
    with tempfile.TemporaryDirectory() as folder:
        bundle = write_bundle(Path(folder), missing, files)
        upload = portal(f"upload?name=baokit-{VERSION}&publishingType=AUTOMATIC", "--form", f"bundle=@{bundle}")
    deployment = (upload or sys.exit(denied)).strip()
    for _ in range(LIMIT // POLL_INTERVAL):
        # The deployment continues if a status request fails, so giving up would only cause a second upload.
        response = portal(f"status?id={deployment}", "--request", "POST", allow="curl: (")
        status = json.loads(response) if response else {"deploymentState": "no response"}
        print(f"deployment {deployment}: {status['deploymentState']}", flush=True)
        if status["deploymentState"] == "PUBLISHED":
            return
        if status["deploymentState"] == "FAILED":
            sys.exit(f"the portal rejected the bundle: {json.dumps(status.get('errors'))}\nFix the cause, and run this again")
        time.sleep(POLL_INTERVAL)
    sys.exit(f"the deployment isn't published after {LIMIT} s: run this again when the portal shows that it has finished")


def write_bundle(folder: Path, names: list[str], files: list[Path]) -> Path:
    """Writes a zip archive in the layout of a Maven repository, with a signature and checksums for each file."""
    gpg = ("gpg", "--homedir", folder, "--batch", "--pinentry-mode", "loopback")
    # gpg's errors quote its input, so they must not be printed.
    if capture(*gpg, "--import", stdin=secret("MAVEN_GPG_KEY"), allow="") is None:
        sys.exit("gpg can't import MAVEN_GPG_KEY: set it to the exact output of `gpg --armor --export-secret-keys KEY`")
    sign = (*gpg, "--passphrase-fd", "0", "--armor", "--output", "-", "--detach-sign")
    bundle = folder / "bundle.zip"
    with zipfile.ZipFile(bundle, "w") as archive:
        for name in names:
            main = ".aar" if name.endswith("-android") else ".jar"
            for file in select(files, *(f"{name}-{VERSION}{end}" for end in (".pom", main, "-sources.jar", "-javadoc.jar"))):
                path = "/".join([*GROUP.split("."), name, VERSION, file.name])
                archive.write(file, path)
                archive.writestr(f"{path}.asc", capture(*sign, file, stdin=os.environ.get("MAVEN_GPG_PASSPHRASE", "")) or "")
                for algorithm in ("md5", "sha1"):
                    archive.writestr(f"{path}.{algorithm}", hashlib.new(algorithm, file.read_bytes()).hexdigest())
    return bundle


def github(packages: str, repository: str) -> None:
    """Creates the GitHub release with all packages and their checksums. gh reads GH_TOKEN."""
    files = [*verified(packages), Path(packages, "SHA256SUMS").resolve()]
    # This finds no drafts, and gh keeps the release a draft until every file is uploaded.
    if release := github_api(repository, f"releases/tags/{TAG}"):
        if missing := {file.name for file in files} - {asset["name"] for asset in release["assets"]}:
            sys.exit(f"the release {TAG} exists without {', '.join(sorted(missing))}: delete it, and run this again")
        print(f"{TAG} is already published")
        return
    notes = f"See the [changelog]({repository}/blob/{TAG}/CHANGELOG.md)."
    run("gh", "release", "create", TAG, "--repo", repository, "--verify-tag", "--title", TAG, "--notes", notes, *files)


def github_api(repository: str, path: str) -> dict[str, Any] | None:
    """Returns a resource of the repository at this URL, or `None` if it doesn't exist."""
    url = urlsplit(repository)
    text = capture("gh", "api", "--hostname", url.netloc, f"repos{url.path}/{path}", allow="HTTP 404")
    return None if text is None else dict(json.loads(text))


def verified(packages: str) -> list[Path]:
    """Returns the files that the folder's SHA256SUMS lists, after checking them."""
    folder = Path(packages).resolve()
    sums = [line.split(maxsplit=1) for line in (folder / "SHA256SUMS").read_text().splitlines() if line.strip()]
    for digest, name in sums:
        if not re.search(rf"-{re.escape(VERSION)}[-.]", name):
            sys.exit(f"{name} isn't of version {VERSION}: check out the tag that these packages were built from")
        if hashlib.sha256((folder / name).read_bytes()).hexdigest() != digest:
            sys.exit(f"{name} doesn't match SHA256SUMS: download or build the packages again")
    return [folder / name for _, name in sums]


def select(files: list[Path], *names: str) -> list[Path]:
    """Returns the files with these names, which must all exist."""
    if missing := set(names) - {file.name for file in files}:
        sys.exit(f"SHA256SUMS doesn't list {', '.join(sorted(missing))}: build all packages with `tests/run release`")
    return [file for file in files if file.name in names]


def secret(name: str) -> str:
    """Returns a required environment variable."""
    return os.environ.get(name) or sys.exit(f"{name} is not set: see docs/releasing.md")


def run(*command: str | Path, advice: str = "Fix the cause") -> None:
    """Runs a command on this terminal, where it can ask for a second factor."""
    if status := subprocess.run(command, cwd=ROOT, timeout=LIMIT).returncode:
        sys.exit(f"{command[0]} failed with status {status}. {advice}, and run this again")


def capture(*command: str | Path, stdin: str = "", allow: str | None = None) -> str | None:
    """Returns a command's output, or `None` if it fails with a message that contains `allow`."""
    result = subprocess.run(command, cwd=ROOT, timeout=LIMIT, input=stdin, capture_output=True, text=True)
    if result.returncode == 0:
        return result.stdout
    if allow is not None and allow in result.stderr:
        return None
    sys.exit(f"{result.stdout}\n{result.stderr}{command[0]} failed. Fix the cause, and run this again")


def main() -> None:
    """Runs the subcommand, whose arguments are the parameters of its function."""
    parser = argparse.ArgumentParser(description=__doc__)
    commands = parser.add_subparsers(required=True, metavar="COMMAND")
    for function in (guard, pypi, npm, crates, maven, github):
        command = commands.add_parser(function.__name__, help=function.__doc__, description=function.__doc__)
        command.set_defaults(function=function)
        for name in inspect.signature(function).parameters:
            command.add_argument(name)
    arguments = vars(parser.parse_args())
    # Each registry spells and ranks pre-releases differently, and npm would install one by default.
    if not re.fullmatch(r"\d+\.\d+\.\d+", VERSION):
        sys.exit(f"{VERSION} is a pre-release, which this script doesn't publish: use a version of the form X.Y.Z")
    try:
        arguments.pop("function")(**arguments)
    except (OSError, ValueError, subprocess.TimeoutExpired) as error:
        sys.exit(f"{type(error).__name__}: {error}. Fix the cause, and run this again")


if __name__ == "__main__":
    main()
