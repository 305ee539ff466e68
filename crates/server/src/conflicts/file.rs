//! Appends batches to the segments of the conflict file, and keeps them within a size limit.
//!
//! Room is made by removing the oldest segment of routine records. Only a batch of other records
//! removes the oldest segment of its own series.
//!
//! Replay after a restart repeats records. So the file loads the IDs of its newest records when it
//! is opened, and the writer skips these. Any that it misses are stored twice, which readers allow.
//!
//! Invariant: the segments together are within the limit, and each removed record is counted.

use super::recent_losses::RecentLosses;
use super::segment::{self, Name, Series, Stored};
use crate::os::clock;
use observe::metrics::Metrics;
use std::collections::BTreeMap;
use std::sync::Arc;
use storage::disk::{Disk, DiskError};

/// The limit is divided into this many segments.
const SEGMENTS: u64 = 64;
/// Older segments of a series are not read once this many IDs are loaded from it.
const REPLAYED_IDS: usize = 2_000_000;

#[derive(Debug)]
pub(super) struct ConflictFile {
    limit_bytes: u64,
    /// The length of each segment.
    segments: BTreeMap<Name, u64>,
    /// For each series: the newest number, and whether batches can be appended to that segment.
    newest: [(u32, bool); 2],
    /// The IDs of durable records from before the start, sorted.
    replayed: Vec<u64>,
    losses: RecentLosses,
    metrics: Arc<Metrics>,
}

impl ConflictFile {
    /// Changes no file. Segments that cannot be read are reported, and stay.
    pub(super) fn open(
        disk: &mut dyn Disk,
        limit_bytes: u64,
        metrics: Arc<Metrics>,
    ) -> Result<ConflictFile, DiskError> {
        let mut segments = BTreeMap::new();
        let mut newest = [(0, false); 2];
        for name in Name::all(disk)? {
            segments.insert(name, disk.len_bytes(&name.to_string())?.unwrap_or(0));
            newest[name.series as usize].0 = name.number;
        }
        let (replayed, losses) = Default::default();
        let mut file = ConflictFile { limit_bytes, segments, newest, replayed, losses, metrics };
        file.report_size();
        for series in Series::ALL {
            file.load_ids(disk, series);
        }
        file.replayed.sort_unstable();
        Ok(file)
    }

    fn load_ids(&mut self, disk: &mut dyn Disk, series: Series) {
        let enough = self.replayed.len() + REPLAYED_IDS;
        for name in self.segments.keys().rev().filter(|name| name.series == series) {
            if self.replayed.len() >= enough {
                return;
            }
            // The previous process may have been killed before its fsync.
            let is_durable = disk.sync(&name.to_string()).is_ok();
            let mut first_error = None;
            for chunk in segment::chunks(disk, *name) {
                if is_durable {
                    self.replayed.extend(chunk.records.iter().map(|record| record.id));
                }
                if series == Series::Lost && is_durable {
                    self.losses.add_all(&chunk.records, clock::wall_us() / 1_000);
                }
                first_error = first_error.or(chunk.errors.into_iter().next());
            }
            if let Some(error) = first_error {
                tracing::warn!("some conflict records are unreadable: {error}; the node does not need them");
            }
        }
    }

    /// Whether an earlier start has stored this record.
    pub(super) fn has(&self, record: &Stored) -> bool {
        self.replayed.binary_search(&record.id).is_ok()
    }

    /// Updates the metric of the writes that were lost in the last hour.
    pub(super) fn report_losses(&mut self) {
        self.metrics.conflicts.recent_losses.set(self.losses.count(clock::wall_us() / 1_000).cast_signed());
    }

    /// Frees the IDs of earlier starts.
    pub(super) fn end_replay(&mut self) {
        self.replayed = Vec::new();
    }

    /// Stores records durably, or counts them as dropped. After an error they are neither.
    pub(super) fn append(
        &mut self,
        disk: &mut dyn Disk,
        series: Series,
        records: &[Stored],
    ) -> Result<(), DiskError> {
        let headers_bytes = segment::FIRST_BATCH_BYTES + segment::BATCH_HEADER_BYTES;
        let needed_bytes = (headers_bytes + records.iter().map(Stored::len_bytes).sum::<usize>()) as u64;
        let result = if needed_bytes <= self.limit_bytes / 2 && self.make_room(disk, series, needed_bytes)? {
            self.write(disk, series, records)
        } else {
            super::status::count_dropped(&self.metrics, series, records.len());
            Ok(())
        };
        if series == Series::Lost && result.is_ok() {
            self.losses.add_all(records, clock::wall_us() / 1_000);
        }
        self.report_size();
        debug_assert!(self.segments.keys().all(|name| name.number <= self.newest[name.series as usize].0));
        result
    }

    fn make_room(
        &mut self,
        disk: &mut dyn Disk,
        series: Series,
        needed_bytes: u64,
    ) -> Result<bool, DiskError> {
        while self.len_bytes() + needed_bytes > self.limit_bytes {
            if !(self.remove_oldest(disk, Series::Routine)? || self.remove_oldest(disk, series)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Returns whether the series had a segment.
    pub(super) fn remove_oldest(&mut self, disk: &mut dyn Disk, series: Series) -> Result<bool, DiskError> {
        let Some(name) = self.segments.keys().copied().find(|name| name.series == series) else {
            return Ok(false);
        };
        let count = segment::chunks(disk, name).map(|chunk| chunk.records.len()).sum();
        disk.remove(&name.to_string())?;
        self.segments.remove(&name);
        super::status::count_dropped(&self.metrics, series, count);
        self.report_size();
        Ok(true)
    }

    fn write(&mut self, disk: &mut dyn Disk, series: Series, records: &[Stored]) -> Result<(), DiskError> {
        let (number, is_open) = self.newest[series as usize];
        let mut name = Name { series, number };
        let has_room = |len_bytes: &u64| is_open && *len_bytes < self.limit_bytes / SEGMENTS;
        let continued = self.segments.get(&name).copied().filter(has_room);
        name.number = name.number.saturating_add(u32::from(continued.is_none()));
        let file = name.to_string();
        let batch = segment::batch(records);
        let offset = continued.unwrap_or(segment::FIRST_BATCH_BYTES as u64);
        let mut write = || {
            if continued.is_none() {
                disk.create(&file, 0)?;
                disk.write_durably(&file, 0, &segment::header())?;
                disk.sync_dir()?;
            }
            disk.write_durably(&file, offset, &batch)
        };
        let result = write();
        // Retries on a full disk must not leave a file each.
        if result.is_err() && continued.is_none() && disk.remove(&file).is_ok() {
            return result;
        }
        self.segments.insert(name, offset + batch.len() as u64);
        self.newest[series as usize] = (name.number, result.is_ok());
        result?;
        self.metrics.conflicts.written[series as usize].inc_by(records.len() as u64);
        Ok(())
    }

    fn len_bytes(&self) -> u64 {
        self.segments.values().sum()
    }

    fn report_size(&self) {
        self.metrics.conflicts.file_bytes.set(i64::try_from(self.len_bytes()).unwrap_or(i64::MAX));
    }
}
