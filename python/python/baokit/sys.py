"""What the operations for operators answer, and what they take. Made by python/stubs.py from core's structs."""

from __future__ import annotations

from typing import NamedTuple

from ._baokit import SecretValue


class Role(NamedTuple):
    """The settings of a role: the policies of its tokens, and how long tokens and secret ids live."""

    token_policies: list[str]
    """The names of the policies that its tokens get."""

    token_ttl: int = 0
    """How long a token lives at first, in seconds."""

    token_max_ttl: int = 0
    """How long it lives at most, with its renewals, in seconds."""

    token_num_uses: int = 0
    """How many requests a token is good for; 0 for any number."""

    secret_id_ttl: int = 0
    """How long a secret id lives, in seconds; 0 for ever."""

    secret_id_num_uses: int = 0
    """How many log-ins a secret id is good for; 0 for any number."""


class SecretId(NamedTuple):
    """A secret id, told once."""

    secret_id: SecretValue
    """The secret id."""

    accessor: str
    """Its accessor, which names it without being one."""

    ttl: int
    """Seconds that it lives; 0 for ever."""

    num_uses: int
    """How many log-ins it is good for; 0 for any number."""


class SecretIdInfo(NamedTuple):
    """How long a secret id is valid."""

    accessor: str
    """Its accessor."""

    creation_time: str
    """When it was created: RFC 3339."""

    expiration_time: str | None
    """When it expires: RFC 3339; none if it never does."""

    ttl: int
    """For how many seconds it was valid at first; 0 for ever."""

    num_uses: int
    """How many log-ins are left; 0 for any number."""


class Health(NamedTuple):
    """The state of a node, as it reports it."""

    initialized: bool
    """Whether the cluster was initialised."""

    sealed: bool
    """Whether the node is sealed."""

    standby: bool
    """Whether the node is a standby. A leader that was deposed reports false until it notices."""

    version: str
    """The version of the server."""

    cluster_name: str | None
    """The name of the cluster; none while the node is sealed."""

    cluster_id: str | None
    """The id of the cluster; none while the node is sealed."""

    server_time_utc: int
    """The node's clock, in seconds since the Unix epoch."""


class SealStatus(NamedTuple):
    """How far a node is from being unsealed."""

    kind: str
    """The kind of seal: shamir, or where the key is kept."""

    initialized: bool
    """Whether the cluster was initialised."""

    sealed: bool
    """Whether the node is sealed."""

    threshold: int
    """How many shares unseal it, or are its recovery key."""

    shares: int
    """How many shares there are."""

    recovery_seal: bool
    """Whether the node unseals itself with a key that is kept elsewhere (auto-unseal). The shares are those of the
    recovery key then, which unseals nothing."""

    progress: int
    """How many shares it was given since it was sealed."""

    version: str
    """The version of the server."""

    storage_type: str
    """The storage, such as raft."""

    cluster_name: str | None
    """The name of the cluster; none while the node is sealed."""

    cluster_id: str | None
    """The id of the cluster; none while the node is sealed."""

    recovery_seal_type: str | None
    """The kind of seal that protects the recovery key; none without auto-unseal."""

    migration: bool
    """Whether the node waits for the shares that move the cluster to another kind of seal."""


class Leader(NamedTuple):
    """Who leads, as a node believes."""

    ha_enabled: bool
    """Whether there are several nodes."""

    is_self: bool
    """Whether the node that answered is the leader."""

    leader_address: str
    """The leader's address for clients; empty while there is none."""

    leader_cluster_address: str
    """The leader's address for the other nodes; empty while there is none."""

    active_time: str | None
    """Since when the node that answered has been leading: RFC 3339."""

    raft_committed_index: int
    """The newest entry of the Raft log that the node knows to be committed."""

    raft_applied_index: int
    """The newest entry that it has applied."""


class HaNode(NamedTuple):
    """One unsealed node, as the leader sees it."""

    hostname: str
    """The name of its machine."""

    api_address: str
    """Its address for clients."""

    cluster_address: str
    """Its address for the other nodes."""

    active_node: bool
    """Whether it is the leader."""

    last_echo: str | None
    """When it was last heard of: RFC 3339; none for the leader."""

    version: str
    """The version of its server."""


class InstalledVersion(NamedTuple):
    """A version that the cluster ran."""

    version: str
    """The version."""

    installed: str
    """When it was first run: RFC 3339."""

    previous: str | None
    """The version before it; none for the first."""


class Initialization(NamedTuple):
    """The keys of a new cluster. They are told once; without them the cluster is lost."""

    shares: list[SecretValue]
    """The shares of the unseal key, in base64, each for another person; none if the node unseals itself."""

    recovery_shares: list[SecretValue]
    """The shares of the recovery key, if the node unseals itself."""

    root_token: SecretValue
    """A token that may do everything."""


class Rekey(NamedTuple):
    """How far a rekeying is."""

    started: bool
    """Whether one is under way. False once the new key counts."""

    nonce: str
    """The nonce for the next share."""

    shares: int
    """How many shares the new key has."""

    threshold: int
    """How many of them will unseal a node."""

    progress: int
    """How many shares were given: of today's key, or of the new one once that has been made."""

    required: int
    """How many are needed."""

    new_shares: list[SecretValue]
    """The shares of the new key, in base64. They are told once, in the answer to the last share of today's key."""


