//! Request handling on a node: serve, forward to the leader, reject or hang. Each branch reproduces
//! behaviour measured on real clusters; see tests/facts and docs/openbao.md.

use std::future::Future;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

use baokit_devserver::model::{Request, Response};

use super::effect::CREDENTIALS;
use super::node::{LeaderView, Node, ProcessState, address};
use super::{Cluster, Era, parse_index, responses};
use crate::history::{Role, SendId, Source};
use crate::tally::{Event, Fault};
use crate::workload::name_of;
use crate::world::World;

/// A request as it arrives at a node.
#[derive(Debug)]
pub(crate) struct Inbound {
    pub(crate) request: Request,
    pub(crate) send: Option<SendId>,
    /// Whether the request is read-only. A wrapped read or a new lease isn't, because it writes to storage.
    pub(crate) reads: bool,
    pub(crate) wrapped: bool,
    /// The minimum index that the node must have reached.
    index: Option<u64>,
    /// Whether a standby that is behind `index` should forward the request.
    forward: bool,
}

impl Inbound {
    pub(crate) fn new(mut request: Request, send: Option<SendId>) -> Self {
        // Since 2.6.2, this header makes a standby forward a deletion. Simulate the harder case of an older standby,
        // which may acknowledge the deletion without applying it.
        if request.method != "GET" && request.target.starts_with("/v1/secret/") {
            request.headers.retain(|(name, _)| !name.eq_ignore_ascii_case("x-vault-wrap-ttl"));
        }
        let header = |name: &str| request.headers.iter().find(|(n, _)| n.eq_ignore_ascii_case(name)).map(|(_, v)| v);
        let wrapped = header("x-vault-wrap-ttl").is_some();
        let index = header("x-vault-index").and_then(|text| parse_index(text));
        let forward = header("x-vault-inconsistent").is_some_and(|text| text == "forward-active-node");
        let is_query = request.method == "GET" || request.target == "/v1/sys/capabilities-self";
        let reads = is_query && !wrapped && !request.target.starts_with(CREDENTIALS);
        Self { request, send, reads, wrapped, index, forward }
    }

    /// Returns `true` if every standby must forward the request, because no node reaches its index.
    pub(crate) fn must_be_forwarded(&self) -> bool {
        self.forward && self.index.is_some_and(|index| index > u64::from(u32::MAX))
    }

    fn path(&self) -> &str {
        let target = self.request.target.trim_start_matches("/v1/");
        target.split_once('?').map_or(target, |(path, _)| path)
    }
}

/// A node's reply. A node that hangs never produces one.
#[derive(Debug)]
pub(crate) enum Reply {
    Response(Response),
    /// The connection was closed.
    Closed,
}

/// How a node decides to handle a request.
enum Decision {
    Respond(Response),
    Execute,
    Forward(usize),
    /// The leader has lost its quorum; decide again later.
    Stuck,
    Hang,
}

/// Serves a request at a node. `hops` is the number of times it has been forwarded.
pub(crate) fn serve(
    world: Rc<World>,
    node_id: usize,
    inbound: Rc<Inbound>,
    hops: u8,
) -> Pin<Box<dyn Future<Output = Reply>>> {
    Box::pin(async move {
        let Some(starts) = world.wait_until_running(node_id).await else { return Reply::Closed };
        let slow = world.cluster.borrow().node(node_id).map_or(Duration::ZERO, |node| node.slow);
        let work = world.draw(|random| random.millis(0, 2));
        world.clock.sleep(slow + work + enter_queue(&world, node_id, &inbound)).await;
        if world.wait_until_running(node_id).await != Some(starts) {
            return Reply::Closed;
        }
        let mut decision = decide(&world, node_id, &inbound);
        if matches!(decision, Decision::Stuck) {
            world.pause(800, 2500).await;
            if world.wait_until_running(node_id).await != Some(starts) {
                return Reply::Closed;
            }
            decision = match decide(&world, node_id, &inbound) {
                Decision::Stuck => Decision::Respond(responses::lost_leadership()),
                decision => decision,
            };
        }
        let reply = match decision {
            Decision::Respond(response) => Reply::Response(response),
            Decision::Execute => execute(&world, node_id, &inbound),
            Decision::Forward(leader) => forward_to_leader(&world, leader, inbound, hops).await,
            Decision::Stuck | Decision::Hang => std::future::pending().await,
        };
        world.pause(0, 2).await;
        // A frozen process responds when it resumes. A restarted one never does.
        if world.wait_until_running(node_id).await == Some(starts) { reply } else { Reply::Closed }
    })
}

