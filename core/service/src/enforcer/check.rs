//! A startup check of all the servers that requests depend on.

use baokit_core::Host;
use baokit_core::uri::path::Mount;

use super::Enforcer;
use super::mounts::{KV2, require_engine};
use crate::caller::Caller;
use crate::error::Result;
use crate::policy::{Key, Question, ResourceAttributes, Store};
use crate::purpose::Purpose;

/// The lifetime of the test entry written to the store.
const PROBE_TTL: std::time::Duration = std::time::Duration::from_secs(60);

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Probes each dependency once: every allowed OpenBao mount, a tenant's namespace, the store, the issuers and
    /// the PDP. Returns each result with the dependency's name. Any PDP decision counts as success.
    /// [`verify_rules`](Self::verify_rules) checks the rules.
    pub async fn check(&self) -> Vec<(String, Result<()>)> {
        let mut responses = Vec::new();
        for client in self.clients.values() {
            for mount in client.settings().tenant().mounts().iter().map(Mount::wire) {
                // Skip the mounts of host-registered providers, such as `azure:vault`.
                if mount.contains(':') && self.providers.find(mount).is_some() {
                    continue;
                }
                // Applications that share the list of mounts may use engines that this service doesn't serve.
                if matches!(mount.split_once(':'), Some(("openbao+kv1" | "hashicorp+kv1" | "openbao+lease", _))) {
                    continue;
                }
                let other = mount.strip_prefix("openbao+").and_then(|other| other.split_once(':'));
                let (engine, path) = other.unwrap_or((KV2, mount));
                let response = require_engine(client, path, engine).await;
                responses
                    .push((format!("{}, mount {mount}", client.settings().provider()), response.map_err(Into::into)));
            }
            if self.mounts.relies_on_namespace(client) {
                let name = format!("{}, namespaces", client.settings().provider());
                responses.push((name, self.mounts.require_namespaces(client).await));
            }
        }
        let (now, key) = (self.host.now(), Key::of("check", &[]));
        let stored = self.store.insert_if_absent(&key, &key, now.wall.saturating_add(PROBE_TTL), now).await;
        responses.push(("store of permits and proofs".to_owned(), stored.map(drop)));
        responses.extend(self.bearer.check_issuers(&self.host).await);
        if let Some(pdp) = &self.pdp {
            let (tenant_id, caller, resource) = (self.guard.tenant(), &Caller::anonymous(), self.tenant());
            let (purpose, attributes) = (Purpose::ReadMetadata, ResourceAttributes::default());
            let question = Question { tenant_id, caller, purpose, resource: resource.as_str(), attributes };
            responses.push(("PDP".to_owned(), pdp.evaluate_with_reason(&self.host, &question).await.map(drop)));
        }
        responses
    }
}
