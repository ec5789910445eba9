//! Fuzzes DPoP proofs: raw strings, mutations of valid proofs, and arbitrary signed content.

use std::cell::OnceCell;

use baokit_service::bearer::{Bearer, Presented, UsedProof};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::Verdict;
use crate::jwt::{halves, text};
use crate::keys::{Key, hash};
use crate::world::{ISSUER, START, World, poll_once, settings};

const PATH: &str = "/api/secrets/value";
const ADDRESS: &str = "https://secrets.example/api/secrets/value";

/// A key-bound token and valid proofs for it.
struct Fixture {
    world: World,
    bearer: Bearer,
    authorization: String,
    ath: String,
    holder: Key,
    unknown_key: Key,
    proofs: Vec<String>,
}

thread_local!(static FIXTURE: OnceCell<Fixture> = const { OnceCell::new() });

fn fixture() -> Fixture {
    let (issuer, holder) = (Key::ed(1), Key::ed(3));
    let set = json!({"keys": [issuer.jwk_with(json!({"kid": "ed"}))]}).to_string();
    let claims = json!({
        "iss": ISSUER, "sub": "alice", "aud": "crud.secrets", "exp": START + 3600, "cnf": {"jkt": holder.thumbprint()},
    });
    let token = issuer.token("ed", &claims);
    let ath = hash(token.as_bytes());
    let header = json!({"typ": "dpop+jwt", "alg": "EdDSA", "jwk": holder.jwk()});
    let claims = |jti| json!({"jti": jti, "htm": "GET", "htu": ADDRESS, "iat": START, "ath": ath});
    let proofs = ["p1", "p2"].map(|jti| holder.sign(&header, &claims(jti))).to_vec();
    let fixture = Fixture {
        world: World::new(move |_, _| crate::world::json(200, set.as_bytes())),
        bearer: Bearer::new(&settings(&[
            ("OIDC_ISSUER", ISSUER),
            ("AUTH_JWKS_URL", "https://issuer.example/keys"),
            ("TENANT_SALT", "the salt of the fuzzer"),
            ("SECRETS_PUBLIC_URL", "https://secrets.example"),
        ])),
        authorization: format!("DPoP {token}"),
        ath,
        holder,
        unknown_key: Key::ed(4),
        proofs,
    };
    for proof in &fixture.proofs {
        assert!(fixture.accepts(proof).is_some(), "rejected a valid proof");
    }
    fixture
}

impl Fixture {
    fn accepts(&self, proof: &str) -> Option<UsedProof> {
        let (authorization, proofs) = ([self.authorization.as_str()], [proof]);
        let mut presented = Presented::new("GET", PATH);
        presented.authorization = &authorization;
        presented.dpop = &proofs;
        match poll_once(self.bearer.authenticate(&self.world, &presented)) {
            Ok(authenticated) => Some(authenticated.proof.expect("a bound token requires a proof")),
            Err(error) => {
                assert!(!error.to_string().chars().any(char::is_control), "a control character in an error");
                None
            }
        }
    }
}

/// Runs one input in the format of [`jwt`](crate::jwt), with proofs instead of tokens. In signed content, `@jwk`
/// expands to the signing key, `@holder` to the key that the token is bound to, and `@ath` to the token's hash.
pub fn run(data: &[u8]) -> Verdict {
    let Some((mode, data)) = data.split_first() else { return Verdict::Reject };
    FIXTURE.with(|cell| {
        let fixture = cell.get_or_init(fixture);
        match mode % 4 {
            2 | 3 => signed(fixture, data, mode % 4 == 2),
            change => match text(data, change == 1, &fixture.proofs) {
                None => Verdict::Reject,
                Some(text) => {
                    if fixture.accepts(&text).is_some() {
                        let sent = text.trim_matches([' ', '\t']);
                        assert!(fixture.proofs.iter().any(|proof| proof == sent), "accepted a forged proof");
                    }
                    Verdict::Keep
                }
            },
        }
    })
}

fn signed(fixture: &Fixture, data: &[u8], by_holder: bool) -> Verdict {
    let Some((header, payload)) = halves(data) else { return Verdict::Reject };
    let key = if by_holder { &fixture.holder } else { &fixture.unknown_key };
    let filled = |text: &str| {
        let text = text.replace("@jwk", &key.jwk().to_string()).replace("@holder", &fixture.holder.jwk().to_string());
        text.replace("@ath", &fixture.ath)
    };
    let (header, payload) = (filled(header), filled(payload));
    let Some(used) = fixture.accepts(&key.sign_raw(&header, &payload)) else { return Verdict::Keep };
    assert!(by_holder, "accepted a proof signed with the wrong key");
    assert_eq!(used.jkt, fixture.holder.thumbprint());
    let header: Value = serde_json::from_str(&header).expect("the header is JSON");
    assert!(header["typ"].as_str().is_some_and(|kind| kind.eq_ignore_ascii_case("dpop+jwt")));
    assert!(header["jwk"].get("d").is_none(), "accepted a JWK with a private key");
    let claims: Value = serde_json::from_str(&payload).expect("the payload is JSON");
    assert_eq!((&claims["htm"], &claims["ath"]), (&json!("GET"), &json!(fixture.ath)));
    assert_eq!(claims["jti"], used.jti.as_str());
    let issued = claims["iat"].as_f64().expect("iat is a number");
    assert!((issued - START as f64).abs() < 61.0, "iat is outside the allowed window");
    let htu = claims["htu"].as_str().expect("htu is a string");
    // The query and fragment are ignored (RFC 9449, section 4.3).
    let htu = htu.split(['?', '#']).next().unwrap_or_default();
    // Check for illegal characters before parsing, because the WHATWG URL parser tolerates them.
    assert!(
        !htu.contains(|c: char| c.is_whitespace() || c.is_control() || c == '\\'),
        "htu contains illegal characters"
    );
    let address = url::Url::parse(htu).expect("htu is a URL");
    assert_eq!((address.scheme(), address.host_str()), ("https", Some("secrets.example")));
    assert_eq!(address.port_or_known_default(), Some(443));
    // An escaped letter equals the letter (RFC 3986, section 6.2.2.2), but an escaped slash is not a separator.
    assert!(!address.path().to_ascii_lowercase().contains("%2f"), "htu contains an escaped slash");
    assert_eq!(percent_decode_str(address.path()).decode_utf8().as_deref(), Ok(PATH));
    Verdict::Keep
}
