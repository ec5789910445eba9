//! Manages the Raft cluster: members, autopilot and snapshots.

use std::io::Cursor;

use baokit_core::sys::Raft as CoreRaft;
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

use super::Handle;
use super::shapes::{AutopilotFields, JoinOptions, Snapshot, bytes, copied, join_request};
use crate::results::js_result;
use crate::shapes::{CallOptions, Text};

/// The Raft operations.
#[wasm_bindgen]
pub struct Raft(pub(super) Handle);

impl Raft {
    /// Like [`Client::run`](crate::Client::run), but passes core's operations for this handle.
    fn run(
        &self,
        options: impl Into<JsValue>,
        operation: impl AsyncFnOnce(CoreRaft<'_, FetchHost>) -> Promise + 'static,
    ) -> Promise {
        self.0.client().run(options, |core| {
            let handle = self.0.with_client(core);
            async move { operation(handle.sys().map_err(js_error)?.raft()).await }
        })
    }
}

#[wasm_bindgen]
impl Raft {
    /// Joins a node to a cluster. `leader` is the address of any node in that cluster, and `caPem` is the CA that
    /// signed its certificate. With `retry`, the node retries until it has joined.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn join(&self, leader: &Text, options: Option<JoinOptions>) -> Promise {
        let join = join_request(leader, options.as_deref())?;
        self.run(options, async move |raft| js_result(raft.join(join).await))
    }

    /// Lists the members of the cluster.
    #[wasm_bindgen(unchecked_return_type = "Promise<RaftConfiguration>")]
    pub fn configuration(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| js_result(raft.configuration().await))
    }

    /// Removes a member by its ID. Stop the node first. Succeeds if the member doesn't exist.
    #[wasm_bindgen(js_name = removePeer, unchecked_return_type = "Promise<void>")]
    pub fn remove_peer(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| js_result(raft.remove_peer(&id).await))
    }

    /// Promotes a member to a voter.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn promote(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| js_result(raft.promote(&id).await))
    }

    /// Demotes a member to a non-voter.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn demote(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| js_result(raft.demote(&id).await))
    }

    /// Reads the state of the cluster, as autopilot sees it.
    #[wasm_bindgen(js_name = autopilotState, unchecked_return_type = "Promise<AutopilotState>")]
    pub fn autopilot_state(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| js_result(raft.autopilot_state().await))
    }

    /// Reads the autopilot configuration.
    #[wasm_bindgen(js_name = autopilotConfiguration, unchecked_return_type = "Promise<AutopilotConfiguration>")]
    pub fn autopilot_configuration(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| js_result(raft.autopilot_configuration().await))
    }

    /// Writes the whole autopilot configuration. Pass a modified result of `autopilotConfiguration`.
    #[wasm_bindgen(js_name = setAutopilotConfiguration, unchecked_return_type = "Promise<void>")]
    pub fn set_autopilot_configuration(
        &self,
        configuration: &AutopilotFields,
        options: Option<CallOptions>,
    ) -> Promise {
        let configuration = configuration.read()?;
        self.run(options, async move |raft| js_result(raft.set_autopilot_configuration(&configuration).await))
    }

    /// Returns a snapshot of the cluster's whole storage, encrypted with the key that the unseal key protects.
    #[wasm_bindgen(unchecked_return_type = "Promise<Uint8Array>")]
    pub fn snapshot(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| {
            let snapshot = raft.snapshot(Vec::new()).await;
            Ok(copied(&snapshot.map_err(js_error)?))
        })
    }

    /// Restores the cluster's whole storage from one of its own snapshots. Writes since the snapshot are lost.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn restore(&self, snapshot: &Snapshot, options: Option<CallOptions>) -> Promise {
        let snapshot = Cursor::new(bytes(snapshot)?);
        self.run(options, async move |raft| js_result(raft.restore(snapshot).await))
    }

    /// Restores the cluster's whole storage from another cluster's snapshot. The nodes then need that cluster's unseal
    /// key.
    #[wasm_bindgen(js_name = restoreForce, unchecked_return_type = "Promise<void>")]
    pub fn restore_force(&self, snapshot: &Snapshot, options: Option<CallOptions>) -> Promise {
        let snapshot = Cursor::new(bytes(snapshot)?);
        self.run(options, async move |raft| js_result(raft.restore_force(snapshot).await))
    }
}
