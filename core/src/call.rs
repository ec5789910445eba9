//! Calls: HTTP requests as data. Each says what is asked, what a second sending could do, and how its answer is read.
//!
//! An operation of its own makes its call where it is used, by [`Call::get`], [`Call::post`], [`Call::list`] or
//! [`Call::delete`]. Here are the calls that several operations need, or the client itself: log-ins, KVv2, wrapping.
//! Retries and time are left to [`crate::request_loop`], and so is the node unless the operation names one.

pub(crate) mod answer;
pub(crate) mod api;
pub(crate) mod auth;
pub(crate) mod kv2;
pub(crate) mod metadata;
pub(crate) mod object;
mod observation;
mod paths;
pub(crate) mod secrets_api;
pub(crate) mod size;
mod time;
pub(crate) mod wrapping;

use std::sync::Arc;
use std::time::Duration;

use secrecy::SecretString;
use serde::{Serialize, Serializer};

use crate::error::{Code, Error, Result};
use crate::http::{Body, Header, Method, Transfer};
use crate::secret::{SecretValue, to_body};
use crate::uri::path::ApiPath;
pub(crate) use answer::Answer;
pub(crate) use observation::Observation;

/// OpenBao's limit for a request, 32 MiB (`max_request_size`).
const MAX_BODY_BYTES: usize = 32 * 1024 * 1024;

/// What sending a request a second time can do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Replay {
    /// Nothing: it only reads, or what it leaves behind does not matter.
    Harmless,
    /// Nothing: to make this change twice is the same as to make it once.
    Repeatable,
    /// Nothing, since a check-and-set parameter lets only one of them through.
    Guarded,
    /// A second change. Never sent again once a byte of it may have left.
    Unsafe,
}

/// What a request needs of the cluster. During an election the standbys still serve reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Needs {
    /// Any node that is up and unsealed.
    AnyNode,
    /// The leader, perhaps behind a standby.
    Leader,
}

/// Whose token a request shows.
#[derive(Clone, Debug)]
pub(crate) enum Bearer {
    /// The client's, which it logs in for.
    Client,
    /// No token.
    None,
    /// This one, which can't be replaced.
    Token(Arc<SecretString>),
}

/// The request of a call, without the node and the client's token.
#[derive(Debug)]
pub(crate) struct RequestSpec {
    pub method: Method,
    /// Path and query, from `/v1/` on.
    pub target: Arc<str>,
    /// The caller's own headers. Each replaces the one that baokit would send.
    pub headers: Vec<Header>,
    pub body: Option<Body>,
    pub transfer: Option<Transfer>,
    pub replay: Replay,
    pub bearer: Bearer,
    /// Whether it goes to the client's namespace. Nodes and the cluster belong to none.
    pub namespaced: bool,
    /// Whether it asks for the state of a node at this moment. Each node is asked once then, and nobody waits.
    pub about_node: bool,
    /// Whether one try may take until the deadline, since the server works on it for long.
    pub takes_long: bool,
    /// The time to live of the wrapped answer, in seconds; none if it shall not be wrapped.
    pub wrap_ttl: Option<u64>,
    /// Whether the connection is closed after the answer.
    pub closes: bool,
}

impl RequestSpec {
    fn new(method: Method, target: String, replay: Replay) -> Self {
        Self {
            method,
            target: target.into(),
            headers: Vec::new(),
            body: None,
            transfer: None,
            replay,
            bearer: Bearer::Client,
            namespaced: true,
            about_node: false,
            takes_long: false,
            wrap_ttl: None,
            closes: false,
        }
    }

    /// Sets the body, if it is not too large for OpenBao.
    fn carry(&mut self, body: Body) -> Result<()> {
        let size = body.as_ref().len();
        if size > MAX_BODY_BYTES {
            let reason = format!("the request has {size} bytes; OpenBao's limit is {MAX_BODY_BYTES}");
            return Err(Error::new(Code::ValueTooLarge).about(self.path().to_owned()).because(reason));
        }
        self.body = Some(body);
        Ok(())
    }

