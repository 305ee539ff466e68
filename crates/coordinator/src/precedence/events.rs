//! Passes replies, watermarks and ticks to `Precedence`, and resumes the requests that it releases.

use crate::Coordinator;
use crate::life_cycle::attempt::LegOperation;
use crate::life_cycle::ending::Ending;
use crate::life_cycle::schedule::Clock;
use crate::life_cycle::{Reason, Record, RecordId};
use crate::precedence::{PROBE, Precedence, remove_covered};
use crate::reads::PendingReads;
use crate::tentative::WeakWrite;
use instruments::{Planted, impossible};
use maps::GroupSet;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::log::tentative::{Dot, Watermark};
use proto::ops::{KeyRead, Read, single_key};
use proto::peer::ReadRequirement;
use proto::request::outcome::Outcome;
use proto::request::session::Session;
use proto::time::Mono;
use std::time::Duration;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::network::Outbox;
use worker::siblings::{OwnWrite, Precedents};
use worker::time::Deadline;

/// A probe is dropped after this long, and repeated if a request still needs it.
const PROBE_TIMEOUT: Duration = Duration::from_millis(DEFAULT_DEADLINE_MS);

impl Precedence {
    /// Drops what a new watermark covers.
    pub(crate) fn folded(&mut self, &Watermark { origin, number, .. }: &Watermark, reads: &mut PendingReads) {
        let is_covered = |dot: &Dot| dot.origin == origin && dot.number <= number;
        self.missed.retain(|dot| !is_covered(dot));
        for group in self.writes.groups() {
            self.writes.resolve(group, Dot { origin, number });
        }
        self.probes.retain(|id, (_, dot, _)| {
            if is_covered(dot) {
                reads.forget(*id);
            }
            !is_covered(dot)
        });
    }

    /// Queues the new probes. Each is a linearizable read of no keys that depends on its dot.
    pub(crate) fn queue_probes(&mut self, reads: &mut PendingReads, now: Mono) {
        while let Some((group, dot)) = self.unsent_probes.pop_first() {
            let demand = ReadRequirement::Everything { after_write: 0, dots: [dot].into_iter().collect() };
            let read = Read::Key(KeyRead::Exists { keys: Vec::new() });
            let deadline = now + PROBE_TIMEOUT;
            let id = reads.ask(PROBE, group, read, demand, Deadline::fixed(deadline));
            self.probes.insert(id, (group, dot, deadline));
        }
    }
}

impl Record {
    /// When a request in flight stops waiting for the dots of its session, at a replica or because
    /// they do not fit in a token. A causal session has asked for that wait, so it has no such end.
    pub(crate) fn end_of_wait_for_dots(&mut self, clock: Clock, planted: Planted) -> Option<Mono> {
        (self.attempt.awaits_dots && !self.session.is_causal && !planted.is(Planted::StrongSessionWaits))
            .then(|| self.attempt.wait_limit.ends(clock.now, self.schedule.step_due(clock)))
    }
}

impl Coordinator {
    /// Records a weak write of this worker's client, before its reply.
    pub(crate) fn weak_write_accepted(&mut self, asked: &WeakWrite, dot: Dot) {
        if let Some(connection) = self.connections.get_mut(&asked.connection) {
            connection.horizon = None;
        }
        let mut record = |key: &bytes::Bytes| {
            let write = self.describe_write(asked.group, dot, key);
            if let Some(unshared) = &mut self.precedence.unshared {
                unshared.push(write);
            }
            self.add_own_write(write);
        };
        // The writes of a transaction have the same key.
        match asked.action.writes().next().map(|write| (write, single_key(write))) {
            Some((_, Some(key))) => record(key),
            Some((write, None)) => {
                for key in write.scope().keys() {
                    record(key);
                }
            }
            None => {}
        }
    }

    /// Describes one key of a weak write that this node has acknowledged.
    pub fn describe_write(&self, group: GroupId, dot: Dot, key: &[u8]) -> OwnWrite {
        self.precedence.writes.describe(group, dot, key)
    }

    /// Takes what the other workers must learn before a client gets its reply, if anything.
    pub fn take_precedents(&mut self) -> Option<Precedents> {
        let heard = self.heard.take_unshared();
        let writes = self.precedence.unshared.as_mut().map(std::mem::take).unwrap_or_default();
        (!heard.is_empty() || !writes.is_empty()).then_some(Precedents { heard, writes })
    }

