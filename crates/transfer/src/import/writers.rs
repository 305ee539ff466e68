//! Distributes the keys of an import over threads, which write them in parallel.
//!
//! All jobs of a key go through one `lane`, in order. The keys of a shard share a lane, so that
//! they can share a batch. When the lanes are full, the reader blocks.

use super::keys::{Job, Key};
use super::lane::Lane;
use super::report::Report;
use crate::limits::{MAX_IMPORT_LANE_JOBS, MAX_IMPORT_WAITING_BYTES};
use crate::parts::Content;
use console::connect::parse_status;
use console::terminal::exit::{Exit, Failure};
use proto::values::slots::slot_of;
use quartet_client::blocking::Client;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// The requests in flight. More are needed if the shards are unknown, because a batch then has the
/// keys of only one slot.
const LANES: usize = 8;
const LANES_WITHOUT_SHARDS: usize = 32;
/// How long a lane that has caught up waits for further keys to join its batches.
const BATCH_DELAY: Duration = Duration::from_millis(10);

/// The lanes.
pub(super) struct Writers {
    /// The first slot of each shard; empty if the user may not read the status.
    first_slots: Vec<u16>,
    lanes: Vec<SyncSender<Queued>>,
    threads: Vec<JoinHandle<Report>>,
    shared: Arc<Shared>,
}

struct Queued {
    key: Key,
    job: Job,
    /// Keys of one database with the same number are in one shard.
    group: usize,
    bytes: usize,
}

#[derive(Default)]
struct Shared {
    waiting: Mutex<Waiting>,
    fewer: Condvar,
}

#[derive(Default)]
struct Waiting {
    bytes: usize,
    /// Why nothing more is written.
    end: Option<Failure>,
    has_ended: bool,
}

impl Shared {
    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Writers {
    pub(super) fn start(client: &Client, keeps_existing: bool) -> Writers {
        let status = client.execute(&["QUARTET", "STATUS"]).ok().and_then(|it| parse_status(&it).ok());
        let first_slots: Vec<u16> =
            status.iter().flat_map(|status| &status.shards).map(|shard| shard.first_slot).collect();
        let shared = Arc::new(Shared::default());
        let start = |_| {
            let (sender, jobs) = sync_channel(MAX_IMPORT_LANE_JOBS);
            let lane = Lane::new(client.clone(), keeps_existing);
            let shared = shared.clone();
            (sender, std::thread::spawn(move || run(lane, &jobs, &shared)))
        };
        let count = if first_slots.is_empty() { LANES_WITHOUT_SHARDS } else { LANES };
        let (lanes, threads) = (0..count).map(start).unzip();
        Writers { first_slots, lanes, threads, shared }
    }

    /// Queues a job, and blocks while too much data is in flight. An error aborts the import: an
    /// earlier key could not be written, and later ones would fail too.
    pub(super) fn send(&self, key: &Key, job: Job) -> Result<(), Failure> {
        let bytes = key.name.len()
            + match &job {
                Job::Whole(contents) => contents.iter().map(Content::weight_bytes).sum(),
                Job::Part(content) => content.weight_bytes(),
                Job::Commit | Job::Abandon => 0,
            };
        let mut waiting = self.shared.waiting();
        while !waiting.has_ended && waiting.bytes > 0 && waiting.bytes + bytes > MAX_IMPORT_WAITING_BYTES {
            waiting = self.shared.fewer.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
        if waiting.has_ended {
            return Err(ended(&mut waiting));
        }
        waiting.bytes += bytes;
        drop(waiting);

        let slot = slot_of(&key.name).0;
        let spread = if self.first_slots.is_empty() {
            usize::from(slot)
        } else {
            self.first_slots.partition_point(|first| *first <= slot)
        };
        // Each other database is in one shard.
        let group = if key.database == 0 { spread } else { 0 };
        let queued = Queued { key: key.clone(), job, group, bytes };
        self.lanes[spread % self.lanes.len()].send(queued).expect("a lane ends after its sender");
        Ok(())
    }

    /// Waits until everything is written.
    pub(super) fn end(self) -> (Report, Result<(), Failure>) {
        drop(self.lanes);
        let mut report = Report::default();
        for thread in self.threads {
            report.join(thread.join().expect("a lane panicked"));
        }
        let mut waiting = self.shared.waiting();
        let end = if waiting.has_ended { Err(ended(&mut waiting)) } else { Ok(()) };
        drop(waiting);
        (report, end)
    }
}

/// Returns the error that aborted the import. Only the first caller gets its message.
fn ended(waiting: &mut Waiting) -> Failure {
    waiting.end.take().unwrap_or(Failure { exit: Exit::Unreachable, message: None })
}

/// The thread of a lane. Each round writes the jobs that have been queued meanwhile.
fn run(mut lane: Lane, jobs: &Receiver<Queued>, shared: &Shared) -> Report {
    let mut is_behind = false;
    while let Ok(first) = jobs.recv() {
        if !is_behind {
            std::thread::sleep(BATCH_DELAY);
        }
        let round: Vec<Queued> =
            [first].into_iter().chain(jobs.try_iter()).take(MAX_IMPORT_LANE_JOBS).collect();
        is_behind = round.len() == MAX_IMPORT_LANE_JOBS;
        let bytes: usize = round.iter().map(|queued| queued.bytes).sum();
        let mut written = Ok(());
        for Queued { key, job, group, .. } in round {
            if written.is_ok() && !shared.waiting().has_ended {
                written = lane.take(key, job, group);
            }
        }
        if written.is_ok() && !shared.waiting().has_ended {
            written = lane.flush();
        }

        let mut waiting = shared.waiting();
        waiting.bytes -= bytes;
        if let Err(error) = written
            && !std::mem::replace(&mut waiting.has_ended, true)
        {
            let Failure { exit, message } = error.into();
            let next = "the keys already written are whole and remain; run the same import again";
            waiting.end = Some(Failure { exit, message: message.map(|why| format!("{why}; {next}")) });
        }
        shared.fewer.notify_all();
    }
    lane.end()
}
