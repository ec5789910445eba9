//! Parses core's structs into a model that the emitters share.

use std::fs;
use std::path::{Path, PathBuf};

use heck::ToSnakeCase;
use syn::{Attribute, Expr, GenericArgument, ImplItem, ImplItemFn, Item, Lit, Meta, PathArguments, Visibility};

use crate::{MODULES, Module, Result, root};

/// Core's source, and the result types in it.
pub struct Core {
    pub(crate) items: Vec<(PathBuf, Item)>,
    pub(crate) records: Vec<Record>,
}

/// A result type.
pub(crate) struct Record {
    pub module: &'static Module,
    pub name: &'static str,
    pub docs: String,
    pub fields: Vec<Field>,
}

#[derive(Clone)]
pub(crate) struct Field {
    pub name: String,
    pub docs: String,
    pub kind: Type,
    /// The Rust code that turns the struct into the field's owned value, such as `.ttl` or `.accessor().to_owned()`.
    pub access: String,
}

#[derive(Clone)]
pub(crate) enum Type {
    Bool,
    /// An integer, with the name of its Rust type.
    Integer(String),
    /// A `String` or a `SecretUri`.
    String,
    /// A `Duration`, in seconds.
    Duration,
    Secret,
    /// A fieldless enum, represented by its variant names in snake case.
    Enum(Vec<String>),
    Record(&'static str),
    Option(Box<Type>),
    List(Box<Type>),
    /// A map with string keys.
    Map(Box<Type>),
}

impl Core {
    /// Parses core's source. Fails if a listed struct is missing, or has a field that the bindings can't represent.
    pub fn parse() -> Result<Self> {
        let mut core = Self { items: items(&root().join("core/src"))?, records: Vec::new() };
        for module in &MODULES {
            for name in module.types {
                let record = core.record(module, name).map_err(|error| format!("result type {name}: {error}"))?;
                core.records.push(record);
            }
        }
        Ok(core)
    }

    pub(crate) fn records_in(&self, module: &Module) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| record.module.rust == module.rust)
    }

    fn record(&self, module: &'static Module, name: &'static str) -> Result<Record> {
        let folder = root().join("core/src").join(module.source);
        let mut found = self.items.iter().filter_map(|(file, item)| match item {
            Item::Struct(it) if it.ident == name && is_public(&it.vis) && file.starts_with(&folder) => Some((file, it)),
            _ => None,
        });
        let (Some((file, declaration)), None) = (found.next(), found.next()) else {
            return Err(format!("expected one public struct of this name in core/src/{}", module.source).into());
        };
        let mut fields = Vec::new();
        for field in declaration.fields.iter().filter(|field| !has_serde_flag(field, "skip")) {
            let field_name = field.ident.as_ref().ok_or("its fields need names")?.to_string();
            let kind = self.kind(&field.ty).ok_or_else(|| {
                format!("the type of {field_name} is not supported; if it is a struct, list it before this one")
            })?;
            let (attributes, access) = if is_public(&field.vis) {
                (&field.attrs, format!(".{field_name}"))
            } else {
                let getter = self.getter(file, name, &field_name);
                let getter =
                    getter.ok_or_else(|| format!("{field_name} is private, and has no getter or #[serde(skip)]"))?;
                (&getter.attrs, format!(".{}()", getter.sig.ident))
            };
            if let (Type::Record(inner), true) = (&kind, has_serde_flag(field, "flatten")) {
                let inner = self.records.iter().filter(|it| it.name == *inner).flat_map(|it| &it.fields);
                fields.extend(inner.map(|it| Field { access: format!("{access}{}", it.access), ..it.clone() }));
            } else {
                let to_owned = if is_public(&field.vis) { "" } else { kind.to_owned_call() };
                let unit = if matches!(kind, Type::Duration) { " In seconds." } else { "" };
                fields.push(Field { name: field_name, docs: docs(attributes) + unit, kind, access: access + to_owned });
            }
        }
        Ok(Record { module, name, docs: docs(&declaration.attrs), fields })
    }

    /// Finds the public method `field` or `is_field` in the file that declares the struct.
    fn getter(&self, file: &Path, owner: &str, field: &str) -> Option<&ImplItemFn> {
        let blocks = self.items.iter().filter_map(|(path, item)| match item {
            Item::Impl(block) if path == file && last_segment(&block.self_ty)?.ident == owner => Some(block),
            _ => None,
        });
        let names = [field.to_owned(), format!("is_{field}")];
        blocks.flat_map(|block| &block.items).find_map(|item| match item {
            ImplItem::Fn(it) if is_public(&it.vis) && names.contains(&it.sig.ident.to_string()) => Some(it),
            _ => None,
        })
    }

    fn kind(&self, rust: &syn::Type) -> Option<Type> {
        let segment = last_segment(rust)?;
        let inner = || match &segment.arguments {
            PathArguments::AngleBracketed(list) => match list.args.last()? {
                GenericArgument::Type(inner) => self.kind(inner).map(Box::new),
                _ => None,
            },
            _ => None,
        };
        let name = segment.ident.to_string();
        match name.as_str() {
            "bool" => Some(Type::Bool),
            "u8" | "u32" | "u64" | "i64" => Some(Type::Integer(name)),
            "String" | "SecretUri" => Some(Type::String),
            "Duration" => Some(Type::Duration),
            "SecretValue" => Some(Type::Secret),
            "Option" => inner().map(Type::Option),
            "Vec" => inner().map(Type::List),
            "BTreeMap" => inner().map(Type::Map),
            _ => match self.records.iter().find(|record| record.name == name) {
                Some(record) => Some(Type::Record(record.name)),
                None => self.items.iter().find_map(|(_, item)| match item {
                    Item::Enum(it) if it.ident == name && is_public(&it.vis) => {
                        Some(Type::Enum(it.variants.iter().map(|it| it.ident.to_string().to_snake_case()).collect()))
                    }
                    _ => None,
                }),
            },
        }
    }
}

