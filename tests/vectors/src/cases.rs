//! Loads the cases from all vector files, each split into the binding's input and the expected result.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Map, Value, json};

use crate::flow::{Call, Exchange, Expectation, File, Flow, Node, Response, Step};
use crate::sizes::{self, Selection};

/// The kinds of cases, in report order.
pub(crate) const KINDS: [&str; 6] = ["uri", "pointer", "path", "tenant", "config", "flow"];

const URI: &str = include_str!("../uri.json");
const POINTER: &str = include_str!("../pointer.json");
const PATH: &str = include_str!("../path.json");
const TENANT: &str = include_str!("../tenant.json");
const CONFIG: &str = include_str!("../config.json");
/// The flow files: one for each topic, with its own defaults.
const FLOWS: [(&str, &str); 14] = [
    ("calls", include_str!("../flows/calls.json")),
    ("cas", include_str!("../flows/cas.json")),
    ("engines", include_str!("../flows/engines.json")),
    ("existence", include_str!("../flows/existence.json")),
    ("keep", include_str!("../flows/keep.json")),
    ("kv2", include_str!("../flows/kv2.json")),
    ("login", include_str!("../flows/login.json")),
    ("losses", include_str!("../flows/losses.json")),
    ("many", include_str!("../flows/many.json")),
    ("metadata", include_str!("../flows/metadata.json")),
    ("names", include_str!("../flows/names.json")),
    ("rotation", include_str!("../flows/rotation.json")),
    ("servers", include_str!("../flows/servers.json")),
    ("strong", include_str!("../flows/strong.json")),
];

/// A test case.
pub(crate) struct Case {
    pub id: String,
    pub kind: &'static str,
    pub name: String,
    pub needs: Vec<String>,
    /// The input for the binding, in addition to `id`, `kind`, `name` and `needs`.
    input: Map<String, Value>,
    pub expected: Expected,
}

/// The expected result of a case.
pub(crate) enum Expected {
    /// An entry of uri.json or pointer.json.
    Parse(Value),
    /// An entry of config.json.
    Settings(Value),
    /// A scenario that runs against mock nodes.
    Scenario(Scenario),
}

/// A client's configuration, its calls, and the requests that it is expected to send.
pub(crate) struct Scenario {
    pub provider: &'static str,
    /// The client's environment, excluding the URL.
    pub env: BTreeMap<String, String>,
    pub nodes: usize,
    pub unreachable: Vec<usize>,
    pub any_order: bool,
    /// The longest time from the start of the case to its outcome.
    pub within: Option<Duration>,
    /// The error code with which client creation must fail, or `None` if it must succeed.
    pub refusal: Option<String>,
    pub steps: Vec<Step>,
    pub exchanges: Vec<Exchange>,
}

impl Case {
    /// Returns the case as it is sent to a binding.
    pub fn input(&self) -> Value {
        let mut input = self.input.clone();
        input.extend(object(json!({"id": self.id, "kind": self.kind, "name": self.name, "needs": self.needs})));
        Value::Object(input)
    }
}

/// Loads the selected cases, or describes the error in a vector file.
pub(crate) fn load(selection: Selection) -> Result<Vec<Case>, String> {
    let mut cases = if selection == Selection::Limit { Vec::new() } else { written_cases()? };
    cases.extend(flow_cases("sizes", sizes::file(selection)?)?);
    Ok(cases)
}

fn written_cases() -> Result<Vec<Case>, String> {
    let mut flows = Vec::new();
    for (file, text) in FLOWS {
        let parsed: File = serde_json::from_str(text).map_err(|error| format!("flows/{file}.json: {error}"))?;
        flows.push((file, parsed));
    }
    let defaults = flows.first().map(|(_, file)| file.defaults.env.clone()).unwrap_or_default();
    let mut cases = Vec::new();
    for (kind, text, parse) in [
        ("uri", URI, uri as fn(&Value, &BTreeMap<String, String>) -> ParsedCase),
        ("pointer", POINTER, pointer),
        ("path", PATH, path),
        ("tenant", TENANT, tenant),
        ("config", CONFIG, config),
    ] {
        let document: Value = serde_json::from_str(text).map_err(|error| format!("{kind}.json: {error}"))?;
        let list = document.get("cases").and_then(Value::as_array).ok_or_else(|| format!("{kind}.json: no cases"))?;
        for (index, raw) in list.iter().enumerate() {
            let name = raw.get("name").and_then(Value::as_str).unwrap_or_default().to_owned();
            let (needs, input, expected) =
                parse(raw, &defaults).map_err(|error| format!("{kind}.json: {name}: {error}"))?;
            let needs = needs.into_iter().map(str::to_owned).collect();
            cases.push(Case { id: format!("{kind}-{index}"), kind, name, needs, input: object(input), expected });
        }
    }
    for (file, flows) in flows {
        cases.extend(flow_cases(file, flows)?);
    }
    Ok(cases)
}

