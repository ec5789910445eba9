//! Transit on real servers: single calls, options, and batches with bad items.

use baokit::sys::MountConfig;
use baokit::{Client, Code, Plaintext};
use serde_json::{Value, json};

use crate::support::{AnyServer, CANARY, assert_error, code};

const KEY: &str = "openbao+transit://team/transit/key";

/// Returns a client for a new key with these parameters.
async fn with_key(server: &AnyServer, parameters: Value) -> Client {
    let client = server.builder("root").allowed_mounts(["openbao+transit:team/transit"]).build().unwrap();
    client.sys().disable_mount("team/transit").await.unwrap();
    client.sys().enable_mount("team/transit", &MountConfig::new("transit")).await.unwrap();
    client.request("POST", "team/transit/keys/key", Some(parameters.into())).await.unwrap();
    client
}

fn bytes(result: &baokit::Result<Plaintext>) -> Result<&[u8], Code> {
    result.as_ref().map(Plaintext::expose).map_err(baokit::Error::code)
}

#[tokio::test]
async fn transit_round_trips_bytes_and_reports_each_bad_item() {
    for server in AnyServer::real() {
        encrypts_and_rewraps(&with_key(&server, json!({})).await).await;
        applies_context_and_associated_data(&with_key(&server, json!({"derived": true})).await).await;
        signs_and_verifies(&with_key(&server, json!({"type": "rsa-2048"})).await).await;
    }
}

async fn encrypts_and_rewraps(client: &Client) {
    let key = client.transit(KEY).unwrap();
    for plaintext in [&b""[..], &[0, 255, 10], CANARY.as_bytes()] {
        let decrypted = key.decrypt(&key.encrypt(plaintext).await.unwrap()).await.unwrap();
        assert_eq!((decrypted.expose(), format!("{decrypted:?}").as_str()), (plaintext, "Plaintext([redacted])"));
    }
    assert_error(key.decrypt("vault:v1:canary").await, Code::RequestRejected, &["decrypt/key"]);

    // More items than one request may have, starting with an empty one.
    let plaintexts: Vec<_> = (0..1200).map(|length| vec![b'x'; length % 50]).collect();
    let mut old: Vec<_> = key.encrypt_batch(&plaintexts).await.unwrap().into_iter().map(Result::unwrap).collect();
    old[7] = "vault:v1:canary".to_owned();
    client.request("POST", "team/transit/keys/key/rotate", None).await.unwrap();
    assert!(key.rewrap(&old[1]).await.unwrap().starts_with("vault:v2:"));
    let rewrapped = key.rewrap_batch(&old[..10]).await.unwrap();
    let is_new = |result: &baokit::Result<String>| result.as_ref().is_ok_and(|text| text.starts_with("vault:v2:"));
    assert_eq!(rewrapped.iter().filter(|result| is_new(result)).count(), 9, "{rewrapped:?}");
    let decrypted = key.decrypt_batch(&old).await.unwrap();
    for (index, (result, plaintext)) in decrypted.iter().zip(&plaintexts).enumerate() {
        assert_eq!(bytes(result), if index == 7 { Err(Code::RequestRejected) } else { Ok(&plaintext[..]) }, "{index}");
    }
    assert_eq!(decrypted.len(), plaintexts.len());
    assert_error(decrypted[7].clone(), Code::RequestRejected, &["item 7"]);
    assert_eq!(decrypted[7].as_ref().unwrap_err().server_messages().expose().as_array().unwrap().len(), 1);

    let all_bad = key.decrypt_batch(&["nonsense", "vault:v9:AAAA"]).await.unwrap();
    assert_eq!(all_bad.iter().map(bytes).collect::<Vec<_>>(), [Err(Code::RequestRejected); 2]);
    assert_eq!(code(client.transit(format!("{KEY}-missing")).unwrap().decrypt_batch(&old[..2]).await), Code::NotFound);
}

async fn applies_context_and_associated_data(client: &Client) {
    let key = |context: &[u8], data: &[u8]| client.transit(KEY).unwrap().context(context).associated_data(data);
    let ciphertext = key(b"tenant", b"row 1").encrypt_batch(&[CANARY]).await.unwrap().remove(0).unwrap();
    assert_eq!(bytes(&key(b"tenant", b"row 1").decrypt(&ciphertext).await), Ok(CANARY.as_bytes()));
    assert_eq!(code(key(b"other", b"row 1").decrypt(&ciphertext).await), Code::RequestRejected);
    assert_eq!(code(key(b"tenant", b"row 2").decrypt(&ciphertext).await), Code::RequestRejected);
    assert_error(key(b"tenant", b"row 1").rewrap(&ciphertext).await, Code::InvalidValue, &["associated_data"]);
}

