//! The frontend of one worker. Only this module sees its fields: a component or a command handler
//! gets what it needs as arguments.
//!
//! A command passes through `scheduling`, `execution`, `submission` and `output`. Besides:
//!
//! * `clients`: opens and closes connections, and applies changed users to them.
//! * `exec`: runs transactions.
//! * `workers`: commands and messages that involve the node's other workers.
//! * This file: the steps that connect it to its core, in the order of the crate's header.

mod clients;
mod exec;
mod execution;
mod output;
mod scheduling;
mod submission;
mod workers;

use crate::ForeignCommand;
use crate::access::audit::PendingAudits;
use crate::admission::Admission;
use crate::admission::accept::Acceptor;
use crate::admission::parking::Parking;
use crate::admission::queues::Queues;
use crate::commands::cluster_settings::SettingChanges;
use crate::commands::monitor::Monitors;
use crate::commands::pubsub::DelayedMessages;
use crate::commands::rdb_transfer::RdbTransfers;
use crate::commands::rollback::Rollbacks;
use crate::commands::user_changes::UserChanges;
use crate::connection::broadcast::Broadcasts;
use crate::connection::corking::Corks;
use crate::connection::table::Connections;
use crate::failover::Failover;
use crate::node_wide::Parked;
use crate::node_wide::rounds::Rounds;
use crate::siblings::Outbox;
use crate::state::context::Shared;
use crate::state::tallies::Tallies;
use crate::{Sibling, is_foreign, security};
use bytes::Bytes;
use node::Core;
use observe::tally::Tally;
use proto::commands::table;
use proto::ids::{CoreId, NodeId};
use proto::log::migration::Stage;
use proto::peer::admin::AdminMessage;
use proto::request::outcome::{Achieved, Outcome};
use proto::time::{Mono, Now};
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use worker::io::Output;
use worker::siblings::Layout;

/// How long a stopping node still replies to new commands, with `STOPPING`.
const DRAIN_GRACE: Duration = Duration::from_millis(200);
const STOPPING: &str = "TRYAGAIN this node is stopping; nothing was applied; retry on another node";

/// The Redis connections of one worker.
#[derive(Debug)]
pub struct RespFrontend {
    me: NodeId,
    layout: Layout,
    /// What command handlers may use.
    shared: Shared,
    outbox: Outbox,

    // Clients, and the order in which their commands start.
    acceptor: Acceptor,
    connections: Connections,
    queues: Queues,
    admission: Admission,
    parking: Parking,
    rounds: Rounds<Parked>,
    failover: Failover,

    // Commands that take more than one turn in the frontend.
    setting_changes: SettingChanges,
    user_changes: UserChanges,
    rollbacks: Rollbacks,
    rdb_transfers: RdbTransfers,

    // Replies and messages, and their records.
    corks: Corks,
    broadcasts: Broadcasts,
    delayed_messages: DelayedMessages,
    monitors: Monitors,
    audits: PendingAudits,
    tallies: Tallies,

    /// The generation of the users that all connections have.
    users_generation: u64,
    /// The stage of migration at the last flush.
    migration: Stage,
    last_sweep: Mono,
    /// Set once the node stops taking commands. Until this time it rejects them with `STOPPING`.
    drains_until: Option<Mono>,
}

impl RespFrontend {
    /// `open` counts the connections of all frontends.
    pub(crate) fn new(core: &Core, open: Arc<AtomicUsize>, shared: Shared) -> RespFrontend {
        let audits = PendingAudits::new(shared.security.clone());
        RespFrontend {
            me: core.node(),
            layout: core.layout(),
            shared,
            outbox: Outbox::new(core.layout()),
            acceptor: Acceptor::new(core.layout(), open),
            connections: Connections::default(),
            queues: Queues::default(),
            admission: Admission::new(table().len()),
            parking: Parking::default(),
            rounds: Rounds::new(core.layout()),
            failover: Failover::default(),
            setting_changes: SettingChanges::default(),
            user_changes: UserChanges::default(),
            rollbacks: Rollbacks::default(),
            rdb_transfers: RdbTransfers::default(),
            corks: Corks::default(),
            broadcasts: Broadcasts::default(),
            delayed_messages: DelayedMessages::default(),
            monitors: Monitors::default(),
            audits,
            tallies: Tallies::default(),
            users_generation: 0,
            migration: core.migration(),
            last_sweep: Mono::default(),
            drains_until: None,
        }
    }

    /// Whether there is work that no readiness event will trigger.
    pub fn has_pending_work(&self) -> bool {
        self.queues.has_work(self.admission.has_room()) || self.outbox.has_work() || self.rounds.has_work()
    }

    /// When the frontend next needs a flush.
    pub fn next_deadline(&self) -> Option<Mono> {
        let claims = self.shared.buffers.claims.next_deadline();
        [self.corks.next_deadline(), self.parking.lagging.next_deadline(), claims].into_iter().flatten().min()
    }

    /// Reports the clients' disconnects to the core. This precedes its other inputs, so that no
    /// message starts a pop for a client that is known to be gone.
    #[inline]
    pub fn begin_turn(&mut self, core: &mut Core, now: Now) {
        self.shared.trace.set_now(now);
        self.step_core_inputs(core, now);
    }

