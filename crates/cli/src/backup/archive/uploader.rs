//! Stores objects in their order, from a thread. While the store is unreachable, they wait in
//! files.

use super::store::{Store, staging};
use crate::backup::failed;
use console::terminal::exit::Failure;
use console::terminal::output;
use proto::hlc::Timestamp;
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::time::Duration;
use tempfile::TempDir;

/// The objects that may wait in `TMPDIR`. Each counts as at least `MIN_OBJECT_BYTES`.
pub(super) const MAX_WAITING_BYTES: u64 = 1024 * 1024 * 1024;
const MIN_OBJECT_BYTES: u64 = 64 * 1024;
/// The archiver adds an object or two after the limit is reached.
const MAX_WAITING_OBJECTS: usize = (MAX_WAITING_BYTES / MIN_OBJECT_BYTES) as usize + 8;
const RETRY_INTERVAL: Duration = Duration::from_secs(2);

/// An object that is to be stored in one chain or two.
struct Job {
    path: PathBuf,
    names: Vec<String>,
}

/// An object that waits, or that was stored.
pub(super) struct Upload {
    pub(super) names: Vec<String>,
    pub(super) restorable: Timestamp,
    bytes: u64,
}

pub(super) struct Uploader {
    spool: TempDir,
    jobs: SyncSender<Job>,
    done: Receiver<()>,
    waiting: VecDeque<Upload>,
    waiting_bytes: u64,
    count: u64,
}

impl Uploader {
    pub(super) fn start(location: &Path) -> Result<Uploader, Failure> {
        let store = Store::open(location)?;
        let (jobs, queued) = sync_channel::<Job>(MAX_WAITING_OBJECTS);
        let (finished, done) = sync_channel(MAX_WAITING_OBJECTS);
        std::thread::spawn(move || {
            for Job { path, names } in queued {
                names.iter().for_each(|name| put_until_stored(&store, name, &path));
                let _removed_with_the_directory = std::fs::remove_file(&path);
                let _archiver_may_have_ended = finished.send(());
            }
        });
        Ok(Uploader { spool: staging()?, jobs, done, waiting: VecDeque::new(), waiting_bytes: 0, count: 0 })
    }

    pub(super) fn waiting_bytes(&self) -> u64 {
        self.waiting_bytes
    }

    /// Queues an object under these names.
    pub(super) fn push(
        &mut self,
        names: Vec<String>,
        restorable: Timestamp,
        content: &[u8],
    ) -> Result<(), Failure> {
        self.count += 1;
        let path = self.spool.path().join(self.count.to_string());
        let bytes = (content.len() as u64).max(MIN_OBJECT_BYTES);
        std::fs::write(&path, content).map_err(|error| failed(&path, &error))?;
        self.jobs.send(Job { path, names: names.clone() }).expect("the thread runs as long as the uploader");
        self.waiting.push_back(Upload { names, restorable, bytes });
        self.waiting_bytes += bytes;
        Ok(())
    }

    /// The next object that was stored.
    pub(super) fn next_stored(&mut self) -> Option<Upload> {
        self.done.try_recv().ok()?;
        self.waiting.pop_front().inspect(|upload| self.waiting_bytes -= upload.bytes)
    }
}

fn put_until_stored(store: &Store, name: &str, path: &Path) {
    let mut last_why = None;
    while let Err(failure) = store.put(name, path) {
        if last_why != failure.message {
            let why = failure.message.as_deref().unwrap_or_default();
            output::eprint(format_args!("warning: cannot store entries: {why}; they wait in TMPDIR"));
        }
        last_why = failure.message;
        std::thread::sleep(RETRY_INTERVAL);
    }
    if last_why.is_some() {
        output::eprint(format_args!("the store accepts entries again"));
    }
}
