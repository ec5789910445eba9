//! Property tests: parsing never panics, canonicalization is idempotent, and each resource has one canonical form.

#![allow(clippy::indexing_slicing, clippy::unwrap_used)]

use baokit_core::config::{Origin, Settings};
use baokit_core::uri::path::{ApiPath, Mount, SecretPath};
use baokit_core::uri::tenant::TenantGuard;
use baokit_core::uri::{ParseOptions, Provider, SecretPointer, SecretPrefix, SecretRef, SecretUri, escape};
use percent_encoding::percent_decode_str;
use proptest::prelude::*;
use proptest::sample::select;

/// The decoded parts of a URI.
#[derive(Clone, Debug, PartialEq)]
struct Resource {
    provider: Provider,
    mount: String,
    path: Vec<String>,
    fragment: Option<Vec<String>>,
    version: Option<u64>,
}

fn name() -> impl Strategy<Value = String> {
    let legal = prop_oneof![
        4 => proptest::char::range('a', 'e'),
        1 => select(vec!['A', '0', '.', '-', '~', '%', '+', ' ', '?', '#', '"', '{', '^', ':', ';', 'ä', 'é', 'e', '\u{301}', '密', '🔑']),
        1 => select(vec!['*', '\\', '%', '4', '…', '／', '．', '⠀']),
    ];
    let name = proptest::collection::vec(legal, 1..5).prop_map(String::from_iter);
    // Dots can't be escaped, so exclude dot segments. Some proxies treat a backslash as a slash.
    name.prop_filter("dot segments", |name| !name.split('\\').any(|name| name == "." || name == ".."))
}

/// Decodes a path of the low-level API into the name that OpenBao stores.
fn plain(text: &str) -> String {
    percent_decode_str(text).decode_utf8().unwrap().into_owned()
}

fn resource() -> impl Strategy<Value = Resource> {
    let providers = select(vec![Provider::OpenBao, Provider::HashiCorp, Provider::Yaml]);
    let names = || proptest::collection::vec(name(), 1..4);
    let version = proptest::option::of(prop_oneof![1..4_u64, 1..=i64::MAX as u64]);
    (providers, name(), names(), proptest::option::of(names()), version)
        .prop_map(|(provider, mount, path, fragment, version)| Resource { provider, mount, path, fragment, version })
}

/// Resources built from so few names that any two are often equal and almost always similar.
fn small_resource() -> impl Strategy<Value = Resource> {
    let name = || {
        select(vec!["a", "A", "b", "%", "%61", "a:b", "a?version=1", "a#b", "é", "e\u{301}"]).prop_map(str::to_owned)
    };
    let names = move || proptest::collection::vec(name(), 1..3);
    let providers = select(vec![Provider::OpenBao, Provider::HashiCorp]);
    (providers, name(), names(), proptest::option::of(names()), proptest::option::of(1..3_u64))
        .prop_map(|(provider, mount, path, fragment, version)| Resource { provider, mount, path, fragment, version })
}

/// One way to spell a URI. `choices` determines the case or escaping of each character in turn.
#[derive(Clone, Debug)]
struct Style {
    choices: Vec<u8>,
    query_first: bool,
    form_decoded: bool,
}

fn style() -> impl Strategy<Value = Style> {
    (proptest::collection::vec(any::<u8>(), 1..40), any::<bool>(), any::<bool>())
        .prop_map(|(choices, query_first, form_decoded)| Style { choices, query_first, form_decoded })
}

fn spell(resource: &Resource, style: &Style) -> String {
    let mut choices = style.choices.iter().copied().cycle();
    let mut text: String = resource
        .provider
        .as_str()
        .chars()
        .map(|c| if choices.next().unwrap() & 1 == 0 { c } else { c.to_ascii_uppercase() })
        .map(|c| if c == '+' && style.form_decoded { ' ' } else { c })
        .collect();
    let mut write = |text: &mut String, names: &[String]| {
        let names: Vec<_> = names.iter().map(|name| spell_name(name, &mut choices)).collect();
        text.push_str(&names.join("/"));
    };
    text.push_str("://");
    write(&mut text, std::slice::from_ref(&resource.mount));
    text.push('/');
    write(&mut text, &resource.path);
    let mut fragment = String::new();
    if let Some(names) = &resource.fragment {
        fragment.push('#');
        write(&mut fragment, names);
    }
    let query = resource.version.map(|version| format!("?version={version}")).unwrap_or_default();
    if style.query_first { text + &query + &fragment } else { text + &fragment + &query }
}

