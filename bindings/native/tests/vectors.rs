//! Runs all shared vectors through the Rust binding's public API, against an in-process flow server. See
//! tests/vectors/README.md for the case format and the runner protocol. If VECTORS_REPORT is set, the results are
//! written to that file, in the format that the flow server uses for other bindings.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "vectors/engines.rs"]
mod engines;
#[path = "vectors/rotation.rs"]
mod rotation;

use std::collections::BTreeMap;

use baokit::{
    Client, Error, Provider, ReadOptions, Result, Secret, SecretPointer, SecretUri, SecretValue, Settings, Versions,
};
use baokit_core::uri::{ParseOptions, SecretRef};
use baokit_vectors::Suite;
use futures_util::future::join_all;
use serde_json::{Value, json};

use engines::Handles;

/// The number of cases to run concurrently, since some wait for a deadline.
const LANES: usize = 8;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_vector_holds() {
    let suite = std::sync::Arc::new(Suite::load("rust").unwrap());
    let cases = std::sync::Arc::new(suite.cases(None));
    // A case at a limit occupies a thread for so long that the others would miss their deadlines.
    let count = if std::env::var("VECTORS_SIZES").is_ok_and(|sizes| sizes == "limit") { 1 } else { LANES };
    let lanes: Vec<_> = (0..count)
        .map(|lane| {
            let (suite, cases) = (suite.clone(), cases.clone());
            tokio::spawn(async move {
                for case in cases.iter().skip(lane).step_by(count) {
                    let id = case["id"].as_str().unwrap();
                    let outcome = run(&suite, case).await;
                    suite.finish(id, outcome).unwrap();
                }
            })
        })
        .collect();
    for lane in lanes {
        lane.await.unwrap();
    }
    print!("{}", suite.table());
    let tally = suite.tally();
    if let Some(file) = std::env::var_os("VECTORS_REPORT") {
        std::fs::write(file, tally.to_string()).unwrap();
    }
    assert!(suite.is_good(), "{:#}", tally["failures"]);
    assert_eq!(tally["skipped"], json!([]), "the Rust binding must not skip any case");
}

/// Runs a case and returns its outcome.
async fn run(suite: &Suite, case: &Value) -> Value {
    match case["kind"].as_str().unwrap() {
        "uri" => single(parse(case)),
        "pointer" => single(parse_pointer(case)),
        "config" => single(settings(case, &case["env"]).map(|settings| settings.describe())),
        _ => {
            let start = suite.start(case["id"].as_str().unwrap()).unwrap();
            let client = match client(case, &start["env"]) {
                Ok(client) => client,
                Err(error) => return json!({"error": error_json(&error)}),
            };
            let (mut results, handles) = (Vec::new(), Handles::default());
            for step in case["steps"].as_array().unwrap() {
                results.push(perform(&client, &handles, step).await);
            }
            json!({"results": results})
        }
    }
}

fn single(result: Result<Value>) -> Value {
    json!({"results": [result_json(result)]})
}

fn result_json(result: Result<Value>) -> Value {
    result.unwrap_or_else(|error| error_json(&error))
}

fn error_json(error: &Error) -> Value {
    let messages = error.server_messages();
    json!({"code": error.code().as_str(), "subject": error.subject(), "server_messages": messages.expose()})
}

fn text<'a>(fields: &'a Value, name: &str) -> &'a str {
    fields[name].as_str().unwrap_or_else(|| panic!("{name} in {fields}"))
}

fn strings(fields: &Value, name: &str) -> Vec<String> {
    serde_json::from_value(fields[name].clone()).unwrap()
}

fn items<T>(results: Vec<Result<T>>, describe: impl Fn(T) -> Value) -> Value {
    json!({"items": results.into_iter().map(|result| result_json(result.map(&describe))).collect::<Value>()})
}

