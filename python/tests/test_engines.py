"""Transit and PKI on a real server, and the Python types of their arguments and results."""

import asyncio
import pickle
import time
from collections.abc import Callable, Iterator
from datetime import timedelta
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key

from baokit import AsyncClient, BaokitError, Client

MOUNTS = ["openbao+transit:py-transit", "openbao+pki:py-pki"]
AES, EC = "openbao+transit://py-transit/aes", "openbao+transit://py-transit/ec"
WEB = "openbao+pki://py-pki/web"
DATA = b"canary\x00\xff"


@pytest.fixture(scope="module")
def root(real_server: str) -> Iterator[Client]:
    with Client(url=real_server, token="root", allowed_mounts=MOUNTS) as client:
        for path, body in {
            "sys/mounts/py-transit": {"type": "transit"},
            "py-transit/keys/aes": {},
            "py-transit/keys/ec": {"type": "ecdsa-p256"},
            "py-transit/keys/derived": {"derived": True},
            "sys/mounts/py-pki": {"type": "pki"},
            "py-pki/root/generate/internal": {"common_name": "CA", "key_type": "ec", "ttl": "24h"},
            "py-pki/roles/web": {"allow_any_name": True, "allowed_uri_sans": "*", "key_type": "ec", "ttl": "1h"},
        }.items():
            client.request("POST", path, body)
        yield client


def test_transit_round_trip_is_redacted(root: Client) -> None:
    key = root.transit(AES)
    ciphertext = key.encrypt(DATA)
    root.request("POST", "py-transit/keys/aes/rotate", {})
    rewrapped = key.rewrap(ciphertext)
    assert rewrapped.startswith("vault:v2:")
    plaintext = key.decrypt(rewrapped)
    assert (plaintext.expose(), repr(plaintext)) == (DATA, "Plaintext([redacted])")
    with pytest.raises(TypeError, match="can't be pickled"):
        pickle.dumps(plaintext, 0)


def test_plaintext_compares_as_its_bytes(root: Client) -> None:
    key = root.transit(AES)
    plaintext, same, empty = (key.decrypt(key.encrypt(data)) for data in (DATA, DATA, b""))
    others = (DATA, bytearray(DATA), same, DATA[:-1], DATA[::-1], empty, None)
    assert [plaintext == other for other in others] == [True] * 3 + [False] * 4
    assert [other != plaintext for other in others] == [False] * 3 + [True] * 4
    assert (hash(plaintext), bool(plaintext), bool(empty)) == (hash(DATA), True, False)


def test_transit_options_reach_the_server(root: Client) -> None:
    ciphertext = root.transit(AES, associated_data=b"row 1").encrypt(DATA)
    with pytest.raises(BaokitError, match="REQUEST_REJECTED"):
        root.transit(AES, associated_data=b"row 2").decrypt(ciphertext)
    key = root.transit(EC, hash_algorithm="sha2-512")
    signature = key.sign(DATA)
    assert (key.verify(DATA, signature), root.transit(EC).verify(DATA, signature)) == (True, False)


@pytest.mark.usefixtures("root")
def test_async_batches_return_errors_as_items(real_server: str) -> None:
    async def main() -> None:
        async with AsyncClient(url=real_server, token="root", allowed_mounts=MOUNTS) as client:
            aes, ec = client.transit(AES), client.transit(EC)
            first, second = await aes.rewrap_batch(await aes.encrypt_batch([DATA, b""]))
            one, error, other = await aes.decrypt_batch([first, "vault:v1:AAAA", second])
            assert (one.expose(), error.code, other.expose()) == (DATA, "REQUEST_REJECTED", b"")
            (signature,) = await ec.sign_batch([DATA])
            assert await ec.verify_batch([(DATA, signature), (b"other", signature)]) == [True, False]
            malformed = (await ec.verify_batch([(DATA, signature), (DATA, "nonsense")]))[1]
            assert malformed.code == "REQUEST_REJECTED" and not malformed

    asyncio.run(main())


def test_data_keys_decrypt_to_their_plaintext(root: Client) -> None:
    key = root.transit(AES, associated_data=b"row 1")
    plaintext, ciphertext = data_key = key.data_key()
    assert (len(plaintext.expose()), key.decrypt(ciphertext).expose()) == (32, plaintext.expose())
    assert repr(data_key).startswith("DataKey(plaintext=Plaintext([redacted]), ")
    assert len(key.data_key(bits=128).plaintext.expose()) == 16
    assert len(key.decrypt(key.wrapped_data_key(bits=512)).expose()) == 64
    with pytest.raises(BaokitError, match="REQUEST_REJECTED"):
        key.data_key(bits=2**32 + 256)


