//! What a frontend needs from the process that it runs in.
//!
//! No ordinary data command calls the host: its time is an argument, as in the core.

use crate::NodeFigures;
use crate::security::{Record, Security};
use bytes::Bytes;
use proto::ids::NodeId;
use proto::time::Mono;
use proto::values::reply::Reply;
use scripts::CpuClock;
use std::fmt::Debug;
use std::io::{self, Read};
use std::time::Duration;

/// The operating system and the driver of one node. The defaults describe a process that measures
/// nothing and has no files.
pub trait Host: Debug + Send + Sync {
    /// A monotonic clock, for the delays of logins and the duration of `DEBUG`.
    fn mono(&self) -> Mono;

    /// Microseconds since the Unix epoch, for the commands that show the time.
    fn wall_us(&self) -> u64;

    /// Fills a buffer with random bytes, for passwords, keys and IDs.
    fn fill_random(&self, bytes: &mut [u8]);

    /// Stalls the calling worker, for `DEBUG SLEEP`.
    fn sleep(&self, span: Duration);

    /// The clock that limits the CPU time of scripts.
    fn cpu_clock(&self) -> CpuClock {
        None
    }

    /// The name of the operating system, and the process ID.
    fn process(&self) -> (&'static str, u32) {
        ("none", 0)
    }

    /// The CPU time of the process in user mode and in kernel mode, in seconds.
    fn cpu_s(&self) -> (f64, f64) {
        (0.0, 0.0)
    }

    /// The memory that the node's limit counts, as of up to a second ago.
    fn sampled_data_bytes(&self) -> u64 {
        0
    }

    /// The highest of those samples and of the sizes that were passed here.
    fn peak_data_bytes(&self, now_bytes: u64) -> u64 {
        now_bytes
    }

    /// The memory of the process.
    fn resident(&self) -> Resident {
        Resident::default()
    }

    /// The memory of the machine.
    fn total_memory_bytes(&self) -> u64 {
        0
    }

    /// Appends a record to the audit log, without blocking.
    fn audit(&self, _record: Record) {}

    /// The JSON of `QUARTET STATUS`: the status of the cores, and whatever the driver adds.
    fn status(&self, figures: &NodeFigures, _security: &Security) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&figures.status)
    }

    /// Validates the arguments of `QUARTET FAULT`, or returns the error for the client.
    fn check_fault(&self, _words: &[Bytes]) -> Result<(), Reply> {
        Err(Reply::error("ERR this node cannot inject faults"))
    }

    /// Begins to write the file for `SYNC`, or returns the error for the client.
    fn start_rdb_file(&self, _content: RdbContent) -> Result<Box<dyn RdbFile>, Reply> {
        Err(Reply::error("ERR this node cannot write RDB files"))
    }
}

impl dyn Host + '_ {
    pub(crate) fn random<const N: usize>(&self) -> [u8; N] {
        let mut bytes = [0; N];
        self.fill_random(&mut bytes);
        bytes
    }

    pub(crate) fn wall_ms(&self) -> u64 {
        self.wall_us() / 1_000
    }
}

/// Resident memory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Resident {
    /// At this moment, in bytes.
    pub now_bytes: u64,
    /// The most since the process started, in bytes.
    pub peak_bytes: u64,
}

/// What an RDB file is to contain.
#[derive(Debug)]
pub struct RdbContent {
    /// The nodes to read from.
    pub members: Vec<NodeId>,
    /// Whether it has the keys.
    pub has_keys: bool,
    /// Whether it has the function libraries.
    pub has_libraries: bool,
}

/// An RDB file that is written in the background. Dropping it cancels that.
pub trait RdbFile: Read + Debug + Send {
    /// Returns its length once, when it is complete. Then it can be read.
    fn poll_length(&mut self) -> io::Result<Option<u64>>;
}
