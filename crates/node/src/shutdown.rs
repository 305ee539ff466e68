//! The end of a worker: a graceful stop, or an abort after which it must do nothing more.
//!
//! Invariant: neither is ever undone, and `Output::Stopped` is emitted at most once.

use crate::outputs::Outputs;
use crate::siblings::Siblings;
use group::Replicas;
use proto::time::Mono;
use std::time::Duration;
use worker::facts::Facts;
use worker::io::Output;

/// The maximum time that a stopping node waits for leadership transfers and client requests to
/// finish.
const STOP_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a stopping node keeps running after its last leadership is gone, so that its messages
/// still reach its peers. A round trip is added, for the requests that they sent before they knew.
const STOP_LINGER: Duration = Duration::from_millis(100);

/// How far a worker is from its end.
#[derive(Default)]
pub(crate) struct Shutdown {
    /// When the graceful stop began.
    stopping: Option<Mono>,
    /// Since when it has had no leadership and no work.
    quiet_since: Option<Mono>,
    stopped: bool,
    is_aborted: bool,
}

impl Shutdown {
    pub(crate) fn begin_stop(&mut self, now: Mono) {
        self.stopping.get_or_insert(now);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.stopping.is_some()
    }

    /// A stopping node is done when it leads no group, has replied to its clients and has no WAL
    /// write in flight, or after `STOP_TIMEOUT`.
    pub(crate) fn stop_if_done(
        &mut self,
        facts: &Facts,
        replicas: &Replicas,
        outputs: &mut Outputs,
        siblings: &Siblings,
        has_work: bool,
    ) {
        let Some(since) = self.stopping else { return };
        if self.stopped {
            return;
        }
        let now = facts.now.mono;
        let others_live = !facts.peers.eligible().is_empty();
        let leads = others_live && replicas.groups.values().any(|group| group.view().leads);

        self.quiet_since = if leads || has_work { None } else { self.quiet_since.or(Some(now)) };
        let linger = STOP_LINGER + outputs.outbox.round_trips().farthest();
        let lingered = self.quiet_since.is_some_and(|quiet| now - quiet >= linger);
        let is_last = !facts.layout.is_first() || siblings.have_stopped();
        if lingered && is_last || now - since > STOP_TIMEOUT {
            self.stopped = true;
            outputs.out.push(Output::Stopped);
        }
    }

    /// Ends all work. `reason` tells the driver how to go on.
    pub(crate) fn abort(&mut self, out: &mut Vec<Output>, reason: Output) {
        self.is_aborted = true;
        out.push(reason);
    }

    pub(crate) fn is_aborted(&self) -> bool {
        self.is_aborted
    }
}
