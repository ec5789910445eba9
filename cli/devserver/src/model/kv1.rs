//! KV version 1: one value per path. Cubbyholes use the same code with a different lease duration.

use super::fields::Kind;
use super::response::{ApiError, Body, HandlerResult, Reply, found, listed};
use super::text::parse_duration;
use super::{Call, Op, kv2_list};
use crate::json::Json;
use std::collections::BTreeMap;

/// The values by path.
#[derive(Clone, Debug, Default)]
pub(crate) struct Store(BTreeMap<String, Json>);

impl Store {
    pub(crate) fn has(&self, path: &str) -> bool {
        self.0.contains_key(path)
    }
}

pub(crate) fn handle(
    store: &mut Store,
    call: &mut Call,
    path: &str,
    limit: Option<usize>,
    lease: i64,
) -> HandlerResult {
    match call.op {
        Op::Read => {
            call.accept(&["path"], &[])?;
            let Some(value) = store.0.get(path) else { return Ok(Reply::NotFound) };
            let given = value.get("ttl").or(value.get("lease")).filter(|_| lease > 0);
            let seconds = match given {
                Some(Json::Text(text) | Json::Number(text)) => parse_duration(text).unwrap_or(lease),
                _ => lease,
            };
            let mut body = Body::data(value.clone());
            body.lease = u64::try_from(seconds).unwrap_or(0);
            Ok(body.into())
        }
        Op::Write => {
            if path.is_empty() {
                return Err(ApiError::bad_request("missing path"));
            }
            if call.fields.0.is_empty() {
                return Err(ApiError::bad_request("missing data fields"));
            }
            let value = Json::map(std::mem::take(&mut call.fields.0));
            check_entry_size(&value, limit)?;
            store.0.insert(path.to_owned(), value);
            Ok(Reply::NoContent)
        }
        Op::Delete => {
            store.0.remove(path);
            Ok(Reply::NoContent)
        }
        Op::List => {
            call.accept(&["path"], &[("after", Kind::Text), ("limit", Kind::Int)])?;
            let keys = kv2_list::children(store.0.keys(), path);
            listed(kv2_list::page(keys, &call.fields))
        }
        Op::Scan => {
            call.accept(&["path"], &[("after", Kind::Text), ("limit", Kind::Int)])?;
            let keys = kv2_list::descendants(&store.0.keys().collect::<Vec<_>>(), path);
            found(Json::object([("keys", Json::strings(keys))]))
        }
        Op::Patch | Op::Head => Err(ApiError::unsupported_operation()),
    }
}

/// Returns the storage backend's error if `value` exceeds the entry size limit.
pub(crate) fn check_entry_size(value: &Json, limit: Option<usize>) -> Result<(), ApiError> {
    let Some(limit) = limit else { return Ok(()) };
    let size = value.write().len();
    if size <= limit {
        return Ok(());
    }
    let text = format!("put failed due to value being too large; got {size} bytes, max {limit} bytes");
    Err(ApiError::wrapped(500, text))
}