fn flow_cases(file: &str, flows: File) -> Result<Vec<Case>, String> {
    let mut cases = Vec::new();
    for (index, raw) in flows.cases.into_iter().enumerate() {
        let (name, needs) = (raw.name.clone(), raw.needs.clone());
        let scenario = flow(raw, &flows.defaults.env).map_err(|error| format!("{file}.json: {name}: {error}"))?;
        let (input, expected) = (object(scenario.input()), Expected::Scenario(scenario));
        cases.push(Case { id: format!("flow-{file}-{index}"), kind: "flow", name, needs, input, expected });
    }
    Ok(cases)
}

type ParsedCase = Result<(Vec<&'static str>, Value, Expected), String>;

fn object(value: Value) -> Map<String, Value> {
    if let Value::Object(map) = value { map } else { Map::new() }
}

fn text<'a>(case: &'a Value, field: &str) -> Result<&'a str, String> {
    case.get(field).and_then(Value::as_str).ok_or_else(|| format!("no {field}"))
}

fn code(case: &Value) -> Option<&str> {
    case.get("code").and_then(Value::as_str)
}

fn uri(case: &Value, _: &BTreeMap<String, String>) -> ParsedCase {
    let kind = case.get("as").and_then(Value::as_str);
    let input = json!({
        "input": text(case, "input")?,
        "legacy": case.get("legacy").and_then(Value::as_bool).unwrap_or_default(),
        "mount": case.get("mount"),
        "as": kind.unwrap_or("secret"),
    });
    let needs = if kind.is_some() { vec!["prefix"] } else { Vec::new() };
    Ok((needs, input, Expected::Parse(case.clone())))
}

fn pointer(case: &Value, _: &BTreeMap<String, String>) -> ParsedCase {
    let is_ref = case.get("ref").and_then(Value::as_bool).unwrap_or_default();
    let input = json!({"input": text(case, "input")?, "as": if is_ref { "ref" } else { "pointer" }});
    Ok((if is_ref { vec!["ref"] } else { Vec::new() }, input, Expected::Parse(case.clone())))
}

fn config(case: &Value, _: &BTreeMap<String, String>) -> ParsedCase {
    let provider = case.get("provider").and_then(Value::as_str);
    let expect = case.get("expect").cloned().unwrap_or_default();
    let has = |field: &str| expect.get(field).is_some_and(|value| !value.is_null());
    let mut needs = Vec::new();
    if provider.is_some() {
        needs.push("provider");
    }
    if has("ca") || has("client_certificate") {
        needs.push("files");
    }
    let warnings = expect.get("warnings").and_then(Value::as_array);
    if expect.get("verify_tls") == Some(&Value::Bool(false))
        || warnings.is_some_and(|warnings| warnings.iter().any(|warning| warning == "TLS_NOT_VERIFIED"))
    {
        needs.push("verify_tls");
    }
    let input = json!({"env": case.get("env"), "provider": provider.unwrap_or("openbao+kv2")});
    Ok((needs, input, Expected::Settings(case.clone())))
}

/// Returns an exchange that responds to a `GET` with 404.
fn not_found(target: Option<String>) -> Exchange {
    let response = Some(Response::json(404, json!({"errors": []})));
    let mut headers = BTreeMap::new();
    // Some path cases use these node-local endpoints, whose requests forbid forwarding.
    if matches!(target.as_deref(), Some("/v1/sys/health" | "/v1/sys/seal-status")) {
        headers.insert("X-Vault-Inconsistent".to_owned(), Some("fail".to_owned()));
    }
    Exchange { method: "GET".to_owned(), target, headers, response, ..Exchange::default() }
}

/// Builds a path case: a read that must either send the expected target or fail before sending.
fn path(case: &Value, env: &BTreeMap<String, String>) -> ParsedCase {
    let input = || text(case, "input").map(str::to_owned);
    let wire = case.get("wire").and_then(Value::as_str);
    let at = |pattern: &str| wire.map(|wire| pattern.replace('*', wire));
    let (call, target, absent) = match text(case, "kind")? {
        "mount" => (
            Call::Kv2Read { mount: input()?, path: "x".to_owned(), version: None, strong: false },
            at("/v1/*/data/x"),
            "SECRET_NOT_FOUND",
        ),
        "secret" => (
            Call::Kv2Read { mount: "secret".to_owned(), path: input()?, version: None, strong: false },
            at("/v1/secret/data/*"),
            "SECRET_NOT_FOUND",
        ),
        "api" => (Call::Request { method: "GET".to_owned(), path: input()?, body: None }, at("/v1/*"), "NOT_FOUND"),
        kind => return Err(format!("unknown kind {kind}")),
    };
    let step = Step::new(call, Expectation::code(code(case).unwrap_or(absent)))?;
    let exchanges = target.map(|target| not_found(Some(target))).into_iter().collect();
    let scenario = Scenario { steps: vec![step], exchanges, ..Scenario::with(env.clone()) };
    Ok((Vec::new(), scenario.input(), Expected::Scenario(scenario)))
}

