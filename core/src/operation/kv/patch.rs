//! Patches: a JSON merge patch (RFC 7396) of a secret's newest version.
//!
//! Like every write, a patch uses check-and-set, so the newest version is read first. If the token may not patch
//! (typical policies don't allow it) or a proxy rejects the method, the client merges locally and writes the result
//! with the same `cas`.

use std::fmt::Display;

use serde_json::{Map, Value};

use super::cas::{is_stored_as, is_unreadable};
use super::guarantee::Guarantee;
use super::read::require_data;
use super::rounds::Rounds;
use super::{Change, Operation};
use crate::call::Observation;
use crate::call::kv2::{self, Address, VersionState, Written};
use crate::config::Origin;
use crate::error::{Code, Error, Reason, Result};
use crate::host::Host;
use crate::secret::{SecretValue, json_object};

/// Returns `true` if the error means that the token, the server or a proxy doesn't allow PATCH. The request wasn't
/// applied in that case, or the error would be [`Code::Indeterminate`].
pub(super) fn is_patch_rejected(error: &Error) -> bool {
    // Servers respond with 400, 405 or 415. A proxy's error page parses as a malformed response.
    matches!(error.code(), Code::PermissionDenied | Code::NotSupported | Code::RequestRejected | Code::MalformedAnswer)
}

impl<H: Host> Operation<'_, H> {
    /// Merges `changes` into the newest version, which must equal `cas` if that is given.
    pub(super) async fn patch(
        &self,
        at: Address<'_>,
        changes: &SecretValue,
        cas: Option<u64>,
        name: &(dyn Display + Sync),
    ) -> Result<Change> {
        let mut rounds = Rounds::default();
        self.patch_in_rounds(at, changes, cas, name, &mut rounds).await.map_err(|error| rounds.fail(error))
    }

    async fn patch_in_rounds(
        &self,
        at: Address<'_>,
        changes: &SecretValue,
        cas: Option<u64>,
        name: &(dyn Display + Sync),
        rounds: &mut Rounds,
    ) -> Result<Change> {
        // The server merges a PATCH into its own newest version, so only a local merge carries data over.
        let mut guarantee = Guarantee::Version;
        loop {
            let (held, run) = match self.read_version(at, None, guarantee).await {
                // The token may be allowed to patch but not to read, which rules out a local merge.
                Err(error) if is_unreadable(&error) => {
                    let call = kv2::patch_call(at, changes, cas)?;
                    let base = cas.map(|version| Observation { version, ..Observation::default() });
                    return self.write_version(at, &call, changes, base).await.map(change);
                }
                result => result?,
            };
            let base = held.observation();
            if let Some(cas) = cas.filter(|cas| *cas != base.version) {
                if guarantee == Guarantee::Strong {
                    let reason = format!("the newest version is {}, not {cas}", base.version);
                    let error = Error::new(Code::CasConflict).about(name.to_string()).because(reason);
                    return Err(self.with_node(&run, error));
                }
                guarantee = Guarantee::Strong;
                continue;
            }
            let secret = require_data(held, at, name, None).map_err(|error| self.with_node(&run, error))?;
            let merged = SecretValue::from(merge(secret.expose(), changes.expose()));
            let mut patched = None;
            // OpenBao can only patch an object, and the stored data may be `null`.
            if guarantee != Guarantee::Keys && secret.expose().is_object() {
                let call = kv2::patch_call(at, changes, Some(base.version))?;
                patched = Some(self.write_version(at, &call, &merged, Some(base)).await);
            }
            let written = match patched.filter(|patched| !patched.as_ref().is_err_and(is_patch_rejected)) {
                Some(written) => written,
                None if guarantee != Guarantee::Keys && self.may_be_outdated(&run) => {
                    guarantee = Guarantee::Keys;
                    continue;
                }
                None => self.write(at, &merged, Some(base)).await,
            };
            match written {
                Ok(written) => return Ok(change(written)),
                // Either the node is lagging or the secret was just deleted. A strong read will show which.
                Err(error) if error.code() == Code::NotFound && rounds.advance() => {
                    guarantee = Guarantee::Strong;
                    self.suspect_node_of(&error);
                    if !self.pause().await {
                        return Err(error);
                    }
                }
                Err(error) if cas.is_none() => rounds.retry_on_conflict(error)?,
                Err(error) => return Err(error),
            }
        }
    }

    /// Marks the node that `error` came from as suspect.
    fn suspect_node_of(&self, error: &Error) {
        let Some(Ok(origin)) = error.node().map(Origin::parse) else { return };
        self.session(|session| {
            if let Some(node) = session.nodes.find(&origin) {
                session.nodes.suspect(node);
            }
        });
    }

    /// Writes the version after `base` as a patch. OpenBao accepts at most 1000 strings per request, and a patch of a
    /// large secret contains only the changes. Fails with `refusal`, the plain write's error, if a patch is impossible.
    pub(super) async fn write_as_patch(
        &self,
        at: Address<'_>,
        data: &SecretValue,
        base: Observation,
        refusal: Error,
    ) -> Result<Written> {
        let cas = Some(base.version);
        let VersionState::Data(secret) = self.read_version(at, cas, Guarantee::Configured).await?.0 else {
            return Err(refusal);
        };
        let changes = SecretValue::from(difference(secret.expose(), data.expose()));
        // Give up if the patch doesn't reproduce `data`: a merge patch can't set a value to null.
        let patched = SecretValue::from(merge(secret.expose(), changes.expose()));
        if !is_stored_as(data.expose(), patched.expose()) {
            return Err(refusal);
        }
        match self.write_version(at, &kv2::patch_call(at, &changes, cas)?, data, Some(base)).await {
            Err(error) if is_patch_rejected(&error) => {
                let right = format!(
                    "to change single keys of this secret, the token needs the capability patch on {}",
                    at.data_path()
                );
                Err(refusal.because(format!("{}; {right}", Reason::TooManyStrings.as_str())))
            }
            result => result,
        }
    }
}

