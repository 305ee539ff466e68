//! The two disk threads, which keep blocking I/O off the event loop.
//!
//! Each thread serves one lane and runs its jobs in submission order; the lanes are independent.
//! Results return over a channel, and the waker wakes the loop. The queues are bounded by the core,
//! which has only a few jobs in flight.
//!
//! A job first waits for the conflict records whose source it could remove (`conflicts`).

use crate::conflicts::{ConflictQueue, writer};
use crate::disk::{DataDirDisk, free_bytes};
use mio::Waker;
use observe::metrics::Metrics;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use storage::disk::{DiskJob, DiskOp, JobId, JobResult, Lane};

/// How often the bulk thread checks the free space.
const FREE_SPACE_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// Marks the free space as unknown.
const UNKNOWN_BYTES: u64 = u64::MAX;

/// Both lanes of one data directory.
pub(crate) struct DiskThreads {
    log: Option<Sender<DiskJob>>,
    bulk: Option<Sender<DiskJob>>,
    conflicts: Arc<ConflictQueue>,
    done: Receiver<(JobId, JobResult)>,
    /// The file system's free bytes at the last check, or `UNKNOWN_BYTES`.
    free_bytes: Arc<AtomicU64>,
    /// Each thread with a description of the files that it writes.
    threads: Vec<(&'static str, JoinHandle<()>)>,
}

impl DiskThreads {
    /// Starts both threads and the writer of the conflict file, in the directory of that file.
    #[allow(clippy::disallowed_methods)] // the core bounds its jobs; bounded channels both ways could deadlock
    pub(crate) fn start(conflicts: Arc<ConflictQueue>, waker: &Arc<Waker>) -> io::Result<DiskThreads> {
        let dir = &conflicts.dir;
        let metrics = &conflicts.metrics;
        let (finished, done) = channel();
        // The core must know of a full disk before its first WAL batch.
        let free_bytes = Arc::new(AtomicU64::new(free_bytes(dir).unwrap_or(UNKNOWN_BYTES)));
        let mut threads = Vec::new();
        let mut lane = |name: &str, writes, counted: bool| -> io::Result<Sender<DiskJob>> {
            let (jobs, waiting) = channel();
            let state = DiskThread {
                disk: DataDirDisk::blocking(dir),
                finished: finished.clone(),
                waker: waker.clone(),
                conflicts: conflicts.clone(),
                metrics: counted.then(|| metrics.clone()),
                // Only the bulk thread checks: no client waits for it, and querying a file system
                // may take as long as writing to it.
                free_space: (!counted).then(|| (dir.to_owned(), free_bytes.clone())),
            };
            let thread = std::thread::Builder::new().name(name.into()).spawn(move || state.work(&waiting))?;
            threads.push((writes, thread));
            Ok(jobs)
        };
        let log = Some(lane("quartet-log", "the log", true)?);
        let bulk = Some(lane("quartet-bulk", "snapshots", false)?);
        threads.push(("the conflict file", writer::start(conflicts.clone())?));
        Ok(DiskThreads { log, bulk, conflicts, done, free_bytes, threads })
    }

    /// Hands a job to its lane.
    pub(crate) fn submit(&self, job: DiskJob) {
        let lane = match job.lane {
            Lane::Log => &self.log,
            Lane::Bulk => &self.bulk,
        };
        // If the channel is closed, the thread has panicked. Its message is on stderr, and the job
        // is not durable.
        lane.as_ref()
            .expect("no jobs are submitted after close")
            .send(job)
            .expect("the disk thread of this lane has died");
    }

    /// The file system's free bytes at the last check.
    pub(crate) fn free_bytes(&self) -> Option<u64> {
        Some(self.free_bytes.load(Ordering::Relaxed)).filter(|bytes| *bytes != UNKNOWN_BYTES)
    }

    /// The result of a finished job, if there is one.
    pub(crate) fn finished(&self) -> Option<(JobId, JobResult)> {
        self.done.try_recv().ok()
    }

    /// Closes the queues. The threads exit after their remaining jobs.
    pub(crate) fn close(&mut self) {
        self.conflicts.close();
        self.log = None;
        self.bulk = None;
    }

