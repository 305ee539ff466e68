//! The thread that encodes the queued records and appends them to the conflict file.
//!
//! It retries a failed write or fsync in a new segment. Unlike for the WAL, that is safe, because
//! it still has the records and does not rely on the old segment's tail.
//!
//! The file must not take the space that the data needs. Near the disk's reserve it gives up its
//! routine records, and the others use at most half of the reserve.

use super::file::ConflictFile;
use super::queue::{ConflictQueue, Records};
use super::segment::{Series, Stored};
use super::status::count_dropped;
use crate::disk::volume::Volume;
use crate::disk::{DataDirDisk, free_bytes};
use crate::limits::{MAX_CONFLICT_FILE_BYTES, MAX_CONFLICT_PAGE_BYTES};
use proto::request::conflict_record::ConflictRecord;
use std::collections::VecDeque;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use storage::disk::Disk;

/// The time between two rounds, unless a thread waits for the records.
const ROUND_INTERVAL: Duration = Duration::from_millis(500);
/// How long after the start records are expected to be repeats.
const REPLAY_TIME: Duration = Duration::from_secs(600);

/// Starts the thread. It runs until the queue is closed.
pub(crate) fn start(queue: Arc<ConflictQueue>) -> std::io::Result<JoinHandle<()>> {
    std::thread::Builder::new().name("quartet-conflicts".into()).spawn(move || {
        let mut writer = Writer::new(queue.clone());
        let started = Instant::now();
        // Opening it now reports damage at the start. After an error, the next round tries again.
        drop(writer.open(&mut DataDirDisk::blocking(&queue.dir)));
        // Each round has its own view, so that the thread keeps no file open.
        while writer.round(&mut DataDirDisk::blocking(&queue.dir), ROUND_INTERVAL, || free_bytes(&queue.dir))
        {
            if let Some(file) = &mut writer.file
                && started.elapsed() > REPLAY_TIME
            {
                file.end_replay();
            }
        }
    })
}

pub(super) struct Writer {
    queue: Arc<ConflictQueue>,
    file: Option<ConflictFile>,
    is_failing: bool,
    reserve_bytes: u64,
}

impl Writer {
    pub(super) fn new(queue: Arc<ConflictQueue>) -> Writer {
        let reserve_bytes = Volume::of(&queue.dir).reserve_bytes();
        Writer { queue, file: None, is_failing: false, reserve_bytes }
    }

    fn open(&mut self, disk: &mut dyn Disk) -> Result<&mut ConflictFile, String> {
        let open = || ConflictFile::open(disk, MAX_CONFLICT_FILE_BYTES, self.queue.metrics.clone());
        let file = self.file.take().map_or_else(open, Ok).map_err(|error| error.to_string())?;
        Ok(self.file.insert(file))
    }

    /// Writes what is queued after `delay`. Returns whether there is another round.
    pub(super) fn round(
        &mut self,
        disk: &mut dyn Disk,
        delay: Duration,
        free_bytes: impl Fn() -> Option<u64>,
    ) -> bool {
        let mut round = self.queue.begin_round(delay);
        let result = self.write(disk, &mut round.records, || free_bytes().unwrap_or(u64::MAX));
        match &result {
            Err(why) if !self.is_failing => tracing::warn!(
                "cannot write the conflict file: {why}; its records wait in memory, and a restart loses them"
            ),
            Ok(()) if self.is_failing => tracing::info!("the conflict file can be written again"),
            _ => {}
        }
        self.is_failing = result.is_err();
        if let Some(file) = &mut self.file {
            file.report_losses();
        }
        let is_last = round.is_last;
        self.queue.end_round(round);
        !is_last
    }

    fn write(
        &mut self,
        disk: &mut dyn Disk,
        records: &mut Records,
        free_bytes: impl Fn() -> u64,
    ) -> Result<(), String> {
        let metrics = self.queue.metrics.clone();
        let reserve_bytes = self.reserve_bytes;
        let file = self.open(disk)?;
        let is_short = || free_bytes() < 2 * reserve_bytes;
        while is_short() && file.remove_oldest(disk, Series::Routine).map_err(|error| error.to_string())? {}
        for (series, records) in Series::ALL.into_iter().zip(records) {
            while !records.is_empty() {
                let (batch, count) = next_batch(file, records);
                match series {
                    _ if batch.is_empty() => {}
                    Series::Routine if is_short() => count_dropped(&metrics, series, batch.len()),
                    Series::Lost if free_bytes() < reserve_bytes / 2 => {
                        return Err("the disk is almost full".to_owned());
                    }
                    _ => file.append(disk, series, &batch).map_err(|error| error.to_string())?,
                }
                records.drain(..count);
            }
        }
        Ok(())
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.queue.abandon();
        }
    }
}

/// At most a page of new records, or one, and the number of queued records that they cover.
fn next_batch(file: &ConflictFile, records: &VecDeque<ConflictRecord>) -> (Vec<Stored>, usize) {
    let mut batch = Vec::new();
    let mut bytes = 0;
    for (at, stored) in records.iter().map(Stored::new).enumerate().filter(|(_, stored)| !file.has(stored)) {
        bytes += stored.len_bytes();
        if bytes > MAX_CONFLICT_PAGE_BYTES && !batch.is_empty() {
            return (batch, at);
        }
        batch.push(stored);
    }
    (batch, records.len())
}
