//! The results of operations, as UniFFI records. The build script generates the records that mirror core's structs.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::time::Duration;

use crate::error::Result;
use crate::secret::Hidden;

include!(concat!(env!("OUT_DIR"), "/results.rs"));

/// The names in a folder. A folder's name ends in a slash. Each name can be passed back unchanged.
#[derive(Clone, Debug, uniffi::Record)]
pub struct Names {
    /// The names, in byte order.
    pub names: Vec<String>,
    /// Whether the list has every name. Names may be missing if a policy both hides names and limits the page size.
    pub is_complete: bool,
}

/// The names in a folder, with the metadata of each secret.
#[derive(Clone, uniffi::Record)]
pub struct Entries {
    /// The entries, in byte order of their names.
    pub entries: Vec<Entry>,
    /// Whether the list has every name. Names may be missing if a policy both hides names and limits the page size.
    pub is_complete: bool,
}

/// Fetches all pages of a list. Returns the items and whether the list is complete.
pub(crate) async fn all<T>(mut pages: baokit::Pages<T>) -> Result<(Vec<T>, bool)> {
    let items = pages.all().await?;
    Ok((items, pages.is_complete()))
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry(name={}, …)", self.name)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Versions(current_version={}, versions={:?}, …)", self.current_version, self.versions)
    }
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Metadata(current_version={}, versions={:?}, …)", self.current_version, self.versions)
    }
}

/// Converts one of core's result types, or one of their fields, into the type that UniFFI exports.
pub(crate) trait IntoFfi {
    type Ffi;

    fn into_ffi(self) -> Self::Ffi;
}

macro_rules! into_ffi {
    ($($($type:ty),+ => |$it:ident| -> $ffi:ty $value:block)*) => {
        $($(impl IntoFfi for $type {
            type Ffi = $ffi;

            fn into_ffi(self) -> $ffi {
                let $it = self;
                $value
            }
        })+)*
    };
}

into_ffi! {
    (), bool, u8, u32, u64, i64, String => |it| -> Self { it }
    Duration => |it| -> u64 { it.as_secs() }
    baokit::Created, baokit::SecretUri => |it| -> String { it.to_string() }
    baokit::SecretValue => |it| -> Hidden { it.into() }
}

impl<T: IntoFfi> IntoFfi for Option<T> {
    type Ffi = Option<T::Ffi>;

    fn into_ffi(self) -> Self::Ffi {
        self.map(T::into_ffi)
    }
}

impl<T: IntoFfi> IntoFfi for Vec<T> {
    type Ffi = Vec<T::Ffi>;

    fn into_ffi(self) -> Self::Ffi {
        self.into_iter().map(T::into_ffi).collect()
    }
}

impl<T: IntoFfi> IntoFfi for BTreeMap<String, T> {
    type Ffi = HashMap<String, T::Ffi>;

    fn into_ffi(self) -> Self::Ffi {
        self.into_iter().map(|(key, value)| (key, value.into_ffi())).collect()
    }
}
