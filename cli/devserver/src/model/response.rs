//! Backend results and their conversion to OpenBao's JSON envelope.

use super::Response;
use crate::json::Json;

/// A backend's reply: a success, or a failure without an error message.
pub(crate) enum Reply {
    /// 204.
    NoContent,
    /// 404 with an empty list of errors.
    NotFound,
    /// 404 without a body.
    NotFoundNoBody,
    /// A response in the standard envelope.
    Body(Box<Body>),
    /// JSON without an envelope.
    Plain(u16, Json),
}

/// The standard response envelope.
#[derive(Clone, Debug, Default)]
pub(crate) struct Body {
    pub(crate) status: u16,
    pub(crate) data: Json,
    pub(crate) auth: Json,
    pub(crate) wrap_info: Json,
    pub(crate) warnings: Vec<String>,
    pub(crate) lease: u64,
    /// Empty unless the response has a renewable lease.
    pub(crate) lease_id: String,
    /// Whether to also copy `data` to the top level, as the legacy `sys` endpoints do.
    pub(crate) flat: bool,
    /// Whether this is an unwrapped response, which is sent as stored, without a trailing newline.
    pub(crate) unwrapped: bool,
}

impl Body {
    pub(crate) fn data(data: Json) -> Body {
        Body { status: 200, data, ..Body::default() }
    }

    pub(crate) fn auth(auth: Json) -> Body {
        Body { auth, ..Body::data(Json::Null) }
    }

    pub(crate) fn leased(self, lease_id: String, seconds: i64) -> Body {
        Body { lease_id, lease: seconds.unsigned_abs(), ..self }
    }

    pub(crate) fn warn(mut self, warnings: impl IntoIterator<Item = String>) -> Body {
        self.warnings.extend(warnings);
        self
    }

    pub(crate) fn status(mut self, status: u16) -> Body {
        self.status = status;
        self
    }

    pub(crate) fn flat(mut self) -> Body {
        self.flat = true;
        self
    }

    pub(crate) fn write(self, request_id: String) -> Json {
        let mut pairs = Vec::new();
        if let (true, Json::Object(data)) = (self.flat, &self.data) {
            pairs.extend(data.iter().cloned());
        }
        // A wrapped response has no request ID.
        let request_id = if self.wrap_info == Json::Null { request_id } else { String::new() };
        let warnings = if self.warnings.is_empty() { Json::Null } else { Json::strings(self.warnings) };
        pairs.extend(
            [
                ("request_id", Json::Text(request_id)),
                ("lease_id", Json::text(&self.lease_id)),
                ("renewable", Json::Bool(!self.lease_id.is_empty())),
                ("lease_duration", Json::int(self.lease)),
                ("data", self.data),
                ("wrap_info", self.wrap_info),
                ("warnings", warnings),
                ("auth", self.auth),
            ]
            .map(|(k, v)| (k.to_owned(), v)),
        );
        Json::Object(pairs)
    }
}

impl From<Body> for Reply {
    fn from(body: Body) -> Reply {
        Reply::Body(Box::new(body))
    }
}

/// An error status and its message.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ApiError {
    pub(crate) status: u16,
    pub(crate) text: String,
}

impl ApiError {
    pub(crate) fn new(status: u16, text: impl Into<String>) -> ApiError {
        ApiError { status, text: text.into() }
    }

    pub(crate) fn bad_request(text: impl Into<String>) -> ApiError {
        ApiError::new(400, text)
    }

    /// Creates an error in the multierror format that OpenBao uses for errors from its inner layers.
    pub(crate) fn wrapped(status: u16, text: impl AsRef<str>) -> ApiError {
        ApiError::new(status, format!("1 error occurred:\n\t* {}\n\n", text.as_ref()))
    }

    /// Returns the error for a missing, unknown, expired or revoked token.
    pub(crate) fn no_token() -> ApiError {
        ApiError::new(403, "permission denied")
    }

    /// Returns the error for a token that lacks a required capability.
    pub(crate) fn denied() -> ApiError {
        ApiError::wrapped(403, "permission denied")
    }

    pub(crate) fn unsupported_path() -> ApiError {
        ApiError::wrapped(404, "unsupported path")
    }

    pub(crate) fn unsupported_operation() -> ApiError {
        ApiError::wrapped(405, "unsupported operation")
    }
}

pub(crate) type HandlerResult = Result<Reply, ApiError>;

/// Returns a 200 reply with `data`.
pub(crate) fn found(data: Json) -> HandlerResult {
    Ok(Body::data(data).into())
}

/// Returns a list reply, or a 404 if `names` is empty.
pub(crate) fn listed<S: Into<String>>(names: impl IntoIterator<Item = S>) -> HandlerResult {
    match Json::strings(names) {
        Json::List(names) if names.is_empty() => Ok(Reply::NotFound),
        names => found(Json::object([("keys", names)])),
    }
}

/// Builds a response with the standard API headers.
pub(crate) fn response(status: u16, body: Option<&Json>) -> Response {
    let mut text = String::new();
    if let Some(body) = body {
        text = body.write();
        text.push('\n');
    }
    let headers = [
        ("Cache-Control", "no-store"),
        ("Content-Type", "application/json"),
        ("Strict-Transport-Security", "max-age=31536000; includeSubDomains"),
    ];
    let headers = headers.map(|(n, v)| (n.to_owned(), v.to_owned())).to_vec();
    Response { status, headers, body: text.into_bytes() }
}

/// Builds a response with an `errors` array.
pub(crate) fn errors(status: u16, text: Option<&str>) -> Response {
    let list = Json::strings(text);
    response(status, Some(&Json::object([("errors", list)])))
}
