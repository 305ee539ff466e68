//! How much each worker of a node uses of the budgets that they share.
//!
//! One shard can have nearly all data, so a worker must not take its siblings to be like itself.
//! It reports its figures at a tick, if a count has changed or a size has changed by a sixteenth.

use maps::SmallMap;
use proto::ids::CoreId;

/// The denominator of a worker's share.
const WHOLE: u64 = 1 << 12;
/// Added to each worker's data, so that nearly empty workers have equal shares.
const BASE_BYTES: u64 = 64 * 1024;

/// The figures of one worker.
#[derive(Clone, Copy, Debug, Default)]
pub struct WorkerUsage {
    /// The weight of its replicas, and of the largest one.
    pub data_bytes: u64,
    /// The weight of its largest replica.
    pub largest_bytes: u64,
    /// The weight of the unresolved writes in its journal.
    pub journal_bytes: u64,
    /// The keys in its replicas.
    pub keys: u64,
    /// The number of its shards.
    pub shards: u64,
    /// The shards with a history for watches.
    pub histories: u64,
    /// The histories with a backlog, and the total size of those.
    pub backlogs: u64,
    /// The size of those backlogs.
    pub backlog_bytes: u64,
    /// See `eviction::ageing`.
    pub ageing_steps: u64,
}

impl WorkerUsage {
    fn differs_from(&self, other: &WorkerUsage) -> bool {
        let counts = |it: &WorkerUsage| [it.shards, it.histories, it.backlogs, it.ageing_steps];
        let sizes = |it: &WorkerUsage| {
            [it.data_bytes, it.largest_bytes, it.journal_bytes / BASE_BYTES, it.keys, it.backlog_bytes]
        };
        counts(self) != counts(other)
            || sizes(self).into_iter().zip(sizes(other)).any(|(new, old)| new.abs_diff(old) > old / 16)
    }
}

/// The figures of all workers, as one of them knows them.
#[derive(Debug, Default)]
pub struct Workers {
    own: WorkerUsage,
    reported: Option<WorkerUsage>,
    siblings: SmallMap<CoreId, WorkerUsage>,
    /// The siblings' part of `WHOLE`.
    siblings_share: u64,
}

impl Workers {
    /// Records this worker's figures. Returns whether its siblings need them.
    pub fn set_own(&mut self, usage: WorkerUsage) -> bool {
        self.own = usage;
        self.divide();
        let is_new = self.reported.is_none_or(|reported| usage.differs_from(&reported));
        if is_new {
            self.reported = Some(usage);
        }
        is_new
    }

    /// Records the report of another worker.
    pub fn set_sibling(&mut self, core: CoreId, usage: WorkerUsage) {
        self.siblings.insert(core, usage);
        self.divide();
    }

    /// What this worker uses.
    pub fn own(&self) -> &WorkerUsage {
        &self.own
    }

    /// The last reports of the others.
    pub fn siblings(&self) -> impl Iterator<Item = (&CoreId, &WorkerUsage)> {
        self.siblings.iter()
    }

    /// The sum of a figure over the other workers.
    pub fn elsewhere(&self, figure: impl Fn(&WorkerUsage) -> u64) -> u64 {
        self.siblings.values().map(figure).sum()
    }

    /// The sum of a figure over all workers.
    pub fn total(&self, figure: impl Fn(&WorkerUsage) -> u64) -> u64 {
        figure(&self.own) + self.elsewhere(figure)
    }

    /// This worker's part of a budget that is used too briefly to report its use. Half of the
    /// budget follows the data. The rest is spread evenly, because a small shard can be busy too.
    #[inline]
    pub fn share_of(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(WHOLE - self.siblings_share) / WHOLE
    }

    /// The budget of which this worker's part is `bytes`.
    pub(crate) fn whole_of(&self, bytes: u64) -> u64 {
        bytes.saturating_mul(WHOLE) / (WHOLE - self.siblings_share)
    }

    fn divide(&mut self) {
        let size = |usage: &WorkerUsage| usage.data_bytes + BASE_BYTES;
        let by_data = WHOLE * size(&self.own) / self.total(size);
        self.siblings_share = WHOLE - by_data.midpoint(WHOLE / (self.siblings.len() as u64 + 1));
    }
}

/// The limit for one of `users` that together use `total_bytes` of a budget. It may take what the
/// others leave, and gives that back as they grow towards an equal share.
pub fn elastic_share(budget_bytes: u64, own_bytes: u64, total_bytes: u64, users: u64) -> u64 {
    let by_use =
        u128::from(budget_bytes) * u128::from(own_bytes) / u128::from(total_bytes.max(own_bytes).max(1));
    (by_use as u64).max(budget_bytes / users.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shares_follow_the_data_and_stay_within_the_budget() {
        let usage = |core| WorkerUsage { data_bytes: u64::from(core == 3) << 30, ..WorkerUsage::default() };
        let share = |me| {
            let mut workers = Workers::default();
            assert!(workers.set_own(usage(me)) && !workers.set_own(usage(me)));
            for core in (0..8).filter(|core| *core != me) {
                workers.set_sibling(CoreId(core), usage(core));
            }
            workers.share_of(1_600)
        };
        assert_eq!((0..8).map(share).collect::<Vec<_>>(), [100, 100, 100, 899, 100, 100, 100, 100]);
    }

    #[test]
    fn one_user_takes_what_the_others_leave() {
        assert_eq!([450, 50].map(|own| elastic_share(1_000, own, 500, 2)), [900, 500]);
        assert_eq!([900, 300].map(|own| elastic_share(1_000, own, 1_200, 2)), [750, 500]);
    }
}