fn spell_name(name: &str, choices: &mut impl Iterator<Item = u8>) -> String {
    let mut text = String::new();
    for c in name.chars() {
        let choice = choices.next().unwrap();
        let must_escape = matches!(c, '%' | ' ' | '?' | '#' | '*' | '\\');
        if c == '.' || (!must_escape && choice & 1 == 0) {
            text.push(c);
        } else {
            for byte in c.to_string().bytes() {
                text += &if choice & 2 == 0 { format!("%{byte:02X}") } else { format!("%{byte:02x}") };
            }
        }
    }
    text
}

/// Strings that resemble a URI: significant tokens in random order.
fn almost_uri() -> impl Strategy<Value = String> {
    let pieces = select(vec![
        "openbao+kv2",
        "hashicorp+kv2",
        "yaml",
        "openbao kv2",
        "://",
        ":",
        "/",
        "//",
        "secret",
        "app",
        ".",
        "..",
        "%2e",
        "%2F",
        "%5c",
        "%25",
        "%",
        "%C3",
        "%A4",
        "%61",
        "%00",
        "%2A",
        "*",
        "/*",
        "#",
        "?",
        "?version=",
        "version",
        "=",
        "&",
        "3",
        "0",
        "-1",
        " ",
        "\t",
        "\n",
        "\\",
        "é",
        "．",
        "\u{200b}",
        "\u{202e}",
        "file:",
        "db:credentials:",
        "a",
    ]);
    let tail = proptest::collection::vec(pieces, 0..12).prop_map(|pieces| pieces.concat());
    prop_oneof![tail.clone(), tail.prop_map(|tail| format!("openbao+kv2://secret/{tail}"))]
}

fn any_text() -> impl Strategy<Value = String> {
    prop_oneof![
        almost_uri(),
        any::<String>(),
        proptest::collection::vec(any::<u8>(), 0..200).prop_map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
        (resource(), style(), any::<proptest::sample::Index>(), any::<char>()).prop_map(|(resource, style, at, c)| {
            let mut characters: Vec<_> = spell(&resource, &style).chars().collect();
            let at = at.index(characters.len());
            characters[at] = c;
            String::from_iter(characters)
        }),
    ]
}

/// Asserts that a WHATWG URL parser leaves the wire path unchanged.
fn assert_unchanged_by_a_url_parser(wire: &str) -> Result<(), TestCaseError> {
    let url = url::Url::parse(&format!("http://host/v1/{wire}")).unwrap();
    prop_assert_eq!(url.path(), format!("/v1/{wire}"));
    prop_assert_eq!((url.query(), url.fragment()), (None, None));
    prop_assert_eq!(url.as_str(), format!("http://host/v1/{wire}"));
    Ok(())
}

