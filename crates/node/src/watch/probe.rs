//! A probe finds the present time of a scope: the latest safe time of its shards. It also makes
//! them record the scope. Requests that arrive in the same flush share one.

use super::ReaderId;
use super::exchange::Exchange;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use proto::watch::{PullKind, Scope};
use std::collections::BTreeSet;

/// The times that the histories of all shards of a scope cover.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Span {
    /// They have all changes after this time.
    pub(super) oldest: Timestamp,
    pub(super) present: Timestamp,
}

#[derive(Debug)]
pub(super) struct Probe {
    pub(super) scope: Scope,
    pub(super) exchange: Exchange,
    pub(super) readers: BTreeSet<ReaderId>,
    span: Span,
}

impl Probe {
    pub(super) fn new(scope: Scope, groups: Vec<GroupId>, is_linearizable: bool, now: Mono) -> Probe {
        let mut exchange = Exchange::default();
        groups.into_iter().for_each(|group| exchange.open(group, PullKind::Present { is_linearizable }, now));
        Probe { scope, exchange, readers: BTreeSet::new(), span: Span::default() }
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
