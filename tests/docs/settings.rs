//! The entries of `docs/settings.md` and `docs/secrets-api-settings.md`. Limits and literal defaults come from, or are
//! checked by, running the settings parser.

mod declarations;
mod spring;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Write;

use baokit_core::config::table::{DefaultValue, Group, SETTINGS, Setting};
use baokit_core::config::{Settings, SettingsBuilder, VariableNames};
use baokit_core::uri::Provider;
use baokit_service::settings::table as service;

use crate::Table;
use crate::entry::{code_list, entry, sentence};
use crate::source::{documented, markdown, read};

const GROUPS: [(&str, Group); 6] = [
    ("cluster", Group::Cluster),
    ("login", Group::Login),
    ("tls", Group::Tls),
    ("load", Group::Load),
    ("tenant", Group::Tenant),
    ("cache-options", Group::Cache),
];

const SERVICE_GROUPS: [(&str, service::Group); 5] = [
    ("enforced", service::Group::Enforced),
    ("tokens", service::Group::Tokens),
    ("pdp", service::Group::Pdp),
    ("audit", service::Group::Audit),
    ("providers", service::Group::Providers),
];

type Lookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns the client's settings as a string, or `None` if they are invalid.
fn client(lookup: Lookup<'_>) -> Option<String> {
    let needed = |key: &str| match key {
        "OPENBAO_URL" => Some("https://openbao.example".to_owned()),
        "OPENBAO_TOKEN" => Some("token".to_owned()),
        _ => None,
    };
    let settings = Settings::from_lookup(Provider::OpenBao, |key| lookup(key).or_else(|| needed(key)));
    settings.ok().map(|settings| format!("{:?}", settings.describe()))
}

/// Returns the service's settings as a string, or `None` if they are invalid.
fn service(lookup: Lookup<'_>) -> Option<String> {
    let switched_on = |key: &str| match key {
        "PDP_URL" => Some("https://pdp.example".to_owned()),
        "VAULT_FALLBACK_ORDER" => Some("yaml".to_owned()),
        _ => None,
    };
    let settings = baokit_service::Settings::from_lookup(|key| lookup(key).or_else(|| switched_on(key)));
    // Writing the default audience also ties callers to the tenant, but must yield the same audience.
    settings.ok().map(|settings| format!("{settings:?}").replace("has_own_audience: true", "has_own_audience: false"))
}

/// A function that reads settings, and the variables that it looks up.
struct Reader {
    read: fn(Lookup<'_>) -> Option<String>,
    looked_up: BTreeSet<String>,
}

impl Reader {
    /// Records which variables `read` looks up when only those in `set` are set.
    fn new(read: fn(Lookup<'_>) -> Option<String>, set: [(&str, &str); 2]) -> Self {
        let looked_up = RefCell::new(BTreeSet::new());
        read(&|key| {
            looked_up.borrow_mut().insert(key.to_owned());
            set.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_owned())
        });
        // Skip the second lookup of each key, which is prefixed with a byte-order mark.
        let looked_up = looked_up.into_inner().into_iter().filter(|key| !key.starts_with('\u{feff}')).collect();
        Self { read, looked_up }
    }

    /// Expands the `*` in `variable` to each vendor prefix, and returns the names that the reader looks up.
    fn names(&self, variable: &str) -> Vec<String> {
        let names = ["OPENBAO", "BAO", "VAULT"].map(|prefix| variable.replace('*', prefix));
        let mut names: Vec<_> = names.into_iter().filter(|name| self.looked_up.contains(name)).collect();
        names.dedup();
        assert!(!names.is_empty(), "{variable} is never read");
        names
    }

    fn with(&self, variable: &str, value: &str) -> Option<String> {
        let name = &self.names(variable)[0];
        (self.read)(&|key| (key == name).then(|| value.to_owned()))
    }

    /// Formats the range that a numeric or duration variable accepts. Returns an empty string for other variables.
    fn limits(&self, variable: &str) -> String {
        let takes = |value: &str| self.with(variable, value).is_some();
        if !takes("1") || takes("true") {
            return String::new();
        }
        let (mut most, mut too_much) = (1_u64, 1 << 40);
        while most + 1 < too_much {
            let middle = most.midpoint(too_much);
            *(if takes(&middle.to_string()) { &mut most } else { &mut too_much }) = middle;
        }
        let is_time = takes("1s");
        let least = match () {
            () if takes("0") => "0",
            () if is_time => "above 0, up",
            () => "1",
        };
        format!("{least} to {}", if is_time { time(most) } else { grouped(most) })
    }

