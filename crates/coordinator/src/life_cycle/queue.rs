//! A request from its arrival to its start, in the queue of its connection.
//!
//! Only the first request of a queue is examined. It starts unless it must wait for earlier ones
//! (`connections`, `pipelining`), for room in its channel, or for weak writes (`readiness`). A
//! blocking command or a read of changes stops its connection's queue, except for its sub-requests.
//!
//! Invariant: the first request of a queue that is not stopped is parked, or about to be examined.

use crate::Coordinator;
use crate::connections::OrderingClass;
use crate::life_cycle::ending::{Ending, Obstacle};
use crate::life_cycle::plan::RequestPlan;
use crate::life_cycle::short_path::ShortRecord;
use crate::life_cycle::{Reason, Record, RecordId, State};
use crate::pipelining::{self, Joining};
use crate::write_channel::uploads::Progress;
use bytes::Bytes;
use instruments::{Planted, impossible};
use metadata::routing::Routing;
use proto::ids::{ConnectionId, GroupId, RequestId};
use proto::peer::sequencer::SEQUENCER_CHANNEL;
use proto::peer::versions::Versions;
use proto::request::command::{Command, Request};
use proto::request::outcome::Achieved;
use proto::values::reply::Reply;
use smallvec::SmallVec;
use std::ops::RangeInclusive;
use worker::outcomes::plain;

impl Coordinator {
    /// Accepts a client's request.
    pub fn request(
        &mut self,
        connection: ConnectionId,
        request: RequestId,
        body: Request,
        routing: &Routing,
    ) {
        let id = self.requests.new_id();
        if let Some(sent) = self.send_short(id, connection, &body, routing) {
            return self.requests.insert_short(id, ShortRecord::new(connection, request, body, sent));
        }
        if let Some((kind, split)) = self.split_for_bundles(connection, &body, routing) {
            self.next_seed();
            return self.begin_bundled(id, connection, request, body, kind, split);
        }
        self.requests.insert(id, Record::new(connection, request, body, self.clock));
        self.connections.entry(connection).or_default().queue.push_back(id);
        self.advance(connection, routing);
    }

    /// Parks a request until this sub-request has ended. Returns the ID of the sub-request.
    pub(crate) fn start_sub_request(
        &mut self,
        parent: RecordId,
        mut record: Box<Record>,
        routing: &Routing,
    ) -> RecordId {
        let id = self.requests.new_id();
        let connection = record.connection;
        record.parent = Some(parent);
        self.requests.set_state(parent, State::Parked(Reason::SubRequest));
        self.requests.insert(id, record);
        self.connections.entry(connection).or_default().queue.push_front(id);
        self.advance(connection, routing);
        id
    }

    /// Starts or fails the queued requests of a connection, until one must wait.
    pub(crate) fn advance(&mut self, of: ConnectionId, routing: &Routing) {
        while let Some(connection) = self.connections.get_mut(&of) {
            let Some(&id) = connection.queue.front() else {
                connection.backoff = None;
                connection.setbacks.clear();
                if connection.is_forgettable() {
                    self.connections.swap_remove(&of);
                }
                return;
            };
            let Some(record) = self.requests.get_mut(id) else { return impossible() };
            if connection.blocked_by.is_some() && record.parent.is_none() {
                return;
            }
            if record.state() == State::Parked(Reason::Returned) {
                record.schedule.count_from(connection.served);
                self.end_backoff(id);
            } else if let Some(obstacle) = self.examine(id, routing) {
                self.decide(id, Ending::NotApplied(obstacle));
            } else {
                self.start(id, routing);
                continue;
            }
            if self.requests.peek(id).is_some_and(|record| record.state() != State::Queued) {
                return;
            }
        }
    }

    /// Advances the queues whose first requests are parked for these reasons.
    pub(crate) fn wake(&mut self, reasons: RangeInclusive<Reason>, routing: &Routing) {
        let connections: Vec<_> =
            self.requests.parked(reasons).map(|(_, record)| record.connection).collect();
        for connection in connections {
            self.advance(connection, routing);
        }
    }

