//! Withdraws the writes that a new leader must not get: suspect scripts, and abandoned pops.
//!
//! A script runs at the leader before it is logged, so a script that takes down one leader would
//! take down the next. The channel withdraws scripts from a leader that got stuck, and scripts that
//! were held by `MAX_LEADERS_LOST_PER_SCRIPT` failed leaders. It then sends only their numbers.
//!
//! Invariant: every number here belongs to a pending entry whose leg still waits.

use super::{Pending, WriteChannel, is_command};
use crate::limits::MAX_LEADERS_LOST_PER_SCRIPT;
use proto::ids::NodeId;
use proto::limits::MAX_BUSY_MS;
use proto::log::entry::EntryAction;
use proto::peer::sequencer::CrossShardRequest;
use proto::request::error::{ErrorKind, Failure};
use proto::time::Mono;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A leader that is replaced after being busy this long without a reply counts as stuck.
const STUCK_LEADER_TIMEOUT: Duration = Duration::from_millis(MAX_BUSY_MS / 2);
/// Reports that are this far apart are about different commands.
const REPORT_GAP: Duration = Duration::from_secs(1);

/// What a channel has withdrawn, or may withdraw when its target changes.
#[derive(Debug, Default)]
pub(super) struct Withdrawals {
    /// When the target was first and last reported as busy with one command since its last reply.
    busy: Option<(Mono, Mono)>,
    /// For scripts, by number: the leaders that were lost while they held them.
    lost_leaders: BTreeMap<u64, BTreeSet<NodeId>>,
    /// Withdrawn scripts that have no reply yet.
    withdrawn: BTreeSet<u64>,
    /// Pops whose clients have disconnected, each with the only leader that may get it.
    abandoned: BTreeMap<u64, Option<NodeId>>,
}

impl Withdrawals {
    pub(super) fn target_replied(&mut self) {
        self.busy = None;
    }

    fn target_was_stuck(&self) -> bool {
        self.busy.is_some_and(|(first, last)| last - first >= STUCK_LEADER_TIMEOUT)
    }

    fn target_is_busy(&mut self, now: Mono) {
        let continued = self.busy.filter(|(_, last)| now - *last < REPORT_GAP || self.target_was_stuck());
        self.busy = Some((continued.map_or(now, |(first, _)| first), now));
    }

    pub(super) fn is_abandoned(&self, number: u64) -> bool {
        self.abandoned.contains_key(&number)
    }

    /// Forgets an entry that had this action, because its leg no longer waits.
    #[inline]
    pub(super) fn forget(&mut self, number: u64, action: &EntryAction) {
        if !self.abandoned.is_empty() {
            self.abandoned.remove(&number);
        }
        if runs_program(action) || matches!(action, EntryAction::Nothing) {
            self.lost_leaders.remove(&number);
            self.withdrawn.remove(&number);
        }
    }
}

impl Pending {
    fn is_script_at(&self, node: NodeId) -> bool {
        runs_program(&self.action) && self.sent_to.contains(&node)
    }

    /// Drops the write, and returns its weight.
    fn keep_only_number(&mut self) -> usize {
        self.client = None;
        std::mem::replace(&mut self.action, EntryAction::Nothing).weight_bytes()
    }
}

fn runs_program(action: &EntryAction) -> bool {
    match action {
        EntryAction::Sequence { request, .. } => matches!(**request, CrossShardRequest::Program(_)),
        other => matches!(other, EntryAction::Run(_)),
    }
}

impl WriteChannel {
    /// Before the target changes, withdraws the scripts that may have taken down the old one.
    pub(super) fn withdraw_scripts(&mut self) {
        let is_stuck = self.withdrawals.target_was_stuck();
        self.withdrawals.busy = None;
        let Some(target) = self.target else { return };
        for pending in self.pending.iter_mut().filter(|pending| pending.is_script_at(target)) {
            let lost = self.withdrawals.lost_leaders.get(&pending.number).map_or(0, BTreeSet::len);
            if is_stuck || lost >= MAX_LEADERS_LOST_PER_SCRIPT {
                self.pending_bytes -= pending.keep_only_number();
                self.withdrawals.withdrawn.insert(pending.number);
            }
        }
    }

    /// The client of this pop has disconnected. At another leader it would arrive much later, and
    /// could take an element that was pushed in between.
    pub(crate) fn abandon(&mut self, number: u64) {
        let pending = self.at(number).map(|at| &self.pending[at]);
        if let Some(pending) = pending.filter(|pending| is_command(&pending.action)) {
            self.withdrawals.abandoned.insert(number, pending.sent_to.last().copied());
        }
    }

    /// Withdraws the abandoned pops that this leader may not get.
    #[inline]
    pub(super) fn withdraw_abandoned(&mut self, leader: Option<NodeId>) {
        if self.withdrawals.abandoned.is_empty() {
            return;
        }
        let Some(leader) = leader else { return };
        let is_moved = |_: &u64, only: &mut Option<NodeId>| *only.get_or_insert(leader) != leader;
        for (number, _) in self.withdrawals.abandoned.extract_if(.., is_moved).collect::<Vec<_>>() {
            if let Some(pending) = self.at(number).map(|at| &mut self.pending[at]) {
                self.pending_bytes -= pending.keep_only_number();
            }
        }
    }

    /// Whether this pending number belongs to a withdrawn script.
    pub(crate) fn is_withdrawn(&self, number: u64) -> bool {
        self.withdrawals.withdrawn.contains(&number)
    }

    /// Records that a node is busy, in case it is the target and gets stuck.
    pub(crate) fn target_is_busy(&mut self, node: NodeId, now: Mono) {
        if self.target == Some(node) && self.sent > 0 {
            self.withdrawals.target_is_busy(now);
        }
    }

    /// Records a broken link against the scripts that this node holds.
    pub(crate) fn target_is_lost(&mut self, node: NodeId) {
        if self.target == Some(node) {
            for pending in self.pending.iter().filter(|pending| pending.is_script_at(node)) {
                self.withdrawals.lost_leaders.entry(pending.number).or_default().insert(node);
            }
        }
    }
}

/// The error for a withdrawn script whose result is not in the log.
pub(crate) fn script_withdrawn() -> Failure {
    Failure::new(
        ErrorKind::Unknown,
        "the shard's leader failed while it held this script, possibly because of it, so the script was not sent to the new leader; it may have been applied: check the node logs and your data before running it again",
    )
}

#[cfg(debug_assertions)]
impl WriteChannel {
    pub(super) fn check_withdrawals(&self) {
        let Withdrawals { withdrawn, lost_leaders, abandoned, .. } = &self.withdrawals;
        for number in withdrawn.iter().chain(lost_leaders.keys()).chain(abandoned.keys()) {
            assert!(self.waiter_of(*number).is_some(), "a note about a write has outlived it");
        }
    }
}
