//! Divides the memory for bookkeeping among the shards (`shard::bookkeeping`).
//!
//! The *budget* is an eighth of the smallest memory limit. A shard begins with half of an equal
//! share. Every worker reports the use of its replicas to the leader of the metadata group. That
//! leader gives more to the shards that use half of their quota (`planner`), and their leaders log
//! the change.
//!
//! Nothing here is durable. Without a metadata leader, the quotas stay as they are.

mod planner;

use crate::Group;
use crate::limits::{BOOKKEEPING_SHARE, MAX_BOOKKEEPING_BYTES};
use maps::GroupMap;
use metadata::routing::Routing;
use planner::Planner;
use proto::ids::{GroupId, NodeId, Term};
use proto::peer::Message;
use proto::peer::quota::QuotaUse;
use proto::time::Mono;
use std::time::Duration;
use worker::config::Config;
use worker::network::Outbox;

/// The time between two reports while a shard uses half of its quota, and otherwise.
const PRESSED_INTERVAL: Duration = Duration::from_secs(1);
const IDLE_INTERVAL: Duration = Duration::from_secs(30);

/// The memory that a node with this limit allows for the bookkeeping of all shards.
pub fn budget_bytes(config: &Config, limit_bytes: Option<u64>) -> u64 {
    config
        .bookkeeping_bytes
        .unwrap_or(limit_bytes.map_or(MAX_BOOKKEEPING_BYTES, |limit| limit / BOOKKEEPING_SHARE))
}

/// Whether a part of a quota should grow.
fn is_pressed(used_bytes: u64, quota_bytes: u64) -> bool {
    used_bytes > 0 && used_bytes >= quota_bytes / 2
}

/// The state that quotas may use.
pub struct QuotaContext<'a> {
    /// The monotonic clock.
    pub now: Mono,
    /// The memory that this node allows for bookkeeping.
    pub budget_bytes: u64,
    /// The worker's replicas.
    pub groups: &'a GroupMap<Group>,
    /// The replicas and leaders of all shards.
    pub routing: &'a Routing,
    /// Messages to send.
    pub outbox: &'a mut Outbox,
}

/// What the metadata leader must learn at once if it changes.
#[derive(Debug, Default, PartialEq, Eq)]
struct News {
    leader: Option<(Term, NodeId)>,
    budget_bytes: u64,
    /// The sum of the times of all quotas.
    quotas: u64,
}

/// One worker's part in dividing the budget.
#[derive(Debug, Default)]
pub struct Quotas {
    reported: News,
    reported_at: Mono,
    /// The number of pressed parts in the last report.
    reported_pressed: usize,
    /// Only while this worker leads the metadata group.
    planner: Option<Planner>,
}

impl Quotas {
    /// Reports and plans. Called once per tick.
    pub fn tick(&mut self, ctx: &mut QuotaContext<'_>) {
        self.report(ctx);
        if !ctx.groups.get(&GroupId::METADATA).is_some_and(|group| group.view().leads) {
            self.planner = None;
        }
        let orders = self.planner.as_mut().map(|planner| planner.plan(ctx.now, ctx.routing));
        for (group, since, quota) in orders.unwrap_or_default() {
            if let Some((_, leader)) = ctx.routing.group_leader(group) {
                ctx.outbox.send(leader, Message::ChangeQuota { group, since, quota });
            }
        }
    }

    fn report(&mut self, ctx: &mut QuotaContext<'_>) {
        let leader =
            ctx.routing.group_leader(GroupId::METADATA).filter(|(_, node)| ctx.outbox.may_hand_to(*node));
        let uses = || {
            ctx.groups.iter().filter_map(|(id, group)| {
                let shard = group.shard()?;
                let applied = shard.quota()?;
                Some(QuotaUse {
                    group: *id,
                    since: applied.since,
                    quota: applied.quota,
                    used: shard.bookkeeping(),
                })
            })
        };
        let mut news = News { leader, budget_bytes: ctx.budget_bytes, quotas: 0 };
        let mut pressed = 0;
        for QuotaUse { since, quota, used, .. } in uses() {
            news.quotas = news.quotas.wrapping_add(since.0);
            pressed += used
                .parts()
                .into_iter()
                .zip(quota.parts())
                .filter(|(used, quota)| is_pressed(*used, *quota))
                .count();
        }
        let interval = if pressed + self.reported_pressed > 0 { PRESSED_INTERVAL } else { IDLE_INTERVAL };
        if news != self.reported || pressed > self.reported_pressed || ctx.now - self.reported_at >= interval
        {
            if let Some((_, node)) = leader {
                let report =
                    Message::QuotaReport { budget_bytes: ctx.budget_bytes, shards: uses().collect() };
                ctx.outbox.send(node, report);
            }
            self.reported = news;
            self.reported_at = ctx.now;
            self.reported_pressed = pressed;
        }
    }

    /// Handles a worker's report.
    pub fn reported(
        &mut self,
        now: Mono,
        from: NodeId,
        budget_bytes: u64,
        shards: &[QuotaUse],
        routing: &Routing,
    ) {
        self.planner.get_or_insert_with(|| Planner::new(now)).reported(from, budget_bytes, shards, routing);
    }
}
