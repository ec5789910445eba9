//! Administrative operations, declared once for both clients.

use std::collections::BTreeMap;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::sync::mpsc::channel;

use baokit::sys::{self, Join, MountConfig, SysHandle};
use baokit::{Error, NativeHost, SecretValue};
use pyo3::prelude::*;
use pyo3::types::PyCFunction;

use crate::arguments::{
    Accessor, Autopilot, CaPem, Data, Description, Extension, File, Id, Kind, Leader, LeaseId, Mount, MountOptions,
    Name, NonVoter, Nonce, Path, Policy, Retry, RoleSettings, Share, Shares, Snapshot, Threshold, Timeout, Ttl, Url,
    WrappingToken,
};
use crate::errors::raise;
use crate::process::ProcessClient;
use crate::results::{Blocking, Bytes, Coroutine};
use crate::run::attached;
use crate::values::unpicklable;

/// A handle that resolves its client on each call, because a forked process gets its own.
type Handle = SysHandle<ProcessClient>;

/// Builds the configuration of a new mount.
fn mount(kind: Kind, description: Option<Description>, options: Option<MountOptions>) -> MountConfig {
    let config = MountConfig::new(kind.0).description(description.map_or_else(String::new, |it| it.0));
    options.into_iter().flat_map(|it| it.0).fold(config, |config, (name, value)| config.option(name, value))
}

/// A Python binary file. Its exceptions become the reason of a `LOCAL_IO` error.
struct PythonFile(Py<PyAny>);

impl PythonFile {
    /// Calls a method of the file and waits for the result. The method may be slow, so `baokit/_file.py` runs it on a
    /// Python thread that doesn't block interpreter exit.
    fn call<T: for<'a, 'py> FromPyObject<'a, 'py> + Send + 'static>(
        &self,
        method: &str,
        arguments: impl for<'py> IntoPyObject<'py>,
    ) -> io::Result<T> {
        let (reply, receiver) = channel();
        let begin = |py: Python<'_>| {
            let reply = PyCFunction::new_closure(py, None, None, move |response, _| {
                let (result, failure) = response.extract::<(Bound<'_, PyAny>, Option<String>)>()?;
                let result = match failure {
                    Some(failure) => Err(io::Error::other(failure)),
                    None => Ok(result.extract::<T>().map_err(Into::<PyErr>::into)?),
                };
                // This fails if the caller has stopped waiting.
                let _ = reply.send(result);
                PyResult::Ok(())
            })?;
            let method = self.0.bind(py).getattr(method)?;
            py.import("baokit._file")?.getattr("call")?.call1((method, arguments, reply)).map(drop)
        };
        match attached(begin) {
            Some(Ok(())) => receiver.recv().unwrap_or_else(|_| Err(io::Error::other("the file returned no result"))),
            Some(Err(error)) => Err(io::Error::other(error.to_string())),
            None => Err(io::Error::other("the interpreter is exiting")),
        }
    }
}

impl Write for PythonFile {
    fn write(&mut self, chunk: &[u8]) -> io::Result<usize> {
        self.call("write", (chunk,))
    }

