//! Response wrapping: stores a response behind a single-use token.

use super::fields::Kind;
use super::policy::Rule;
use super::response::{ApiError, Body, HandlerResult, found};
use super::text::rfc3339;
use super::token::Token;
use super::{Call, Model, Op, hcl};
use crate::json::Json;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// The name and rules of a wrapping token's only policy.
pub(crate) const POLICY: &str = "response-wrapping";
pub(crate) static RULES: LazyLock<Vec<Rule>> = LazyLock::new(|| {
    let source = r#"
        path "cubbyhole/response" { capabilities = ["create", "read"] }
        path "sys/wrapping/unwrap" { capabilities = ["update"] }
    "#;
    hcl::parse(source).unwrap_or_default()
});

impl Model {
    /// Stores `body` under a new wrapping token and returns the `wrap_info`.
    pub(crate) fn new_wrapping_token(&mut self, path: &str, now: Duration, ttl: i64, body: Body) -> Json {
        let (id, accessor) = (self.ids.token(), self.ids.letters(24));
        let mut info = vec![
            ("token", Json::text(&id)),
            ("accessor", Json::text(&accessor)),
            ("ttl", Json::int(ttl)),
            ("creation_time", Json::Text(rfc3339(now))),
            ("creation_path", Json::text(path)),
        ];
        if let Some(inner) = body.auth.get("accessor") {
            info.push(("wrapped_accessor", inner.clone()));
        }
        let token = Token::new(id.clone(), accessor, now, ttl);
        let token = Token { policies: vec![POLICY.into()], num_uses: 1, path: path.to_owned(), ..token };
        self.tokens.insert(id.clone(), Arc::new(token));
        self.wrapped.insert(id, Arc::new(body));
        Json::object(info)
    }

    /// Returns an error unless the request has a valid wrapping token.
    pub(crate) fn valid_wrapping_token(&self, call: &Call) -> Result<(), ApiError> {
        let Some(token) = call.fields.non_empty("token").or_else(|| call.token.clone()) else {
            return Err(ApiError::new(403, "error validating wrapping token: token is empty"));
        };
        if !self.wrapped.contains_key(&token) || !self.tokens.contains_key(&token) {
            return Err(ApiError::bad_request("wrapping token is not valid or does not exist"));
        }
        Ok(())
    }

    pub(crate) fn wrapping_endpoint(&mut self, call: &mut Call, what: &str) -> HandlerResult {
        if what == "wrap" {
            return self.wrap_parameters(call);
        }
        if call.op != Op::Write {
            return Err(ApiError::unsupported_operation());
        }
        call.accept(&[], &[("token", Kind::Text)])?;
        let token = call.fields.non_empty("token").unwrap_or(call.own_token());
        let invalid = || ApiError::bad_request("wrapping token is not valid or does not exist");
        match what {
            "unwrap" => {
                let body = self.wrapped.remove(&token).ok_or_else(invalid)?;
                self.revoke_tree(&token);
                Ok(Body { unwrapped: true, ..Arc::unwrap_or_clone(body) }.into())
            }
            "lookup" => {
                let held = self.tokens.get(&token).ok_or_else(invalid)?;
                found(Json::map([
                    ("creation_path", Json::text(&held.path)),
                    ("creation_time", Json::Text(rfc3339(held.created))),
                    ("creation_ttl", Json::int(held.ttl)),
                ]))
            }
            "rewrap" => {
                let held = self.tokens.get(&token).ok_or_else(invalid)?;
                let (path, ttl) = (held.path.clone(), held.ttl);
                let body = self.wrapped.remove(&token).ok_or_else(invalid)?;
                self.revoke_tree(&token);
                let info = self.new_wrapping_token(&path, call.now, ttl, Arc::unwrap_or_clone(body));
                Ok(Body { wrap_info: info, ..Body::data(Json::Null) }.into())
            }
            _ => Err(ApiError::unsupported_path()),
        }
    }

    /// Handles `sys/wrapping/wrap`, which wraps the request's own parameters.
    fn wrap_parameters(&mut self, call: &mut Call) -> HandlerResult {
        if call.op != Op::Write {
            return Err(ApiError::unsupported_operation());
        }
        if call.wrap == 0 {
            return Err(ApiError::bad_request("endpoint requires response wrapping to be used"));
        }
        found(Json::map(std::mem::take(&mut call.fields.0)))
    }
}