    /// Advances in turn the queues whose channels have room again. Returns whether there were any.
    #[inline]
    pub(crate) fn fill_channels(&mut self, routing: &Routing) -> bool {
        let mut last_full = None;
        let mut has_advanced = false;
        while let Some((reason @ Reason::ChannelRoom(group), record)) = self.requests.next_parked(last_full) {
            if self.channels.pushes_back(group) {
                last_full = Some(reason);
            } else {
                has_advanced = true;
                self.advance(record.connection, routing);
            }
        }
        has_advanced
    }

    /// Plans the first request of a queue. Returns what keeps it from starting.
    fn examine(&mut self, id: RecordId, routing: &Routing) -> Option<Obstacle> {
        let record = self.requests.get_mut(id).or_else(impossible)?;
        // A sub-request runs alone, in the turn of its parent.
        let is_ordered = record.parent.is_none();
        // A plan depends on the protocol version, so one from before it is made again.
        let reason = if let State::Parked(reason) = record.state()
            && (reason != Reason::Protocol || self.conditions.awaits_protocol())
        {
            reason
        } else {
            match RequestPlan::new(record, self.me.node(), self.seed, routing) {
                Ok(plan) => record.plan = plan,
                Err(failure) => return Some(Obstacle::Rejected(failure)),
            }
            self.script_paths.note_planned(record, self.clock.now);
            Reason::Order
        };
        self.start_clock(id);
        let record = self.requests.peek(id).or_else(impossible)?;
        let backoff = self.connections.get(&record.connection).and_then(|it| it.backoff.as_ref());
        if is_ordered && let Some(failure) = backoff.and_then(|it| it.failure_if_late(record, self.clock)) {
            return Some(Obstacle::Rejected(failure));
        }
        let due = record.schedule.due(self.clock);
        let reason = if self.clock.now >= due {
            Some(reason)
        } else if self.conditions.awaits_protocol() {
            Some(Reason::Protocol)
        } else if is_ordered {
            self.check_order(id, routing)
        } else {
            None
        };
        let obstacle = reason.map(|reason| Obstacle::Waits(reason, due));
        obstacle.or_else(|| self.check_weak_writes(id, routing)).or_else(|| self.check_uploads(id, routing))
    }

    /// Counts the time of a planned request from its connection's last success. If its shards are
    /// healthy, the time that requests at other places have taken does not count either.
    fn start_clock(&mut self, id: RecordId) {
        let Some(Record { connection, plan, schedule, .. }) = self.requests.get_mut(id) else { return };
        let Some(connection) = self.connections.get(connection) else { return impossible() };
        let is_available = |group| self.conditions.is_available(group);
        let is_hopeless = |group| connection.setbacks.is_hopeless(group, is_available(group));
        // The next batch may need other shards than the one that has failed.
        if plan.groups().any(|group| group != SEQUENCER_CHANNEL && is_hopeless(group)) {
            return;
        }
        schedule.count_from(connection.served);
        if plan.groups().all(|group| is_available(group) && !is_hopeless(group)) {
            let waits_for_others = match plan.ordering {
                _ if plan.operations.is_empty() => !connection.is_quiet(),
                OrderingClass::Sequenced(_) => connection.has_direct_requests(),
                _ => {
                    !connection.sequenced.is_empty()
                        || !connection.line.is_empty()
                        || !plan.is_exempt && connection.is_busy_beside(plan.groups())
                }
            };
            schedule.count_from(if waits_for_others { self.clock } else { connection.setbacks.latest() });
        }
    }

    /// Uploads the large values of a request that could otherwise start. A request that may become
    /// a weak write has only values that can travel whole.
    fn check_uploads(&mut self, id: RecordId, routing: &Routing) -> Option<Obstacle> {
        let record = self.requests.get_mut(id).or_else(impossible)?;
        if record.plan.is_read || record.schedule.ends_weak() {
            return None;
        }
        match self.channels.uploads.prepare(
            id,
            &mut record.plan.operations,
            self.me,
            self.incarnation,
            routing,
        ) {
            Progress::Complete => None,
            Progress::Running => Some(Obstacle::Waits(Reason::Upload, record.schedule.due(self.clock))),
            Progress::Failed(failure) => Some(Obstacle::Rejected(failure)),
        }
    }