/// Returns how long the request waits in the node's queue. Only audited requests wait: neither status queries, nor
/// requests that a standby forwards because of their index.
fn enter_queue(world: &World, node_id: usize, inbound: &Inbound) -> Duration {
    let mut cluster = world.cluster.borrow_mut();
    let Some(node) = cluster.nodes.get_mut(node_id) else { return Duration::ZERO };
    let is_status = matches!(inbound.path(), "sys/health" | "sys/seal-status" | "sys/leader");
    let is_forwarded = inbound.must_be_forwarded() && node.view != LeaderView::Leads;
    if is_status || is_forwarded { Duration::ZERO } else { node.queue.enter(world.now()) }
}

fn decide(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    cluster.catch_up(node_id, now);
    let Some(node) = cluster.node(node_id) else { return Decision::Hang };
    let leads = node.view == LeaderView::Leads;
    match inbound.path() {
        "sys/health" => return Decision::Respond(responses::health(node.sealed, !leads, &inbound.request.target)),
        "sys/seal-status" => return Decision::Respond(responses::seal_status(node.sealed)),
        _ if node.sealed => return Decision::Respond(responses::sealed()),
        "sys/leader" => {
            let known = if leads { Some(node_id) } else { cluster.leader };
            let address = known.map(address).unwrap_or_default();
            return Decision::Respond(responses::leader(cluster.era, leads, &address, cluster.index(node_id)));
        }
        _ => {}
    }
    let is_hit = |key| inbound.path().ends_with(&name_of(key));
    if let Some(storm) = node.storm.filter(|storm| now < storm.until && storm.key.is_none_or(is_hit)) {
        return Decision::Respond(match storm.quota {
            true => responses::quota(inbound.path(), storm.retry_after),
            false => responses::unavailable(storm.retry_after),
        });
    }
    let view = node.view;
    drop(cluster);
    match view {
        LeaderView::Leads => at_leader(world, node_id, inbound),
        LeaderView::Follows(_) | LeaderView::NoLeader if inbound.reads => at_standby(world, node_id, inbound),
        LeaderView::Follows(_) | LeaderView::NoLeader => change_at_standby(world, node_id, inbound),
    }
}

/// Handles a write at a standby, which runs it against local state and forwards it only if storage must change.
/// A request that the standby rejects, or considers a no-op, never reaches the leader.
fn change_at_standby(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    if let Some(decision) = behind_index(world, node_id, inbound) {
        return decision;
    }
    let now = world.now();
    let cluster = world.cluster.borrow();
    // As measured on real clusters, a standby can't store the wrapped value and doesn't forward.
    if inbound.path() == "sys/wrapping/wrap" {
        return Decision::Respond(responses::internal_error());
    }
    let behind = cluster.node(node_id).is_some_and(|node| node.applied < cluster.log.len());
    // Since 2.6.2, a standby forwards a wrapped read even if it lacks the secret.
    let is_kv_change = !inbound.wrapped && inbound.path().starts_with("secret/");
    // A standby rejects a wrapping token that it lacks. Real wrapping takes several entries, so a standby that keeps up
    // almost always has the token before the client does.
    let may_lack_token = inbound.path() == "sys/wrapping/unwrap" && !cluster.node(node_id).is_some_and(Node::keeps_up);
    if behind && (is_kv_change || may_lack_token) {
        let response = cluster.dry_run(node_id, now, &inbound.request).filter(|response| match response.status {
            400 | 404 => true,
            204 => cluster.is_noop_delete(node_id, now, &inbound.request),
            _ => false,
        });
        if let Some(response) = response {
            let response = cluster.add_index(node_id, response);
            drop(cluster);
            world.note(if response.status == 204 { Event::IgnoredDelete } else { Event::RejectedWhileBehind });
            return Decision::Respond(response);
        }
    }
    drop(cluster);
    to_leader(world, node_id, inbound)
}

fn at_leader(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    if cluster.is_deposed(node_id) {
        drop(cluster);
        return at_deposed(world, node_id, inbound);
    }
    if inbound.reads {
        // A leader ignores the request's index, so serve the read without checking it.
        let response = cluster.read_local(node_id, now, &inbound.request);
        return respond_locally(world, &cluster, node_id, inbound, response);
    }
    if cluster.commits(node_id) {
        return Decision::Execute;
    }
    match unwrapped_not_found(&cluster, node_id, now, inbound) {
        Some(response) => respond_locally(world, &cluster, node_id, inbound, response),
        None => Decision::Stuck,
    }
}

