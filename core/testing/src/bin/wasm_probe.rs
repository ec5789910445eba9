//! A binary that exercises the core from URI parsing to reading a secret, on an in-memory host.
//!
//! `tests/run wasm-core` builds it for wasm32-unknown-unknown and checks the module's imports: the core must not need
//! anything from its environment. It also runs it natively, to confirm that the linked code works.

use baokit_core_testing::{client_returning, run, server};

const URI: &str = "openbao+kv2://secret/app/api#token";

fn main() {
    run(async {
        let client = server();
        client.write(URI, "of 20 bytes with all").await?;
        let token = client.read(URI).await?;
        println!("{URI}: {} bytes", token.expose_str()?.len());
        // Pulls in the snapshot verification code.
        client_returning("").sys().raft().snapshot(Vec::new()).await?;
        Ok(())
    });
}
