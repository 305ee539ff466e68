//! Sessions that stay on one node and make only causal requests. They check the promise of stable
//! reads: such a session never gets ahead of its node's cut, and so never gets BEHIND.
//!
//! They read the keys that any client has changed last, and add to shared counters. A session lives
//! in its token, so it outlasts restarts and reaches all workers.
//!
//! A session is *excused* from the moment its node or a region peer lacks a cut that has reached
//! every base, or some other node serves it, until the cut covers it again. A request that has used
//! up its time was held up by a pause or a slow disk.

use super::offline::elements::KEY_PREFIX;
use crate::checkers::excuses::Excuse;
use crate::clients::call::Call;
use crate::clients::sockets::{Owner, Response};
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND};
use crate::world::{Event, World, id_of, number_of};
use node::Core;
use proto::ids::NodeId;
use proto::request::error::ErrorKind;
use proto::request::level::Level;
use proto::request::outcome::Outcome;
use proto::request::session::Session;
use proto::values::database::Database;

const INVARIANT: &str = "a causal session that stays on its node stays available";
const DEADLINE_MS: u64 = 1_000;
const THINK_NS: u64 = 60 * MILLISECOND;
const COUNTERS: u64 = 6;

/// The session at one node.
#[derive(Default)]
struct Client {
    token: String,
    is_excused: bool,
    /// Whether the node kept the promise at its last step.
    is_promised: bool,
    /// When its request in flight was sent.
    sent: Option<Instant>,
}

/// All these sessions.
pub(crate) struct PinnedSessions {
    random: Random,
    clients: Vec<Client>,
}

impl World {
    /// Starts these sessions, if the world has them.
    pub(crate) fn begin_pinned_sessions(&mut self) {
        if !self.params.has_pinned_sessions() {
            return;
        }
        for node in 0..self.nodes() {
            self.schedule.after(MILLISECOND, Event::PinnedActs { node });
        }
        let clients = (0..self.nodes()).map(|_| Client::default()).collect();
        self.pinned = Some(PinnedSessions { random: self.random.fork("pinned", 0), clients });
    }

    /// Lets a node's session send a request, until the faults end.
    pub(crate) fn pinned_session_acts(&mut self, node: usize) {
        let serving = self.serving_process(node);
        let now = self.now();
        if self.plan.is_none() {
            return;
        }
        let Some(all) = &mut self.pinned else { return };
        self.schedule.after(all.random.span(THINK_NS), Event::PinnedActs { node });
        let client = &mut all.clients[node];
        if serving.is_none() || client.sent.is_some() {
            return;
        }
        if all.random.chance(1, 40) {
            client.token = String::new();
            client.is_excused = !client.is_promised;
        }
        let keys = self.checkers.changed_keys();
        let counter = format!("{KEY_PREFIX}pinned-{}}}", all.random.below(COUNTERS));
        let read =
            (!keys.is_empty() && all.random.chance(3, 4)).then(|| keys[all.random.index(keys.len())].clone());
        let call = match read.filter(|key| Database::of(key) == Database::MAIN) {
            Some(key) => Call::new("EXISTS").arg(key),
            None => Call::new("INCR").arg(counter),
        };
        let mut call = call.at(Level::Causal).within_ms(DEADLINE_MS);
        call.token = (!client.token.is_empty()).then(|| client.token.clone().into());
        call.wants_meta = true;
        client.sent = Some(now);
        let socket = self.connect(node, Owner::Pinned(node)).expect("the node serves");
        self.send_call(socket, &call);
    }

    pub(crate) fn pinned_session_is_disconnected(&mut self, node: usize) {
        if let Some(all) = &mut self.pinned {
            all.clients[node].sent = None;
        }
    }

    /// Notes whether a node and its region peers keep the promise after a step.
    pub(crate) fn pinned_session_sees_step(&mut self, node: usize) {
        let (Some(all), Some(core)) = (&mut self.pinned, self.machines[node].core()) else { return };
        let site = || core.first().region_peers().iter().map(|peer| number_of(*peer)).chain([node]);
        // A region peer that is down keeps its cut, and no request reaches it.
        let keeps_promise = |member: usize| {
            self.machines[member].core().is_none_or(|other| {
                let agrees = |peer: &NodeId| site().any(|it| id_of(it) == *peer);
                let peers = other.first().region_peers();
                other.cores().all(Core::keeps_sessions_available)
                    && peers.len() + 1 == site().count()
                    && peers.iter().all(agrees)
            })
        };
        let is_promised = site().all(keeps_promise);
        for member in site() {
            let Some(client) = all.clients.get_mut(member) else { continue };
            client.is_promised = is_promised;
            client.is_excused |= !is_promised;
        }
    }

    /// Checks the reply to a session's request.
    pub(crate) fn pinned_session_receives(
        &mut self,
        node: usize,
        response: &Response,
    ) -> Result<(), Failure> {
        let now = self.now();
        let connection = response.socket;
        self.close(connection);
        let core = self.machines[node].core().map(|core| core.first());
        let peers = core.map(|core| core.region_peers().to_vec()).unwrap_or_default();
        let lacks_peer = core.is_none_or(|core| peers.iter().any(|peer| !core.may_hand_to(*peer)));
        let Some(client) = self.pinned.as_mut().and_then(|all| all.clients.get_mut(node)) else {
            return Ok(());
        };
        let sent = client.sent.take().expect("each call has one response");
        let took_ms = (now.0 - sent.0) / MILLISECOND;
        match &response.outcome {
            Outcome::Done { certificate, .. } => {
                client.is_excused |=
                    certificate.served_by != id_of(node) && !peers.contains(&certificate.served_by);
                client.token = response.achieved.token.clone().unwrap_or_default();
            }
            Outcome::Failed(it)
                if it.kind == ErrorKind::Behind
                    && !Excuse::NoCut.applies(client.is_excused)
                    && !Excuse::RegionPeerDown.applies(lacks_peer)
                    && !Excuse::LateReply.applies(took_ms >= DEADLINE_MS / 2) =>
            {
                return Err(Failure::safety(INVARIANT, format!("connection {} got BEHIND", connection.0)));
            }
            // A token of a cluster that was bootstrapped again.
            Outcome::Failed(it) if it.kind == ErrorKind::Invalid => client.token.clear(),
            Outcome::Failed(_) => {}
        }
        let session = Session::claimed(client.token.as_bytes()).unwrap_or_default();
        // The node may have lost power just after this reply. The next one then shows the result.
        let Some(core) = self.machines[node].core() else { return Ok(()) };
        let is_ahead = !core.cores().any(|core| core.cut_admits(&session));
        if !Excuse::NoCut.applies(is_ahead && client.is_excused) && is_ahead {
            let explanation = format!("connection {} has left its session at {session:?}", connection.0);
            return Err(Failure::safety(INVARIANT, explanation));
        }
        client.is_excused &= !(core.first().cut_covers(&session) && client.is_promised);
        Ok(())
    }
}
