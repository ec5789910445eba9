"""The hvac adapter either applies or rejects each TLS argument."""

import os
import ssl
from pathlib import Path
from typing import Any

import hvac
import pytest
import requests
from requests.adapters import HTTPAdapter
from test_tls import Server, server

import baokit.hvac
from baokit.testing import DevServer

__all__ = ["server"]


def read(server: Server, **options: Any) -> object:  # noqa: ANN401
    return connect(server, **options).read("secret/data/app")["data"]["data"]


def connect(server: Server, **options: Any) -> hvac.Client:  # noqa: ANN401
    return hvac.Client(url=f"https://127.0.0.1:{server.server_port}", token="t", adapter=baokit.hvac.Adapter, **options)


def session(**settings: object) -> requests.Session:
    session = requests.Session()
    vars(session).update(settings)
    return session


@pytest.fixture
def ca(server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Returns the path of the server's certificate. Also creates an unrelated `other.crt` and `other.key` beside it."""
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):
        monkeypatch.delenv(name, raising=False)
    server.certify("other")
    server.certify("server")
    return tmp_path / "server.crt"


def test_verify_path_selects_trusted_ca(server: Server, ca: Path) -> None:
    other = ca.with_name("other.crt")
    for options in (
        lambda path: {"verify": path},
        lambda path: {"verify": os.fsencode(path)},
        lambda path: {"session": session(verify=path)},
        lambda path: {"verify": str(path), "session": session()},
    ):
        assert read(server, **options(ca)) == {"token": "v"}
        with pytest.raises(requests.exceptions.SSLError, match="verify="):
            read(server, **options(other))
    client = connect(server)
    client.session.verify = ca
    assert client.read("secret/data/app")


def test_verify_applies_to_snapshots(server: Server, ca: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(ca))
    client = connect(server, verify=str(ca.with_name("other.crt")), session=session())
    with pytest.raises(requests.exceptions.SSLError):
        client.sys.take_raft_snapshot()


def test_client_certificate_is_accepted_as_pair_or_combined_file(server: Server, ca: Path) -> None:
    certificate, key, both = (ca.with_name(name) for name in ("other.crt", "other.key", "both.pem"))
    both.write_text(certificate.read_text() + key.read_text())
    server.tls.verify_mode = ssl.CERT_REQUIRED
    server.tls.load_verify_locations(certificate)
    for cert in ((certificate, key), [str(certificate), str(key)], both, (both, None), (str(both), "")):
        assert read(server, verify=str(ca), cert=cert) == {"token": "v"}
    given = session(verify=str(ca))
    client = connect(server, session=given)
    given.cert = (certificate, key)
    assert client.read("secret/data/app")


def test_replaced_client_certificate_is_used(server: Server, ca: Path) -> None:
    certificate, key = ca.with_name("client.crt"), ca.with_name("client.key")
    server.tls.verify_mode = ssl.CERT_REQUIRED
    server.tls.load_verify_locations(ca)
    client = connect(server, verify=str(ca), cert=(str(certificate), str(key)), timeout=2)

    def install(name: str) -> None:
        for file in (certificate, key):
            file.write_text(file.with_stem(name).read_text())

    install("other")
    with pytest.raises(requests.RequestException):
        client.read("secret/data/app")
    install("server")
    assert client.read("secret/data/app")


def test_unsupported_tls_settings_are_rejected(server: Server, ca: Path) -> None:
    with pytest.raises(TypeError, match="verify must be a bool or a path"):
        read(server, verify=ssl.create_default_context())

    class Checking(HTTPAdapter):
        def cert_verify(self, *arguments: object) -> None:
            raise requests.exceptions.SSLError

    pinning = HTTPAdapter()
    pinning.init_poolmanager(1, 1, assert_fingerprint="00" * 32)
    for adapter, setting in ((pinning, "assert_fingerprint"), (Checking(), "cert_verify")):
        given = session(verify=str(ca))
        given.mount("https://", adapter)
        with pytest.raises(requests.exceptions.SSLError, match=setting):
            read(server, session=given)


def test_session_adapters_are_bypassed_and_custom_ones_warn(server: Server, ca: Path, recwarn: pytest.WarningsRecorder) -> None:
    class Custom(HTTPAdapter):
        def send(self, *arguments: object, **options: object) -> None:
            raise AssertionError

    given = session(verify=str(ca))
    given.mount("https://", HTTPAdapter(max_retries=3))
    assert read(server, session=given) == {"token": "v"}
    assert not [it for it in recwarn if it.category is RuntimeWarning]
    given.mount("https://", Custom())
    with pytest.warns(RuntimeWarning, match="Custom"):
        assert read(server, session=given) == {"token": "v"}


@pytest.mark.parametrize("source", ["files", "text", "none"])
def test_certificate_must_be_that_of_the_baokit_client(baokit_server: DevServer, ca: Path, source: str) -> None:
    certificate, key, both = (ca.with_name(name) for name in ("other.crt", "other.key", "both.pem"))
    both.write_text(key.read_text() + certificate.read_text())
    files = {"OPENBAO_CLIENT_CERT": str(certificate), "OPENBAO_CLIENT_KEY": str(key)} if source == "files" else {}
    text = {"client_certificate_pem": certificate.read_text(), "client_key_pem": key.read_text()} if source == "text" else {}
    with baokit.Client.from_env(baokit_server.env | files, **text) as bao:
        client = hvac.Client(adapter=baokit.hvac.Adapter, client=bao, token=baokit.hvac.CLIENT_TOKEN)
        with pytest.raises(requests.exceptions.SSLError, match="isn't that of the baokit client"):
            client.auth.cert.login(cert_pem=str(ca), key_pem=str(ca.with_suffix(".key")))
        with pytest.raises(requests.exceptions.SSLError, match="isn't that of the baokit client"):
            client.adapter.get("v1/secret/data/app", cert=str(ca))
        assert not baokit_server.requests
        if source != "none":
            # The dev server has no cert auth method, so its error shows that the login was sent.
            with pytest.raises(hvac.exceptions.VaultError, match="auth/cert/login"):
                client.auth.cert.login(cert_pem=str(both))
