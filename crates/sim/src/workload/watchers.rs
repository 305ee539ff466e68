//! Clients that list and watch the keys of all other clients, with the product's `Follower`.
//!
//! They change nodes between two commands, pause, and start again. `checkers::watches` checks their
//! events at the end.

use crate::checkers::watches::Received;
use crate::clients::call::Call;
use crate::clients::sockets::{Owner, Response};
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{MILLISECOND, SECOND};
use crate::world::{Event, World};
use proto::request::outcome::Outcome;
use proto::time::ClockLead;
use proto::watch::{Follower, Scope, WatchEvent, WatchTarget, position};

const BLOCK_MS: u64 = 700;

/// The watchers of a world.
pub(crate) struct Watchers {
    random: Random,
    clients: Vec<Watcher>,
}

struct Watcher {
    follower: Follower,
    received: Received,
    node: usize,
}

/// A reply has Unix times, and the checker compares it with the logs, which have the cluster's.
fn to_cluster_times(events: &mut [WatchEvent], lead: ClockLead) {
    for event in events {
        if let WatchEvent::Change(change) = event
            && let Some(item) = &mut change.item
        {
            item.expires_at_ms = item.expires_at_ms.map(|ms| lead.cluster_ms(ms));
        }
    }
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
            });
        for client in 0..clients.len() {
            self.schedule.after(MILLISECOND, Event::WatcherSends { client });
        }
        let random = self.random.fork("watchers", 0);
        self.watchers = Some(Watchers { random, clients: clients.into() });
    }

    /// Lets a watcher send its command again.
    pub(crate) fn watcher_is_disconnected(&mut self, client: usize) {
        self.schedule.after(50 * MILLISECOND, Event::WatcherSends { client });
    }

    /// Sends a watcher's next command. Each has a new connection, so that they reach all workers.
    pub(crate) fn watcher_sends(&mut self, client: usize) {
        let Some(mut all) = self.watchers.take() else { return };
        let watcher = &mut all.clients[client];
        if self.plan.is_some() && all.random.chance(1, 40) {
            watcher.follower = Follower::new(watcher.follower.target().clone(), None, true);
        }
        if all.random.chance(1, 8) || self.serving_process(watcher.node).is_none() {
            watcher.node = all.random.index(self.nodes());
        }
        match self.connect(watcher.node, Owner::Watcher(client)) {
            Some(socket) => self.send_call(socket, &Call::of(watcher.follower.command(BLOCK_MS))),
            None => self.watcher_is_disconnected(client),
        }
        self.watchers = Some(all);
    }

    /// Takes the reply to a watcher's command.
    pub(crate) fn watcher_receives(&mut self, client: usize, response: &Response) -> Result<(), Failure> {
        self.close(response.socket);
        let Some(all) = &mut self.watchers else { return Ok(()) };
        let watcher = &mut all.clients[client];
        let now = self.schedule.now();
        let mut pause_ns = all.random.below(20 * MILLISECOND);
        if let Outcome::Done { reply, certificate } = &response.outcome {
            let name = watcher.follower.command(BLOCK_MS).swap_remove(0);
            if name == "XINFO" {
                watcher.received.presents.push((certificate.as_of, now));
            }
            #[cfg(feature = "planted")]
            let reply = if self.planted.is(instruments::Planted::ListingWithoutReplay) && name == "XRANGE" {
                &proto::values::reply::Reply::Array(Vec::new())
            } else {
                reply
            };
            let events = watcher.follower.handle(reply.clone(), Some(position::after(certificate.as_of)));
            let invalid =
                |reply| Failure::safety("replies are valid", format!("watcher {client} got {reply:?}"));
            let mut events = events.map_err(invalid)?;
            if let Some(core) = self.machines[watcher.node].core() {
                to_cluster_times(&mut events, core.first().clock_lead());
            }
            watcher.received.events.extend(events);
        } else {
            watcher.node = all.random.index(self.machines.len());
            pause_ns = 100 * MILLISECOND;
        }
        if self.plan.is_some() && all.random.chance(1, 100) {
            pause_ns = all.random.below(3 * SECOND);
        }
        self.schedule.after(pause_ns, Event::WatcherSends { client });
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
