//! Tests for renewals that finish late or get no response.

use super::*;
use crate::config::Credential;

const SECOND: Duration = Duration::from_secs(1);

fn at(seconds: u32) -> Now {
    Now::ZERO.advanced_to(SECOND * seconds)
}

fn grant(name: &str, seconds: u64) -> LeasedAuth {
    let proof = RequestAuth::Token(Arc::new(name.to_owned().into()));
    LeasedAuth {
        proof,
        lease_duration: seconds,
        initial_lease_duration: seconds,
        renewable: true,
        num_uses: None,
        accessor: None,
    }
}

/// Returns the state after an AppRole login at time 0, with a 300 s lease and a 60 s renewal threshold.
fn logged_in() -> Tokens {
    let credential = Credential::app_role("role", "secret").unwrap();
    let mut tokens = Tokens::new(Login::from(&credential), 60 * SECOND);
    let Ok(TokenAction::Get(requester, ..)) = tokens.token_for_request(at(0), Rules::default()) else {
        panic!("expected a login")
    };
    tokens.complete_login(&requester, grant("one", 300), at(0), Duration::ZERO, Jitter::default());
    tokens
}

/// Returns the purpose of the token request that is due at `seconds`, if any.
fn purpose(tokens: &mut Tokens, seconds: u32) -> Option<LoginPurpose> {
    match tokens.token_for_request(at(seconds), Rules::default()).unwrap() {
        TokenAction::Get(_, _, purpose, _) => Some(purpose),
        TokenAction::Use(..) | TokenAction::Trial(..) | TokenAction::Wait(..) => None,
    }
}

/// Starts a renewal and completes it with `outcome`.
fn renew(tokens: &mut Tokens, seconds: u32, outcome: RenewalOutcome) {
    let Ok(TokenAction::Get(requester, _, LoginPurpose::Renewal, Some((_, generation)))) =
        tokens.token_for_request(at(seconds), Rules::default())
    else {
        panic!("expected a renewal")
    };
    tokens.complete_renewal(&requester, generation, outcome, at(seconds), Jitter::default());
}

#[test]
fn renewed_lease_starts_at_request_time() {
    let mut tokens = logged_in();
    renew(&mut tokens, 240, RenewalOutcome::Lease(grant("one", 300), at(238)));
    assert_eq!((purpose(&mut tokens, 238 + 239), purpose(&mut tokens, 238 + 240)), (None, Some(LoginPurpose::Renewal)));
}

#[test]
fn timed_out_renewal_is_retried_after_quarter_of_remaining_lease() {
    for (at, next) in [(250, 255), (269, 270)] {
        let mut tokens = logged_in();
        renew(&mut tokens, at, RenewalOutcome::NoResponse);
        assert_eq!((purpose(&mut tokens, next - 1), purpose(&mut tokens, next).is_some()), (None, true));
    }
}

#[test]
fn late_renewal_does_not_restore_evicted_token() {
    let mut tokens = logged_in();
    let Ok(TokenAction::Get(requester, _, _, Some((_, generation)))) =
        tokens.token_for_request(at(240), Rules::default())
    else {
        panic!("expected a renewal")
    };
    assert!(tokens.evict(generation, 240 * SECOND, Rules::default()));
    let Ok(TokenAction::Wait(waiter, _)) = tokens.token_for_request(at(241), Rules::default()) else {
        panic!("expected to wait for the renewal")
    };
    tokens.complete_renewal(
        &requester,
        generation,
        RenewalOutcome::Lease(grant("one", 3000), at(240)),
        at(242),
        Jitter::default(),
    );
    assert!(waiter.result(SECOND).is_none());
    assert_eq!(purpose(&mut tokens, 242), Some(LoginPurpose::Login), "the renewed token was evicted");
}
