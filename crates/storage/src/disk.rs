//! The interface to the files of a data directory: blocking calls, and jobs composed of them.
//!
//! During startup, a node calls [`Disk`] directly, because recovery is sequential anyway.
//! Afterwards the core never blocks and emits [`DiskJob`]s instead. The driver executes each with
//! [`run`] on a disk thread (the simulator does so at a later virtual time) and passes the result
//! back as an input. The jobs of one lane run sequentially, and the two lanes are independent.
//!
//! Invariants: a job stops at its first failed operation. If a `Sync` fails or may have failed, the
//! driver stops the node and never retries it (`docs/operations/troubleshooting.md`, *Disk
//! failures*). File names are plain names within the directory, never paths.

#![allow(missing_docs)] // the fields of the operations are self-explanatory

use bytes::Bytes;
use std::fmt;

/// The number of a job, unique within one start of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobId(pub u64);

/// The queue of a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Lane {
    /// Log batches. Clients wait for these.
    Log,
    /// Snapshots and new log segments. No client waits for these.
    Bulk,
}

/// One operation on the data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskOp {
    /// Creates a file of `len_bytes` zeros that is not sparse. Replaces any file with that name.
    CreateZeroed { file: String, len_bytes: u64 },
    /// Creates an empty file. It replaces a file of that name.
    Create { file: String },
    /// Writes at an offset. The file grows if necessary.
    Write { file: String, offset: u64, data: Bytes },
    /// Reads at most `len_bytes`, and fewer at the end of the file.
    Read { file: String, offset: u64, len_bytes: u64 },
    /// Makes the file's content durable (`fdatasync`; `F_FULLFSYNC` on macOS).
    Sync { file: String },
    /// Renames a file within the directory, replacing the target, and makes the rename durable.
    Rename { from: String, to: String },
    /// Removes a file; a missing file is not an error. The removal is not durable before `SyncDir`.
    Remove { file: String },
    /// Makes creations, renames and removals durable.
    SyncDir,
}

/// Operations that run in order and have one result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskJob {
    /// Identifies the job's result.
    pub id: JobId,
    /// The queue of the job.
    pub lane: Lane,
    /// The operations, in order.
    pub ops: Vec<DiskOp>,
}

/// A failed disk operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskError {
    /// The file, and the offset if there is one.
    pub place: String,
    /// The error of the operating system.
    pub message: String,
    /// The disk is full (ENOSPC, EDQUOT).
    pub full: bool,
    /// The failed operation was an fsync, so the content of the file is now unknown.
    pub sync: bool,
}

impl fmt::Display for DiskError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.message)
    }
}

impl std::error::Error for DiskError {}

/// The result of a job: the bytes of its reads, in order.
pub type JobResult = Result<Vec<Bytes>, DiskError>;

/// One data directory. Every call blocks until it completes. `sync`, `rename` and `sync_dir`
/// block until the change is durable.
pub trait Disk {
    /// The names of all files, sorted.
    fn list(&mut self) -> Result<Vec<String>, DiskError>;
    /// The length of a file in bytes; `None` if there is none.
    fn len_bytes(&mut self, file: &str) -> Result<Option<u64>, DiskError>;
    /// Reads at most `len_bytes` from `offset`, and fewer at the end of the file.
    fn read(&mut self, file: &str, offset: u64, len_bytes: u64) -> Result<Bytes, DiskError>;
    /// See [`DiskOp::CreateZeroed`] and [`DiskOp::Create`] (`len_bytes` 0).
    fn create(&mut self, file: &str, len_bytes: u64) -> Result<(), DiskError>;
    /// See [`DiskOp::Write`].
    fn write(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError>;
    /// Writes and fsyncs a file. An implementation may combine both in one system call.
    fn write_durably(&mut self, file: &str, offset: u64, data: &[u8]) -> Result<(), DiskError> {
        self.write(file, offset, data)?;
        self.sync(file)
    }
    /// See [`DiskOp::Sync`].
    fn sync(&mut self, file: &str) -> Result<(), DiskError>;
    /// See [`DiskOp::Rename`].
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// See [`DiskOp::Remove`].
    fn remove(&mut self, file: &str) -> Result<(), DiskError>;
    /// See [`DiskOp::SyncDir`].
    fn sync_dir(&mut self) -> Result<(), DiskError>;
}

/// Runs the operations of a job in order, up to the first that fails.
pub fn run(disk: &mut dyn Disk, ops: &[DiskOp]) -> JobResult {
    let mut reads = Vec::new();
    let mut ops = ops.iter().peekable();
    while let Some(op) = ops.next() {
        match op {
            DiskOp::Write { file, offset, data }
                if ops
                    .next_if(|next| matches!(next, DiskOp::Sync { file: synced } if synced == file))
                    .is_some() =>
            {
                disk.write_durably(file, *offset, data)?;
            }
            DiskOp::CreateZeroed { file, len_bytes } => disk.create(file, *len_bytes)?,
            DiskOp::Create { file } => disk.create(file, 0)?,
            DiskOp::Write { file, offset, data } => disk.write(file, *offset, data)?,
            DiskOp::Read { file, offset, len_bytes } => reads.push(disk.read(file, *offset, *len_bytes)?),
            DiskOp::Sync { file } => disk.sync(file)?,
            DiskOp::Rename { from, to } => disk.rename(from, to)?,
            DiskOp::Remove { file } => disk.remove(file)?,
            DiskOp::SyncDir => disk.sync_dir()?,
        }
    }
    Ok(reads)
}
