//! `baokit._baokit`: the Rust half of the Python package baokit.
//!
//! A shell around the crate `baokit`: it turns Python's values into Rust's and back, waits with the
//! interpreter lock released, and decides nothing. `client` has the two clients, `kv2` their KVv2 engines, `sys` their
//! operations for operators, `watch` and `rotation` what else they make, `process` what they share, `run` how their
//! calls are waited for (by threads in `blocked`, by event loops in `inbox`), `arguments` and `durations` what they take, `answers` what
//! they return, `send` requests of any kind, `settings` what they are made with, `token` a program's function that
//! returns the token, `values` JSON and secrets, `uris` URIs, `errors` exceptions, `enforcer` policy enforcement, `asgi`
//! the Secrets API, `doctor` the examination of a cluster. What needs no Rust, such as the classes of exceptions and answers, is in the package's Python files.

mod answers;
mod arguments;
mod asgi;
mod blocked;
mod client;
mod doctor;
mod durations;
mod enforcer;
mod errors;
mod inbox;
mod kv2;
mod process;
mod rotation;
mod run;
mod send;
mod settings;
mod sys;
mod token;
mod uris;
mod values;
mod watch;

/// Everything that `baokit/__init__.py` exports, and what the package's other files import.
#[pyo3::pymodule]
mod _baokit {
    use pyo3::prelude::*;

    #[pymodule_export]
    use crate::asgi::{Exchange, SecretsApi};
    #[pymodule_export]
    use crate::client::{AsyncClient, Client};
    #[pymodule_export]
    use crate::doctor::_doctor;
    #[pymodule_export]
    use crate::enforcer::Enforcer;
    #[pymodule_export]
    use crate::errors::_error_codes;
    #[pymodule_export]
    use crate::kv2::{AsyncKv2, Kv2};
    #[pymodule_export]
    use crate::rotation::Rotation;
    #[pymodule_export]
    use crate::send::ApiResponse;
    #[pymodule_export]
    use crate::sys::{AppRole, AsyncAppRole, AsyncRaft, AsyncSys, Raft, Sys};
    #[pymodule_export]
    use crate::uris::{_parse_pointer, _parse_prefix, _parse_ref, _parse_uri, escape};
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
        crate::run::set_up(py)
    }
}
