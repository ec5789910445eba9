"""Runs the flows of tests/vectors/sizes.json that have each count at its limit, with each language's vector runner.

The flows with smaller counts are among the ordinary vectors, so each language's own suite runs those.
"""

import shutil
import tempfile
from pathlib import Path

import built
import jvm
import part_python
import part_wasm
import swift
from children import ROOT
from report import Part
from servers import flow_server

AT_LIMIT = {"VECTORS_SIZES": "limit"}
TIMEOUT = 1200


def sizes_limit(part: Part) -> None:
    """every count that a caller controls at its limit, in all languages"""
    for language in (_rust, _python, _javascript, _kotlin, _swift):
        language(part)


def _rust(part: Part) -> None:
    built.test(part, "baokit".__eq__, "every_vector_holds", env=AT_LIMIT, timeout=TIMEOUT)


def _python(part: Part) -> None:
    command = [part_python.installed(part), "-m", "pytest", "-q", "-p", "no:cacheprovider", "tests/test_vectors.py"]
    environment = {**AT_LIMIT, "FLOW_SERVER": str(built.program("flow-server"))}
    part.pytest("Python", command, cwd=part_python.FACE, env=environment, timeout=TIMEOUT)


def _javascript(part: Part) -> None:
    with tempfile.TemporaryDirectory() as folder:
        shutil.copytree(part_wasm.package(part), Path(folder, "node_modules", "baokit"))
        shutil.copy(ROOT / "wasm" / "tests" / "vectors.mjs", folder)
        command = ["node", "vectors.mjs", built.program("flow-server"), "report.json"]
        part.check("JavaScript", command, cwd=folder, env=AT_LIMIT, timeout=TIMEOUT)


def _kotlin(part: Part) -> None:
    """Runs the jar's library with the Rust transport, and the mobile library with OkHttp."""
    jvm.install_jar()
    # The project's heap and time limit are too small for these flows. Only `_JAVA_OPTIONS` overrides its command line.
    desktop = "-Xmx1g -Djunit.jupiter.execution.timeout.mode=disabled"
    mobile = f"{desktop} -Djna.library.path={swift.mobile_library()}"
    with tempfile.TemporaryDirectory() as folder:
        project = jvm.copy_project(jvm.BINDING / "kotlin-tests", folder)
        for binding, options, goal in (("kotlin", desktop, "test"), ("kotlin-okhttp", mobile, "surefire:test")):
            command = [*jvm.MAVEN, "--file", project, "-Dtest=VectorsTest", goal]
            with flow_server(part, f"{binding}-limit", sizes="limit") as flows:
                part.surefire(binding, command, env={"BAOKIT_FLOWS": flows, "_JAVA_OPTIONS": options}, timeout=TIMEOUT)


def _swift(part: Part) -> None:
    executables = swift.build(jvm.BINDING / "swift" / "tests", "--build-tests")
    command = swift.command(executables / "BaokitTestsPackageTests.xctest", "BaokitTests.VectorTests")
    with flow_server(part, "swift-limit", sizes="limit") as flows:
        uri_join = str(ROOT / "tests" / "vectors" / "uri_join.json")
        part.check("Swift", command, env={"BAOKIT_FLOWS": flows, "BAOKIT_URI_JOIN": uri_join}, timeout=TIMEOUT)
