//! Fits the WAL's segments and the reserve of free space to the size of the data directory's
//! volume.
//!
//! Invariant: the reserve has room for four of the largest segments.

use std::path::Path;
use storage::log::SegmentSizes;
use worker::limits::DISK_RESERVE_BYTES;

const SEGMENTS_IN_RESERVE: u64 = 4;
/// The reserve is at most this fraction of a volume, unless even the smallest segments need more.
const RESERVES_PER_VOLUME: u64 = 4;

/// The file system of a data directory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Volume {
    size_bytes: u64,
}

impl Volume {
    /// A volume whose size is unknown counts as large.
    pub(crate) fn of(dir: &Path) -> Volume {
        let size_bytes = rustix::fs::statvfs(dir).ok().map(|it| it.f_blocks.saturating_mul(it.f_frsize));
        Volume { size_bytes: size_bytes.filter(|bytes| *bytes > 0).unwrap_or(u64::MAX) }
    }

    pub(crate) fn segment_sizes(self) -> SegmentSizes {
        let usual = SegmentSizes::default();
        let reserve_bytes = DISK_RESERVE_BYTES.min(self.size_bytes / RESERVES_PER_VOLUME);
        let segments = reserve_bytes / SEGMENTS_IN_RESERVE / usual.first_bytes;
        SegmentSizes { largest_bytes: usual.first_bytes << segments.max(1).ilog2(), ..usual }
    }

    /// The free space below which the node rejects writes that grow the data.
    pub(crate) fn reserve_bytes(self) -> u64 {
        SEGMENTS_IN_RESERVE * self.segment_sizes().largest_bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_volumes_below_a_gibibyte_have_a_smaller_reserve() {
        let reserve_mib = |mib: u64| Volume { size_bytes: mib << 20 }.reserve_bytes() >> 20;
        assert_eq!(
            [1, 100, 256, 500, 1_023, 1_024, 1 << 20].map(reserve_mib),
            [16, 16, 64, 64, 128, 256, 256]
        );
        let unknown = Volume::of(Path::new("/no/such/directory"));
        assert_eq!(unknown.segment_sizes().largest_bytes, SegmentSizes::default().largest_bytes);
    }
}
