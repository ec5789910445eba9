//! A slow link or server in front of the simulated cluster, with a pool of connections like an HTTP library's.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::Duration;

use baokit_core::config::Origin;
use baokit_core::http::{Failure, FailureKind, Request, Response};
use baokit_core::{Host, Notice, Now};

use crate::network::SimulatedHost;
use crate::random::Random;
use crate::world::World;

/// The longest that a request on a new connection takes. The default timeout must cope with it.
const MAX_MILLISECONDS: u64 = 8000;

/// What makes requests slow.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delays {
    /// DNS, a proxy and the TLS handshake.
    pub(crate) connect: Duration,
    pub(crate) round_trip: Duration,
    /// The server's work, which a status query doesn't need.
    pub(crate) storage: Duration,
}

impl Delays {
    pub(crate) const NONE: Self = Self { connect: Duration::ZERO, round_trip: Duration::ZERO, storage: Duration::ZERO };

    pub(crate) fn draw(random: &mut Random) -> Self {
        let most = random.pick(&[1000, 3000, MAX_MILLISECONDS]).copied().unwrap_or(MAX_MILLISECONDS);
        let total = if random.chance(0.2) { Duration::from_millis(most) } else { random.millis(100, most) };
        match random.below(4) {
            0 => Self { connect: total, ..Self::NONE },
            1 => Self { connect: total * 2 / 3, round_trip: total / 3, ..Self::NONE },
            2 => Self { round_trip: total, ..Self::NONE },
            _ => Self { storage: total, ..Self::NONE },
        }
    }
}

/// A [`Host`] that delays the requests of a [`SimulatedHost`].
#[derive(Clone)]
pub(crate) struct Link(Rc<State>);

struct State {
    world: Rc<World>,
    host: SimulatedHost,
    delays: Cell<Delays>,
    /// Whether the host applies the connect timeout, which `fetch` and URLSession can't.
    limits_connecting: bool,
    /// The node of each idle connection.
    idle: RefCell<Vec<Origin>>,
    connections: Cell<u32>,
    notices: RefCell<Vec<&'static str>>,
}

impl Link {
    pub(crate) fn new(world: Rc<World>, host: SimulatedHost, limits_connecting: bool) -> Self {
        let delays = Cell::new(Delays::NONE);
        Self(Rc::new(State {
            world,
            host,
            delays,
            limits_connecting,
            idle: RefCell::default(),
            connections: Cell::default(),
            notices: RefCell::default(),
        }))
    }

    /// Sets the delays, and closes all connections, as a change of network does.
    pub(crate) fn slow_down(&self, delays: Delays) {
        self.0.delays.set(delays);
        self.0.idle.borrow_mut().clear();
    }

    /// Returns the codes of the warnings since the last call.
    pub(crate) fn take_notices(&self) -> Vec<&'static str> {
        self.0.notices.take()
    }

    /// Returns how many connections the client has begun to open.
    pub(crate) fn connections(&self) -> u32 {
        self.0.connections.get()
    }

    /// Takes an idle connection, or opens one.
    async fn connect(&self, request: &Request) -> Result<(), Failure> {
        let State { world, delays, idle, limits_connecting, .. } = &*self.0;
        let position = idle.borrow().iter().position(|node| node == request.node());
        if let Some(position) = position {
            idle.borrow_mut().swap_remove(position);
            return Ok(());
        }
        self.0.connections.update(|count| count + 1);
        let (needed, limit) = (delays.get().connect, request.connect_timeout());
        world.trace(|| format!("  connecting to {} within {} ms", request.node(), limit.as_millis()));
        if *limits_connecting && needed >= limit {
            world.clock.sleep(limit).await;
            return Err(Failure::new(FailureKind::Connect, "no connection in time"));
        }
        world.clock.sleep(needed).await;
        Ok(())
    }
}

impl Host for Link {
    fn now(&self) -> Now {
        self.0.host.now()
    }

    fn random(&self, buffer: &mut [u8]) {
        self.0.host.random(buffer);
    }

    /// A request that is abandoned loses its connection.
    async fn send(&self, request: Request) -> Result<Response, Failure> {
        let State { world, host, delays, idle, .. } = &*self.0;
        self.connect(&request).await?;
        let Delays { round_trip, storage, .. } = delays.get();
        let is_status = ["/v1/sys/health", "/v1/sys/leader"].iter().any(|path| request.target().starts_with(path));
        let storage = if is_status { Duration::ZERO } else { storage };
        let kept = (!request.closes_connection()).then(|| request.node().clone());
        world.clock.sleep(round_trip / 2).await;
        let response = host.send(request).await;
        world.clock.sleep(storage + round_trip / 2).await;
        idle.borrow_mut().extend(kept);
        response
    }

    fn close_idle_connections(&self, node: &Origin) {
        self.0.idle.borrow_mut().retain(|other| other != node);
    }

    fn notice(&self, notice: &Notice<'_>) {
        self.0.world.trace(|| format!("WARNING {notice}"));
        self.0.notices.borrow_mut().push(notice.code());
    }

    async fn sleep(&self, duration: Duration) {
        self.0.host.sleep(duration).await;
    }

    fn closes_connections(&self) -> bool {
        true
    }
}
