//! Batch messages that have reached a new leader before it serves.
//!
//! The sequencer learns of a leader when it is elected, one consensus round before it serves. If
//! its message were dropped, the whole batch would wait for a resend.
//!
//! Invariant: a shard has at most one message of each kind here, and only while its replica leads.

use group::Group;
use maps::{GroupMap, SmallMap};
use proto::ids::{GroupId, NodeId};
use proto::sequencer::BatchMessage;
use std::mem::discriminant;

/// The messages of each shard with their senders, in the order of arrival.
#[derive(Debug, Default)]
pub(crate) struct EarlyMessages(SmallMap<GroupId, Vec<(NodeId, BatchMessage)>>);

impl EarlyMessages {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keeps a message in place of an earlier one of its kind.
    pub(super) fn keep(&mut self, id: GroupId, from: NodeId, message: BatchMessage) {
        let kept = self.0.entry(id).or_default();
        kept.retain(|(_, earlier)| discriminant(earlier) != discriminant(&message));
        kept.push((from, message));
    }

    /// Takes the messages of the leaders that now serve, and drops those of former leaders.
    pub(super) fn take_due(&mut self, groups: &GroupMap<Group>) -> Vec<(NodeId, GroupId, BatchMessage)> {
        let mut due = Vec::new();
        self.0.retain(|&id, kept| {
            let Some(view) = groups.get(&id).map(Group::view) else { return false };
            if view.serves {
                due.extend(kept.drain(..).map(|(from, message)| (from, id, message)));
            }
            view.leads && !view.serves
        });
        due
    }
}
