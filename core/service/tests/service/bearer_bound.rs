//! Validation of sender-constrained tokens: DPoP proofs (RFC 9449) and client certificates (RFC 8705).

use crate::bearer::world;
use crate::support::keys;

use std::time::Duration;

use baokit_service::bearer::{Authenticated, Bearer, Presented, certificate};
use baokit_service::caller::SenderKey;
use baokit_service::{Code, Result};
use base64ct::{Base64, Encoding};
use keys::{Key, hash, with, without};
use serde_json::{Value, json};
use world::{START, World, claims, rejection, settings};

const PUBLIC: (&str, &str) = ("SECRETS_PUBLIC_URL", "https://api.example/crud");

fn world() -> World {
    World::new([Key::ec(1).jwk_with(json!({"kid": "k1"}))])
}

fn service() -> Bearer {
    Bearer::new(&settings(&[PUBLIC]))
}

/// Issues a token bound to `key`.
fn bound_to(key: &Key) -> String {
    Key::ec(1).token("k1", &with(claims(), json!({"cnf": {"jkt": key.thumbprint()}})))
}

fn proof_header(key: &Key) -> Value {
    json!({"typ": "dpop+jwt", "alg": key.alg(), "jwk": key.jwk()})
}

fn proof_claims(token: &str) -> Value {
    json!({
        "jti": "p1", "htm": "GET", "htu": "https://api.example/crud/api/secrets/value", "iat": START,
        "ath": hash(token.as_bytes()),
    })
}

/// Authenticates a request with the given headers and client certificate.
fn present(
    bearer: &Bearer,
    authorization: &str,
    proofs: &[&str],
    certificate: Option<&SenderKey>,
) -> Result<Authenticated> {
    let (world, authorization) = (world(), [authorization]);
    let mut presented = Presented::new("GET", "/api/secrets/value?uri=x");
    (presented.authorization, presented.dpop, presented.certificate) = (&authorization, proofs, certificate);
    world.run(bearer.authenticate(&world.host, &presented))
}

fn authenticate(bearer: &Bearer, token: &str, proofs: &[&str]) -> Result<Authenticated> {
    present(bearer, &format!("DPoP {token}"), proofs, None)
}

#[test]
fn bound_token_with_valid_proof_is_accepted() {
    for key in [Key::ec(7), Key::ed(7), Key::rsa()] {
        let token = bound_to(&key);
        let proof = key.sign(&proof_header(&key), &proof_claims(&token));
        let authenticated = authenticate(&service(), &token, &[&proof]).unwrap();
        let used = authenticated.proof.unwrap();
        assert_eq!((used.jkt.as_str(), used.jti.as_str()), (key.thumbprint().as_str(), "p1"));
        assert_eq!(used.until, Duration::from_secs(START + 60));
        assert_eq!(authenticated.caller.sender_key, Some(SenderKey::Jkt(key.thumbprint())));
    }
}