    /// Whether the answer depends on what the cluster stores, so that the node must know all that the client has seen.
    ///
    /// This is false for the state of a node, whose answer the index header would change, and for transfers, which can't
    /// be started again with newer data.
    pub fn is_of_state(&self) -> bool {
        !self.about_node && self.transfer.is_none()
    }

    /// Returns `true` if it only reads stored data. A `GET` that creates a credential does not.
    pub fn is_read(&self) -> bool {
        self.method == Method::Get && self.replay == Replay::Harmless && self.is_of_state()
    }

    /// Whether a slow try may be given up early for one at another node: a read does no harm twice, and of two guarded
    /// changes only one is carried out.
    pub fn may_time_out_early(&self) -> bool {
        self.is_read() || self.replay == Replay::Guarded
    }

    /// Returns `true` if the result describes the client's token, or may be a lease that expires with it.
    pub fn is_tied_to_token(&self) -> bool {
        self.replay == Replay::Unsafe || self.path().starts_with("auth/token/")
    }

    /// Which node it needs. To wrap an answer, OpenBao stores it, which only the leader can.
    pub fn needs(&self) -> Needs {
        let only_reads = self.method.is_read() && self.replay == Replay::Harmless && self.wrap_ttl.is_none();
        if only_reads { Needs::AnyNode } else { Needs::Leader }
    }

    /// The same request, whose answer is wrapped for so many seconds.
    pub fn wrapped(&self, seconds: u64) -> Self {
        Self {
            method: self.method,
            target: self.target.clone(),
            headers: self.headers.clone(),
            body: self.body.clone(),
            transfer: self.transfer.clone(),
            bearer: self.bearer.clone(),
            wrap_ttl: Some(seconds),
            ..*self
        }
    }

    /// The path as OpenBao's policies name it, for error texts.
    pub fn path(&self) -> &str {
        let path = self.target.strip_prefix("/v1/").unwrap_or(&self.target);
        path.split_once('?').map_or(path, |(path, _)| path)
    }
}

/// How the answer to a request becomes a `T`.
pub(crate) type Parser<T> = fn(&RequestSpec, Answer) -> Result<T>;

/// A request, and how its answer is read.
#[derive(Debug)]
pub(crate) struct Call<T> {
    pub spec: Arc<RequestSpec>,
    parser: Parser<T>,
}

/// The request target of an API path, such as `sys/mounts/team`. Names that callers gave are validated and escaped here.
fn target(path: &str) -> Result<String> {
    Ok(["/v1/", ApiPath::parse(path)?.wire()].concat())
}

impl<T> Call<T> {
    /// `GET` this path.
    pub fn get(path: &str, parser: Parser<T>) -> Result<Self> {
        Ok(Self::new(Method::Get, target(path)?, Replay::Harmless, parser))
    }

    /// `LIST` this path.
    pub fn list(path: &str, parser: Parser<T>) -> Result<Self> {
        Ok(Self::new(Method::Get, target(path)? + "?list=true", Replay::Harmless, parser))
    }

    /// `POST` this document, or nothing where it is null.
    pub fn post(path: &str, replay: Replay, body: impl Into<SecretValue>, parser: Parser<T>) -> Result<Self> {
        let (target, body) = (target(path)?, body.into());
        if body.expose().is_null() {
            return Ok(Self::new(Method::Post, target, replay, parser));
        }
        Self::with_body(Method::Post, target, replay, &body, parser)
    }

    /// Refuses a time of so many seconds if it is longer than OpenBao can count.
    pub fn with_time(self, name: &str, seconds: u64) -> Result<Self> {
        if seconds > MOST_SECONDS {
            let error = Error::new(Code::RequestRejected).about(self.spec.path().to_owned());
            return Err(error.because(format!("{name} is longer than 292 years")));
        }
        Ok(self)
    }

