//! A program written against commit 31710796, for scheduled rotation; never edited afterwards.
//! `tests/run released` starts its server.

#![allow(warnings, clippy::all)]

use std::sync::Mutex;
use std::time::Duration;

use baokit::{Apply, ApplyError, Client, Result, RotationStatus, Secret, SecretValue};
use serde_json::json;

const FOLDER: &str = "openbao+kv2://secret/31710796/rust/";
const MONTH: Duration = Duration::from_secs(30 * 86_400);

#[derive(Default)]
struct Steps(Mutex<Vec<&'static str>>);

impl Steps {
    fn record(&self, step: &'static str) -> std::result::Result<(), ApplyError> {
        self.0.lock().unwrap().push(step);
        Ok(())
    }
}

impl Apply for Steps {
    fn can_create(&self) -> bool {
        true
    }

    async fn create(&self, _: Option<&Secret>, new: &SecretValue) -> std::result::Result<SecretValue, ApplyError> {
        self.record("create")?;
        Ok(json!({"user": "app", "password": new.expose()}).into())
    }

    async fn apply(&self, _: Option<&Secret>, _: &SecretValue) -> std::result::Result<(), ApplyError> {
        self.record("apply")
    }

    async fn test(&self, _: &SecretValue) -> std::result::Result<(), ApplyError> {
        self.record("test")
    }

    async fn undo(&self, _: Option<&Secret>, _: &SecretValue) -> std::result::Result<(), ApplyError> {
        self.record("undo")
    }
}

#[tokio::test]
async fn scheduled_rotation_runs_once() -> Result<()> {
    let url = std::env::var("RELEASED_DEV_URL").expect("run this test with `tests/run released`");
    let client = Client::builder().url(url).token("root").allowed_mounts(["secret"]).build()?;
    let uri = format!("{FOLDER}db");
    let steps = Steps::default();
    for old_version in [0, 1] {
        let done = client.rotate_applied(&uri, &client.rotation().if_older_than(MONTH), &steps).await?;
        assert_eq!((done.old_version, done.new_version), (old_version, 1));
    }
    assert_eq!(*steps.0.lock().unwrap(), ["create", "apply", "test"]);

    let status: RotationStatus = client.rotation_status(FOLDER).await?.remove(0);
    assert_eq!((status.state.as_str(), status.is_whole, status.key, status.advice), ("ok", true, None, None));
    assert!(status.age.is_some_and(|age| age < MONTH));
    Ok(())
}
