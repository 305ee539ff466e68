//! Clients that list and watch the keys of all other clients, with the product's `Follower`.
//!
//! They change nodes between two commands, pause, and start again. `checkers::watches` checks their
//! events at the end.

use crate::checkers::watches::Received;
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Answer, Event, World};
use node::io::Input;
use proto::command::Command;
use proto::commands::parse_request;
use proto::ids::{ConnectionId, RequestId};
use proto::outcome::Outcome;
use proto::watch::{Follower, Scope, WatchEvent, WatchRequest, WatchTarget, position};

/// Their connections have numbers from here on.
const FIRST_CONNECTION: u64 = 1 << 41;
const BLOCK_MS: u64 = 700;
/// How often a watcher checks whether its node still runs, in nanoseconds.
const CHECK_NS: u64 = 500 * MILLISECOND;

/// The watchers of a world.
pub(crate) struct Watchers {
    random: Random,
    clients: Vec<Watcher>,
    last_connection: u64,
}

struct Watcher {
    follower: Follower,
    received: Received,
    node: usize,
    /// The node's process and the connection of the command in flight.
    pending: Option<(u64, ConnectionId)>,
}

impl World {
    /// Starts the watchers, if the world has some.
    pub(crate) fn begin_watchers(&mut self) {
        if self.params.watch_history_bytes.is_none() {
            return;
        }
        let prefix = |text: &'static str| (WatchTarget::Prefix(text.into()), Scope::Prefix(text.into()));
        let key = (WatchTarget::Key("{b}lease".into()), Scope::Key("{b}lease".into()));
        let clients =
            [prefix(""), prefix(""), prefix("{"), prefix("{a}"), key].map(|(target, scope)| Watcher {
                follower: Follower::new(target, None, true),
                received: Received { scope, events: Vec::new(), presents: Vec::new() },
                node: 0,
                pending: None,
            });
        (0..clients.len())
            .for_each(|client| self.schedule.after(MILLISECOND, Event::WatcherSends { client }));
        self.schedule.after(CHECK_NS, Event::WatchersCheck);
        let random = self.random.fork("watchers", 0);
        self.watchers = Some(Watchers { random, clients: clients.into(), last_connection: FIRST_CONNECTION });
    }

    /// Lets the watchers whose node has stopped continue.
    pub(crate) fn check_watcher_nodes(&mut self) {
        let Some(mut all) = self.watchers.take() else { return };
        for (client, watcher) in all.clients.iter_mut().enumerate() {
            if watcher
                .pending
                .take_if(|(process, _)| self.serving_process(watcher.node) != Some(*process))
                .is_some()
            {
                self.schedule.after(0, Event::WatcherSends { client });
            }
        }
        self.schedule.after(CHECK_NS, Event::WatchersCheck);
        self.watchers = Some(all);
    }

    pub(crate) fn watcher_sends(&mut self, client: usize) {
        let Some(mut all) = self.watchers.take() else { return };
        let watcher = &mut all.clients[client];
        if self.plan.is_some() && all.random.chance(1, 40) {
            watcher.follower = Follower::new(watcher.follower.target().clone(), None, true);
        }
        if all.random.chance(1, 8) || self.serving_process(watcher.node).is_none() {
            watcher.node = all.random.index(self.nodes());
        }
        if let Some(process) = self.serving_process(watcher.node) {
            all.last_connection += 1;
            let (connection, words) = (ConnectionId(all.last_connection), watcher.follower.command(BLOCK_MS));
            let mut body = parse_request(&words).expect("a follower's commands are valid").request;
            body.command = WatchRequest::of(&body.command).map_or(body.command, Command::Changes);
            watcher.pending = Some((process, connection));
            self.note(watcher.node, "asked", || {
                format!("watcher {client}, connection {}: {words:?}", connection.0)
            });
            self.enqueue(watcher.node, Input::Request { connection, request: RequestId(1), body });
        } else {
            self.schedule.after(50 * MILLISECOND, Event::WatcherSends { client });
        }
        self.watchers = Some(all);
    }

    /// Takes a reply, if a watcher waits for it.
    pub(crate) fn watcher_receives(&mut self, node: usize, answer: &Answer) -> Result<(), Failure> {
        let (now, connection) = (self.now(), answer.connection);
        let Some(all) = &mut self.watchers else { return Ok(()) };
        let is_waiting = |watcher: &Watcher| watcher.pending.is_some_and(|(_, own)| own == connection);
        let Some(client) = all.clients.iter().position(is_waiting) else { return Ok(()) };
        let watcher = &mut all.clients[client];
        watcher.pending = None;
        let mut pause_ns = all.random.below(20 * MILLISECOND);
        if let Outcome::Done { reply, certificate } = &answer.outcome {
            let name = watcher.follower.command(BLOCK_MS).swap_remove(0);
            if name == "XINFO" {
                watcher.received.presents.push((certificate.as_of, now));
            }
            #[cfg(feature = "planted")]
            let reply =
                match self.planted.is(node::planted::Planted::ListingWithoutReplay) && name == "XRANGE" {
                    true => &proto::reply::Reply::Array(Vec::new()),
                    false => reply,
                };
            let events = watcher.follower.handle(reply.clone(), Some(position::after(certificate.as_of)));
            let invalid =
                |reply| Failure::safety("replies are valid", format!("watcher {client} got {reply:?}"));
            watcher.received.events.extend(events.map_err(invalid)?);
        } else {
            (watcher.node, pause_ns) = (all.random.index(self.machines.len()), 100 * MILLISECOND);
        }
        if self.plan.is_some() && all.random.chance(1, 100) {
            pause_ns = all.random.below(3 * SECOND);
        }
        self.schedule.after(pause_ns, Event::WatcherSends { client });
        self.enqueue(node, Input::ConnectionClosed { connection });
        Ok(())
    }

    fn received_by_watchers(&self) -> impl Iterator<Item = &Received> {
        self.watchers.iter().flat_map(|all| &all.clients).map(|watcher| &watcher.received)
    }

    /// Whether all watchers have passed the last write of their keys.
    pub(crate) fn are_watchers_current(&self) -> Result<(), Failure> {
        for Received { scope, events, .. } in self.received_by_watchers() {
            if events.last().and_then(WatchEvent::id)
                < Some(position::after(self.checkers.writes.newest(scope)))
            {
                return Err(Failure::liveness(
                    "watchers catch up",
                    format!("{scope:?} is at {:?}", events.last()),
                ));
            }
        }
        Ok(())
    }

    /// Stops the watchers, and checks their events.
    pub(crate) fn end_watchers(&mut self) {
        match self.checkers.writes.check(self.received_by_watchers()) {
            Ok(changes) => self.checkers.watched_changes = changes,
            Err(failure) => self.fail(failure),
        }
        self.watchers = None;
    }
}
