//! Runs all shared vectors through the Rust binding's public API, against an in-process flow server. See
//! tests/vectors/README.md for the case format and the runner protocol. If VECTORS_REPORT is set, the results are
//! written to that file, in the format that the flow server uses for other bindings.

#![allow(clippy::unwrap_used, clippy::panic, clippy::indexing_slicing)]

#[path = "vectors/calls.rs"]
mod calls;
#[path = "vectors/keep.rs"]
mod keep;

use baokit::{Client, ParseOptions, Result, SecretPointer, SecretRef, SecretUri};
use baokit_vectors::Suite;
use serde_json::{Value, json};

use calls::{builder, client, error_json, result_json, text};
use keep::{Handles, call};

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
        "config" => single(builder(case, &case["env"]).build().map(|settings| settings.describe())),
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
