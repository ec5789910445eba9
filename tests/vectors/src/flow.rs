//! The schema of the files in flows/. Unknown fields are errors, so that a typo can't silently weaken a flow.

use std::collections::BTreeMap;

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::{Map, Value};

/// A flow file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct File {
    #[serde(rename = "about")]
    pub _about: String,
    pub defaults: Defaults,
    pub cases: Vec<Flow>,
}

/// The defaults for all flows in a file.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Defaults {
    pub env: BTreeMap<String, String>,
}

/// One client, its calls, and the requests that it is expected to send.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Flow {
    pub name: String,
    #[serde(rename = "about")]
    _about: Option<String>,
    #[serde(default)]
    pub env: BTreeMap<String, Option<String>>,
    #[serde(default = "one")]
    pub nodes: usize,
    #[serde(default)]
    pub unreachable: Vec<usize>,
    #[serde(default)]
    pub any_order: bool,
    #[serde(default)]
    pub needs: Vec<String>,
    /// The most seconds from the start of the case to its outcome.
    pub within: Option<u64>,
    pub steps: Vec<Value>,
    #[serde(default)]
    pub exchanges: Vec<Exchange>,
}

const fn one() -> usize {
    1
}

/// An operation for the binding to call. Omitted options are serialized as null.
#[derive(Deserialize, Serialize)]
#[serde(tag = "op", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum Call {
    Read {
        uri: String,
        #[serde(default)]
        strong: bool,
    },
    ReadText {
        uri: String,
    },
    Write {
        uri: String,
        value: Value,
        cas: Option<u64>,
    },
    Patch {
        uri: String,
        value: Value,
        cas: Option<u64>,
    },
    Rotate {
        uri: String,
        value: Value,
        must_exist: Option<bool>,
    },
    Delete {
        uri: String,
    },
    Versions {
        uri: String,
    },
    Kv2Read {
        mount: String,
        path: String,
        version: Option<u64>,
        #[serde(default)]
        strong: bool,
    },
    Kv2Write {
        mount: String,
        path: String,
        value: Value,
        cas: Option<u64>,
    },
    Kv2Delete {
        mount: String,
        path: String,
        versions: Option<Vec<u64>>,
    },
    Destroy {
        uri: String,
        versions: Vec<u64>,
    },
    Undelete {
        uri: String,
        versions: Vec<u64>,
    },
    Kv2DestroySecret {
        mount: String,
        path: String,
    },
    Kv2WriteMetadata {
        mount: String,
        path: String,
        custom: BTreeMap<String, String>,
    },
    Kv2Scan {
        mount: String,
        path: String,
    },
    MoveAll {
        uri: String,
        to: String,
    },
    Kv2Versions {
        mount: String,
        path: String,
    },
    List {
        uri: String,
    },
    Kv2List {
        mount: String,
        path: String,
    },
    Request {
        method: String,
        path: String,
        body: Option<Value>,
    },
    Send {
        method: String,
        path: String,
        query: Option<BTreeMap<String, String>>,
        headers: Option<BTreeMap<String, String>>,
        body: Option<Value>,
        token: Option<String>,
        namespace: Option<String>,
        checked: Option<bool>,
    },
    Escape {
        name: String,
    },
    LookupSelf {},
    RenewSelf {
        increment: Option<u64>,
    },
    RevokeSelf {},
    Close {},
    AdmitPrefix {
        uri: String,
    },
    ReadMany {
        uris: Vec<String>,
    },
    Watch {
        uris: Vec<String>,
    },
    RotateApplied {
        uri: String,
        value: Option<Value>,
        created: Option<Value>,
        if_older_than: Option<u64>,
        #[serde(default)]
        failing: Vec<String>,
        #[serde(default)]
        failing_calls: Vec<usize>,
    },
    RotateWith {
        uri: String,
    },
    Lease {
        uri: String,
    },
    RenewLease {
        uri: String,
        lease_id: String,
        increment: Option<u64>,
    },
    RevokeLease {
        uri: String,
        lease_id: String,
    },
    Issue {
        uri: String,
        certificate: CertificateRequest,
    },
    Transit {
        uri: String,
        #[serde(default)]
        options: TransitOptions,
        action: String,
        item: TransitItem,
    },
    TransitBatch {
        uri: String,
        #[serde(default)]
        options: TransitOptions,
        action: String,
        items: Vec<TransitItem>,
        /// How often the runner repeats `items`, so that a long batch needn't be transferred.
        #[serde(default = "one")]
        copies: usize,
    },
    Keep {
        uri: String,
        certificate: Option<CertificateRequest>,
    },
    KeptCurrent {
        handle: usize,
    },
    KeptRefresh {
        handle: usize,
    },
    KeptChange {
        handle: usize,
        generation: u64,
    },
    KeptClose {
        handle: usize,
    },
}

#[derive(Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct CertificateRequest {
    common_name: String,
    alt_names: Vec<String>,
    ip_sans: Vec<String>,
    uri_sans: Vec<String>,
    ttl: Option<u64>,
}

#[derive(Default, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransitOptions {
    context: Option<Vec<u8>>,
    associated_data: Option<Vec<u8>>,
    hash_algorithm: Option<String>,
    signature_algorithm: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct TransitItem {
    bytes: Option<Vec<u8>>,
    text: Option<String>,
}

/// The expected result of a call.
#[derive(Clone, Debug)]
pub(crate) enum Expectation {
    /// An error with one of these codes, and with these fields.
    Codes(Vec<String>, Map<String, Value>),
    /// A result with these fields.
    Fields(Map<String, Value>),
}

