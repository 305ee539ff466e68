//! The choice between the ring and the log thread. Where the system refuses the ring, these tests
//! expect every batch on the thread.

use super::*;
use crate::conflicts::ConflictQueue;
use crate::disk::threads::DiskThreads;
use mio::{Events, Poll, Waker};
use observe::metrics::Metrics;
use proto::conflict_record::Loss;
use storage::disk::{JobId, Lane};

const RING: Token = Token(1);

struct Wal {
    lanes: DiskThreads,
    poll: Poll,
    conflicts: Arc<ConflictQueue>,
    has_ring: bool,
    dir: tempfile::TempDir,
}

fn batch(file: &str, offset: usize, data: &[u8]) -> DiskJob {
    let write = DiskOp::Write { file: file.into(), offset: offset as u64, data: data.to_vec().into() };
    DiskJob { id: JobId(1), lane: Lane::Log, ops: vec![write, DiskOp::Sync { file: file.into() }] }
}

impl Wal {
    /// Has the segments `a` and `b`, and has written to `a`.
    fn new() -> Wal {
        Wal::within(tempfile::tempdir().expect("a directory"))
    }

    fn within(dir: tempfile::TempDir) -> Wal {
        let poll = Poll::new().expect("a poll");
        for name in ["a", "b", "probe"] {
            std::fs::write(dir.path().join(name), vec![0; 2 * MAX_BATCH_BYTES]).expect("written");
        }
        let has_ring = Ring::new(poll.registry(), RING).is_ok()
            && SegmentOpener::default().open(dir.path(), "probe").is_ok();
        let waker = Arc::new(Waker::new(poll.registry(), Token(0)).expect("a waker"));
        let conflicts = ConflictQueue::new(dir.path(), Arc::new(Metrics::new()));
        let lanes = DiskThreads::start(conflicts.clone(), &waker, poll.registry(), RING).expect("threads");
        let mut wal = Wal { lanes, poll, conflicts, has_ring, dir };
        assert!(!wal.write("a", 0, &[1; 4096]), "the file may have unsynced writes");
        wal
    }

    fn metric(&self, name: &str) -> usize {
        let text = self.conflicts.metrics.text();
        text.lines().find_map(|line| line.strip_prefix(name)?.trim().parse().ok()).expect("a metric")
    }

    /// One turn of the event loop. Returns whether an event woke it, and whether a job has ended.
    fn turn(&mut self, at_most: Duration) -> (bool, bool) {
        let mut events = Events::with_capacity(4);
        let is_woken = self.poll.poll(&mut events, Some(at_most)).is_err() || !events.is_empty();
        if events.iter().any(|event| event.token() == RING) {
            self.lanes.ring_ready();
        }
        let result = self.lanes.finished().map(|(_, result)| assert_eq!(result, Ok(Vec::new())));
        (is_woken, result.is_some())
    }

    /// Runs a job to its end, and sleeps between events.
    fn run(&mut self, job: DiskJob) {
        self.lanes.submit(job);
        self.lanes.flush();
        loop {
            let (is_woken, has_ended) = self.turn(Duration::from_secs(60));
            assert!(is_woken, "nothing woke the loop");
            if has_ended {
                return;
            }
        }
    }

    /// Writes a batch and reads it back. Returns whether it went through the ring.
    fn write(&mut self, file: &str, offset: usize, data: &[u8]) -> bool {
        let names = ["quartet_log_ring_batches_total", "quartet_log_written_bytes_total"];
        let before = names.map(|name| self.metric(name));
        self.run(batch(file, offset, data));
        assert!(std::fs::read(self.dir.path().join(file)).expect("read")[offset..].starts_with(data));
        assert_eq!(self.metric(names[1]), before[1] + data.len());
        self.metric(names[0]) > before[0]
    }

    fn is_locked(&self, file: &str) -> bool {
        std::fs::File::open(self.dir.path().join(file)).expect("it exists").try_lock_shared().is_err()
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.lanes.close();
    }
}