/// Builds a tenant case, which tests the tenant guard with a read or, for a prefix, an `admit_prefix` call.
fn tenant(case: &Value, defaults: &BTreeMap<String, String>) -> ParsedCase {
    let tenant = text(case, "tenant")?;
    let mounts = case.get("mounts").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str);
    let mut scenario = Scenario::with(defaults.clone());
    scenario.env.insert("TENANT_ID".to_owned(), tenant.to_owned());
    scenario.env.insert("TENANT_ALLOWED_MOUNTS".to_owned(), mounts.collect::<Vec<_>>().join(","));
    let uri = text(case, "input")?.to_owned();
    let mut needs = Vec::new();
    let is_prefix = case.get("as").is_some();
    let want = match code(case) {
        Some("INVALID_SETTING") => {
            scenario.refusal = Some("INVALID_SETTING".to_owned());
            Expectation::code("INVALID_SETTING")
        }
        Some(code) => Expectation::code(code),
        None if is_prefix => Expectation::Fields(Map::new()),
        // Clients never serve yaml://, even if the guard allows it.
        None if uri.starts_with("yaml:") => Expectation::code("UNSUPPORTED_ENGINE"),
        None => {
            scenario.exchanges.push(not_found(None));
            Expectation::code("SECRET_NOT_FOUND")
        }
    };
    if uri.starts_with("hashicorp") {
        scenario.provider = "hashicorp+kv2";
        needs.push("provider");
        if let Some(token) = scenario.env.remove("OPENBAO_TOKEN") {
            scenario.env.insert("HASHICORP_TOKEN".to_owned(), token);
        }
    }
    let call = if is_prefix { Call::AdmitPrefix { uri } } else { Call::Read { uri, strong: false } };
    if is_prefix {
        needs.push("prefix");
    }
    scenario.steps.push(Step::new(call, want)?);
    let mut input = scenario.input();
    // An empty environment variable is treated as unset, so an empty ID must be set in code.
    if tenant.is_empty() {
        needs.push("tenant_code");
        input = json!({"provider": scenario.provider, "steps": input.get("steps"), "tenant": tenant});
    }
    Ok((needs, input, Expected::Scenario(scenario)))
}

fn flow(flow: Flow, defaults: &BTreeMap<String, String>) -> Result<Scenario, String> {
    let mut env = defaults.clone();
    for (key, value) in flow.env {
        match value {
            Some(value) => env.insert(key, value),
            None => env.remove(&key),
        };
    }
    let steps = flow.steps.into_iter().map(Step::parse).collect::<Result<Vec<_>, _>>()?;
    if steps.is_empty() {
        return Err("no steps".to_owned());
    }
    for exchange in &flow.exchanges {
        exchange.check(flow.nodes, env.contains_key("OPENBAO_TOKEN"))?;
    }
    if flow.unreachable.iter().any(|node| *node >= flow.nodes) {
        return Err("unreachable: no such node".to_owned());
    }
    Ok(Scenario {
        nodes: flow.nodes,
        unreachable: flow.unreachable,
        any_order: flow.any_order,
        within: flow.within.map(Duration::from_secs),
        steps,
        exchanges: flow.exchanges,
        ..Scenario::with(env)
    })
}

impl Exchange {
    fn check(&self, nodes: usize, has_token: bool) -> Result<(), String> {
        if matches!(self.node, Node::Index(node) if node >= nodes) {
            return Err("no such node".to_owned());
        }
        if self.target.is_none() {
            return Err("an exchange without a target".to_owned());
        }
        if self.token.is_none() && !has_token {
            return Err("an exchange needs a token if the environment has none".to_owned());
        }
        if self.response.is_none() && matches!(self.fault, None | Some(crate::flow::Fault::Truncate)) {
            return Err("an exchange without an answer".to_owned());
        }
        Ok(())
    }
}

impl Scenario {
    fn with(env: BTreeMap<String, String>) -> Self {
        Self {
            provider: "openbao+kv2",
            env,
            nodes: 1,
            unreachable: Vec::new(),
            any_order: false,
            within: None,
            refusal: None,
            steps: Vec::new(),
            exchanges: Vec::new(),
        }
    }

    fn input(&self) -> Value {
        let steps: Vec<_> = self.steps.iter().map(|step| &step.input).collect();
        json!({"provider": self.provider, "steps": steps})
    }

    /// Returns the name of the environment variable that holds the node URLs.
    pub fn url_key(&self) -> &'static str {
        if self.provider == "hashicorp+kv2" { "HASHICORP_URL" } else { "OPENBAO_URL" }
    }

    /// Returns the token from the scenario's environment, if one is set.
    pub fn token(&self) -> Option<String> {
        self.env.get("OPENBAO_TOKEN").or_else(|| self.env.get("HASHICORP_TOKEN")).cloned()
    }
}
