//! The Python tuples, their conversions, and the type of error codes.
//!
//! The Python files are checked in, so that editors and linters see them. The build fails if one is stale.

use std::collections::BTreeSet;
use std::path::PathBuf;

use syn::Item;
use syn::buffer::TokenBuffer;

use crate::model::{Record, Type, items};
use crate::{Core, MODULES, Module, NOTICE, Result, each, root};

/// The types that are not plain tuples of core's fields, and the modules of their hand-written classes.
const HAND_WRITTEN: [(&str, &str); 4] =
    [("Change", "_dataclasses"), ("KeptValue", "_dataclasses"), ("Search", "_lists"), ("Stats", "_dataclasses")];

/// `(type, field)` pairs: the tuple's constructor may omit this field and all later ones.
const DEFAULTS: [(&str, &str); 1] = [("Role", "token_ttl")];

/// Returns the Rust source of the conversions.
pub fn conversions(core: &Core) -> String {
    each(&core.records, |record| {
        let fields = each(&record.fields, |field| {
            format!("            ({:?}, self{}.into_python(py)?),\n", field.name, field.access)
        });
        let (name, core, module) =
            (record.name, record.rust_path(), hand_written(record).unwrap_or(record.module.python));
        format!(
            "impl IntoPython for {core} {{
    const TYPE: PyStaticExpr = type_hint_identifier!(\"baokit.{module}\", {name:?});
    fn into_python(self, py: Python<'_>) -> ObjectResult {{
        instance(py, \"baokit.{module}\", {name:?}, &[\n{fields}        ])
    }}
}}\n"
        )
    })
}

/// Returns the path and content of each Python file.
pub fn files(core: &Core) -> Result<Vec<(PathBuf, String)>> {
    let modules = MODULES.iter().map(|it| (it.python, module(core, it))).chain([("_codes", codes(core)?)]);
    Ok(modules.map(|(name, text)| (root().join(format!("python/python/baokit/{name}.py")), text)).collect())
}

fn hand_written(record: &Record) -> Option<&'static str> {
    HAND_WRITTEN.iter().find(|(name, _)| *name == record.name).map(|(_, module)| *module)
}

fn module(core: &Core, module: &Module) -> String {
    let records: Vec<_> = core.records_in(module).filter(|record| hand_written(record).is_none()).collect();
    let classes = each(&records, |record| class(record));
    let names: BTreeSet<_> = records.iter().map(|record| record.name).collect();
    let all = each(&names, |name| format!("    \"{name}\",\n"));
    let literal = if classes.contains("Literal[") { "Literal, " } else { "" };
    let secret = if classes.contains("SecretValue") { "\nfrom ._baokit import SecretValue\n" } else { "" };
    let mut text =
        format!("\"\"\"The results of operations. {NOTICE}\"\"\"\n\nfrom typing import {literal}NamedTuple\n{secret}");
    // The package re-exports the classes of a private module as its own.
    if module.python.starts_with('_') {
        let renames = each(&names, |name| format!("{name}.__module__ = \"baokit\"\n"));
        text += &format!("\n__all__ = [\n{all}]\n{classes}\n\n{renames}");
    } else {
        text += &classes;
    }
    text
}

fn class(record: &Record) -> String {
    let name = record.name;
    let mut text = format!("\n\nclass {name}(NamedTuple):\n{}", docstring(&record.docs));
    for (field, has_default) in record.with_defaults(&DEFAULTS) {
        let default = match field.kind {
            _ if !has_default => "",
            Type::Bool => " = False",
            Type::Integer(_) => " = 0",
            _ => " = None",
        };
        // These fields shadow methods of `tuple`.
        let ignore = if ["count", "index"].contains(&&*field.name) { "  # type: ignore[assignment]" } else { "" };
        text += &format!("\n    {}: {}{default}{ignore}\n", field.name, python_type(&field.kind));
        text += &docstring(&field.docs);
    }
    if let Some(hidden) = record.custom_metadata() {
        let visible: Vec<_> =
            record.fields.iter().take(hidden).map(|it| format!("{0}={{self.{0}}}", it.name)).collect();
        text += "\n    def __repr__(self) -> str:\n        \"\"\"Leaves custom_metadata out, which may be confidential.\"\"\"\n";
        text += &format!("        return f\"{name}({})\"\n", visible.join(", "));
    }
    text
}

fn python_type(kind: &Type) -> String {
    match kind {
        Type::Bool => "bool".into(),
        Type::Integer(_) | Type::Duration => "int".into(),
        Type::String => "str".into(),
        Type::Secret => "SecretValue".into(),
        Type::Enum(variants) => format!("Literal{variants:?}"),
        Type::Record(name) => (*name).into(),
        Type::Option(inner) => format!("{} | None", python_type(inner)),
        Type::List(inner) => format!("list[{}]", python_type(inner)),
        Type::Map(inner) => format!("dict[str, {}]", python_type(inner)),
    }
}

fn docstring(docs: &str) -> String {
    let text = docs.replace('`', "").replace('\n', "\n    ").replace("    \n", "\n");
    format!("    \"\"\"{text}\"\"\"\n")
}

/// Returns the source of `_codes.py`, including the service's error codes, which `baokit.crudservice` raises.
fn codes(core: &Core) -> Result<String> {
    let service = items(&root().join("core/service/src/error.rs"))?;
    let mut codes = BTreeSet::new();
    for (_, item) in core.items.iter().chain(&service) {
        let Item::Macro(table) = item else { continue };
        if !table.mac.path.is_ident("codes") {
            continue;
        }
        // Each row is `Name = "CODE", …;`.
        let tokens = TokenBuffer::new2(table.mac.tokens.clone());
        let mut cursor = tokens.begin();
        while let Some((_, next)) = cursor.token_tree() {
            if cursor.punct().is_some_and(|(it, _)| it.as_char() == '=') {
                codes.extend(next.literal().map(|(code, _)| code.to_string()));
            }
            cursor = next;
        }
    }
    let rows = each(codes, |code| format!("    {code},\n"));
    Ok(format!(
        "\"\"\"The type of `BaokitError.code`. {NOTICE}\"\"\"

from typing import Literal

__all__ = [\"Code\"]

Code = Literal[\n{rows}]
\"\"\"The stable code of an error. `ERROR_CODES` has the client's codes with their advice.\"\"\"\n"
    ))
}
