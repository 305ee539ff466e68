//! The pulls of one puller, one probe or all sleeping pullers that wait for replies: it sends them
//! to the shards' leaders, repeats them, and notices a shard that stays silent.

use maps::SmallMap;
use metadata::routing::Routing;
use proto::ids::{GroupId, NodeId, Term};
use proto::limits::MAX_WATCH_SILENCE_MS;
use proto::peer::Message;
use proto::time::Mono;
use proto::watch::{HOLD, Pull, PullId, PullKind, Scope};
use std::time::Duration;
use worker::network::{Outbox, ResendTimer};
use worker::time::{Deadline, Excused, MAX_ALLOWANCE};

/// The shards that have keys of a scope.
pub(super) fn groups_of(scope: &Scope, routing: &Routing) -> Vec<GroupId> {
    match scope.slot() {
        Some(slot) => vec![routing.shard_of(slot).group()],
        None => routing.map().shards.iter().map(|placement| placement.shard.group()).collect(),
    }
}

/// At most one open pull for each shard.
#[derive(Debug, Default)]
pub(super) struct Exchange(SmallMap<GroupId, OpenPull>);

#[derive(Debug)]
struct OpenPull {
    kind: PullKind,
    /// When the shard counts as silent. A slow command may be the commit that is awaited.
    deadline: Deadline,
    /// The leader that it was last sent to, and when to send it again.
    sent: Option<((Term, NodeId), ResendTimer)>,
}

impl Exchange {
    /// The open pull of a shard.
    pub(super) fn open_pull(&self, group: GroupId) -> Option<PullKind> {
        self.0.get(&group).map(|open| open.kind)
    }

    /// Opens a pull, unless one is open. A pull that wants a time replaces one that the leader
    /// holds.
    pub(super) fn open(&mut self, group: GroupId, kind: PullKind, since: Mono, excused: Excused) {
        let deadline =
            Deadline::excusing(MAX_ALLOWANCE, since + Duration::from_millis(MAX_WATCH_SILENCE_MS), excused);
        match self.0.get_mut(&group) {
            Some(open) if open.kind.is_held() && !kind.is_held() => {
                open.kind = kind;
                open.sent = None;
            }
            Some(_) => {}
            None => drop(self.0.insert(group, OpenPull { kind, deadline, sent: None })),
        }
    }

    /// Records a shard's reply.
    pub(super) fn close(&mut self, group: GroupId) {
        self.0.remove(&group);
    }

    /// Frees the memory of an exchange without pulls.
    pub(super) fn shrink(&mut self) {
        if self.0.is_empty() {
            self.0 = SmallMap::new();
        }
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// A shard that has not replied in time.
    pub(super) fn silent_group(&self, now: Mono, excused: Excused) -> Option<GroupId> {
        self.0.iter().find(|(_, open)| now >= open.deadline.due(excused)).map(|(group, _)| *group)
    }

    /// Sends the pulls that are new or overdue, or whose leader has changed.
    pub(super) fn send(
        &mut self,
        id: PullId,
        scope: &Scope,
        now: Mono,
        routing: &Routing,
        outbox: &mut Outbox,
    ) {
        for (&group, open) in &mut self.0 {
            let Some(leader) = routing.group_leader(group) else { continue };
            if open.sent.is_some_and(|(to, timer)| to == leader && !timer.is_due(now)) {
                continue;
            }
            let is_held = open.sent.is_none() && open.kind.is_held();
            let timeout =
                outbox.round_trips().request_timeout(leader.1) + if is_held { HOLD } else { Duration::ZERO };
            open.sent = Some((leader, ResendTimer::started(now, timeout)));
            outbox.send(
                leader.1,
                Message::Pull { group, id, pull: Pull { scope: scope.clone(), kind: open.kind } },
            );
        }
    }
}