    /// Describes the files still being written; `None` when all work has ended.
    pub(crate) fn unfinished(&self) -> Option<String> {
        let busy = self.threads.iter().filter(|(_, thread)| !thread.is_finished());
        let writes: Vec<&str> = busy.map(|(writes, _)| *writes).collect();
        (!writes.is_empty()).then(|| writes.join(" and "))
    }
}

struct DiskThread {
    disk: DataDirDisk,
    finished: Sender<(JobId, JobResult)>,
    waker: Arc<Waker>,
    conflicts: Arc<ConflictQueue>,
    metrics: Option<Arc<Metrics>>,
    /// The directory whose free space the thread checks periodically, and where it stores the
    /// result.
    free_space: Option<(PathBuf, Arc<AtomicU64>)>,
}

impl DiskThread {
    fn work(mut self, waiting: &Receiver<DiskJob>) {
        loop {
            self.check_free_space();
            let job = match waiting.recv_timeout(FREE_SPACE_POLL_INTERVAL) {
                Ok(job) => job,
                Err(RecvTimeoutError::Timeout) => continue,
                Err(RecvTimeoutError::Disconnected) => return,
            };
            match job.lane {
                Lane::Log => self.conflicts.flush_values(),
                Lane::Bulk => drop(self.conflicts.flush(Duration::MAX)),
            }
            let started = Instant::now();
            let result = storage::disk::run(&mut self.disk, &job.ops);
            if let Some(metrics) = &self.metrics
                && job.ops.iter().any(|op| matches!(op, DiskOp::Sync { .. }))
            {
                let written =
                    job.ops.iter().map(|op| if let DiskOp::Write { data, .. } = op { data.len() } else { 0 });
                metrics.log_synced(started.elapsed(), written.sum());
            }
            if self.finished.send((job.id, result)).is_err() || self.waker.wake().is_err() {
                return; // the loop is gone
            }
        }
    }

    fn check_free_space(&self) {
        if let Some((dir, free)) = &self.free_space {
            free.store(free_bytes(dir).unwrap_or(UNKNOWN_BYTES), Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use mio::Token;
    use proto::request::conflict_record::Loss;

    #[test]
    fn jobs_of_a_lane_complete_in_order() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let poll = mio::Poll::new().expect("a poll");
        let waker = Arc::new(Waker::new(poll.registry(), Token(0)).expect("a waker"));
        let conflicts = ConflictQueue::new(dir.path(), Arc::new(Metrics::new()));
        let mut lanes = DiskThreads::start(conflicts, &waker).expect("three threads");
        let write = |id: u64| DiskJob {
            id: JobId(id),
            lane: Lane::Log,
            ops: vec![
                DiskOp::Create { file: format!("f{id}") },
                DiskOp::Write { file: format!("f{id}"), offset: 0, data: Bytes::from_static(b"abc") },
                DiskOp::Sync { file: format!("f{id}") },
                DiskOp::Read { file: format!("f{id}"), offset: 1, len_bytes: 9 },
            ],
        };
        for id in 1..=3 {
            lanes.submit(write(id));
        }
        lanes.submit(DiskJob {
            id: JobId(4),
            lane: Lane::Log,
            ops: vec![DiskOp::Sync { file: "missing".into() }],
        });
        for id in 1..=4 {
            let (job, result) = lanes.done.recv().expect("a result");
            assert_eq!(job, JobId(id));
            assert_eq!(result.is_ok(), id < 4);
            if let Ok(reads) = result {
                assert_eq!(reads, [Bytes::from_static(b"bc")]);
            }
        }
        assert_eq!(lanes.unfinished().as_deref(), Some("the log and snapshots and the conflict file"));
        lanes.close();
        while lanes.unfinished().is_some() {
            std::thread::yield_now();
        }
    }

    #[test]
    fn a_job_starts_after_the_conflict_records_whose_source_it_could_remove() {
        let item = Bytes::from_static(b"item");
        for (lane, loss) in
            [(Lane::Bulk, Loss::LateExpiry(item.clone())), (Lane::Log, Loss::NotRestored(item))]
        {
            let dir = tempfile::tempdir().expect("a temporary directory");
            let poll = mio::Poll::new().expect("a poll");
            let waker = Arc::new(Waker::new(poll.registry(), Token(0)).expect("a waker"));
            let conflicts = ConflictQueue::new(dir.path(), Arc::new(Metrics::new()));
            let mut lanes = DiskThreads::start(conflicts.clone(), &waker).expect("three threads");
            conflicts.push(vec![crate::conflicts::tests::record(1, loss)]);
            let file = "conflicts-lost-0000000001.qc".to_owned();
            lanes.submit(DiskJob {
                id: JobId(1),
                lane,
                ops: vec![DiskOp::Read { file, offset: 0, len_bytes: 999 }],
            });
            let reads = lanes.done.recv().expect("a result").1.expect("the file exists");
            assert!(reads[0].ends_with(b"item"), "{lane:?}");
            lanes.close();
        }
    }
}
