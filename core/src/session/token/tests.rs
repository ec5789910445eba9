//! What a log-in or renewal that ends late or without an answer does to the token.

use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn grant(name: &str, seconds: u64) -> LeasedProof {
    let proof = Proof::Token(Arc::new(name.to_owned().into()));
    LeasedProof { proof, lease_duration: seconds, whole_lease: seconds, renewable: true, num_uses: None }
}

/// Tokens of an AppRole that logged in at 0 for 300 s, with a threshold of 60 s.
fn logged_in() -> Tokens {
    let credential = Credential::app_role("role", "secret").unwrap();
    let mut tokens = Tokens::new(Some(credential), 60 * SECOND);
    let Ok(Need::Get(requester, ..)) = tokens.token_for_request(Duration::ZERO, Rules::default()) else {
        panic!("a log-in")
    };
    tokens.obtained(&requester, grant("one", 300), Duration::ZERO);
    tokens
}

/// What there is to do at this moment: the purpose of a request, or none.
fn purpose(tokens: &mut Tokens, seconds: u32) -> Option<Purpose> {
    match tokens.token_for_request(SECOND * seconds, Rules::default()).unwrap() {
        Need::Get(_, _, purpose, _) => Some(purpose),
        Need::Use(..) | Need::Wait(..) => None,
    }
}

/// Begins a renewal and ends it so.
fn renew(tokens: &mut Tokens, seconds: u32, renewed: Renewed) {
    let Ok(Need::Get(requester, _, Purpose::Renewal, Some((_, generation)))) =
        tokens.token_for_request(SECOND * seconds, Rules::default())
    else {
        panic!("a renewal")
    };
    tokens.renewed(&requester, generation, renewed, SECOND * seconds);
}

#[test]
fn a_renewal_counts_from_when_it_was_asked_for() {
    let mut tokens = logged_in();
    renew(&mut tokens, 240, Renewed::Lease(grant("one", 300), 238 * SECOND));
    assert_eq!((purpose(&mut tokens, 238 + 239), purpose(&mut tokens, 238 + 240)), (None, Some(Purpose::Renewal)));
}

#[test]
fn a_renewal_without_an_answer_is_tried_again_in_a_quarter_of_what_is_left() {
    for (at, next) in [(250, 255), (269, 270)] {
        let mut tokens = logged_in();
        renew(&mut tokens, at, Renewed::NoAnswer);
        assert_eq!((purpose(&mut tokens, next - 1), purpose(&mut tokens, next).is_some()), (None, true));
    }
}

#[test]
fn a_renewal_that_ends_late_changes_no_token_that_came_since() {
    let mut tokens = logged_in();
    let Ok(Need::Get(requester, _, _, Some((_, generation)))) =
        tokens.token_for_request(240 * SECOND, Rules::default())
    else {
        panic!("a renewal")
    };
    assert!(tokens.evict(generation, Rules::default()));
    let Ok(Need::Wait(waiter, _)) = tokens.token_for_request(241 * SECOND, Rules::default()) else {
        panic!("it is waited for")
    };
    tokens.renewed(&requester, generation, Renewed::Lease(grant("one", 3000), 240 * SECOND), 242 * SECOND);
    assert!(waiter.answer(SECOND).is_none());
    assert_eq!(purpose(&mut tokens, 242), Some(Purpose::LogIn), "the one that was renewed is dead");
}
