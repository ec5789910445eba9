//! The operations for operators, as one table for both clients.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::mpsc::channel;

use baokit::sys::{self, Join, MountConfig, SysHandle};
use baokit::{Error, NativeHost, SecretValue};
use pyo3::prelude::*;
use pyo3::types::PyCFunction;

use crate::answers::{Bytes, Coroutine, Made};
use crate::arguments::{
    Accessor, Autopilot, CaPem, Data, Description, Extension, File, Id, Kind, Leader, LeaseId, Mount, MountOptions,
    Name, NonVoter, Nonce, Path, Policy, Retry, RoleSettings, Share, Shares, Snapshot, Threshold, Timeout, Ttl, Url,
    WrappingToken,
};
use crate::errors::raise;
use crate::process::ProcessClient;
use crate::run::attached;
use crate::values::unpicklable;

/// The client is resolved for each call, because a forked process gets its own.
type Handle = SysHandle<ProcessClient>;

/// What to mount.
fn mount(kind: Kind, description: Option<Description>, options: Option<MountOptions>) -> MountConfig {
    let config = MountConfig::new(kind.0).description(description.map_or_else(String::new, |it| it.0));
    options.into_iter().flat_map(|it| it.0).fold(config, |config, (name, value)| config.option(name, value))
}

/// A binary file of Python's. What it raises is the reason of `LOCAL_IO`.
struct PythonFile(Py<PyAny>);

impl PythonFile {
    /// Waits for a method of the file. `baokit/_file.py` calls it on a thread of Python's, which the end of the program can
    /// cut off: the file may take its time.
    fn call<T: for<'a, 'py> FromPyObject<'a, 'py> + Send + 'static>(
        &self,
        method: &str,
        arguments: impl for<'py> IntoPyObject<'py>,
    ) -> io::Result<T> {
        let (tell, told) = channel();
        let begin = |py: Python<'_>| {
            let tell = PyCFunction::new_closure(py, None, None, move |answer, _| {
                let (result, wrong) = answer.extract::<(Bound<'_, PyAny>, Option<String>)>()?;
                let result = match wrong {
                    Some(wrong) => Err(io::Error::other(wrong)),
                    None => Ok(result.extract::<T>().map_err(Into::<PyErr>::into)?),
                };
                // It fails if nobody waits any more.
                let _ = tell.send(result);
                PyResult::Ok(())
            })?;
            let method = self.0.bind(py).getattr(method)?;
            py.import("baokit._file")?.getattr("call")?.call1((method, arguments, tell)).map(drop)
        };
        match attached(begin) {
            Some(Ok(())) => told.recv().unwrap_or_else(|_| Err(io::Error::other("it gave no answer"))),
            Some(Err(error)) => Err(io::Error::other(error.to_string())),
            None => Err(io::Error::other("the program is ending")),
        }
    }
}

impl Write for PythonFile {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        self.call("write", (piece,))
    }

    /// The program flushes its file.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for PythonFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let piece: Vec<u8> = self.call("read", (buffer.len(),))?;
        piece.as_slice().read(buffer)
    }
}

impl Seek for PythonFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.call(
            "seek",
            match to {
                SeekFrom::Start(offset) => (i128::from(offset), 0),
                SeekFrom::Current(offset) => (i128::from(offset), 1),
                SeekFrom::End(offset) => (i128::from(offset), 2),
            },
        )
    }
}

/// How a node is to join.
fn join(leader: Leader, ca_pem: Option<CaPem>, non_voter: Option<NonVoter>, retry: Option<Retry>) -> Join {
    let join = Join::to(leader.0);
    let join = if let Some(pem) = ca_pem { join.ca_pem(pem.0) } else { join };
    let join = if matches!(non_voter, Some(NonVoter(true))) { join.non_voter() } else { join };
    if matches!(retry, Some(Retry(true))) { join.retry() } else { join }
}

/// Writes a snapshot into a file, or returns it.
async fn snapshot(raft: baokit::sys::Raft<'_, NativeHost>, file: Option<File>) -> Result<Bytes, Error> {
    match file {
        Some(file) => raft.snapshot(PythonFile(file.0)).await.map(|_| Bytes(Vec::new())),
        None => raft.snapshot(Vec::new()).await.map(Bytes),
    }
}

