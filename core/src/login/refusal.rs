//! Why a login failed. OpenBao responds with 400 both to a wrong password and while LDAP is down, so only its message
//! tells them apart. That message is never shown, because it may quote the credential.

use self::Cause::{Counted, Outage, Rejected};
use super::Method;
use crate::call::RequestSpec;
use crate::call::response::ErrorClass;
use crate::error::{self, Code, Error, Reason};
use crate::http::Response;

#[derive(Clone, Copy)]
enum Cause {
    /// The failure counts towards a lockout, either in OpenBao (`ErrInvalidCredentials`) or in a user directory such as
    /// LDAP.
    Counted,
    /// The server couldn't check the credential, for this reason.
    Outage(&'static str),
    /// The role doesn't accept the credential, for this reason.
    Rejected(&'static str),
}

const LDAP_UNREACHABLE: Cause = Outage("the server can't reach its LDAP directory");
const JWT_KEYS_UNAVAILABLE: Cause = Outage("the server can't get the keys of the JWT's issuer");
const STS_UNAVAILABLE: Cause = Outage("AWS STS is unavailable, or throttles the server");
const UNKNOWN_ROLE: Cause = Rejected("the auth method has no role of that name");
const NOT_CONFIGURED: Cause = Rejected("the auth method isn't configured yet: write its config");

/// Maps phrases in the auth methods' error messages to causes. The first match applies.
const CAUSES: &[(&str, Cause)] = &[
    ("invalid role or secret ID", Counted),
    ("invalid secret id", Counted),
    ("invalid username or password", Counted),
    ("invalid credentials", Counted),
    ("failed to connect to LDAP server", LDAP_UNREACHABLE),
    ("ldap operation failed", Counted),
    ("Okta auth failed", Counted),
    ("access denied by the authentication server", Counted),
    ("error connecting to host", LDAP_UNREACHABLE),
    ("LDAP Result Code 200", LDAP_UNREACHABLE),
    ("fetching keys", JWT_KEYS_UNAVAILABLE),
    ("keyset configuration error", JWT_KEYS_UNAVAILABLE),
    ("upstream request: error making request", STS_UNAVAILABLE),
    ("upstream request: received error code 5", STS_UNAVAILABLE),
    ("Throttling", STS_UNAVAILABLE),
    // The next two messages quote the role's name, so they must be matched before the phrases below. Otherwise the
    // error for an unknown role named `audience` would be taken for an audience mismatch.
    ("invalid role name", UNKNOWN_ROLE),
    ("could not be found", UNKNOWN_ROLE),
    ("could not load backend configuration", NOT_CONFIGURED),
    ("could not load configuration", NOT_CONFIGURED),
    ("service account name not authorized", Rejected("the role's bound_service_account_names lacks the pod's account")),
    ("namespace not authorized", Rejected("the role's bound_service_account_namespaces lacks the pod's namespace")),
    ("CIDR restrictions", Rejected("the role or its secret ID is bound to other source addresses (CIDR)")),
    ("token is expired", Rejected("the JWT has expired")),
    ("(nbf) claim", Rejected("the JWT isn't valid yet; check the clocks")),
    ("audience", Rejected("the JWT's audience isn't the role's: check its audience, or bound_audiences for jwt")),
    ("error validating claims", Rejected("the JWT's claims don't match the role's bound_claims")),
    ("invalid subject", Rejected("the JWT's subject isn't the role's bound_subject")),
    ("X-Vault-AWS-IAM-Server-ID", Rejected("set aws_server_id to the server's iam_server_id_header_value")),
    ("scoped to a valid region", Rejected("set aws_region to the server's sts_region")),
    ("SignatureDoesNotMatch", Rejected("AWS rejected the signature; check the key, the clock and aws_region")),
];

const NEEDS_MFA: &str = "the login requires a second factor (MFA), which a client can't supply: use a token from \
                         `baokit login`, or a role without one";

/// A login that the server refused.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub error: Error,
    /// Whether the refusal counts towards a lockout.
    pub is_counted: bool,
    /// Whether the status is 403, which is how the server responds to a locked user.
    pub is_forbidden: bool,
}

fn find_cause(response: &Response) -> Option<Cause> {
    CAUSES.iter().find(|(phrase, _)| response.body_contains(phrase)).map(|(_, cause)| *cause)
}

/// Returns the error if a login failed only because the server's identity provider is unavailable.
pub(crate) fn outage_error(spec: &RequestSpec, response: &Response) -> Option<Error> {
    let Outage(reason) = find_cause(response)? else { return None };
    let error = Error::new(Code::ServerError).about(spec.path().to_owned()).with_reason(Reason::Outage(reason.into()));
    Some(error.with_advice("check the identity provider and the auth method's configuration"))
}

/// Adds the possible causes to `error` if a JWT login was refused without a reason. The Kubernetes method gives no
/// reason when its token review fails, so an outage of the API server looks the same as a denial.
pub(crate) fn explain_bare_denial(method: &Method, error: Error) -> Error {
    if !matches!(method, Method::Jwt { .. }) || error.known_cause() != Some(error::Cause::BareLoginDenial) {
        return error;
    }
    error.with_advice(
        "with Kubernetes, either OpenBao can't reach the API server, or the pod or its service account was deleted; \
         also check the method's mount, and the source address against the role's token_bound_cidrs",
    )
}

/// Returns a refusal if `response` rejects the login. `failure` is the parsed error response, or `None` if the status
/// is 2xx.
pub(crate) fn from_login_response(
    spec: &RequestSpec,
    response: &Response,
    failure: Option<ErrorClass>,
) -> Option<Refusal> {
    let refused = || Error::new(Code::AuthenticationFailed).about(spec.path().to_owned());
    let Some(failure) = failure else {
        // A login that needs a second factor has a successful status, but no token.
        let needs_mfa = response.value().ok()?.expose().pointer("/auth/mfa_requirement")?.is_object();
        return needs_mfa.then(|| Refusal {
            error: refused().because(NEEDS_MFA),
            is_counted: false,
            is_forbidden: false,
        });
    };
    let error = failure.into_error(spec, response.status());
    let cause = find_cause(response);
    if !matches!(error.code(), Code::AuthenticationFailed | Code::RequestRejected | Code::PermissionDenied) {
        return None;
    }
    let error = match cause {
        Some(Rejected(reason)) => refused().because(format!("the login was refused: {reason}")),
        _ if error.code() == Code::AuthenticationFailed => error,
        // The message isn't recognised: each auth method has its own wording. The client's request is well-formed, so
        // assume that the credential is wrong.
        _ => refused().because("the login was refused: the server doesn't accept the role or its credential"),
    };
    // A `HEAD` request with inline authentication gets a response without a body, so the cause is unknown. Assume a
    // wrong password, so that the client backs off and avoids a lockout.
    let is_unexplained = response.status() == 400 && response.body().is_empty();
    let is_counted = matches!(cause, Some(Counted)) || is_unexplained;
    Some(Refusal { error, is_counted, is_forbidden: response.status() == 403 })
}
