//! Generates the Python, TypeScript and JavaScript declarations of the client's settings from core's table.

use std::fmt::Write;

use baokit_core::config::table::{DefaultValue, Group, Kind, SETTINGS, Setting};
use baokit_core::config::{Credential, Settings};
use baokit_core::uri::Provider;

use crate::check_file;
use crate::source::read;

const GENERATED: &str = "Generated from core/src/config/table.rs by `tests/generate`.";

fn public() -> impl Iterator<Item = &'static Setting> {
    SETTINGS.iter().filter(|setting| setting.group != Group::Internal)
}

#[test]
fn python_keywords_are_up_to_date() {
    let path = "python/python/baokit/_settings.py";
    let text = read(path);
    let (before, rest) = text.split_once(GENERATED).unwrap();
    let end = "    # End of generated code.";
    let (_, after) = rest.split_once(end).unwrap();
    let mut fields = String::new();
    for setting in public() {
        let hint = match setting.kind {
            _ if setting.name == "token" => "str | Callable[[], str | SecretValue | Awaitable[str | SecretValue]]",
            Kind::Text | Kind::Choice(_) => "str",
            Kind::Path => "str | PathLike[str]",
            Kind::List => "Iterable[str]",
            Kind::Map => "Mapping[str, str]",
            Kind::Bool => "bool",
            Kind::Count => "int",
            Kind::Seconds => "float | timedelta",
        };
        writeln!(fields, "    {}: {hint} | None", setting.name).unwrap();
        fields += &python_docstring(setting);
    }
    check_file(path, &format!("{before}{GENERATED}\n{fields}{end}{after}"));
}

#[test]
fn javascript_types_are_up_to_date() {
    let mut text = format!("// {GENERATED}\n\n/** @type {{Record<string, string>}} */\n");
    text += "export const SETTING_TYPES = {\n";
    for setting in SETTINGS {
        let check = match setting.kind {
            Kind::List => "strings",
            Kind::Map => "map",
            _ if is_pem(setting) => "pem",
            kind => base_type(kind),
        };
        writeln!(text, "  {}: \"{check}\",", setting.camel_case_name()).unwrap();
    }
    check_file("wasm/npm/setting-types.js", &(text + "};\n"));
}

#[test]
fn typescript_interfaces_are_up_to_date() {
    let builder = Settings::builder(Provider::OpenBao).url("https://openbao.example");
    let defaults = builder.credential(Credential::None).build().unwrap().describe();
    let (mut options, mut variables, mut described) = (String::new(), String::new(), String::new());
    for setting in public() {
        let (name, doc) = (setting.camel_case_name(), typescript_doc(setting));
        writeln!(options, "  /** {doc} */\n  {name}?: {} | null | undefined;", option_type(setting)).unwrap();
        if let Some(variable) = setting.variables.first() {
            // Links to other pages would be broken here, so `[text](page.md)` becomes `text (docs/page.md)`.
            let doc = super::meaning(setting).replace(" [", " ").replace("](", " (docs/");
            writeln!(variables, "  /** {doc}. */\n  {}?: Variable | undefined;", variable.replace('*', "OPENBAO"))
                .unwrap();
        }
        if let Some(default) = defaults.get(setting.name) {
            let null = if default.is_null() { " | null" } else { "" };
            writeln!(described, "  /** The effective value of the option `{name}`. */").unwrap();
            writeln!(described, "  readonly {}: {}{null};", setting.name, base_type(setting.kind)).unwrap();
        }
    }
    let text = format!(
        "// {GENERATED}

/** The options that all languages share. */
export interface SharedOptions {{
{options}}}

/** A string; a Worker's variables may also be numbers and booleans. */
type Variable = string | number | boolean;

/** The variables that a client reads. `OPENBAO_…` takes precedence over the same name with `BAO_…` or `VAULT_…`. */
export interface Variables {{
{variables}}}

/** The options whose effective values a client reports. */
export interface ReportedOptions {{
{described}}}
"
    );
    check_file("wasm/npm/client-settings.d.ts", &text);
}

fn base_type(kind: Kind) -> &'static str {
    match kind {
        Kind::Text | Kind::Choice(_) | Kind::Path => "string",
        Kind::List => "string[]",
        Kind::Map => "Readonly<Record<string, string>>",
        Kind::Bool => "boolean",
        Kind::Count | Kind::Seconds => "number",
    }
}

fn option_type(setting: &Setting) -> String {
    match setting.kind {
        _ if setting.name == "token" => "string | (() => string | Promise<string>)".to_owned(),
        Kind::Choice(choices) => choices.iter().map(|choice| format!("{choice:?}")).collect::<Vec<_>>().join(" | "),
        Kind::List => "readonly string[]".to_owned(),
        _ if is_pem(setting) => "string | Uint8Array".to_owned(),
        kind => base_type(kind).to_owned(),
    }
}

fn is_pem(setting: &Setting) -> bool {
    setting.name.ends_with("_pem")
}

/// Returns an option's description, including its unit and default.
fn option_doc(setting: &Setting) -> String {
    let mut doc = format!("{}.", setting.doc);
    if setting.kind == Kind::Seconds {
        doc += " The unit is seconds.";
    }
    match setting.default {
        DefaultValue::Words("none" | "required") => {}
        DefaultValue::Words(default) | DefaultValue::Literal(default) => write!(doc, " Default: {default}.").unwrap(),
    }
    doc
}

/// Returns an option's docstring, indented and wrapped.
fn python_docstring(setting: &Setting) -> String {
    const WIDTH: usize = 130;
    let (mut text, mut line) = (String::new(), String::from("   "));
    for word in format!("\"\"\"{}\"\"\"", option_doc(setting)).split(' ') {
        if line.len() + 1 + word.len() > WIDTH {
            writeln!(text, "{line}").unwrap();
            line = String::from("   ");
        }
        write!(line, " {word}").unwrap();
    }
    format!("{text}{line}\n")
}

/// Returns an option's doc comment, with any JavaScript-specific notes.
fn typescript_doc(setting: &Setting) -> String {
    let mut doc = option_doc(setting);
    doc += match setting.name {
        "token" => {
            "\n   * A function replaces every other login. It is called when a token is first needed, and again when a \
             server doesn't know the token.\n   * It may take until the call's deadline, and an exception from it is \
             the `cause` of the call's error. The client neither renews nor revokes its token."
        }
        "token_file" => " Only in Node, Deno and Bun.",
        "revoke_on_close" => " It applies to `close`, `using` and `await using`.",
        "proxy" => " Refused in JavaScript: `fetch` uses the runtime's proxy settings.",
        _ if setting.group == Group::Tls => " Only in Node: other runtimes refuse it for `https` addresses.",
        _ => "",
    };
    let respell =
        |doc: String, it: &Setting| doc.replace(&format!("`{}`", it.name), &format!("`{}`", it.camel_case_name()));
    SETTINGS.iter().fold(doc, respell)
}
