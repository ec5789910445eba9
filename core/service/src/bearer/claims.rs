//! Strict parsing of access token claims (RFC 9068, section 2.2). A claim of the wrong type is an error rather than
//! being treated as missing.

use std::time::Duration;

use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use super::jwk::{self, Algorithm};
use super::jws::Jws;
use super::{LEEWAY, check_end, invalid, json};
use crate::Result;
use crate::caller::Caller;
use crate::policy::tenant;
use crate::settings::{Settings, TenantClaim};

/// The maximum length of a string claim, in bytes.
const MAX_TEXT: usize = 2048;
/// Claims that only ID tokens have (OpenID Connect Core, section 3.3.2.11).
const ID_TOKEN_CLAIMS: [&str; 3] = ["at_hash", "c_hash", "s_hash"];
/// Claims that identify the client. Okta uses `cid`, and Entra ID 1.0 uses `appid`.
const CLIENT_ID_CLAIMS: [&str; 4] = ["client_id", "azp", "cid", "appid"];

/// The claims of a token, and the header members that select its signing key. A cached token is not parsed again.
#[derive(Clone, Debug)]
pub(super) struct Claims {
    pub kid: Option<String>,
    pub algorithm: Algorithm,
    /// The caller, without the sender key, which is proved by the request rather than the token.
    pub caller: Caller,
    /// The thumbprint of the DPoP key that the token is bound to (`cnf.jkt`), if any.
    pub jkt: Option<String>,
    /// The thumbprint of the client certificate that the token is bound to (`cnf.x5t#S256`), if any.
    pub certificate: Option<String>,
    not_before: u64,
}

impl Claims {
    /// Parses the claims without verifying the signature.
    pub fn read(jws: &Jws<'_>, names: &ClaimNames) -> Result<Self> {
        if jws.header.contains_key("jwk") {
            return Err(invalid("the token embeds its own key (jwk), but only the issuer's keys are accepted"));
        }
        let kid = jwk::kid(&jws.header).map_err(|reason| invalid(format!("the token {reason}")))?.map(str::to_owned);
        let claims = payload(jws)?;
        let kind = jws.kind().map_err(|reason| invalid(format!("the token {reason}")))?;
        let mut caller = Caller::anonymous();
        // Skip null claims, which some issuers send for an unknown client.
        let client = CLIENT_ID_CLAIMS.iter().find(|name| claims.get(**name).is_some_and(|client| !client.is_null()));
        caller.client_id = client.map_or(Ok(None), |name| text(&claims, name))?;
        caller.audience = audience(&claims)?;
        if !matches!(kind.as_str(), "at+jwt" | "application/at+jwt") {
            check_kind(&kind, &claims, &caller)?;
        } else if caller.audience.is_empty() {
            // RFC 9068, section 4.
            return Err(invalid("the token has no aud, which at+jwt tokens require"));
        }
        caller.issuer = text(&claims, "iss")?;
        let expires = seconds(&claims, "exp")?.ok_or_else(|| invalid("the token has no exp"))?;
        let not_before = seconds(&claims, "nbf")?.unwrap_or_default().max(seconds(&claims, "iat")?.unwrap_or_default());
        let (jkt, certificate) = confirmation(&claims)?;
        let subject = text(&claims, "sub")?;
        caller.subject = Some(subject.ok_or_else(|| invalid("the token has no sub"))?);
        names.read(&mut caller, &claims)?;
        caller.token_jti = text(&claims, "jti")?;
        // Exclude the signature, because ECDSA signatures are malleable.
        caller.token_hash = Some(Sha256::digest(jws.signed()).into());
        caller.expires = Some(expires);
        Ok(Self { kid, algorithm: jws.algorithm, caller, jkt, certificate, not_before })
    }

    /// Checks that the token is within its validity period, allowing for [`LEEWAY`].
    pub fn check_time(&self, wall: Duration) -> Result<()> {
        check_end(&self.caller, wall)?;
        if self.not_before > wall.saturating_add(LEEWAY).as_secs() {
            return Err(invalid("the token's nbf or iat is in the future: check the clocks of issuer and service"));
        }
        Ok(())
    }
}