/// Makes two classes, whose operations block or return coroutines. Each row is one operation: its arguments, then in
/// `[]` and `{}` those that may be left out, the latter only by name; its answer; and the call.
macro_rules! operations {
    ($(#[$about:meta])* $class:ident $async_class:ident |$handle:ident| $it:ident = $open:expr; $($rows:tt)*) => {
        operations!(@ $class Made, $(#[$about])* |$handle| $it = $open; $($rows)*);
        operations!(@ $async_class Coroutine, $(#[$about])* |$handle| $it = $open; $($rows)*);
    };
    (@ $class:ident $of:ident, $(#[$about:meta])* |$handle:ident| $it:ident = $open:expr; {$($methods:tt)*}
        $($(#[$doc:meta])* $name:ident($($argument:ident: $type:ident),*)
            $([$($optional:ident: $optional_type:ident),*])? $({$($named:ident: $named_type:ident),*})?
            -> $answer:ty = $call:expr;)*
    ) => {
        $(#[$about])*
        #[pyclass(module = "baokit", frozen, dict)]
        pub struct $class(Handle);

        impl From<Handle> for $class {
            fn from(handle: Handle) -> Self {
                Self(handle)
            }
        }

        #[pymethods]
        impl $class {
            $($(#[$doc])*
            #[pyo3(signature = (
                $($argument,)* $($($optional = None,)*)? *, $($($named = None,)*)? timeout = None
            ))]
            fn $name(
                &self,
                py: Python<'_>,
                $($argument: $type,)*
                $($($optional: Option<$optional_type>,)*)?
                $($($named: Option<$named_type>,)*)?
                timeout: Option<Timeout>,
            ) -> PyResult<$of<$answer>> {
                $of::run(py, self.0.with_client(self.0.client().within(py, timeout)?), |$handle| async move {
                    let $it = $open;
                    $call.await
                })
            })*

            $($methods)*

            fn __repr__(&self) -> String {
                format!("{}({})", stringify!($class), self.0.node().unwrap_or_default())
            }

            fn __reduce_ex__(&self, _protocol: &Bound<'_, PyAny>) -> PyResult<()> {
                Err(unpicklable(stringify!($class)))
            }
        }
    };
}

/// The classes that the operations for operators lead to.
pub trait Parts {
    type Raft: From<Handle>;
    type AppRole: From<Handle>;
}

impl Parts for Sys {
    type Raft = Raft;
    type AppRole = AppRole;
}

impl Parts for AsyncSys {
    type Raft = AsyncRaft;
    type AppRole = AsyncAppRole;
}

operations! {
    /// The operations for operators.
    Sys AsyncSys |handle| sys = handle.sys()?;
    {
        /// Returns the same operations for one node, which must be one of the client's: sys.at(url).health().
        fn at(&self, py: Python<'_>, url: Url) -> PyResult<Self> {
            let handle = self.0.clone().at(url.0);
            handle.with_client(handle.client().get(py)?).sys().map_err(|error| raise(py, error))?;
            Ok(Self(handle))
        }

        /// The operations on the Raft cluster: members, autopilot and snapshots.
        #[getter]
        fn raft(&self) -> <Self as Parts>::Raft {
            self.0.clone().into()
        }

        /// Returns the operations on AppRole at a mount below auth/, by default "approle" in OpenBao.
        fn app_role(&self, mount: Mount) -> <Self as Parts>::AppRole {
            self.0.clone().with_app_role_mount(mount.0).into()
        }
    }

    /// Reads the state of a node, even if it is sealed.
    health() -> sys::Health = sys.health();

    /// Reads whether a node is sealed, and how many unseal keys are missing.
    seal_status() -> sys::SealStatus = sys.seal_status();

    /// Reads which node is the leader, as one node sees it.
    leader() -> sys::Leader = sys.leader();

    /// Lists the unsealed nodes, as the leader sees them.
    ha_status() -> Vec<sys::HaNode> = sys.ha_status();

    /// Lists the versions of OpenBao that the cluster has run, oldest first.
    version_history() -> Vec<sys::InstalledVersion> = sys.version_history();

    /// Initialises a new cluster at one node: makes an unseal key in so many shares, of which threshold unseal a node, and
    /// a root token. Both are told once, and without them the cluster is lost.
    init(shares: Shares, threshold: Threshold) -> sys::Initialization = sys.init(shares.0, threshold.0);

    /// Gives a node one share of the unseal key. The last one unseals it; a share that comes twice counts once.
    unseal(share: Share) -> sys::SealStatus = sys.unseal(share.0);

    /// Discards the unseal keys that a sealed node has received so far.
    reset_unseal() -> sys::SealStatus = sys.reset_unseal();

    /// Reads the age and use of the key that encrypts what the server stores.
    encryption_key() -> sys::EncryptionKey = sys.encryption_key();

    /// Rotates the encryption key. Nobody needs a share for it, and nothing is interrupted.
    rotate_encryption_key() -> () = sys.rotate_encryption_key();

    /// Starts to replace the unseal key by a new one in so many shares, of which threshold unseal a node. With auto-unseal
    /// it replaces the recovery key. Give the shares to rekey().
    start_rekey(shares: Shares, threshold: Threshold) -> sys::Rekey = sys.start_rekey(shares.0, threshold.0);

    /// Gives one share to a rekeying: first those of today's key, then the new ones, which count from then on. Each answer
    /// has the nonce for the next share.
    rekey(share: Share, nonce: Nonce) -> sys::Rekey = sys.rekey(share.0, &nonce.0);

    /// Reads how far a rekeying is.
    rekey_status() -> sys::Rekey = sys.rekey_status();

    /// Cancels a rekeying, if one is under way. Today's key stays valid.
    cancel_rekey() -> () = sys.cancel_rekey();

    /// Seals one node. It serves no secrets until it is unsealed.
    seal() -> () = sys.seal();

    /// Makes the leader step down, so that another one is elected.
    step_down() -> () = sys.step_down();

    /// Renews a lease for so many seconds from now, up to the engine's limit, or for its original length.
    renew_lease(lease_id: LeaseId)[increment: Extension] -> sys::Lease =
        sys.renew_lease(&lease_id.0, increment.map(|it| it.0));

    /// Revokes a lease and what belongs to it, such as a database user. A missing lease is no error.
    revoke_lease(lease_id: LeaseId) -> () = sys.revoke_lease(&lease_id.0);

    /// Reads what the server knows about a lease.
    lookup_lease(lease_id: LeaseId) -> sys::LeaseInfo = sys.lookup_lease(&lease_id.0);

    /// Lists the secrets engines by their mounts, which end in a slash.
    mounts() -> BTreeMap<String, sys::Mount> = sys.mounts();

    /// Mounts a secrets engine of this kind, such as "kv-v2" or "database".
    enable_mount(path: Path, kind: Kind){description: Description, options: MountOptions} -> () =
        sys.enable_mount(&path.0, &mount(kind, description, options));

    /// Unmounts a secrets engine and deletes all its data. A missing mount is no error.
    disable_mount(path: Path) -> () = sys.disable_mount(&path.0);

    /// Lists the auth methods by their mounts, which end in a slash.
    auths() -> BTreeMap<String, sys::Mount> = sys.auths();

    /// Mounts an auth method of this kind, such as "approle", below auth/.
    enable_auth(path: Path, kind: Kind){description: Description, options: MountOptions} -> () =
        sys.enable_auth(&path.0, &mount(kind, description, options));

    /// Unmounts an auth method and revokes the tokens that it issued.
    disable_auth(path: Path) -> () = sys.disable_auth(&path.0);

    /// Lists the audit devices by their paths, which end in a slash.
    audit_devices() -> BTreeMap<String, sys::AuditDevice> = sys.audit_devices();

    /// Lists the names of the ACL policies.
    policies() -> Vec<String> = sys.policies();

    /// Reads the text of a policy, in HCL or JSON as it was written.
    policy(name: Name) -> String = sys.policy(&name.0);

    /// Creates or replaces a policy. Standbys apply it up to 100 ms later.
    put_policy(name: Name, policy: Policy) -> () = sys.put_policy(&name.0, &policy.0);

    /// Deletes a policy. A missing policy is no error.
    delete_policy(name: Name) -> () = sys.delete_policy(&name.0);

    /// Lists the accessors of all tokens.
    token_accessors() -> Vec<String> = sys.token_accessors();

    /// Reads what the server knows about a token, by its accessor.
    token(accessor: Accessor) -> sys::Token = sys.token(&accessor.0);

    /// Wraps a dict for so many seconds: whoever has the token can read it once.
    wrap(value: Data, ttl: Ttl) -> sys::Wrapped = sys.wrap(value.0, ttl.0);

    /// Reads what the server knows about a wrapping token, without using it up.
    wrapping_lookup(token: WrappingToken) -> sys::WrappingInfo = sys.wrapping_lookup(token.0);

    /// Exchanges a wrapping token for a new one with the same time to live.
    rewrap(token: WrappingToken) -> sys::Wrapped = sys.rewrap(token.0);

    /// Unwraps the answer behind a wrapping token, once, as the whole JSON document. A wrapped dict is its "data".
    unwrap(token: WrappingToken) -> SecretValue = sys.unwrap(token.0);
}

operations! {
    /// The operations on the Raft cluster.
    Raft AsyncRaft |handle| raft = handle.sys()?.raft();
    {}

    /// Joins one node to a cluster, through any node of that cluster, whose address is leader. With retry, the node tries
    /// until it has joined.
    join(leader: Leader){ca_pem: CaPem, non_voter: NonVoter, retry: Retry} -> () =
        raft.join(join(leader, ca_pem, non_voter, retry));

    /// Lists the members of the cluster.
    configuration() -> sys::RaftConfiguration = raft.configuration();

    /// Removes a member by its id. A missing member is no error. Stop the node first.
    remove_peer(id: Id) -> () = raft.remove_peer(&id.0);

    /// Allows a member to vote.
    promote(id: Id) -> () = raft.promote(&id.0);

    /// Takes a member's vote away.
    demote(id: Id) -> () = raft.demote(&id.0);

    /// Reads the state of the cluster, as autopilot sees it.
    autopilot_state() -> sys::AutopilotState = raft.autopilot_state();

    /// Reads the settings of autopilot.
    autopilot_configuration() -> sys::AutopilotConfiguration = raft.autopilot_configuration();

    /// Writes the settings of autopilot. Read them first, and change some of them: configuration._replace(min_quorum=3).
    set_autopilot_configuration(configuration: Autopilot) -> () = raft.set_autopilot_configuration(&configuration.0);

    /// Returns a snapshot of the cluster's whole storage. With a binary file, it is written into that instead, and b""
    /// is returned.
    snapshot()[file: File] -> Bytes = snapshot(raft, file);

    /// Replaces the cluster's whole storage by one of its snapshots: a binary file, or bytes. Later writes are lost.
    restore(snapshot: Snapshot) -> () = raft.restore(PythonFile(snapshot.0));

    /// Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
    restore_force(snapshot: Snapshot) -> () = raft.restore_force(PythonFile(snapshot.0));
}

operations! {
    /// The operations on AppRole at one mount.
    AppRole AsyncAppRole |handle| app_role = handle.app_role()?;
    {}

    /// Lists the names of the roles.
    roles() -> Vec<String> = app_role.roles();

    /// Reads a role.
    role(name: Name) -> sys::Role = app_role.role(&name.0);

    /// Creates or changes a role: put_role("app", baokit.sys.Role(["default"], token_ttl=1200)).
    put_role(name: Name, role: RoleSettings) -> () = app_role.put_role(&name.0, &role.0);

    /// Deletes a role with its secret ids. A missing role is no error.
    delete_role(name: Name) -> () = app_role.delete_role(&name.0);

    /// Reads a role's id.
    role_id(name: Name) -> SecretValue = app_role.role_id(&name.0);

    /// Creates a secret id.
    secret_id(name: Name) -> sys::SecretId = app_role.secret_id(&name.0);

    /// Creates a secret id and wraps it for so many seconds, to be passed on to the program that unwraps it.
    wrapped_secret_id(name: Name, ttl: Ttl) -> sys::Wrapped = app_role.wrapped_secret_id(&name.0, ttl.0);

    /// Lists the accessors of a role's secret ids.
    secret_id_accessors(name: Name) -> Vec<String> = app_role.secret_id_accessors(&name.0);

    /// Reads how long a secret id is valid, by its accessor.
    secret_id_info(name: Name, accessor: Accessor) -> sys::SecretIdInfo = app_role.secret_id_info(&name.0, &accessor.0);

    /// Destroys a secret id, by its accessor.
    destroy_secret_id(name: Name, accessor: Accessor) -> () = app_role.destroy_secret_id(&name.0, &accessor.0);
}
