//! The error table, from which docs/errors.md is generated: codes are unique and have an HTTP status and advice.

use std::collections::BTreeSet;

use baokit_core::Code;

#[test]
fn codes_are_unique_and_have_advice() {
    let strings: BTreeSet<_> = Code::ALL.iter().map(|code| code.as_str()).collect();
    assert_eq!(strings.len(), Code::ALL.len());
    for code in Code::ALL {
        assert!(code.as_str().bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_'), "{code}");
        assert!((400..600).contains(&code.http_status()), "{code}");
        assert!(code.advice().len() > 10 && !code.advice().ends_with('.'), "{code}");
    }
}
