//! Tokens and the cache keep aging while the system is suspended.

use std::cell::Cell;
use std::time::Duration;

use baokit::http::{Failure, Request, Response};
use baokit::sys::{MountConfig, Role};
use baokit::{Client, NativeHost, Provider, Settings};
use baokit_core::{Host, Now};
use baokit_devserver::DevServer;

const URI: &str = "openbao+kv2://secret/app#token";
const HOUR: Duration = Duration::from_secs(3600);

/// The native host with an injected clock, which jumps as it does on resume: without any timer firing.
struct Suspendable {
    native: NativeHost,
    slept: Cell<Duration>,
    rejections: Cell<u32>,
}

impl Host for Suspendable {
    fn now(&self) -> Now {
        let (now, slept) = (self.native.now(), self.slept.get());
        Now { monotonic: now.monotonic + slept, wall: now.wall + slept }
    }

    fn random(&self, buffer: &mut [u8]) {
        self.native.random(buffer);
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let response = self.native.send(request).await?;
        self.rejections.set(self.rejections.get() + u32::from(response.status() == 403));
        Ok(response)
    }

    async fn sleep(&self, duration: Duration) {
        self.native.sleep(duration).await;
    }
}

#[tokio::test]
async fn first_read_after_resume_logs_in_again_and_bypasses_the_cache() {
    let server = DevServer::start().await.unwrap();
    let root = Client::builder().url(server.url()).token(server.root_token()).allowed_mounts(["secret"]);
    let root = root.build().unwrap();
    root.write(URI, "before").await.unwrap();
    root.sys().put_policy("app", r#"path "secret/*" { capabilities = ["read"] }"#).await.unwrap();
    root.sys().enable_auth("approle", &MountConfig::new("approle")).await.unwrap();
    let roles = root.sys().app_role("approle").unwrap();
    roles.put_role("app", &Role::new(["app"]).token_ttl(HOUR)).await.unwrap();
    let (role_id, secret_id) = (roles.role_id("app").await.unwrap(), roles.secret_id("app").await.unwrap().secret_id);
    let settings = Settings::builder(Provider::OpenBao).url(server.url()).allowed_mounts(["secret"]);
    let settings = settings.app_role(role_id.expose_str().unwrap(), secret_id.expose_str().unwrap());
    let settings = settings.option("cache_ttl", "600").build().unwrap();
    let native = NativeHost::new(&settings).unwrap();
    let host = Suspendable { native, slept: Cell::default(), rejections: Cell::default() };
    let client = baokit_core::Client::new(host, settings);

    client.read(URI).await.unwrap();
    root.write(URI, "after").await.unwrap();
    assert_eq!(client.read(URI).await.unwrap().expose_str().unwrap(), "before");

    server.advance(8 * HOUR);
    client.host().slept.set(8 * HOUR);
    assert_eq!(client.read(URI).await.unwrap().expose_str().unwrap(), "after");
    assert_eq!(client.host().rejections.get(), 0, "the expired token must not be sent");
}

/// A time namespace advances only the clock that counts sleep, as a suspension does.
#[cfg(target_os = "linux")]
#[test]
fn native_clock_counts_suspended_time() {
    use std::process::Command;

    let unshare = || {
        let mut command = Command::new("unshare");
        command.args(["--map-root-user", "--time", "--boottime=86400", "--fork"]);
        command
    };
    if !unshare().arg("true").status().is_ok_and(|status| status.success()) {
        eprintln!("time namespaces are unavailable: checking the clock without a suspension");
        return native_clock_matches_uptime();
    }
    let test = ["--exact", "suspend::native_clock_matches_uptime"];
    let output = unshare().arg(std::env::current_exe().unwrap()).args(test).output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    assert!(report.contains("1 passed"), "{report}");
}

/// The uptime includes suspended time. Its resolution is 10 ms.
#[cfg(target_os = "linux")]
#[test]
fn native_clock_matches_uptime() {
    let uptime = || std::fs::read_to_string("/proc/uptime").unwrap().split(' ').next().unwrap().parse::<f64>().unwrap();
    let settings = Settings::builder(Provider::OpenBao).url("http://127.0.0.1:1").token("unused").build().unwrap();
    let host = NativeHost::new(&settings).unwrap();
    let (before, now, after) = (uptime(), host.now().monotonic.as_secs_f64(), uptime());
    assert!(before - 0.02 <= now && now <= after + 0.02, "{now} isn't between {before} and {after}");
}
