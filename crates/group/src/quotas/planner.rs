//! Plans the shards' quotas at the leader of the metadata group.
//!
//! Each part of the budget is divided by itself. A shard *needs* one and a half times what it uses,
//! and *wants* four times as much. If the needs do not fit, the largest are cut to the same size.
//! Otherwise the rest is divided in proportion to the wants. Quotas change only when a shard uses
//! half of its own, or when together they exceed the budget, so a shard keeps its quota until
//! another needs it.
//!
//! Invariant: a quota is raised only by what is free after the reported and the ordered quotas. So
//! one is lowered, in its shard's log, before another is raised.

use super::is_pressed;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::hlc::Timestamp;
use proto::ids::{GroupId, NodeId};
use proto::peer::quota::{Quota, QuotaUse, first_quota};
use proto::time::Mono;
use std::time::Duration;

/// How long a new leader waits for the reports of all shards, and for an order to take effect.
const TIMEOUT: Duration = Duration::from_secs(2);
/// One entry frees at most this much of each part, which bounds the time to apply it.
const LOWERING_STEP_BYTES: u64 = 512 * 1024;

#[derive(Clone, Copy, Debug)]
struct Shard {
    report: QuotaUse,
    /// The highest parts that were ordered in place of the reported quota, and when.
    ordered: Option<(Quota, Mono)>,
}

#[derive(Debug)]
pub(super) struct Planner {
    since: Mono,
    budgets: SmallMap<NodeId, u64>,
    shards: SmallMap<GroupId, Shard>,
    /// Whether the plan may have changed.
    is_due: bool,
}

/// One part of one shard's quota.
#[derive(Clone, Copy, Debug)]
struct Allotment {
    quota: u64,
    /// The most that it can be, because of an order in flight.
    charged: u64,
    used: u64,
    /// Whether it can take an order now.
    is_ready: bool,
}

impl Planner {
    pub(super) fn new(now: Mono) -> Planner {
        Planner { since: now, budgets: SmallMap::new(), shards: SmallMap::new(), is_due: false }
    }

    pub(super) fn reported(
        &mut self,
        from: NodeId,
        budget_bytes: u64,
        shards: &[QuotaUse],
        routing: &Routing,
    ) {
        self.is_due = true;
        self.budgets.insert(from, budget_bytes);
        for &report in
            shards.iter().filter(|it| it.group != GroupId::METADATA && !routing.replicas(it.group).is_empty())
        {
            let known = self.shards.entry(report.group).or_insert(Shard { report, ordered: None });
            if report.since > known.report.since {
                known.ordered = None;
            }
            if report.since >= known.report.since {
                known.report = report;
            }
        }
    }

    /// The orders to send: a shard, the time of the quota to replace, and the new quota.
    pub(super) fn plan(&mut self, now: Mono, routing: &Routing) -> Vec<(GroupId, Timestamp, Quota)> {
        let count = routing.map().shards.len();
        if !self.is_due || self.shards.len() < count && now - self.since < TIMEOUT {
            return Vec::new();
        }
        self.budgets.retain(|node, _| routing.members().contains_key(node));
        let budget_bytes = self.budgets.values().copied().min().unwrap_or(0);
        let budget = Quota::of_budget(budget_bytes).parts();
        let first = first_quota(budget_bytes, count).parts();
        let planned = [0, 1, 2].map(|nth| {
            let allotment = |shard: &Shard| Allotment {
                quota: shard.report.quota.parts()[nth],
                charged: shard
                    .ordered
                    .map_or(0, |(it, _)| it.parts()[nth])
                    .max(shard.report.quota.parts()[nth]),
                used: shard.report.used.parts()[nth],
                is_ready: shard.ordered.is_none_or(|(_, at)| now - at >= TIMEOUT),
            };
            // A shard that has not reported is assumed to have its first quota.
            let unknown = first[nth] * (count - self.shards.len().min(count)) as u64;
            divide(
                budget[nth] - unknown,
                first[nth],
                &self.shards.values().map(allotment).collect::<Vec<_>>(),
            )
        });
        let mut orders = Vec::new();
        for (nth, shard) in self.shards.values_mut().enumerate() {
            let parts = planned.each_ref().map(|part| part[nth]);
            if parts != shard.report.quota.parts() {
                let before = shard.ordered.map_or(Quota::default(), |(quota, _)| quota).parts();
                shard.ordered = Some((Quota::of_parts([0, 1, 2].map(|it| parts[it].max(before[it]))), now));
                orders.push((shard.report.group, shard.report.since, Quota::of_parts(parts)));
            }
        }
        self.is_due = self.shards.values().any(|shard| shard.ordered.is_some());
        orders
    }
}

