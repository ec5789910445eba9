//! The UniFFI records, their conversions, their Kotlin aliases, and their views for Java.

use heck::ToLowerCamelCase;

use crate::model::{Field, Record, Type};
use crate::{Core, NOTICE, block_comment, each};

/// The types that operations also take as arguments. Their structs in core must have `Default` and public fields.
const ARGUMENTS: [&str; 3] = ["AutopilotConfiguration", "Kv2Config", "Role"];

/// `(type, field)` pairs: the constructor of this argument may omit this field and all later ones.
const DEFAULTS: [(&str, &str); 2] = [("Kv2Config", "max_versions"), ("Role", "token_ttl")];

/// The types that `BlockingClient` returns. Java can't call the getters of a record's unsigned fields.
const JAVA_RESULTS: [&str; 13] = [
    "Certificate",
    "Change",
    "Copied",
    "KeptValue",
    "Lease",
    "Leased",
    "Metadata",
    "Rotated",
    "RotationStatus",
    "Search",
    "Version",
    "Versions",
    "Watched",
];

/// Returns the Rust source of the records and their conversions.
pub fn records(core: &Core) -> String {
    each(&core.records, |record| declaration(record) + &conversions(record))
}

/// Returns the Kotlin source that exports the records from the package `org.baokit`.
pub fn kotlin_aliases(core: &Core) -> String {
    let aliases = each(&core.records, |Record { name, docs, .. }| {
        format!("\n{}public typealias {name} = org.baokit.ffi.{name}\n", block_comment(docs, ""))
    });
    let views = each(core.records.iter().filter(|record| JAVA_RESULTS.contains(&record.name)), java_view);
    format!(
        "// {NOTICE}\n\npackage org.baokit\n{aliases}
/** The results of [BlockingClient], with signed numbers for Java. */
public object Results {{{views}}}\n"
    )
}

fn java_view(Record { name, docs, fields, .. }: &Record) -> String {
    let getters = each(fields, |Field { name, docs, kind, .. }| {
        let conversion = match kind {
            Type::Integer(_) | Type::Duration => ".toLong()".to_owned(),
            Type::Option(inner) if matches!(**inner, Type::Integer(_) | Type::Duration) => "?.toLong()".to_owned(),
            Type::List(item) => match **item {
                Type::Record(item) => format!(".map(::{item})"),
                _ => String::new(),
            },
            _ => String::new(),
        };
        let (docs, name) = (block_comment(docs, "        "), name.to_lower_camel_case());
        format!("{docs}        public val {name} = record.{name}{conversion}\n\n")
    });
    format!(
        "\n{}    public class {name} internal constructor(private val record: org.baokit.ffi.{name}) {{
{getters}        /** Compares all fields. */
        override fun equals(other: Any?): Boolean = other is {name} && other.record == record

        /** Returns a hash of all fields. */
        override fun hashCode(): Int = record.hashCode()

        /** Returns a description in which secrets are redacted. */
        override fun toString(): String = record.toString()
    }}\n",
        block_comment(docs, "    ")
    )
}

fn declaration(record: &Record) -> String {
    let fields = each(record.with_defaults(&DEFAULTS), |(field, has_default)| {
        let default = match field.kind {
            _ if !has_default => "",
            Type::Bool => "#[uniffi(default = false)] ",
            Type::Integer(_) => "#[uniffi(default = 0)] ",
            Type::Option(_) => "#[uniffi(default = None)] ",
            _ => "#[uniffi(default)] ",
        };
        format!("{}    {default}pub {}: {},\n", comment(&field.docs, "    "), field.name, rust_type(&field.kind))
    });
    // These records have a hand-written `Display` that omits `custom_metadata`, so they must not derive `Debug`.
    let is_redacted = record.custom_metadata().is_some() || record.name == "Entry";
    let printing = if is_redacted { "#[uniffi::export(Display)]" } else { "#[derive(Debug)]" };
    let (docs, name) = (comment(&record.docs, ""), record.name);
    format!("{docs}#[derive(Clone, uniffi::Record)]\n{printing}\npub struct {name} {{\n{fields}}}\n")
}

fn conversions(record: &Record) -> String {
    let (name, core) = (record.name, record.rust_path());
    let fields =
        each(&record.fields, |field| format!("            {}: self{}.into_ffi(),\n", field.name, field.access));
    let mut text = format!(
        "impl IntoFfi for {core} {{
    type Ffi = {name};
    fn into_ffi(self) -> {name} {{
        {name} {{\n{fields}        }}
    }}
}}\n"
    );
    if ARGUMENTS.contains(&name) {
        let fields = each(&record.fields, |field| format!("        it.{0} = record.{0};\n", field.name));
        text += &format!(
            "impl From<{name}> for {core} {{
    fn from(record: {name}) -> Self {{
        let mut it = Self::default();\n{fields}        it
    }}
}}\n"
        );
    }
    text
}

fn rust_type(kind: &Type) -> String {
    match kind {
        Type::Bool => "bool".into(),
        Type::Integer(name) => name.clone(),
        Type::String | Type::Enum(_) => "String".into(),
        Type::Duration => "u64".into(),
        Type::Secret => "Hidden".into(),
        Type::Record(name) => (*name).into(),
        Type::Option(inner) => format!("Option<{}>", rust_type(inner)),
        Type::List(inner) => format!("Vec<{}>", rust_type(inner)),
        Type::Map(inner) => format!("HashMap<String, {}>", rust_type(inner)),
    }
}

fn comment(docs: &str, indent: &str) -> String {
    each(docs.lines(), |line| format!("{indent}/// {line}\n"))
}
