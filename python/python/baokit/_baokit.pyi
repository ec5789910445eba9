# Made by python/stubs.py from the Rust half.

"""
Everything that `baokit/__init__.py` exports, and what the package's other files import.
"""

from collections.abc import Mapping
from typing_extensions import Unpack
from baokit._settings import MetadataChange, Settings
from _typeshed import Incomplete, SupportsGetItem
from baokit._answers import Change, Request
from baokit._lists import Entries, Names, Search
from baokit._results import Copied, Kv2Config, Metadata, Renewal, Rotated, TokenInfo, Versions, Watched, Written
from baokit._settings import Value
from baokit.sys import AuditDevice, AutopilotConfiguration, AutopilotState, EncryptionKey, HaNode, Health, Initialization, InstalledVersion, Leader, Lease, LeaseInfo, Mount, RaftConfiguration, Rekey, Role, SealStatus, SecretId, SecretIdInfo, Token, Wrapped, WrappingInfo
from collections.abc import Coroutine, Iterable, Mapping
from datetime import timedelta
from typing import Any, Final, IO, NoReturn, SupportsFloat, SupportsIndex, final
from typing_extensions import disjoint_base

__all__ = ["__version__", "ApiResponse", "AppRole", "AsyncAppRole", "AsyncClient", "AsyncKv2", "AsyncRaft", "AsyncSys", "AsyncWatch", "Client", "Kv2", "Raft", "Rotation", "Secret", "SecretValue", "Sys", "Watch", "_Enforcer", "_Exchange", "_SecretsApi", "_doctor", "_error_codes", "_parse_pointer", "_parse_prefix", "_parse_ref", "_parse_uri", "escape"]

__version__: Final[str]

@final
class ApiResponse:
    """
    An answer of OpenBao. Only expose() and expose_bytes() return its content; printing shows [redacted].
    """
    def __getitem__(self, _key: NoReturn, /) -> None: ...
    def expose(self, /) -> Any:
        """
        Returns the JSON document as plain Python. Other text, such as PEM, is a str; an empty body is None.
        """
    def expose_bytes(self, /) -> bytes:
        """
        Returns the body, unchanged.
        """
    @property
    def headers(self, /) -> dict[str, str]:
        """
        The headers, with names in lower case.
        """
    @property
    def status(self, /) -> int:
        """
        The HTTP status.
        """

