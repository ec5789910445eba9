//! The `headers` setting: extra request headers that a gateway in front of the nodes requires.

use secrecy::SecretString;

use super::draft::{Draft, invalid};
use super::lookup::RawSetting;
use crate::error::Result;
use crate::http::Header;
use crate::secret::from_json;

const MAX_HEADERS: usize = 32;

/// The maximum total size of all header names and values. Servers and proxies rarely accept more.
const MAX_BYTES: usize = 32 * 1024;

/// Headers that users can't set, because baokit sets them itself. All `X-Vault-…` headers are reserved too.
const RESERVED_HEADERS: [&str; 6] =
    ["accept-encoding", "content-type", "dpop", "traceparent", "user-agent", "x-requested-with"];

const SYNTAX_REASON: &str = r#"it must be a JSON object of strings, such as {"CF-Access-Client-Id": "…"}"#;

impl Draft {
    /// Replaces the headers with those of a JSON object.
    pub(super) fn put_headers(&mut self, raw: &RawSetting) -> Result<()> {
        let document = from_json(raw.value.as_bytes()).map_err(|_| invalid(&raw.key, SYNTAX_REASON))?;
        let fields = document.expose().as_object().ok_or_else(|| invalid(&raw.key, SYNTAX_REASON))?;
        self.values.headers.clear();
        for (name, value) in fields {
            let value = value.as_str().ok_or_else(|| invalid(&raw.key, SYNTAX_REASON))?;
            // Header names are case-insensitive, so `X-Key` would silently replace `x-key`.
            if self.values.headers.iter().any(|known| known.name().eq_ignore_ascii_case(name)) {
                return Err(invalid(&raw.key, "two names differ only in case"));
            }
            self.put_header(&raw.key, name, value.into())?;
        }
        Ok(())
    }

    /// Adds a header, replacing any header with the same name. `key` is the name of the setting, for error messages.
    pub(super) fn put_header(&mut self, key: &str, name: &str, value: SecretString) -> Result<()> {
        // Don't quote an invalid name in the error: it may be a secret that was put in the wrong place.
        let header = Header::custom(name, value)
            .map_err(|error| invalid(key, format!("a header is rejected: {}", error.reason().unwrap_or_default())))?;
        let name = header.name();
        if name.starts_with("x-vault-") || RESERVED_HEADERS.contains(&name) {
            return Err(invalid(key, format!("baokit sets {name} itself")));
        }
        let headers = &mut self.values.headers;
        headers.retain(|known| known.name() != name);
        headers.push(header);
        let bytes: usize = headers.iter().map(|header| header.name().len() + header.expose().len()).sum();
        if headers.len() > MAX_HEADERS || bytes > MAX_BYTES {
            return Err(invalid(key, format!("at most {MAX_HEADERS} headers and {MAX_BYTES} bytes are allowed")));
        }
        Ok(())
    }
}