    /// Formats a setting's entry. Its heading is the first variable, or else the first spelling of the option.
    fn entry(&self, variables: &[&str], option: &[String], meaning: &str, default: DefaultValue) -> String {
        let names: Vec<_> = variables.iter().map(|variable| self.names(variable)).collect();
        let fallbacks = names.iter().skip(1).map(|names| match &names[1..] {
            [] => format!("`{}`", names[0]),
            aliases => format!("`{}` ({})", names[0], code_list(aliases)),
        });
        let default = match default {
            DefaultValue::Words(words) => words.to_owned(),
            DefaultValue::Literal(value) => {
                let first = variables[0];
                assert_eq!(self.with(first, value), (self.read)(&|_| None), "{value} is not the default of {first}");
                if value.is_empty() { "none".to_owned() } else { format!("`{value}`") }
            }
        };
        let facts = [
            (if variables.is_empty() { "Option, without a variable" } else { "Option" }, code_list(option)),
            ("Aliases", names.first().map(|names| code_list(&names[1..])).unwrap_or_default()),
            ("If unset", fallbacks.collect::<Vec<_>>().join(", then ")),
            ("Default", default),
            ("Limits", variables.first().map(|first| self.limits(first)).unwrap_or_default()),
        ];
        entry(&names.first().map_or(option, Vec::as_slice)[0], meaning, &facts)
    }
}

fn time(seconds: u64) -> String {
    let (count, unit) = if seconds < 86_400 { (seconds / 3600, "hour") } else { (seconds / 86_400, "day") };
    format!("{count} {unit}{}", if count == 1 { "" } else { "s" })
}

fn grouped(number: u64) -> String {
    let digits = number.to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(|group| std::str::from_utf8(group).unwrap()).collect();
    groups.join(",")
}

/// Returns the parameters of Kotlin's constructor, which is handwritten because compiled callers rely on its signature.
fn kotlin_parameters() -> Vec<String> {
    let text = read("bindings/uniffi/kotlin/src/main/kotlin/org/baokit/Client.kt");
    let block = text.split_once("public constructor(").unwrap().1.split_once(") : this(").unwrap().0;
    block.lines().filter_map(|line| Some(line.split_once(':')?.0.trim().to_owned())).collect()
}

fn meaning(setting: &Setting) -> String {
    if setting.note.is_empty() { setting.doc.to_owned() } else { format!("{}. {}", setting.doc, setting.note) }
}

pub fn client_tables() -> Vec<Table> {
    // Empty variables are treated as unset, so their aliases are looked up too.
    let client = Reader::new(client, [("OPENBAO_URL", ""), ("OPENBAO_TOKEN", "")]);
    let kotlin = kotlin_parameters();
    assert_eq!(kotlin.len(), 38, "Kotlin's constructor is frozen: ClientBuilder takes new settings by name");
    for name in kotlin.iter().filter(|name| !matches!(name.as_str(), "tokenFrom" | "transport")) {
        assert!(SETTINGS.iter().any(|setting| setting.camel_case_name() == *name), "Kotlin's {name} isn't a setting");
    }
    let mut tables = vec![
        ("without-effect", without_effect(&client)),
        ("precedence", baokit_core::config::precedence_table()),
        ("cache", cache()),
    ];
    for (name, group) in GROUPS {
        let entries = SETTINGS.iter().filter(|setting| setting.group == group).map(|setting| {
            let mut option = vec![setting.name.to_owned(), setting.camel_case_name()];
            option.dedup();
            client.entry(setting.variables, &option, &meaning(setting), setting.default)
        });
        tables.push((name, entries.collect::<Vec<_>>().join("\n")));
    }
    tables
}

pub fn service_tables() -> Vec<Table> {
    let mut service = Reader::new(service, [("ENABLE_AUTHORIZATION", "true"), ("VAULT_ENABLE_FALLBACK", "true")]);
    // Add the variables that the host and the store read themselves.
    for file in ["bindings/native/src/service/native.rs", "core/service/src/policy/store/any.rs"] {
        let text = read(file);
        let is_name = |text: &&str| text.len() > 4 && text.chars().all(|c| c.is_ascii_uppercase() || c == '_');
        service.looked_up.extend(text.split('"').skip(1).step_by(2).filter(is_name).map(str::to_owned));
    }
    let (mut tables, mut documented) = (vec![("secrets-api", binary_settings())], Vec::new());
    for (name, group) in SERVICE_GROUPS {
        let mut entries = Vec::new();
        for setting in service::SETTINGS.iter().filter(|setting| setting.group == group) {
            entries.push(service.entry(setting.variables, &[], setting.doc, setting.default));
            documented.extend(setting.variables.iter().copied());
        }
        tables.push((name, entries.join("\n")));
    }
    documented.sort_unstable();
    assert_eq!(documented, Vec::from_iter(&service.looked_up), "documented variables differ from those that are read");
    tables
}

/// Lists the variables that the client reads only to warn that they have no effect. Panics if any other variable is
/// undocumented.
fn without_effect(client: &Reader) -> String {
    let variables = SETTINGS.iter().flat_map(|setting| setting.variables);
    let documented: BTreeSet<_> = variables.flat_map(|variable| client.names(variable)).collect();
    let mut found = BTreeSet::new();
    // The row of `identity` names GitHub's variables in its note.
    for name in client.looked_up.difference(&documented).filter(|name| !name.starts_with("ACTIONS_")) {
        let (_, rest) = name.split_once('_').unwrap();
        let set = |key: &str| (key == name).then(|| "7".to_owned());
        let builder =
            SettingsBuilder::from_lookup(Provider::OpenBao, set).url("https://openbao.example").token("token");
        let settings = builder.build().unwrap();
        let text = settings.warnings().first().unwrap_or_else(|| panic!("no row has {name}")).text();
        let (_, instead) = text.split_once("has no effect: ").unwrap();
        found.insert(format!("| `BAO_{rest}` | {instead} |\n"));
    }
    "| variable | instead |\n|---|---|\n".to_owned() + &found.into_iter().collect::<String>()
}

/// Lists the cache settings, from their doc comments.
fn cache() -> String {
    let text = read("core/src/config/cache.rs");
    let mut list = String::new();
    for (docs, line) in documented(&text, "    ") {
        if let Some((name, _)) = line.strip_prefix("pub const fn ").and_then(|line| line.split_once('(')) {
            writeln!(list, "- `{name}`: {}", markdown(&docs.join(" "))).unwrap();
        }
    }
    list
}

/// Lists the additional settings of the `secrets-api` binary, from its help text.
fn binary_settings() -> String {
    let text = read("cli/secrets-api/src/main.rs");
    let help = text.split_once("const HELP: &str = \"").unwrap().1.split_once("\";").unwrap().0;
    let mut rows: Vec<(&str, String)> = Vec::new();
    for line in help.lines().filter_map(|line| line.strip_prefix("  ")) {
        match line.split_once("  ") {
            Some((names, meaning)) if !names.is_empty() => rows.push((names, meaning.trim().to_owned())),
            _ => {
                if let Some((_, meaning)) = rows.last_mut() {
                    *meaning = format!("{meaning} {}", line.trim())
                }
            }
        }
    }
    let entries = rows.iter().flat_map(|(names, help)| names.split(", ").map(move |name| help_entry(name, help)));
    entries.collect::<Vec<_>>().join("\n")
}

/// Formats a variable's help, such as "idle seconds, 1 to 3600; a remark; 95 by default", as an entry.
fn help_entry(name: &str, help: &str) -> String {
    let (mut sentences, mut default, mut limits) = (Vec::new(), String::new(), String::new());
    for clause in help.split("; ") {
        let (text, last) = clause.rsplit_once(", ").unwrap_or(("", clause));
        if clause.contains(" by default") {
            default = clause.replace(" by default", "");
        } else if last.split(" to ").all(|bound| bound.parse::<u32>().is_ok()) {
            last.clone_into(&mut limits);
            sentences.extend((!text.is_empty()).then(|| sentence(text)));
        } else {
            sentences.push(sentence(clause));
        }
    }
    entry(name, &sentences.join(" "), &[("Default", default), ("Limits", limits)])
}

#[test]
fn names_from_the_table_are_those_that_a_client_reads() {
    let looked_up = RefCell::new(BTreeSet::new());
    for provider in [Provider::OpenBao, Provider::HashiCorp] {
        drop(SettingsBuilder::from_lookup(provider, |key| {
            looked_up.borrow_mut().insert(key.trim_start_matches('\u{feff}').to_owned());
            None
        }));
    }
    assert_eq!(BTreeSet::from_iter(VariableNames::all()), looked_up.into_inner());
}
