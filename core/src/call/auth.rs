//! The calls about tokens: log-ins by each method, and look-up, renewal and revocation of the client's own token.

use std::fmt;
use std::sync::Arc;

use base64ct::{Base64UrlUnpadded, Encoding};
use secrecy::{ExposeSecret, SecretString};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::object::null_as_default;
use super::{Answer, Bearer, Call, Fields, Replay, RequestSpec};
use crate::config::check_token;
use crate::error::{Code, Error, Result};
use crate::http::{Header, Method};
use crate::secret::to_body;
use crate::uri::path::{ApiPath, Mount};

/// What proves who the client is, and goes along with a request.
#[derive(Clone)]
pub(crate) enum Proof {
    /// A token.
    Token(Arc<SecretString>),
    /// A whole log-in in headers. The server carries it out for this one request and stores nothing of it.
    Inline(Arc<[Header]>),
}

impl Proof {
    /// The token; none for a log-in, and none if an agent with auto-auth adds its own.
    pub fn token(&self) -> Option<&Arc<SecretString>> {
        match self {
            Self::Token(token) => Some(token).filter(|token| !token.expose_secret().is_empty()),
            Self::Inline(..) => None,
        }
    }

    /// Whether both are the same.
    pub fn is(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Token(one), Self::Token(other)) => one.expose_secret() == other.expose_secret(),
            (Self::Inline(one), Self::Inline(other)) => {
                one.iter().map(Header::expose).eq(other.iter().map(Header::expose))
            }
            _ => false,
        }
    }
}

impl From<Arc<SecretString>> for Proof {
    fn from(token: Arc<SecretString>) -> Self {
        Self::Token(token)
    }
}

impl fmt::Debug for Proof {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if matches!(self, Self::Token(_)) { "Token([redacted])" } else { "Inline([redacted])" })
    }
}

/// What a client can show from now on, and its lease.
#[derive(Clone, Debug)]
pub(crate) struct LeasedProof {
    pub proof: Proof,
    /// The seconds that are left; 0 if it does not expire, or if its end is not known.
    pub lease_duration: u64,
    /// The seconds that it had when it was new.
    pub whole_lease: u64,
    /// Whether a renewal can lengthen its lease.
    pub renewable: bool,
    /// How many requests the token allows; `None` if unlimited or unknown.
    pub num_uses: Option<u64>,
}

impl LeasedProof {
    /// A proof that is used until a server refuses it.
    pub fn lasting(proof: Proof) -> Self {
        Self { proof, lease_duration: 0, whole_lease: 0, renewable: false, num_uses: None }
    }
}

/// The answer to one step of a log-in.
pub(crate) enum LogInAnswer {
    Proof(LeasedProof),
    /// The path whose answer is wrapped.
    MadeAt(String),
    /// The secret id that was wrapped.
    SecretId(SecretString),
}

impl fmt::Debug for LogInAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("LogInAnswer([redacted])")
    }
}

/// A log-in: its end point and parameters. It is sent as a request, or in the headers of every request.
pub(crate) struct LogIn<'a> {
    /// From `auth/` on.
    path: String,
    parameters: Vec<(&'static str, &'a str)>,
}

impl<'a> LogIn<'a> {
    fn at(mount: &ApiPath, rest: &str, parameters: Vec<(&'static str, &'a str)>) -> Self {
        Self { path: format!("auth/{}/login{rest}", mount.wire()), parameters }
    }

    /// AppRole.
    pub fn app_role(mount: &ApiPath, role_id: &'a SecretString, secret_id: &'a SecretString) -> Self {
        let parameters = vec![("role_id", role_id.expose_secret()), ("secret_id", secret_id.expose_secret())];
        Self::at(mount, "", parameters)
    }

    /// AppRole, of a role that needs no secret id.
    pub fn app_role_id(mount: &ApiPath, role_id: &'a SecretString) -> Self {
        Self::at(mount, "", vec![("role_id", role_id.expose_secret())])
    }

