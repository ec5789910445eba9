//! Tells a fallback that an overloaded machine caused from one that baokit had no reason for.

use std::pin::pin;
use std::time::{Duration, Instant};

use crate::plain_client::PlainClient;

/// A client falls back after 1 s without a response, which a pause of this length can't cause.
const STALL: Duration = Duration::from_millis(500);

const INTERVAL: Duration = Duration::from_millis(50);

/// The reason for repeating an attempt that failed during a stall.
pub(crate) const STALLED: &str = "the machine stalled";

/// Runs `work`. Also returns `true` if this process or one of the nodes at `urls` stalled meanwhile.
pub(crate) async fn with_stall_check<T>(
    plain: &PlainClient,
    urls: &[String],
    work: impl Future<Output = T>,
) -> (T, bool) {
    let (mut work, mut has_stalled) = (pin!(work), false);
    loop {
        let start = Instant::now();
        let probe = async {
            tokio::time::sleep(INTERVAL).await;
            for url in urls {
                plain.get(url, "sys/leader").await;
            }
        };
        let result = tokio::select! {
            result = &mut work => Some(result),
            () = probe => None,
        };
        has_stalled |= start.elapsed() > STALL;
        if let Some(result) = result {
            return (result, has_stalled);
        }
    }
}
