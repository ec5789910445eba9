"""The jar that `bindings/uniffi/build kotlin --target` builds, on a JVM for Windows."""

import os
import subprocess
from pathlib import Path
from zipfile import ZipFile

JARS = Path(os.environ["TEST_JARS"])


def test_jar_has_only_the_windows_library() -> None:
    with ZipFile(JARS / "baokit.jar") as jar:
        assert [name for name in jar.namelist() if name.endswith((".dll", ".so"))] == ["win32-x86-64/baokit_uniffi.dll"]


def test_secret_is_rotated_over_tls(real_server: dict[str, str], tmp_path: Path) -> None:
    source = Path(__file__).with_name("Rotate.java")
    command = [os.environ["TEST_JAVA"], "-XX:TieredStopAtLevel=1", "-cp", ";".join(map(str, JARS.glob("*.jar"))), source]
    # The JVM makes Wine start its desktop process, which would keep a pipe open.
    output = tmp_path / "output"
    with output.open("w") as file:
        subprocess.run(command, env=os.environ | real_server, stdout=file, stderr=file, timeout=180, check=False)
    assert "version 2 is new-value\nthe other secret is missing\n" in output.read_text()
