//! Chooses victims: the least valuable keys of a sample that is spread evenly over a worker's keys.
//!
//! A sample takes every nth run of keys, and the next sample takes their successors. So a search
//! for rare evictable keys ends after n samples, each of bounded size.

use super::threshold::Threshold;
use super::{Chosen, EvictionContext, SPARING_TIMEOUT};
use crate::limits::{MAX_VICTIM_NAME_BYTES, MAX_VICTIMS};
use bytes::Bytes;
use datatypes::random::SeededRandom;
use maps::SmallMap;
use proto::ids::GroupId;
use proto::peer::eviction::{EvictionSettings, Order};
use proto::values::database::Database;
use shard::ShardMachine;
use storage::state::ItemRef;
use worker::siblings::{Rank, Ranks};

pub(super) const CANDIDATES_PER_VICTIM: usize = 8;
const MIN_SAMPLE_KEYS: usize = 64;
const MAX_SAMPLE_KEYS: usize = CANDIDATES_PER_VICTIM * MAX_VICTIMS;
/// Key histories may need a third as much memory as the data. They accumulate while a node is
/// unreachable, and each eviction then adds one.
const DATA_PER_HISTORY_BYTE: u64 = 3;

struct Candidate<'a> {
    rank: Rank,
    group: GroupId,
    shard: &'a ShardMachine,
    key: &'a [u8],
    item: ItemRef<'a>,
}

/// The state that lasts from one sample to the next.
pub(super) struct Sampler {
    random: SeededRandom,
    /// The size of the next sample. It adapts to the keys' sizes, and to the share that is
    /// evictable.
    keys: usize,
    offset: usize,
    /// The number of consecutive samples of full size without an evictable key.
    empty_samples: usize,
    is_exhausted: bool,
}

impl Sampler {
    pub(super) fn new(seed: u64) -> Sampler {
        let random = SeededRandom::new(seed);
        Sampler { random, keys: MAX_SAMPLE_KEYS, offset: 0, empty_samples: 0, is_exhausted: false }
    }

    /// Whether the search has seen all keys, and none is evictable.
    pub(super) fn is_exhausted(&self) -> bool {
        self.is_exhausted
    }

    pub(super) fn restart(&mut self) {
        self.empty_samples = 0;
        self.is_exhausted = false;
    }

    /// Chooses this worker's share of about `wanted_bytes`, in the shards that have no victims yet.
    /// Also returns the summary of the sample, for the siblings.
    pub(super) fn choose(
        &mut self,
        settings: &EvictionSettings,
        wanted_bytes: u64,
        busy: &SmallMap<GroupId, Chosen>,
        threshold: &Threshold,
        ctx: &EvictionContext<'_>,
    ) -> (SmallMap<GroupId, Chosen>, Ranks) {
        let all = ctx.groups.iter().filter_map(|(id, group)| Some((*id, group.shard()?)));
        // A shard that is only slow stays in the sample. Better keys would otherwise take its turn.
        let is_stuck =
            |id: &GroupId| busy.get(id).is_some_and(|chosen| ctx.now.mono - chosen.since >= SPARING_TIMEOUT);
        let eligible = all.clone().filter(|(id, shard)| !is_stuck(id) && may_have_victims(settings, shard));
        let has_leader = |id: &GroupId| ctx.groups.get(id).is_some_and(|group| group.view().leader.0 != 0);
        let (shards, leaderless): (Vec<_>, Vec<_>) = eligible.partition(|(id, _)| has_leader(id));
        let (mut candidates, evictable_bytes) = self.sample(settings, &shards);
        self.is_exhausted &= leaderless.is_empty();
        let ranks = match ctx.memory.workers().siblings().next() {
            Some(_) => Ranks::of(candidates.iter().map(|candidate| candidate.rank), evictable_bytes),
            None => Ranks::default(),
        };
        let (highest, elsewhere_bytes) = threshold.find(&ranks, ctx.memory.workers(), ctx.now.mono);
        let below = candidates.iter().filter(|candidate| candidate.rank <= highest).count();
        let own_bytes = u128::from(evictable_bytes) * below as u128 / candidates.len().max(1) as u128 + 1;
        let wanted_bytes =
            (u128::from(wanted_bytes) * own_bytes).div_ceil(own_bytes + u128::from(elsewhere_bytes)) as u64;
        // While writes wait, speed matters more than the choice.
        let per_victim = if ctx.memory.is_short() { 2 } else { CANDIDATES_PER_VICTIM };
        let most = candidates.len().div_ceil(per_victim).min(below).min(MAX_VICTIMS);
        let by_rank = |a: &Candidate<'_>, b: &Candidate<'_>| (a.rank, a.key).cmp(&(b.rank, b.key));
        if most < candidates.len() {
            candidates.select_nth_unstable_by(most, by_rank);
        }
        candidates[..most].sort_unstable_by(by_rank);

        let history_bytes: u64 = all.clone().map(|(_, shard)| shard.arbitration().bytes()).sum();
        let data_bytes: u64 = all.map(|(_, shard)| shard.state().allocated_bytes()).sum();
        let has_many_histories = history_bytes > data_bytes / DATA_PER_HISTORY_BYTE;
        let mut found: SmallMap<GroupId, Chosen> = SmallMap::new();
        let mut count = 0;
        let mut bytes = 0;
        let mut name_bytes = 0;
        while count < most && bytes < wanted_bytes && name_bytes < MAX_VICTIM_NAME_BYTES {
            let Candidate { group, shard, key, item, .. } = candidates[count];
            let item_bytes = shard.state().allocated_bytes_of(key).unwrap_or(0);
            let chosen =
                found.entry(group).or_insert_with(|| Chosen { since: ctx.now.mono, ..Chosen::default() });
            chosen.victims.keys.push((Bytes::copy_from_slice(key), item.version));
            chosen.victims.max_history_bytes =
                has_many_histories.then(|| shard.state().allocated_bytes() / DATA_PER_HISTORY_BYTE);
            chosen.bytes += item_bytes;
            count += 1;
            bytes += item_bytes;
            name_bytes += key.len();
        }
        found.retain(|id, _| !busy.contains_key(id));
        self.keys = match bytes.checked_div(count as u64) {
            None if candidates.is_empty() => MAX_SAMPLE_KEYS,
            None => (self.keys * MIN_SAMPLE_KEYS / candidates.len()).clamp(MIN_SAMPLE_KEYS, MAX_SAMPLE_KEYS),
            Some(mean_bytes) => {
                let victims = wanted_bytes.div_ceil(mean_bytes.max(1)).min(MAX_VICTIMS as u64) as usize;
                (self.keys * victims * CANDIDATES_PER_VICTIM / candidates.len())
                    .clamp(MIN_SAMPLE_KEYS, MAX_SAMPLE_KEYS)
            }
        };
        (found, ranks)
    }

