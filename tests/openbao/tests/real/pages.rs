//! Runs the examples that docs/reads.md and docs/rotation.md quote verbatim.

use baokit::{Client, Generator, ReadOptions, Result};

use crate::support::{AnyServer, on_each};

async fn another_process(writer: &Client, reader: &Client, uri: &str) -> Result<()> {
    let written = writer.rotate(uri, "new-value").await?.new_version;
    let secret = reader.read_with(uri, ReadOptions::new().min_version(written)).await?; // this version or a later one
    assert_eq!(secret.expose(), "new-value");
    Ok(())
}

async fn recorded(client: &Client, keep: impl Fn(&str)) -> Result<u64> {
    let rotation = client.rotation().generate(Generator::new().length(40));
    keep(rotation.operation_id()); // you need it to resume the rotation
    let done = client.rotate_with("openbao+kv2://secret/app/api#token", &rotation).await?;
    println!("{} -> {}", done.old_version, done.new_version);
    resumed(client, &done.operation_id).await?;
    Ok(done.new_version)
}

async fn resumed(client: &Client, operation_id: &str) -> Result<()> {
    let resumed = client.resume_rotation(operation_id); // and the same generator, value or `make` as before
    client.rotate_with("openbao+kv2://secret/app/api#token", &resumed).await?;
    Ok(())
}

async fn examples(server: AnyServer) {
    let (client, other) = (server.root(), server.root());
    client.write("openbao+kv2://secret/app/api#token", "old-value").await.unwrap();
    another_process(&client, &other, "openbao+kv2://secret/app/api#token").await.unwrap();
    assert_eq!(recorded(&client, |id| assert!(!id.is_empty())).await.unwrap(), 3);
    assert_eq!(other.read("openbao+kv2://secret/app/api#token").await.unwrap().version(), 3);
}

on_each! { AnyServer::all() =>
    examples: documented_examples_rotate_and_read_new_version
}
