//! The service beside a standby that lags.

use serde_json::json;

use crate::support::{APP, Service, TestRequest};

#[test]
fn strong_parameter_makes_the_read_strong() {
    for strong in [false, true] {
        let service = Service::open();
        service.put("app", json!({"a": 1}));
        service.send(&TestRequest::value(APP).query("minVersion", "1").query("strong", &strong.to_string())).ok();
        assert_eq!(service.world.seen().iter().any(|seen| seen.is_wrapped()), strong);
    }
}
