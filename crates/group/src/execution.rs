//! The execution times of a group's commands, on their way to the replies and the log.
//!
//! A script runs before its entry is proposed, but its reply leaves when that entry is applied. The
//! leader keeps its time until then. Scripts run only on a fully applied log, so these are the
//! times of one batch of entries.

use bytes::Bytes;
use proto::ids::{CoordinatorId, GroupId};
use proto::log::entry::ChannelPosition;
use proto::request::script::Program;
use proto::request::timing::Execution;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::event::Event;

/// A command that takes this long is logged by the node that executes it. Its client may have
/// given up, and then no slow log has it.
const LOGGED_FROM: Duration = Duration::from_millis(500);

/// The executions of the scripts that a leader has proposed and not yet applied.
#[derive(Debug, Default)]
pub(crate) struct ProposedScripts(BTreeMap<(CoordinatorId, u64), Execution>);

impl ProposedScripts {
    pub(crate) fn add(&mut self, position: ChannelPosition, execution: Execution) {
        if execution != Execution::default() {
            self.0.insert((position.coordinator, position.number), execution);
        }
    }

    /// Removes the execution of the script at this position. It is zero for any other write.
    #[inline]
    pub(crate) fn take(&mut self, position: ChannelPosition) -> Execution {
        self.0.remove(&(position.coordinator, position.number)).unwrap_or_default()
    }
}

/// The event for an execution, if it was long enough to be logged.
#[inline]
pub(crate) fn slow_command(
    group: GroupId,
    coordinator: CoordinatorId,
    execution: Execution,
    program: Option<&Program>,
) -> Option<Event> {
    (execution.duration() >= LOGGED_FROM).then(|| {
        let script: Option<Bytes> = program.and_then(Program::beginning_of_script);
        Event::SlowCommand { group, coordinator: coordinator.node(), took: execution.duration(), script }
    })
}