fn change(written: Written) -> Change {
    Change { old_version: written.version().saturating_sub(1), new_version: written.version(), created: None }
}

/// Applies a JSON merge patch as OpenBao does: an array replaces the old value, and objects inside it lose their nulls.
fn merge(held: &Value, changes: &Value) -> Value {
    let Value::Object(changes) = changes else { return changes.clone() };
    let unchanged = held.as_object().into_iter().flatten().filter(|(name, _)| !changes.contains_key(*name));
    let mut all = json_object(unchanged.map(|(name, value)| (name, value.clone())));
    for (name, change) in changes.iter().filter(|(_, change)| !change.is_null()) {
        let stored = held.get(name).unwrap_or(&Value::Null);
        all.insert(name.clone(), if change.is_array() { without_nulls(change) } else { merge(stored, change) });
    }
    Value::Object(all)
}

/// Returns the merge patch that turns `held` into `wanted`, as far as a merge patch can express that.
fn difference(held: &Value, wanted: &Value) -> Value {
    let (Value::Object(held), Value::Object(wanted)) = (held, wanted) else { return wanted.clone() };
    let mut changes = Map::new();
    for name in held.keys().filter(|name| !wanted.contains_key(*name)) {
        changes.insert(name.clone(), Value::Null);
    }
    for (name, value) in wanted {
        match held.get(name) {
            Some(stored) if stored == value => {}
            stored => drop(changes.insert(name.clone(), difference(stored.unwrap_or(&Value::Null), value))),
        }
    }
    Value::Object(changes)
}

/// Removes null members from objects, recursively. Null elements of arrays are kept.
fn without_nulls(value: &Value) -> Value {
    match value {
        Value::Array(items) => Value::Array(items.iter().map(without_nulls).collect()),
        Value::Object(map) => {
            let kept = map.iter().filter(|(_, value)| !value.is_null());
            json_object(kept.map(|(name, value)| (name, without_nulls(value)))).into()
        }
        _ => value.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn merge_follows_rfc_7396_and_openbao_array_handling() {
        let cases = [
            (json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": "b"}), json!({"b": "c"}), json!({"a": "b", "b": "c"})),
            (json!({"a": "b", "b": "c"}), json!({"a": null}), json!({"b": "c"})),
            (json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"})),
            (json!({"a": {"b": "c"}}), json!({"a": {"b": "d", "c": null}}), json!({"a": {"b": "d"}})),
            (json!({"a": [{"b": "c"}]}), json!({"a": [1]}), json!({"a": [1]})),
            (json!({}), json!({"a": {"bb": {"ccc": null}}}), json!({"a": {"bb": {}}})),
            (
                json!({"a": 1}),
                json!({"l": [null, {"a": null, "b": [{"c": null}]}]}),
                json!({"a": 1, "l": [null, {"b": [{}]}]}),
            ),
            (json!(null), json!({"a": 1}), json!({"a": 1})),
        ];
        for (held, changes, merged) in cases {
            assert_eq!(merge(&held, &changes), merged, "{held} {changes}");
            assert_eq!(merge(&held, &difference(&held, &merged)), merged, "{held} {merged}");
        }
    }

    #[test]
    fn difference_contains_only_changes() {
        let held = json!({"a": 1, "b": {"c": [1], "d": "x"}, "e": "y"});
        let wanted = json!({"a": 1, "b": {"c": [2], "f": {"g": 3}}, "e": null});
        assert_eq!(difference(&held, &wanted), json!({"b": {"c": [2], "d": null, "f": {"g": 3}}, "e": null}));
        assert_eq!(difference(&held, &held), json!({}));
    }
}