    /// Returns the candidates, and the estimated weight of all evictable keys.
    fn sample<'a>(
        &mut self,
        settings: &EvictionSettings,
        shards: &[(GroupId, &'a ShardMachine)],
    ) -> (Vec<Candidate<'a>>, u64) {
        let total: usize = shards.iter().map(|(_, shard)| shard.state().len()).sum();
        let stride = total.div_ceil(self.keys).max(1);
        self.offset = if self.empty_samples == 0 { self.random.below(stride) } else { self.offset + 1 };
        let mut skip = self.offset % stride;
        let mut candidates = Vec::new();
        let mut bytes = 0;
        for &(group, shard) in shards {
            let before = candidates.len();
            skip = shard.state().sample(skip, stride, |key, item| {
                if !settings.allows(key, item.expires_at_ms().is_some()) {
                    return;
                }
                let unused = (0, item.version.wall_ms());
                let usage = || shard.accesses().map_or(unused, |table| table.usage(key, item));
                let rank = match settings.policy.map(|policy| policy.order) {
                    Some(Order::Lfu) => usage(),
                    Some(Order::Lru) => (0, usage().1),
                    Some(Order::Ttl) => (0, item.expires_at_ms().unwrap_or(u64::MAX)),
                    Some(Order::Random) | None => (0, self.random.below(usize::MAX) as u64),
                };
                candidates.push(Candidate { rank, group, shard, key, item });
            });
            let keys = ((candidates.len() - before) * stride).min(shard.state().len());
            bytes += shard.state().bytes() / shard.state().len() as u64 * keys as u64;
        }
        let is_empty = candidates.is_empty() && self.keys == MAX_SAMPLE_KEYS;
        self.empty_samples = if is_empty { self.empty_samples + 1 } else { 0 };
        self.is_exhausted = self.empty_samples >= stride;
        (candidates, bytes)
    }
}

fn may_have_victims(settings: &EvictionSettings, shard: &ShardMachine) -> bool {
    let has_keys = |database: &Database| shard.state().len_in(*database) > 0;
    let has_expiries = shard.state().expiries().0 > 0;
    !shard.state().is_empty()
        && settings.policy.is_some_and(|policy| has_expiries || !policy.is_volatile)
        && settings.only_databases().is_none_or(|databases| databases.iter().any(has_keys))
}
