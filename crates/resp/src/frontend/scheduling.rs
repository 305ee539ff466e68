//! Fair scheduling: reads sockets, and starts a few commands per connection at a time.
//!
//! A visit that reaches a read stops there, and continues as a burst just before the core's flush.
//!
//! Invariant: the visit of a connection ends in `settle` or in `remove`.

use crate::admission::queues::Lane;
use crate::admission::{
    COMMANDS_PER_TURN, COMMANDS_PER_VISIT, IDLE_COMMANDS_PER_TURN, SKIPS_PER_COMMAND, WAVE_COMMANDS_PER_TURN,
    read_ahead_bytes,
};
use crate::bursts::{self, Observers, Series};
use crate::connection::timeouts::SWEEP_INTERVAL;
use crate::connection::{Connection, ConnectionEnd, ConnectionLoad, Queue, READ_PER_TURN_BYTES};
use crate::{Readiness, RespFrontend, index_of};
use instruments::marks::{Mark, reached};
use node::Core;
use proto::commands::Row;
use proto::ids::ConnectionId;
use proto::time::Now;
use storage::state::KeyPlace;
use worker::io::Input;

/// The resources of one turn of the event loop.
struct Turn<'a> {
    core: &'a mut Core,
    now: Now,
    scratch: &'a mut [u8],
    /// How many more commands may start in it.
    left: usize,
    /// Whether reads may be served in bursts.
    has_bursts: bool,
}

impl RespFrontend {
    /// Records a readiness event, unless the connection has ended.
    pub fn ready(&mut self, connection: ConnectionId, readiness: Readiness) {
        if self.connections.get(connection).is_some() {
            self.ready_at(index_of(connection), readiness);
        }
    }

    /// Records a readiness event for the connection with this [index](RespFrontend::next_index).
    pub fn ready_at(&mut self, at: usize, readiness: Readiness) {
        let Some(connection) = self.connections.at_mut(at) else { return };
        if connection.note_readiness(readiness) {
            // Sent now, because a wake-up for the connection may arrive before its turn.
            self.shared.core_inputs.push(Input::StopWaiting { connection: connection.id() });
        }
        if readiness.is_readable {
            // Clients that do not pipeline have priority.
            self.queues.push(if connection.is_idle() { Lane::Idle } else { Lane::Ready }, connection);
        }
        if readiness.is_writable && connection.has_output() {
            self.queues.flush_later(connection);
        }
    }

    /// Reads the clients' input through `scratch`, and submits complete commands to the core.
    pub fn turn(&mut self, core: &mut Core, now: Now, scratch: &mut [u8]) {
        self.shared.backups.expire(now.mono);
        self.follow_users(core, now);
        if self.failover.is_due(now.mono) {
            for connection in
                self.failover.check(&mut self.connections, &self.shared.sentinel, core, now.mono)
            {
                self.remove(connection, core, now);
            }
        }
        while let Some(id) = self.parking.pop_login(now.mono) {
            if let Some(mut connection) = self.connections.take(id) {
                connection.unpark();
                self.settle(connection, core, now);
            }
        }
        if self.parking.has_paused() && !self.shared.pause.is_active(now.mono) {
            self.retry_paused(core, now);
        }
        if !self.setting_changes.is_empty() {
            self.poll_pending_settings(core, now);
        }
        self.admission.begin_turn(self.queues.len(Lane::Admission) > 0, now.mono);
        // These connections usually send one command each, and have their own quota.
        let has_bursts = core.has_direct_reads();
        let mut turn = Turn { core, now, scratch, left: IDLE_COMMANDS_PER_TURN, has_bursts };
        self.serve(Lane::Idle, &mut turn);
        turn.left = COMMANDS_PER_TURN;
        self.serve(Lane::Ready, &mut turn);
        self.serve(Lane::Admission, &mut turn);
        self.fill_wave(&mut turn);
        if !self.user_changes.is_empty() {
            for (caller, reply) in self.user_changes.poll(&self.shared.security, turn.core, now) {
                self.reply_to(caller, reply, now.mono);
            }
        }
        if now.mono - self.last_sweep >= SWEEP_INTERVAL {
            self.last_sweep = now.mono;
            self.sweep(turn.core, now);
        }
        self.step_core_inputs(turn.core, now);
    }

    /// Gives a turn to the connections that are in a lane now, while commands may start.
    #[inline]
    fn serve(&mut self, lane: Lane, turn: &mut Turn<'_>) {
        for _ in 0..self.queues.len(lane) {
            if turn.left == 0 || lane == Lane::Admission && !self.admission.has_room() {
                break;
            }
            if let Some(connection) = self.queues.pop(lane, &mut self.connections) {
                self.visit(connection, turn);
            }
        }
    }

