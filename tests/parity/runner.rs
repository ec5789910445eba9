//! The Rust runner. See README.md.

use std::error::Error;
use std::future::ready;
use std::{env, fs};

use baokit::{Client, DpopKey, ReadOptions};
use rcgen::{KeyPair, SigningKey};
use serde_json::{Map, Value, from_value, json};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let (route, steps) = env::args().nth(1).zip(env::args().nth(2)).ok_or("usage: parity-runner ROUTE STEPS")?;
    let client = connect(&route)?;
    for step in serde_json::from_slice::<Vec<Value>>(&fs::read(steps)?)? {
        match call(&client, &step).await {
            Ok(result) => println!("{result}"),
            Err(error) => println!("{}", json!({"code": error.downcast::<baokit::Error>()?.code().as_str()})),
        }
    }
    Ok(())
}

fn connect(route: &str) -> Result<Client> {
    if route == "direct" {
        return Ok(Client::from_env()?);
    }
    let mut builder =
        Client::builder().secrets_api(env::var("SECRETS_API_URL")?).token_from(async || env::var("ACCESS_TOKEN"));
    if route == "api" {
        let key = KeyPair::try_from(fs::read(env::var("PRIVATE_KEY")?)?)?;
        let public_key = fs::read(env::var("PUBLIC_KEY")?)?;
        builder =
            builder.dpop_key(DpopKey::from_public_key(&public_key, move |data| ready(key.sign(data.as_bytes())))?);
    }
    Ok(builder.build()?)
}

async fn call(client: &Client, step: &Value) -> Result<Value> {
    let at = |pointer| step.pointer(pointer).unwrap_or(&Value::Null);
    let text = |pointer| at(pointer).as_str().unwrap_or_default();
    let (uri, second, overwrite) = (text("/args/0"), at("/args/1"), at("/options/overwrite") == true);
    let versions = || from_value::<Vec<u64>>(second.clone());
    let done = |()| json!({});
    Ok(match text("/op") {
        "read" => {
            let options = ReadOptions::new().min_version(at("/options/min_version").as_u64().unwrap_or_default());
            let secret = client.read_with(uri, options).await?;
            json!({
                "value": secret.expose(),
                "version": secret.version(),
                "created_time": secret.created_time(),
                "custom_metadata": secret.custom_metadata(),
            })
        }
        "write" => json!(client.write(uri, second).await?),
        "rotate" if at("/options/must_exist") == false => json!(client.rotate_or_create(uri, second).await?),
        "rotate" => json!(client.rotate(uri, second).await?),
        "patch" => json!(client.patch(uri, second).await?),
        "delete" => done(client.delete(uri).await?),
        "undelete" => done(client.undelete(uri, &versions()?).await?),
        "destroy" => done(client.destroy(uri, &versions()?).await?),
        "set_owner" => done(client.set_owner(uri, text("/args/1")).await?),
        "versions" => json!(client.versions(uri).await?),
        "metadata" => {
            let metadata = client.metadata(uri).await?;
            let mut fields: Map<_, _> = from_value(json!(metadata))?;
            fields.insert("delete_version_after".to_owned(), metadata.delete_version_after().as_secs().into());
            fields.into()
        }
        "list" => {
            let mut pages = client.list(uri)?;
            json!({"names": pages.all().await?, "is_complete": pages.is_complete()})
        }
        "search" => json!(client.search(uri, text("/args/1")).await?),
        "copy" => json!(client.copy(uri, text("/args/1"), overwrite).await?),
        "move" => json!(client.move_to(uri, text("/args/1"), overwrite).await?),
        op => return Err(format!("unknown op {op}").into()),
    })
}
