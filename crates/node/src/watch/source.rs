//! The leader's side of watches: it holds pulls until it has something to report.
//!
//! A pull without changes gets a reply after `HOLD`, which shows that the shard is available. It
//! gets none while a batch's locks hold back the scope's safe time, so that a stuck shard does not
//! look like a quiet one.

use super::exchange::HOLD;
use crate::clock::Clock;
use crate::group::Group;
use crate::resources::outbox::Outbox;
use crate::small_map::SmallMap;
use crate::state_machine::ShardMachine;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, LogIndex};
use proto::limits::MAX_HELD_PULLS;
use proto::peer::Message;
use proto::time::{Mono, Now};
use proto::watch::{Pull, PullId, PullKind, Pulled, StoredChange};
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a pull proposes the entries that it waits for.
const PROPOSAL_INTERVAL: Duration = Duration::from_millis(200);
/// A pull is dropped this long after its arrival. Its sender has given up by then.
const LIFETIME: Duration = Duration::from_secs(4);

/// The state that serving pulls may use.
pub(crate) struct SourceContext<'a> {
    pub(crate) now: Now,
    pub(crate) clock: &'a mut Clock,
    pub(crate) outbox: &'a mut Outbox,
    /// The size of each shard's history.
    pub(crate) history_bytes: u64,
}

/// The pulls that this worker's leaders hold.
#[derive(Debug, Default)]
pub(crate) struct Sources(SmallMap<GroupId, Source>);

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
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Drops the pulls of groups whose replicas are gone.
    pub(crate) fn retain(&mut self, is_here: impl Fn(&GroupId) -> bool) {
        self.0.retain(|id, _| is_here(id));
    }

    /// Accepts a pull for a group that this worker leads. It replaces an older one of its sender.
    pub(crate) fn hold(
        &mut self,
        (id, group): (GroupId, &Group),
        sender: (CoordinatorId, PullId),
        pull: &Pull,
        now: Mono,
    ) {
        let source = self.0.entry(id).or_default();
        match source.pulls.get(&sender) {
            Some(held) if held.pull.kind >= pull.kind => return,
            None if source.pulls.len() >= MAX_HELD_PULLS => return,
            _ => {}
        }
        let (scanned, unconfirmed) = match pull.kind {
            PullKind::Present { is_linearizable } => {
                (Timestamp::ZERO, is_linearizable.then(|| group.view().last))
            }
            PullKind::Changes { after, .. } => (after, None),
        };
        let (pull, present) = (Pull { scope: pull.scope.detached(), kind: pull.kind }, group.machine.last());
        source.pulls.insert(
            sender,
            HeldPull { pull, arrived: now, present, scanned, unconfirmed, next_proposal: now },
        );
        source.idle_until = Default::default();
    }

    /// Replies to the pulls of a group that are ready. Returns whether it has queued proposals.
    pub(crate) fn serve(&mut self, id: GroupId, group: &mut Group, ctx: &mut SourceContext<'_>) -> bool {
        let Some(source) = self.0.get_mut(&id) else { return false };
        let (now, last) = (ctx.now.mono, group.machine.last());
        let view = group.view();
        // A new leader keeps the pulls until it has applied its first entry.
        if view.leads && (!view.serves || source.idle_until.0 == last && now < source.idle_until.1) {
            return false;
        }
        source.idle_until = (last, now + PROPOSAL_INTERVAL);
        let mut has_proposed = false;
        source.pulls.retain(|(sender, pull_id), held| {
            if !view.leads || now - held.arrived >= LIFETIME {
                return false;
            }
            held.unconfirmed.take_if(|index| view.applied > *index || group.is_newest_at(now));
            has_proposed |= held.propose(group, ctx);
            let Some(pulled) = group.machine.as_shard().and_then(|shard| held.reply(shard, now)) else {
                return true;
            };
            ctx.outbox.answer(*sender, Message::Pulled { group: id, id: *pull_id, pulled });
            false
        });
        if source.pulls.is_empty() {
            self.0.remove(&id);
        }
        has_proposed
    }
}

impl HeldPull {
    /// Proposes the entries that the pull needs. Returns whether there are any.
    fn propose(&mut self, group: &mut Group, ctx: &mut SourceContext<'_>) -> bool {
        if ctx.now.mono < self.next_proposal {
            return false;
        }
        self.next_proposal = ctx.now.mono + PROPOSAL_INTERVAL;
        let history = group.machine.as_shard().and_then(|shard| shard.history.as_deref());
        let recording = history.and_then(|history| history.recording(&self.pull.scope));
        if recording.is_none_or(|recording| recording.is_due(ctx.clock.peek(ctx.now.wall_ms).wall_ms())) {
            group.leader_state.propose_recording(self.pull.scope.clone(), ctx.history_bytes);
        } else if self.unconfirmed == Some(group.view().last) && !group.leader_state.proposals_wait() {
            group.leader_state.want_entry(group.machine.last());
        }
        if let PullKind::Changes { wanted: Some(wanted), .. } = self.pull.kind {
            group.want_time(wanted, ctx.now.wall_ms, ctx.clock);
        }
        group.leader_state.proposals_wait()
    }

    fn reply(&mut self, shard: &ShardMachine, now: Mono) -> Option<Pulled> {
        let (scope, history) = (&self.pull.scope, shard.history.as_deref()?);
        let complete_after = history.recording(scope)?.complete_after;
        let safe = shard.safe_time_for_watch(scope);
        let PullKind::Changes { after, wanted, max_bytes } = self.pull.kind else {
            let is_ready = self.unconfirmed.is_none() && safe >= self.present.max(complete_after);
            return is_ready.then_some(Pulled::Present { complete_after, up_to: safe });
        };
        if complete_after > self.scanned {
            return Some(Pulled::TooOld { complete_after });
        }
        let settled = history.after(self.scanned).take_while(|change| change.at <= safe);
        let (changes, cut_at) =
            page(settled.filter(|change| scope.contains(&change.key)), max_bytes as usize);
        let is_ready = match wanted {
            Some(wanted) => safe >= wanted,
            None => now - self.arrived >= HOLD && safe >= self.present,
        };
        self.scanned = self.scanned.max(safe);
        (is_ready || !changes.is_empty()).then(|| Pulled::Changes {
            after,
            up_to: cut_at.unwrap_or(safe),
            changes,
        })
    }
}

/// Takes the changes of whole commit times until they have `max_bytes`. If some are left, it also
/// returns the time up to which it has taken all.
fn page<'a>(
    changes: impl Iterator<Item = &'a StoredChange>,
    max_bytes: usize,
) -> (Vec<StoredChange>, Option<Timestamp>) {
    let (mut page, mut bytes) = (Vec::<StoredChange>::new(), 0);
    for change in changes {
        if bytes >= max_bytes && page.last().is_some_and(|last| last.at < change.at) {
            return (page, Some(Timestamp(change.at.0 - 1)));
        }
        bytes += change.weight_bytes();
        page.push(change.clone());
    }
    (page, None)
}

#[cfg(debug_assertions)]
impl Sources {
    pub(crate) fn check_invariants(&self) {
        for source in self.0.values() {
            assert!((1..=MAX_HELD_PULLS).contains(&source.pulls.len()), "a source has no pulls or too many");
        }
    }
}
