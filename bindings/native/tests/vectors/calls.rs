//! Creates the client of a case, and runs its calls. The runner for WebAssembly, in tests/edge, includes this file too.

#[path = "engines.rs"]
pub(crate) mod engines;
#[path = "rotation.rs"]
mod rotation;

use std::collections::BTreeMap;

use baokit::{Client, Error, ParseOptions, Provider, ReadOptions, Result, Secret, SecretValue, Versions, WriteOptions};
use futures_util::future::join_all;
use serde_json::{Value, json};

pub(crate) fn builder(case: &Value, env: &Value) -> baokit::config::SettingsBuilder {
    let provider = match text(case, "provider") {
        "openbao+kv2" => Provider::OpenBao,
        "hashicorp+kv2" => Provider::HashiCorp,
        "yaml" => Provider::Yaml,
        provider => panic!("unknown provider {provider}"),
    };
    let env: BTreeMap<String, String> = serde_json::from_value(env.clone()).unwrap();
    baokit::config::SettingsBuilder::from_lookup(provider, |key| env.get(key).cloned())
}

pub(crate) fn client(case: &Value, env: &Value) -> Result<Client> {
    let builder = builder(case, env);
    Client::new(match case["tenant"].as_str() {
        Some(tenant) => builder.tenant_id(tenant).build()?,
        None => builder.build()?,
    })
}

pub(crate) async fn call(client: &Client, step: &Value) -> Result<Value> {
    let uri = || text(step, "uri");
    let kv2 = || client.kv2(text(step, "mount"));
    let path = || text(step, "path");
    let value = || SecretValue::from(&step["value"]);
    let numbers = || serde_json::from_value::<Vec<u64>>(step["versions"].clone()).unwrap();
    let options = WriteOptions::new().cas(step["cas"].as_u64());
    match text(step, "op") {
        "read" if step["strong"] == true => {
            client.read_with(uri(), ReadOptions::new().strong()).await.map(|secret| read(&secret))
        }
        "read" => client.read(uri()).await.map(|secret| read(&secret)),
        "read_text" => Ok(json!({"value": client.read(uri()).await?.expose_str()?})),
        "write" => client.write_with(uri(), value(), options).await.map(change),
        "patch" => client.patch_with(uri(), value(), options).await.map(change),
        "rotate" if step["must_exist"] == true => client.rotate_existing(uri(), value()).await.map(change),
        "rotate" if step["must_exist"] == false => client.rotate_or_create(uri(), value()).await.map(change),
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
        "destroy" => client.destroy(uri(), &numbers()).await.map(|()| json!({})),
        "undelete" => client.undelete(uri(), &numbers()).await.map(|()| json!({})),
        "kv2_destroy_secret" => kv2().destroy_secret(path()).await.map(|()| json!({})),
        "kv2_write_metadata" => {
            let custom: BTreeMap<String, String> = serde_json::from_value(step["custom"].clone()).unwrap();
            let empty = baokit::MetadataChange::new().empty_custom();
            let change = custom.into_iter().fold(empty, |change, (key, value)| change.custom(key, value));
            kv2().write_metadata(path(), change).await.map(|()| json!({}))
        }
        "kv2_scan" => kv2().scan(path()).await.map(|it| json!({"names": it.keys, "is_complete": it.is_complete})),
        "move_all" => client
            .move_with(uri(), text(step, "to"), baokit::CopyOptions::new().all_versions(true))
            .await
            .map(|_| json!({})),
        "kv2_versions" => kv2().versions(path()).await.map(|found| versions(&found)),
        "request" => {
            let body = (!step["body"].is_null()).then(|| SecretValue::from(&step["body"]));
            let response = client.request(text(step, "method"), path(), body).await?;
            Ok(json!({"value": response.expose()}))
        }
        "send" => send(client, step).await,
        "escape" => Ok(json!({"value": baokit::uri::escape(text(step, "name"))})),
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
        "rotate_with" => rotation::rotate_with(client, step).await,
        _ => engines::call(client, step).await,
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

pub(crate) fn result_json(result: Result<Value>) -> Value {
    result.unwrap_or_else(|error| error_json(&error))
}

pub(crate) fn error_json(error: &Error) -> Value {
    let messages = error.server_messages();
    json!({"code": error.code().as_str(), "subject": error.subject(), "server_messages": messages.expose()})
}

pub(crate) fn text<'a>(fields: &'a Value, name: &str) -> &'a str {
    fields[name].as_str().unwrap_or_else(|| panic!("{name} in {fields}"))
}

fn strings(fields: &Value, name: &str) -> Vec<String> {
    serde_json::from_value(fields[name].clone()).unwrap()
}

fn items<T>(results: Vec<Result<T>>, describe: impl Fn(T) -> Value) -> Value {
    json!({"items": results.into_iter().map(|result| result_json(result.map(&describe))).collect::<Value>()})
}