/// A call and its expectations. The binding receives only [`Step::input`].
pub(crate) struct Step {
    pub input: Value,
    pub parallel: usize,
    /// The expected results: one per parallel call, in any order, or a single one that every call must match.
    pub wants: Vec<Expectation>,
}

impl Step {
    pub fn new(call: Call, want: Expectation) -> Result<Self, String> {
        let input = serde_json::to_value(call).map_err(|error| error.to_string())?;
        Ok(Self { input, parallel: 1, wants: vec![want] })
    }

    pub fn parse(step: Value) -> Result<Self, String> {
        let Value::Object(mut step) = step else { return Err("a step must be an object".to_owned()) };
        let parallel = match step.remove("parallel") {
            None => 1,
            Some(count) => {
                count.as_u64().and_then(|count| usize::try_from(count).ok()).ok_or("parallel: not a number")?
            }
        };
        let wants = match step.remove("want") {
            Some(Value::Array(wants)) if wants.len() == parallel => {
                wants.into_iter().map(Expectation::parse).collect::<Result<_, _>>()?
            }
            Some(want) => vec![Expectation::parse(want)?],
            None => return Err("a step needs a `want` field".to_owned()),
        };
        let call: Call = serde_json::from_value(Value::Object(step)).map_err(|error| error.to_string())?;
        let mut input = serde_json::to_value(call).map_err(|error| error.to_string())?;
        if parallel != 1
            && let Some(input) = input.as_object_mut()
        {
            input.insert("parallel".to_owned(), parallel.into());
        }
        Ok(Self { input, parallel, wants })
    }
}

impl Expectation {
    pub fn code(code: &str) -> Self {
        Self::Codes(vec![code.to_owned()], Map::new())
    }

    pub fn parse(want: Value) -> Result<Self, String> {
        let Value::Object(mut fields) = want else { return Err(format!("want: {want} is not an object")) };
        match fields.remove("code") {
            None => Ok(Self::Fields(fields)),
            Some(Value::String(code)) => Ok(Self::Codes(vec![code], fields)),
            Some(codes) => {
                let codes = serde_json::from_value(codes).map_err(|error| error.to_string())?;
                Ok(Self::Codes(codes, fields))
            }
        }
    }
}

/// An expected request, and how the server handles it.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Exchange {
    #[serde(default)]
    pub node: Node,
    pub method: String,
    /// The expected path and query, or `None` to match any target. Only the tenant cases use `None`.
    pub target: Option<String>,
    /// The expected token. Defaults to the environment's token; null means that the request must not have one.
    #[serde(default, deserialize_with = "present")]
    pub token: Option<Option<String>>,
    pub namespace: Option<String>,
    /// Whether the request must ask for response wrapping.
    #[serde(default)]
    pub wrap: bool,
    /// The expected `X-Vault-Index` header, or `None` if the request must not have one.
    pub index: Option<String>,
    /// Additional headers, or overrides for those implied by the fields above. A null value forbids the header.
    #[serde(default)]
    pub headers: BTreeMap<String, Option<String>>,
    pub body: Option<Value>,
    #[serde(default)]
    pub times: Times,
    /// How long to wait before responding, in milliseconds.
    #[serde(default)]
    pub delay: u64,
    #[serde(rename = "answer")]
    pub response: Option<Response>,
    pub fault: Option<Fault>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Option<String>>, D::Error> {
    Option::deserialize(deserializer).map(Some)
}

/// The node that must receive the request.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged)]
pub(crate) enum Node {
    Index(usize),
    Word(Any),
}

impl Default for Node {
    fn default() -> Self {
        Self::Index(0)
    }
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Any {
    Any,
}

/// How many times a request is expected.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields)]
pub(crate) enum Times {
    Exactly(u32),
    Word(Any),
    Range { at_least: Option<u32>, at_most: Option<u32> },
}

impl Default for Times {
    fn default() -> Self {
        Self::Exactly(1)
    }
}

impl Times {
    pub fn range(self) -> (u32, u32) {
        match self {
            Self::Exactly(times) => (times, times),
            Self::Word(Any::Any) => (0, u32::MAX),
            Self::Range { at_least, at_most } => (at_least.unwrap_or(0), at_most.unwrap_or(u32::MAX)),
        }
    }
}

/// A scripted response.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Response {
    pub status: u16,
    #[serde(default)]
    pub headers: BTreeMap<String, String>,
    pub json: Option<Value>,
    pub text: Option<String>,
    pub repeat: Option<String>,
    #[serde(default)]
    pub count: usize,
    #[serde(rename = "type")]
    pub kind: Option<String>,
    pub announce: Option<u64>,
    #[serde(default)]
    pub until_close: bool,
}

impl Response {
    /// Creates a JSON response.
    pub fn json(status: u16, json: Value) -> Self {
        Self { status, json: Some(json), ..Self::default() }
    }

    /// Returns the body and its content type, if any.
    pub fn body(&self) -> Option<(Vec<u8>, &str)> {
        let (bytes, kind) = match (&self.json, &self.text, &self.repeat) {
            (Some(json), ..) => (json.to_string().into_bytes(), "application/json"),
            (None, Some(text), _) => (text.clone().into_bytes(), "text/html"),
            (None, None, Some(text)) => (text.repeat(self.count).into_bytes(), "application/json"),
            (None, None, None) => return None,
        };
        Some((bytes, self.kind.as_deref().unwrap_or(kind)))
    }
}

/// A failure for the server to inject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fault {
    Close,
    Reset,
    Silence,
    Truncate,
    Garbage,
}
