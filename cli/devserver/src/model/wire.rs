//! The HTTP layer: parses the method, path, query and body before dispatching to a backend, and serves
//! the endpoints that are available while sealed.

use super::fields::Fields;
use super::response::{ApiError, Reply, errors, response};
use super::text::{is_printable, parse_duration};
use super::{Call, Model, Op, Request, Response};
use crate::json::{Json, parse};
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum request body size.
pub(crate) const MAX_BODY: usize = 32 << 20;

pub(crate) fn handle(model: &mut Model, now: Duration, request: &Request) -> Response {
    let mut response = respond(model, now, request);
    if let Some(namespace) = request.value("X-Vault-Namespace").filter(|_| has_api_headers(&response)) {
        response.headers.push(("X-Vault-Namespace".into(), namespace.into()));
    }
    if request.method == "HEAD" {
        response.body.clear();
    }
    response
}

fn has_api_headers(response: &Response) -> bool {
    response.headers.iter().any(|(name, _)| name == "Cache-Control")
}

fn respond(model: &mut Model, now: Duration, request: &Request) -> Response {
    let (raw, query) = request.target.split_once('?').unwrap_or((&request.target, ""));
    let Some(bytes) = decode(raw).filter(|_| raw.starts_with('/')) else {
        let headers = vec![
            ("Content-Type".to_owned(), "text/plain; charset=utf-8".to_owned()),
            ("Connection".to_owned(), "close".to_owned()),
        ];
        return Response { status: 400, headers, body: b"400 Bad Request".to_vec() };
    };
    if request.body.len() > MAX_BODY {
        // Keep only `Content-Type`: OpenBao's listener rejects the body before the other headers are set.
        let mut refused = errors(413, Some("http: request body too large"));
        refused.headers.retain(|(name, _)| name == "Content-Type");
        return refused;
    }
    let path = String::from_utf8_lossy(&bytes).into_owned();
    if !path.chars().all(is_printable) {
        return Response { status: 400, headers: Vec::new(), body: Vec::new() };
    }
    if raw.starts_with("//") {
        return errors(404, None);
    }
    if let Some(location) = redirect(raw) {
        return moved(request, &location, query);
    }
    let Some(path) = path.strip_prefix("/v1/") else {
        return if model.sealed && raw.starts_with("/v1") { sealed() } else { errors(404, None) };
    };
    if let Some(response) = seal_exempt_endpoint(model, now, request, path, query) {
        return response;
    }
    let op = match operation(&request.method, query) {
        Ok(op) => op,
        Err(status) => return errors(status, None),
    };
    if model.sealed {
        return sealed();
    }
    if request.value("X-Vault-Namespace").is_some_and(|n| !matches!(n.trim_matches('/'), "" | "root")) {
        return errors(404, Some("namespace not found"));
    }
    match call(now, request, path, query, op) {
        Ok(call) => {
            let valid_text = std::str::from_utf8(&bytes).is_ok();
            let outcome = if !valid_text && matches!(call.op, Op::Write | Op::Patch) {
                Err(ApiError::wrapped(500, "string field contains invalid UTF-8"))
            } else {
                model.dispatch(call)
            };
            finish(model, outcome)
        }
        Err(api_error) => errors(api_error.status, Some(&api_error.text)),
    }
}

fn finish(model: &mut Model, outcome: Result<Reply, ApiError>) -> Response {
    match outcome {
        Ok(Reply::NoContent) => response(204, None),
        Ok(Reply::NotFound) => errors(404, None),
        Ok(Reply::NotFoundNoBody) => response(404, None),
        Ok(Reply::Body(body)) => {
            let (status, bare, id) = (body.status, body.unwrapped || body.status != 200, model.ids.uuid());
            let mut response = response(status, Some(&body.write(id)));
            if bare {
                // OpenBao omits the trailing newline from unwrapped responses and when the backend sets the status.
                response.body.pop();
            }
            response
        }
        Ok(Reply::Plain(status, json)) => response(status, Some(&json)),
        Err(api_error) => errors(api_error.status, Some(&api_error.text)),
    }
}

fn sealed() -> Response {
    errors(503, Some("Vault is sealed"))
}

/// Decodes percent-encoding. Returns `None` if an escape is malformed.
fn decode(text: &str) -> Option<Vec<u8>> {
    let mut out = Vec::with_capacity(text.len());
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        if byte == b'%' {
            let hex = |b: u8| char::from(b).to_digit(16).and_then(|d| u8::try_from(d).ok());
            let (high, low) = (hex(bytes.next()?)?, hex(bytes.next()?)?);
            out.push(high * 16 + low);
        } else {
            out.push(byte);
        }
    }
    Some(out)
}

