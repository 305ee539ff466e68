//! What a worker tells its siblings about its evictable keys (`group::eviction`).

/// The key with the lowest is evicted first.
pub type Rank = (u8, u64);

/// The parts into which a sample is divided.
pub const QUANTILES: usize = 32;

/// The most ranks that are sorted to find them.
const MAX_SORTED: usize = 512;

/// The summary of a worker's sample.
#[derive(Debug, Default)]
pub struct Ranks {
    /// The highest rank in each of these equal parts of the sample.
    pub quantiles: [Rank; QUANTILES],
    /// The estimated weight of all its evictable keys.
    pub bytes: u64,
    /// Whether victims of the worker were removed since its previous sample.
    pub has_progressed: bool,
}

impl Ranks {
    /// Summarizes a sample of keys that stands for this many bytes.
    pub fn of(sample: impl ExactSizeIterator<Item = Rank>, bytes: u64) -> Ranks {
        let stride = sample.len().div_ceil(MAX_SORTED);
        if stride == 0 {
            return Ranks::default();
        }
        let mut sorted: Vec<Rank> = sample.step_by(stride).collect();
        sorted.sort_unstable();
        let quantiles = std::array::from_fn(|at| sorted[((at + 1) * sorted.len()).div_ceil(QUANTILES) - 1]);
        Ranks { quantiles, bytes: bytes.max(1), has_progressed: false }
    }

    /// Whether a noticeable part of the keys has at most this rank.
    pub fn reach(&self, rank: Rank) -> bool {
        self.bytes > 0 && self.quantiles[0] <= rank
    }
}
