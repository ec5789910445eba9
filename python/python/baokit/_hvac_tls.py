"""Converts the TLS arguments of requests to baokit's settings, and rejects those that have no equivalent."""

import os
import warnings
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import requests
from requests.adapters import HTTPAdapter

from . import Client, Settings
from ._baokit import _is_client_certificate

type FilePath = str | bytes | os.PathLike[str] | os.PathLike[bytes]
type Verify = bool | FilePath | None
type Cert = FilePath | Sequence[FilePath | None] | None

# The options of urllib3's connection pools that have no effect on TLS.
_POOL_OPTIONS = {"block", "blocksize", "headers", "maxsize", "retries", "socket_options", "source_address", "strict", "timeout"}
# The methods that a subclass of HTTPAdapter overrides to configure TLS.
_TLS_METHODS = ("build_connection_pool_key_attributes", "cert_verify", "get_connection", "get_connection_with_tls_context")
_BYPASSED = "baokit would bypass it and reach the real server, so pass adapter=hvac.adapters.JSONAdapter"


class Tls(NamedTuple):
    """The TLS arguments of one request, as a cache key."""

    verify: bool | str = True
    files: tuple[Path, ...] = ()
    """The client certificate, followed by its key if that is a separate file."""
    revisions: tuple[tuple[int, ...], ...] = ()
    """The inode, change time and size of each file, so that replacing a file changes the cache key."""

    @classmethod
    def of(cls, verify: Verify, cert: Cert) -> Tls:
        """Checks and normalizes requests' `verify` and `cert`."""
        if not (is_path(verify) or isinstance(verify, int | None)):
            raise TypeError(f"verify must be a bool or a path, not {type(verify).__name__}: pass the CA's PEM file")
        certificate, key = cert if cert and isinstance(cert, tuple | list) else (cert, None)
        if (key and not certificate) or not all(is_path(file) for file in (certificate, key) if file):
            raise TypeError("cert must be the path of a PEM file, or a pair of paths: (certificate, key)")
        files = tuple(Path(os.fsdecode(file)) for file in (certificate, key) if file)
        revisions = tuple((status.st_ino, status.st_ctime_ns, status.st_size) for status in map(os.stat, files))
        return cls(os.fsdecode(verify) if verify and not isinstance(verify, int) else bool(verify), files, revisions)

    def settings(self) -> Settings:
        """Reads the certificate files, and returns the TLS keyword arguments for `Client`."""
        return {
            "verify_tls": bool(self.verify),
            "ca_path": self.verify if isinstance(self.verify, str) else None,
            # The client rejects a file that isn't PEM. A decoding error would hold the key.
            "client_certificate_pem": self.files[0].read_text(errors="replace") if self.files else None,
            "client_key_pem": self.files[-1].read_text(errors="replace") if self.files else None,
        }


def is_path(value: object) -> bool:
    """Returns `True` if the value can name a file."""
    return isinstance(value, str | bytes | os.PathLike)


def check_certificate(client: Client, cert: Cert) -> None:
    """Rejects a certificate that isn't the client's, because the server would see the client's identity instead."""
    files = Tls.of(True, cert).files
    if files and not _is_client_certificate(client, files[0]):
        raise requests.exceptions.SSLError(
            "the certificate isn't that of the baokit client, whose connections hvac uses: "
            "configure it on that client, or create the hvac client with url= instead of client="
        )


def check_mounted(session: requests.Session, url: str) -> None:
    """Rejects a request if the adapter that baokit replaces is another transport, or has TLS settings of its own."""
    scheme = url.partition(":")[0].lower()
    if scheme not in ("http", "https"):
        return
    mounted = session.get_adapter(url)
    name = type(mounted).__name__
    if not isinstance(mounted, HTTPAdapter):
        raise requests.RequestException(f"the session's {name} isn't an HTTPAdapter: {_BYPASSED}")
    # `requests_mock.Mocker(session=…)` mounts nothing, but replaces the method of that one session.
    if getattr(vars(session).get("send"), "__module__", None) == "requests_mock.mocker":
        raise requests.RequestException(f"the session has a Mocker: {_BYPASSED}")
    if any(hasattr(vars(session).get(method), "assert_called") for method in ("send", "request")):
        raise requests.RequestException(f"a method of the session is a mock: {_BYPASSED}")

    def overrides(method: str) -> bool:
        return getattr(type(mounted), method, None) not in (None, getattr(HTTPAdapter, method, None))

    options = getattr(getattr(mounted, "poolmanager", None), "connection_pool_kw", {})
    found = [*sorted(options.keys() - _POOL_OPTIONS), *filter(overrides, _TLS_METHODS)]
    if found and scheme == "https":
        raise requests.exceptions.SSLError(
            f"the session's {name} configures TLS ({', '.join(found)}), which baokit can't apply: "
            "use verify= and cert= instead, or pass adapter=hvac.adapters.JSONAdapter"
        )
    for method in filter(overrides, ("send", "get_connection", "get_connection_with_tls_context")):
        message = (
            f"baokit doesn't call the session's {name}.{method}(): move its settings to timeout=, verify= and cert=, "
            "or pass adapter=hvac.adapters.JSONAdapter"
        )
        warnings.warn(message, RuntimeWarning, stacklevel=1)