/// Returns the redirect target, if any: the normalised path, `/ui/`, or a subtree with its trailing slash.
fn redirect(raw: &str) -> Option<String> {
    match raw {
        "/" => return Some("/ui/".into()),
        "/v1/sys" => return Some("/v1/sys/".into()),
        _ => {}
    }
    let mut segments: Vec<&str> = Vec::new();
    for segment in raw.split('/') {
        match segment {
            "" | "." => {}
            ".." => {
                segments.pop();
            }
            other => segments.push(other),
        }
    }
    let mut clean = format!("/{}", segments.join("/"));
    if raw.ends_with('/') && clean != "/" {
        clean.push('/');
    }
    (clean != raw).then_some(clean)
}

fn moved(request: &Request, location: &str, query: &str) -> Response {
    let location = if query.is_empty() { location.to_owned() } else { format!("{location}?{query}") };
    let mut moved = response(307, None);
    moved.headers.retain(|(name, _)| name != "Content-Type");
    if matches!(request.method.as_str(), "GET" | "HEAD") {
        moved.headers.push(("Content-Type".into(), "text/html; charset=utf-8".into()));
    }
    if request.method == "GET" {
        let escaped = location.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
        let escaped = escaped.replace('"', "&#34;").replace('\'', "&#39;");
        moved.body = format!("<a href=\"{escaped}\">Temporary Redirect</a>.\n\n").into_bytes();
    }
    moved.headers.push(("Location".into(), location));
    moved
}

/// Handles the endpoints that bypass `dispatch` and are available while sealed. Returns `None` for any other path.
fn seal_exempt_endpoint(
    model: &mut Model,
    now: Duration,
    request: &Request,
    path: &str,
    query: &str,
) -> Option<Response> {
    let method = request.method.as_str();
    let allowed: &[&str] = match path {
        "sys/health" => &["GET", "HEAD"],
        "sys/seal-status" | "sys/leader" => &["GET"],
        "sys/init" => &["GET", "PUT", "POST"],
        "sys/unseal" | "sys/seal" | "sys/step-down" => &["PUT", "POST"],
        _ => return None,
    };
    if !allowed.contains(&method) {
        return Some(errors(405, None));
    }
    let outcome = match path {
        "sys/health" => Ok(model.health(now, &pairs(query))),
        "sys/seal-status" => Ok(Reply::Plain(200, model.seal_status())),
        "sys/leader" => Ok(Reply::Plain(200, Json::object([("ha_enabled", Json::Bool(false))]))),
        "sys/init" if method != "GET" => body_fields(request).and_then(|fields| model.initialize(&fields)),
        "sys/init" => Ok(Reply::Plain(200, Json::object([("initialized", Json::Bool(model.initialized))]))),
        "sys/unseal" => body_fields(request).and_then(|fields| model.unseal_key(&fields)),
        _ => model.seal_or_step_down(now, request, path),
    };
    Some(finish(model, outcome))
}

fn operation(method: &str, query: &str) -> Result<Op, u16> {
    match method {
        "GET" => {
            let query = pairs(query);
            let mut op = Op::Read;
            for (name, requested) in [("list", Op::List), ("scan", Op::Scan)] {
                match query.get(name).map(String::as_str) {
                    None | Some("" | "0" | "f" | "F" | "false" | "FALSE" | "False") => {}
                    Some("1" | "t" | "T" | "true" | "TRUE" | "True") if op == Op::Read => op = requested,
                    Some(_) => return Err(400),
                }
            }
            Ok(op)
        }
        "POST" | "PUT" => Ok(Op::Write),
        "LIST" => Ok(Op::List),
        "SCAN" => Ok(Op::Scan),
        "DELETE" => Ok(Op::Delete),
        "PATCH" => Ok(Op::Patch),
        "HEAD" | "OPTIONS" => Ok(Op::Head),
        _ => Err(405),
    }
}

