//! A probe finds the present time of a scope: the latest safe time of its shards. It also makes
//! them record the scope. Requests that arrive in the same flush share one.

use super::exchange::Exchange;
use super::{ReaderId, WatchContext};
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::watch::{PullId, PullKind, Scope};
use std::collections::BTreeSet;

/// What a probe asks. Readers with the same question share it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Question {
    /// The span of a scope.
    Span { scope: Scope, is_linearizable: bool },
    /// Only the present, of one shard or of all. It is the same for all scopes.
    Time(Option<GroupId>),
}

/// The times that the histories of all shards of a scope cover.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Span {
    /// They have all changes after this time.
    pub(super) oldest: Timestamp,
    pub(super) present: Timestamp,
}

#[derive(Debug)]
pub(super) struct Probe {
    pub(super) exchange: Exchange,
    pub(super) readers: BTreeSet<ReaderId>,
    scope: Scope,
    span: Span,
}

impl Probe {
    pub(super) fn new(question: &Question, groups: Vec<GroupId>, ctx: &WatchContext<'_>) -> Probe {
        let (scope, kind) = match question.clone() {
            Question::Span { scope, is_linearizable } => (scope, PullKind::Present { is_linearizable }),
            Question::Time(_) => (Scope::Prefix(Bytes::new()), PullKind::Time),
        };
        let mut exchange = Exchange::default();
        for group in groups {
            exchange.open(group, kind, ctx.now, ctx.outbox.excused());
        }
        Probe { scope, exchange, readers: BTreeSet::new(), span: Span::default() }
    }

    /// Sends the pulls that are due. `number` is that of the probe.
    pub(super) fn pull(&mut self, number: u64, ctx: &mut WatchContext<'_>) {
        let id = PullId { incarnation: ctx.incarnation, number };
        self.exchange.send(id, &self.scope, ctx.now, ctx.routing, ctx.outbox);
    }

    /// Adds a shard's reply. Returns the result once all shards have replied.
    pub(super) fn receive(&mut self, group: GroupId, shard: Span) -> Option<Span> {
        self.exchange.close(group);
        self.span = Span {
            oldest: self.span.oldest.max(shard.oldest),
            present: self.span.present.max(shard.present),
        };
        (self.exchange.len() == 0).then_some(self.span)
    }
}