    /// Serves the admission queue further, until a connection is next that would not add to the
    /// wave. Its commands may run at once, and a longer turn would only delay other clients.
    fn fill_wave(&mut self, turn: &mut Turn<'_>) {
        turn.left += WAVE_COMMANDS_PER_TURN;
        while turn.left > 0
            && self.admission.has_room()
            && let Some(next) = self.queues.first(Lane::Admission).and_then(|id| self.connections.get(id))
            && next.pipeline().in_flight > 0
            && next.pipeline().has_only_small_replies()
            && let Some(connection) = self.queues.pop(Lane::Admission, &mut self.connections)
        {
            let left = turn.left;
            self.visit(connection, turn);
            // The loop must end even if the visits start nothing.
            turn.left = turn.left.min(left - 1);
        }
    }

    /// A connection's turn.
    fn visit(&mut self, mut connection: Box<Connection>, turn: &mut Turn<'_>) {
        if self.pump(&mut connection, turn).is_err() {
            self.remove(*connection, turn.core, turn.now);
        } else if connection.is_in(Queue::Burst) {
            let (load, before) = connection.recount();
            self.account(load, before);
            self.connections.put_back(connection);
        } else {
            self.end_visit(connection, turn.core, turn.now);
        }
    }

    #[inline]
    fn end_visit(&mut self, mut connection: Box<Connection>, core: &mut Core, now: Now) {
        connection.close_if_ended();
        if connection.has_output() {
            self.queues.flush_later(&mut connection);
        }
        if connection.has_commands() {
            self.queues.push(Lane::Admission, &mut connection);
        }
        self.settle(connection, core, now);
    }

    /// Ends the visits of the connections that have waited for this clock reading.
    pub(super) fn serve_bursts(&mut self, core: &mut Core, now: Now) {
        let is_open = core.open_reads(now);
        let mut places = Vec::with_capacity(COMMANDS_PER_VISIT);
        while let Some((mut connection, quota)) = self.queues.pop_burst(&mut self.connections) {
            if is_open && (quota == 1 || self.prepare_burst(&mut connection, quota, &mut places, core, now)) {
                self.serve_burst(&mut connection, quota, core, now);
            }
            self.end_visit(connection, core, now);
        }
        self.step_core_inputs(core, now);
    }

    /// Prefetches the keys of a burst, or parks it if its replicas lag. Returns whether it can
    /// begin.
    fn prepare_burst(
        &mut self,
        connection: &mut Connection,
        quota: usize,
        places: &mut Vec<KeyPlace>,
        core: &mut Core,
        now: Now,
    ) -> bool {
        let level = bursts::look_ahead(connection, quota, places);
        if bursts::may_wait(connection, level, places.len())
            && self.parking.lagging.has_room(now.mono)
            && let Some(lag) = core.ask_for_time(connection.id(), places)
        {
            reached(Mark::BurstWaitsForReplicas);
            connection.park();
            self.parking.lagging.add(connection.id(), lag, now.mono);
            self.shared.metrics.lagging_runs.inc();
            return false;
        }
        core.prefetch_burst(level, places);
        true
    }

    /// Gives a turn to the connections whose bursts wait no longer.
    pub(super) fn resume_bursts(&mut self, core: &mut Core, now: Now) {
        for burst in self.parking.lagging.take_ended(core, now.mono) {
            self.shared.metrics.lagging_runs.dec();
            if let Some(mut connection) = self.connections.take(burst.connection) {
                connection.unpark();
                connection.pipeline_mut().lagged = burst.since..now.mono;
                self.settle(connection, core, now);
            }
        }
    }

    /// Starts a connection's commands on keys, up to its quota.
    fn serve_burst(&mut self, connection: &mut Connection, quota: usize, core: &mut Core, now: Now) {
        let mut series = Series::default();
        for _ in 0..quota {
            match connection.may_parse().then(|| connection.parse(now.mono)) {
                Some(Ok(true)) if self.admits_next(connection) => {}
                Some(Err(error)) => {
                    connection.reject_input(&error, core.planted(), now.mono);
                    break;
                }
                _ => break,
            }
            if let Some(row) = self.row_for_burst(connection, now) {
                let head = connection.take_head().expect("just parsed");
                self.read_in_burst(connection, head, row, &mut series, core, now);
            } else if connection.head().is_some_and(bursts::continues) {
                self.end_series(connection, &mut series, now);
                let head = connection.take_head().expect("just parsed");
                self.execute(connection, head, core, &mut [], now);
            } else {
                break;
            }
        }
        self.end_series(connection, &mut series, now);
    }

    /// Whether the concurrency limit lets a connection start its next command.
    #[inline]
    fn admits_next(&self, connection: &Connection) -> bool {
        self.admission.admits(connection.pipeline().in_flight, connection.accounted().in_flight)
    }