/// Returns the 404 for a wrapped read of a secret that the node lacks. There is nothing to wrap, so a leader sends it
/// even if it can't commit.
fn unwrapped_not_found(cluster: &Cluster, node_id: usize, now: Duration, inbound: &Inbound) -> Option<Response> {
    if !inbound.wrapped {
        return None;
    }
    cluster.dry_run(node_id, now, &inbound.request).filter(|response| response.status == 404)
}

/// Handles a request at a deposed leader, which serves stale reads and fails only when it tries to write.
fn at_deposed(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    if inbound.reads {
        let behind = cluster.node(node_id).is_some_and(|node| node.applied < cluster.log.len());
        let response = cluster.read_local(node_id, now, &inbound.request);
        if behind {
            world.note(Event::StaleAtDeposed);
        }
        return respond_locally(world, &cluster, node_id, inbound, response);
    }
    if let Some(response) = unwrapped_not_found(&cluster, node_id, now, inbound) {
        return respond_locally(world, &cluster, node_id, inbound, response);
    }
    if cluster.node(node_id).is_some_and(|node| node.yields) {
        cluster.link(node_id, now);
        drop(cluster);
        world.note(Event::ForwardedByDeposed);
        world.trace(|| format!("node {} notices that it is deposed", node_id + 1));
        return to_leader(world, node_id, inbound);
    }
    if inbound.wrapped {
        world.note(Event::WrappedReadRefused);
        return Decision::Respond(responses::lost_leadership());
    }
    // A deposed leader validates the request against its stale state before trying to write.
    let refusal = cluster.dry_run(node_id, now, &inbound.request).filter(|response| response.status == 400);
    if let Some(response) = refusal {
        world.note(Event::FalseRejection);
        return Decision::Respond(response);
    }
    drop(cluster);
    if world.draw(|random| random.chance(0.8)) {
        world.note(Event::SelfRedirect);
        Decision::Respond(responses::redirect(&address(node_id), &inbound.request.target))
    } else {
        Decision::Respond(responses::lost_leadership())
    }
}

/// Forwards or rejects the request if the standby is behind the requested index. Otherwise returns `None`.
fn behind_index(world: &World, node_id: usize, inbound: &Inbound) -> Option<Decision> {
    let (era, here) = (world.cluster.borrow().era, world.cluster.borrow().index(node_id));
    inbound.index.filter(|requested| era == Era::Indexed && *requested > here)?;
    if inbound.forward {
        world.note(Event::ForwardedForIndex);
        return Some(to_leader(world, node_id, inbound));
    }
    world.note(Event::RefusedForIndex);
    Some(Decision::Respond(responses::behind()))
}

fn at_standby(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    let now = world.now();
    let cluster = world.cluster.borrow();
    let Some(node) = cluster.node(node_id) else { return Decision::Hang };
    let secret = inbound.path().starts_with("secret/");
    if secret && now < node.no_mount {
        return Decision::Respond(responses::no_route(inbound.path()));
    }
    if secret && now < node.no_policy {
        return Decision::Respond(responses::denied());
    }
    let (alone, behind) = (node.view == LeaderView::NoLeader, node.applied < cluster.log.len());
    drop(cluster);
    if let Some(decision) = behind_index(world, node_id, inbound) {
        return decision;
    }
    if alone && world.draw(|random| random.chance(0.4)) {
        return Decision::Respond(responses::no_leader());
    }
    let mut cluster = world.cluster.borrow_mut();
    let response = cluster.read_local(node_id, now, &inbound.request);
    // On a real cluster a new token is valid on every node immediately, so let the leader decide on any 403.
    if response.status == 403 && behind && !alone {
        drop(cluster);
        return to_leader(world, node_id, inbound);
    }
    if behind {
        world.note(Event::StaleAtStandby);
    }
    respond_locally(world, &cluster, node_id, inbound, response)
}

/// Responds to a read with the node's own data, and records the response's source.
fn respond_locally(
    world: &World,
    cluster: &Cluster,
    node_id: usize,
    inbound: &Inbound,
    response: Response,
) -> Decision {
    let role = match cluster.leader {
        Some(leader) if leader == node_id => Role::Leader,
        _ if cluster.is_deposed(node_id) => Role::Deposed,
        _ => Role::Standby,
    };
    let source = cluster.node(node_id).map(|node| Source { role, length: node.applied });
    // The client gets the first response to a duplicated request.
    world.record(inbound.send, |sent| sent.source = sent.source.or(source));
    Decision::Respond(cluster.add_index(node_id, response))
}