    /// Kubernetes and JWT, of the role or of the mount's default role.
    pub fn jwt(mount: &ApiPath, role: Option<&'a str>, jwt: &'a SecretString) -> Self {
        let role = role.map(|role| ("role", role));
        Self::at(mount, "", role.into_iter().chain([("jwt", jwt.expose_secret())]).collect())
    }

    /// A user's name and password.
    pub fn user_pass(mount: &ApiPath, name: &Mount, password: &'a SecretString) -> Self {
        Self::at(mount, &format!("/{}", name.wire()), vec![("password", password.expose_secret())])
    }

    /// The certificate that the connection shows, of the role or of any that fits.
    pub fn cert(mount: &ApiPath, name: Option<&'a str>) -> Self {
        Self::at(mount, "", name.map(|name| ("name", name)).into_iter().collect())
    }

    /// `POST auth/<mount>/login`.
    ///
    /// It may be sent again: a second log-in makes a second token, which its lease ends. (A secret id
    /// that may be used once is spent by the first; the second try is then refused, not repeated.)
    pub fn call(&self) -> Result<Call<LogInAnswer>> {
        let (target, body) = (format!("/v1/{}", self.path), Fields(&self.parameters));
        Ok(Call::with_body(Method::Post, target, Replay::Harmless, &body, parse_log_in)?.unauthenticated())
    }

    /// The same log-in as headers of another request.
    pub fn headers(&self) -> Result<Proof> {
        let mut headers = vec![Header::secret(INLINE_PATH, Arc::new(self.path.as_str().into()))];
        for (name, (key, value)) in INLINE_PARAMETERS.into_iter().zip(&self.parameters) {
            let json = to_body(&Fields(&[("key", *key), ("value", *value)]))?;
            let text = SecretString::from(Base64UrlUnpadded::encode_string(json.as_ref()));
            headers.push(Header::secret(name, Arc::new(text)));
        }
        Ok(Proof::Inline(headers.into()))
    }
}

const INLINE_PATH: &str = "x-vault-inline-auth-path";

/// Only the part after the last dash is free, and has to differ. No log-in has more parameters.
const INLINE_PARAMETERS: [&str; 2] = ["x-vault-inline-auth-parameter-1", "x-vault-inline-auth-parameter-2"];

/// Names the namespace of the log-in, which is independent of that of the request.
pub(crate) const INLINE_NAMESPACE: &str = "x-vault-inline-auth-namespace";

impl<T> Call<T> {
    /// The call in this namespace instead of the client's; in the root if it is empty.
    pub fn in_namespace(self, namespace: &Arc<str>) -> Self {
        self.with(|spec| {
            spec.namespaced = false;
            if !namespace.is_empty() {
                spec.headers.push(Header::shared("x-vault-namespace", namespace.clone()));
            }
        })
    }
}

fn parse_log_in(spec: &RequestSpec, answer: Answer) -> Result<LogInAnswer> {
    let in_doubt = answer.in_doubt;
    let wants_more =
        answer.is_success() && answer.part(spec, "auth", |mut auth| auth.object("mfa_requirement")).is_ok();
    if wants_more {
        let reason = "the log-in requires a second factor (MFA), which baokit doesn't support: use a role without one";
        return Err(Error::new(Code::AuthenticationFailed).about(spec.path().to_owned()).because(reason));
    }
    let grant = answer.auth_as(spec, |mut auth| {
        let Renewal { lease_duration, renewable } = auth.parse()?;
        let num_uses = auth.get("num_uses").filter(|uses| *uses > 0);
        let Value::String(token) = auth.take("client_token").take() else { return None };
        Some((SecretString::from(token), lease_duration, renewable, num_uses))
    });
    let (token, lease_duration, renewable, num_uses) = grant.map_err(|error| match error.code() {
        Code::AuthenticationFailed if in_doubt => {
            error.because("an earlier try may have succeeded and used up the secret id")
        }
        // Methods say in many words that they do not know somebody; what was sent is well-formed.
        Code::RequestRejected | Code::PermissionDenied if matches!(spec.bearer, Bearer::None) => {
            Error::new(Code::AuthenticationFailed).about(spec.path().to_owned()).because(LOG_IN_REFUSED)
        }
        _ => error,
    })?;
    // It goes into a header from now on.
    match check_token("client_token", &token) {
        Ok(()) => {
            let proof = Proof::Token(Arc::new(token));
            Ok(LogInAnswer::Proof(LeasedProof {
                proof,
                lease_duration,
                whole_lease: lease_duration,
                renewable,
                num_uses,
            }))
        }
        Err(_) => {
            let error = Error::new(Code::MalformedAnswer).about(spec.path().to_owned());
            Err(error.because("the token contains illegal characters"))
        }
    }
}