/// Parses a URI or a prefix, then parses its canonical form to check that it round-trips.
fn parse(case: &Value) -> Result<Value> {
    let options = ParseOptions::new().accept_legacy(case["legacy"].as_bool().unwrap()).mount(case["mount"].as_str());
    let (input, kind) = (text(case, "input"), text(case, "as"));
    if kind != "secret" {
        let prefix = options.wildcard(kind == "wildcard").parse_prefix(input)?;
        let again = ParseOptions::new().wildcard(true).parse_prefix(prefix.as_str())?;
        return Ok(json!({"canonical": again.as_str()}));
    }
    let uri = options.parse(input)?;
    Ok(json!({
        "canonical": SecretUri::parse(uri.as_str())?.as_str(),
        "provider": uri.provider().as_str(),
        "mount": uri.mount(),
        "path": uri.path(),
        "fragment": uri.fragment(),
        "version": uri.version(),
    }))
}

fn parse_pointer(case: &Value) -> Result<Value> {
    let input = text(case, "input");
    let canonical = match text(case, "as") {
        "ref" => SecretRef::parse(input)?.as_str().to_owned(),
        _ => SecretPointer::parse(input)?.to_string(),
    };
    Ok(json!({"canonical": canonical}))
}

fn builder(case: &Value, env: &Value) -> baokit_core::config::SettingsBuilder {
    let provider = match text(case, "provider") {
        "openbao+kv2" => Provider::OpenBao,
        "hashicorp+kv2" => Provider::HashiCorp,
        "yaml" => Provider::Yaml,
        provider => panic!("unknown provider {provider}"),
    };
    let env: BTreeMap<String, String> = serde_json::from_value(env.clone()).unwrap();
    baokit_core::config::SettingsBuilder::from_lookup(provider, |key| env.get(key).cloned())
}

fn settings(case: &Value, env: &Value) -> Result<Settings> {
    builder(case, env).build()
}

fn client(case: &Value, env: &Value) -> Result<Client> {
    let builder = builder(case, env);
    Client::new(match case["tenant"].as_str() {
        Some(tenant) => builder.tenant_id(tenant).build()?,
        None => builder.build()?,
    })
}

/// Runs a step. Returns its result, or a list of results for a parallel step.
async fn perform(client: &Client, handles: &Handles, step: &Value) -> Value {
    let Some(parallel) = step["parallel"].as_u64() else {
        return result_json(call(client, handles, step).await);
    };
    let calls: Vec<_> = (0..parallel)
        .map(|_| {
            let (client, handles, step) = (client.clone(), handles.clone(), step.clone());
            tokio::spawn(async move { result_json(call(&client, &handles, &step).await) })
        })
        .collect();
    let mut results = Vec::new();
    for call in calls {
        results.push(call.await.unwrap());
    }
    results.into()
}

