//! The Raft cluster as an operator sees it: members, autopilot, snapshots.

use std::io::Cursor;

use baokit_core::sys::Raft as CoreRaft;
use baokit_wasm_host::{FetchHost, Promise, js_error};
use wasm_bindgen::prelude::*;

use super::Handle;
use super::shapes::{AutopilotFields, JoinOptions, Snapshot, bytes, copied, joining};
use crate::results::answer;
use crate::shapes::{CallOptions, Text};

/// The operations on the Raft cluster.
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
    /// Joins one node to a cluster, through any node of that cluster, whose address is `leader`. `caPem` is the authority that
    /// signed its certificate. With `retry`, the node tries until it has joined.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn join(&self, leader: &Text, options: Option<JoinOptions>) -> Promise {
        let join = joining(leader, options.as_deref())?;
        self.run(options, async move |raft| answer(raft.join(join).await))
    }

    /// Lists the members of the cluster.
    #[wasm_bindgen(unchecked_return_type = "Promise<RaftConfiguration>")]
    pub fn configuration(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| answer(raft.configuration().await))
    }

    /// Removes a member by its id. A missing member is no error. Stop the node first.
    #[wasm_bindgen(js_name = removePeer, unchecked_return_type = "Promise<void>")]
    pub fn remove_peer(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| answer(raft.remove_peer(&id).await))
    }

    /// Allows a member to vote.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn promote(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| answer(raft.promote(&id).await))
    }

    /// Takes a member's vote away.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn demote(&self, id: &Text, options: Option<CallOptions>) -> Promise {
        let id = id.text("id")?;
        self.run(options, async move |raft| answer(raft.demote(&id).await))
    }

    /// Reads the state of the cluster, as autopilot sees it.
    #[wasm_bindgen(js_name = autopilotState, unchecked_return_type = "Promise<AutopilotState>")]
    pub fn autopilot_state(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| answer(raft.autopilot_state().await))
    }

    /// Reads the settings of autopilot.
    #[wasm_bindgen(js_name = autopilotConfiguration, unchecked_return_type = "Promise<AutopilotConfiguration>")]
    pub fn autopilot_configuration(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| answer(raft.autopilot_configuration().await))
    }

    /// Writes the settings of autopilot. Read them first, and change some of them.
    #[wasm_bindgen(js_name = setAutopilotConfiguration, unchecked_return_type = "Promise<void>")]
    pub fn set_autopilot_configuration(
        &self,
        configuration: &AutopilotFields,
        options: Option<CallOptions>,
    ) -> Promise {
        let configuration = configuration.read()?;
        self.run(options, async move |raft| answer(raft.set_autopilot_configuration(&configuration).await))
    }

    /// Returns a snapshot of the cluster's whole storage, encrypted with the key that the unseal key protects.
    #[wasm_bindgen(unchecked_return_type = "Promise<Uint8Array>")]
    pub fn snapshot(&self, options: Option<CallOptions>) -> Promise {
        self.run(options, async move |raft| {
            let snapshot = raft.snapshot(Vec::new()).await;
            Ok(copied(&snapshot.map_err(js_error)?))
        })
    }

    /// Replaces the cluster's whole storage by one of its snapshots. Later writes are lost.
    #[wasm_bindgen(unchecked_return_type = "Promise<void>")]
    pub fn restore(&self, snapshot: &Snapshot, options: Option<CallOptions>) -> Promise {
        let snapshot = Cursor::new(bytes(snapshot)?);
        self.run(options, async move |raft| answer(raft.restore(snapshot).await))
    }

    /// Replaces the cluster's whole storage by a snapshot of another cluster, whose unseal key is valid from then on.
    #[wasm_bindgen(js_name = restoreForce, unchecked_return_type = "Promise<void>")]
    pub fn restore_force(&self, snapshot: &Snapshot, options: Option<CallOptions>) -> Promise {
        let snapshot = Cursor::new(bytes(snapshot)?);
        self.run(options, async move |raft| answer(raft.restore_force(snapshot).await))
    }
}
