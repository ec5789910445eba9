//! The calls for leases, certificates and transit.

use std::time::Duration;

use baokit::{CertificateRequest, Client, Result};
use serde_json::{Value, json};

use super::{items, strings, text};

pub(crate) async fn call(client: &Client, step: &Value) -> Result<Value> {
    let uri = || text(step, "uri");
    match text(step, "op") {
        "lease" => client.lease(uri()).await.map(|leased| {
            json!({
                "value": leased.value.expose(),
                "lease_id": leased.lease_id,
                "lease_duration": leased.lease_duration,
                "renewable": leased.renewable,
            })
        }),
        "renew_lease" => {
            let increment = step["increment"].as_u64().map(Duration::from_secs);
            let lease = client.renew_lease(uri(), text(step, "lease_id"), increment).await?;
            Ok(
                json!({"lease_id": lease.lease_id, "lease_duration": lease.lease_duration, "renewable": lease.renewable}),
            )
        }
        "revoke_lease" => client.revoke_lease(uri(), text(step, "lease_id")).await.map(|()| json!({})),
        "issue" => client.issue(uri(), &certificate_request(&step["certificate"])).await.map(|issued| {
            json!({
                "certificate": issued.certificate,
                "ca_chain": issued.ca_chain,
                "private_key": issued.private_key.expose(),
                "private_key_type": issued.private_key_type,
                "serial_number": issued.serial_number,
                "expiration": issued.expiration,
            })
        }),
        "transit" | "transit_batch" => transit(client, step).await,
        op => panic!("unknown op {op}"),
    }
}

pub(crate) fn certificate_request(fields: &Value) -> CertificateRequest {
    let names = |name| strings(fields, name);
    let request = CertificateRequest::new(text(fields, "common_name"))
        .alt_names(names("alt_names"))
        .ip_sans(names("ip_sans"))
        .uri_sans(names("uri_sans"));
    match fields["ttl"].as_u64() {
        Some(seconds) => request.ttl(Duration::from_secs(seconds)),
        None => request,
    }
}

async fn transit(client: &Client, step: &Value) -> Result<Value> {
    let (mut key, options) = (client.transit(text(step, "uri"))?, &step["options"]);
    if let Some(context) = optional_bytes(options, "context") {
        key = key.context(&context);
    }
    if let Some(data) = optional_bytes(options, "associated_data") {
        key = key.associated_data(&data);
    }
    if let Some(name) = options["hash_algorithm"].as_str() {
        key = key.hash_algorithm(name);
    }
    if let Some(name) = options["signature_algorithm"].as_str() {
        key = key.signature_algorithm(name);
    }
    let bytes = |item: &Value| optional_bytes(item, "bytes").unwrap();
    let string = |item: &Value| text(item, "text").to_owned();
    let Some(batch) = step["items"].as_array() else {
        let item = &step["item"];
        return Ok(match text(step, "action") {
            "encrypt" => value(key.encrypt(&bytes(item)).await?),
            "decrypt" => value(key.decrypt(&string(item)).await?.expose()),
            "rewrap" => value(key.rewrap(&string(item)).await?),
            "sign" => value(key.sign(&bytes(item)).await?),
            "verify" => value(key.verify(&bytes(item), &string(item)).await?),
            action => panic!("unknown action {action}"),
        });
    };
    let batch: &Vec<_> = &(0..step["copies"].as_u64().unwrap()).flat_map(|_| batch).collect();
    Ok(match text(step, "action") {
        "encrypt" => items(key.encrypt_batch(&each(batch, bytes)).await?, value),
        "decrypt" => items(key.decrypt_batch(&each(batch, string)).await?, |plaintext| value(plaintext.expose())),
        "rewrap" => items(key.rewrap_batch(&each(batch, string)).await?, value),
        "sign" => items(key.sign_batch(&each(batch, bytes)).await?, value),
        "verify" => items(key.verify_batch(&each(batch, |item| (bytes(item), string(item)))).await?, value),
        action => panic!("unknown action {action}"),
    })
}

fn optional_bytes(fields: &Value, name: &str) -> Option<Vec<u8>> {
    serde_json::from_value(fields[name].clone()).unwrap()
}

fn each<T>(batch: &[&Value], input: impl Fn(&Value) -> T) -> Vec<T> {
    batch.iter().copied().map(input).collect()
}

fn value(value: impl Into<Value>) -> Value {
    json!({"value": value.into()})
}
