//! Why a login failed. OpenBao responds with 400 both to a wrong password and while LDAP is down, so only the message
//! tells them apart. It may quote the credential, and is never shown.

use self::Cause::{Counted, Outage, Rejected};
use super::Method;
use crate::call::RequestSpec;
use crate::call::response::{BARE_LOGIN_DENIAL, ErrorResponse};
use crate::error::{Code, Error, Reason};
use crate::http::Response;

#[derive(Clone, Copy)]
enum Cause {
    /// The failure counts towards a lockout: OpenBao's `ErrInvalidCredentials`, or a directory's own counter.
    Counted,
    /// The server couldn't check the credential, for this reason.
    Outage(&'static str),
    /// The role doesn't accept the credential, for this reason.
    Rejected(&'static str),
}

const NO_LDAP: Cause = Outage("the server can't reach its LDAP directory");
const NO_KEYS: Cause = Outage("the server can't get the keys of the JWT's issuer");
const NO_STS: Cause = Outage("AWS STS is unavailable, or throttles the server");
const NO_ROLE: Cause = Rejected("the auth method has no role of that name");
const NOT_CONFIGURED: Cause = Rejected("the auth method isn't configured yet: write its config");

/// Phrases of the auth methods' messages. The first match applies.
const CAUSES: &[(&str, Cause)] = &[
    ("invalid role or secret ID", Counted),
    ("invalid secret id", Counted),
    ("invalid username or password", Counted),
    ("invalid credentials", Counted),
    ("failed to connect to LDAP server", NO_LDAP),
    ("ldap operation failed", Counted),
    ("Okta auth failed", Counted),
    ("access denied by the authentication server", Counted),
    ("error connecting to host", NO_LDAP),
    ("LDAP Result Code 200", NO_LDAP),
    ("fetching keys", NO_KEYS),
    ("keyset configuration error", NO_KEYS),
    ("upstream request: error making request", NO_STS),
    ("upstream request: received error code 5", NO_STS),
    ("Throttling", NO_STS),
    // These quote the role's name, which could contain any of the phrases below.
    ("invalid role name", NO_ROLE),
    ("could not be found", NO_ROLE),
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
    /// Whether it counts towards a lockout.
    pub is_counted: bool,
    /// Whether its status is 403, which a lockout causes.
    pub is_forbidden: bool,
}

fn cause(response: &Response) -> Option<Cause> {
    CAUSES.iter().find(|(phrase, _)| response.body_contains(phrase)).map(|(_, cause)| *cause)
}

/// Returns the error if a login failed only because the server's identity provider is unavailable.
pub(crate) fn outage(spec: &RequestSpec, response: &Response) -> Option<Error> {
    let Outage(reason) = cause(response)? else { return None };
    let error = Error::new(Code::ServerError).about(spec.path().to_owned()).with_reason(Reason::Outage(reason.into()));
    Some(error.with_advice("check the identity provider and the auth method's configuration"))
}

/// Names the possible causes if the login with a JWT was refused without a reason. The Kubernetes method responds like
/// that whenever its token review fails, so an outage of the API server can't be told from a denial.
pub(crate) fn explain_bare_denial(method: &Method, error: Error) -> Error {
    if !matches!(method, Method::Jwt { .. }) || !error.has_reason(&Reason::Message(BARE_LOGIN_DENIAL.into())) {
        return error;
    }
    error.with_advice(
        "with Kubernetes, either OpenBao can't reach the API server, or the pod or its service account was deleted; \
         also check the method's mount, and the source address against the role's token_bound_cidrs",
    )
}

/// Returns the refusal in the final response to a login, if it is one. `failure` is `None` for a successful status.
pub(crate) fn of_login(spec: &RequestSpec, response: &Response, failure: Option<ErrorResponse>) -> Option<Refusal> {
    let refused = || Error::new(Code::AuthenticationFailed).about(spec.path().to_owned());
    let Some(failure) = failure else {
        let needs_mfa = response.value().ok()?.expose().pointer("/auth/mfa_requirement")?.is_object();
        return needs_mfa.then(|| Refusal {
            error: refused().because(NEEDS_MFA),
            is_counted: false,
            is_forbidden: false,
        });
    };
    let (error, cause) = (failure.into_error(spec, response.status()), cause(response));
    if !matches!(error.code(), Code::AuthenticationFailed | Code::RequestRejected | Code::PermissionDenied) {
        return None;
    }
    let error = match cause {
        Some(Rejected(reason)) => refused().because(format!("the login was refused: {reason}")),
        _ if error.code() == Code::AuthenticationFailed => error,
        // Each auth method has its own message. The request is well-formed, so blame the credential.
        _ => refused().because("the login was refused: the server doesn't accept the role or its credential"),
    };
    // The response to an inline `HEAD` request has no message.
    let is_counted = matches!(cause, Some(Counted)) || (response.status() == 400 && response.body().is_empty());
    Some(Refusal { error, is_counted, is_forbidden: response.status() == 403 })
}
