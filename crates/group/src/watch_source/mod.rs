//! The leader's side of watches: it holds pulls until it has something to report.
//!
//! A pull without changes gets a reply after `HOLD`, which shows that the shard is available. It
//! gets none while a batch's locks hold back the scope's safe time, so that a stuck shard does not
//! look like a quiet one.

mod reply;

use crate::Group;
use crate::leader::proposal::Proposal;
use crate::limits::MAX_HELD_PULLS;
use maps::{GroupMap, GroupSet, SmallMap};
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, LogIndex};
use proto::peer::Message;
use proto::time::{Mono, Now};
use proto::watch::{HOLD, Page, Pull, PullId, PullKind, Pulled, Scope};
use shard::ShardMachine;
use std::collections::BTreeMap;
use std::time::Duration;
use worker::network::Outbox;
use worker::time::Clock;

/// How often a pull proposes the entries that it waits for.
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(200);
/// A pull is dropped this long after its arrival. Its sender has given up by then.
const LIFETIME: Duration = Duration::from_secs(4);
/// The scopes that one entry records.
const SCOPES_PER_ENTRY: usize = 256;

/// The state that serving pulls may use.
pub struct SourceContext<'a> {
    /// The monotonic clock and cluster time.
    pub now: Now,
    /// The hybrid logical clock.
    pub clock: &'a mut Clock,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
    /// The size of each shard's history.
    pub history_bytes: u64,
    /// The size at which a page ends, even within a commit time.
    pub page_bytes: usize,
}

/// The pulls that this worker's leaders hold.
#[derive(Debug, Default)]
pub struct Sources {
    all: SmallMap<GroupId, Source>,
    /// The size of each history, when it was last computed.
    history_bytes: Option<u64>,
}

#[derive(Debug, Default)]
struct Source {
    pulls: BTreeMap<(CoordinatorId, PullId), HeldPull>,
    /// No pull makes progress before the shard passes this entry, or before this moment.
    idle_until: (Timestamp, Mono),
}

#[derive(Debug)]
struct HeldPull {
    pull: Pull,
    arrived: Mono,
    /// The time of the shard's last entry at the arrival.
    present: Timestamp,
    /// The scope has no change between the pull's time and this one.
    scanned: Timestamp,
    /// An entry after this one must be applied, to confirm the leadership.
    unconfirmed: Option<LogIndex>,
    next_proposal: Mono,
}

impl Sources {
    /// Whether no shard has pulls to serve.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Drops the pulls of groups whose replicas are gone.
    pub fn retain(&mut self, is_here: impl Fn(&GroupId) -> bool) {
        self.all.retain(|id, _| is_here(id));
    }

    /// Accepts a pull for a group that this worker leads. It replaces an older one of its sender.
    pub fn hold(
        &mut self,
        id: GroupId,
        group: &Group,
        sender: (CoordinatorId, PullId),
        pull: &Pull,
        now: Mono,
    ) {
        let scale = group.shard().map(|shard| shard.limit_scale()).unwrap_or_default();
        let source = self.all.entry(id).or_default();
        match source.pulls.get(&sender) {
            Some(held) if held.pull.kind >= pull.kind => return,
            None if source.pulls.len() >= scale.times(MAX_HELD_PULLS) => return,
            _ => {}
        }
        let (scanned, unconfirmed) = match pull.kind {
            PullKind::Present { is_linearizable } => {
                (Timestamp::ZERO, is_linearizable.then(|| group.view().last))
            }
            PullKind::Retired(retired) => match retired {},
            PullKind::Page { after, .. } => (after, None),
            PullKind::Keys { .. } | PullKind::Time => (Timestamp::ZERO, None),
        };
        let pull = Pull { scope: pull.scope.detached(), kind: pull.kind };
        let present = group.machine.last();
        source.pulls.insert(
            sender,
            HeldPull { pull, arrived: now, present, scanned, unconfirmed, next_proposal: now },
        );
        source.idle_until = Default::default();
    }

    /// Replies to the pulls of a group that are ready. Returns whether it has queued proposals.
    pub fn serve(&mut self, id: GroupId, group: &mut Group, ctx: &mut SourceContext<'_>) -> bool {
        let Some(source) = self.all.get_mut(&id) else { return false };
        let now = ctx.now.mono;
        let last = group.machine.last();
        let view = group.view();
        // A new leader keeps the pulls until it has applied its first entry.
        if view.leads && (!view.serves || source.idle_until.0 == last && now < source.idle_until.1) {
            return false;
        }
        source.idle_until = (last, now + PROPOSAL_INTERVAL);
        let mut has_proposed = false;
        let mut is_truncated = false;
        let mut unrecorded = Vec::new();
        let wall_ms = ctx.clock.peek(ctx.now.wall_ms).wall_ms();
        source.pulls.retain(|(sender, pull_id), held| {
            if !view.leads || now - held.arrived >= LIFETIME {
                return false;
            }
            held.unconfirmed.take_if(|index| view.applied > *index || group.is_newest_at(now));
            if now >= held.next_proposal {
                held.next_proposal = now + PROPOSAL_INTERVAL;
                has_proposed |= held.propose(group, &mut unrecorded, ctx);
            }
            let shard = group.shard();
            let Some(pulled) = shard.and_then(|shard| held.reply(shard, now, wall_ms, ctx.page_bytes)) else {
                return true;
            };
            is_truncated |= matches!(&pulled, Pulled::Page(page) if page.up_to < held.scanned);
            ctx.outbox.answer(*sender, Message::Pulled { group: id, id: *pull_id, pulled });
            false
        });
        if source.pulls.is_empty() {
            self.all.remove(&id);
        }
        if is_truncated && let Some(history) = group.machine.change_history_mut() {
            history.extend_backlog(now);
        }
        has_proposed |= !unrecorded.is_empty();
        propose_recordings(group, unrecorded, ctx.history_bytes);
        has_proposed
    }

