//! `baokit._baokit`: the native extension module of the Python package.
//!
//! A thin binding over the `baokit` crate: it converts values and waits with the GIL released. Anything that doesn't
//! need Rust, such as the exception and result classes, is in the package's Python files.
//!
//! - Classes: `client`, `kv2`, `sys`, `watch`, `keep`, `pool`, `transit`, `rotation` and `send` (raw requests).
//! - Conversions: `arguments`, `durations`, `certificate`, `settings`, `results`, `values`, `uris`, `references` and
//!   `errors`.
//! - Runtime: `run`, `blocked` (threads), `inbox` (event loops), `process` (forks), `token` and `login` (the callbacks),
//!   `steps` (a rotation's steps), `observe` (the observer), `closing` (an awaitable `close`) and `modules` (imports).
//! - Tools: `enforcer`, `checks` and `caller` (policy enforcement), `asgi` (the Secrets API) and `command` (the `baokit`
//!   command).

mod arguments;
mod asgi;
mod blocked;
mod caller;
mod certificate;
mod checks;
mod client;
mod closing;
mod command;
mod durations;
mod enforcer;
mod errors;
mod inbox;
mod keep;
mod kv2;
mod login;
mod modules;
mod observe;
mod pool;
mod process;
mod references;
mod results;
mod rotation;
mod run;
mod send;
mod settings;
mod steps;
mod sys;
mod tls;
mod token;
mod transit;
mod uris;
mod values;
mod watch;

/// The names that `baokit/__init__.py` re-exports or that the package's other modules import.
// `process` relies on the GIL to keep a fork or a garbage collection from running while a client is locked or cloned.
// By default, pyo3 tells a free-threaded interpreter that a module is safe without it.
#[pyo3::pymodule(gil_used = true)]
mod _baokit {
    use pyo3::prelude::*;

    #[pymodule_export]
    use crate::asgi::{Exchange, SecretsApi};
    #[pymodule_export]
    use crate::caller::VerifiedCaller;
    #[pymodule_export]
    use crate::checks::{_setting_names, Checks, UsedTokens};
    #[pymodule_export]
    use crate::client::{AsyncClient, Client};
    #[pymodule_export]
    use crate::command::_command;
    #[pymodule_export]
    use crate::enforcer::Enforcer;
    #[pymodule_export]
    use crate::errors::_error_codes;
    #[pymodule_export]
    use crate::keep::{AsyncKept, AsyncKeptChanges, Kept, KeptChanges};
    #[pymodule_export]
    use crate::kv2::{AsyncKv2, Kv2};
    #[pymodule_export]
    use crate::pool::{PyAttempts, PyLogin, PyPoolCredential};
    #[pymodule_export]
    use crate::references::{_classify, _classify_setting, _is_own_setting, _read_references, _reject_encoded};
    #[pymodule_export]
    use crate::rotation::Rotation;
    #[pymodule_export]
    use crate::send::ApiResponse;
    #[pymodule_export]
    use crate::sys::{AppRole, AsyncAppRole, AsyncRaft, AsyncSys, Raft, Sys};
    #[pymodule_export]
    use crate::tls::_is_client_certificate;
    #[pymodule_export]
    use crate::transit::{AsyncTransit, Plaintext, Transit};
    #[pymodule_export]
    use crate::uris::{_parse_pointer, _parse_prefix, _parse_ref, _parse_uri, escape, join_uri};
    #[pymodule_export]
    use crate::values::{Secret, SecretValue};
    #[pymodule_export]
    use crate::watch::{AsyncWatch, Watch};

    #[pymodule_export]
    use baokit_python_testing::DevServer;
    #[pymodule_export]
    #[allow(non_upper_case_globals, reason = "Python's name")]
    const __version__: &str = env!("CARGO_PKG_VERSION");

    #[pymodule_init]
    fn set_up(py: Python<'_>) -> PyResult<()> {
        Py::new(py, crate::FirstObject)?;
        crate::run::set_up(py)
    }
}

/// Created at import. For the first object with a `__dict__`, pyo3 0.30 releases the GIL between allocating and
/// initialising it. If that were a client, a garbage collection on another thread would crash in its `__traverse__`.
#[pyo3::pyclass(frozen, dict)]
struct FirstObject;