async fn signs_and_verifies(client: &Client) {
    let key = client.transit(KEY).unwrap().hash_algorithm("sha2-512").signature_algorithm("pkcs1v15");
    let signature = key.sign(b"one").await.unwrap();
    assert!(key.verify(b"one", &signature).await.unwrap() && !key.verify(b"two", &signature).await.unwrap());
    assert!(!client.transit(KEY).unwrap().verify(b"one", &signature).await.unwrap(), "other algorithms");
    // PKCS #1 v1.5 is deterministic.
    assert_eq!(key.sign_batch(&["one", "two"]).await.unwrap()[0].as_ref().unwrap(), &signature);
    let results = key.verify_batch(&[("one", &*signature), ("two", &signature), ("one", "nonsense")]).await.unwrap();
    let results: Vec<_> = results.into_iter().map(|result| result.map_err(|error| error.code())).collect();
    assert_eq!(results, [Ok(true), Ok(false), Err(Code::RequestRejected)]);
}

/// Asserts that the first attempt was rejected.
#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: baokit::Result<T>, cause: &str) {
    assert_error(result, Code::RequestRejected, &[cause, "1 attempt"]);
}

fn codes<T>(results: baokit::Result<Vec<baokit::Result<T>>>) -> Vec<Option<Code>> {
    results.unwrap().into_iter().map(|result| result.err().map(|error| error.code())).collect()
}

#[tokio::test]
async fn input_errors_with_status_500_are_final_and_per_item() {
    const BAD: Option<Code> = Some(Code::RequestRejected);
    for server in AnyServer::real() {
        let client = with_key(&server, json!({"type": "rsa-2048"})).await;
        let key = || client.transit(KEY).unwrap();
        let (good, damaged, long) = (key().encrypt(b"text").await.unwrap(), "vault:v1:AAAA", [0; 400]);
        assert_rejected(key().decrypt(damaged).await, "RSA decrypt");
        assert_rejected(key().rewrap(damaged).await, "RSA decrypt");
        assert_rejected(key().encrypt(&long).await, "too long");
        assert_rejected(key().signature_algorithm("pkcs").sign(b"text").await, "signature_algorithm");

        let items: Vec<_> = (0..101).map(|index| if index == 37 { damaged } else { &good }).collect();
        let expected: Vec<_> = (0..101).map(|index| BAD.filter(|_| index == 37)).collect();
        assert_eq!(codes(key().decrypt_batch(&items).await), expected);
        assert_eq!(codes(key().rewrap_batch(&items).await), expected);
        assert_eq!(codes(key().decrypt_batch(&[damaged; 2]).await), [BAD; 2]);
        assert_eq!(codes(key().encrypt_batch(&[long]).await), [BAD]);

        let client = with_key(&server, json!({"type": "ed25519", "derived": true})).await;
        assert_rejected(client.transit(KEY).unwrap().sign(b"text").await, "needs a context");
        let client = with_key(&server, json!({})).await;
        assert_rejected(client.transit(KEY).unwrap().sign(b"text").await, "sign/key");
    }
}

#[tokio::test]
async fn data_keys_hmacs_and_contexts_per_item() {
    for server in AnyServer::real() {
        let client = with_key(&server, json!({"derived": true})).await;
        let key = || client.transit(KEY).unwrap();

        let bound = key().context(b"tenant").associated_data(b"file");
        let data_key = bound.data_key().await.unwrap();
        assert_eq!(bytes(&bound.decrypt(&data_key.ciphertext).await), Ok(data_key.plaintext.expose()));
        assert_eq!(data_key.plaintext.expose().len(), 32);
        let wrapped = key().context(b"tenant").bits(512).wrapped_data_key().await.unwrap();
        assert_eq!(key().context(b"tenant").decrypt(&wrapped).await.unwrap().expose().len(), 64);

        let sha512 = key().hash_algorithm("sha2-512");
        let hmac = sha512.hmac(b"one").await.unwrap();
        assert!(sha512.verify_hmac(b"one", &hmac).await.unwrap() && !key().verify_hmac(b"one", &hmac).await.unwrap());
        assert_eq!(sha512.hmac_batch(&["one"]).await.unwrap()[0].as_ref().unwrap(), &hmac);
        let results = sha512.verify_hmac_batch(&[("one", &*hmac), ("two", &hmac), ("one", "nonsense")]).await.unwrap();
        assert_eq!(results.into_iter().map(Result::ok).collect::<Vec<_>>(), [Some(true), Some(false), None]);
        assert_error(key().context(b"tenant").hmac(b"one").await, Code::InvalidValue, &["context"]);

        let encrypted = key().contexts(&["a", "b", ""]).encrypt_batch(&["one", "two", "three"]).await.unwrap();
        assert_eq!(code(encrypted[2].clone()), Code::RequestRejected, "an empty context");
        let second = encrypted[1].as_ref().unwrap();
        let decrypted = key().contexts(&["a", "b"]).decrypt_batch(&[second, second]).await.unwrap();
        assert_eq!(decrypted.iter().map(bytes).collect::<Vec<_>>(), [Err(Code::RequestRejected), Ok(&b"two"[..])]);
        assert_error(key().contexts(&["a"]).decrypt_batch(&[second, second]).await, Code::InvalidValue, &["2 items"]);
        assert_error(key().contexts(&["b"]).decrypt(second).await, Code::InvalidValue, &["contexts"]);
    }
}