const LOG_IN_REFUSED: &str = "the log-in was refused: the server doesn't accept the role or its credential";

/// What OpenBao knows about the client's own token.
///
/// On a standby the times can lag behind; the answer to a log-in or a renewal is the better source.
///
/// ```
/// # use baokit_core_testing::{run, server};
/// # run(async {
/// # let client = server();
/// let token = client.lookup_self().await?;
/// assert_eq!((token.policies(), token.ttl()), (&["root".to_owned()][..], 0)); // without an end
/// # Ok(())
/// # });
/// ```
#[derive(Clone, PartialEq, Eq, Serialize)]
pub struct TokenInfo {
    accessor: String,
    policies: Vec<String>,
    /// Seconds that are left; 0 for a token without an end.
    ttl: u64,
    renewable: bool,
    num_uses: u64,
}

impl TokenInfo {
    /// The accessor: it names the token without being one.
    #[must_use]
    pub fn accessor(&self) -> &str {
        &self.accessor
    }

    /// The names of the token's policies.
    #[must_use]
    pub fn policies(&self) -> &[String] {
        &self.policies
    }

    /// The seconds that are left, or 0 if the token never expires.
    #[must_use]
    pub fn ttl(&self) -> u64 {
        self.ttl
    }

    /// Whether the token can be renewed.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.renewable
    }

    /// The uses that are left, or 0 if they are unlimited.
    #[must_use]
    pub fn num_uses(&self) -> u64 {
        self.num_uses
    }
}

/// Only numbers: names are a server's own text.
impl fmt::Debug for TokenInfo {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenInfo")
            .field("ttl", &self.ttl)
            .field("renewable", &self.renewable)
            .field("num_uses", &self.num_uses)
            .finish_non_exhaustive()
    }
}

/// The fields of a token lookup that describe its lease.
#[derive(Deserialize)]
struct TokenLease {
    ttl: u64,
    #[serde(default, deserialize_with = "null_as_default")]
    creation_ttl: u64,
    #[serde(default, deserialize_with = "null_as_default")]
    period: u64,
    #[serde(default)]
    renewable: bool,
    /// 0 if unlimited, and negative if the lookup was the last use.
    #[serde(default, deserialize_with = "null_as_default")]
    num_uses: i64,
}

/// `GET auth/token/lookup-self`. It takes one use from a token that counts its uses.
pub(crate) fn lookup_self() -> Call<TokenInfo> {
    Call::new(Method::Get, LOOKUP_SELF.to_owned(), Replay::Harmless, |spec, answer| {
        answer.data_as(spec, |data| {
            let TokenLease { ttl, renewable, num_uses, .. } = data.parse()?;
            Some(TokenInfo {
                accessor: data.get("accessor")?,
                policies: data.get("policies")?,
                // OpenBao rounds the last half second to 0, which would mean "never expires".
                ttl: ttl.max(data.get::<&str>("expire_time").is_some().into()),
                renewable,
                num_uses: num_uses.try_into().unwrap_or(1),
            })
        })
    })
}

