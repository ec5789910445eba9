//! The setters that take a [`Path`]. They are separate from the setters that take a string, because changing those
//! parameter types would break existing callers.

use std::path::Path;

use super::Builder;
use crate::config::{Credential, Pem, invalid};
use crate::error::Result;

/// Settings from files. [`build`](Builder::build) fails if a path isn't valid UTF-8.
impl<T> Builder<T> {
    /// Sets the private CA from a PEM file, or a directory of them, like [`ca_path`](Self::ca_path).
    pub fn ca_file(self, path: impl AsRef<Path>) -> Self {
        self.try_set(|draft| draft.put_ca("ca_file", Pem::File(path_to_string("ca_file", path.as_ref())?)))
    }

    /// Sets the TLS client certificate and its key from PEM files. If one file contains both, pass it twice.
    pub fn client_certificate_files(self, certificate: impl AsRef<Path>, key: impl AsRef<Path>) -> Self {
        self.try_set(|draft| {
            let names = ("client_certificate_files", "client_certificate_files key");
            let certificate = Pem::File(path_to_string(names.0, certificate.as_ref())?);
            let key = Pem::File(path_to_string(names.1, key.as_ref())?);
            draft.put_client_certificate(names, certificate, key)
        })
    }

    /// Reads the token from a file, like [`token_file`](Self::token_file).
    pub fn token_path(self, path: impl AsRef<Path>) -> Self {
        self.try_credential(path_to_string("token_path", path.as_ref()).map(Credential::token_file))
    }

    /// Logs in with a JWT from a file, like [`jwt_file`](Self::jwt_file).
    pub fn jwt_path(self, role: impl Into<String>, path: impl AsRef<Path>) -> Self {
        self.try_credential(path_to_string("jwt_path", path.as_ref()).and_then(|path| Credential::jwt_file(role, path)))
    }
}

fn path_to_string(setter: &'static str, path: &Path) -> Result<String> {
    path.to_str().map(str::to_owned).ok_or_else(|| invalid(setter, "the path isn't valid UTF-8"))
}
