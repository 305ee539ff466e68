//! Fair scheduling of connections: reads sockets and starts a few commands per connection at a
//! time.
//!
//! There are three queues:
//!
//! * `idle_queue`: connections that had nothing in flight when input arrived.
//! * `ready_queue`: other connections that may have input, or may start a command although they
//!   wait for admission.
//! * `admission_queue`: connections whose commands hit the concurrency limit
//!   ([`Admission`](super::Admission)), in arrival order.
//!
//! Invariant: a connection with a complete command that has not started is in one of the queues, or
//! will be once its own replies have made room.

use super::{
    COMMANDS_PER_TURN, COMMANDS_PER_VISIT, IDLE_COMMANDS_PER_TURN, SKIPS_PER_COMMAND, read_ahead_bytes,
};
use crate::connection::timeouts::SWEEP_INTERVAL;
use crate::connection::{Connection, ConnectionEnd, Queue, READ_PER_TURN_BYTES, SMALL_BYTES};
use crate::limits::MAX_NODE_REQUEST_BYTES;
use crate::{ConnectionRef, RespFrontend};
use node::Core;
use proto::time::Now;
use std::sync::atomic::Ordering;

/// The resources of one turn of the event loop.
struct Turn<'a> {
    core: &'a mut Core,
    now: Now,
    scratch: &'a mut [u8],
    /// How many more commands may start in it.
    left: usize,
}

impl RespFrontend {
    /// Reads the clients' input through `scratch`, and submits complete commands to the core.
    pub fn turn(&mut self, core: &mut Core, now: Now, scratch: &mut [u8]) {
        self.shared.backups.expire(now.mono);
        self.follow_users(core, now);
        self.follow_majority(core, now);
        self.resume_logins(core, now);
        if !self.paused.is_empty() && !self.shared.pause.is_active(now.mono) {
            self.retry_paused(core, now);
        }
        self.poll_pending_settings(core, now);
        self.admission.tick(!self.admission_queue.is_empty(), now.mono);
        // These connections usually send one command each, and have their own quota.
        let mut turn = Turn { core, now, scratch, left: IDLE_COMMANDS_PER_TURN };
        for _ in 0..self.idle_queue.len() {
            if turn.left == 0 {
                break;
            }
            let Some(ticket) = self.idle_queue.pop_front() else { break };
            self.visit_queued(ticket, &mut turn);
        }
        turn.left = COMMANDS_PER_TURN;
        for _ in 0..self.ready_queue.len() {
            if turn.left == 0 {
                break;
            }
            let Some(ticket) = self.ready_queue.pop_front() else { break };
            self.visit_queued(ticket, &mut turn);
        }
        for _ in 0..self.admission_queue.len() {
            if turn.left == 0 || !self.admission.has_room() {
                break;
            }
            self.visit_admission_queue(&mut turn);
        }
        self.poll_user_changes(turn.core, now);
        if now.mono - self.last_sweep >= SWEEP_INTERVAL {
            self.last_sweep = now.mono;
            self.sweep(turn.core, now);
        }
        self.step_core_inputs(turn.core, now);
    }

    /// Takes a connection out of `connections`, if it is still open.
    pub(crate) fn take(&mut self, (at, id): ConnectionRef) -> Option<Box<Connection>> {
        self.connections[at].take_if(|connection| connection.id() == id)
    }

    fn visit_queued(&mut self, ticket: ConnectionRef, turn: &mut Turn<'_>) {
        if let Some(mut connection) = self.take(ticket) {
            connection.leave(Queue::Turn);
            self.visit(ticket.0, connection, turn);
        }
    }

    fn visit_admission_queue(&mut self, turn: &mut Turn<'_>) {
        let Some(ticket) = self.admission_queue.pop_front() else { return };
        if let Some(mut connection) = self.take(ticket) {
            connection.leave(Queue::Admission);
            self.visit(ticket.0, connection, turn);
        }
    }

    /// A connection's turn.
    fn visit(&mut self, at: usize, mut connection: Box<Connection>, turn: &mut Turn<'_>) {
        let result = self.pump(at, &mut connection, turn);
        connection.close_if_ended();
        if connection.has_output() && connection.enter(Queue::Flush) {
            self.dirty.push(at);
        }
        if result.is_ok() && connection.has_commands() && connection.enter(Queue::Admission) {
            self.admission_queue.push_back((at, connection.id()));
        }
        self.settle(at, connection, result, turn.core, turn.now);
    }

    /// Starts buffered commands and reads more, up to the connection's share of the turn.
    fn pump(
        &mut self,
        at: usize,
        connection: &mut Connection,
        turn: &mut Turn<'_>,
    ) -> Result<(), ConnectionEnd> {
        let now = turn.now;
        if let (Some(_), Some(transport)) = (connection.lingering_since(), &mut self.transports[at]) {
            return connection.discard_input(&mut **transport, turn.scratch);
        }
        let (mut read, mut skipped, mut quota) = (0, 0, COMMANDS_PER_VISIT.min(turn.left));
        loop {
            while quota > 0 && connection.may_parse() {
                match connection.parse(now.mono) {
                    Ok(true) if connection.is_head_pointless() => {
                        connection.take_head();
                        skipped += 1;
                        if skipped == SKIPS_PER_COMMAND {
                            (skipped, quota, turn.left) = (0, quota - 1, turn.left - 1);
                        }
                    }
                    Ok(true)
                        if self
                            .admission
                            .admits(connection.pipeline().in_flight, connection.accounted().in_flight) =>
                    {
                        let head = connection.take_head().expect("just parsed");
                        (quota, turn.left) = (quota - 1, turn.left - 1);
                        self.execute(connection, head, turn.core, &mut [], now);
                    }
                    Ok(_) => break,
                    Err(error) => connection.reject_input(&error, turn.core.planted(), now.mono),
                }
            }
            if !self.should_read(connection) || read >= READ_PER_TURN_BYTES {
                return Ok(());
            }
            if connection.is_blocked() {
                if connection.overflows(self.are_requests_full()) {
                    return Ok(());
                }
            } else if self.shared.buffers.requests.bytes() + read > MAX_NODE_REQUEST_BYTES
                && connection.request_bytes() > SMALL_BYTES
            {
                match self.privileged {
                    None => self.privileged = Some(at),
                    Some(other) if other != at => return Ok(()), // the sweep gives it another turn
                    Some(_) => {}
                }
            }
            let Some(transport) = &mut self.transports[at] else { return Ok(()) };
            match connection.read(&mut **transport, turn.scratch, now.mono) {
                0 => return Ok(()),
                n => {
                    read += n;
                    self.shared.counts.input_bytes += n as u64;
                    self.tally.input_bytes += n as u64;
                }
            }
        }
    }

    /// Whether to read more from this connection.
    pub(crate) fn should_read(&self, connection: &Connection) -> bool {
        let ahead = connection.ahead_bytes();
        let may_be_ahead = read_ahead_bytes(self.open.load(Ordering::Relaxed));
        connection.may_read()
            && (ahead < may_be_ahead || !connection.has_unstarted() || connection.is_blocked())
    }
}
