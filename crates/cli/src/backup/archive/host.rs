//! What the archiver needs of its process: clocks, threads and its output. A test replaces them, to
//! run through a month in seconds.

use crate::backup::fault::{Fault, Kind};
use console::terminal::output;
use std::hash::{BuildHasher, RandomState};
use std::sync::mpsc::{Receiver, TryRecvError, sync_channel};
use std::time::{Duration, Instant, SystemTime};

/// The clocks, threads and output that the archiver uses. A test replaces them.
pub(super) trait Host: Send + Sync {
    /// The monotonic time since some start.
    fn now(&self) -> Duration;
    /// The wall clock, in milliseconds since the Unix epoch.
    fn clock_ms(&self) -> u64;
    fn random(&self) -> u32;
    fn sleep(&self, span: Duration);
    /// Runs work in the background.
    fn spawn(&self, work: Box<dyn FnOnce() + Send>);
    fn print(&self, line: &str);
}

/// The real process, with the time of its start.
pub(super) struct Process(pub(super) Instant);

impl Host for Process {
    fn now(&self) -> Duration {
        self.0.elapsed()
    }

    fn clock_ms(&self) -> u64 {
        SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_millis() as u64)
    }

    fn random(&self) -> u32 {
        RandomState::new().hash_one(0) as u32
    }

    fn sleep(&self, span: Duration) {
        std::thread::sleep(span);
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) {
        std::thread::spawn(work);
    }

    fn print(&self, line: &str) {
        output::eprint(format_args!("{line}"));
    }
}

/// At most one piece of work in the background. All that waits for the store runs there, because
/// the nodes keep only so many entries.
pub(super) struct Task<T>(Option<Receiver<Result<T, Fault>>>);

impl<T: Send + 'static> Task<T> {
    pub(super) fn idle() -> Task<T> {
        Task(None)
    }

    pub(super) fn start(
        host: &dyn Host,
        work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
    ) -> Task<T> {
        let (sender, result) = sync_channel(1);
        host.spawn(Box::new(move || drop(sender.send(work()))));
        Task(Some(result))
    }

    /// Whether its result has yet to be taken.
    pub(super) fn is_running(&self) -> bool {
        self.0.is_some()
    }

    /// Takes the result, if there is one.
    pub(super) fn result(&mut self) -> Option<Result<T, Fault>> {
        let result = match self.0.as_ref()?.try_recv() {
            Ok(result) => result,
            Err(TryRecvError::Empty) => return None,
            Err(TryRecvError::Disconnected) => Err(Fault::new(Kind::Final, "a thread has panicked")),
        };
        self.0 = None;
        Some(result)
    }
}
