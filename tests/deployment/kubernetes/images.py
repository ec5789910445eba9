"""Builds the file system, variables and command of each image from what the tests have built."""

import json
import os
import re
import sys
from pathlib import Path
from typing import NamedTuple

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]


class Image(NamedTuple):
    mounts: list[str | Path]
    """Arguments for bubblewrap."""
    env: dict[str, str]
    command: list[str]


def find(reference: str) -> Image:
    """Returns the image for a reference such as `quay.io/openbao/openbao:2.7.2`."""
    name, _, tag = reference.rpartition("/")[2].partition(":")
    if name == "openbao":
        entry_point = _bind(HERE / "images" / "docker-entrypoint.sh", "/usr/local/bin/docker-entrypoint.sh")
        return Image([*_bao(tag), "--tmpfs", "/usr/local/bin", *entry_point], {}, [])
    if name == "openbao-snapshot-agent":
        return Image([*_bao("2.7.2"), *_bind(HERE / "images" / "snapshot.sh", "/image/snapshot")], {}, ["snapshot"])
    if name == "secrets-api":
        return _of_dockerfile(name, _bind(Path(os.environ["SECRETS_API"]), "/image/secrets-api"), {})
    if name == "crudservice":
        packages = os.environ["CRUDSERVICE_PACKAGES"]
        mounts = [*_bind(ROOT / "examples" / "crudservice", "/app"), "--symlink", Path(sys.executable).resolve(), "/image/python"]
        # The link to Python is resolved, so its installation must be too.
        for folder in [os.path.realpath(sys.base_prefix), *packages.split(":")]:
            mounts += _bind(Path(folder), folder)
        return _of_dockerfile(name, mounts, {"PYTHONPATH": packages})
    raise LookupError(f"the tests have no image {reference}: add it to images.py")


def _of_dockerfile(name: str, mounts: list[str | Path], env: dict[str, str]) -> Image:
    dockerfile = (ROOT / "examples" / "deploy" / f"{name}.Dockerfile").read_text()
    last_stage = dockerfile.rpartition("\nFROM ")[2]
    variables = dict(it.split("=", 1) for line in re.findall(r"^ENV (.+)$", last_stage, re.MULTILINE) for it in line.split())
    return Image(mounts, variables | env, json.loads(last_stage.partition("\nENTRYPOINT ")[2]))


def _bao(version: str) -> list[str | Path]:
    return _bind(Path(os.environ["SERVERS"], version, "bao"), "/image/bao")


def _bind(source: Path, target: str) -> list[str | Path]:
    return ["--ro-bind", source, target]
