//! Discovers a PDP's endpoints from its metadata (AuthZEN 1.0, section 9), falling back to the standard paths.

use baokit_core::Host;
use baokit_core::http::{Method, Request};
use serde::Deserialize;

use super::{Pdp, pdp_error, send};
use crate::error::Result;
use crate::settings::Endpoint;

const WELL_KNOWN: &str = "/.well-known/authzen-configuration";

/// The paths of a PDP's evaluation endpoints.
#[derive(Clone)]
pub(super) struct Endpoints {
    pub one: String,
    /// The batch endpoint, or `None` if the PDP's metadata lists none.
    pub many: Option<String>,
}

#[derive(Deserialize)]
struct Metadata {
    policy_decision_point: String,
    access_evaluation_endpoint: String,
    access_evaluations_endpoint: Option<String>,
}

impl Pdp {
    /// Returns the endpoints, discovering them if needed. They are cached until one returns 401, 403, 404 or 405.
    pub(super) async fn endpoints<H: Host>(&self, host: &H) -> Result<Endpoints> {
        let known = self.cached_endpoints().clone();
        if let Some(known) = known {
            return Ok(known);
        }
        let found = self.discover(host).await?;
        *self.cached_endpoints() = Some(found.clone());
        Ok(found)
    }

    /// Tries the well-known segment before the base path (section 9.2), then after it (Keycloak). Falls back to the
    /// standard endpoints if there is no metadata.
    async fn discover<H: Host>(&self, host: &H) -> Result<Endpoints> {
        let path = self.settings.url.path().trim_end_matches('/');
        let mut targets = vec![[WELL_KNOWN, path].concat()];
        if !path.is_empty() {
            targets.push([path, WELL_KNOWN].concat());
        }
        for target in targets {
            let request = Request::new(Method::Get, self.settings.url.origin().clone(), target)
                .with_header("accept", "application/json");
            let response = send(host, request, "the PDP").await?;
            if response.status() == 200
                && let Ok(metadata) = serde_json::from_slice(response.body())
                && let Some(named) = self.named(&metadata)?
            {
                return Ok(named);
            }
        }
        Ok(self.standard())
    }

    /// Returns the standard endpoints (section 10.1).
    fn standard(&self) -> Endpoints {
        let below = |path| self.settings.url.join(path);
        Endpoints { one: below("/access/v1/evaluation"), many: Some(below("/access/v1/evaluations")) }
    }

    /// Extracts the endpoints from `metadata`. Metadata for a different PDP is ignored (section 9.2.3): Cerbos reports
    /// an `http://` URL even behind TLS. A cross-origin endpoint is an error, since it would receive the requests and
    /// the credential.
    fn named(&self, metadata: &Metadata) -> Result<Option<Endpoints>> {
        let url = &self.settings.url;
        let bare = |endpoint: &Endpoint| endpoint.path().trim_end_matches('/').to_owned();
        let named = Endpoint::parse(&metadata.policy_decision_point).ok();
        let is_ours = |named: &Endpoint| named.origin() == url.origin() && bare(named) == bare(url);
        if !named.as_ref().is_some_and(is_ours) {
            return Ok(None);
        }
        let target = |text: &str| match Endpoint::parse(text) {
            Ok(endpoint) if endpoint.origin() == url.origin() => Ok(endpoint.target()),
            _ => Err(pdp_error("the PDP's metadata lists an endpoint with a different origin from PDP_URL")),
        };
        Ok(Some(Endpoints {
            one: target(&metadata.access_evaluation_endpoint)?,
            many: metadata.access_evaluations_endpoint.as_deref().map(target).transpose()?,
        }))
    }
}