async fn call(client: &Client, handles: &Handles, step: &Value) -> Result<Value> {
    let uri = || text(step, "uri");
    let kv2 = || client.kv2(text(step, "mount"));
    let path = || text(step, "path");
    let value = || SecretValue::from(&step["value"]);
    match text(step, "op") {
        "read" if step["strong"] == true => {
            client.read_with(uri(), ReadOptions::new().strong()).await.map(|secret| read(&secret))
        }
        "read" => client.read(uri()).await.map(|secret| read(&secret)),
        "read_text" => Ok(json!({"value": client.read(uri()).await?.expose_str()?})),
        "write" => client.write(uri(), value()).await.map(change),
        "rotate" if step["must_exist"] == true => client.rotate_existing(uri(), value()).await.map(change),
        "rotate" => client.rotate(uri(), value()).await.map(change),
        "delete" => client.delete(uri()).await.map(|()| json!({})),
        "versions" => client.versions(uri()).await.map(|found| versions(&found)),
        "kv2_read" => {
            let mut call = kv2().read(path());
            if let Some(version) = step["version"].as_u64() {
                call = call.version(version);
            }
            if step["strong"] == true {
                call = call.strong();
            }
            call.await.map(|secret| read(&secret))
        }
        "kv2_write" => match step["cas"].as_u64() {
            Some(cas) => kv2().write(path(), value()).cas(cas).await,
            None => kv2().write(path(), value()).await,
        }
        .map(|written| json!({"version": written.version(), "created_time": written.created_time()})),
        "kv2_delete" => match serde_json::from_value::<Option<Vec<u64>>>(step["versions"].clone()).unwrap() {
            Some(versions) => kv2().delete_versions(path(), &versions).await,
            None => kv2().delete_newest(path()).await,
        }
        .map(|()| json!({})),
        "kv2_versions" => kv2().versions(path()).await.map(|found| versions(&found)),
        "request" => {
            let body = (!step["body"].is_null()).then(|| SecretValue::from(&step["body"]));
            let response = client.request(text(step, "method"), path(), body).await?;
            Ok(json!({"value": response.expose()}))
        }
        "send" => send(client, step).await,
        "escape" => Ok(json!({"value": baokit_core::uri::escape(text(step, "name"))})),
        "lookup_self" => client.lookup_self().await.map(|token| {
            json!({
                "accessor": token.accessor(),
                "policies": token.policies(),
                "ttl": token.ttl(),
                "renewable": token.is_renewable(),
                "num_uses": token.num_uses(),
            })
        }),
        "renew_self" => client
            .renew_self(step["increment"].as_u64())
            .await
            .map(|renewal| json!({"lease_duration": renewal.lease_duration(), "renewable": renewal.is_renewable()})),
        "list" => names(client.list(uri())?).await,
        "kv2_list" => names(kv2().list(path())?).await,
        "revoke_self" => client.revoke_self().await.map(|()| json!({})),
        "close" => {
            client.close();
            Ok(json!({}))
        }
        "admit_prefix" => {
            let prefix = ParseOptions::new().parse_prefix(uri())?;
            client.settings().tenant().admit_prefix(prefix).map(|_| json!({}))
        }
        "read_many" => Ok(items(client.read_many(&strings(step, "uris")).await?, |secret| read(&secret))),
        "watch" => {
            let first = |uri: String| async move { client.watch(uri)?.next_change().await };
            let changes = join_all(strings(step, "uris").into_iter().map(first)).await;
            Ok(items(changes, |change| json!({"version": change.version})))
        }
        "rotate_applied" => Ok(rotation::rotate_applied(client, step).await),
        _ => engines::call(client, handles, step).await,
    }
}

async fn send(client: &Client, step: &Value) -> Result<Value> {
    let strings = |name: &str| step[name].as_object().into_iter().flatten();
    let mut request = client.send(text(step, "method"), text(step, "path"));
    for (name, value) in strings("query") {
        request = request.query(name, value.as_str().unwrap());
    }
    for (name, value) in strings("headers") {
        request = request.header(name.as_str(), value.as_str().unwrap());
    }
    if !step["body"].is_null() {
        request = request.json(&step["body"]);
    }
    request = match step["token"].as_str() {
        Some("") => request.without_token(),
        Some(token) => request.token(token),
        None => request,
    };
    if let Some(namespace) = step["namespace"].as_str() {
        request = request.namespace(namespace);
    }
    if step["checked"] == false {
        request = request.as_received();
    }
    let response = request.await?;
    let headers: BTreeMap<_, _> = response.headers().collect();
    Ok(json!({"status": response.status(), "headers": headers, "value": response.value()?.expose()}))
}

async fn names(mut pages: baokit::Pages) -> Result<Value> {
    let names = pages.all().await?;
    Ok(json!({"names": names, "is_complete": pages.is_complete()}))
}

fn read(secret: &Secret) -> Value {
    json!({
        "value": secret.expose(),
        "version": secret.version(),
        "created_time": secret.created_time(),
        "custom_metadata": secret.custom_metadata(),
    })
}

fn change(change: baokit::Change) -> Value {
    json!({"old_version": change.old_version, "new_version": change.new_version, "created": change.created})
}

fn versions(found: &Versions) -> Value {
    let versions: Vec<_> = found
        .versions()
        .iter()
        .map(|version| {
            json!({
                "version": version.version(),
                "created_time": version.created_time(),
                "deletion_time": version.deletion_time(),
                "destroyed": version.is_destroyed(),
            })
        })
        .collect();
    json!({
        "current_version": found.current_version(),
        "custom_metadata": found.custom_metadata(),
        "versions": versions,
    })
}
