//! The classification of strings. tests/vectors/resolvers.json covers reading them.

#![allow(clippy::panic)]

use baokit_core::reference::{
    Certainty, Kind, Reference, classify, examine, find_broken, find_broken_placeholder, find_mistake, is_own_setting,
};

const URI: &str = "openbao+kv2://secret/app#key";

#[test]
fn reference_is_recognised_even_if_its_uri_is_invalid() {
    for uri in [URI, "HashiCorp+kv1://old/app", " openbao+kv2://a/b", "openbao+kv2:secret/${A}#key", "openbao+x"] {
        for (prefix, is_optional) in [("", false), ("optional:", true), ("\u{feff}optional:", true)] {
            assert_eq!(classify(&format!("{prefix}{uri}")), Kind::Reference(Reference { uri, is_optional }));
        }
    }
}

#[test]
fn placeholder_is_no_mistake() {
    for text in ["a {{URI}} b", "{{{ optional:URI | json }}}", "{{ name }}{{\n URI }}", "{{ openbao+x }}\nport: 1"] {
        let text = text.replace("URI", URI);
        assert_eq!((classify(&text), find_mistake(&text)), (Kind::Placeholder, None), "{text}");
    }
}

#[test]
fn mistake_has_advice_that_quotes_no_value() {
    for (text, offset, advice) in [
        ("vault+kv2://canary/app", 0, "write openbao+kv2://… instead of vault+kv2://…"),
        ("optional:bao-pki://canary/web", 0, "openbao+pki://"),
        ("opnbao+kv2://canary/app", 0, "openbao+kv2://… instead of opnbao+kv2://…"),
        ("kv1://canary/app", 0, "openbao+kv1://"),
        ("Optional:URI", 0, "in lower case"),
        ("\"URI\"", 0, "without the quotes"),
        ("\"openbao+kv2://canary/app", 0, "for make, with \\# instead of #"),
        ("op://canary/item/field", 0, "MOUNT/PATH#KEY"),
        ("vault:canary/data/app#key", 0, "without data/"),
        ("ref+vault://canary/app#/key", 0, "MOUNT/PATH#KEY"),
        ("ü {{ vault+kv2://canary/app }}", 3, "openbao+kv2://"),
        ("{{ op://canary/My Item/field }}", 0, "MOUNT/PATH#KEY"),
        ("a: op://canary/item/field", 3, "MOUNT/PATH#KEY"),
        ("{{- with secret \"canary/data/app\" -}}", 0, "Agent template"),
        ("{{ with $a := secret (printf \"canary\") }}", 0, "Agent template"),
        ("optional:canary/app#key", 0, "optional:openbao+kv2://"),
        ("pg://u:${vault:canary/data/db#key}@host", 9, "without data/"),
        ("secretref+vault://canary/db#/key", 0, "MOUNT/PATH#KEY"),
        ("secret/canary#key", 0, "add the scheme"),
        ("{{- URI }}", 0, "remove the -"),
        ("{{ canary/app#key }}", 0, "MOUNT/PATH#KEY"),
        ("a: vault:canary/data/db#key", 3, "without data/"),
        ("# URI\na: vault+kv2://canary/db", 34, "instead of vault+kv2"),
        ("amqp://canary:URI@mq/", 14, "between {{ and }}"),
        ("canaryURI", 6, "between {{ and }}"),
    ] {
        let Kind::Mistake(found) = classify(&text.replace("URI", URI)) else { panic!("{text}") };
        assert!(found.advice.contains(advice) && !found.advice.contains("canary"), "{text}: {found:?}");
        assert_eq!((found.offset, found.is_bare), (offset, advice.starts_with("between")), "{text}");
    }
}

#[test]
fn similar_text_is_plain() {
    let others = ["vault:8200", "vault:v1:ab/c=", "http://vault:8200/ui#a", "shop://cart", "{{ secret | upper }}"];
    let own = ["openbao+database:database,secret", "openbao+transit://transit/key", "a openbao+transit://transit/key"];
    let paths = ["secret/app", "secret/app#", "secrets/app#key", "docs/page#section", "a secret/app#key"];
    for text in others.into_iter().chain(own).chain(paths).chain(["", "optional:text", "{{", "ü://"]) {
        assert_eq!(classify(text), Kind::Text, "{text}");
    }
}

#[test]
fn whitespace_counts_only_outside_placeholders_and_filters() {
    for (text, is_one_word) in [
        ("URI | base64 | url", true),
        (" URI\r\n", true),
        ("'URI | json'", true),
        ("a:{{ URI | url }}@{{ URI }}", true),
        ("a:{{ openbao+kv2://secret/app", true),
        ("URI # a comment", true),
        ("openbao+kv2//secret/app#key", true),
        ("{{ URI is the form", false),
        ("URI is wrong", false),
        ("fix | URI", false),
        ("a {{ URI }}", false),
        ("{{ URI }} {{ URI }}", false),
        ("a:{{ URI }}\nb", false),
    ] {
        assert_eq!(examine(&text.replace("URI", URI)).1 == Certainty::Certain, is_one_word, "{text}");
    }
}

#[test]
fn later_mistake_is_found_behind_another_tools_reference() {
    assert!(find_broken("op://a/b,vault+kv2://secret/app").is_some());
    let template = "vault+kv2://a/b {{ op://a/b }} {{ vault+kv2://a/b }}";
    assert_eq!(find_broken_placeholder(template).map(|broken| broken.offset), template.rfind("{{"));
}

#[test]
fn only_settings_that_hold_a_uri_are_exempt_from_resolving() {
    assert_eq!(["SECRETS_STORE", "TENANT_ALLOWED_MOUNTS", "DATABASE_URL"].map(is_own_setting), [true, true, false]);
}

#[test]
fn long_repetitive_text_is_searched_to_its_end() {
    for unit in ["{{ openbao+x }}\n", "{{ openbao+x:y ", "{", "{{ a ", " ://", " vault:a", "{{ openbao+kv2://a }}"] {
        let text = unit.repeat(300_000 / unit.len());
        let found = find_mistake(&format!("{text}port: {URI}")).map(|mistake| mistake.offset);
        assert_eq!(found, Some(text.len() + "port: ".len()), "{unit}");
    }
    for unit in ["|a", "openbao+kv2://a/b,", "op://a,", "{{a}}"] {
        assert!(find_broken(&format!("a{}{URI}", unit.repeat(300_000 / unit.len()))).is_some(), "{unit}");
    }
}
