//! Passes replies, watermarks and ticks to `Precedence`, and resumes the requests that it releases.

use super::{PROBE, remove_covered};
use crate::Coordinator;
use crate::in_flight::PartOperation;
use crate::tentative::WeakWrite;
use instruments::Planted;
use maps::GroupSet;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId};
use proto::ops::{KeyRead, Read, single_key};
use proto::outcome::Outcome;
use proto::peer::ReadRequirement;
use proto::tentative::{Dot, Watermark};
use proto::time::Mono;
use std::time::Duration;
use worker::deadline::Deadline;
use worker::limits::DEFAULT_DEADLINE_MS;
use worker::outbox::Outbox;
use worker::siblings::messages::OwnWrite;

/// A probe is dropped after this long, and repeated if a request still needs it.
const PROBE_TIMEOUT: Duration = Duration::from_millis(DEFAULT_DEADLINE_MS);

impl Coordinator {
    /// Records a weak write of this worker's client, before its reply.
    pub(crate) fn weak_write_accepted(&mut self, asked: &WeakWrite, dot: Dot) {
        if let Some(connection) = self.connections.get_mut(&asked.connection) {
            connection.horizon = None;
        }
        let mut record = |key: &bytes::Bytes| {
            let write = self.precedence.describe(asked.group, dot, key);
            self.precedence.unshared.iter_mut().for_each(|unshared| unshared.push(write));
            self.add_own_write(write);
        };
        // The writes of a transaction have the same key.
        match asked.action.writes().next().map(|write| (write, single_key(write))) {
            Some((_, Some(key))) => record(key),
            Some((write, None)) => write.scope().keys().into_iter().for_each(record),
            None => {}
        }
    }

    /// Records a weak write of any worker's client.
    pub fn add_own_write(&mut self, write: OwnWrite) {
        let resolved = match write.dot.origin.is_hints() {
            true => self.precedence.resolved_hints.get(&write.group).copied().unwrap_or(0),
            false => self.watermarks.newest_of(write.dot.origin),
        };
        if self.mixes_levels && !self.planted.is(Planted::StrongOvertakesWeak) {
            self.precedence.writes.add(write, resolved);
        }
    }

    /// Records that this node's hints for a shard are resolved up to this one.
    pub fn hints_resolved(&mut self, group: GroupId, dot: Dot) {
        *self.precedence.resolved_hints.get_or_insert_with(group, || 0) = dot.number;
        self.precedence.writes.resolve(group, dot);
        self.precedence.has_news = true;
    }

    /// Drops what a new watermark covers.
    pub(crate) fn resolve_own_writes(&mut self, &Watermark { origin, number, .. }: &Watermark) {
        let precedence = &mut self.precedence;
        let is_covered = |dot: &Dot| dot.origin == origin && dot.number <= number;
        precedence.missed.retain(|dot| !is_covered(dot));
        precedence.writes.groups().for_each(|group| precedence.writes.resolve(group, Dot { origin, number }));
        precedence.probes.retain(|id, (_, dot, _)| {
            if is_covered(dot) {
                self.reads.forget(*id);
            }
            !is_covered(dot)
        });
    }

    /// Queues the new probes. Each is a linearizable read of no keys that depends on its dot.
    pub(crate) fn queue_probes(&mut self, now: Mono) {
        while let Some((group, dot)) = self.precedence.unsent_probes.pop_first() {
            let demand = ReadRequirement::Everything { after_write: 0, dots: [dot].into_iter().collect() };
            let (read, deadline) = (Read::Key(KeyRead::Exists { keys: Vec::new() }), now + PROBE_TIMEOUT);
            let id = self.reads.ask(PROBE, group, read, demand, Deadline::fixed(deadline));
            self.precedence.probes.insert(id, (group, dot, deadline));
        }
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
    pub fn follow_reach(&mut self, now: Mono, routing: &Routing, outbox: &Outbox) {
        let overdue = self.precedence.probes.iter().filter(|(_, (.., deadline))| *deadline <= now);
        overdue.map(|(id, _)| *id).collect::<Vec<_>>().into_iter().for_each(|id| self.end_probe(id, None));
        let precedence = &mut self.precedence;
        let unreachable: Vec<NodeId> =
            routing.members().keys().copied().filter(|it| !outbox.may_hand_to(*it)).collect();
        let unavailable: GroupSet =
            precedence.writes.groups().filter(|it| !outbox.is_available(*it, routing)).collect();
        // A wait that has failed for lack of a quorum says nothing about those after its return.
        let recovered = precedence.unavailable.clone().filter(|group| !unavailable.contains(*group));
        recovered.for_each(|group| precedence.writes.forget_misses(group));
        precedence.has_news |=
            unreachable != precedence.unreachable || unavailable.clone().ne(precedence.unavailable.clone());
        (precedence.unreachable, precedence.unavailable) = (unreachable, unavailable);
    }

    /// Examines the waiting requests if something has changed for them. Returns whether there is
    /// anything to send.
    #[inline]
    pub fn follow_precedence(&mut self, now: Mono, routing: &Routing) -> bool {
        let has_news = std::mem::take(&mut self.precedence.has_news);
        if has_news {
            self.resume_waiting(now, routing);
        }
        has_news || !self.precedence.unsent_probes.is_empty()
    }

    /// Limits how long a request in flight waits for the dots of its session, at a replica or
    /// because they do not fit in a token. A causal session has asked for that wait.
    pub(crate) fn limit_wait_of(&mut self, id: u64, now: Mono) {
        if let Some(flight) = self.in_flight.get_mut(&id).filter(|flight| !flight.session.is_causal)
            && !self.planted.is(Planted::StrongSessionWaits)
        {
            self.precedence.flights.insert((flight.wait_limit.ends(now, flight.until.due(self.excused)), id));
        }
    }

    /// Lets those requests forget their dots when their time has come.
    #[inline]
    pub(crate) fn end_due_waits(&mut self, now: Mono) {
        while let Some(&(due, id)) = self.precedence.flights.first()
            && (due <= now || !self.in_flight.contains_key(&id))
        {
            self.precedence.flights.pop_first();
            match self
                .in_flight
                .get_mut(&id)
                .map(|flight| flight.wait_limit.ends(now, flight.until.due(self.excused)))
            {
                Some(ends) if ends <= now => self.forget_dots_of(id),
                Some(_) => self.limit_wait_of(id, now),
                None => {}
            }
        }
    }

    fn forget_dots_of(&mut self, id: u64) {
        let (flight, watermarks) = (&mut self.in_flight[&id], &self.watermarks);
        let mut forgotten =
            self.precedence.forget(&mut flight.session.dots, watermarks, Some(flight.wait_limit));
        if flight.missing == 0 {
            forgotten.join(&self.precedence.forget(
                &mut flight.observed.session.dots,
                watermarks,
                Some(flight.wait_limit),
            ));
        }
        if let Some(connection) = self.connections.get_mut(&flight.connection)
            && !(flight.has_own_session || connection.session.is_causal)
        {
            remove_covered(&mut connection.session.dots, &forgotten);
        }
        for part in &flight.parts {
            if let PartOperation::Read { id, .. } = part.what {
                self.reads.forget_dots(id, &forgotten);
            }
        }
        if self.too_wide.remove(&id) {
            self.finish(id);
        }
    }
}
