//! Moves the state that a backup needs from memory to files, when the node is at its memory limit.
//!
//! A backup keeps each shard's state as of one time, and data that changes meanwhile takes memory
//! twice. A thread therefore writes one such state after the other to a file, from which the backup
//! is then served. The files have no names, so they disappear with the backup or the process.

use crate::disk::{free_bytes, private};
use bytes::Bytes;
use group::snapshots::StoredFile;
use node::Core;
use proto::hlc::Timestamp;
use proto::ids::GroupId;
use proto::time::Mono;
use resp::support::backups::next_bytes;
use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use storage::snapshot::SnapshotWriter;

/// How often the worker checks its memory and the thread while a backup's state is in memory.
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// How long the states stay in memory after a file could not be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);
/// The resident memory beyond the limit that a node needs without a backup.
const OVERHEAD_BYTES: u64 = 48 * 1024 * 1024;
/// The free disk space that a file must leave, beyond that for the snapshot of its shard.
const RESERVED_BYTES: u64 = 512 * 1024 * 1024;
const WRITE_BYTES: usize = 1024 * 1024;

#[derive(Debug)]
struct UnnamedFile {
    file: File,
    len: u64,
}

impl UnnamedFile {
    /// Writes a whole snapshot to a new file on the file system of this path. Blocking.
    fn write(path: &Path, mut writer: SnapshotWriter) -> io::Result<UnnamedFile> {
        let mut file =
            private::file_options().read(true).write(true).create(true).truncate(true).open(path)?;
        std::fs::remove_file(path)?;
        let mut len = 0;
        while !writer.has_ended() {
            let bytes = next_bytes(&mut writer, WRITE_BYTES);
            file.write_all(&bytes)?;
            len += bytes.len() as u64;
        }
        Ok(UnnamedFile { file, len })
    }
}

impl StoredFile for UnnamedFile {
    fn read(&self, offset: u64, max_bytes: usize) -> Result<Bytes, String> {
        let mut bytes = vec![0; self.len.saturating_sub(offset).min(max_bytes as u64) as usize];
        self.file.read_exact_at(&mut bytes, offset).map_err(|error| error.to_string())?;
        Ok(bytes.into())
    }
}

/// The state that a thread is writing.
struct Job {
    group: GroupId,
    at: Timestamp,
    thread: JoinHandle<io::Result<UnnamedFile>>,
}

/// The files of one worker's shards.
pub(super) struct BackupFiles {
    data_dir: PathBuf,
    job: Option<Job>,
    next_check: Mono,
    /// Whether the latest check found a state in memory.
    is_needed: bool,
    /// The backup whose states are being moved. Once one has moved, all do.
    moving: Option<Timestamp>,
}

impl BackupFiles {
    pub(super) fn new(data_dir: PathBuf) -> BackupFiles {
        BackupFiles { data_dir, job: None, next_check: Mono::default(), is_needed: false, moving: None }
    }

    pub(super) fn next_deadline(&self) -> Option<Mono> {
        self.is_needed.then_some(self.next_check)
    }

    /// Ends a finished job, and begins the next one if memory is short.
    #[inline]
    pub(super) fn poll(&mut self, core: &mut Core, now: Mono) {
        if now < self.next_check {
            return;
        }
        self.next_check = now + CHECK_INTERVAL;
        if let Err(error) = self.advance(core) {
            tracing::warn!(
                "a backup keeps its state in memory, beyond the limit, because it cannot write a file: {error}"
            );
            self.next_check = now + RETRY_INTERVAL;
        }
    }

    fn advance(&mut self, core: &mut Core) -> io::Result<()> {
        if let Some(Job { group, at, thread }) = self.job.take_if(|job| job.thread.is_finished()) {
            let file = thread.join().map_err(|_| io::Error::other("its thread has panicked"))??;
            core.store_point_in_time(group, at, Arc::new(file));
        }
        let in_memory = core.memory_limit_bytes().zip(core.point_in_time_in_memory());
        self.is_needed = in_memory.is_some() || self.job.is_some();
        if self.job.is_some() {
            return Ok(());
        }
        let Some((limit_bytes, (group, kept))) = in_memory else { return Ok(()) };
        if self.moving != Some(kept.at)
            && crate::os::memory::resident().now_bytes <= limit_bytes + OVERHEAD_BYTES
        {
            return Ok(());
        }
        let bytes: u64 = kept.content.slots.iter().map(|(_, slot)| slot.bytes()).sum();
        if free_bytes(&self.data_dir).is_some_and(|free| free < 2 * bytes + RESERVED_BYTES) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        if self.moving.replace(kept.at) != Some(kept.at) {
            tracing::info!(
                "moving the state of a backup to temporary files, to stay within the memory limit"
            );
        }
        let content = kept.content.clone();
        let writer = SnapshotWriter::new(group, kept.point.clone(), content.slots, content.tables);
        let path = self.data_dir.join(format!("backup-{group}.tmp"));
        let builder = std::thread::Builder::new().name("quartet-backup".to_owned());
        self.job = Some(Job {
            group,
            at: kept.at,
            thread: builder.spawn(move || UnnamedFile::write(&path, writer))?,
        });
        Ok(())
    }
}
