//! Adds what the session knows to an error: the node, the namespace and the provider.

use super::Session;
use super::nodes::NodeId;
use crate::error::{Code, Error};

const STRAY_PATH_ADVICE: &str = "the server's address has a path, and no request to it has succeeded: remove that \
    path unless a reverse proxy needs it";

impl Session {
    /// Adds the node's address and the number of attempts to an error.
    pub fn annotate_error(&self, error: Error, node: Option<NodeId>, attempts: u32) -> Error {
        let error = error.for_vault(self.is_for_vault);
        let Some(origin) = node.and_then(|node| self.nodes.origin(node)) else { return error };
        // A Secrets API has its own namespace.
        let namespace = self.namespace.as_ref().filter(|_| !self.is_via_secrets_api);
        let error = error.at(origin.as_str(), attempts).with_namespace(namespace);
        if self.may_have_stray_path && !origin.prefix().is_empty() { explain_stray_path(error) } else { error }
    }
}

/// Points to the path in a node's address if it could have caused `error`. OpenBao responds to `/secret/v1/…` as for a
/// missing secret, and to `/v1/kv/v1/…` as for a missing mount.
fn explain_stray_path(error: Error) -> Error {
    match error.code() {
        _ if error.known_cause().is_some() => error,
        Code::NotFound | Code::MountNotFound | Code::NotSupported | Code::UnsupportedEngine => {
            error.with_advice(STRAY_PATH_ADVICE)
        }
        // These are just as likely behind a reverse proxy, so keep their own advice.
        Code::SecretNotFound
        | Code::VersionNotFound
        | Code::PermissionDenied
        | Code::MalformedAnswer
        | Code::PathRewritten => error.with_hint(STRAY_PATH_ADVICE),
        _ => error,
    }
}