    /// Chooses the path of a request. Returns why other requests keep it from starting, if they do.
    fn check_order(&mut self, id: RecordId, routing: &Routing) -> Option<Reason> {
        let record = self.requests.peek(id).or_else(impossible)?;
        let of = record.connection;
        let connection = self.connections.get(&of).or_else(impossible)?;
        if connection.is_window_full() {
            return Some(Reason::Order);
        }
        if record.plan.ordering == OrderingClass::Strong && connection.has_queued_reads() {
            let groups: SmallVec<GroupId, 1> = record.plan.operations.iter().map(|it| it.0).collect();
            for group in groups {
                self.place_reads(of, group);
            }
        }
        let connection = self.connections.get_mut(&of).or_else(impossible)?;
        let keeps_waiting = pipelining::keeps_waiting(connection, &self.requests);
        let record = self.requests.get_mut(id).or_else(impossible)?;
        let may_join = self.conditions.is_sequencer_available();
        self.script_paths.route(record, may_join, self.clock.now);
        let joining = if !may_join || record.may_add_dependencies(&connection.session) {
            Joining::None
        } else if routing.protocol() < Versions::BATCHED_REQUEST_IDS {
            Joining::WithoutId
        } else {
            Joining::All(self.me, self.incarnation, id)
        };
        record.plan.is_exempt |= self.planted.is(Planted::PassesOtherShard) && !record.plan.is_read;
        let had_joined = record.plan.is_optionally_sequenced;
        let is_in_order = pipelining::may_start(connection, record, joining, keeps_waiting, self.planted);
        self.stats.batched_for_order += u64::from(record.plan.is_optionally_sequenced && !had_joined);
        let may_begin = match record.body.command {
            _ if !is_in_order => false,
            // The token must contain everything before it.
            Command::SessionToken
            | Command::Changes(_)
            | Command::Blocking(_)
            | Command::ToSubscribers(_) => connection.is_quiet(),
            Command::Wait { .. } => connection.is_quiet() && connection.wait.is_none(),
            _ if matches!(record.plan.ordering, OrderingClass::Sequenced(_)) => true,
            _ => connection.may_begin(&record.plan.operations, record.plan.ordering),
        };
        let full = record.plan.only_channel().filter(|group| self.channels.pushes_back(*group));
        if may_begin { full.map(Reason::ChannelRoom) } else { Some(Reason::Order) }
    }

    /// Takes the first request from its queue, and starts it.
    fn start(&mut self, id: RecordId, routing: &Routing) {
        self.next_seed();
        let Some(record) = self.requests.get_mut(id) else { return impossible() };
        let connection = self.connections.entry(record.connection).or_default();
        connection.queue.pop_front();
        record.schedule.begin(self.clock);
        match &record.body.command {
            Command::SessionToken => {
                let token = self.key.seal(&record.session);
                self.reply(id, plain(Reply::bulk(Bytes::from(token))), Achieved::default());
            }
            Command::SessionResume { .. } => {
                connection.written.resumed(&record.session);
                connection.session = std::mem::take(&mut record.session);
                self.reply(id, plain(Reply::OK), Achieved::default());
            }
            Command::ToSubscribers(order) => {
                self.orders.push((record.connection, record.request, order.clone()));
                self.end(id);
            }
            Command::Blocking(_) => self.begin_blocking(id, routing),
            Command::Changes(_) => self.begin_watch(id, routing),
            &Command::Wait { nodes, timeout_ms } => self.begin_wait(id, nodes, timeout_ms, routing),
            _ => self.begin_attempt(id),
        }
    }

    /// Gives the next request other random choices.
    pub(super) fn next_seed(&mut self) {
        self.seed = self.seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
    }
}