class EncryptionKey(NamedTuple):
    """The key that encrypts what the server stores."""

    term: int
    """Its number; each rotation adds one."""

    install_time: str
    """Since when it is used: RFC 3339."""

    encryptions: int
    """How often it was used."""


class Lease(NamedTuple):
    """The lease of a dynamic secret, as the answer that made or renewed it says."""

    lease_id: str
    """Its id, by which it is renewed and revoked. It is no secret, and tells what it was made for."""

    lease_duration: int
    """Seconds until it expires. It is revoked earlier if the token that created it expires."""

    renewable: bool
    """Whether a renewal can lengthen it."""


class LeaseInfo(NamedTuple):
    """What the server knows about a lease."""

    id: str
    """The id."""

    issue_time: str
    """When it was made: RFC 3339."""

    expire_time: str | None
    """When it ends: RFC 3339; none where it does not."""

    last_renewal: str | None
    """When it was last renewed: RFC 3339; none where it never was."""

    renewable: bool
    """Whether a renewal can lengthen it."""

    ttl: int
    """Seconds that are left, 0 or less where it is over and about to be revoked."""


class AuditDevice(NamedTuple):
    """An audit device: where OpenBao logs its requests and answers."""

    kind: str
    """The kind of device: file, syslog, socket or http."""

    description: str
    """A description for people."""

    options: dict[str, str]
    """Its options, such as file_path."""


class Mount(NamedTuple):
    """A secrets engine or auth method that is mounted."""

    kind: str
    """What is mounted: kv, approle, …"""

    accessor: str
    """The accessor. It stays the same when the mount moves to another path."""

    description: str
    """A description for people."""

    options: dict[str, str]
    """Its options; KVv2 is kv with version at 2."""


class RaftConfiguration(NamedTuple):
    """The members of the cluster."""

    servers: list[RaftServer]
    """The members, in no certain order."""

    index: int  # type: ignore[assignment]
    """The entry of the Raft log that this stands in; 0 where the server does not say."""


class RaftServer(NamedTuple):
    """One member of the cluster."""

    node_id: str
    """Its id."""

    address: str
    """Its address for the other nodes."""

    leader: bool
    """Whether it leads."""

    voter: bool
    """Whether it has a vote."""


class AutopilotState(NamedTuple):
    """How autopilot sees the cluster."""

    healthy: bool
    """Whether every member is well."""

    failure_tolerance: int
    """How many voters may fail before the quorum is lost."""

    leader: str
    """The id of the leader."""

    voters: list[str]
    """The ids of those that have a vote."""

    servers: dict[str, AutopilotServer]
    """The members by their ids."""


class AutopilotServer(NamedTuple):
    """How autopilot sees one member."""

    id: str
    """Its id."""

    address: str
    """Its address for the other nodes."""

    node_status: str
    """Whether it is heard of: alive, or left."""

    status: str
    """Its role: leader, voter or non-voter."""

    healthy: bool
    """Whether it is well."""

    last_contact: str
    """When it was last heard of before now, in Go's notation, as 1.01s."""

    last_index: int
    """The newest entry of its Raft log."""

    version: str
    """The version of its server."""


class AutopilotConfiguration(NamedTuple):
    """The settings of autopilot. To change them, read them, change fields, and set them."""

    cleanup_dead_servers: bool
    """Whether dead members are removed."""

    dead_server_last_contact_threshold: str
    """After what silence a member counts as dead; at least a minute."""

    last_contact_threshold: str
    """After what silence a member counts as unwell."""

    max_trailing_logs: int
    """How many entries behind the leader's a member counts as unwell."""

    min_quorum: int
    """How many voters are kept when dead ones are removed; at least 3 then."""

    server_stabilization_time: str
    """How long a member must have been well before it is given a vote."""


class Token(NamedTuple):
    """What the server knows about a token."""

    accessor: str
    """The accessor. It names the token, and nobody can log in with it."""

    display_name: str
    """Who has it, as the log-in named them: root, approle, userpass-ada, …"""

    path: str
    """The end point that created it, such as auth/approle/login."""

    policies: list[str]
    """The names of its policies."""

    creation_time: int
    """When it was created, in seconds since the Unix epoch."""

    expire_time: str | None
    """When it expires, if nobody renews it: RFC 3339; none if it never does."""

    ttl: int
    """The seconds that are left; 0 if it never expires."""

    period: int
    """The seconds from one renewal to the next, by which it can live for ever; 0 if it has a last day."""

    explicit_max_ttl: int
    """The seconds after which it ends even if it is renewed; 0 for the limit of the server."""

    num_uses: int
    """How many requests are left; 0 for any number."""

    orphan: bool
    """Whether it stays valid when the token that created it is revoked."""


class Wrapped(NamedTuple):
    """A token that stands for an answer. Whoever unwraps it first has the answer, and nobody else."""

    token: SecretValue
    """The wrapping token."""

    accessor: str
    """Its accessor."""

    ttl: int
    """Seconds that it lives."""

    creation_time: str
    """When it was made: RFC 3339."""

    creation_path: str
    """The path whose answer is wrapped. Check it before unwrapping: another one means that somebody put a token of his own
    in its place."""


class WrappingInfo(NamedTuple):
    """What a wrapping token says of itself without being used up."""

    creation_path: str
    """The path whose answer is wrapped."""

    creation_time: str
    """When it was made: RFC 3339."""

    creation_ttl: int
    """Seconds that it lives from then on."""
