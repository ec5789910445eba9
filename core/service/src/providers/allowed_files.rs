//! The allowlist for file pointers, which restricts files the way the tenant's mounts restrict URIs.

use std::collections::BTreeSet;

use baokit_core::uri::SecretPointer;

use crate::error::{Error, Result};

const FILE: &str = "file:";

/// The file pointers listed in `FILE_ALLOWED_NAMES`. Empty by default.
///
/// An entry is `name` (in the `primary` store), `store:name`, or a full `file:store:name` pointer.
///
/// ```
/// # mod baokit { pub use {baokit_core::*, baokit_service as service}; }
/// use baokit::service::settings::Settings;
/// use baokit::uri::SecretPointer;
///
/// # fn main() -> baokit_service::Result<()> {
/// let lookup = |key: &str| (key == "FILE_ALLOWED_NAMES").then(|| "db-password, certs:key".to_owned());
/// let allowed = Settings::from_lookup(lookup)?.allowed_files;
/// allowed.admit(&SecretPointer::parse("file:primary:db-password")?)?;
/// assert!(allowed.admit(&SecretPointer::parse("file:primary:key")?).is_err());
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct AllowedFiles(BTreeSet<String>);

impl AllowedFiles {
    /// Parses the entries, failing if one isn't a valid file pointer.
    pub(crate) fn parse(names: &[String]) -> baokit_core::Result<Self> {
        names.iter().map(|name| canonical(name)).collect::<baokit_core::Result<_>>().map(Self)
    }

    /// Returns `true` if no files are allowed.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Checks that `pointer` is on the list.
    ///
    /// # Errors
    /// [`PolicyDenied`](crate::Code::PolicyDenied) if it isn't, whether or not the file exists. Database pointers are never on the list.
    pub fn admit(&self, pointer: &SecretPointer) -> Result<()> {
        if self.0.contains(pointer.as_str()) { Ok(()) } else { Err(Error::denial_of(pointer.as_str())) }
    }
}

/// Returns `true` if `reference` starts with `file:`, in any case.
pub(crate) fn is_file(reference: &str) -> bool {
    reference.get(..FILE.len()).is_some_and(|word| word.eq_ignore_ascii_case(FILE))
}

fn canonical(name: &str) -> baokit_core::Result<String> {
    let text = if is_file(name) { name.to_owned() } else { format!("{FILE}{name}") };
    let pointer = SecretPointer::parse(&text).map_err(|_| {
        let error = baokit_core::Error::new(baokit_core::Code::InvalidSetting).about("FILE_ALLOWED_NAMES");
        error.because("each entry must be name or store:name, using only letters, digits, dots, _ and -")
    })?;
    Ok(pointer.as_str().to_owned())
}
