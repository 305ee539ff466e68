//! Clients that keep writing keys with short expiries at the weak levels, one at each node, whether
//! or not that node is cut off. Partitions often outlast these expiries.
//!
//! In each *turn*, a client uses one of its `private` keys and one of the `shared` keys. `commands`
//! draws the command lines, `elements` names what they add, and `transport` sends them.
//!
//! The clients begin once every shard has a quota, because the rules before it promise less. Not
//! here: the checks of the log (`checkers::lifetimes`).

mod commands;
pub(crate) mod elements;
mod private;
mod shared;
mod transport;

use crate::checkers::excuses::Excuse;
use crate::clients::sockets::SocketId;
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use crate::world::{Event, World};
use commands::Source;
use private::{PrivateKeys, PrivateRequest};
use proto::ids::GroupId;
use proto::log::tentative::Dot;
use proto::values::slots::slot_of;
use shared::{SharedKeys, SharedRequest};
use std::collections::BTreeMap;
use std::fmt;
use transport::{Ended, Pending};

pub(crate) use shared::SharedKind;

/// A node whose time is this far from its wall clock has taken that clock for wrong.
const IGNORED_LEAD_MS: u64 = 100;

/// How these clients behave.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OfflineParams {
    /// The usual time between two turns of a client, in nanoseconds.
    pub(crate) turn_ns: u64,
    /// The usual time to live, in turns.
    pub(crate) ttl_turns: u64,
    /// How many private keys a node uses at a time.
    pub(crate) private_keys: usize,
    /// A private key has up to this many turns.
    pub(crate) key_turns: u64,
    /// How many neighbouring nodes usually share a key.
    pub(crate) sharers: usize,
    /// The kind of shared key that gets most requests. With `None`, all keys are private.
    pub(crate) focus: Option<SharedKind>,
}

impl OfflineParams {
    /// Draws them.
    pub fn draw(random: &mut Random) -> OfflineParams {
        OfflineParams {
            turn_ns: 50 * MILLISECOND,
            ttl_turns: *random.pick(&[4, 8, 8, 20]),
            private_keys: random.between(2, 4) as usize,
            key_turns: 30,
            sharers: *random.pick(&[1, 2, 2, 3]),
            focus: Some(*random.pick(&SharedKind::ALL)),
        }
    }

    fn ttl_ms(&self) -> u64 {
        self.ttl_turns * self.turn_ns / MILLISECOND
    }
}

impl fmt::Display for OfflineParams {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let turn_ms = self.turn_ns / MILLISECOND;
        let ttl_ms = self.ttl_ms();
        write!(f, "every {turn_ms} ms, TTL {ttl_ms} ms, {} private keys each", self.private_keys)?;
        self.focus.map_or(Ok(()), |focus| write!(f, ", mostly a {focus:?} shared by {} nodes", self.sharers))
    }
}

/// What a request's outcome is needed for.
enum Purpose {
    Private(Box<PrivateRequest>),
    Shared(SharedRequest),
}

/// All these clients.
pub(crate) struct OfflineClients {
    source: Source,
    private: PrivateKeys,
    shared: SharedKeys,
    pending: BTreeMap<SocketId, Pending>,
    /// The highest reading so far of any wall clock, or of the time that has replaced a slow one.
    latest_ms: u64,
    acknowledged: Vec<Dot>,
}

impl OfflineClients {
    /// Handles the end of a pipeline. The outcome of a request without a reply is unknown.
    fn ended(&mut self, Pending { node, requests, earliest_ms, .. }: Pending, world: &World) {
        for (purpose, ended) in requests {
            let ended = ended.unwrap_or(Ended::Unknown);
            if let Ended::Served(served) = &ended {
                self.acknowledged.extend(served.dot);
            }
            match purpose {
                Purpose::Private(request) => {
                    // The reference runs in the cluster's time, and the command was converted.
                    let core = world.machines[node].core();
                    let has_lead = core.is_some_and(|core| core.first().clock_lead().ends_at_ms().is_some());
                    let ended = if Excuse::UnknownTime.applies(has_lead) { Ended::Unknown } else { ended };
                    self.private.ended(*request, ended, [earliest_ms, self.latest_ms])
                }
                Purpose::Shared(request) => self.shared.ended(request, ended, world, node),
            }
        }
    }

    fn is_busy(&self, node: usize) -> bool {
        self.shared.owes_expiry(node) || self.pending.values().any(|pending| pending.node == node)
    }
}