    /// The size of each history, since the last `resize_histories`.
    pub fn history_bytes(&self) -> Option<u64> {
        self.history_bytes
    }

    /// Lets leaders adapt their histories to this size, even without watchers.
    pub fn resize_histories(&mut self, bytes: u64, groups: &mut GroupMap<Group>, dirty: &mut GroupSet) {
        self.history_bytes = Some(bytes);
        for (id, group) in groups.iter_mut() {
            if group.machine.change_history().is_some_and(|it| it.max_bytes() != bytes) && group.view().serves
            {
                group.leader_state.propose_history_size(bytes);
                dirty.insert(*id);
            }
        }
    }
}

fn propose_recordings(group: &mut Group, mut scopes: Vec<Scope>, history_bytes: u64) {
    scopes.sort_unstable();
    scopes.dedup();
    let is_legacy = group.shard().is_none_or(|it| it.arbitration().has_legacy_bookkeeping());
    for together in scopes.chunks(if is_legacy { 1 } else { SCOPES_PER_ENTRY }) {
        group.leader_state.propose_recording(match together {
            [scope] => Proposal::RecordChanges(Some(scope.clone()), history_bytes),
            _ => Proposal::RecordScopes(together.to_vec(), history_bytes),
        });
    }
}

impl HeldPull {
    /// Proposes the entries that the pull needs, but adds a scope to `unrecorded` instead. Returns
    /// whether there are any.
    fn propose(&self, group: &mut Group, unrecorded: &mut Vec<Scope>, ctx: &mut SourceContext<'_>) -> bool {
        let has_scope = !matches!(self.pull.kind, PullKind::Keys { .. } | PullKind::Time);
        let recording = || group.machine.change_history()?.recording(&self.pull.scope);
        if has_scope && recording().is_none_or(|it| it.is_due(ctx.clock.peek(ctx.now.wall_ms).wall_ms())) {
            unrecorded.push(self.pull.scope.clone());
        } else if self.unconfirmed == Some(group.view().last) && !group.leader_state.proposals_wait() {
            group.leader_state.want_entry(group.machine.last());
        }
        if let Some(wanted) = self.pull.kind.wanted() {
            group.want_time(wanted, ctx.now.wall_ms, ctx.clock);
        }
        group.leader_state.proposals_wait()
    }

    fn reply(&mut self, shard: &ShardMachine, now: Mono, wall_ms: u64, page_bytes: usize) -> Option<Pulled> {
        let arrived = self.arrived;
        let present = self.present;
        let wanted = self.pull.kind.wanted();
        let is_overdue = |safe: Timestamp| now - arrived >= HOLD && safe >= present;
        let (after, skip, max_bytes) = match self.pull.kind {
            PullKind::Time => {
                return Some(Pulled::Present { complete_after: Timestamp::ZERO, up_to: present });
            }
            PullKind::Present { .. } => return self.present(shard),
            PullKind::Keys { after, .. } => {
                // Many pullers share it, so a time that one of them wants must not delay it.
                let (up_to, keys) = reply::changed_keys(shard, after);
                let is_ready = is_overdue(up_to) || wanted.is_some_and(|wanted| up_to >= wanted);
                let is_quiet = keys.as_ref().is_some_and(Vec::is_empty);
                return (is_ready || !is_quiet).then(|| {
                    let keys = keys.and_then(|keys| reply::with_locked_keys(shard, keys));
                    let changes =
                        if keys.is_some() { reply::attached(shard, after, up_to) } else { Vec::new() };
                    Pulled::Keys { after, up_to, keys, changes }
                });
            }
            PullKind::Retired(retired) => match retired {},
            PullKind::Page { after, skip, max_bytes, .. } => (after, skip, max_bytes),
        };
        let scope = &self.pull.scope;
        let history = shard.change_history()?;
        let recording = history.recording(scope)?;
        let safe = shard.safe_time_for_watch(scope);
        if recording.readable_after > self.scanned {
            return Some(Pulled::TooOld { complete_after: recording.readable_after });
        }
        let settled = history.after(self.scanned).take_while(|change| change.at <= safe);
        let unread = settled.filter(|change| scope.contains(&change.key)).skip(skip as usize);
        let (changes, truncated_at) = reply::page(unread, max_bytes as usize, page_bytes);
        self.scanned = self.scanned.max(safe);
        // A puller sleeps after an empty page, so that waits for a renewal that is due.
        let is_ready = wanted.map_or(is_overdue(safe), |wanted| safe >= wanted) && !recording.is_due(wall_ms);
        let up_to = truncated_at.unwrap_or(safe);
        let renewed_ms = Some(recording.renewed_ms);
        let is_due = is_ready || !changes.is_empty();
        is_due.then_some(Pulled::Page(Page { after, skip, up_to, changes, renewed_ms }))
    }

    fn present(&self, shard: &ShardMachine) -> Option<Pulled> {
        let complete_after = shard.change_history()?.recording(&self.pull.scope)?.complete_after;
        let safe = shard.safe_time_for_watch(&self.pull.scope);
        let is_ready = self.unconfirmed.is_none() && safe >= self.present.max(complete_after);
        is_ready.then_some(Pulled::Present { complete_after, up_to: safe })
    }
}

#[cfg(debug_assertions)]
impl Sources {
    /// Panics if an invariant of this type is violated.
    pub fn check_invariants(&self) {
        for source in self.all.values() {
            assert!(
                (1..=proto::limit_scale::LimitScale::MAX.times(MAX_HELD_PULLS)).contains(&source.pulls.len()),
                "a source has no pulls or too many"
            );
        }
    }
}
