//! Runs a real OpenBao server for tests. Finds the binary installed by `tests/openbao/fetch`, starts it on a free
//! port of 127.0.0.1, waits until it is ready, and kills it when the [`Server`] is dropped.
//!
//! ```no_run
//! use baokit_openbao::{Server, Version};
//!
//! let server = Server::start(Version::V2_7_2)?;
//! let _settings = [("OPENBAO_URL", server.url()), ("OPENBAO_TOKEN", server.root_token())];
//! # Ok::<(), std::io::Error>(())
//! ```
//!
//! Tests in other languages start it through this package's binary.
//!
//! Set `BAO_BIN` to use a different binary for every version.

mod port;
mod proxy;
mod server;
pub mod wire;

pub use port::free_address;
pub use proxy::Proxy;
pub use server::{Server, Settings, Unsealing};

use std::io;
use std::path::{Path, PathBuf};

/// An OpenBao version that tests can start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Version {
    /// OpenBao 2.7.2, the current version.
    V2_7_2,
    /// OpenBao 2.6.2, the last version without consistency headers.
    V2_6_2,
    /// OpenBao 2.6.1, the oldest version available. `tests/openbao/fetch` only downloads it on request.
    V2_6_1,
}

impl Version {
    /// The versions that everything is tested on: the current one, and the last without consistency headers.
    pub const ALL: [Version; 2] = [Version::V2_7_2, Version::V2_6_2];

    /// Returns the version string, such as `2.7.2`.
    pub fn as_str(self) -> &'static str {
        match self {
            Version::V2_7_2 => "2.7.2",
            Version::V2_6_2 => "2.6.2",
            Version::V2_6_1 => "2.6.1",
        }
    }

    /// Returns the path of the binary, or an error that explains how to install it.
    pub fn binary(self) -> io::Result<PathBuf> {
        if let Some(named) = std::env::var_os("BAO_BIN").filter(|named| !named.is_empty()) {
            return Ok(PathBuf::from(named));
        }
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(".servers").join(self.as_str()).join("bao");
        if path.is_file() {
            return Ok(path);
        }
        Err(io::Error::new(
            io::ErrorKind::NotFound,
            format!("the OpenBao {} server is not installed: run tests/openbao/fetch {0} first", self.as_str()),
        ))
    }
}

impl std::fmt::Display for Version {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.as_str())
    }
}
