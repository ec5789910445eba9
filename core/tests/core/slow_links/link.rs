//! A link on which connecting or downloading takes most of the timeout. Concurrent downloads share its bandwidth, so a
//! retry slows the attempt that it overlaps.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::Origin;
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::{Client, Host, Now};

use crate::scenario::{SECOND, World, at_index, health, json, secret};

const TICK: Duration = Duration::from_millis(50);

#[derive(Clone, Copy, Debug)]
pub enum Delay {
    None,
    Connect(Duration),
    /// The time of one secret's download, if it has the link to itself.
    Download(Duration),
}

struct Link {
    world: World,
    delay: Cell<Delay>,
    /// The node of each idle connection.
    idle: RefCell<Vec<Origin>>,
    /// Each download holds a clone.
    downloads: Rc<()>,
}

impl Host for Link {
    fn now(&self) -> Now {
        self.world.now()
    }

    fn random(&self, buffer: &mut [u8]) {
        self.world.random(buffer);
    }

    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let position = self.idle.borrow().iter().position(|node| node == request.node());
        let connection = position.map(|position| self.idle.borrow_mut().remove(position));
        match self.delay.get() {
            Delay::Connect(time) if connection.is_none() => {
                self.sleep(time.min(request.connect_timeout())).await;
                if time >= request.connect_timeout() {
                    return Err(Failure::new(FailureKind::Connect, "no connection in time"));
                }
            }
            Delay::Download(mut left) if request.target().starts_with("/v1/secret/") => {
                let download = self.downloads.clone();
                while !left.is_zero() {
                    self.sleep(TICK).await;
                    left = left.saturating_sub(TICK / (Rc::strong_count(&download) as u32 - 1));
                }
            }
            _ => {}
        }
        self.idle.borrow_mut().extend((!request.closes_connection()).then(|| request.node().clone()));
        self.world.send(request).await
    }

    async fn sleep(&self, duration: Duration) {
        self.world.sleep(duration).await;
    }

    fn close_idle_connections(&self, node: &Origin) {
        self.idle.borrow_mut().retain(|other| other != node);
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Layout {
    OneNode,
    Balancer,
    List,
}

/// Returns which of six reads succeed. If `starts_fast`, the client is used before the link slows down.
pub fn successes(layout: Layout, timeout: Duration, delay: Delay, starts_fast: bool) -> [bool; 6] {
    let world = World::new(move |seen| {
        let leads = layout != Layout::Balancer && seen.node_index() == 1;
        match seen.target.as_str() {
            "/v1/sys/leader" => json(200, format!(r#"{{"ha_enabled":true,"is_self":{leads}}}"#)),
            target if target.starts_with("/v1/sys/health") => health(!leads, "primary"),
            _ => at_index(secret(1), "c", 7),
        }
    })
    .with_health();
    let settings = World::settings(if layout == Layout::List { 3 } else { 1 }).timeout(timeout);
    let link =
        Link { world: world.clone(), delay: Delay::None.into(), idle: RefCell::default(), downloads: Rc::new(()) };
    let client = Client::new(link, settings.build().unwrap());
    let read = || {
        world.run(world.sleep(5 * SECOND));
        world.run(client.read("openbao+kv2://secret/app")).is_ok()
    };
    assert!(!starts_fast || read());
    client.host().delay.set(delay);
    client.host().idle.take();
    std::array::from_fn(|_| read())
}

#[test]
fn reads_adapt_to_a_connection_or_download_that_takes_most_of_the_timeout() {
    for layout in [Layout::OneNode, Layout::Balancer, Layout::List] {
        for (timeout, percent) in [(5, 65), (10, 65), (10, 85), (30, 55)] {
            let time = timeout * SECOND * percent / 100;
            for delay in [Delay::Connect(time), Delay::Download(time)] {
                for starts_fast in [false, true] {
                    let reads = successes(layout, timeout * SECOND, delay, starts_fast);
                    assert_eq!(reads[1..], [true; 5], "{layout:?}, {timeout} s, {delay:?}, {starts_fast}");
                }
            }
        }
    }
}
