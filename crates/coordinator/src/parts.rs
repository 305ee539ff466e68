//! Hands the parts of a request to the queues that send them, as its current ladder step requires.

use super::Coordinator;
use crate::atomic_reads::linearizable;
use crate::in_flight::PartOperation;
use crate::tentative::WeakWrite;
use crate::write_channel::{PartId, WriteChannel};
use instruments::impossible;
use proto::level::Level;
use proto::log_entry::EntryAction;
use proto::outcome::Outcome;
use proto::peer::ReadRequirement;
use proto::session::Session;
use std::ops::Range;
use worker::disk_health::no_room;
use worker::weak_action::WeakAction;

impl Coordinator {
    /// Sends every part of a write, at the request's current ladder step.
    pub(crate) fn begin_writes(&mut self, flight_id: u64, mut writes: Vec<EntryAction>) {
        let is_weak =
            || self.in_flight.get(&flight_id).is_some_and(|it| it.ladder_position.level().is_weak());
        if let Some(EntryAction::Sequence { request, .. }) =
            writes.pop_if(|write| matches!(write, EntryAction::Sequence { .. }) && is_weak())
        {
            writes = self.split_for_weak_step(flight_id, *request);
        }
        let Some(flight) = self.in_flight.get_mut(&flight_id) else { return impossible() };
        let level = flight.ladder_position.level();
        let mut connection = self.connections.get_mut(&flight.connection);
        let mut failed = Vec::new();
        for (number, (part, action)) in flight.parts.iter_mut().zip(writes).enumerate() {
            let (waiter, group) = (PartId { flight: flight_id, part: number }, part.group);
            let mut action = match if level.is_weak() { WeakAction::try_from(action) } else { Err(action) } {
                Err(action) => action,
                Ok(action) => {
                    let id = self.tentative.ask(WeakWrite {
                        part: waiter,
                        connection: flight.connection,
                        group,
                        action,
                        session: (level == Level::Causal).then(|| flight.session.clone()),
                        client: flight.client.clone(),
                        acks: flight.acks,
                        until: flight.until,
                    });
                    part.what = PartOperation::Tentative(id);
                    if let Some(connection) = connection.as_deref_mut() {
                        connection.record_weak_write(group, id);
                    }
                    continue;
                }
            };
            if self.has_no_room {
                failed.push((waiter, no_room()));
                continue;
            }
            self.unsent.insert(group);
            let channel = self.channels.get_or_insert_with(group, || WriteChannel::new(group));
            let client = flight.client.clone();
            action.ask_for_keys(self.reports_commits);
            match channel.add(waiter, action, client, flight.session.hlc, flight.deadline) {
                Ok(place) => {
                    part.what = PartOperation::Write(place);
                    if let Some(connection) = connection.as_deref_mut() {
                        connection.wrote(group, place);
                        channel.join_series(connection.series_in(group));
                    }
                }
                Err(failure) => failed.push((waiter, failure)),
            }
        }
        for (waiter, failure) in failed {
            self.part_done(waiter, Outcome::Failed(failure));
        }
    }

    /// Sends these parts of a read, at the request's current ladder step.
    pub(crate) fn begin_reads(&mut self, flight_id: u64, parts: Range<usize>) {
        let Some(flight) = self.in_flight.get(&flight_id) else { return impossible() };
        let (level, limit) = (flight.ladder_position.level(), self.fold_limit_of(flight_id));
        let uses_cut = self.uses_cut(flight.connection, level);
        let flight = &mut self.in_flight[&flight_id];
        self.watermarks.fold_session_until(&mut flight.session, limit);
        let ends_weak = flight.ladder_position.ends_weak();
        for (number, part) in flight.parts.iter_mut().enumerate().take(parts.end).skip(parts.start) {
            let PartOperation::Read { read, after_write, id } = &mut part.what else { continue };
            part.outcome = None;
            let max_staleness_ms = flight.max_staleness_ms;
            let awaited = || {
                let mut dots = flight.session.dots.clone();
                if ends_weak {
                    self.stepped_down.add_to(part.group, &mut dots);
                }
                dots
            };
            let demand = match level {
                Level::Linearizable => linearizable(flight.atomic_read.as_deref(), *after_write, &awaited()),
                Level::Sequential if uses_cut => {
                    let session = Session::new(flight.session.hlc, awaited());
                    ReadRequirement::AtCut { session, max_staleness_ms }
                }
                Level::Sequential => {
                    ReadRequirement::UpTo { at: flight.session.hlc, dots: awaited(), max_staleness_ms }
                }
                Level::Causal => {
                    ReadRequirement::Session { session: flight.session.clone(), max_staleness_ms }
                }
                Level::Eventual => ReadRequirement::Nothing { max_staleness_ms },
            };
            let waiter = PartId { flight: flight_id, part: number };
            *id = self.reads.ask(waiter, part.group, read.clone(), demand, flight.until);
        }
    }

    /// Resends a part of a linearizable read whose reply was older than that of an earlier read.
    pub(crate) fn resend_read(&mut self, waiter: PartId) {
        let Some(flight) = self.in_flight.get_mut(&waiter.flight) else { return impossible() };
        self.watermarks.fold_session(&mut flight.session);
        let part = &mut flight.parts[waiter.part];
        let PartOperation::Read { read, after_write, id } = &mut part.what else { return impossible() };
        let demand = linearizable(flight.atomic_read.as_deref(), *after_write, &flight.session.dots);
        *id = self.reads.ask(waiter, part.group, read.clone(), demand, flight.until);
    }
}