/// Keeps the default number of cases, since debug builds are slow. Set `PROPTEST_CASES` to run more.
fn config() -> ProptestConfig {
    ProptestConfig { failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn all_spellings_share_one_canonical_form(resource in resource(), first in style(), second in style()) {
        let first = SecretUri::parse(&spell(&resource, &first)).unwrap();
        let second = SecretUri::parse(&spell(&resource, &second)).unwrap();
        prop_assert_eq!(first.as_str(), second.as_str());
        prop_assert_eq!(plain(&first.mount()), resource.mount);
        prop_assert_eq!(plain(&first.path()), resource.path.join("/"));
        prop_assert_eq!(first.fragment().map(Into::into), resource.fragment.map(|names| names.join("/")));
        prop_assert_eq!(first.version().map(Into::into), resource.version);
        prop_assert_eq!(first.provider(), resource.provider);
    }

    #[test]
    fn distinct_resources_have_distinct_canonical_forms(
        resources in proptest::collection::vec(small_resource(), 12),
        more in proptest::collection::vec(resource(), 4),
        style in style(),
    ) {
        let resources = [resources, more].concat();
        let uris: Vec<_> = resources.iter().map(|resource| SecretUri::parse(&spell(resource, &style)).unwrap()).collect();
        for (one, uri) in resources.iter().zip(&uris) {
            for (other, other_uri) in resources.iter().zip(&uris) {
                prop_assert_eq!(one == other, uri == other_uri, "{} {}", uri, other_uri);
            }
        }
    }

    #[test]
    fn canonicalization_is_idempotent(text in any_text(), legacy: bool) {
        let options = ParseOptions::new().accept_legacy(legacy).wildcard(true);
        if let Ok(uri) = options.parse(&text) {
            prop_assert!(uri.as_str().is_ascii());
            let again = SecretUri::parse(uri.as_str()).unwrap();
            prop_assert_eq!(again.as_str(), uri.as_str());
            prop_assert_eq!((again.mount_wire(), again.path_wire()), (uri.mount_wire(), uri.path_wire()));
            prop_assert_eq!((again.fragment(), again.version()), (uri.fragment(), uri.version()));
            assert_unchanged_by_a_url_parser(&format!("{}/data/{}", uri.mount_wire(), uri.path_wire()))?;
        }
        if let Ok(prefix) = options.parse_prefix(&text) {
            let again = options.parse_prefix(prefix.as_str()).unwrap();
            prop_assert_eq!(again.as_str(), prefix.as_str());
            prop_assert_eq!(SecretPrefix::parse(prefix.as_str()).is_err(), prefix.is_wildcard());
        }
        if let Ok(reference) = SecretRef::parse(&text) {
            let again = SecretRef::parse(reference.as_str()).unwrap();
            prop_assert_eq!(again.as_str(), reference.as_str());
        }
    }

    #[test]
    fn wire_paths_survive_url_parser(text in any_text(), names in proptest::collection::vec(name(), 1..5), style in style()) {
        let mut choices = style.choices.iter().copied().cycle();
        let spelt: Vec<_> = names.iter().map(|name| spell_name(name, &mut choices)).collect();
        let path = ApiPath::parse(&spelt.join("/")).unwrap();
        prop_assert_eq!(plain(&path.decoded()), names.join("/"));
        assert_unchanged_by_a_url_parser(path.wire())?;
        for wire in [Mount::parse(&text).map(|path| path.wire().to_owned()), SecretPath::parse(&text).map(|path| path.wire().to_owned())].into_iter().flatten() {
            assert_unchanged_by_a_url_parser(&wire)?;
            let again = ApiPath::parse(&wire).unwrap();
            prop_assert_eq!(again.wire(), wire);
        }
    }

    #[test]
    fn returned_parts_parse_back_to_same_resource(resource in resource(), style in style()) {
        let path = resource.path.join("/");
        let written = SecretPath::parse(&escape(&path)).unwrap();
        prop_assert_eq!(written.decoded(), escape(&path));
        prop_assert_eq!(plain(written.wire()), path);

        let uri = SecretUri::parse(&spell(&resource, &style)).unwrap();
        let (mount, path) = (Mount::parse(&uri.mount()).unwrap(), SecretPath::parse(&uri.path()).unwrap());
        prop_assert_eq!((mount.wire(), path.wire()), (uri.mount_wire(), uri.path_wire()));
        prop_assert_eq!(SecretUri::new(uri.provider(), &mount, &path).unwrap(), uri.whole());
    }

    #[test]
    fn parsers_never_panic_and_return_short_ascii_errors(text in any_text(), other in any_text()) {
        let options = ParseOptions::new().mount(Some(&other));
        let errors = [
            SecretUri::parse(&text).err(),
            SecretPrefix::parse(&text).err(),
            SecretPointer::parse(&text).err(),
            Mount::parse(&text).err(),
            ApiPath::parse(&text).err(),
            Origin::parse(&text).err(),
            options.parse(&text).err(),
            TenantGuard::new(&text, [&other]).err(),
        ];
        for error in errors.into_iter().flatten() {
            let text = error.to_string();
            prop_assert!(text.len() < 1000 && text.chars().all(|c| c.is_ascii_graphic() || c == ' '), "{:?}", text);
        }
    }

    #[test]
    fn origin_canonicalization_is_idempotent(text in "(?i)https?://[a-z0-9.:\\[\\]@/_-]{0,20}") {
        if let Ok(origin) = Origin::parse(&text) {
            prop_assert_eq!(&Origin::parse(origin.as_str()).unwrap(), &origin);
            let url = url::Url::parse(&text).unwrap();
            prop_assert_eq!(url.port_or_known_default(), Some(origin.port()));
            let host = url::Url::parse(origin.as_str()).unwrap();
            prop_assert_eq!(url.host(), host.host());
        }
    }

    #[test]
    fn credentials_never_appear_in_errors_or_debug_output(
        key in select(vec!["TOKEN", "ROLE_ID", "SECRET_ID", "URL", "NAMESPACE", "TIMEOUT", "VERIFY_SSL", "CACERT"]),
        noise in any_text(),
        before: bool,
    ) {
        let poisoned = if before { format!("canary{noise}") } else { format!("{noise}canary") };
        let lookup = |wanted: &str| {
            let wanted = wanted.strip_prefix("OPENBAO_")?;
            let value = match wanted {
                _ if wanted == key => poisoned.as_str(),
                "URL" => "https://bao.example",
                "TOKEN" | "ROLE_ID" | "SECRET_ID" => "canary-token",
                _ => return None,
            };
            Some(value.to_owned())
        };
        let output = match Settings::from_lookup(Provider::OpenBao, lookup) {
            Err(error) => format!("{error} {error:?}"),
            Ok(settings) => format!("{:?} {:?}", settings.credential(), settings.warnings()),
        };
        prop_assert!(!output.contains("canary"), "{}", output);
    }
}
