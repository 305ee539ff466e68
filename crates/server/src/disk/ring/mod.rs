//! Writes small WAL batches from the event loop through io_uring, which saves waking the log
//! thread and being woken by it (`docs/internals/storage.md`, *io_uring*).
//!
//! Invariants:
//!
//! * At most one write is in flight, and only while the log thread has no job.
//! * The ring writes only to the segment that the thread has just fsynced and opened (`segment`),
//!   because a write makes nothing durable but its own bytes.
//! * A failed write is never retried. The thread repeats one that was short, interrupted or
//!   refused.

mod segment;
#[cfg(test)]
mod tests;

pub(super) use segment::{Segment, SegmentOpener};

use crate::disk::failed;
use crate::disk::threads::RingOutcome;
use bytes::Bytes;
use compio_buf::{BufResult, IntoInner, IoBuf, Slice};
use compio_driver::op::{OpCodeFlag, WriteAt};
use compio_driver::{Key, Proactor, PushEntry};
use mio::unix::SourceFd;
use mio::{Interest, Registry, Token};
use rustix::event::{EventfdFlags, eventfd};
use rustix::io::Errno;
use std::io::{self, ErrorKind};
use std::os::fd::{AsRawFd, OwnedFd};
use std::sync::Arc;
use std::time::{Duration, Instant};
use storage::disk::{DiskJob, DiskOp};

/// The event loop copies each batch into an aligned buffer, so larger ones go to the thread.
const MAX_BATCH_BYTES: usize = 128 * 1024;
/// The WAL's block size. A file system that needs more refuses the write.
const ALIGNMENT_BYTES: usize = 4096;
/// After this long, every turn looks for the result, so that a lost signal cannot stop the WAL.
const OVERDUE: Duration = Duration::from_millis(10);
/// In older kernels, a submission may block while the file system is frozen.
const MIN_KERNEL: [u32; 2] = [6, 12];

type Write = WriteAt<Slice<Vec<u8>>, Arc<Segment>>;

/// An io_uring instance. It belongs to the thread that created it.
pub(super) struct Ring {
    proactor: Proactor,
    /// Signalled when the write may have completed.
    event: OwnedFd,
    buffer: Vec<u8>,
    flight: Option<Flight>,
    is_unsubmitted: bool,
    is_ready: bool,
}

struct Flight {
    job: DiskJob,
    begun: Instant,
    key: Key<Write>,
}

impl Ring {
    /// Fails if the system does not provide or permit everything that the ring needs.
    pub(super) fn new(registry: &Registry, token: Token) -> io::Result<Ring> {
        check_kernel(&rustix::system::uname().release().to_string_lossy())?;
        let event = eventfd(0, EventfdFlags::NONBLOCK | EventfdFlags::CLOEXEC)?;
        let mut builder = Proactor::builder();
        builder.capacity(4).single_issuer(true).register_eventfd(event.as_raw_fd());
        // The kernel signals deferred work only if no other is waiting, and a finished write can
        // leave some behind. With the flag, the next submission runs that first.
        builder.defer_taskrun(true).taskrun_flag(true);
        // The check for the opcode hides the system's error, so the first attempt omits it.
        drop(builder.build()?);
        let mut proactor = builder.detect_opcode_support(OpCodeFlag::Write).build()?;
        // A seccomp filter may permit creating a ring, but not entering it.
        enter(&mut proactor)?;
        registry.register(&mut SourceFd(&event.as_raw_fd()), token, Interest::READABLE)?;
        Ok(Ring { proactor, event, buffer: Vec::new(), flight: None, is_unsubmitted: false, is_ready: false })
    }

    /// Queues a small batch for this segment. Returns any other job.
    pub(super) fn push(&mut self, job: DiskJob, segment: Arc<Segment>) -> Option<DiskJob> {
        assert!(!self.is_busy(), "a write is in flight");
        let Some((file, offset, data)) = plain_batch(&job) else { return Some(job) };
        if file != segment.name() || data.len() > MAX_BATCH_BYTES {
            return Some(job);
        }
        let mut buffer = std::mem::take(&mut self.buffer);
        buffer.resize(MAX_BATCH_BYTES + ALIGNMENT_BYTES, 0);
        let start = buffer.as_ptr().align_offset(ALIGNMENT_BYTES);
        let range = start..start + data.len();
        buffer[range.clone()].copy_from_slice(data);
        let write = WriteAt::new(segment, offset, buffer.slice(range));
        // An immediate result means that the write was not queued.
        let PushEntry::Pending(key) = self.proactor.push(write) else { return Some(job) };
        self.flight = Some(Flight { job, begun: Instant::now(), key });
        self.is_unsubmitted = true;
        None
    }