def test_hmacs_verify(root: Client) -> None:
    key = root.transit(AES, hash_algorithm="sha2-512")
    hmac = key.hmac(DATA)
    assert (key.verify_hmac(DATA, hmac), key.verify_hmac(b"other", hmac), key.hmac_batch([DATA])) == (True, False, [hmac])
    valid, invalid, malformed = key.verify_hmac_batch([(DATA, hmac), (b"other", hmac), (DATA, "nonsense")])
    assert (valid, invalid, malformed.code, bool(malformed)) == (True, False, "REQUEST_REJECTED", False)


def test_batch_items_have_their_own_contexts(root: Client) -> None:
    key = root.transit("openbao+transit://py-transit/derived")
    ciphertexts = key.rewrap_batch(key.encrypt_batch([DATA, DATA], contexts=[b"a", b"b"]), contexts=[b"a", b"b"])
    first, second = key.decrypt_batch(ciphertexts, contexts=[b"a", b"a"])
    assert (first.expose(), second.code) == (DATA, "REQUEST_REJECTED")
    with pytest.raises(BaokitError, match="1 entries for 2 items"):
        key.sign_batch([DATA, DATA], contexts=[b"a"])


def test_pem_file_is_private_and_follows_the_certificate(root: Client, real_server: str, tmp_path: Path) -> None:
    def expected(value: dict[str, str]) -> str:
        return "\n".join([value["private_key"], value["certificate"], *value["ca_chain"], ""])

    async def write_once() -> str:
        async with AsyncClient(url=real_server, token="root", allowed_mounts=MOUNTS) as client:
            async with await client.keep(WEB, "b.example") as kept:
                await kept.write_pem(str(tmp_path / "async.pem"))
                return expected(kept.current().value.expose())

    assert asyncio.run(write_once()) == (tmp_path / "async.pem").read_text()
    file = tmp_path / "web.pem"
    with root.keep(WEB, "a.example") as kept:
        with pytest.raises(BaokitError, match="LOCAL_IO"):
            kept.write_pem(tmp_path / "missing" / "web.pem")
        kept.write_pem(file)
        first, inode = file.read_text(), file.stat().st_ino
        assert first == expected(kept.current().value.expose())
        time.sleep(1.1)  # `refresh` keeps a certificate that is less than a second old.
        second = expected(kept.refresh().value.expose())
        next(kept.changes())
        assert file.read_text() == second
    assert (file.read_text(), file.stat().st_mode & 0o777) == (second, 0o600)
    assert file.stat().st_ino != inode
    assert sorted(it.name for it in tmp_path.iterdir()) == ["async.pem", "web.pem"]


def test_issued_and_kept_certificates_have_their_names_and_keys(root: Client) -> None:
    names = {"alt_names": ["b.example"], "ip_sans": ["127.0.0.1"], "uri_sans": ["spiffe://example/a"]}
    issued = root.issue(WEB, "a.example", **names, ttl=timedelta(minutes=5))
    assert "PRIVATE KEY" not in repr(issued)
    with root.keep(WEB, "a.example", **names, ttl=300) as kept:
        value = kept.current().value.expose()
    for pem, key in [(issued.certificate, issued.private_key.expose_str()), (value["certificate"], value["private_key"])]:
        certificate = x509.load_pem_x509_certificate(pem.encode())
        found = certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        assert {str(name.value) for name in found} == {"a.example", "b.example", "127.0.0.1", "spiffe://example/a"}
        assert certificate.public_key() == load_pem_private_key(key.encode(), None).public_key()
        assert certificate.not_valid_after_utc - certificate.not_valid_before_utc < timedelta(minutes=6)


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda client: client.transit(AES).encrypt("canary"), "plaintext must be bytes, not str"),
        (lambda client: client.transit(AES).encrypt_batch(b"canary"), "plaintexts must be a list of bytes, not bytes"),
        (lambda client: client.transit(EC).verify_batch([b"canary"]), "pairs[0] must be a (bytes, str) tuple, not bytes"),
        (lambda client: client.transit(AES, context="canary"), "context must be bytes, not str"),
        (lambda client: client.issue(WEB, "a", alt_names="canary"), "alt_names must be a list of str, not str"),
        (lambda client: client.read_many("canary"), "uris must be a list of str, not str"),
    ],
)
def test_wrong_types_name_the_argument(root: Client, call: Callable[[Client], object], message: str) -> None:
    with pytest.raises(TypeError) as raised:
        call(root)
    assert str(raised.value) == message


def test_transit_checks_the_tenant_immediately(root: Client) -> None:
    with pytest.raises(BaokitError, match="TENANT_MOUNT_MISMATCH"):
        root.transit("openbao+transit://other/aes")
