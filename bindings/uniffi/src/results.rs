//! The results of operations, as UniFFI records. The build script generates the records that mirror core's structs.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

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

// These records print themselves, so that they can omit `custom_metadata`.

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Entry(name={}, …)", self.name)
    }
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Versions(currentVersion={}, versions={:?}, …)", self.current_version, numbers(&self.versions))
    }
}

impl fmt::Display for Metadata {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Metadata(currentVersion={}, versions={:?}, …)", self.current_version, numbers(&self.versions))
    }
}

fn numbers(versions: &[Version]) -> Vec<u64> {
    versions.iter().map(|version| version.version).collect()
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
    baokit_core::ChangeReason, baokit_core::Created, baokit_core::SecretUri => |it| -> String { it.to_string() }
    baokit_core::SecretValue => |it| -> Hidden { it.into() }
}

impl<T: IntoFfi> IntoFfi for Option<T> {
    type Ffi = Option<T::Ffi>;

    fn into_ffi(self) -> Self::Ffi {
        self.map(T::into_ffi)
    }
}

impl<T: IntoFfi + Clone> IntoFfi for Arc<T> {
    type Ffi = T::Ffi;

    fn into_ffi(self) -> Self::Ffi {
        Arc::unwrap_or_clone(self).into_ffi()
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