/// Parses a request into a [`Call`].
fn call(now: Duration, request: &Request, path: &str, query: &str, op: Op) -> Result<Call, ApiError> {
    let mut path = path.to_owned();
    let fields = match op {
        Op::Write => body_fields(request)?,
        Op::Patch => {
            let media = request.value("Content-Type").unwrap_or_default();
            let media = media.split(';').next().unwrap_or_default().trim();
            match media {
                "" => return Err(ApiError::bad_request("mime: no media type")),
                "application/merge-patch+json" => {}
                other => {
                    let text = format!("PATCH requires Content-Type of application/merge-patch+json, provided {other}");
                    return Err(ApiError::new(415, text));
                }
            }
            body_fields(request)?
        }
        Op::Head => Fields::default(),
        Op::Read | Op::List | Op::Scan | Op::Delete => {
            let mut all = BTreeMap::new();
            for (name, value) in pair_list(query) {
                let selects_op = matches!(name.as_str(), "list" | "scan") && !value.is_empty();
                if !selects_op {
                    all.entry(name).or_insert_with(Vec::new).push(Json::Text(value));
                }
            }
            // A repeated parameter becomes a list.
            let one = |mut values: Vec<Json>| match values.len() {
                1 => values.remove(0),
                _ => Json::List(values),
            };
            Fields(all.into_iter().map(|(name, values)| (name, one(values))).collect())
        }
    };
    if matches!(op, Op::List | Op::Scan) && !path.ends_with('/') {
        path.push('/');
    }
    if request.method == "OPTIONS" {
        return Err(ApiError::bad_request("cannot handle internal-only request operation"));
    }
    let token = request
        .value("X-Vault-Token")
        .map(str::to_owned)
        .or_else(|| request.value("Authorization").and_then(|v| v.strip_prefix("Bearer ")).map(str::to_owned));
    let token = token.filter(|token| !token.is_empty());
    let wrap = match request.value("X-Vault-Wrap-TTL").map(parse_duration) {
        None => 0,
        Some(Ok(ttl)) if ttl < 0 => {
            return Err(ApiError::bad_request(
                "error parsing X-Vault-Wrap-TTL header: requested wrap ttl cannot be negative",
            ));
        }
        Some(Ok(ttl)) => ttl,
        Some(Err(e)) => return Err(ApiError::bad_request(format!("error parsing X-Vault-Wrap-TTL header: {e}"))),
    };
    Ok(Call { op, path, fields, token, now, wrap, ..Call::default() })
}

/// Parses the body as JSON, or as a form if it has the form content type and doesn't look like JSON.
fn body_fields(request: &Request) -> Result<Fields, ApiError> {
    let form = request.value("Content-Type").is_some_and(|v| v.starts_with("application/x-www-form-urlencoded"));
    if form && !request.body.starts_with(b"{") {
        let text = String::from_utf8_lossy(&request.body);
        return Ok(Fields(pairs(&text).into_iter().map(|(k, v)| (k, Json::Text(v))).collect()));
    }
    let value = parse(&request.body).map_err(|e| {
        let refused = e.starts_with("exceeded maximum number");
        let what = if refused { "refused JSON input due to high complexity" } else { "failed to decode JSON input" };
        ApiError::bad_request(format!("{what}: {e}"))
    })?;
    let kind = match value {
        None | Some(Json::Null) => return Ok(Fields::default()),
        Some(Json::Object(pairs)) => return Ok(Fields(pairs.into_iter().collect())),
        Some(Json::List(_)) => "array",
        Some(Json::Text(_)) => "string",
        Some(Json::Number(_)) => "number",
        Some(Json::Bool(_)) => "bool",
    };
    Err(ApiError::bad_request(format!(
        "failed to decode JSON input: json: cannot unmarshal {kind} into Go value of type map[string]interface {{}}"
    )))
}

/// Parses a query string or form. For duplicate names, the first value wins.
pub(crate) fn pairs(text: &str) -> BTreeMap<String, String> {
    let mut out = BTreeMap::new();
    for (name, value) in pair_list(text) {
        out.entry(name).or_insert(value);
    }
    out
}

/// Returns all name-value pairs. As in Go, pairs that are malformed or contain a semicolon are dropped.
fn pair_list(text: &str) -> Vec<(String, String)> {
    let mut out = Vec::new();
    for pair in text.split('&').filter(|pair| !pair.is_empty() && !pair.contains(';')) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let plain = |s: &str| decode(&s.replace('+', " ")).map(|b| String::from_utf8_lossy(&b).into_owned());
        if let (Some(name), Some(value)) = (plain(name), plain(value)) {
            out.push((name, value));
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_non_normalised_paths_redirect() {
        assert_eq!(redirect("/v1/secret//data/a").as_deref(), Some("/v1/secret/data/a"));
        assert_eq!(redirect("/v1/secret/data/x/../a").as_deref(), Some("/v1/secret/data/a"));
        assert_eq!(redirect("/v1/secret/data/..").as_deref(), Some("/v1/secret"));
        assert_eq!(redirect("/v1/a/./").as_deref(), Some("/v1/a/"));
        assert_eq!(redirect("/../../x").as_deref(), Some("/x"));
        assert_eq!(redirect("/v1/secret/data/%2e%2e/a"), None);
        assert_eq!(redirect("/v1/secret/data/a/"), None);
    }
}
