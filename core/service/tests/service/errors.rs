//! The service's error table, from which docs/errors.md is generated.

use baokit_service::Code;

#[test]
fn error_codes_are_unique_and_have_advice() {
    let mut names: Vec<_> = Code::ALL.iter().map(|code| (code.as_str(), code.kind())).collect();
    names.sort_unstable();
    names.dedup();
    assert_eq!(names.len(), Code::ALL.len());
    for code in Code::ALL {
        assert!((400..600).contains(&code.status()) && code.advice().len() > 8, "{code}");
        assert!(!code.advice().contains('|') && !code.advice().ends_with('.'), "{code}");
    }
}