impl Record {
    pub fn rust_path(&self) -> String {
        format!("{}::{}", self.module.rust, self.name)
    }

    /// Returns the index of the `custom_metadata` field, if any. Bindings never print it, as it may be confidential.
    pub fn custom_metadata(&self) -> Option<usize> {
        self.fields.iter().position(|field| field.name == "custom_metadata")
    }

    /// Pairs each field with whether it has a default value. `defaults` holds `(type, field)` pairs: that field and all
    /// later ones have defaults.
    pub fn with_defaults(&self, defaults: &[(&str, &str)]) -> impl Iterator<Item = (&Field, bool)> {
        let first = self.fields.iter().position(|field| defaults.contains(&(self.name, &field.name)));
        self.fields.iter().enumerate().map(move |(index, field)| (field, first.is_some_and(|first| index >= first)))
    }
}

impl Type {
    /// Returns the call that turns a getter's result into an owned value.
    fn to_owned_call(&self) -> &'static str {
        match self {
            Self::Bool | Self::Integer(_) | Self::Duration | Self::Enum(_) => "",
            Self::Option(inner) if inner.to_owned_call().is_empty() => "",
            Self::Option(_) => ".map(ToOwned::to_owned)",
            _ => ".to_owned()",
        }
    }
}

/// Parses a Rust file, or all Rust files below a folder. Returns each top-level item with the path of its file.
pub(crate) fn items(path: &Path) -> Result<Vec<(PathBuf, Item)>> {
    let mut found = Vec::new();
    if path.is_dir() {
        for entry in fs::read_dir(path)? {
            found.extend(items(&entry?.path())?);
        }
    } else if path.extension().is_some_and(|extension| extension == "rs") {
        let file = syn::parse_file(&fs::read_to_string(path)?);
        let file = file.map_err(|error| format!("{}: {error}", path.display()))?;
        found.extend(file.items.into_iter().map(|item| (path.to_owned(), item)));
    }
    Ok(found)
}

fn is_public(visibility: &Visibility) -> bool {
    matches!(visibility, Visibility::Public(_))
}

fn last_segment(rust: &syn::Type) -> Option<&syn::PathSegment> {
    if let syn::Type::Path(it) = rust { it.path.segments.last() } else { None }
}

/// Returns `true` if the field has the attribute `#[serde(flag)]`.
fn has_serde_flag(field: &syn::Field, flag: &str) -> bool {
    let mut serde = field.attrs.iter().filter(|attribute| attribute.path().is_ident("serde"));
    serde.any(|attribute| attribute.parse_args::<syn::Ident>().is_ok_and(|it| it == flag))
}

/// Returns a doc comment without the parts that only apply to Rust: its example, and a paragraph's closing "See" link.
fn docs(attributes: &[Attribute]) -> String {
    let lines = attributes.iter().filter_map(|attribute| match &attribute.meta {
        Meta::NameValue(pair) if pair.path.is_ident("doc") => match &pair.value {
            Expr::Lit(syn::ExprLit { lit: Lit::Str(line), .. }) => Some(line.value().trim().to_owned()),
            _ => None,
        },
        _ => None,
    });
    let text = lines.take_while(|line| !line.starts_with("```")).collect::<Vec<_>>().join("\n");
    let paragraphs = text.trim().split("\n\n").map(|paragraph| {
        match paragraph.split_once("See [").or_else(|| paragraph.split_once("; see [")) {
            Some((before, _)) => format!("{}.", before.trim_end().trim_end_matches('.')),
            None => paragraph.to_owned(),
        }
    });
    paragraphs.collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn example(source: &str) -> Result<Record> {
        let file = root().join("core/src/example.rs");
        let items = syn::parse_file(source)?.items.into_iter().map(|item| (file.clone(), item)).collect();
        Core { items, records: Vec::new() }.record(&MODULES[0], "Example")
    }

    #[test]
    fn unrepresentable_structs_are_rejected() {
        for (source, message) in [
            ("struct Example { pub a: u8 }", "expected one public struct"),
            ("pub struct Example {} pub struct Example {}", "expected one public struct"),
            ("pub struct Example(pub u8);", "need names"),
            ("pub struct Example { pub a: Vec<Unlisted> }", "the type of a is not supported"),
            ("pub struct Example { a: u8 } impl Example { fn a(&self) {} }", "a is private"),
        ] {
            let error = example(source).err().unwrap().to_string();
            assert!(error.contains(message), "{source}: {error}");
        }
    }

    #[test]
    fn docs_omit_rust_links_and_examples() {
        let source = "/// One. See [`A`].\n///\n/// Two; see [`B`].\n///\n/// ```\n/// code\npub struct Example {}";
        assert_eq!(example(source).unwrap().docs, "One.\n\nTwo.");
    }
}
