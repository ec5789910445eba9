//! Programs written against commit a742aa92, for paths and new constants; never edited afterwards.
//! `tests/run released` starts their server.

#![allow(warnings, clippy::all)]

use baokit::{Client, Result};

#[tokio::test]
async fn request_takes_a_leading_slash() -> Result<()> {
    let url = std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`");
    let client = Client::builder().url(url).token("root").build()?;
    client.request("GET", "/sys/mounts", None).await?;
    Ok(())
}

#[test]
fn switched_role_query_and_clock_error_are_public() {
    let query: &'static str = baokit::pool::SWITCHED_ROLE_QUERY;
    assert!(query.starts_with("SELECT"));
    assert_eq!(baokit_service::Code::ClockSetBack.as_str(), "CLOCK_SET_BACK");
}
