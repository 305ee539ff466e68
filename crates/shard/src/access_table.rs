//! When and how often clients have used a shard's keys, for eviction and `OBJECT`.
//!
//! The table is not replicated state, and applying an entry never reads it. It is a set-associative
//! cache of key hashes that grows and shrinks with the shard. A key without a cell counts as last
//! used when it was written. Counts are halved in each epoch (`eviction::ageing`).

use proto::peer::eviction::Order;
use proto::values::reply::Reply;
use storage::state::{ItemRef, KeyPlace, hint};

const CELLS_PER_SET: usize = 8;
/// A new table has one set for this many keys.
const KEYS_PER_SET: usize = 4;

/// The hash by which the table and other nodes know a key.
pub fn access_hash(key: &[u8]) -> u32 {
    xxhash_rust::xxh3::xxh3_64(key) as u32
}

fn sets_for(keys: usize) -> usize {
    keys / KEYS_PER_SET + 4
}

#[derive(Clone, Copy, Debug, Default)]
struct Cell {
    hash: u32,
    /// The time of the last access in milliseconds: its high and low bits.
    at_high: u16,
    at_low: u32,
    /// The count as of `epoch`; 0 in a free cell.
    count: u8,
    epoch: u8,
}

impl Cell {
    fn at_ms(self) -> u64 {
        u64::from(self.at_high) << 32 | u64::from(self.at_low)
    }

    fn count_in(self, epoch: u8) -> u8 {
        self.count.checked_shr(epoch.wrapping_sub(self.epoch).into()).unwrap_or(0)
    }
}

/// The accesses of one shard's keys.
#[derive(Debug)]
pub struct AccessTable {
    order: Order,
    sets: Vec<[Cell; CELLS_PER_SET]>,
    /// How often the counts were halved.
    epoch: u8,
    /// The accesses since the last call of `age`.
    accesses: u64,
}

impl AccessTable {
    /// An empty table for this eviction order.
    pub(crate) fn new(order: Order, epoch: u8) -> AccessTable {
        AccessTable { order, sets: vec![Default::default()], epoch, accesses: 0 }
    }

    /// Adopts the node's epoch. Returns the number of accesses since the last call.
    pub(crate) fn age(&mut self, epoch: u8) -> u64 {
        self.epoch = epoch;
        std::mem::take(&mut self.accesses)
    }

    /// Keeps the accesses for another policy.
    pub(crate) fn set_order(&mut self, order: Order) {
        self.order = order;
    }

    fn set_of(&self, hash: u32) -> usize {
        ((u64::from(hash) * self.sets.len() as u64) >> 32) as usize
    }

    /// Prefetches the cells that an access of this key will search.
    #[inline]
    pub fn prefetch(&self, place: KeyPlace) {
        let [first, .., middle, _, _, _, last] = &self.sets[self.set_of(place.hash as u32)];
        for cell in [first, middle, last] {
            hint(cell);
        }
    }

    /// The cell of this hash, or else the least valuable one of its set.
    fn cell_for(&mut self, hash: u32) -> &mut Cell {
        let set = self.set_of(hash);
        let epoch = self.epoch;
        let counts = self.order == Order::Lfu;
        let set = &mut self.sets[set];
        if let Some(at) = set.iter().position(|cell| cell.hash == hash) {
            return &mut set[at];
        }
        let value = |cell: &&mut Cell| (if counts { cell.count_in(epoch) } else { 0 }, cell.at_ms());
        set.iter_mut().min_by_key(value).expect("a set has cells")
    }

    /// The memory that counts toward the limit for a table of this many keys. The allocation is
    /// between two thirds of that and twice as much. It changes in steps, and counting those would
    /// evict many keys at once.
    pub(crate) fn counted_bytes(keys: usize) -> u64 {
        (keys * size_of::<[Cell; CELLS_PER_SET]>() / KEYS_PER_SET) as u64
    }

    /// Resizes the table if it is far too small or too large for this many keys.
    pub(crate) fn fit(&mut self, keys: usize) {
        let wanted = sets_for(keys);
        if wanted > self.sets.len() * 3 / 2 || wanted < self.sets.len() / 2 {
            let old = std::mem::replace(&mut self.sets, vec![Default::default(); wanted]);
            for cell in old.into_iter().flatten().filter(|cell| cell.count > 0) {
                *self.cell_for(cell.hash) = cell;
            }
        }
    }

    /// Records an access in a shard with this many keys.
    pub(crate) fn record(&mut self, hash: u32, now_ms: u64, keys: usize) {
        self.fit(keys);
        self.accesses += 1;
        let epoch = self.epoch;
        let cell = self.cell_for(hash);
        let count = if cell.hash == hash { cell.count_in(epoch).saturating_add(1) } else { 1 };
        *cell = Cell { hash, at_high: (now_ms >> 32) as u16, at_low: now_ms as u32, count, epoch };
    }

    /// How often a key was recently used, and when last, in milliseconds since the Unix epoch.
    pub fn usage(&self, key: &[u8], item: ItemRef<'_>) -> (u8, u64) {
        let hash = access_hash(key);
        let cell =
            self.sets[self.set_of(hash)].into_iter().find(|cell| cell.hash == hash).unwrap_or_default();
        (cell.count_in(self.epoch), cell.at_ms().max(item.version.wall_ms()))
    }

    /// The reply of `OBJECT`, if it comes from this table.
    pub(crate) fn object(
        &self,
        subcommand: &[u8],
        key: &[u8],
        item: ItemRef<'_>,
        now_ms: u64,
    ) -> Option<Reply> {
        let (count, at_ms) = self.usage(key, item);
        match subcommand {
            b"freq" if self.order == Order::Lfu => Some(Reply::Int(count.into())),
            b"idletime" => Some(Reply::Int((now_ms.saturating_sub(at_ms) / 1_000) as i64)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;

    #[test]
    fn the_counted_bytes_follow_the_allocation_in_both_directions() {
        let mut table = AccessTable::new(Order::Lru, 0);
        for keys in (1..100).chain((1..100).rev()).map(|thousands| thousands * 1_000) {
            table.fit(keys);
            let percent = 100 * size_of_val(table.sets.as_slice()) as u64 / AccessTable::counted_bytes(keys);
            assert!((66..=204).contains(&percent), "{percent} % for {keys} keys");
        }
    }

    #[test]
    fn the_place_of_a_key_has_its_access_hash() {
        assert_eq!(KeyPlace::of(b"key").hash as u32, access_hash(b"key"));
    }

    #[test]
    fn a_count_survives_growth_and_a_scan_and_then_decays() {
        let mut table = AccessTable::new(Order::Lfu, 0);
        let item = storage::state::Item::string(b"v", Timestamp::from_wall_ms(5));
        assert_eq!(table.usage(b"hot", item.view()), (0, 5));
        for _ in 0..40 {
            table.record(access_hash(b"hot"), 1 << 40, 1);
        }
        for (keys, count) in [(0..8_000_u32, 40), (8_000..16_000, 20)] {
            for key in keys {
                table.record(access_hash(&key.to_le_bytes()), 1 << 41, 1_000);
            }
            assert_eq!(table.usage(b"hot", item.view()), (count, 1 << 40));
            table.age(1);
        }
    }
}
