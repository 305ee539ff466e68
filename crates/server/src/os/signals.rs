//! Delivers Unix signals to the event loop through a pipe.
//!
//! SIGTERM and SIGINT request a graceful shutdown; a second one exits immediately. During startup
//! the loop does not read the pipe and the disk may hang, so the handler itself exits the process.
//! SIGXFSZ has an empty handler, so that a write beyond the file size limit returns an error (a
//! full disk) instead of killing the process. Rust itself ignores SIGPIPE.
//!
//! By default SIGHUP, SIGUSR1 and SIGUSR2 end a process without a message, which supervisors treat
//! as a clean exit. Operators send them to reload settings or reopen logs, and a closing terminal
//! sends SIGHUP. So the node logs and ignores them. If it has TLS files or an audit log, SIGHUP
//! makes it reload and reopen those.

use mio::net::UnixStream;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2, SIGXFSZ};
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Signals that are logged and ignored.
const IGNORED: [(i32, &str); 3] = [(SIGHUP, "SIGHUP"), (SIGUSR1, "SIGUSR1"), (SIGUSR2, "SIGUSR2")];

/// The reading end of the pipe that the signal handlers write to.
#[derive(Debug)]
pub(crate) struct Signals {
    /// Readable after a stop signal.
    pub pipe: UnixStream,
    /// Whether a stop signal exits the process immediately.
    ends_at_once: Arc<AtomicBool>,
    /// For each ignored signal, whether it has arrived since it was last logged.
    ignored: [Arc<AtomicBool>; IGNORED.len()],
}

impl Signals {
    /// Installs the process-wide handlers. Initially a stop signal exits immediately
    /// ([`Signals::end_at_once`]).
    pub(crate) fn install() -> io::Result<Signals> {
        let (read, write) = std::os::unix::net::UnixStream::pair()?;
        read.set_nonblocking(true)?;
        write.set_nonblocking(true)?;
        let ends_at_once = Arc::new(AtomicBool::new(true));
        for signal in [SIGTERM, SIGINT] {
            signal_hook::flag::register_conditional_shutdown(signal, 0, ends_at_once.clone())?;
            signal_hook::low_level::pipe::register(signal, write.try_clone()?)?;
        }
        signal_hook::flag::register(SIGXFSZ, Arc::new(AtomicBool::new(false)))?;
        let ignored: [Arc<AtomicBool>; IGNORED.len()] = Default::default();
        for ((signal, _), came) in IGNORED.iter().zip(&ignored) {
            signal_hook::flag::register(*signal, came.clone())?;
        }
        Ok(Signals { pipe: UnixStream::from_std(read), ends_at_once, ignored })
    }

    /// Sets whether a stop signal exits the process immediately, with status 0. That is safe while
    /// no client is waiting for a reply, because the data directory is crash-safe.
    pub(crate) fn end_at_once(&self, ends: bool) {
        self.ends_at_once.store(ends, Ordering::SeqCst);
    }

    /// The number of stop signals since the last call.
    pub(crate) fn take(&mut self) -> usize {
        let mut buffer = [0; 16];
        let mut count = 0;
        while let Ok(n @ 1..) = self.pipe.read(&mut buffer) {
            count += n;
        }
        count
    }

    /// Logs the ignored signals that have arrived. It must be cheap, because the loop calls it in
    /// every turn; a signal wakes the loop. `reload` returns whether SIGHUP had an effect.
    pub(crate) fn log_ignored(&self, reload: impl Fn() -> bool) {
        for ((signal, name), came) in IGNORED.iter().zip(&self.ignored) {
            if came.load(Ordering::Relaxed)
                && came.swap(false, Ordering::Relaxed)
                && !(*signal == SIGHUP && reload())
            {
                tracing::info!(
                    "ignoring {name}: settings are only read at startup, and logs go to stderr; use SIGTERM to stop the node"
                );
            }
        }
    }
}