    fn new(method: Method, target: String, replay: Replay, parser: Parser<T>) -> Self {
        Self { spec: Arc::new(RequestSpec::new(method, target, replay)), parser }
    }

    fn with_body(
        method: Method,
        target: String,
        replay: Replay,
        body: &impl Serialize,
        parser: Parser<T>,
    ) -> Result<Self> {
        let mut spec = RequestSpec::new(method, target, replay);
        spec.carry(to_body(body)?)?;
        Ok(Self { spec: Arc::new(spec), parser })
    }

    /// The call with its request changed.
    pub(crate) fn with(mut self, change: impl FnOnce(&mut RequestSpec)) -> Self {
        // Calls are changed only while they are made. Nobody shares them yet.
        if let Some(spec) = Arc::get_mut(&mut self.spec) {
            change(spec);
        }
        self
    }

    /// The call without a token.
    pub fn unauthenticated(self) -> Self {
        self.with(|spec| spec.bearer = Bearer::None)
    }

    /// The call for an answer that is wrapped, and can be unwrapped for so long.
    pub fn wrapped(self, ttl: Duration) -> Self {
        self.with(|spec| spec.wrap_ttl = Some(whole_seconds(ttl)))
    }

    /// The call without a namespace, since it concerns a node or the whole cluster.
    pub fn of_cluster(self) -> Self {
        self.with(|spec| spec.namespaced = false)
    }

    /// The call as a question about the state of a node at this moment, which needs no token.
    pub fn of_node(self) -> Self {
        self.of_cluster().unauthenticated().with(|spec| spec.about_node = true)
    }

    /// Lets one attempt run until the deadline. The server keeps working on an abandoned request, so a retry adds load.
    pub fn expensive(self) -> Self {
        self.with(|spec| spec.takes_long = true)
    }

    /// The call with this token, which can't be replaced.
    pub fn with_token(self, token: Arc<SecretString>) -> Self {
        self.with(|spec| spec.bearer = Bearer::Token(token))
    }

    /// Parses the answer.
    ///
    /// The error of a change says nothing while an earlier try of it is in doubt: that try may have caused the mismatch,
    /// or may have been carried out before this one was refused.
    pub fn parse(&self, answer: Answer) -> Result<T> {
        let (in_doubt, is_success) = (answer.in_doubt, answer.is_success());
        (self.parser)(&self.spec, answer).map_err(|error| {
            let is_unknown = in_doubt || (is_success && error.code() == Code::MalformedAnswer);
            if is_unknown && self.spec.replay != Replay::Harmless { error.into_indeterminate() } else { error }
        })
    }
}

impl Call<()> {
    /// `DELETE` this path. It is never repeated: a late one would remove what was put there since.
    pub fn delete(path: &str) -> Result<Self> {
        Ok(Self::new(Method::Delete, target(path)?, Replay::Unsafe, Answer::nothing))
    }
}

/// `GET sys/health`, told to answer 200 whatever the state of the node is: the document says it.
pub(crate) fn health<T>(parser: Parser<T>) -> Call<T> {
    let target = "/v1/sys/health?standbyok=true&perfstandbyok=true&sealedcode=200&uninitcode=200";
    Call::new(Method::Get, target.to_owned(), Replay::Harmless, parser).of_node()
}

/// A JSON object with these fields, in this order.
struct Fields<'a, T>(&'a [(&'a str, T)]);

impl<T: Serialize> Serialize for Fields<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.collect_map(self.0.iter().map(|(name, value)| (name, value)))
    }
}

/// 292 years. OpenBao counts nanoseconds in 63 bits, and misreads longer times.
pub(crate) const MOST_SECONDS: u64 = i64::MAX as u64 / 1_000_000_000;

/// Whole seconds, as OpenBao counts them. They are rounded up, since 0 often means "without an end".
pub(crate) fn whole_seconds(time: Duration) -> u64 {
    time.as_secs().saturating_add(u64::from(time.subsec_nanos() > 0))
}