@final
class AppRole:
    """
    The operations on AppRole at one mount.
    """
    def delete_role(self, /, name: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a role with its secret ids. A missing role is no error.
        """
    def destroy_secret_id(self, /, name: str, accessor: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys a secret id, by its accessor.
        """
    def put_role(self, /, name: str, role: Role, *, timeout: float | timedelta | None = None) -> None:
        """
        Creates or changes a role: put_role("app", baokit.sys.Role(["default"], token_ttl=1200)).
        """
    def role(self, /, name: str, *, timeout: float | timedelta | None = None) -> Role:
        """
        Reads a role.
        """
    def role_id(self, /, name: str, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Reads a role's id.
        """
    def roles(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the names of the roles.
        """
    def secret_id(self, /, name: str, *, timeout: float | timedelta | None = None) -> SecretId:
        """
        Creates a secret id.
        """
    def secret_id_accessors(self, /, name: str, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the accessors of a role's secret ids.
        """
    def secret_id_info(self, /, name: str, accessor: str, *, timeout: float | timedelta | None = None) -> SecretIdInfo:
        """
        Reads how long a secret id is valid, by its accessor.
        """
    def wrapped_secret_id(self, /, name: str, ttl: float | timedelta, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Creates a secret id and wraps it for so many seconds, to be passed on to the program that unwraps it.
        """

@final
class AsyncAppRole:
    """
    The operations on AppRole at one mount.
    """
    async def delete_role(self, /, name: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a role with its secret ids. A missing role is no error.
        """
    async def destroy_secret_id(self, /, name: str, accessor: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys a secret id, by its accessor.
        """
    async def put_role(self, /, name: str, role: Role, *, timeout: float | timedelta | None = None) -> None:
        """
        Creates or changes a role: put_role("app", baokit.sys.Role(["default"], token_ttl=1200)).
        """
    async def role(self, /, name: str, *, timeout: float | timedelta | None = None) -> Role:
        """
        Reads a role.
        """
    async def role_id(self, /, name: str, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Reads a role's id.
        """
    async def roles(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the names of the roles.
        """
    async def secret_id(self, /, name: str, *, timeout: float | timedelta | None = None) -> SecretId:
        """
        Creates a secret id.
        """
    async def secret_id_accessors(self, /, name: str, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the accessors of a role's secret ids.
        """
    async def secret_id_info(self, /, name: str, accessor: str, *, timeout: float | timedelta | None = None) -> SecretIdInfo:
        """
        Reads how long a secret id is valid, by its accessor.
        """
    async def wrapped_secret_id(self, /, name: str, ttl: float | timedelta, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Creates a secret id and wraps it for so many seconds, to be passed on to the program that unwraps it.
        """

@final
class AsyncClient:
    """
    A client of one OpenBao cluster for asyncio. Each call takes timeout: the seconds that it may last, instead of the
    client's own.
    """
    async def __aenter__(self, /) -> AsyncClient: ...
    async def __aexit__(self, /, *_exception: object) -> None: ...
    def __new__(cls, /, **settings: Unpack[Settings]) -> AsyncClient:
        """
        Makes a client with these settings, such as url="https://openbao.internal:8200" and token="…".
        """
    def admit_prefix(self, /, prefix: str) -> str:
        """
        Parses a prefix and checks that the tenant may use its mount. Returns its canonical text, and sends nothing.
        """
    def close(self, /) -> None:
        """
        Wipes token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, it first revokes a token
        from a log-in, without waiting for the answer; `async with` waits for it.

        Calls under way send nothing more. They return their answer if it still arrives; else they fail with
        CLIENT_CLOSED, or with INDETERMINATE if a change may have happened.
        """
    async def copy(self, /, from_uri: str, to_uri: str, *, overwrite: bool | None = None, all_versions: bool | None = None, timeout: float | timedelta | None = None) -> Copied:
        """
        Copies the data of a secret to another path, as a new version there. Without overwrite it fails with
        CAS_CONFLICT if anything was ever written there. With all_versions, the older ones that can be read are copied
        too. Metadata isn't copied.
        """
    async def delete(self, /, uri: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes the newest version, or the one that ?version= names. It can be undeleted.
        """
    @staticmethod
    def describe_settings(env: Mapping[str, str] | None = None, **settings: Unpack[Settings]) -> dict[str, Any]:
        """
        Returns the settings that from_env would use, without the credential.
        """
    async def destroy(self, /, uri: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys the data of these versions for good.
        """
    @staticmethod
    def from_env(env: Mapping[str, str] | None = None, **settings: Unpack[Settings]) -> AsyncClient:
        """
        Makes a client with the settings of a mapping, by default os.environ: OPENBAO_URL, OPENBAO_TOKEN or
        OPENBAO_ROLE_ID and OPENBAO_SECRET_ID, TENANT_ALLOWED_MOUNTS and others. Keyword arguments take
        precedence. It sends nothing: the first call logs in.
        """
    def kv2(self, /, mount: str) -> AsyncKv2:
        """
        Returns the KVv2 engine at a mount. It takes paths instead of URIs, and the tenant's allowed mounts don't
        limit it.
        """
    async def list(self, /, prefix: str, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the names in a folder, such as openbao+kv2://secret/app/.
        """
    async def log_out(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Closes the client like close, and first revokes the token if the client obtained it by a log-in.
        """
    async def lookup_self(self, /, *, timeout: float | timedelta | None = None) -> TokenInfo:
        """
        Looks up the client's own token. This takes one use from a token with limited uses.
        """
    async def metadata(self, /, uri: str, *, timeout: float | timedelta | None = None) -> Metadata:
        """
        Returns the versions, settings and custom_metadata of a secret, without its data.
        """
    async def move(self, /, from_uri: str, to_uri: str, *, overwrite: bool | None = None, all_versions: bool | None = None, timeout: float | timedelta | None = None) -> Copied:
        """
        Copies a secret as copy does, and then deletes what it copied. That can be undeleted.
        """
    async def patch(self, /, uri: str, changes: Value, *, timeout: float | timedelta | None = None) -> Change:
        """
        Merges changes into the newest version: a key that is None is removed, and a dict is merged into the one that
        is there (RFC 7396). With a fragment, only that key changes.
        """
    async def read(self, /, uri: str, *, min_version: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads a secret, or one key of it if the URI has a fragment such as #token. With min_version, the secret has
        that version or a later one: pass on what another process wrote, and this one sees it.
        """
    async def renew_self(self, /, increment: int | timedelta | None = None, *, timeout: float | timedelta | None = None) -> Renewal:
        """
        Renews the client's own token. increment is its new time to live in seconds; without it, OpenBao decides.
        """
    async def request(self, /, method: str, path: str, body: Value | None = None, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Sends a request to any end point, and returns the JSON answer.
        """
    async def revoke_self(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Revokes the client's own token, and closes the client.
        """
    async def rotate(self, /, uri: str, value: Value, *, must_exist: bool | None = None, timeout: float | timedelta | None = None) -> Change:
        """
        Replaces a value. Fails with CAS_CONFLICT if another writer changed the secret meanwhile. With must_exist,
        it doesn't create a missing key, and the error names the nearest one.
        """
    async def rotate_with(self, /, uri: str, rotation: Rotation | None = None, *, timeout: float | timedelta | None = None) -> Rotated:
        """
        Carries a rotation out, by default one to 32 new letters and digits. It is recorded in the secret's
        custom_metadata: however often it is cut off and resumed, it makes one new version.
        """
    def rotation(self, /, value: Value | None = None, *, length: int | None = None, alphabet: str | None = None, must_exist: bool | None = None, operation_id: str | None = None) -> Rotation:
        """
        Prepares a rotation for rotate_with, which any process can resume by its operation_id. It is to value, or else
        to a generated text: of so many characters (32) from an alphabet (letters and digits). With operation_id, it is
        the one that was begun under that id; say again what it rotates to.
        """
    async def search(self, /, prefix: str, text: str, *, timeout: float | timedelta | None = None) -> Search:
        """
        Finds the secrets below a prefix that have this text in their path or in owner of their custom_metadata. Upper
        and lower case are the same, and an empty text finds all.
        """
    async def send(self, /, method: str, path: str, *, query: Mapping[str, str | int] | None = None, headers: Mapping[str, str | int] | None = None, body: Value | bytes | None = None, token: str | None = None, namespace: str | None = None, checked: bool | None = None, timeout: float | timedelta | None = None) -> ApiResponse:
        """
        Sends any request, with the failover, retries, deadline and redaction of the other calls. body is a JSON
        value, or bytes. An empty token sends none, as for a log-in. checked=False returns error statuses instead
        of raising.
        """
    async def set_owner(self, /, uri: str, owner: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Sets the owner of a secret: the key owner of its custom_metadata, whose other keys stay as they are.
        """
    @property
    def settings(self, /) -> dict[str, Any]:
        """
        The client's settings, without the credential.
        """
    @property
    def sys(self, /) -> AsyncSys:
        """
        The operations for operators: the nodes' state, seals, Raft, mounts, policies, AppRole, wrapping and leases.
        """
    async def undelete(self, /, uri: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Brings these deleted versions back.
        """
    async def versions(self, /, uri: str, *, timeout: float | timedelta | None = None) -> Versions:
        """
        Lists the versions of a secret, oldest first, without their data.
        """
    def watch(self, /, uri: str, *, every: float | timedelta | None = None) -> AsyncWatch:
        """
        Iterates over the changes of a secret, without an end: its newest version, then each new one and each deletion.
        It looks for them every 30 seconds, or as often as every says, and shares these requests with other watches of
        the secret.
        """
    async def write(self, /, uri: str, value: Value, *, timeout: float | timedelta | None = None) -> Change:
        """
        Writes a new version. With a fragment, value replaces that key; without one, it is the whole secret, a dict.
        """

@final
class AsyncKv2:
    """
    The KVv2 engine at one mount.
    """
    async def config(self, /, *, timeout: float | timedelta | None = None) -> Kv2Config:
        """
        Returns the settings of the mount.
        """
    async def delete(self, /, path: str, versions: Iterable[int] | None = None, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes these versions, or the newest if there is no list. An empty list fails with INVALID_VERSION.
        """
    async def delete_key(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a secret with all its versions and its metadata, for good.
        """
    async def destroy(self, /, path: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys the data of these versions for good.
        """
    async def list(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the names in a folder, or at the top of the mount.
        """
    async def list_detailed(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Entries:
        """
        Lists a folder, or the top of the mount, with the metadata of each secret.
        """
    async def metadata(self, /, path: str, *, timeout: float | timedelta | None = None) -> Metadata:
        """
        Returns the versions, settings and custom_metadata of a secret, without its data.
        """
    async def patch(self, /, path: str, changes: Value, cas: int | None = None, *, timeout: float | timedelta | None = None) -> Change:
        """
        Merges changes into the newest version: a key that is None is removed, and a dict is merged into the one that
        is there (RFC 7396). With cas, only if that is the current version.
        """
    async def patch_metadata(self, /, path: str, *, cas: int | None = None, timeout: float | timedelta | None = None, **change: Unpack[MetadataChange]) -> None:
        """
        Changes metadata as write_metadata does, but merges custom_metadata: other keys stay, and None removes one.
        """
    async def read(self, /, path: str, version: int | None = None, *, min_version: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads the newest version of a secret, or this one. With min_version, the secret has that version or a later
        one.
        """
    async def scan(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the paths of all secrets below a folder, or in the whole mount, at any depth.
        """
    async def subkeys(self, /, path: str, *, version: int | None = None, depth: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads the keys of a secret without their values: each is None, or a dict down to this depth.
        """
    async def undelete(self, /, path: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Brings these deleted versions back.
        """
    async def versions(self, /, path: str, *, timeout: float | timedelta | None = None) -> Versions:
        """
        Lists the versions of a secret, oldest first, without their data.
        """
    async def write(self, /, path: str, data: Value, cas: int | None = None, *, timeout: float | timedelta | None = None) -> Written:
        """
        Writes a whole secret. With cas, only if that is the current version (0 for a new secret).
        """
    async def write_config(self, /, config: Kv2Config, *, timeout: float | timedelta | None = None) -> None:
        """
        Writes the settings of the mount, all of them: kv2.write_config(kv2.config()._replace(max_versions=5)).
        """
    async def write_metadata(self, /, path: str, *, cas: int | None = None, timeout: float | timedelta | None = None, **change: Unpack[MetadataChange]) -> None:
        """
        Writes the metadata of a secret: max_versions, cas_required, metadata_cas_required, delete_version_after (in
        seconds) and custom_metadata, which replaces the one that is there. What isn't named stays as it is. With
        cas, only if the metadata itself is at that version. allow_unguarded lets it through on servers that can't
        compare these versions.
        """

@final
class AsyncRaft:
    """
    The operations on the Raft cluster.
    """
    async def autopilot_configuration(self, /, *, timeout: float | timedelta | None = None) -> AutopilotConfiguration:
        """
        Reads the settings of autopilot.
        """
    async def autopilot_state(self, /, *, timeout: float | timedelta | None = None) -> AutopilotState:
        """
        Reads the state of the cluster, as autopilot sees it.
        """
    async def configuration(self, /, *, timeout: float | timedelta | None = None) -> RaftConfiguration:
        """
        Lists the members of the cluster.
        """
    async def demote(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Takes a member's vote away.
        """
    async def join(self, /, leader: str, *, ca_pem: str | None = None, non_voter: bool | None = None, retry: bool | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Joins one node to a cluster, through any node of that cluster, whose address is leader. With retry, the node tries
        until it has joined.
        """
    async def promote(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Allows a member to vote.
        """
    async def remove_peer(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Removes a member by its id. A missing member is no error. Stop the node first.
        """
    async def restore(self, /, snapshot: IO[bytes] | bytes, *, timeout: float | timedelta | None = None) -> None:
        """
        Replaces the cluster's whole storage by one of its snapshots: a binary file, or bytes. Later writes are lost.
        """
    async def restore_force(self, /, snapshot: IO[bytes] | bytes, *, timeout: float | timedelta | None = None) -> None:
        """
        Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
        """
    async def set_autopilot_configuration(self, /, configuration: AutopilotConfiguration, *, timeout: float | timedelta | None = None) -> None:
        """
        Writes the settings of autopilot. Read them first, and change some of them: configuration._replace(min_quorum=3).
        """
    async def snapshot(self, /, file: IO[bytes] | None = None, *, timeout: float | timedelta | None = None) -> bytes:
        """
        Returns a snapshot of the cluster's whole storage. With a binary file, it is written into that instead, and b""
        is returned.
        """

@final
class AsyncSys:
    """
    The operations for operators.
    """
    def app_role(self, /, mount: str) -> AsyncAppRole:
        """
        Returns the operations on AppRole at a mount below auth/, by default "approle" in OpenBao.
        """
    def at(self, /, url: str) -> AsyncSys:
        """
        Returns the same operations for one node, which must be one of the client's: sys.at(url).health().
        """
    async def audit_devices(self, /, *, timeout: float | timedelta | None = None) -> dict[str, AuditDevice]:
        """
        Lists the audit devices by their paths, which end in a slash.
        """
    async def auths(self, /, *, timeout: float | timedelta | None = None) -> dict[str, Mount]:
        """
        Lists the auth methods by their mounts, which end in a slash.
        """
    async def cancel_rekey(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Cancels a rekeying, if one is under way. Today's key stays valid.
        """
    async def delete_policy(self, /, name: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a policy. A missing policy is no error.
        """
    async def disable_auth(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Unmounts an auth method and revokes the tokens that it issued.
        """
    async def disable_mount(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Unmounts a secrets engine and deletes all its data. A missing mount is no error.
        """
    async def enable_auth(self, /, path: str, kind: str, *, description: str | None = None, options: Mapping[str, str | int] | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Mounts an auth method of this kind, such as "approle", below auth/.
        """
    async def enable_mount(self, /, path: str, kind: str, *, description: str | None = None, options: Mapping[str, str | int] | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Mounts a secrets engine of this kind, such as "kv-v2" or "database".
        """
    async def encryption_key(self, /, *, timeout: float | timedelta | None = None) -> EncryptionKey:
        """
        Reads the age and use of the key that encrypts what the server stores.
        """
    async def ha_status(self, /, *, timeout: float | timedelta | None = None) -> list[HaNode]:
        """
        Lists the unsealed nodes, as the leader sees them.
        """
    async def health(self, /, *, timeout: float | timedelta | None = None) -> Health:
        """
        Reads the state of a node, even if it is sealed.
        """
    async def init(self, /, shares: int, threshold: int, *, timeout: float | timedelta | None = None) -> Initialization:
        """
        Initialises a new cluster at one node: makes an unseal key in so many shares, of which threshold unseal a node, and
        a root token. Both are told once, and without them the cluster is lost.
        """
    async def leader(self, /, *, timeout: float | timedelta | None = None) -> Leader:
        """
        Reads which node is the leader, as one node sees it.
        """
    async def lookup_lease(self, /, lease_id: str, *, timeout: float | timedelta | None = None) -> LeaseInfo:
        """
        Reads what the server knows about a lease.
        """
    async def mounts(self, /, *, timeout: float | timedelta | None = None) -> dict[str, Mount]:
        """
        Lists the secrets engines by their mounts, which end in a slash.
        """
    async def policies(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the names of the ACL policies.
        """
    async def policy(self, /, name: str, *, timeout: float | timedelta | None = None) -> str:
        """
        Reads the text of a policy, in HCL or JSON as it was written.
        """
    async def put_policy(self, /, name: str, policy: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Creates or replaces a policy. Standbys apply it up to 100 ms later.
        """
    @property
    def raft(self, /) -> AsyncRaft:
        """
        The operations on the Raft cluster: members, autopilot and snapshots.
        """
    async def rekey(self, /, share: str | SecretValue, nonce: str, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Gives one share to a rekeying: first those of today's key, then the new ones, which count from then on. Each answer
        has the nonce for the next share.
        """
    async def rekey_status(self, /, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Reads how far a rekeying is.
        """
    async def renew_lease(self, /, lease_id: str, increment: float | timedelta | None = None, *, timeout: float | timedelta | None = None) -> Lease:
        """
        Renews a lease for so many seconds from now, up to the engine's limit, or for its original length.
        """
    async def reset_unseal(self, /, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Discards the unseal keys that a sealed node has received so far.
        """
    async def revoke_lease(self, /, lease_id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Revokes a lease and what belongs to it, such as a database user. A missing lease is no error.
        """
    async def rewrap(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Exchanges a wrapping token for a new one with the same time to live.
        """
    async def rotate_encryption_key(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Rotates the encryption key. Nobody needs a share for it, and nothing is interrupted.
        """
    async def seal(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Seals one node. It serves no secrets until it is unsealed.
        """
    async def seal_status(self, /, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Reads whether a node is sealed, and how many unseal keys are missing.
        """
    async def start_rekey(self, /, shares: int, threshold: int, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Starts to replace the unseal key by a new one in so many shares, of which threshold unseal a node. With auto-unseal
        it replaces the recovery key. Give the shares to rekey().
        """
    async def step_down(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Makes the leader step down, so that another one is elected.
        """
    async def token(self, /, accessor: str, *, timeout: float | timedelta | None = None) -> Token:
        """
        Reads what the server knows about a token, by its accessor.
        """
    async def token_accessors(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the accessors of all tokens.
        """
    async def unseal(self, /, share: str | SecretValue, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Gives a node one share of the unseal key. The last one unseals it; a share that comes twice counts once.
        """
    async def unwrap(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Unwraps the answer behind a wrapping token, once, as the whole JSON document. A wrapped dict is its "data".
        """
    async def version_history(self, /, *, timeout: float | timedelta | None = None) -> list[InstalledVersion]:
        """
        Lists the versions of OpenBao that the cluster has run, oldest first.
        """
    async def wrap(self, /, value: Value, ttl: float | timedelta, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Wraps a dict for so many seconds: whoever has the token can read it once.
        """
    async def wrapping_lookup(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> WrappingInfo:
        """
        Reads what the server knows about a wrapping token, without using it up.
        """

@final
class AsyncWatch:
    """
    The changes of a watched secret, for `async for`: its newest version, then each new one and each deletion.
    """
    def __aiter__(self, /) -> AsyncWatch: ...
    def __anext__(self, /) -> Coroutine[Any, Any, Watched]: ...

@final
class Client:
    """
    A client of one OpenBao cluster, whose calls block. Each takes timeout: the seconds that it may last, instead of the
    client's own.
    """
    def __enter__(self, /) -> Client: ...
    def __exit__(self, /, *_exception: object) -> None: ...
    def __new__(cls, /, **settings: Unpack[Settings]) -> Client:
        """
        Makes a client with these settings, such as url="https://openbao.internal:8200" and token="…".
        """
    def admit_prefix(self, /, prefix: str) -> str:
        """
        Parses a prefix and checks that the tenant may use its mount. Returns its canonical text, and sends nothing.
        """
    def close(self, /) -> None:
        """
        Wipes token and credential. Later calls fail with CLIENT_CLOSED. With revoke_on_close, it first revokes a token
        from a log-in; a token that was given stays valid.

        Calls under way send nothing more. They return their answer if it still arrives; else they fail with
        CLIENT_CLOSED, or with INDETERMINATE if a change may have happened.
        """
    def copy(self, /, from_uri: str, to_uri: str, *, overwrite: bool | None = None, all_versions: bool | None = None, timeout: float | timedelta | None = None) -> Copied:
        """
        Copies the data of a secret to another path, as a new version there. Without overwrite it fails with
        CAS_CONFLICT if anything was ever written there. With all_versions, the older ones that can be read are copied
        too. Metadata isn't copied.
        """
    def delete(self, /, uri: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes the newest version, or the one that ?version= names. It can be undeleted.
        """
    @staticmethod
    def describe_settings(env: Mapping[str, str] | None = None, **settings: Unpack[Settings]) -> dict[str, Any]:
        """
        Returns the settings that from_env would use, without the credential.
        """
    def destroy(self, /, uri: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys the data of these versions for good.
        """
    @staticmethod
    def from_env(env: Mapping[str, str] | None = None, **settings: Unpack[Settings]) -> Client:
        """
        Makes a client with the settings of a mapping, by default os.environ: OPENBAO_URL, OPENBAO_TOKEN or
        OPENBAO_ROLE_ID and OPENBAO_SECRET_ID, TENANT_ALLOWED_MOUNTS and others. Keyword arguments take
        precedence. It sends nothing: the first call logs in.
        """
    def kv2(self, /, mount: str) -> Kv2:
        """
        Returns the KVv2 engine at a mount. It takes paths instead of URIs, and the tenant's allowed mounts don't
        limit it.
        """
    def list(self, /, prefix: str, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the names in a folder, such as openbao+kv2://secret/app/.
        """
    def log_out(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Closes the client like close, and first revokes the token if the client obtained it by a log-in.
        """
    def lookup_self(self, /, *, timeout: float | timedelta | None = None) -> TokenInfo:
        """
        Looks up the client's own token. This takes one use from a token with limited uses.
        """
    def metadata(self, /, uri: str, *, timeout: float | timedelta | None = None) -> Metadata:
        """
        Returns the versions, settings and custom_metadata of a secret, without its data.
        """
    def move(self, /, from_uri: str, to_uri: str, *, overwrite: bool | None = None, all_versions: bool | None = None, timeout: float | timedelta | None = None) -> Copied:
        """
        Copies a secret as copy does, and then deletes what it copied. That can be undeleted.
        """
    def patch(self, /, uri: str, changes: Value, *, timeout: float | timedelta | None = None) -> Change:
        """
        Merges changes into the newest version: a key that is None is removed, and a dict is merged into the one that
        is there (RFC 7396). With a fragment, only that key changes.
        """
    def read(self, /, uri: str, *, min_version: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads a secret, or one key of it if the URI has a fragment such as #token. With min_version, the secret has
        that version or a later one: pass on what another process wrote, and this one sees it.
        """
    def renew_self(self, /, increment: int | timedelta | None = None, *, timeout: float | timedelta | None = None) -> Renewal:
        """
        Renews the client's own token. increment is its new time to live in seconds; without it, OpenBao decides.
        """
    def request(self, /, method: str, path: str, body: Value | None = None, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Sends a request to any end point, and returns the JSON answer.
        """
    def revoke_self(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Revokes the client's own token, and closes the client.
        """
    def rotate(self, /, uri: str, value: Value, *, must_exist: bool | None = None, timeout: float | timedelta | None = None) -> Change:
        """
        Replaces a value. Fails with CAS_CONFLICT if another writer changed the secret meanwhile. With must_exist,
        it doesn't create a missing key, and the error names the nearest one.
        """
    def rotate_with(self, /, uri: str, rotation: Rotation | None = None, *, timeout: float | timedelta | None = None) -> Rotated:
        """
        Carries a rotation out, by default one to 32 new letters and digits. It is recorded in the secret's
        custom_metadata: however often it is cut off and resumed, it makes one new version.
        """
    def rotation(self, /, value: Value | None = None, *, length: int | None = None, alphabet: str | None = None, must_exist: bool | None = None, operation_id: str | None = None) -> Rotation:
        """
        Prepares a rotation for rotate_with, which any process can resume by its operation_id. It is to value, or else
        to a generated text: of so many characters (32) from an alphabet (letters and digits). With operation_id, it is
        the one that was begun under that id; say again what it rotates to.
        """
    def search(self, /, prefix: str, text: str, *, timeout: float | timedelta | None = None) -> Search:
        """
        Finds the secrets below a prefix that have this text in their path or in owner of their custom_metadata. Upper
        and lower case are the same, and an empty text finds all.
        """
    def send(self, /, method: str, path: str, *, query: Mapping[str, str | int] | None = None, headers: Mapping[str, str | int] | None = None, body: Value | bytes | None = None, token: str | None = None, namespace: str | None = None, checked: bool | None = None, timeout: float | timedelta | None = None) -> ApiResponse:
        """
        Sends any request, with the failover, retries, deadline and redaction of the other calls. body is a JSON
        value, or bytes. An empty token sends none, as for a log-in. checked=False returns error statuses instead
        of raising.
        """
    def set_owner(self, /, uri: str, owner: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Sets the owner of a secret: the key owner of its custom_metadata, whose other keys stay as they are.
        """
    @property
    def settings(self, /) -> dict[str, Any]:
        """
        The client's settings, without the credential.
        """
    @property
    def sys(self, /) -> Sys:
        """
        The operations for operators: the nodes' state, seals, Raft, mounts, policies, AppRole, wrapping and leases.
        """
    def undelete(self, /, uri: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Brings these deleted versions back.
        """
    def versions(self, /, uri: str, *, timeout: float | timedelta | None = None) -> Versions:
        """
        Lists the versions of a secret, oldest first, without their data.
        """
    def watch(self, /, uri: str, *, every: float | timedelta | None = None) -> Watch:
        """
        Iterates over the changes of a secret, without an end: its newest version, then each new one and each deletion.
        It looks for them every 30 seconds, or as often as every says, and shares these requests with other watches of
        the secret.
        """
    def write(self, /, uri: str, value: Value, *, timeout: float | timedelta | None = None) -> Change:
        """
        Writes a new version. With a fragment, value replaces that key; without one, it is the whole secret, a dict.
        """

@final
class DevServer:
    """
    An OpenBao-compatible server in memory, on 127.0.0.1 and a free port. For tests only.
    """
    def __enter__(self, /) -> DevServer: ...
    def __exit__(self, /, *_exception: object) -> None: ...
    def __new__(cls, /, *, root_token: str = "root", port: SupportsIndex = 0) -> DevServer:
        """
        Starts the server. It runs until close() or the end of the with block.
        """
    def advance(self, /, seconds: SupportsFloat | SupportsIndex | timedelta) -> None:
        """
        Moves the server's clock forward by a number of seconds or a timedelta: tokens and secret ids expire earlier.
        """
    def clear_requests(self, /) -> None:
        """
        Empties the log of requests.
        """
    def close(self, /) -> None:
        """
        Stops the server.
        """
    @property
    def env(self, /) -> dict[str, str]:
        """
        The settings of a client for this server: Client.from_env(server.env).
        """
    @property
    def requests(self, /) -> list[Request]:
        """
        The requests that the server answered, oldest first.
        """
    @property
    def root_token(self, /) -> str:
        """
        The root token.
        """
    def seal(self, /) -> None:
        """
        Seals the server: it answers every request with 503, until unseal().
        """
    def unseal(self, /) -> None:
        """
        Unseals the server.
        """
    @property
    def url(self, /) -> str:
        """
        The server's address: http://127.0.0.1:port.
        """

@final
class Kv2:
    """
    The KVv2 engine at one mount.
    """
    def config(self, /, *, timeout: float | timedelta | None = None) -> Kv2Config:
        """
        Returns the settings of the mount.
        """
    def delete(self, /, path: str, versions: Iterable[int] | None = None, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes these versions, or the newest if there is no list. An empty list fails with INVALID_VERSION.
        """
    def delete_key(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a secret with all its versions and its metadata, for good.
        """
    def destroy(self, /, path: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Destroys the data of these versions for good.
        """
    def list(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the names in a folder, or at the top of the mount.
        """
    def list_detailed(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Entries:
        """
        Lists a folder, or the top of the mount, with the metadata of each secret.
        """
    def metadata(self, /, path: str, *, timeout: float | timedelta | None = None) -> Metadata:
        """
        Returns the versions, settings and custom_metadata of a secret, without its data.
        """
    def patch(self, /, path: str, changes: Value, cas: int | None = None, *, timeout: float | timedelta | None = None) -> Change:
        """
        Merges changes into the newest version: a key that is None is removed, and a dict is merged into the one that
        is there (RFC 7396). With cas, only if that is the current version.
        """
    def patch_metadata(self, /, path: str, *, cas: int | None = None, timeout: float | timedelta | None = None, **change: Unpack[MetadataChange]) -> None:
        """
        Changes metadata as write_metadata does, but merges custom_metadata: other keys stay, and None removes one.
        """
    def read(self, /, path: str, version: int | None = None, *, min_version: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads the newest version of a secret, or this one. With min_version, the secret has that version or a later
        one.
        """
    def scan(self, /, folder: str | None = None, *, timeout: float | timedelta | None = None) -> Names:
        """
        Lists the paths of all secrets below a folder, or in the whole mount, at any depth.
        """
    def subkeys(self, /, path: str, *, version: int | None = None, depth: int | None = None, timeout: float | timedelta | None = None) -> Secret:
        """
        Reads the keys of a secret without their values: each is None, or a dict down to this depth.
        """
    def undelete(self, /, path: str, versions: Iterable[int], *, timeout: float | timedelta | None = None) -> None:
        """
        Brings these deleted versions back.
        """
    def versions(self, /, path: str, *, timeout: float | timedelta | None = None) -> Versions:
        """
        Lists the versions of a secret, oldest first, without their data.
        """
    def write(self, /, path: str, data: Value, cas: int | None = None, *, timeout: float | timedelta | None = None) -> Written:
        """
        Writes a whole secret. With cas, only if that is the current version (0 for a new secret).
        """
    def write_config(self, /, config: Kv2Config, *, timeout: float | timedelta | None = None) -> None:
        """
        Writes the settings of the mount, all of them: kv2.write_config(kv2.config()._replace(max_versions=5)).
        """
    def write_metadata(self, /, path: str, *, cas: int | None = None, timeout: float | timedelta | None = None, **change: Unpack[MetadataChange]) -> None:
        """
        Writes the metadata of a secret: max_versions, cas_required, metadata_cas_required, delete_version_after (in
        seconds) and custom_metadata, which replaces the one that is there. What isn't named stays as it is. With
        cas, only if the metadata itself is at that version. allow_unguarded lets it through on servers that can't
        compare these versions.
        """

@final
class Raft:
    """
    The operations on the Raft cluster.
    """
    def autopilot_configuration(self, /, *, timeout: float | timedelta | None = None) -> AutopilotConfiguration:
        """
        Reads the settings of autopilot.
        """
    def autopilot_state(self, /, *, timeout: float | timedelta | None = None) -> AutopilotState:
        """
        Reads the state of the cluster, as autopilot sees it.
        """
    def configuration(self, /, *, timeout: float | timedelta | None = None) -> RaftConfiguration:
        """
        Lists the members of the cluster.
        """
    def demote(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Takes a member's vote away.
        """
    def join(self, /, leader: str, *, ca_pem: str | None = None, non_voter: bool | None = None, retry: bool | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Joins one node to a cluster, through any node of that cluster, whose address is leader. With retry, the node tries
        until it has joined.
        """
    def promote(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Allows a member to vote.
        """
    def remove_peer(self, /, id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Removes a member by its id. A missing member is no error. Stop the node first.
        """
    def restore(self, /, snapshot: IO[bytes] | bytes, *, timeout: float | timedelta | None = None) -> None:
        """
        Replaces the cluster's whole storage by one of its snapshots: a binary file, or bytes. Later writes are lost.
        """
    def restore_force(self, /, snapshot: IO[bytes] | bytes, *, timeout: float | timedelta | None = None) -> None:
        """
        Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
        """
    def set_autopilot_configuration(self, /, configuration: AutopilotConfiguration, *, timeout: float | timedelta | None = None) -> None:
        """
        Writes the settings of autopilot. Read them first, and change some of them: configuration._replace(min_quorum=3).
        """
    def snapshot(self, /, file: IO[bytes] | None = None, *, timeout: float | timedelta | None = None) -> bytes:
        """
        Returns a snapshot of the cluster's whole storage. With a binary file, it is written into that instead, and b""
        is returned.
        """

@final
class Rotation:
    """
    What to rotate to, and the operation id by which any process can resume it. Client.rotation makes one.
    """
    @property
    def operation_id(self, /) -> str:
        """
        Keep it before the rotation begins: rotation(operation_id=…) resumes the rotation.
        """

@final
class Secret(SecretValue):
    """
    A secret: the whole dict, or one value if the URI had a fragment.
    """
    @property
    def created_time(self, /) -> str:
        """
        When the version was written: RFC 3339 in UTC, by the server's clock.
        """
    @property
    def custom_metadata(self, /) -> dict[str, str]:
        """
        The secret's custom_metadata, which all its versions share.
        """
    @property
    def version(self, /) -> int:
        """
        The version, counted from 1.
        """

@disjoint_base
class SecretValue:
    """
    A secret JSON value. Only expose() and expose_str() return it; printing shows [redacted].
    """
    def __copy__(self, /) -> SecretValue: ...
    def __deepcopy__(self, /, _memo: Any) -> SecretValue: ...
    def __getitem__(self, _key: NoReturn, /) -> None: ...
    def expose(self, /) -> Any:
        """
        Returns the value: a str, int, float, bool, None, dict or list.
        """
    def expose_str(self, /) -> str:
        """
        Returns the value if it is a str; else raises WRONG_TYPE.
        """

@final
class Sys:
    """
    The operations for operators.
    """
    def app_role(self, /, mount: str) -> AppRole:
        """
        Returns the operations on AppRole at a mount below auth/, by default "approle" in OpenBao.
        """
    def at(self, /, url: str) -> Sys:
        """
        Returns the same operations for one node, which must be one of the client's: sys.at(url).health().
        """
    def audit_devices(self, /, *, timeout: float | timedelta | None = None) -> dict[str, AuditDevice]:
        """
        Lists the audit devices by their paths, which end in a slash.
        """
    def auths(self, /, *, timeout: float | timedelta | None = None) -> dict[str, Mount]:
        """
        Lists the auth methods by their mounts, which end in a slash.
        """
    def cancel_rekey(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Cancels a rekeying, if one is under way. Today's key stays valid.
        """
    def delete_policy(self, /, name: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Deletes a policy. A missing policy is no error.
        """
    def disable_auth(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Unmounts an auth method and revokes the tokens that it issued.
        """
    def disable_mount(self, /, path: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Unmounts a secrets engine and deletes all its data. A missing mount is no error.
        """
    def enable_auth(self, /, path: str, kind: str, *, description: str | None = None, options: Mapping[str, str | int] | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Mounts an auth method of this kind, such as "approle", below auth/.
        """
    def enable_mount(self, /, path: str, kind: str, *, description: str | None = None, options: Mapping[str, str | int] | None = None, timeout: float | timedelta | None = None) -> None:
        """
        Mounts a secrets engine of this kind, such as "kv-v2" or "database".
        """
    def encryption_key(self, /, *, timeout: float | timedelta | None = None) -> EncryptionKey:
        """
        Reads the age and use of the key that encrypts what the server stores.
        """
    def ha_status(self, /, *, timeout: float | timedelta | None = None) -> list[HaNode]:
        """
        Lists the unsealed nodes, as the leader sees them.
        """
    def health(self, /, *, timeout: float | timedelta | None = None) -> Health:
        """
        Reads the state of a node, even if it is sealed.
        """
    def init(self, /, shares: int, threshold: int, *, timeout: float | timedelta | None = None) -> Initialization:
        """
        Initialises a new cluster at one node: makes an unseal key in so many shares, of which threshold unseal a node, and
        a root token. Both are told once, and without them the cluster is lost.
        """
    def leader(self, /, *, timeout: float | timedelta | None = None) -> Leader:
        """
        Reads which node is the leader, as one node sees it.
        """
    def lookup_lease(self, /, lease_id: str, *, timeout: float | timedelta | None = None) -> LeaseInfo:
        """
        Reads what the server knows about a lease.
        """
    def mounts(self, /, *, timeout: float | timedelta | None = None) -> dict[str, Mount]:
        """
        Lists the secrets engines by their mounts, which end in a slash.
        """
    def policies(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the names of the ACL policies.
        """
    def policy(self, /, name: str, *, timeout: float | timedelta | None = None) -> str:
        """
        Reads the text of a policy, in HCL or JSON as it was written.
        """
    def put_policy(self, /, name: str, policy: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Creates or replaces a policy. Standbys apply it up to 100 ms later.
        """
    @property
    def raft(self, /) -> Raft:
        """
        The operations on the Raft cluster: members, autopilot and snapshots.
        """
    def rekey(self, /, share: str | SecretValue, nonce: str, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Gives one share to a rekeying: first those of today's key, then the new ones, which count from then on. Each answer
        has the nonce for the next share.
        """
    def rekey_status(self, /, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Reads how far a rekeying is.
        """
    def renew_lease(self, /, lease_id: str, increment: float | timedelta | None = None, *, timeout: float | timedelta | None = None) -> Lease:
        """
        Renews a lease for so many seconds from now, up to the engine's limit, or for its original length.
        """
    def reset_unseal(self, /, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Discards the unseal keys that a sealed node has received so far.
        """
    def revoke_lease(self, /, lease_id: str, *, timeout: float | timedelta | None = None) -> None:
        """
        Revokes a lease and what belongs to it, such as a database user. A missing lease is no error.
        """
    def rewrap(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Exchanges a wrapping token for a new one with the same time to live.
        """
    def rotate_encryption_key(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Rotates the encryption key. Nobody needs a share for it, and nothing is interrupted.
        """
    def seal(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Seals one node. It serves no secrets until it is unsealed.
        """
    def seal_status(self, /, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Reads whether a node is sealed, and how many unseal keys are missing.
        """
    def start_rekey(self, /, shares: int, threshold: int, *, timeout: float | timedelta | None = None) -> Rekey:
        """
        Starts to replace the unseal key by a new one in so many shares, of which threshold unseal a node. With auto-unseal
        it replaces the recovery key. Give the shares to rekey().
        """
    def step_down(self, /, *, timeout: float | timedelta | None = None) -> None:
        """
        Makes the leader step down, so that another one is elected.
        """
    def token(self, /, accessor: str, *, timeout: float | timedelta | None = None) -> Token:
        """
        Reads what the server knows about a token, by its accessor.
        """
    def token_accessors(self, /, *, timeout: float | timedelta | None = None) -> list[str]:
        """
        Lists the accessors of all tokens.
        """
    def unseal(self, /, share: str | SecretValue, *, timeout: float | timedelta | None = None) -> SealStatus:
        """
        Gives a node one share of the unseal key. The last one unseals it; a share that comes twice counts once.
        """
    def unwrap(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> SecretValue:
        """
        Unwraps the answer behind a wrapping token, once, as the whole JSON document. A wrapped dict is its "data".
        """
    def version_history(self, /, *, timeout: float | timedelta | None = None) -> list[InstalledVersion]:
        """
        Lists the versions of OpenBao that the cluster has run, oldest first.
        """
    def wrap(self, /, value: Value, ttl: float | timedelta, *, timeout: float | timedelta | None = None) -> Wrapped:
        """
        Wraps a dict for so many seconds: whoever has the token can read it once.
        """
    def wrapping_lookup(self, /, token: str | SecretValue, *, timeout: float | timedelta | None = None) -> WrappingInfo:
        """
        Reads what the server knows about a wrapping token, without using it up.
        """

@final
class Watch:
    """
    The changes of a watched secret: its newest version, then each new one and each deletion.
    """
    def __iter__(self, /) -> Watch: ...
    def __next__(self, /) -> Watched: ...

@final
class _Enforcer:
    """
    Checks callers by the settings of the environment, and carries out what they may do. The audit goes to the logger
    `baokit.audit`.
    """
    def __new__(cls, /, client: AsyncClient, env: Any | None, providers: SupportsGetItem[int, str]) -> _Enforcer:
        """
        `providers` are the names of those whose secrets Python reads, so that they need a decision alone.
        """
    def authorize(self, /, uris: SupportsGetItem[int, str], purpose: str, caller: Incomplete) -> Coroutine[Any, Any, list[dict[str, Any]]]:
        """
        Decides whether the caller may do this with each of these secrets.
        """
    @staticmethod
    def denial() -> BaseException:
        """
        The error of a decision that is a denial.
        """
    def read(self, /, uri: str, caller: Incomplete) -> Coroutine[Any, Any, SecretValue]:
        """
        Reads a secret or one key of it.
        """
    def rotate(self, /, uri: str, value: Value, caller: Incomplete) -> Coroutine[Any, Any, dict[str, Any]]:
        """
        Replaces a secret or one key of it.
        """

@final
class _Exchange:
    """
    A request and its answer.
    """
    def answer(self, /) -> Any:
        """
        Returns the status, the headers, and the body; None stands for a body that comes in parts.

        The request runs to its end even if this is cancelled, so that no change is left half done.
        """
    def hang_up(self, /) -> None:
        """
        The caller hung up. If the body wasn't complete, the request is refused.
        """
    def next(self, /) -> Any:
        """
        The next part of the body; None at its end.
        """
    def push(self, /, part: bytes, has_more: bool) -> None:
        """
        Passes a part of the body on. What follows a body that is refused early is thrown away.
        """

@final
class _SecretsApi:
    """
    The end points of the Secrets API.
    """
    def __new__(cls, /, enforcer: _Enforcer) -> _SecretsApi: ...
    def begin(self, /, method: str, path: str, query: bytes, headers: SupportsGetItem[int, tuple[SupportsGetItem[int, SupportsIndex], SupportsGetItem[int, SupportsIndex]]], peer: str) -> _Exchange:
        """
        Begins a request. `path` is escaped, and `peer` the address of the other end.
        """
    def finished(self, /) -> Coroutine[Any, Any, None]:
        """
        Waits until all requests have ended, also those whose callers have hung up.
        """

def _doctor(client: Client | None, env_file: str | None, snapshots: str | None) -> tuple[str, str, int]:
    """
    Examines a cluster, a file of settings and a folder of snapshots, if they are given. Returns the report as text, as JSON,
    and the exit status.
    """

def _error_codes() -> list[tuple[str, str, int, bool, str]]:
    """
    The table: the code, its family, its HTTP status, whether it is worth a retry, and advice.
    """

def _parse_pointer(text: str) -> tuple[str, tuple[str, str] | None, str | None]:
    """
    The canonical text of a `SecretPointer`, and the file or the row that it names.
    """

def _parse_prefix(text: str, legacy: bool, wildcard: bool, mount: str | None, mounts: Iterable[str] | None) -> tuple[str, str, str, str, bool]:
    """
    The canonical text and the parts of a `SecretPrefix`.
    """

def _parse_ref(text: str) -> tuple[bool, str]:
    """
    Whether a text is a URI, not a pointer, and its canonical form.
    """

def _parse_uri(text: str, legacy: bool, mount: str | None, mounts: Iterable[str] | None) -> tuple[str, str, str, str, str | None, int | None]:
    """
    The canonical text and the parts of a `SecretUri`.
    """

def escape(name: str) -> str:
    """
    Escapes a plain name for a mount or path that is given without a URI, where %XX is an escape. Names that baokit
    returns are escaped already.
    """