    /// The row of a connection's next command, if that is a read for a burst.
    #[inline]
    fn row_for_burst(&self, connection: &Connection, now: Now) -> Option<&'static Row> {
        let observers =
            Observers { has_monitors: self.monitors.is_active(), is_stopping: self.drains_until.is_some() };
        bursts::admits(connection, &self.shared, observers, now.mono)
    }

    /// Starts buffered commands and reads more, up to the connection's share of the turn.
    fn pump(&mut self, connection: &mut Connection, turn: &mut Turn<'_>) -> Result<(), ConnectionEnd> {
        let now = turn.now;
        if let (Some(_), Some(transport)) =
            (connection.lingering_since(), self.connections.transport(connection.id()))
        {
            return connection.discard_input(transport, turn.scratch);
        }
        let mut read = 0;
        let mut skipped = 0;
        let mut quota = if connection.is_in(Queue::Burst) { 0 } else { COMMANDS_PER_VISIT.min(turn.left) };
        loop {
            while quota > 0 && connection.may_parse() {
                match connection.parse(now.mono) {
                    Ok(true) if connection.is_head_pointless() => {
                        connection.take_head();
                        skipped += 1;
                        if skipped == SKIPS_PER_COMMAND {
                            skipped = 0;
                            quota -= 1;
                            turn.left -= 1;
                        }
                    }
                    Ok(true) if !self.admits_next(connection) => break,
                    Ok(true) if turn.has_bursts && self.row_for_burst(connection, now).is_some() => {
                        let quota = std::mem::take(&mut quota).min(bursts::commands_of(connection));
                        turn.left -= quota;
                        self.queues.push_burst(connection, quota);
                    }
                    Ok(true) => {
                        let head = connection.take_head().expect("just parsed");
                        quota -= 1;
                        turn.left -= 1;
                        self.execute(connection, head, turn.core, &mut [], now);
                    }
                    Ok(false) => break,
                    Err(error) => connection.reject_input(&error, turn.core.planted(), now.mono),
                }
            }
            if !self.wants_input(connection) || read >= READ_PER_TURN_BYTES {
                return Ok(());
            }
            let claims = &mut self.shared.buffers.claims;
            let mut room_bytes = claims.room(connection);
            if room_bytes == 0 {
                claims.follow(connection, connection.request_bytes(), true, now.mono);
                room_bytes = claims.room(connection);
            }
            if connection.is_blocked() && connection.overflows(room_bytes == 0) || room_bytes == 0 {
                return Ok(());
            }
            let Some(transport) = self.connections.transport(connection.id()) else { return Ok(()) };
            let length = room_bytes.min(turn.scratch.len());
            match connection.read(transport, &mut turn.scratch[..length], now.mono) {
                0 => return Ok(()),
                n => {
                    read += n;
                    self.shared.statistics.count_input(n);
                    self.tallies.of(connection).input_bytes += n as u64;
                }
            }
        }
    }

    /// Whether to read more from this connection, if its requests have room.
    #[inline]
    fn wants_input(&self, connection: &Connection) -> bool {
        connection.may_read()
            && (connection.ahead_bytes() < read_ahead_bytes(self.acceptor.open())
                || !connection.has_unstarted()
                || connection.is_blocked())
    }

    /// Gives a turn to the connections that have got the memory for their requests.
    pub(super) fn resume_large_requests(&mut self, now: Now) {
        for id in self.shared.buffers.claims.take_granted(now.mono) {
            if let Some(connection) = self.connections.get_mut(id) {
                self.queues.push(Lane::Ready, connection);
            }
        }
    }

    /// Puts a connection back after its turn and queues the next turn if needed, or closes it.
    pub(super) fn settle(&mut self, mut connection: Box<Connection>, core: &mut Core, now: Now) {
        let is_over = match self.connections.transport(connection.id()) {
            Some(transport) => connection.finish(transport, now.mono),
            None => connection.finish_exchange(),
        };
        if is_over {
            return self.remove(*connection, core, now);
        }
        let (load, before) = connection.recount();
        self.account(load, before);
        connection.end_turn(self.shared.buffers.unread_allowance(), now.mono);
        let wants_input = self.wants_input(&connection);
        self.shared.buffers.claims.follow(&connection, load.request_bytes, wants_input, now.mono);
        let has_room = wants_input && self.shared.buffers.claims.room(&connection) > 0;
        if wants_input && !has_room && connection.is_blocked() {
            connection.overflows(true);
        }
        if connection.must_stop_waiting() {
            core.step(now, Input::StopWaiting { connection: connection.id() });
        }
        let may_begin = connection.has_commands()
            && (!connection.is_in(Queue::Admission) || connection.pipeline().in_flight == 0);
        let may_read = match connection.lingering_since() {
            Some(_) => connection.is_readable(),
            None => has_room,
        };
        if may_begin || may_read {
            self.queues.push(Lane::Ready, &mut connection);
        }
        self.connections.put_back(connection);
    }

    /// Changes a connection's load in the accounts.
    pub(super) fn account(&mut self, now: ConnectionLoad, before: ConnectionLoad) {
        self.shared.buffers.requests.count(now.request_bytes, before.request_bytes);
        self.shared.buffers.replies.count(now.reply_bytes, before.reply_bytes);
        self.admission.count(now.in_flight, before.in_flight);
        self.admission.count_in_wave(now.in_wave, before.in_wave);
    }

    /// Lets the paused connections try their commands again, unless their clients have left.
    pub(super) fn retry_paused(&mut self, core: &mut Core, now: Now) {
        for id in self.parking.take_paused() {
            if let Some(mut connection) = self.connections.take(id) {
                connection.unpark();
                if connection.is_disconnected() {
                    connection.discard_commands();
                }
                self.settle(connection, core, now);
            }
        }
    }
}
