//! Receives request bodies within a memory budget that the requests of an instance share.

use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;

use baokit_core::{Host, within};
use baokit_service::Code;
use baokit_service::api::Request;
use bytes::Bytes;
use http::HeaderMap;
use http::header::CONTENT_LENGTH;
use http_body::Body;
use http_body_util::BodyExt;
use zeroize::Zeroizing;

use crate::body::BodyBuffer;
use crate::host::NativeHost;

thread_local! {
    static SHARES: RefCell<Vec<Weak<Share>>> = const { RefCell::new(Vec::new()) };
}

/// A body's share of the budget, which it holds until it is dropped.
pub(super) struct Share {
    bytes: Cell<usize>,
    /// When the share stops counting. Workers can stop a handler without dropping it.
    expires: Duration,
}

/// Returns a request's body, and its share of the budget.
///
/// # Errors
/// [`Code::BodyTooLarge`], [`Code::BodyTimeout`], or [`Code::Overloaded`] if the budget is exhausted.
pub(super) async fn receive(
    host: &NativeHost,
    headers: &HeaderMap,
    body: impl Body<Data = Bytes>,
) -> Result<(Zeroizing<Vec<u8>>, Rc<Share>), Code> {
    let announced = headers.get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse::<u64>().ok());
    if announced.is_some_and(|length| length > Request::MAX_BODY as u64) {
        return Err(Code::BodyTooLarge);
    }
    let expires = host.now().monotonic.saturating_add(2 * Request::BODY_TIMEOUT);
    let share = Rc::new(Share { bytes: Cell::new(0), expires });
    let bytes = within(host, Request::BODY_TIMEOUT, read(host, body, &share)).await.ok_or(Code::BodyTimeout)??;
    Ok((bytes, share))
}

async fn read(host: &NativeHost, body: impl Body<Data = Bytes>, share: &Rc<Share>) -> Result<Zeroizing<Vec<u8>>, Code> {
    let mut body = pin!(body);
    // Don't allocate the announced length: it costs the sender nothing.
    let mut buffer = BodyBuffer::new(None, Request::MAX_BODY).map_err(|_| Code::BodyTooLarge)?;
    let mut length = 0;
    while let Some(frame) = body.frame().await {
        // Return an empty body on error, so that a truncated one isn't mistaken for a complete one.
        let Ok(frame) = frame else { return Ok(Zeroizing::default()) };
        let Some(chunk) = frame.data_ref() else { continue };
        buffer.push(chunk).map_err(|_| Code::BodyTooLarge)?;
        length += chunk.len();
        if length > Request::SMALL_BODY {
            // The buffer doubles as it grows.
            grow(share, Request::MAX_BODY.min(2 * length), host.now().monotonic)?;
        }
    }
    Ok(buffer.finish())
}

fn grow(share: &Rc<Share>, bytes: usize, now: Duration) -> Result<(), Code> {
    SHARES.with_borrow_mut(|shares| {
        shares.retain(|share| share.upgrade().is_some_and(|share| now < share.expires));
        if share.bytes.replace(bytes) == 0 {
            shares.push(Rc::downgrade(share));
        }
        let total: usize = shares.iter().filter_map(Weak::upgrade).map(|share| share.bytes.get()).sum();
        if total > Request::MAX_BODY_MEMORY { Err(Code::Overloaded) } else { Ok(()) }
    })
}
