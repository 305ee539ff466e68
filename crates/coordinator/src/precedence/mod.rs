//! The waits for weak writes that a client has not asked for (`docs/internals/arbitration.md`,
//! *Mixed levels*). A request has two:
//!
//! * A strong write or linearizable read follows the weak writes of its `keys` that this node has
//!   acknowledged (`own_writes`). It starts once they are resolved. A watermark would show that
//!   late, and only for all shards together, so a *probe* asks the shard's leader.
//! * A session that has made no causal request still joins the dots of what it reads, so that it
//!   normally sees causes before their effects.
//!
//! Such a client must need only a quorum. A write that this node itself holds needs no more than
//! that, so a request never passes one of its keys. Any other wait ends after half of the request's
//! time. It does not begin if the origin is unreachable, or if an earlier wait for it has failed
//! and that write is still unresolved. `events` connects all this to the coordinator.
//!
//! Invariant: without weak writes, every table here is empty.

mod events;
mod keys;
mod own_writes;

use crate::life_cycle::attempt::LegId;
use crate::life_cycle::{Reason, RecordId};
use crate::plan::Operation;
use instruments::marks::{Mark, reached};
use keys::Access;
use maps::{GroupMap, GroupSet, IdMap};
use metadata::routing::Routing;
use own_writes::OwnWrites;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::{Dot, Dots, Origin};
use proto::time::Mono;
use proto::values::slots::slot_of;
use std::collections::BTreeSet;
use std::time::Duration;
use worker::levels::{Watermarks, WeakAction};
use worker::siblings::OwnWrite;

/// Stands for the request of a probe. No request has this number.
pub(super) const PROBE: LegId = LegId { record: RecordId(0), leg: 0 };
/// A shorter wait can fail on a healthy cluster, so it does not end the waits of other requests.
const CONCLUSIVE_WAIT: Duration = Duration::from_millis(500);

/// The limit of one wait. It is relative to the end of the request's ladder step, which a slow
/// command can move.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WaitLimit {
    /// The time that is left for the request itself. `None` until the wait begins.
    reserve: Option<Duration>,
}

impl WaitLimit {
    /// When the wait ends. The first call begins it.
    pub(super) fn ends(&mut self, now: Mono, until: Mono) -> Mono {
        Mono(until.0.saturating_sub(self.reserve.get_or_insert((until - now) / 2).as_nanos() as u64))
    }

    fn is_conclusive(self) -> bool {
        self.reserve >= Some(CONCLUSIVE_WAIT)
    }
}

/// The waits of one request that has not started.
#[derive(Debug, Default)]
pub(crate) struct UnaskedWait {
    pub(super) limit: WaitLimit,
    /// This node's writes that it still follows. `None` until they are looked up.
    writes: Option<Vec<(GroupId, Dot)>>,
    /// Whether it declares no keys, so that it may not need the shards of those writes.
    may_be_needless: bool,
}

/// All of this node's writes at some time. The requests of a pipeline that had arrived by then
/// follow no later ones, so they do not each wait for a key that others keep writing.
#[derive(Debug)]
pub(crate) struct Horizon {
    at: Mono,
    dots: Dots,
}

/// One worker's knowledge of the weak writes that requests may have to follow.
#[derive(Debug, Default)]
pub(crate) struct Precedence {
    /// This node.
    node: Option<NodeId>,
    writes: OwnWrites,
    /// Those of this worker's clients that its siblings lack. `None` if it has no siblings.
    unshared: Option<Vec<OwnWrite>>,
    /// The number up to which this node's hints are resolved, in place of a watermark.
    resolved_hints: GroupMap<u64>,
    unsent_probes: BTreeSet<(GroupId, Dot)>,
    /// The probes in flight by the numbers of their reads, each with its deadline.
    probes: IdMap<u64, (GroupId, Dot, Mono)>,
    /// The dots for which sessions have waited in vain, until watermarks cover them.
    missed: Dots,
    /// As of the last tick: the unreachable members, and the shards in `writes` that cannot commit.
    unreachable: Vec<NodeId>,
    unavailable: GroupSet,
    /// Whether waiting requests must be examined again.
    has_news: bool,
    /// How often a request has gone ahead of a weak write that it would normally follow.
    passed: u64,
}

