//! The keywords `login` and `jwt`, which are functions that the client calls for each login, and an `env`'s AWS keys.

use std::sync::Arc;

use baokit::{Code, Error, LoginRequest, Settings, SettingsBuilder};
use baokit_core::config::table::{Group, SETTINGS};
use baokit_core::identity::AwsCredentials;
use pyo3::prelude::*;
use pyo3::types::PyTuple;

use crate::arguments::text;
use crate::errors::{Causes, raise, wrong_type, wrong_value};
use crate::token::Callbacks;
use crate::values::secret_value;

const CODE: Code = Code::InvalidSetting;

/// A keyword that takes a login function.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Keyword {
    Login,
    Jwt,
}

impl Keyword {
    pub const ALL: [Self; 2] = [Self::Login, Self::Jwt];

    pub fn name(self) -> &'static str {
        match self {
            Self::Login => "login",
            Self::Jwt => "jwt",
        }
    }

    /// Returns `true` if the keyword `other` may be passed along with this one.
    fn allows(self, other: &str) -> bool {
        match other {
            "login" | "jwt" => other == self.name(),
            "auth_method" | "auth_role" | "auth_mount" => self == Self::Jwt,
            "auth_namespace" | "inline" | "keep_token_alive" => true,
            _ => !SETTINGS.iter().any(|setting| setting.name == other && setting.group == Group::Login),
        }
    }
}

/// The application's function, and the keyword that it was passed as.
pub struct Function {
    pub keyword: Keyword,
    callable: Py<PyAny>,
}

impl Function {
    /// Checks that the argument is callable.
    pub fn read(keyword: Keyword, value: &Bound<'_, PyAny>, code: Code) -> PyResult<Self> {
        let expected = match keyword {
            Keyword::Login => "a function that returns (path, body)",
            Keyword::Jwt => "a function that returns a JWT (pass a string as id_token)",
        };
        if !value.is_callable() {
            return Err(wrong_type(keyword.name(), expected, value, code));
        }
        Ok(Self { keyword, callable: value.clone().unbind() })
    }

    /// Makes the function the credential. Fails if one of the `given` keywords belongs to another login.
    pub fn apply<'a>(
        self,
        py: Python<'_>,
        builder: SettingsBuilder,
        mut given: impl Iterator<Item = &'a str>,
        callbacks: &mut Callbacks,
    ) -> PyResult<SettingsBuilder> {
        if let Some(other) = given.find(|name| !self.keyword.allows(name)) {
            let reason = format!("{other} belongs to another login: remove one of them");
            return Err(raise(py, Error::new(CODE).about(self.keyword.name()).because(reason)));
        }
        // Drop its exceptions: a traceback would print their messages, which may contain a credential.
        let (function, causes) = (self.callable.into_bound(py), &Causes::default());
        if self.keyword == Keyword::Jwt {
            let callback = callbacks.add("TokenCallback", function, causes)?;
            return Ok(builder.jwt_from(move || callback.clone().call::<String>(None)));
        }
        let callback = callbacks.add("LoginCallback", function, causes)?;
        Ok(builder.login_from(move || {
            let returned = callback.clone().call::<Returned>(None);
            async { returned.await.and_then(|it| it.0) }
        }))
    }
}

/// Returns the keys of `env` if the client logs in with AWS IAM, and they aren't the process's.
pub fn own_aws_keys(settings: &Settings, env: &Bound<'_, PyAny>) -> PyResult<Option<Arc<AwsCredentials>>> {
    if settings.describe().get("credential").is_none_or(|kind| kind != "aws") {
        return Ok(None);
    }
    let keys = env.py().import("baokit._environment")?.call_method1("own_aws_keys", (env,))?;
    let keys: Option<(String, String, String)> = keys.extract()?;
    Ok(keys.map(|(id, secret, token)| Arc::new(AwsCredentials::new(id, secret.into(), Some(token.into())))))
}

/// The `(path, body)` that a login function returns, or what is wrong with it.
struct Returned(Result<LoginRequest, String>);

impl FromPyObject<'_, '_> for Returned {
    type Error = PyErr;

    fn extract(value: Borrowed<'_, '_, PyAny>) -> PyResult<Self> {
        Ok(Self(request(&value).map_err(|error| error.value(value.py()).to_string())))
    }
}

fn request(value: &Bound<'_, PyAny>) -> PyResult<LoginRequest> {
    let pair = value.cast::<PyTuple>()?;
    if pair.len() != 2 {
        return Err(wrong_value(value.py(), "login", "it must return (path, body)", CODE));
    }
    let path = text("the login's path", &pair.get_item(0)?, CODE)?;
    Ok(LoginRequest::new(path, secret_value("the login's body", &pair.get_item(1)?, CODE)?))
}
