//! Stores objects in their order, in the background. While the store fails, they wait in the spool.

use super::host::{Host, Task};
use super::spool::{Spool, Spooled};
use crate::backup::fault::Fault;
use crate::backup::store::Store;
use proto::hlc::Timestamp;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// The archiver ends its chains when more than this waits. Each object counts as at least
/// `MIN_OBJECT_BYTES`, which bounds their number.
pub(super) const MAX_WAITING_BYTES: u64 = 1024 * 1024 * 1024;
const MIN_OBJECT_BYTES: u64 = 64 * 1024;
/// One task stores objects until it has this much.
const TASK_BYTES: u64 = 4 * 1024 * 1024;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);
/// A task is late after this time. The client of a bucket retries for minutes before it fails.
const LATE_AFTER: Duration = Duration::from_secs(30);

/// A file that waits, or that was stored.
#[derive(Clone)]
pub(super) struct Upload {
    pub(super) dir: String,
    file: String,
    pub(super) restorable: Timestamp,
    content: Spooled,
}

impl Upload {
    fn weight_bytes(&self) -> u64 {
        self.content.bytes().max(MIN_OBJECT_BYTES)
    }
}

/// What one task has done.
pub(super) struct Attempt {
    pub(super) stored: Vec<Upload>,
    /// Why it has stored no more.
    pub(super) fault: Option<Fault>,
}

pub(super) struct Uploader {
    store: Arc<dyn Store>,
    spool: Spool,
    waiting: VecDeque<Upload>,
    waiting_bytes: u64,
    /// It returns how many it has stored, and why no more.
    task: Task<(usize, Option<Fault>)>,
    /// How many of the waiting files the task has, and since when.
    taken: (usize, Duration),
    next_attempt: Duration,
}

impl Uploader {
    pub(super) fn new(store: Arc<dyn Store>) -> Result<Uploader, Fault> {
        Ok(Uploader {
            store,
            spool: Spool::new()?,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            task: Task::idle(),
            taken: (0, Duration::ZERO),
            next_attempt: Duration::ZERO,
        })
    }

    pub(super) fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes
    }

    pub(super) fn is_late(&self, now: Duration) -> bool {
        self.task.is_running() && now > self.taken.1 + LATE_AFTER
    }

    /// Writes the content of a file to the spool.
    pub(super) fn spool(&mut self, content: &[u8]) -> Result<Spooled, Fault> {
        self.spool.add(content)
    }

    /// Queues a file.
    pub(super) fn push(&mut self, dir: String, file: String, restorable: Timestamp, content: &Spooled) {
        let upload = Upload { dir, file, restorable, content: content.clone() };
        self.waiting_bytes += upload.weight_bytes();
        self.waiting.push_back(upload);
    }

    /// Whether a file of this directory has yet to be stored.
    pub(super) fn has_files_of(&self, dir: &str) -> bool {
        self.waiting.iter().any(|upload| upload.dir == dir)
    }

    /// Drops the files of a directory, except those that are being stored.
    pub(super) fn discard(&mut self, dir: &str) {
        let mut rest = self.waiting.split_off(self.taken.0);
        rest.retain(|upload| upload.dir != dir);
        self.waiting.append(&mut rest);
        self.waiting_bytes = self.waiting.iter().map(Upload::weight_bytes).sum();
    }

    /// The result of the task, once it has ended.
    pub(super) fn result(&mut self, now: Duration) -> Option<Attempt> {
        let (count, fault) = self.task.result()?.unwrap_or_else(|fault| (0, Some(fault)));
        let stored: Vec<Upload> = self.waiting.drain(..count).collect();
        self.waiting_bytes -= stored.iter().map(Upload::weight_bytes).sum::<u64>();
        self.taken.0 = 0;
        self.next_attempt = if fault.is_some() { now + RETRY_INTERVAL } else { now };
        Some(Attempt { stored, fault })
    }

    pub(super) fn start_if_due(&mut self, host: &dyn Host) {
        if self.task.is_running() || self.waiting.is_empty() || host.now() < self.next_attempt {
            return;
        }
        let mut bytes = 0;
        let has_room = |upload: &&Upload| {
            let before = bytes;
            bytes += upload.weight_bytes();
            before < TASK_BYTES
        };
        let uploads: Vec<Upload> = self.waiting.iter().take_while(has_room).cloned().collect();
        self.taken = (uploads.len(), host.now());
        let store = self.store.clone();
        self.task = Task::start(host, move || {
            let put = |it: &Upload| store.put(&format!("{}{}", it.dir, it.file), &it.content.read()?);
            let failed =
                uploads.iter().enumerate().find_map(|(at, upload)| Some((at, Some(put(upload).err()?))));
            Ok(failed.unwrap_or((uploads.len(), None)))
        });
    }
}