    /// Steps the core with the inputs, other than data requests, that clients have caused.
    fn step_core_inputs(&mut self, core: &mut Core, now: Now) {
        for input in std::mem::take(&mut self.shared.core_inputs) {
            core.step(now, input);
        }
    }

    /// Records a frame from another node for `QUARTET TRACE`.
    #[inline]
    pub fn trace_received(&mut self, frame: &Bytes) {
        self.shared.trace.received(frame);
    }

    /// Serves the bursts, and flushes the core. Each output must go to [`RespFrontend::deliver`].
    #[inline]
    pub fn flush_core(&mut self, core: &mut Core, now: Now) -> Vec<Output> {
        self.follow_users(core, now);
        if self.queues.has_bursts() {
            self.serve_bursts(core, now);
        }
        self.admission.end_turn();
        let outputs = core.flush(now);
        // Another worker acknowledges a change of users as soon as it receives the new metadata, so
        // the change must be in force before any output is delivered.
        if self.layout.me == CoreId::FIRST
            && outputs.iter().any(|output| matches!(output, Output::MembersChanged))
        {
            self.shared.security.follow_users(&core.metadata().users, core.has_missed_revocation());
        }
        outputs
    }

    /// Handles an output of the flush that ended at `flushed`, or returns it if it is for the
    /// driver. It reads `clock` only if it may step the core.
    #[inline]
    pub fn deliver(
        &mut self,
        output: Output,
        core: &mut Core,
        flushed: Mono,
        clock: impl FnOnce() -> Now,
    ) -> Option<Output> {
        match output {
            Output::Answer { connection, request, outcome, achieved } if !is_foreign(connection) => {
                self.complete(connection, request, outcome, achieved, flushed);
            }
            Output::Changed { changes } => self.shared.client_caches.changed(&changes),
            Output::Push { to, message, is_local } => {
                let now = clock();
                self.follow_users(core, now);
                self.push_to_subscribers(to, &message, is_local, core, now);
            }
            Output::Admin { message: AdminMessage::Script(source), .. } => {
                self.shared.scripts.keep(&source, &mut self.outbox);
            }
            Output::Admin { message: AdminMessage::ForgetScripts, .. } => {
                self.shared.scripts.forget(&mut self.outbox)
            }
            Output::Send { ref frame, .. } => {
                self.shared.trace.sent(frame);
                return Some(output);
            }
            Output::Event(ref event) => {
                self.shared.trace.record_event(event);
                return Some(output);
            }
            _ => return Some(output),
        }
        None
    }

    /// Follows the last output of a flush. Returns whether the core needs another flush, with a new
    /// clock reading, before the replies are written.
    #[inline]
    pub fn finish_delivery(&mut self, core: &mut Core, clock: impl FnOnce() -> Now) -> bool {
        // The first worker must get restored subscriptions before the client gets its reply.
        if self.layout.me != CoreId::FIRST && !self.rollbacks.is_empty() {
            self.finish_rollbacks(core, clock());
            return true;
        }
        core.needs_lease_recheck()
    }

    /// What the driver must pass on.
    #[inline]
    pub fn outbox(&mut self) -> &mut Outbox {
        &mut self.outbox
    }

    pub(crate) fn connections(&self) -> &Connections {
        &self.connections
    }

    pub(crate) fn shared(&self) -> &Shared {
        &self.shared
    }

    /// The users and the audit log of its node.
    pub fn security(&self) -> &Arc<security::Security> {
        &self.shared.security
    }

    /// The request and reply bytes that the node's clients hold or have reserved.
    pub fn held_bytes(&self) -> usize {
        let buffers = &self.shared.buffers;
        buffers.requests.bytes().max(buffers.budgets.requests.reserved_bytes()) + buffers.reply_bytes()
    }

    /// The node's budget for replies.
    pub fn reply_budget(&self) -> &crate::ReplyBudget {
        &self.shared.buffers.budgets.replies
    }

    /// The counts of HTTP requests that are not yet in the metrics.
    pub fn http_tally(&mut self) -> &mut Tally {
        self.tallies.http()
    }

    /// Shows a request that the driver passes to the core itself to the MONITOR clients.
    pub fn foreign_began(&mut self, command: &ForeignCommand) {
        command.show(&*self.shared.host, &mut self.monitors);
    }

    /// Records such a request in the slow logs and the statistics, `total` after its arrival.
    pub fn foreign_ended(&mut self, command: &ForeignCommand, end: (&Outcome, &Achieved), total: Duration) {
        let (outcome, achieved) = end;
        command.record(
            outcome,
            achieved,
            total,
            self.shared.host.wall_ms(),
            &mut self.shared.statistics,
            self.tallies.http(),
        );
    }
}

/// Runs the commands that need all workers of a node. `workers` are in their order.
pub fn run_parked(workers: &mut [Sibling<'_>], now: Now) {
    for worker in workers.iter_mut() {
        worker.frontend.add_to_totals();
    }
    for at in 0..workers.len() {
        let mut others: Vec<_> =
            workers.iter_mut().map(|Sibling { core, frontend }| Sibling { core, frontend }).collect();
        let Sibling { core, frontend } = others.remove(at);
        frontend.run_parked(core, &mut others, now);
        frontend.step_core_inputs(core, now);
    }
}
