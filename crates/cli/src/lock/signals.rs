//! Catches the signals that `quartet lock` passes on, and finds out who else has received them.
//!
//! The command shares the holder's process group, so that it can use the terminal. A signal to the
//! group must therefore not be forwarded. Only another member of the group can tell such a signal
//! from one to the holder alone; that is the *witness*.

use super::tree::own_program;
use rustix::process::Signal;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Those that stop a process are missing: they pause the holder.
pub(super) const FORWARDED: [Signal; 10] = [
    Signal::TERM,
    Signal::HUP,
    Signal::INT,
    Signal::QUIT,
    Signal::USR1,
    Signal::USR2,
    Signal::ALARM,
    Signal::WINCH,
    Signal::VTALARM,
    Signal::PROF,
];
/// A witness that does not answer in this time has been stopped.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Whether each of `FORWARDED` has arrived.
pub(super) struct Arrivals([Arc<AtomicBool>; FORWARDED.len()]);

impl Arrivals {
    /// Catches the signals from now on. A process that was started before still ignores those that
    /// this one ignored, as under `nohup`.
    pub(super) fn catch() -> io::Result<Arrivals> {
        let arrivals = Arrivals(Default::default());
        for (signal, has_arrived) in FORWARDED.iter().zip(&arrivals.0) {
            signal_hook::flag::register(signal.as_raw(), has_arrived.clone())?;
        }
        Ok(arrivals)
    }

    fn take_one(&self, place: usize) -> bool {
        self.0.get(place).is_some_and(|has_arrived| has_arrived.swap(false, Ordering::Relaxed))
    }

    /// The places in `FORWARDED` of the signals since the last call.
    pub(super) fn take(&self) -> Vec<u8> {
        (0..FORWARDED.len() as u8).filter(|place| self.take_one(usize::from(*place))).collect()
    }
}

/// The holder's connection to the witness, which exits when this is dropped.
pub(super) struct Witness(UnixStream);

impl Witness {
    pub(super) fn start() -> io::Result<Witness> {
        let (mut own, theirs) = UnixStream::pair()?;
        let mut command = own_program("witness")?;
        command.args(["--helper", "witness", "--", ""]).stderr(Stdio::null());
        command.stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs)).spawn()?;
        drop(command);
        own.read_exact(&mut [0])?;
        own.set_read_timeout(Some(ANSWER_TIMEOUT))?;
        Ok(Witness(own))
    }

    /// Whether it has received this signal of `FORWARDED` since it was last asked about it.
    pub(super) fn has_received(&mut self, place: u8) -> bool {
        let mut answer = [u8::MAX, 0];
        let mut ask = || {
            self.0.write_all(&[place])?;
            // Earlier questions may be answered late.
            while answer[0] != place {
                self.0.read_exact(&mut answer)?;
            }
            io::Result::Ok(answer[1] == 1)
        };
        ask().unwrap_or(false)
    }
}

/// Runs the witness.
pub(super) fn witness() -> io::Result<()> {
    let arrivals = Arrivals::catch()?;
    let mut output = io::stdout();
    let mut place = [0];
    output.write_all(&[0])?;
    while output.flush().and_then(|()| io::stdin().read_exact(&mut place)).is_ok() {
        output.write_all(&[place[0], arrivals.take_one(usize::from(place[0])).into()])?;
    }
    Ok(())
}