impl Caller {
    /// Takes the scopes, the tenants and the PDP's subject claims from a token that the application has validated,
    /// exactly as the Secrets API does. `SECRETS_SCOPE_CLAIMS`, `SECRETS_TENANT_CLAIM` and `PDP_SUBJECT_CLAIMS` name the
    /// claims.
    ///
    /// # Errors
    /// [`Code::TokenInvalid`](crate::Code::TokenInvalid) if a scope claim has the wrong type.
    pub fn read_claims(&mut self, settings: &Settings, claims: &Map<String, Value>) -> Result<()> {
        ClaimNames::new(settings).read(self, claims)
    }
}

/// The claims whose names are settings.
#[derive(Default)]
pub(super) struct ClaimNames {
    scopes: Vec<String>,
    tenant: TenantClaim,
    /// The claims to send to the PDP.
    subject: Vec<String>,
}

impl ClaimNames {
    pub fn new(settings: &Settings) -> Self {
        Self {
            scopes: settings.scope_claims.clone(),
            tenant: settings.tenant_claim.clone(),
            subject: settings.pdp.as_ref().map(|pdp| pdp.subject_claims.clone()).unwrap_or_default(),
        }
    }

    fn read(&self, caller: &mut Caller, claims: &Map<String, Value>) -> Result<()> {
        for name in &self.scopes {
            caller.scopes.extend(scopes(claims, name)?);
        }
        // Keep the tenants that the application has set, if the token names none.
        if let Some(tenants) = self.tenant.name().and_then(|name| tenant::names(find(claims, name)?)) {
            caller.tenants = Some(tenants);
        }
        let kept = self.subject.iter().filter_map(|name| Some((name.clone(), find(claims, name)?.clone())));
        caller.claims = kept.collect();
        Ok(())
    }
}

/// Returns all claims of a token, unverified.
pub(super) fn payload(jws: &Jws<'_>) -> Result<Map<String, Value>> {
    json::object(&jws.payload).map_err(|reason| invalid(format!("the token's payload {reason}")))
}

/// Checks that a token whose type isn't `at+jwt` is still an access token. Keycloak, Auth0 and Entra ID use `JWT` or no
/// type, so this looks for claims that indicate another kind of token.
fn check_kind(kind: &str, claims: &Map<String, Value>, caller: &Caller) -> Result<()> {
    if !matches!(kind, "jwt" | "application/jwt" | "") {
        return Err(invalid("the token is not an access token: its typ is neither at+jwt nor JWT"));
    }
    // A logout token (OpenID Connect Back-Channel Logout, section 2.4), or another security event (RFC 8417).
    if claims.contains_key("events") {
        return Err(invalid("the token is not an access token: it has an events claim"));
    }
    // Check `token_use`, since Cognito's ID tokens may have none of the claims checked below.
    if text(claims, "token_use")?.is_some_and(|what| what != "access") {
        return Err(invalid("the token is not an access token: its token_use is not access"));
    }
    // Keycloak puts the token type in a claim: Bearer, DPoP, ID, Refresh, Offline or Logout.
    match text(claims, "typ")? {
        Some(kind) if kind.eq_ignore_ascii_case("bearer") || kind.eq_ignore_ascii_case("dpop") => Ok(()),
        Some(_) => Err(invalid("the token is not an access token: its typ claim is neither Bearer nor DPoP")),
        None if ID_TOKEN_CLAIMS.iter().any(|name| claims.contains_key(*name)) => {
            Err(invalid("the token is an ID token: it has at_hash, c_hash or s_hash"))
        }
        // A nonce alone doesn't identify an ID token: Azure AD B2C and authentik also put it in access tokens. Their
        // access tokens have a scope, or an audience other than the client.
        None if claims.contains_key("nonce")
            && caller.client_id.as_ref().is_none_or(|client| caller.audience.contains(client))
            && !["scope", "scp"].iter().any(|it| claims.contains_key(*it)) =>
        {
            Err(invalid("the token is an ID token: it has a nonce and no scope, and its audience is its own client"))
        }
        None => Ok(()),
    }
}

