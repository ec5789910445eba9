//! Frozen samples of the entries in `used/` and `tokens/`.
//!
//! If a path or a field changed, a proof or token that was used before an upgrade could be used again after it.

use super::*;
use crate::support::lookup;

/// The entry of a use at the start of virtual time, which is remembered for five minutes.
const ENTRY: &str = r#"{"kind": "used", "until_ms": 1767225900000, "writer": "5f0c3a9be17d48266b1e90d7c4a2f835"}"#;

/// Checks that `present` writes [`ENTRY`] at exactly `paths`, and that a stored one at any of them fails it with `code`.
fn assert_format(paths: &[String], code: Code, present: impl Fn(&Bao) -> Result<()>) {
    let entry: Value = serde_json::from_str(ENTRY).unwrap();

    let bao = Bao::new();
    present(&bao).unwrap();
    assert_eq!([bao.documents("used"), bao.documents("tokens")].concat(), paths);
    for path in paths {
        let mut written = bao.request("GET", &format!("pep/data/{path}"), &Value::Null)["data"]["data"].take();
        // The writer's ID is random.
        assert!(written["writer"].is_string(), "{written}");
        written["writer"] = entry["writer"].clone();
        assert_eq!(written, entry);
    }

    for path in paths {
        let bao = Bao::new();
        bao.request("POST", &format!("pep/data/{path}"), &json!({"data": entry}));
        assert_eq!(present(&bao).unwrap_err().code(), code, "{path}");
    }
}

fn assert_token_format(caller: &Caller, hash: &str) {
    let settings = Settings::from_lookup(lookup(&[("ANTI_REPLAY_TTL_S", "300")])).unwrap();
    let paths = [format!("state/tokens/20453/{hash}"), format!("state/tokens/20454/{hash}")];
    assert_format(&paths, Code::TokenReplayed, |bao| {
        bao.world.run(check_token(&bao.process(), &settings, caller, bao.now()))
    });
}

#[test]
fn used_proof_keeps_its_format() {
    let path = "state/used/2945376/158854b7df52cd33706f6cd6cb7b8bb633ee827a386f6ee77774760b14d9f1af";
    assert_format(&[path.to_owned()], Code::ProofReplayed, |bao| prove(bao, &bao.process(), "jti-1"));
}

#[test]
fn used_token_keeps_its_format() {
    let mut caller = Caller::anonymous();
    caller.issuer = Some("https://issuer.example".to_owned());
    caller.token_jti = Some("jti-1".to_owned());
    caller.token_hash = Some([7; 32]);
    assert_token_format(&caller, "bfcf5eff9fbdc721d81361e1e458c5a0717ebd5b8c64e4401c5ac8e9984e7de1");
}

#[test]
fn used_token_without_jti_keeps_its_format() {
    let mut caller = Caller::anonymous();
    caller.issuer = Some("https://issuer.example".to_owned());
    caller.token_hash = Some([7; 32]);
    assert_token_format(&caller, "c3eba056bd561c839fd22182320ee1f5868a5c3701986f5af7d35899fc0e963a");
}
