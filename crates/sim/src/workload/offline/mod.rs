//! Clients that keep writing keys with short expiries at the weak levels, one at each node, whether
//! or not that node is cut off. Partitions often outlast these expiries.
//!
//! In each *turn*, a client uses one of its `private` keys and one of the `shared` keys. `commands`
//! draws the command lines, `elements` names what they add, and `client` sends them.
//!
//! The clients begin once every shard has a quota, because the rules before it promise less. Not
//! here: the checks of the log (`checkers::lifetimes`).

mod client;
mod commands;
pub(crate) mod elements;
mod private;
mod shared;

use crate::clients::tasks::TaskId;
use crate::runner::verdict::Failure;
use crate::world::World;
use crate::world::random::Random;
use crate::world::schedule::MILLISECOND;
use client::{OfflineClient, Requests};
use commands::Source;
use private::PrivateKeys;
use proto::ids::GroupId;
use proto::limit_scale::LimitScale;
use proto::values::slots::slot_of;
use shared::SharedKeys;
use std::cell::{Cell, RefCell};
use std::fmt;
use std::rc::Rc;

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

/// What all these clients share.
pub(crate) struct OfflineClients {
    params: OfflineParams,
    source: RefCell<Source>,
    private: RefCell<PrivateKeys>,
    shared: RefCell<SharedKeys>,
    requests: RefCell<Requests>,
    /// The highest reading so far of any wall clock, or of the time that has replaced a slow one.
    latest_ms: Cell<u64>,
}

/// The first task of a client. After healing, its turns only send the expiries that it owes.
async fn take_turns(client: OfflineClient) {
    let turn_ns = client.all.params.turn_ns;
    client.raw.sleep(MILLISECOND).await;
    loop {
        let has_faults = client.raw.has_faults().await;
        let has_quotas = client.raw.with_world(|world| world.has_all_quotas()).await;
        if has_faults && has_quotas && client.raw.is_serving(client.node).await {
            client.spawn(shared::use_key).await;
            private::use_next_key(&client).await;
        }
        client.end_turn().await;
        if !has_faults && !client.all.requests.borrow().is_busy(client.node) {
            return;
        }
        let pause_ns = client.source().random.between(turn_ns / 2, turn_ns / 2 * 3);
        client.raw.sleep(pause_ns).await;
    }
}

impl World {
    /// Starts these clients, if the world has them.
    pub(crate) fn begin_offline_clients(&mut self) {
        let Some(params) = self.params.offline else { return };
        let all = Rc::new(OfflineClients {
            params,
            source: RefCell::new(Source::new(
                params.ttl_ms(),
                LimitScale::of_shards(self.params.shards as usize),
                self.random.fork("offline", 0),
            )),
            private: RefCell::new(PrivateKeys::new(self.nodes())),
            shared: RefCell::default(),
            requests: RefCell::default(),
            latest_ms: Cell::new(0),
        });
        for node in 0..self.nodes() {
            let program = |raw| take_turns(OfflineClient { raw, all: all.clone(), node });
            self.spawn_raw(TaskId::Offline { node, number: 0 }, program);
        }
        self.offline = Some(all);
    }

    /// The group of a key. The slots of a shard never change.
    fn group_of(&self, key: &str) -> GroupId {
        let core = self.machines.iter().find_map(|machine| machine.core());
        core.map_or(GroupId::METADATA, |core| {
            core.first().routing().shard_of(slot_of(key.as_bytes())).group()
        })
    }

    /// Records a step of a node, which has read these times from its wall clock.
    pub(crate) fn offline_clients_see_step(&mut self, node: usize, readings_ms: [u64; 2]) {
        let (Some(all), Some(core)) = (&self.offline, self.machines[node].core()) else { return };
        // Without a majority of clocks, a node whose own has jumped back continues by its monotonic
        // clock. That time can be ahead of all wall clocks.
        let times_ms = core.cores().map(|core| core.latest_time().wall_ms);
        let replaced_ms = times_ms.filter(|ms| *ms > readings_ms[1] + IGNORED_LEAD_MS);
        all.latest_ms
            .update(|latest_ms| readings_ms.into_iter().chain(replaced_ms).fold(latest_ms, u64::max));
        all.requests.borrow_mut().see_clock(node, readings_ms[0].min(readings_ms[1]));
        let ignores_clock =
            core.cores().all(|core| core.latest_time().wall_ms + IGNORED_LEAD_MS < readings_ms[0]);
        if ignores_clock || core.cores().any(|core| core.operation_lead_ms() > 0) {
            all.private.borrow_mut().clock_is_off(node);
        }
        all.shared.borrow_mut().see_step(node, core, all.latest_ms.get());
    }

    /// Records that a node's replica of a group begins or ends.
    pub(crate) fn offline_clients_see_new_replica(&mut self, node: usize, group: GroupId) {
        let Some(all) = &self.offline else { return };
        all.private.borrow_mut().replica_changes(node, group);
        all.shared.borrow_mut().replica_changes(node, group);
    }

    /// Whether all requests have ended, and all acknowledged writes are resolved.
    pub(crate) fn are_offline_clients_done(&self) -> Result<(), Failure> {
        let Some(all) = &self.offline else { return Ok(()) };
        let requests = all.requests.borrow();
        if (0..self.nodes()).any(|node| requests.is_busy(node)) {
            let explanation = format!("connections {:?} are waiting", requests.sockets());
            return Err(Failure::liveness("clients receive their replies", explanation));
        }
        match requests.acknowledged.iter().find(|dot| !self.checkers.knows(**dot)) {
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
        let Some(all) = self.offline.clone() else { return };
        let private = all.private.borrow();
        let shared = all.shared.borrow();
        let lifetimes = &self.checkers.lifetimes;
        let records = &self.checkers.records;
        let results = std::iter::once(lifetimes.check_losses(records))
            .chain(private.histories().map(|key| key.check(lifetimes, records)))
            .chain(shared.renewals().map(|renewal| renewal.check(lifetimes, records)))
            .chain(shared.limiters().map(|key| lifetimes.check_limiter(key)));
        for failure in results.filter_map(Result::err).collect::<Vec<_>>() {
            self.fail(failure);
        }
    }
}