    /// Learns that from another worker, or from the journal.
    pub fn learn_precedents(&mut self, Precedents { heard, writes }: &Precedents) {
        for &(group, at) in heard {
            self.heard.note(group, at);
        }
        for write in writes {
            self.add_own_write(*write);
        }
    }

    /// Records a weak write of any worker's client.
    fn add_own_write(&mut self, write: OwnWrite) {
        let resolved = if write.dot.origin.is_hints() {
            self.precedence.resolved_hints.get(&write.group).copied().unwrap_or(0)
        } else {
            self.watermarks.newest_of(write.dot.origin)
        };
        if !self.planted.is(Planted::StrongOvertakesWeak) {
            self.precedence.writes.add(write, resolved);
        }
    }

    /// Records that this node's hints for a shard are resolved up to this one.
    pub fn hints_resolved(&mut self, group: GroupId, dot: Dot) {
        *self.precedence.resolved_hints.get_or_insert_with(group, || 0) = dot.number;
        self.precedence.writes.resolve(group, dot);
        self.precedence.has_news = true;
    }

    /// Ends the probe with this number, with its outcome unless it has timed out.
    pub(crate) fn end_probe(&mut self, id: u64, outcome: Option<&Outcome>) {
        self.reads.forget(id);
        let Some((group, dot, _)) = self.precedence.probes.swap_remove(&id) else { return };
        self.precedence.has_news = true;
        if let Some(Outcome::Done { certificate, .. }) = outcome {
            self.hear(group, certificate);
            self.precedence.writes.resolve(group, dot);
        } else if let Some(series) = self.precedence.writes.series_of(group, dot) {
            series.probed = 0;
        }
    }

    /// Updates which origins and shards are worth waiting for. Called once per tick.
    pub fn follow_reach(&mut self, routing: &Routing, outbox: &Outbox) {
        let overdue = self.precedence.probes.iter().filter(|(_, (.., deadline))| *deadline <= self.clock.now);
        let overdue: Vec<_> = overdue.map(|(id, _)| *id).collect();
        for id in overdue {
            self.end_probe(id, None);
        }
        let precedence = &mut self.precedence;
        let unreachable: Vec<NodeId> =
            routing.members().keys().copied().filter(|it| !outbox.may_hand_to(*it)).collect();
        let unavailable: GroupSet =
            precedence.writes.groups().filter(|it| !outbox.is_available(*it, routing)).collect();
        // A wait that has failed for lack of a quorum says nothing about those after its return.
        let recovered = precedence.unavailable.clone().filter(|group| !unavailable.contains(*group));
        for group in recovered {
            precedence.writes.forget_misses(group);
        }
        precedence.has_news |=
            unreachable != precedence.unreachable || unavailable.clone().ne(precedence.unavailable.clone());
        precedence.unreachable = unreachable;
        precedence.unavailable = unavailable;
    }

    /// Examines the waiting requests if something has changed for them. Returns whether there is
    /// anything to send.
    #[inline]
    pub(crate) fn follow_precedence(&mut self, routing: &Routing) -> bool {
        let has_news = std::mem::take(&mut self.precedence.has_news);
        if has_news {
            self.wake(Reason::WEAK_WRITES, routing);
        }
        has_news || !self.precedence.unsent_probes.is_empty()
    }

    /// Lets a request in flight forget the dots for which it waits, if its time for that is over.
    pub(crate) fn end_wait_for_dots(&mut self, id: RecordId) {
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        if record.end_of_wait_for_dots(self.clock, self.planted).is_none_or(|end| self.clock.now < end) {
            return;
        }
        record.attempt.awaits_dots = false;
        let is_done = record.attempt.missing == 0;
        let limit = Some(record.attempt.wait_limit);
        let mut forget =
            |session: &mut Session| self.precedence.forget(&mut session.dots, &self.watermarks, limit);
        let mut forgotten = forget(&mut record.session);
        if is_done {
            forgotten.join(&forget(&mut record.attempt.observed.session));
        }
        if record.shares_session()
            && let Some(connection) = self.connections.get_mut(&record.connection)
            && !connection.session.is_causal
        {
            remove_covered(&mut connection.session.dots, &forgotten);
        }
        for leg in &record.attempt.legs {
            if let LegOperation::Read { id, .. } = leg.what {
                self.reads.forget_dots(id, &forgotten);
            }
        }
        if is_done {
            self.decide(id, Ending::Done);
        }
    }
}