/// `GET auth/token/lookup-self`, for the lease of a token that the client was given.
///
/// A token that counts its uses passes for one that can't be renewed: each renewal would take one.
pub(crate) fn look_up_lease(token: Arc<SecretString>) -> Call<LogInAnswer> {
    let call = Call::new(Method::Get, LOOKUP_SELF.to_owned(), Replay::Harmless, |spec, answer| {
        let lease: TokenLease = answer.data_as(spec, |data| data.parse())?;
        let Bearer::Token(token) = &spec.bearer else { return Err(Error::new(Code::Internal)) };
        let proof = Proof::Token(token.clone());
        Ok(LogInAnswer::Proof(LeasedProof {
            proof,
            lease_duration: lease.ttl,
            whole_lease: lease.creation_ttl.max(lease.period),
            renewable: lease.renewable && lease.num_uses == 0,
            num_uses: None,
        }))
    });
    call.with_token(token)
}

/// A token's lease after a renewal.
///
/// ```
/// # use baokit_core_testing::{answering, run};
/// # run(async {
/// # let client = answering(r#"{"auth":{"client_token":"hvs.x","lease_duration":1800,"renewable":true}}"#);
/// let renewal = client.renew_self(Some(1800)).await?;
/// assert_eq!((renewal.lease_duration(), renewal.is_renewable()), (1800, true)); // seconds
/// # Ok(())
/// # });
/// ```
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    lease_duration: u64,
    #[serde(default)]
    renewable: bool,
}

impl Renewal {
    /// Seconds that the token lives from now, 0 for a token without an end.
    #[must_use]
    pub fn lease_duration(&self) -> u64 {
        self.lease_duration
    }

    /// Whether it can be renewed once more.
    #[must_use]
    pub fn is_renewable(&self) -> bool {
        self.renewable
    }

    /// The renewed proof with its new lease.
    pub(crate) fn of(&self, proof: Proof) -> LeasedProof {
        let (lease_duration, renewable) = (self.lease_duration, self.renewable);
        LeasedProof { proof, lease_duration, whole_lease: lease_duration, renewable, num_uses: None }
    }
}

/// `POST auth/token/renew-self`, by so many seconds, or by the token's own period.
///
/// OpenBao takes the increment as the new rest of the lease: a small one shortens it.
pub(crate) fn renew_self(increment: Option<u64>) -> Result<Call<Renewal>> {
    let increment = increment.map(|seconds| ("increment", format!("{seconds}s")));
    let body = Fields(increment.as_slice());
    Call::with_body(Method::Post, RENEW_SELF.to_owned(), Replay::Harmless, &body, |spec, answer| {
        answer.auth_as(spec, |auth| auth.parse())
    })
}

const LOOKUP_SELF: &str = "/v1/auth/token/lookup-self";
const RENEW_SELF: &str = "/v1/auth/token/renew-self";

/// `POST auth/token/renew-self` by the token's own period. The answer has the same form as that of a log-in.
pub(crate) fn renew_proof(token: Arc<SecretString>) -> Call<LogInAnswer> {
    Call::new(Method::Post, RENEW_SELF.to_owned(), Replay::Harmless, parse_log_in).with_token(token)
}

const REVOKE_SELF: &str = "/v1/auth/token/revoke-self";

/// `POST auth/token/revoke-self`. A second one finds no token.
pub(crate) fn revoke_self() -> Call<()> {
    Call::new(Method::Post, REVOKE_SELF.to_owned(), Replay::Harmless, Answer::nothing)
}

/// Like [`revoke_self`], but succeeds for a batch token, which can only expire.
pub(crate) fn log_out() -> Call<()> {
    Call::new(Method::Post, REVOKE_SELF.to_owned(), Replay::Harmless, |spec, answer| {
        if answer.is_about_batch_token() { Ok(()) } else { Answer::nothing(spec, answer) }
    })
}