fn text(claims: &Map<String, Value>, name: &str) -> Result<Option<String>> {
    let fits = |text: &str| (1..=MAX_TEXT).contains(&text.len()) && !text.chars().any(char::is_control);
    match claims.get(name) {
        None => Ok(None),
        Some(Value::String(text)) if fits(text) => Ok(Some(text.clone())),
        Some(_) => Err(invalid(format!(
            "the token's {name} is not a string of 1 to {MAX_TEXT} bytes without control characters"
        ))),
    }
}

/// Parses a NumericDate (RFC 7519, section 2), truncated to whole seconds.
fn seconds(claims: &Map<String, Value>, name: &str) -> Result<Option<u64>> {
    let Some(value) = claims.get(name) else { return Ok(None) };
    let whole = value.as_u64().or_else(|| value.as_f64().and_then(truncate));
    whole.map(Some).ok_or_else(|| invalid(format!("the token's {name} is not a number of seconds since 1970")))
}

/// Truncates to an integer, or returns `None` outside the range that `f64` represents exactly.
pub(super) fn truncate(number: f64) -> Option<u64> {
    const EXACT: f64 = 9_007_199_254_740_992.0;
    (0.0..EXACT).contains(&number).then(|| Duration::from_secs_f64(number).as_secs())
}

/// Parses `aud`, a string or a list. An empty list, which Hydra emits for no audience, is treated as missing.
fn audience(claims: &Map<String, Value>) -> Result<Vec<String>> {
    match claims.get("aud") {
        Some(Value::Array(list)) => strings(list, "aud"),
        _ => Ok(text(claims, "aud")?.into_iter().collect()),
    }
}

/// Parses a scope claim: a space-separated string, a list, or an object keyed by name (Zitadel's roles).
fn scopes(claims: &Map<String, Value>, name: &str) -> Result<Vec<String>> {
    match find(claims, name) {
        None => Ok(Vec::new()),
        Some(Value::String(text)) => Ok(text.split(' ').filter(|scope| !scope.is_empty()).map(str::to_owned).collect()),
        Some(Value::Array(list)) => strings(list, name),
        Some(Value::Object(roles)) if roles.values().all(Value::is_object) => Ok(roles.keys().cloned().collect()),
        Some(_) => Err(invalid(format!("the token's {name} is neither a string nor a list of strings"))),
    }
}

fn strings(list: &[Value], name: &str) -> Result<Vec<String>> {
    let strings = list.iter().map(|entry| entry.as_str().map(str::to_owned)).collect::<Option<_>>();
    strings.ok_or_else(|| invalid(format!("the token's {name} is a list with non-string entries")))
}

/// Looks up a claim by name, or by a dotted path such as `realm_access.roles`.
fn find<'a>(claims: &'a Map<String, Value>, path: &str) -> Option<&'a Value> {
    let inner = |(dot, _)| {
        let (object, rest) = path.split_at_checked(dot)?;
        find(claims.get(object)?.as_object()?, rest.strip_prefix('.')?)
    };
    claims.get(path).or_else(|| path.match_indices('.').find_map(inner))
}

/// Parses `jkt` and `x5t#S256` from `cnf` (RFC 7800). A `cnf` with neither is rejected, since its binding can't be
/// verified.
fn confirmation(claims: &Map<String, Value>) -> Result<(Option<String>, Option<String>)> {
    let Some(cnf) = claims.get("cnf") else { return Ok((None, None)) };
    let cnf = cnf.as_object().ok_or_else(|| invalid("the token's cnf is not an object"))?;
    // Allow non-zero trailing bits, which the example in RFC 8705 has. Thumbprints are compared as strings, so such a
    // value matches no key.
    let fits =
        |text: &str| text.len() == 43 && text.bytes().all(|b| b.is_ascii_alphanumeric() || b == b'-' || b == b'_');
    let thumbprint = |name: &str| match cnf.get(name) {
        None => Ok(None),
        Some(Value::String(text)) if fits(text) => Ok(Some(text.clone())),
        Some(_) => Err(invalid(format!("the token's cnf.{name} is not a base64url-encoded SHA-256 hash"))),
    };
    match (thumbprint("jkt")?, thumbprint("x5t#S256")?) {
        (None, None) => {
            Err(invalid("the token's cnf has neither jkt nor x5t#S256, the only bindings that can be checked"))
        }
        bound => Ok(bound),
    }
}