    /// Does nothing: the application flushes its own file.
    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Read for PythonFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let chunk: Vec<u8> = self.call("read", (buffer.len(),))?;
        chunk.as_slice().read(buffer)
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

/// Builds the options for joining a cluster.
fn join(leader: Leader, ca_pem: Option<CaPem>, non_voter: Option<NonVoter>, retry: Option<Retry>) -> Join {
    let join = Join::to(leader.0);
    let join = if let Some(pem) = ca_pem { join.ca_pem(pem.0) } else { join };
    let join = if matches!(non_voter, Some(NonVoter(true))) { join.non_voter() } else { join };
    if matches!(retry, Some(Retry(true))) { join.retry() } else { join }
}

/// Takes a snapshot and returns it. If `file` is given, writes the snapshot there and returns empty bytes.
async fn snapshot(raft: baokit::sys::Raft<'_, NativeHost>, file: Option<File>) -> Result<Bytes, Error> {
    match file {
        Some(file) => raft.snapshot(PythonFile(file.0)).await.map(|_| Bytes(Vec::new())),
        None => raft.snapshot(Vec::new()).await.map(Bytes),
    }
}

/// Defines a blocking and an async class. Each row is one operation: required arguments in `()`, optional ones in `[]`,
/// keyword-only ones in `{}`, then the result type and the call.
macro_rules! operations {
    ($(#[$about:meta])* $class:ident $async_class:ident |$handle:ident| $it:ident = $open:expr; $($rows:tt)*) => {
        operations!(@ $class Blocking, $(#[$about])* |$handle| $it = $open; $($rows)*);
        operations!(@ $async_class Coroutine, $(#[$about])* |$handle| $it = $open; $($rows)*);
    };
    (@ $class:ident $of:ident, $(#[$about:meta])* |$handle:ident| $it:ident = $open:expr; {$($methods:tt)*}
        $($(#[$doc:meta])* $name:ident($($argument:ident: $type:ident),*)
            $([$($optional:ident: $optional_type:ident),*])? $({$($named:ident: $named_type:ident),*})?
            -> $response:ty = $call:expr;)*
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
            ) -> PyResult<$of<$response>> {
                $of::run(py, self.0.with_client(self.0.client().with_timeout(py, timeout)?), |$handle| async move {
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

/// The classes returned by `raft` and `app_role`, blocking or async to match their parent.
pub trait Children {
    type Raft: From<Handle>;
    type AppRole: From<Handle>;
}

impl Children for Sys {
    type Raft = Raft;
    type AppRole = AppRole;
}

impl Children for AsyncSys {
    type Raft = AsyncRaft;
    type AppRole = AsyncAppRole;
}

operations! {
    /// Administrative operations.
    Sys AsyncSys |handle| sys = handle.sys()?;
    {
        /// Returns a handle that targets a single node, which must be one of the client's: sys.at(url).health().
        fn at(&self, py: Python<'_>, url: Url) -> PyResult<Self> {
            let handle = self.0.clone().at(url.0);
            handle.with_client(handle.client().get(py)?).sys().map_err(|error| raise(py, error))?;
            Ok(Self(handle))
        }

        /// Raft cluster operations: members, autopilot and snapshots.
        #[getter]
        fn raft(&self) -> <Self as Children>::Raft {
            self.0.clone().into()
        }

        /// Returns the AppRole operations for a mount under auth/. OpenBao's default mount is "approle".
        fn app_role(&self, mount: Mount) -> <Self as Children>::AppRole {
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

    /// Initialises a new cluster on one node. Generates a root token and splits the unseal key into shares, of which
    /// threshold are needed to unseal. Both are returned only once, and the cluster is unrecoverable without them.
    init(shares: Shares, threshold: Threshold) -> sys::Initialization = sys.init(shares.0, threshold.0);

    /// Submits one unseal key share. The node unseals once it reaches the threshold; duplicates are ignored.
    unseal(share: Share) -> sys::SealStatus = sys.unseal(share.0);

    /// Discards the unseal keys that a sealed node has received so far.
    reset_unseal() -> sys::SealStatus = sys.reset_unseal();

    /// Reads the age and usage of the storage encryption key.
    encryption_key() -> sys::EncryptionKey = sys.encryption_key();

    /// Rotates the encryption key. Needs no key shares and causes no downtime.
    rotate_encryption_key() -> () = sys.rotate_encryption_key();

    /// Starts replacing the unseal key, or the recovery key with auto-unseal. The new key is split into shares, of
    /// which threshold are needed to unseal. Continue with rekey().
    start_rekey(shares: Shares, threshold: Threshold) -> sys::Rekey = sys.start_rekey(shares.0, threshold.0);

    /// Submits one key share to a rekey. Submit the current key's shares first, then the new key's shares to activate
    /// it. Each result has the nonce for the next share.
    rekey(share: Share, nonce: Nonce) -> sys::Rekey = sys.rekey(share.0, &nonce.0);

    /// Reads the progress of a rekey.
    rekey_status() -> sys::Rekey = sys.rekey_status();

    /// Cancels a rekey, if one is in progress. The current key stays valid.
    cancel_rekey() -> () = sys.cancel_rekey();

    /// Seals one node. It serves no secrets until it is unsealed.
    seal() -> () = sys.seal();

    /// Makes the leader step down, so that another one is elected.
    step_down() -> () = sys.step_down();

    /// Renews a lease for increment seconds from now, up to the engine's limit. The default is its original duration.
    renew_lease(lease_id: LeaseId)[increment: Extension] -> sys::Lease =
        sys.renew_lease(&lease_id.0, increment.map(|it| it.0));

    /// Revokes a lease and its credentials, such as a database user. Succeeds if the lease doesn't exist.
    revoke_lease(lease_id: LeaseId) -> () = sys.revoke_lease(&lease_id.0);

    /// Looks up a lease.
    lookup_lease(lease_id: LeaseId) -> sys::LeaseInfo = sys.lookup_lease(&lease_id.0);

    /// Lists the secrets engines by mount path. Paths end in a slash.
    mounts() -> BTreeMap<String, sys::Mount> = sys.mounts();

    /// Mounts a secrets engine of the given kind, such as "kv-v2" or "database".
    enable_mount(path: Path, kind: Kind){description: Description, options: MountOptions} -> () =
        sys.enable_mount(&path.0, &mount(kind, description, options));

    /// Unmounts a secrets engine and deletes all its data. Succeeds if the mount doesn't exist.
    disable_mount(path: Path) -> () = sys.disable_mount(&path.0);

    /// Lists the auth methods by mount path. Paths end in a slash.
    auths() -> BTreeMap<String, sys::Mount> = sys.auths();

    /// Mounts an auth method of the given kind, such as "approle", under auth/.
    enable_auth(path: Path, kind: Kind){description: Description, options: MountOptions} -> () =
        sys.enable_auth(&path.0, &mount(kind, description, options));

    /// Unmounts an auth method and revokes the tokens that it issued.
    disable_auth(path: Path) -> () = sys.disable_auth(&path.0);

    /// Lists the audit devices by path. Paths end in a slash.
    audit_devices() -> BTreeMap<String, sys::AuditDevice> = sys.audit_devices();

    /// Lists the names of the ACL policies.
    policies() -> Vec<String> = sys.policies();

    /// Reads the text of a policy, in HCL or JSON as it was written.
    policy(name: Name) -> String = sys.policy(&name.0);

    /// Creates or replaces a policy. Standbys apply it up to 100 ms later.
    put_policy(name: Name, policy: Policy) -> () = sys.put_policy(&name.0, &policy.0);

    /// Deletes a policy. Succeeds if it doesn't exist.
    delete_policy(name: Name) -> () = sys.delete_policy(&name.0);

    /// Lists the accessors of all tokens.
    token_accessors() -> Vec<String> = sys.token_accessors();

    /// Looks up a token by its accessor.
    token(accessor: Accessor) -> sys::Token = sys.token(&accessor.0);

    /// Wraps a dict in a single-use token that is valid for ttl seconds.
    wrap(value: Data, ttl: Ttl) -> sys::Wrapped = sys.wrap(value.0, ttl.0);

    /// Looks up a wrapping token without consuming it.
    wrapping_lookup(token: WrappingToken) -> sys::WrappingInfo = sys.wrapping_lookup(token.0);

    /// Exchanges a wrapping token for a new one with the same time to live.
    rewrap(token: WrappingToken) -> sys::Wrapped = sys.rewrap(token.0);

    /// Consumes a wrapping token and returns the whole wrapped JSON response. A wrapped dict is under "data".
    unwrap(token: WrappingToken) -> SecretValue = sys.unwrap(token.0);
}

operations! {
    /// Raft cluster operations.
    Raft AsyncRaft |handle| raft = handle.sys()?.raft();
    {}

    /// Joins one node to a cluster. leader is the address of any node in that cluster. With retry, the node keeps
    /// trying until it has joined.
    join(leader: Leader){ca_pem: CaPem, non_voter: NonVoter, retry: Retry} -> () =
        raft.join(join(leader, ca_pem, non_voter, retry));

    /// Lists the members of the cluster.
    configuration() -> sys::RaftConfiguration = raft.configuration();

    /// Removes a member by its ID. Stop the node first. Succeeds if the member doesn't exist.
    remove_peer(id: Id) -> () = raft.remove_peer(&id.0);

    /// Promotes a member to voter.
    promote(id: Id) -> () = raft.promote(&id.0);

    /// Demotes a member to non-voter.
    demote(id: Id) -> () = raft.demote(&id.0);

    /// Reads the state of the cluster, as autopilot sees it.
    autopilot_state() -> sys::AutopilotState = raft.autopilot_state();

    /// Reads the settings of autopilot.
    autopilot_configuration() -> sys::AutopilotConfiguration = raft.autopilot_configuration();

    /// Replaces all autopilot settings. Read them first, then modify them: configuration._replace(min_quorum=3).
    set_autopilot_configuration(configuration: Autopilot) -> () = raft.set_autopilot_configuration(&configuration.0);

    /// Returns a snapshot of the cluster's storage. If given a binary file, writes the snapshot there instead and
    /// returns empty bytes.
    snapshot()[file: File] -> Bytes = snapshot(raft, file);

    /// Restores one of this cluster's snapshots from a binary file or bytes. All writes since the snapshot are lost.
    restore(snapshot: Snapshot) -> () = raft.restore(PythonFile(snapshot.0));

    /// Replaces all storage with another cluster's snapshot. That cluster's unseal key applies afterwards.
    restore_force(snapshot: Snapshot) -> () = raft.restore_force(PythonFile(snapshot.0));
}

operations! {
    /// AppRole operations for one mount.
    AppRole AsyncAppRole |handle| app_role = handle.app_role()?;
    {}

    /// Lists the names of the roles.
    roles() -> Vec<String> = app_role.roles();

    /// Reads a role.
    role(name: Name) -> sys::Role = app_role.role(&name.0);

    /// Creates or updates a role: put_role("app", baokit.sys.Role(["default"], token_ttl=1200)).
    put_role(name: Name, role: RoleSettings) -> () = app_role.put_role(&name.0, &role.0);

    /// Deletes a role and its secret IDs. Succeeds if the role doesn't exist.
    delete_role(name: Name) -> () = app_role.delete_role(&name.0);

    /// Reads a role's ID.
    role_id(name: Name) -> SecretValue = app_role.role_id(&name.0);

    /// Generates a secret ID.
    secret_id(name: Name) -> sys::SecretId = app_role.secret_id(&name.0);

    /// Generates a secret ID, wrapped for ttl seconds, for delivery to the application that will unwrap it.
    wrapped_secret_id(name: Name, ttl: Ttl) -> sys::Wrapped = app_role.wrapped_secret_id(&name.0, ttl.0);

    /// Lists the accessors of a role's secret IDs.
    secret_id_accessors(name: Name) -> Vec<String> = app_role.secret_id_accessors(&name.0);

    /// Looks up a secret ID's expiry by its accessor.
    secret_id_info(name: Name, accessor: Accessor) -> sys::SecretIdInfo = app_role.secret_id_info(&name.0, &accessor.0);

    /// Destroys a secret ID by its accessor.
    destroy_secret_id(name: Name, accessor: Accessor) -> () = app_role.destroy_secret_id(&name.0, &accessor.0);
}