/// The next quotas for one part of the budget. `first` is the quota with which a shard begins.
fn divide(budget: u64, first: u64, allotments: &[Allotment]) -> Vec<u64> {
    let least = first / 4;
    let targets = targets(budget, least, allotments);
    let is_needy = |allotment: &Allotment, target: u64| {
        (is_pressed(allotment.used, allotment.quota) || allotment.quota < least)
            && target.saturating_sub(allotment.quota) > allotment.quota / 4
    };
    let all = || allotments.iter().zip(targets.iter().copied());
    let needy = || all().filter(|(allotment, target)| is_needy(allotment, *target));
    let need: u128 =
        needy().map(|(allotment, target)| u128::from(target.saturating_sub(allotment.charged))).sum();
    let charged: u128 = allotments.iter().map(|allotment| u128::from(allotment.charged)).sum();
    let free = u128::from(budget).saturating_sub(charged);
    let lack = (charged + need).saturating_sub(u128::from(budget));
    // Shards keep their first quota as long as the larger ones can give enough.
    let spare: u128 =
        all().map(|(allotment, target)| u128::from(allotment.quota.saturating_sub(target.max(first)))).sum();
    let kept = if spare >= lack { first } else { 0 };
    // A shard that is still growing should not have to ask again at once.
    let bonus = free.saturating_sub(need) / (2 * needy().count().max(1) as u128);
    let next = |(allotment, target): (&Allotment, u64)| {
        if !allotment.is_ready {
            allotment.quota
        } else if is_needy(allotment, target) {
            let wanted = u128::from(target.saturating_sub(allotment.charged));
            allotment.charged + (wanted * free.min(need) / need.max(1) + bonus) as u64
        } else if lack > 0 {
            allotment.quota.min(target.max(kept).max(allotment.used.saturating_sub(LOWERING_STEP_BYTES)))
        } else {
            allotment.quota
        }
    };
    all().map(next).collect()
}

/// The quota that each shard should have. Shortened hashes stay short, so no shard gets a reserve
/// at the cost of what another needs.
fn targets(budget: u64, least: u64, allotments: &[Allotment]) -> Vec<u64> {
    let needs: Vec<u64> = allotments
        .iter()
        .map(|allotment| allotment.used.saturating_add(allotment.used / 2).max(least))
        .collect();
    let cut = fair_share(budget, &needs);
    let spare = u128::from(budget - needs.iter().map(|need| cut.min(*need)).sum::<u64>());
    let all = || allotments.iter().zip(needs.iter().copied());
    let reserve = |(allotment, need): (&Allotment, u64)| {
        u128::from(allotment.used.saturating_mul(4).saturating_sub(need))
    };
    let reserves: u128 = all().map(reserve).sum();
    all().map(|it| cut.min(it.1) + (reserve(it) * spare.min(reserves) / reserves.max(1)) as u64).collect()
}

/// The size to which the largest needs must be cut so that all fit.
fn fair_share(mut budget: u64, needs: &[u64]) -> u64 {
    let mut needs = needs.to_vec();
    needs.sort_unstable();
    for (served, need) in needs.iter().enumerate() {
        let share = budget / (needs.len() - served) as u64;
        if *need > share {
            return share;
        }
        budget -= need;
    }
    u64::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUDGET: u64 = 64 << 20;
    const FIRST: u64 = BUDGET / 64;

    /// Plans until nothing changes, for shards that would use these sizes.
    fn settle(budget: u64, quotas: &mut Vec<u64>, demands: &[u64]) {
        for _ in 0..200 {
            let allotment = |(&quota, &demand): (&u64, &u64)| Allotment {
                quota,
                charged: quota,
                used: demand.min(quota),
                is_ready: true,
            };
            let next =
                divide(budget, budget / 64, &quotas.iter().zip(demands).map(allotment).collect::<Vec<_>>());
            let highest: u64 = next.iter().zip(&*quotas).map(|(next, old)| *next.max(old)).sum();
            assert!(highest <= budget.max(quotas.iter().sum()), "a quota rises before another has fallen");
            if next == std::mem::replace(quotas, next.clone()) {
                return;
            }
        }
        panic!("the quotas keep changing: {quotas:?}");
    }

    #[test]
    fn quota_moves_to_the_shards_that_use_it() {
        let mut quotas = vec![FIRST; 32];
        let mut demands = [0; 32];
        settle(BUDGET, &mut quotas, &demands);
        assert_eq!(quotas, [FIRST; 32]);
        demands[3] = u64::MAX;
        settle(BUDGET, &mut quotas, &demands);
        assert!(quotas[3] > BUDGET * 7 / 10 && quotas[4] >= FIRST / 4, "{quotas:?}");
        demands[9] = u64::MAX;
        settle(BUDGET, &mut quotas, &demands);
        assert!(quotas[3] > BUDGET / 3 && quotas[9] > BUDGET / 3, "{quotas:?}");
        settle(BUDGET, &mut quotas, &[u64::MAX; 32]);
        assert!(quotas.iter().all(|quota| *quota >= BUDGET / 40), "{quotas:?}");
    }

    #[test]
    fn a_busy_shard_gets_what_it_needs_before_others_get_a_reserve() {
        let mut quotas = vec![FIRST; 32];
        let mut demands = [BUDGET / 100; 32];
        demands[3] = BUDGET / 4;
        settle(BUDGET, &mut quotas, &demands);
        assert!(quotas.iter().zip(demands).all(|(quota, demand)| *quota >= demand), "{quotas:?}");
    }

    #[test]
    fn a_smaller_budget_lowers_the_quotas() {
        let mut quotas = vec![2 * FIRST; 32];
        settle(BUDGET / 100, &mut quotas, &[u64::MAX; 32]);
        assert!(quotas.iter().sum::<u64>() <= BUDGET / 100, "{quotas:?}");
    }
}