#[test]
fn only_small_batches_use_the_ring() {
    let mut wal = Wal::new();
    assert_eq!(wal.write("a", 4096, &[2; MAX_BATCH_BYTES]), wal.has_ring);
    assert!(!wal.write("a", 4096, &[3; MAX_BATCH_BYTES + 4096]));
    assert_eq!(wal.write("a", 4096, &[4; 4096]), wal.has_ring);
    assert_eq!(wal.write("a", 8192, &[5; 4096]), wal.has_ring);
}

/// On tmpfs, a kernel thread does each write. It can leave work in the ring after the result.
#[test]
fn every_write_wakes_the_loop() {
    let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
    let mut wal = Wal::within(dir.expect("a directory"));
    for _ in 0..20_000 {
        wal.run(batch("a", 4096, &[2; 4096]));
        (0..3).for_each(|_| assert!(!wal.turn(Duration::ZERO).1));
    }
}

#[test]
fn an_overdue_write_is_collected_without_an_event() {
    let mut wal = Wal::new();
    wal.lanes.submit(batch("a", 4096, &[2; 4096]));
    wal.lanes.flush();
    let begun = Instant::now();
    while wal.lanes.finished().is_none() {
        assert!(begun.elapsed() < Duration::from_secs(60), "the result was never collected");
        std::thread::yield_now();
    }
}

#[test]
fn only_the_last_segment_stays_open_and_locked() {
    let mut wal = Wal::new();
    assert_eq!(wal.write("a", 4096, &[2; 4096]), wal.has_ring);
    assert_eq!((wal.is_locked("a"), wal.is_locked("b")), (wal.has_ring, false));
    assert!(!wal.write("b", 0, &[3; 4096]));
    assert_eq!((wal.is_locked("a"), wal.is_locked("b")), (false, wal.has_ring));
    assert_eq!(wal.write("b", 4096, &[4; 4096]), wal.has_ring);
}

#[test]
fn a_batch_waits_on_the_thread_for_conflict_records() {
    let mut wal = Wal::new();
    wal.conflicts.push(vec![crate::conflicts::tests::record(1, Loss::NotRestored("item".into()))]);
    assert!(!wal.write("a", 4096, &[2; 4096]));
    assert_eq!(wal.write("a", 8192, &[3; 4096]), wal.has_ring);
}

#[test]
fn the_thread_takes_over_after_a_refused_write() {
    let mut wal = Wal::new();
    // Some file systems, such as tmpfs, accept any alignment.
    let is_accepted = wal.write("a", 4097, b"unaligned");
    assert_eq!(wal.write("a", 8192, &[2; 4096]), is_accepted);
}

#[test]
fn a_segment_that_cannot_be_locked_is_written_on_the_thread() {
    let mut wal = Wal::new();
    let other = std::fs::File::open(wal.dir.path().join("b")).expect("it exists");
    other.lock_shared().expect("locked");
    assert!(!wal.write("b", 0, &[2; 4096]) && !wal.write("b", 4096, &[3; 4096]));
}

#[test]
fn a_shutdown_waits_for_the_last_batch() {
    let mut wal = Wal::new();
    wal.lanes.submit(batch("a", 0, &[2; 4096]));
    wal.lanes.close();
    while wal.lanes.unfinished().is_some() {
        std::thread::yield_now();
    }
    assert!(std::fs::read(wal.dir.path().join("a")).expect("read").starts_with(&[2; 4096]));
}

#[test]
fn a_short_write_is_not_durable_and_an_error_is_a_failed_fsync() {
    let of = |written| outcome(&batch("a", 4096, &[1; 8192]), written, Duration::ZERO);
    assert!(matches!(of(Ok(4096)), RingOutcome::Short));
    for (errno, full) in [(Errno::IO, false), (Errno::NOSPC, true)] {
        let RingOutcome::Failed(error) = of(Err(errno.into())) else { panic!("{errno} is retried") };
        assert_eq!((error.place.as_str(), error.sync, error.full), ("a at 4096", true, full));
    }
}

#[test]
fn old_kernels_are_refused() {
    assert!(["5.15.0-91-generic", "6.8.0", ""].iter().all(|release| check_kernel(release).is_err()));
    assert!(["6.12", "6.12.9+deb13", "7.0-rc1"].iter().all(|release| check_kernel(release).is_ok()));
}
