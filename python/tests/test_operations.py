"""Secret operations by URI and by path, blocking and async, against the dev server and real OpenBao."""

import asyncio
from collections.abc import Callable, Iterator
from typing import Any
from uuid import uuid4

import pytest

from baokit import AsyncClient, BaokitError, Client

Wait = Callable[[Any], Any]


@pytest.fixture(params=[Client, AsyncClient])
def calls(request: pytest.FixtureRequest, any_server: str) -> Iterator[tuple[Any, Wait]]:
    """Yields a client and a function that waits for a call's result."""
    client = request.param(url=any_server, token="root", allowed_mounts=["secret"], timeout=5)
    loop = asyncio.new_event_loop()
    yield client, loop.run_until_complete if request.param is AsyncClient else lambda result: result
    client.close()
    loop.close()


@pytest.fixture
def path() -> str:
    return f"operations-{uuid4()}/app"


def code_of(wait: Wait, call: Callable[..., Any], *arguments: object, **options: object) -> str:
    with pytest.raises(BaokitError) as caught:
        wait(call(*arguments, **options))
    return caught.value.code


def test_versions_are_deleted_undeleted_and_destroyed(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri = f"openbao+kv2://secret/{path}"
    wait(client.write(uri, {"user": "app", "token": "one"}))
    assert tuple(wait(client.patch(uri, {"user": None, "token": "two"}))) == (1, 2)
    assert tuple(wait(client.patch(f"{uri}#limits", {"reads": 5}))) == (2, 3)
    assert wait(client.read(uri, min_version=3)).expose() == {"token": "two", "limits": {"reads": 5}}
    assert code_of(wait, client.read, uri, min_version=4) == "STALE_READ"
    assert wait(client.read(uri, strong=True)).version == 3
    assert code_of(wait, client.read, uri, min_version=4, strong=True) == "STALE_READ"
    wait(client.delete(uri))
    assert wait(client.undelete(uri, [3])) is None
    assert wait(client.read(uri)).version == 3
    assert wait(client.destroy(uri, (1, 3))) is None
    assert code_of(wait, client.read, uri) == "SECRET_DESTROYED"
    metadata = wait(client.metadata(uri))
    assert (metadata.current_version, metadata.delete_version_after, metadata.cas_required) == (3, 0, False)
    assert [it.destroyed for it in metadata.versions] == [True, False, True]


def test_all_versions_are_copied_and_moved(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri = f"openbao+kv2://secret/{path}"
    for token in ("one", "two"):
        wait(client.write(uri, {"token": token}))
    assert wait(client.copy(uri, f"{uri}-copy", all_versions=True)) == (2, 0, 2)
    assert wait(client.copy(uri, f"{uri}-newest")) == (2, 0, 1)
    assert wait(client.move(uri, f"{uri}-new", all_versions=True)) == (2, 0, 2)
    assert wait(client.read(f"{uri}-new?version=1#token")).expose() == "one"
    assert code_of(wait, client.read, f"{uri}?version=1") == "VERSION_DELETED"


def test_secrets_are_found_by_path_and_owner(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri = f"openbao+kv2://secret/{path}"
    wait(client.write(uri, {"token": "one"}))
    wait(client.write(f"{uri}-other", {"token": "one"}))
    wait(client.set_owner(uri, "Payments"))
    assert wait(client.metadata(uri)).custom_metadata == {"owner": "Payments"}
    folder = uri.removesuffix("app")
    found = wait(client.search(folder, "payments"))
    assert (list(found), len(found), found.is_complete) == ([uri], 1, True)
    assert found.uris[0].path == path
    assert wait(client.search(folder, "OTHER")).uris == [f"{uri}-other"]


def test_copy_keeps_source_and_move_deletes_it(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri, spare = f"openbao+kv2://secret/{path}", f"openbao+kv2://secret/{path}-spare"
    wait(client.write(uri, {"token": "one"}))
    assert wait(client.copy(uri, spare)) == (1, 0, 1)
    assert code_of(wait, client.copy, uri, spare) == "CAS_CONFLICT"
    assert wait(client.move(uri, spare, overwrite=True)) == (1, 1, 2)
    assert code_of(wait, client.read, uri) == "SECRET_DELETED"
    assert wait(client.read(spare)).expose() == {"token": "one"}


def test_kv2_updates_data_versions_and_metadata_by_path(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    kv2, folder = client.kv2("secret"), path.removesuffix("app")
    wait(kv2.write(path, {"user": "app", "token": {"old": "one"}}))
    assert tuple(wait(kv2.patch(path, {"token": {"new": "two"}}, 1))) == (1, 2)
    assert code_of(wait, kv2.patch, path, {}, cas=1) == "CAS_CONFLICT"
    assert wait(kv2.subkeys(path, depth=1)).expose() == {"user": None, "token": None}
    assert wait(kv2.subkeys(path, version=1)).expose() == {"user": None, "token": {"old": None}}
    assert wait(kv2.scan(folder)).names == ["app"]
    wait(kv2.delete(path, [2]))
    wait(kv2.undelete(path, [2]))
    wait(kv2.destroy(path, [1]))
    assert wait(kv2.read(path, min_version=2)).version == 2

    wait(kv2.write_metadata(path, max_versions=5, delete_version_after=3600, custom_metadata={"team": "a", "owner": "b"}))
    wait(kv2.patch_metadata(path, custom_metadata={"team": None}))
    (entry,) = wait(kv2.list_detailed(folder))
    assert (entry.name, entry.metadata) == ("app", wait(kv2.metadata(path)))
    metadata = entry.metadata
    assert (metadata.max_versions, metadata.delete_version_after, metadata.custom_metadata) == (5, 3600, {"owner": "b"})
    assert code_of(wait, kv2.write_metadata, path, cas=9, max_versions=6) == "CAS_CONFLICT"
    (entry,) = wait(kv2.list_detailed(folder.split("/")[0] + "/"))
    assert entry.name == "app"

    wait(kv2.destroy_secret(path))
    assert code_of(wait, kv2.metadata, path) == "SECRET_NOT_FOUND"


def test_mount_config_round_trips(calls: tuple[Any, Wait]) -> None:
    client, wait = calls
    kv2 = client.kv2("secret")
    before = wait(kv2.config())
    wait(kv2.write_config(before._replace(max_versions=7, delete_version_after=-1)))
    assert wait(kv2.config()) == (7, False, False, -1)
    wait(kv2.write_config(before))


def test_rotation_resumes_by_operation_id(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri = f"openbao+kv2://secret/{path}#token"
    assert code_of(wait, client.rotate_with, uri, client.rotation(must_exist=True)) == "SECRET_NOT_FOUND"
    wait(client.write(uri, "old"))
    rotation = client.rotation(length=25, alphabet="0123456789")
    done = wait(client.rotate_with(uri, rotation))
    assert done == (rotation.operation_id, 1, 2, True, None)
    value = wait(client.read(uri)).expose_str()
    assert (len(value), value.isdecimal()) == (25, True)
    assert wait(client.rotate_with(uri, client.rotation(operation_id=done.operation_id))) == done
    assert wait(client.rotate_with(uri, client.rotation("given"))).new_version == 3
    assert wait(client.read(uri)).expose() == "given"
    assert wait(client.rotate_with(uri)).new_version == 4
    assert len(wait(client.read(uri)).expose()) == 32
    assert code_of(wait, client.rotate_with, uri, client.rotation(length=4)) == "INVALID_VALUE"


def test_watch_reports_new_versions_and_deletions(any_server: str, path: str) -> None:
    async def run_async() -> None:
        async with AsyncClient(url=any_server, token="root", allowed_mounts=["secret"]) as client:
            async for version in client.watch(uri, every=1):
                if version.version == 4:
                    break
                await client.write(uri, {"token": "next"})

    uri = f"openbao+kv2://secret/{path}"
    with Client(url=any_server, token="root", allowed_mounts=["secret"]) as client:
        client.write(uri, {"token": "one"})
        watch = client.watch(uri, every=1)
        assert next(watch) == (1, False)
        client.write(uri, {"token": "two"})
        assert next(watch) == (2, False)
        asyncio.run(run_async())
        assert next(watch) == (4, False)
        client.delete(uri)
        assert next(watch) == (4, True)
        with pytest.raises(BaokitError) as caught:
            client.watch(f"{uri}#token")
        assert caught.value.code == "FRAGMENT_NOT_ALLOWED"
    with pytest.raises(BaokitError) as caught:
        next(watch)
    assert caught.value.code == "CLIENT_CLOSED"


def test_type_errors_name_argument(client: Client) -> None:
    uri = "openbao+kv2://secret/app"
    wrong: list[tuple[str, Callable[[], object]]] = [
        ("from_uri must be str", lambda: client.copy(1, uri)),  # type: ignore[arg-type]
        ("to_uri must be str", lambda: client.move(uri, None)),  # type: ignore[arg-type]
        ("overwrite must be bool", lambda: client.copy(uri, uri, overwrite="no")),  # type: ignore[arg-type]
        ("unknown setting \"max_version\"", lambda: client.kv2("secret").write_metadata("a", max_version=1)),  # type: ignore
        ("rotation must be a Rotation", lambda: client.rotate_with(uri, "value")),  # type: ignore[arg-type]
        ("length or alphabet", lambda: client.rotation("value", length=8)),
        ("every must be a number", lambda: client.watch(uri, every="1")),  # type: ignore[arg-type]
        ("config must be a Kv2Config", lambda: client.kv2("secret").write_config({})),  # type: ignore[arg-type]
        (r"custom_metadata\[\"a\"\] must be str", lambda: client.kv2("secret").patch_metadata("a", custom_metadata={"a": 1})),  # type: ignore
    ]
    for message, call in wrong:
        with pytest.raises(TypeError, match=message) as caught:
            call()
        assert hasattr(caught.value, "code")


def test_redacted_text_is_refused(calls: tuple[Any, Wait], path: str) -> None:
    client, wait = calls
    uri = f"openbao+kv2://secret/{path}"
    assert code_of(wait, client.write, uri, {"a": "[redacted]"}) == "INVALID_VALUE"
    assert code_of(wait, client.read, uri) == "SECRET_NOT_FOUND"
    wait(client.write(uri, {"a": "one"}))
    assert code_of(wait, client.kv2("secret").patch, path, {"b": "[redacted]"}) == "INVALID_VALUE"
    assert wait(client.read(uri)).expose() == {"a": "one"}
