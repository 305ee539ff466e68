//! Writes the RDB file of the whole cluster on a thread, for `SYNC`.
//!
//! The thread reads the shards as `quartet backup` does, by relayed commands. Its files are in the
//! data directory and have no names, so they disappear with the job or the process.

use super::exported_keys::Selection;
use super::member::Link;
use super::rdb_export::{ExportError, RdbExport};
use super::source::{Source, SourceError};
use crate::disk::free_bytes;
use crate::limits::MAX_RDB_TRANSFERS;
use bytes::Bytes;
use observe::metrics::Metrics;
use proto::ids::NodeId;
use proto::values::reply::Reply;
use rdb::BackLength;
use rdb::file::{FileVersion, Server};
use resp::RdbFile;
use std::fs::File;
use std::io::{self, Read, Seek, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;

/// The disk space that a file leaves to the node.
const RESERVED_BYTES: u64 = 1024 * 1024 * 1024;

/// Runs a command on a member, and blocks until its reply. `None` if this node is stopping.
pub(crate) type Relay = Box<dyn Fn(NodeId, Vec<Bytes>) -> Option<Reply> + Send + Sync>;

/// What the jobs of one node share.
pub(crate) struct RdbJobs {
    data_dir: PathBuf,
    relay: Relay,
    metrics: Arc<Metrics>,
}

impl std::fmt::Debug for RdbJobs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RdbJobs").finish_non_exhaustive()
    }
}

/// One of the node's `MAX_RDB_TRANSFERS`. The job and its thread share it.
#[derive(Debug)]
struct Permit(Arc<RdbJobs>);

impl Drop for Permit {
    fn drop(&mut self) {
        self.0.metrics.rdb_transfers.dec();
    }
}

/// A file that is being written or sent. Dropping it stops the thread.
#[derive(Debug)]
pub(crate) struct RdbJob {
    thread: Option<JoinHandle<Result<File, String>>>,
    /// Once it is written.
    file: Option<File>,
    _permit: Arc<Permit>,
}

impl RdbFile for RdbJob {
    fn poll_length(&mut self) -> io::Result<Option<u64>> {
        let Some(thread) = self.thread.take_if(|thread| thread.is_finished()) else { return Ok(None) };
        let written = thread.join().unwrap_or_else(|_| Err("its thread has panicked".to_owned()));
        let file = self.file.insert(written.map_err(io::Error::other)?);
        file.rewind()?;
        Ok(Some(file.metadata()?.len()))
    }
}

impl Read for RdbJob {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.as_mut().ok_or(io::ErrorKind::WouldBlock)?.read(buffer)
    }
}

impl RdbJobs {
    pub(crate) fn new(data_dir: PathBuf, relay: Relay, metrics: Arc<Metrics>) -> Arc<RdbJobs> {
        Arc::new(RdbJobs { data_dir, relay, metrics })
    }

    /// Begins a file with the data of these members, or returns the error for the client.
    pub(crate) fn start(
        self: &Arc<Self>,
        members: Vec<NodeId>,
        selection: Selection,
    ) -> Result<RdbJob, Reply> {
        let earlier = self.metrics.rdb_transfers.inc();
        let permit = Arc::new(Permit(self.clone()));
        if earlier >= MAX_RDB_TRANSFERS as i64 {
            return Err(Reply::error(format!(
                "TRYAGAIN this node is already sending {MAX_RDB_TRANSFERS} RDB files"
            )));
        }
        let builder = std::thread::Builder::new().name("quartet-rdb".to_owned());
        let shared = permit.clone();
        match builder.spawn(move || write(&shared, &members, &selection)) {
            Ok(thread) => Ok(RdbJob { thread: Some(thread), file: None, _permit: permit }),
            Err(error) => Err(Reply::error(format!("TRYAGAIN cannot start a thread: {error}"))),
        }
    }
}

/// The client cannot name its server, so the file gets the oldest version that holds the data.
fn write(permit: &Arc<Permit>, members: &[NodeId], selection: &Selection) -> Result<File, String> {
    let link = |node: NodeId| -> Box<dyn Link> { Box::new(Relayed { jobs: permit.0.clone(), node }) };
    let links = members.iter().map(|node| [link(*node), link(*node)]).collect();
    let text = |(SourceError::Unreachable(why) | SourceError::Rejected(why))| why;
    let mut source = Source::begin(String::new(), links).map_err(text)?;
    let dir = &permit.0.data_dir;
    let mut server = Server::default();
    loop {
        let file = tempfile::tempfile_in(dir).map_err(|error| error.to_string())?;
        match RdbExport::new(Guarded { file: &file, permit }, server, selection.clone()).of_cluster(
            &mut source,
            dir,
            |_| {},
        ) {
            Ok(_) => return Ok(file),
            Err(ExportError::FieldExpiry(_)) => server.version = FileVersion::Redis74,
            Err(ExportError::AmbiguousLength(_, bytes)) => {
                tracing::warn!(
                    "the RDB file for SYNC has a stream element of {bytes} bytes, which Redis 8.8.0 to 8.8.4 and 8.10.0 to 8.10.3, and Valkey 8.0.8 and 9.1.0 to 9.1.2, cannot read in this encoding; for those servers, use `quartet export --rdb --for SERVER`"
                );
                server.back_length = Some(BackLength::Long);
            }
            Err(ExportError::Io(error)) => return Err(text(error)),
            Err(ExportError::Numbered(_)) => unreachable!("no slots are selected"),
        }
    }
}

/// A file that fails when its client has gone, or before it fills the node's disk.
struct Guarded<'a> {
    file: &'a File,
    permit: &'a Arc<Permit>,
}

impl Write for Guarded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if Arc::strong_count(self.permit) == 1 {
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        if free_bytes(&self.permit.0.data_dir).is_some_and(|free| free < RESERVED_BYTES) {
            return Err(io::Error::other("the node's disk has too little space; use `quartet export --rdb`"));
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

struct Relayed {
    jobs: Arc<RdbJobs>,
    node: NodeId,
}

impl Link for Relayed {
    fn node(&self) -> u64 {
        self.node.0
    }

    fn send(&mut self, words: &[&[u8]]) -> Result<Reply, String> {
        match (self.jobs.relay)(self.node, words.iter().map(|word| Bytes::copy_from_slice(word)).collect()) {
            None => Err("this node is stopping".to_owned()),
            Some(Reply::Error(text)) if text.starts_with("UNREACHABLE ") => Err(text),
            Some(reply) => Ok(reply),
        }
    }
}