impl Precedence {
    /// All workers of a node must have the same seed.
    pub(crate) fn new(node: Option<NodeId>, seed: u64, has_siblings: bool) -> Precedence {
        Precedence {
            node,
            writes: OwnWrites::new(seed),
            unshared: has_siblings.then(Vec::new),
            ..Precedence::default()
        }
    }

    /// The number of keys with recorded writes.
    pub(crate) fn ordered_keys(&self) -> usize {
        self.writes.len()
    }

    pub(crate) fn passed(&self) -> u64 {
        self.passed
    }

    /// Whether a strong request for these keys of a shard, or with `None` for all, may have to
    /// wait.
    #[inline]
    pub(crate) fn may_delay<'a>(
        &self,
        group: GroupId,
        keys: impl FnOnce() -> Option<Vec<&'a bytes::Bytes>>,
    ) -> bool {
        self.writes.has(group)
            && keys().is_none_or(|keys| {
                keys.iter().any(|key| self.writes.newest(group, Some(key)).next().is_some())
            })
    }

    /// Looks up the writes that a request follows, unless that is done.
    pub(super) fn look_up(
        &self,
        wait: &mut UnaskedWait,
        operations: &[(GroupId, Operation)],
        arrived: Mono,
        horizon: &mut Option<Box<Horizon>>,
        now: Mono,
        routing: &Routing,
    ) {
        if wait.writes.is_some() {
            return;
        }
        let found = wait.writes.insert(Vec::new());
        if self.writes.groups().next().is_none() {
            return;
        }
        let mut add =
            |group, key: Option<&[u8]>| found.extend(self.writes.newest(group, key).map(|it| (group, it)));
        for (group, operation) in operations {
            keys::visit(*group, operation, &mut |access| match access {
                Access::Key(key) => add(routing.shard_of(slot_of(key)).group(), Some(key)),
                Access::Shard(group) => add(group, None),
                Access::Anything => {
                    wait.may_be_needless = true;
                    for group in self.writes.groups() {
                        add(group, None);
                    }
                }
            });
        }
        if found.is_empty() {
            return;
        }
        horizon.take_if(|horizon| horizon.at < arrived);
        let all = || self.writes.groups().flat_map(|group| self.writes.newest(group, None)).collect();
        let horizon = horizon.get_or_insert_with(|| Box::new(Horizon { at: now, dots: all() }));
        found.sort_unstable_by(|one, other| other.cmp(one));
        found.dedup_by_key(|(group, dot)| (*group, dot.origin));
        for (_, dot) in found {
            dot.number = dot.number.min(horizon.dots.of(dot.origin));
        }
    }

    /// Returns why and until when a request still waits for the writes that were looked up, if it
    /// does. Its ladder step ends at `until`. A request that can step down to a weak level
    /// `never_passes`.
    pub(super) fn await_writes(
        &mut self,
        wait: &mut UnaskedWait,
        now: Mono,
        until: Mono,
        never_passes: bool,
    ) -> Option<(Reason, Mono)> {
        let awaited = wait.writes.as_mut()?;
        // Passing them would not help a request while its shard cannot commit.
        let is_stalled = |all: &Precedence, group| !wait.may_be_needless && all.unavailable.contains(group);
        let node = self.node;
        let is_held_here = |dot: Dot| !wait.may_be_needless && Some(dot.origin.node) == node;
        awaited.retain(|&(group, dot)| {
            let may_pass = !never_passes && !is_stalled(self, group);
            let Some(series) = self.writes.series_of(group, dot) else { return false };
            let is_hopeless = !is_held_here(dot)
                && (series.is_stuck() && may_pass || self.unreachable.contains(&dot.origin.node));
            self.probe(group, dot);
            self.passed += u64::from(is_hopeless);
            !is_hopeless
        });
        if awaited.is_empty() {
            return None;
        }
        reached(Mark::StrongAwaitsWeak);
        if awaited.iter().any(|(group, _)| is_stalled(self, *group)) {
            wait.limit = WaitLimit::default();
            return Some((Reason::OwnWrites, until));
        }
        let has_others = awaited.iter().any(|(_, dot)| !is_held_here(*dot));
        if never_passes || !has_others {
            return Some((if has_others { Reason::OwnWrites } else { Reason::Backlog }, until));
        }
        let ends = wait.limit.ends(now, until);
        if now < ends {
            return Some((Reason::OwnWrites, ends));
        }
        reached(Mark::StrongPassesWeak);
        self.passed += 1;
        for (group, dot) in awaited.extract_if(.., |(_, dot)| !is_held_here(*dot)) {
            if wait.limit.is_conclusive()
                && let Some(series) = self.writes.series_of(group, dot)
            {
                series.missed = series.missed.max(dot.number);
            }
        }
        (!awaited.is_empty()).then_some((Reason::Backlog, until))
    }

    /// Asks the leader to reply once this write is resolved, unless a probe covers it.
    pub(super) fn probe(&mut self, group: GroupId, dot: Dot) {
        if let Some(series) = self.writes.series_of(group, dot).filter(|it| it.probed < dot.number)
            && !self.unavailable.contains(group)
        {
            let number = std::mem::replace(&mut series.probed, dot.number);
            self.unsent_probes.remove(&(group, Dot { number, ..dot }));
            self.unsent_probes.insert((group, dot));
        }
    }

    /// An unresolved write of this action's keys that a reachable origin other than the replica on
    /// `target` has accepted. Hints come first.
    pub(super) fn write_elsewhere(&self, group: GroupId, action: &WeakAction, target: NodeId) -> Option<Dot> {
        let is_other = |&Dot { origin, .. }: &Dot| {
            origin.is_hints() || origin.node != target && !self.unreachable.contains(&origin.node)
        };
        self.writes.newest(group, None).find(is_other)?;
        let keys = action.writes().flat_map(|write| write.scope().keys());
        keys.flat_map(|key| self.writes.newest(group, Some(key)))
            .filter(is_other)
            .max_by_key(|it| it.origin.is_hints())
    }

    fn is_hopeless(&self, origin: Origin) -> bool {
        self.unreachable.contains(&origin.node) || self.missed.of(origin) > 0
    }

    /// Removes the unresolved dots for which a session without causal requests does not wait. With
    /// the limit of a wait that has `ended`, that is all of them. Returns those removed.
    pub(super) fn forget(
        &mut self,
        dots: &mut Dots,
        watermarks: &Watermarks,
        ended: Option<WaitLimit>,
    ) -> Dots {
        let is_open = |dot: &Dot| dot.number > watermarks.newest_of(dot.origin);
        let forgotten: Dots = dots
            .iter()
            .filter(|dot| (ended.is_some() || self.is_hopeless(dot.origin)) && is_open(dot))
            .collect();
        if !forgotten.is_empty() {
            reached(Mark::SessionForgetsDots);
            self.passed += 1;
            remove_covered(dots, &forgotten);
            if ended.is_some_and(WaitLimit::is_conclusive) {
                self.missed.join(&forgotten);
            }
        }
        forgotten
    }

    /// Returns the number of probes among the pending reads.
    #[cfg(debug_assertions)]
    pub(super) fn check_invariants(&self) -> usize {
        self.writes.check_invariants();
        self.probes.len()
    }
}

/// Removes the dots that others cover.
pub(super) fn remove_covered(dots: &mut Dots, others: &Dots) {
    dots.retain(|dot| dot.number > others.of(dot.origin));
}