/// Tries to forward a request from a standby to the leader. If that is impossible, fails, redirects or hangs.
fn to_leader(world: &World, node_id: usize, inbound: &Inbound) -> Decision {
    let cluster = world.cluster.borrow();
    let Some(node) = cluster.node(node_id) else { return Decision::Hang };
    if node.isolated && world.now() < node.hangs_until {
        return Decision::Hang;
    }
    let cut_off = node.isolated || !node.member;
    let leader = match node.view {
        // A removed or partitioned node that still forwards finds the leader through its old configuration.
        _ if cut_off && node.forwards => cluster.leader,
        LeaderView::Follows(leader) if !cut_off => Some(leader),
        _ => None,
    };
    let Some(leader) = leader else {
        drop(cluster);
        return if world.draw(|random| random.chance(0.2)) {
            Decision::Hang
        } else {
            Decision::Respond(responses::no_leader())
        };
    };
    let gone = cluster.node(leader).is_none_or(|node| node.process == ProcessState::Down);
    drop(cluster);
    if !gone {
        return Decision::Forward(leader);
    }
    match world.draw(|random| random.below(5)) {
        0 => Decision::Hang,
        1 => Decision::Respond(responses::no_leader()),
        _ => {
            world.note(Event::FailedForward);
            Decision::Respond(responses::redirect(&address(leader), &inbound.request.target))
        }
    }
}

async fn forward_to_leader(world: &Rc<World>, leader: usize, inbound: Rc<Inbound>, hops: u8) -> Reply {
    if hops >= 2 {
        return Reply::Response(responses::no_leader());
    }
    world.note(Event::Forwarded);
    world.pause(0, 1).await;
    // Most forwarded requests are reads, which are safe to retry. Writes are the harder case, so drop more of them.
    let emphasis = if inbound.reads { 1.0 } else { 3.0 };
    let share = if world.healed.get() { 0.0 } else { world.profile.share(Fault::LostForward) * emphasis };
    let reply = match serve(world.clone(), leader, inbound.clone(), hops + 1).await {
        Reply::Response(_) if share > 0.0 && world.draw(|random| random.chance(share)) => {
            world.fault(Fault::LostForward);
            Reply::Closed
        }
        reply => reply,
    };
    match reply {
        // If forwarding fails, the standby redirects the client to the leader, even though the leader may
        // already have executed the request.
        Reply::Closed => {
            world.note(Event::FailedForward);
            Reply::Response(responses::redirect(&address(leader), &inbound.request.target))
        }
        response @ Reply::Response(_) => response,
    }
}

/// Executes a request on the leader. If `dies_at_commit` is set, the node crashes after committing.
fn execute(world: &Rc<World>, node_id: usize, inbound: &Inbound) -> Reply {
    let now = world.now();
    let mut cluster = world.cluster.borrow_mut();
    let before = cluster.log.len();
    let is_login = inbound.path().ends_with("/login");
    if let Some((status, message)) = world.login_failure.get().filter(|_| is_login) {
        return Reply::Response(responses::errors(status, message));
    }
    let response = cluster.execute(now, &inbound.request, inbound.send);
    if is_login && response.status == 400 {
        world.failed_logins.borrow_mut().push(now);
    }
    let response = cluster.add_index(node_id, response);
    let committed = cluster.log.len() > before;
    if inbound.wrapped && committed {
        world.note(Event::WrappedRead);
    }
    let dies = committed && cluster.node(node_id).is_some_and(|node| node.dies_at_commit);
    let effect = cluster.log.last().filter(|_| committed).map(|entry| entry.effect.clone());
    drop(cluster);
    if let Some(effect) = effect {
        world.trace(|| format!("  committed as entry {before}: {effect:?} of send {:?}", inbound.send.map(|id| id.0)));
        let history = world.history.borrow();
        let op = inbound.send.and_then(|send| history.operation_of(send)).and_then(|op| history.get(op));
        let over = op.is_some_and(|op| op.end.is_some()) && effect.key().is_some();
        drop(history);
        if over {
            world.note(Event::ExecutedAfterEnd);
        }
    }
    if dies {
        world.fault(Fault::CrashAtCommit);
        world.note(Event::ExecutedWithoutResponse);
        crate::faults::crash(world, node_id);
        return Reply::Closed;
    }
    Reply::Response(response)
}
