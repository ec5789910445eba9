//! Parses core's table of error codes.

use syn::ext::IdentExt;
use syn::parse::{Parse, ParseStream};
use syn::punctuated::Punctuated;
use syn::{Attribute, Ident, Item, LitInt, LitStr, Token};

use crate::{Core, Result};

/// A row of the table.
pub(crate) struct Code {
    pub name: String,
    /// In lower case.
    pub family: String,
    pub status: u16,
    pub advice: String,
}

/// Returns the rows of `codes!` in core/src/error/code.rs.
pub(crate) fn parse(core: &Core) -> Result<impl Iterator<Item = Code>> {
    let table = core.items.iter().find_map(|(_, item)| match item {
        Item::Macro(it) if it.mac.path.is_ident("codes") => Some(&it.mac),
        _ => None,
    });
    let table = table.ok_or("core has no table of error codes")?;
    Ok(table.parse_body_with(Punctuated::<Code, Token![;]>::parse_terminated)?.into_iter())
}

impl Parse for Code {
    /// Parses `Variant = "NAME", Family, 400, final, "advice"`.
    fn parse(input: ParseStream<'_>) -> syn::Result<Self> {
        input.call(Attribute::parse_outer)?;
        input.parse::<Ident>()?;
        input.parse::<Token![=]>()?;
        let name = input.parse::<LitStr>()?.value();
        input.parse::<Token![,]>()?;
        let family = input.parse::<Ident>()?.to_string().to_lowercase();
        input.parse::<Token![,]>()?;
        let status = input.parse::<LitInt>()?.base10_parse()?;
        input.parse::<Token![,]>()?;
        // `final` is a reserved word.
        input.call(Ident::parse_any)?;
        input.parse::<Token![,]>()?;
        let advice = input.parse::<LitStr>()?.value();
        Ok(Self { name, family, status, advice })
    }
}