#[test]
fn invalid_proofs_are_rejected() {
    let key = Key::ec(7);
    let token = bound_to(&key);
    let header = |members: Value| key.sign(&with(proof_header(&key), members), &proof_claims(&token));
    let claim = |members: Value| key.sign(&proof_header(&key), &with(proof_claims(&token), members));
    let lacks = |name: &str| key.sign(&proof_header(&key), &without(proof_claims(&token), name));
    let good = claim(json!({}));
    let (input, signature) = good.rsplit_once('.').unwrap();
    let none = header(json!({"alg": "none"}));
    let private = with(key.jwk(), json!({"d": "AAAA"}));
    let symmetric = json!({"kty": "oct", "k": "AAAA"});
    let weak = json!({"kty": "RSA", "n": keys::encode(&[&[0x80; 127][..], &[1]].concat()), "e": "AQAB"});
    let at = |iat: u64| claim(json!({"iat": iat}));
    let url = |htu: &str| claim(json!({"htu": htu}));
    let cases = [
        (header(json!({"typ": "JWT"})), "typ"),
        (key.sign(&without(proof_header(&key), "typ"), &proof_claims(&token)), "typ"),
        (none, "none"),
        (header(json!({"alg": "HS256"})), "shared secret"),
        (header(json!({"alg": "RS256"})), "signature"),
        (key.sign(&without(proof_header(&key), "jwk"), &proof_claims(&token)), "jwk"),
        (header(json!({"jwk": "x"})), "jwk"),
        (header(json!({"jwk": private})), "private"),
        (header(json!({"jwk": symmetric})), "jwk"),
        (header(json!({"jwk": weak, "alg": "RS256"})), "2048"),
        (header(json!({"jwk": Key::ec(8).jwk()})), "signature"),
        (header(json!({"jku": "https://evil.example"})), "jku"),
        (header(json!({"crit": ["x"]})), "crit"),
        (format!("{input}.{}", &signature[..80]), "signature"),
        (format!("{good}."), "parts"),
        (format!("{good}, {good}"), "parts"),
        (format!("{good}="), "base64url"),
        (String::new(), "JWT"),
        ("x".repeat(8 * 1024 + 1), "8 KiB"),
        (claim(json!({"htm": "POST"})), "htm"),
        (claim(json!({"htm": "get"})), "htm"),
        (lacks("htm"), "htm"),
        (lacks("htu"), "htu"),
        (url("https://api.example/crud/api/secrets"), "htu"),
        (url("http://api.example/crud/api/secrets/value"), "htu"),
        (url("https://evil.example/crud/api/secrets/value"), "htu"),
        (url("https://api.example/api/secrets/value"), "htu"),
        (url("https://api.example:444/crud/api/secrets/value"), "htu"),
        (url("/crud/api/secrets/value"), "htu"),
        (claim(json!({"ath": hash(b"another")})), "ath"),
        (lacks("ath"), "ath"),
        (at(START - 60), "iat"),
        (at(START + 61), "iat"),
        (claim(json!({"iat": "1"})), "iat"),
        (lacks("iat"), "iat"),
        (claim(json!({"jti": ""})), "jti"),
        (claim(json!({"jti": "x".repeat(257)})), "jti"),
        (claim(json!({"jti": 1})), "jti"),
        (lacks("jti"), "jti"),
        (key.sign_raw(&proof_header(&key).to_string(), r#"{"jti":"a","jti":"b"}"#), "twice"),
    ];
    for (proof, reason) in &cases {
        let (code, text) = rejection(authenticate(&service(), &token, &[proof]));
        assert_eq!(code, Code::ProofInvalid, "{text}");
        assert!(text.contains(reason), "{text} does not contain {reason}");
    }
    for good in [
        at(START - 59),
        at(START + 60),
        url("HTTPS://API.example:443/crud/api/secrets/valu%65?uri=y#z"),
        header(json!({"typ": "DPoP+JWT"})),
    ] {
        assert!(authenticate(&service(), &token, &[&good]).is_ok());
    }

    for proofs in [&[][..], &[good.as_str(), good.as_str()]] {
        assert_eq!(rejection(authenticate(&service(), &token, proofs)).0, Code::ProofInvalid);
    }
    // Without a public URL, `htu` can't be checked: the `Host` header is not trusted.
    let (code, text) = rejection(authenticate(&Bearer::new(&settings(&[])), &token, &[&good]));
    assert!(code == Code::ProofInvalid && text.contains("SECRETS_PUBLIC_URL is not set"), "{text}");
}

#[test]
fn authorization_scheme_must_match_token_binding() {
    let key = Key::ec(7);
    let token = bound_to(&key);
    let proof = key.sign(&proof_header(&key), &proof_claims(&token));
    // A bound token sent as a bearer token, with or without a proof.
    let header = format!("Bearer {token}");
    for proofs in [&[][..], &[proof.as_str()]] {
        assert_eq!(rejection(present(&service(), &header, proofs, None)).0, Code::ProofInvalid);
    }
    // An unbound token sent with the DPoP scheme.
    let plain = Key::ec(1).token("k1", &claims());
    let proof = key.sign(&proof_header(&key), &proof_claims(&plain));
    let (code, text) = rejection(authenticate(&service(), &plain, &[&proof]));
    assert!(code == Code::TokenInvalid && text.contains("cnf.jkt"), "{text}");
    // A valid proof signed with a different key.
    let other = Key::ec(8);
    let proof = other.sign(&proof_header(&other), &proof_claims(&token));
    assert_eq!(rejection(authenticate(&service(), &token, &[&proof])).0, Code::SenderKeyMismatch);
}

/// Returns a minimal DER sequence that is accepted as a certificate. `number` makes it unique.
fn der(number: u8) -> Vec<u8> {
    vec![0x30, 3, 2, 1, number]
}

fn bound_to_certificate(number: u8) -> String {
    Key::ec(1).token("k1", &with(claims(), json!({"cnf": {"x5t#S256": hash(&der(number))}})))
}

#[test]
fn certificate_must_match_token_binding() {
    let authenticate = |token: &str, certificate: Option<&SenderKey>| {
        present(&service(), &format!("Bearer {token}"), &[], certificate)
    };
    let settings = settings(&[]);
    let of = |number| certificate::of_request(&settings, Some(&der(number)), None, &[]).unwrap();
    let token = bound_to_certificate(1);
    assert_eq!(authenticate(&token, of(1).as_ref()).unwrap().caller.sender_key, of(1));
    let wrong = SenderKey::Jkt(hash(&der(1)));
    for certificate in [None, of(2).as_ref(), Some(&wrong)] {
        assert_eq!(rejection(authenticate(&token, certificate)).0, Code::SenderKeyMismatch);
    }
    // The certificate is ignored if the token isn't bound to one.
    assert_eq!(authenticate(&Key::ec(1).token("k1", &claims()), of(1).as_ref()).unwrap().caller.sender_key, None);

    // A token bound to both a key and a certificate requires both.
    let key = Key::ec(7);
    let both = json!({"cnf": {"jkt": key.thumbprint(), "x5t#S256": hash(&der(1))}});
    let token = Key::ec(1).token("k1", &with(claims(), both));
    let proof = key.sign(&proof_header(&key), &proof_claims(&token));
    assert_eq!(rejection(self::authenticate(&service(), &token, &[&proof])).0, Code::SenderKeyMismatch);
    assert_eq!(rejection(authenticate(&token, of(1).as_ref())).0, Code::ProofInvalid);
}

#[test]
fn auth_mode_determines_required_binding() {
    let key = Key::ec(7);
    let certificate = SenderKey::CertificateThumbprint(hash(&der(1)));
    for (mode, plain, dpop, mtls) in [
        ("bearer", true, true, true),
        ("dpop", false, true, false),
        ("mtls", false, false, true),
        ("bound", false, true, true),
    ] {
        let bearer = Bearer::new(&settings(&[PUBLIC, ("INBOUND_AUTH_MODE", mode)]));
        let token = bound_to(&key);
        let proof = key.sign(&proof_header(&key), &proof_claims(&token));
        assert_eq!(authenticate(&bearer, &token, &[&proof]).is_ok(), dpop, "{mode}");
        for (token, fits) in [(Key::ec(1).token("k1", &claims()), plain), (bound_to_certificate(1), mtls)] {
            let result = present(&bearer, &format!("Bearer {token}"), &[], Some(&certificate));
            assert_eq!(result.is_ok(), fits, "{mode}");
            assert!(result.err().is_none_or(|error| error.to_string().contains("INBOUND_AUTH_MODE")));
        }
    }
}

/// The example certificate from RFC 8705, appendix A.
const CERTIFICATE: &str = "MIIBBjCBrAIBAjAKBggqhkjOPQQDAjAPMQ0wCwYDVQQDDARtdGxzMB4XDTE4MTAx\n\
    ODEyMzcwOVoXDTIyMDUwMjEyMzcwOVowDzENMAsGA1UEAwwEbXRsczBZMBMGByqG\n\
    SM49AgEGCCqGSM49AwEHA0IABNcnyxwqV6hY8QnhxxzFQ03C7HKW9OylMbnQZjjJ\n\
    /Au08/coZwxS7LfA4vOLS9WuneIXhbGGWvsDSb0tH6IxLm8wCgYIKoZIzj0EAwID\n\
    SQAwRgIhAP0RC1E+vwJD/D1AGHGzuri+hlV/PpQEKTWUVeORWz83AiEA5x2eXZOV\n\
    bUlJSGQgjwD5vaUaKlLR50Q2DmFfQj1L+SY=";
const THUMBPRINT: &str = "A4DtL2JmUMhAsvJj5tKyn64SqzmuXbMrJa0n761y5v0";

#[test]
fn rfc_8705_certificate_is_parsed_in_every_header_format() {
    let settings = settings(&[("FORWARDED_CLIENT_CERT_HEADER", "Client-Cert"), ("TRUSTED_PROXY_CIDRS", "10.0.0.0/8")]);
    let peer = "10.1.2.3".parse().ok();
    let expected = Ok(Some(THUMBPRINT.to_owned()));
    let read = |header: &str| {
        let key = certificate::of_request(&settings, None, peer, &[header]);
        key.map(|key| key.map(|key| key.thumbprint().to_owned())).map_err(|error| error.code())
    };
    let body: String = CERTIFICATE.split_whitespace().collect();
    let pem = format!("-----BEGIN CERTIFICATE-----\n{CERTIFICATE}\n-----END CERTIFICATE-----\n");
    let escaped = |text: &str, keep: &str| -> String {
        let plain = |byte: &u8| byte.is_ascii_alphanumeric() || keep.as_bytes().contains(byte);
        let write = |byte: u8| if plain(&byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") };
        text.bytes().map(write).collect()
    };
    for header in [
        format!(":{body}:"),
        format!("  :{body}:\t"),
        body.clone(),
        format!("{body},{body}"),
        format!("{body},garbage that is the chain's"),
        escaped(&body, ""),
        pem.clone(),
        pem.replace('\n', " "),
        pem.replace('\n', "\n\t"),
        pem.replace('\n', ""),
        escaped(&pem, "-_.~"),
        escaped(&pem, "-_.~+=/"),
        escaped(&format!("{pem}{pem}"), "-"),
    ] {
        assert_eq!(read(&header), expected, "{header}");
    }
    for header in ["", " ", "::", "(null)"] {
        assert_eq!(read(header), Ok(None), "{header:?}");
    }
    let bytes = Base64::decode_vec(&body).unwrap();
    let encode = |bytes: &[u8]| format!(":{}:", Base64::encode_string(bytes));
    for header in [
        format!(":{body}"),
        format!(":{body}:, :{body}:"),
        format!(":{body}:;x=1"),
        format!(":{}:", body.trim_end_matches('=')),
        format!("-----BEGIN CERTIFICATE-----{body}"),
        format!("%zz{body}"),
        format!("{body}%2"),
        format!("Hash=aa;Cert=\"{body}\""),
        format!("{body}Ä"),
        encode(&bytes[..bytes.len() - 1]),
        encode(&[bytes.as_slice(), &[0]].concat()),
        encode(&[0x30]),
        encode(&[0x30, 0x80, 0, 0]),
        encode(&[0x30, 0x84, 0, 0, 0, 0]),
        encode(&[4, 1, 1]),
        "A".repeat(32 * 1024 + 1),
    ] {
        assert_eq!(read(&header), Err(Code::InvalidRequest), "{header}");
    }
    let direct = certificate::of_request(&settings, Some(&bytes), None, &[]).unwrap().unwrap();
    assert_eq!(direct, SenderKey::CertificateThumbprint(THUMBPRINT.to_owned()));
    assert!(certificate::of_request(&settings, Some(b"no DER"), None, &[]).is_err());
}

#[test]
fn envoy_header_must_have_exactly_one_hash() {
    let proxy = [("FORWARDED_CLIENT_CERT_HEADER", "X-Forwarded-Client-Cert"), ("TRUSTED_PROXY_CIDRS", "10.0.0.0/8")];
    let settings = settings(&proxy);
    let read = |header: &str| certificate::of_request(&settings, None, "10.1.2.3".parse().ok(), &[header]);
    let ours = "Hash=0380ed2f626650c840b2f263e6d2b29fae12ab39ae5db32b25ad27efad72e6fd";
    let names = r#"Subject="CN=a\",b,c;";URI=spiffe://mesh/b,c;DNS=b"#;
    for header in [
        ours.to_owned(),
        format!("By=spiffe://mesh/ns/a/sa/secrets;{ours}"),
        format!("By=a;By=b;{ours};Cert=\"-----BEGIN%20CERTIFICATE-----%0A\";{names}"),
        // Header content forwarded from the client is tolerated as long as it contains no hash.
        format!("Subject=\"open,By=a;{ours};{names}"),
        format!(":{CERTIFICATE}:,By=a;{ours}"),
    ] {
        assert_eq!(read(&header).unwrap().unwrap().thumbprint(), THUMBPRINT, "{header}");
    }
    let other = format!("Hash={}", "00".repeat(32));
    for header in [
        // A second hash from the caller or another proxy.
        format!("{other},By=a;{ours}"),
        format!("{other};Subject=\"open,By=a;{ours};{names}"),
        format!("x{other},By=a;{ours}"),
        // A second hash injected through the names in the caller's certificate.
        format!("By=a;{ours};URI=x,By=a;{other}"),
        format!("By=a;{ours};Subject=\"{other}\""),
    ] {
        let (code, text) = rejection(read(&header));
        assert!(code == Code::InvalidRequest && text.contains("several hashes"), "{header}: {text}");
    }
    for header in ["Hash=", "Hash=00", "Hash=xx;By=a", "By=a;URI=b"] {
        assert_eq!(rejection(read(header)).0, Code::InvalidRequest, "{header}");
    }
}

#[test]
fn certificate_header_is_accepted_only_from_trusted_proxy() {
    let settings =
        settings(&[("FORWARDED_CLIENT_CERT_HEADER", "Client-Cert"), ("TRUSTED_PROXY_CIDRS", "10.0.0.0/8, fd00::/8")]);
    let key = |number| Some(SenderKey::CertificateThumbprint(hash(&der(number))));
    let header = format!(":{}:", Base64::encode_string(&der(1)));
    let of = |direct: Option<u8>, peer: &str, headers: &[&str]| {
        let direct = direct.map(der);
        certificate::of_request(&settings, direct.as_deref(), peer.parse().ok(), headers)
    };
    // On a proxied connection, the TLS certificate is the proxy's and is ignored.
    for peer in ["10.1.2.3", "fd00::1", "::ffff:10.1.2.3"] {
        assert_eq!(of(None, peer, &[&header]).unwrap(), key(1), "{peer}");
        assert_eq!(of(Some(2), peer, &[&header]).unwrap(), key(1), "{peer}");
        assert_eq!(of(Some(2), peer, &[]).unwrap(), None, "{peer}");
        assert_eq!(rejection(of(None, peer, &[&header, &header])).0, Code::InvalidRequest);
    }
    // The header is ignored, even if malformed, when the peer is untrusted or has no address.
    for peer in ["192.0.2.1", "11.0.0.1", "::1", "unknown"] {
        for headers in [&[header.as_str()][..], &["nonsense"], &[&header, &header]] {
            assert_eq!(of(None, peer, headers).unwrap(), None, "{peer}");
            assert_eq!(of(Some(2), peer, headers).unwrap(), key(2), "{peer}");
        }
    }
    // Headers are ignored unless a header name is configured.
    let plain = world::settings(&[("TRUSTED_PROXY_CIDRS", "10.0.0.0/8")]);
    assert_eq!(certificate::of_request(&plain, None, "10.1.2.3".parse().ok(), &[&header]).unwrap(), None);
}