    /// Submits the queued write.
    pub(super) fn flush(&mut self) {
        if std::mem::take(&mut self.is_unsubmitted) && self.proactor.flush() {
            self.retry_next_turn();
        }
    }

    fn retry_next_turn(&self) {
        rustix::io::write(&self.event, &1_u64.to_ne_bytes()).expect("the counter is far from its limit");
    }

    /// Notes an event for the ring's token.
    pub(super) fn ready(&mut self) {
        self.is_ready = true;
    }

    pub(super) fn is_busy(&self) -> bool {
        self.flight.is_some()
    }

    /// The job whose write has ended. Without an event, it makes a system call only if the write is
    /// overdue.
    pub(super) fn finished(&mut self) -> Option<(DiskJob, RingOutcome)> {
        let is_ready = std::mem::take(&mut self.is_ready);
        self.flight.as_ref().filter(|flight| is_ready || flight.begun.elapsed() > OVERDUE)?;
        // The write may still be running, so an error here cannot end it. If the error persists,
        // the core sees a stalled disk.
        if enter(&mut self.proactor).is_err() {
            self.retry_next_turn();
        }
        let Flight { job, begun, key } = self.flight.take()?;
        match self.proactor.pop(key) {
            PushEntry::Pending(key) => {
                self.flight = Some(Flight { job, begun, key });
                None
            }
            PushEntry::Ready(BufResult(written, write)) => {
                // Collecting the result signals the descriptor again, which would cost a turn.
                let _ = rustix::io::read(&self.event, &mut [0_u8; 8]);
                self.buffer = write.into_inner().into_inner();
                let outcome = outcome(&job, written, begun.elapsed());
                Some((job, outcome))
            }
        }
    }
}

impl Drop for Ring {
    fn drop(&mut self) {
        // Closing a ring does not wait for the device, which may still read the buffer. The process
        // is about to end, so the buffer is leaked.
        std::mem::forget(self.flight.take());
    }
}

/// Submits and collects without waiting.
fn enter(proactor: &mut Proactor) -> io::Result<()> {
    match proactor.poll(Some(Duration::ZERO)) {
        Err(error) if error.kind() == ErrorKind::TimedOut => Ok(()),
        result => result,
    }
}

fn check_kernel(release: &str) -> io::Result<()> {
    let version = release.split(|c: char| !c.is_ascii_digit()).map_while(|part| part.parse::<u32>().ok());
    if version.lt(MIN_KERNEL) {
        let [major, minor] = MIN_KERNEL;
        return Err(io::Error::other(format!("Linux {release} is older than {major}.{minor}")));
    }
    Ok(())
}

/// The file, offset and data of a job that is one durable write.
fn plain_batch(job: &DiskJob) -> Option<(&str, u64, &Bytes)> {
    match &job.ops[..] {
        [DiskOp::Write { file, offset, data }, DiskOp::Sync { file: synced }] if file == synced => {
            Some((file, *offset, data))
        }
        _ => None,
    }
}

fn outcome(job: &DiskJob, written: io::Result<usize>, took: Duration) -> RingOutcome {
    let (file, offset, data) = plain_batch(job).expect("only plain batches are queued");
    match written {
        Ok(bytes) if bytes == data.len() => RingOutcome::Durable { took, bytes },
        Ok(_) => RingOutcome::Short,
        Err(error) => match Errno::from_io_error(&error) {
            Some(Errno::INTR) => RingOutcome::Short,
            // None of these is a disk fault. `CANCELED`: the kernel could not start a worker.
            Some(Errno::INVAL | Errno::OPNOTSUPP | Errno::AGAIN | Errno::CANCELED) => {
                RingOutcome::Refused(error)
            }
            _ => RingOutcome::Failed(failed(format!("{file} at {offset}"), true, &error)),
        },
    }
}
