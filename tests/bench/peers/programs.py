"""The command lines and environments of each language's programs."""

import shutil
import sys
from dataclasses import dataclass
from typing import TYPE_CHECKING

import downloads
import tools
from children import CannotRun, run

from .builds import SOURCE, rust_binary, target
from .processes import Command

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

NODE = "nodejs=26.10.0"
# The beginnings of the names of each JVM library's jars, with those of its dependencies.
BAOKIT_JARS = ("baokit-", "jna-", "kotlinx-coroutines-", "kotlin-stdlib-", "annotations-")
OKHTTP_JARS = ("okhttp-", "okio-", "gson-")
DRIVER_JARS = ("vault-java-driver-",)
SPRING_JARS = ("spring-", "jackson-", "micrometer-", "commons-logging-", "jspecify-")
APACHE_JARS = ("httpclient5-", "httpcore5-", "slf4j-")


@dataclass
class Server:
    url: str
    # The variables that give the clients their credential, and any setting that isn't a default.
    settings: dict[str, str]
    # It has the server's CA.
    folder: Path

    @property
    def ca(self) -> str:
        return str(self.folder / "ca.pem")

    def env(self, **more: str) -> dict[str, str]:
        """Returns the settings of baokit and of the peers."""
        return {"OPENBAO_URL": self.url, "VAULT_ADDR": self.url, "TENANT_ALLOWED_MOUNTS": "secret"} | self.settings | more


def token_settings(token: str) -> dict[str, str]:
    return {"OPENBAO_TOKEN": token, "VAULT_TOKEN": token}


def rust(server: Server, name: str, *arguments: str) -> Command:
    # This replaces the system's CAs, so that no client spends its start on loading them.
    return Command([rust_binary(name), *arguments], server.env(SSL_CERT_FILE=server.ca))


def python(server: Server, script: str, *arguments: str) -> Command:
    path = f"{target('peers', 'python')}:{python_peers()}:{SOURCE.parent}"
    # -S skips the start-up hooks of whatever is installed in this interpreter.
    words = [sys.executable, "-B", "-S", str(SOURCE / "python" / f"{script}.py"), *arguments]
    return Command(words, server.env(PYTHONPATH=path, SSL_CERT_FILE=server.ca, VAULT_CACERT=server.ca, PYTHONUNBUFFERED="1"))


def python_peers() -> Path:
    folder: Path = tools.python_packages(SOURCE / "python" / "requirements.txt")
    return folder


def node(server: Server, script: str, *arguments: str, **env: str) -> Command:
    words = [str(downloads.conda(NODE) / "node"), str(target("peers", "javascript", f"{script}.mjs")), *arguments]
    return Command(words, server.env(NODE_EXTRA_CA_CERTS=server.ca, **env))


def java(server: Server, libraries: Sequence[str], main: str, *arguments: str, **env: str) -> Command:
    """Puts only `libraries` on the class path: other jars would slow the start, and change Spring Vault's HTTP library."""
    store = server.folder / "trust.p12"
    keytool = ["keytool", "-importcert", "-noprompt", "-file", server.ca, "-keystore", store, "-storepass", "public"]
    if not store.exists() and run(keytool, timeout=120, quiet=True)[0] != 0:
        raise CannotRun("keytool failed")
    trust = [f"-Djavax.net.ssl.trustStore={store}", "-Djavax.net.ssl.trustStorePassword=public"]
    path = ":".join(map(str, [target("peers", "kotlin", "classes"), *jars([*libraries, "kotlin-stdlib-"])]))
    return Command([_which("java"), *trust, "-cp", path, main, *arguments], server.env(**env))


def jars(libraries: Sequence[str]) -> list[Path]:
    return sorted(jar for jar in target("peers", "kotlin", "dependency").iterdir() if jar.name.startswith(tuple(libraries)))


def _which(program: str) -> str:
    if not (path := shutil.which(program)):
        raise CannotRun(f"{program} is missing")
    return path
