//! A look at all servers that a request may need, before the first one comes.

use baokit_core::Host;
use baokit_core::uri::path::Mount;

use super::Enforcer;
use super::provider::{KV2, require_engine};
use crate::caller::Caller;
use crate::error::Result;
use crate::policy::{Key, Question, ResourceAttributes, Store};
use crate::purpose::Purpose;

/// How long the entry lasts that is written into the store.
const ENTRY: std::time::Duration = std::time::Duration::from_secs(60);

impl<H: Host, S: Store> Enforcer<H, S> {
    /// Asks each server that requests may need once: OpenBao about each allowed mount, the store, the issuer, and the PDP.
    /// The answers come with the name of what was asked. What the PDP decides doesn't matter.
    /// [`verify_rules`](Self::verify_rules) checks the rules.
    pub async fn check(&self) -> Vec<(String, Result<()>)> {
        let mut answers = Vec::new();
        for client in self.clients.values() {
            for mount in client.settings().tenant().mounts().iter().map(Mount::wire) {
                // Mounts of the host's own providers are in the list too, such as `azure:vault`.
                if mount.contains(':') && self.providers.find(mount).is_some() {
                    continue;
                }
                let other = mount.strip_prefix("openbao+").and_then(|other| other.split_once(':'));
                let (engine, path) = other.unwrap_or((KV2, mount));
                let answer = require_engine(client, path, engine).await;
                answers.push((format!("{}, mount {mount}", client.settings().provider()), answer.map_err(Into::into)));
            }
        }
        let (now, key) = (self.host.now(), Key::of("check", &[]));
        let stored = self.store.insert_if_absent(&key, &key, now.wall.saturating_add(ENTRY), now).await;
        answers.push(("store of permits and proofs".to_owned(), stored.map(drop)));
        answers.extend(self.bearer.check_issuers(&self.host).await);
        if let Some(pdp) = &self.pdp {
            let (tenant_id, caller, resource) = (self.guard.tenant(), &Caller::anonymous(), self.tenant());
            let (purpose, attributes) = (Purpose::ReadMetadata, ResourceAttributes::default());
            let question = Question { tenant_id, caller, purpose, resource: resource.as_str(), attributes };
            answers.push(("PDP".to_owned(), pdp.judge(&self.host, &question).await.map(drop)));
        }
        answers
    }
}
