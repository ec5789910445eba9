//! A program that uses core from the text of a URI to a secret, over a host in memory.
//!
//! `tests/run wasm-core` builds it for wasm32-unknown-unknown and looks at what the module imports:
//! core must ask its surroundings for nothing. It also runs it natively, so that what is linked is
//! known to work.

use baokit_core_testing::{answering, run, server};

const URI: &str = "openbao+kv2://secret/app/api#token";

fn main() {
    run(async {
        let client = server();
        client.write(URI, "of 20 bytes with all").await?;
        let token = client.read(URI).await?;
        println!("{URI}: {} bytes", token.expose_str()?.len());
        // Links the verification of snapshots.
        answering("").sys().raft().snapshot(Vec::new()).await?;
        Ok(())
    });
}
