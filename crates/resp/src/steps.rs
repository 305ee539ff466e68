//! The steps of a worker's turn that connect its frontend to its core. Every driver uses them, in
//! the order that the crate's header gives.

use crate::{RespFrontend, Sibling, is_foreign};
use bytes::Bytes;
use node::Core;
use proto::admin::AdminMessage;
use proto::ids::CoreId;
use proto::time::{Mono, Now};
use worker::io::Output;

impl RespFrontend {
    /// Reports the clients' disconnects to the core. This precedes its other inputs, so that no
    /// message starts a pop for a client that is known to be gone.
    #[inline]
    pub fn begin_turn(&mut self, core: &mut Core, now: Now) {
        self.shared.trace.set_now(now);
        self.step_core_inputs(core, now);
    }

    /// Steps the core with the inputs, other than data requests, that clients have caused.
    pub(crate) fn step_core_inputs(&mut self, core: &mut Core, now: Now) {
        std::mem::take(&mut self.shared.core_inputs).into_iter().for_each(|input| core.step(now, input));
    }

    /// Records a frame from another node for `QUARTET TRACE`.
    #[inline]
    pub fn trace_received(&mut self, frame: &Bytes) {
        self.shared.trace.received(frame);
    }

    /// Flushes the core. Each output must go to [`RespFrontend::deliver`].
    #[inline]
    pub fn flush_core(&mut self, core: &mut Core, now: Now) -> Vec<Output> {
        self.follow_users(core, now);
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
            Output::Changed { changes } => self.changed(&changes),
            Output::Push { to, message, is_local } => {
                let now = clock();
                self.follow_users(core, now);
                self.push_to_subscribers(to, &message, is_local, core, now);
            }
            Output::Admin { message: AdminMessage::Script(source), .. } => {
                self.keep_script(&source);
            }
            Output::Admin { message: AdminMessage::ForgetScripts, .. } => self.forget_scripts(),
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
        if self.layout.me != CoreId::FIRST && self.has_rollbacks() {
            self.finish_rollbacks(core, clock());
            return true;
        }
        core.needs_lease_recheck()
    }
}

/// Runs the commands that need all workers of a node. `workers` are in their order.
pub fn run_parked(workers: &mut [Sibling<'_>], now: Now) {
    workers.iter_mut().for_each(|worker| worker.frontend.add_to_totals());
    for at in 0..workers.len() {
        let mut others: Vec<_> =
            workers.iter_mut().map(|Sibling { core, frontend }| Sibling { core, frontend }).collect();
        let Sibling { core, frontend } = others.remove(at);
        frontend.run_parked(core, &mut others, now);
        frontend.step_core_inputs(core, now);
    }
}