impl World {
    /// Starts these clients, if the world has them.
    pub(crate) fn begin_offline_clients(&mut self) {
        let Some(params) = self.params.offline else { return };
        for node in 0..self.nodes() {
            self.schedule.after(MILLISECOND, Event::OfflineActs { node });
        }
        self.offline = Some(OfflineClients {
            source: Source::new(params, self.random.fork("offline", 0)),
            private: PrivateKeys::new(self.nodes(), params.private_keys),
            shared: SharedKeys::default(),
            pending: BTreeMap::new(),
            latest_ms: 0,
            acknowledged: Vec::new(),
        });
    }

    /// The group of a key. The slots of a shard never change.
    fn group_of(&self, key: &str) -> GroupId {
        let core = self.machines.iter().find_map(|machine| machine.core());
        core.map_or(GroupId::METADATA, |core| {
            core.first().routing().shard_of(slot_of(key.as_bytes())).group()
        })
    }

    /// Gives a node's client a turn. After healing it only sends the expiries that it owes.
    pub(crate) fn offline_client_acts(&mut self, node: usize) {
        let Some(mut all) = self.offline.take() else { return };
        let serves = self.serving_process(node).is_some();
        let params = all.source.params;
        let mut shared = all.shared.try_expiries(node, serves, params.ttl_ms());
        if serves && self.plan.is_some() && self.has_all_quotas() {
            shared.extend(all.shared.draw(&mut all.source, self, node));
            if let Some(pipeline) = all.private.draw(&mut all.source, self, node) {
                self.send_offline(&mut all, node, pipeline);
            }
        }
        for (call, request) in shared {
            self.send_offline(&mut all, node, vec![(call, Purpose::Shared(request))]);
        }
        if self.plan.is_some() || all.is_busy(node) {
            let pause_ns = all.source.random.between(params.turn_ns / 2, params.turn_ns / 2 * 3);
            self.schedule.after(pause_ns, Event::OfflineActs { node });
        }
        self.offline = Some(all);
    }

    /// Records a step of a node, which has read these times from its wall clock.
    pub(crate) fn offline_clients_see_step(&mut self, node: usize, readings_ms: [u64; 2]) {
        let (Some(all), Some(core)) = (&mut self.offline, self.machines[node].core()) else { return };
        // Without a majority of clocks, a node whose own has jumped back continues by its monotonic
        // clock. That time can be ahead of all wall clocks.
        let times_ms = core.cores().map(|core| core.latest_time().wall_ms);
        let replaced_ms = times_ms.filter(|ms| *ms > readings_ms[1] + IGNORED_LEAD_MS);
        all.latest_ms = readings_ms.into_iter().chain(replaced_ms).fold(all.latest_ms, u64::max);
        for pending in all.pending.values_mut().filter(|pending| pending.node == node) {
            pending.earliest_ms = readings_ms.into_iter().fold(pending.earliest_ms, u64::min);
        }
        let ignores_clock =
            core.cores().all(|core| core.latest_time().wall_ms + IGNORED_LEAD_MS < readings_ms[0]);
        if ignores_clock || core.cores().any(|core| core.operation_lead_ms() > 0) {
            all.private.clock_is_off(node);
        }
        all.shared.see_step(node, core, all.latest_ms);
    }

    /// Records that a node's replica of a group begins or ends.
    pub(crate) fn offline_clients_see_new_replica(&mut self, node: usize, group: GroupId) {
        let Some(all) = &mut self.offline else { return };
        all.private.replica_changes(node, group);
        all.shared.replica_changes(node, group);
    }

    /// Whether all requests have ended, and all acknowledged writes are resolved.
    pub(crate) fn are_offline_clients_done(&self) -> Result<(), Failure> {
        let Some(all) = &self.offline else { return Ok(()) };
        if (0..self.nodes()).any(|node| all.is_busy(node)) {
            let explanation = format!("connections {:?} are waiting", all.pending.keys());
            return Err(Failure::liveness("clients receive their replies", explanation));
        }
        match all.acknowledged.iter().find(|dot| !self.checkers.knows(**dot)) {
            Some(dot) => {
                Err(Failure::liveness("acknowledged tentative writes are resolved", dot.to_string()))
            }
            None => Ok(()),
        }
    }

    /// After quiescence, compares what these clients were told with the log. It reports every
    /// failure, so that an expected one hides no other.
    pub(crate) fn check_offline_clients(&mut self) {
        if self.failure.is_some() {
            return;
        }
        let Some(all) = &self.offline else { return };
        let lifetimes = &self.checkers.lifetimes;
        let records = &self.checkers.records;
        let results = std::iter::once(lifetimes.check_losses(records))
            .chain(all.private.histories().map(|key| key.check(lifetimes, records)))
            .chain(all.shared.renewals().map(|renewal| renewal.check(lifetimes, records)))
            .chain(all.shared.limiters().map(|key| lifetimes.check_limiter(key)));
        for failure in results.filter_map(Result::err).collect::<Vec<_>>() {
            self.fail(failure);
        }
    }
}
