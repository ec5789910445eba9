//! The result for one item of a batch. UniFFI has no generics, so each value type has its own enum.

use std::sync::Arc;

use crate::error::BaokitError;
use crate::secret::Secret;
use crate::transit::Plaintext;

macro_rules! items {
    ($($(#[$doc:meta])* $name:ident($core:ty => $ffi:ty) = $convert:expr;)*) => {$(
        $(#[$doc])*
        #[allow(missing_docs, reason = "each variant's only field is described by the variant")]
        #[allow(clippy::large_enum_variant, reason = "UniFFI passes fields by value, and each item is converted once")]
        #[derive(uniffi::Enum)]
        pub enum $name {
            /// The item's value.
            Success { value: $ffi },
            /// Why the item failed.
            Failure { error: BaokitError },
        }

        impl From<baokit_core::Result<$core>> for $name {
            fn from(result: baokit_core::Result<$core>) -> Self {
                match result.map($convert) {
                    Ok(value) => Self::Success { value },
                    Err(error) => Self::Failure { error: error.into() },
                }
            }
        }
    )*};
}

items! {
    /// A ciphertext or signature, or its error.
    StringItem(String => String) = String::from;
    /// Whether a signature is valid, or its error.
    BoolItem(bool => bool) = bool::from;
    /// A plaintext, or its error.
    PlaintextItem(baokit_core::Plaintext => Arc<Plaintext>) = |it| Arc::new(Plaintext(it));
    /// A secret, or its error.
    SecretItem(baokit_core::Secret => Arc<Secret>) = |it| Arc::new(Secret(it));
}

pub(crate) fn items<T, Item: From<T>>(results: Vec<T>) -> Vec<Item> {
    results.into_iter().map(Item::from).collect()
}
