//! `lock KEY -- COMMAND`: runs a command while this process holds a lock.
//!
//! This process is the *holder*. One thread renews the lock, and the main thread passes deadlines
//! and `signals` to the `guard`, which runs the command.

#[cfg(target_os = "linux")]
mod adopted;
mod clock;
mod eviction;
mod guard;
mod signals;
#[cfg(any(test, not(target_os = "linux")))]
mod tracked;
mod tree;

use crate::arguments::Lock;
use clock::since_boot;
use console::connect;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use guard::{End, Guard, Order};
use quartet_client::{LockOptions, blocking};
use signal_hook::consts::SIGINT;
use signals::{Arrivals, Witness};
use std::os::unix::ffi::OsStrExt;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A process that the holder starts from this program.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub(crate) enum Helper {
    Guard,
    Witness,
}

fn cannot_start(error: std::io::Error) -> Failure {
    Failure::bad_input(format!("cannot start the command: {error}"))
}

/// Returns the command's exit code.
pub(crate) fn run(arguments: &Lock) -> Result<ExitCode, Failure> {
    match (arguments.held_by, arguments.helper) {
        (Some(guard), _) => return guard::exec(guard, &arguments.command),
        (_, Some(Helper::Guard)) => {
            return guard::run(&arguments.command).map(ExitCode::from).map_err(cannot_start);
        }
        (_, Some(Helper::Witness)) => {
            return signals::witness().map(|()| ExitCode::SUCCESS).map_err(cannot_start);
        }
        (None, None) => {}
    }
    let options = arguments.wait.into_iter().fold(LockOptions::new(arguments.ttl), LockOptions::wait);
    let options = arguments.owner.iter().fold(options, LockOptions::owner);
    let client = connect::client(&arguments.access)?.in_database(arguments.database.number);
    let Some(mut lock) = client.lock(arguments.key.as_bytes(), &options)? else {
        return Err(Failure::new(Exit::Rejected, "the lock has another holder; the command was not run"));
    };
    let result = hold(&mut lock, arguments, &client);
    let was_valid = !lock.remaining().is_zero();
    let released = lock.release();
    let code = result?;
    if code == ExitCode::from(128 + SIGINT as u8) {
        // A shell ends a loop only if its command dies from the signal.
        let _is_ignored = signal_hook::low_level::emulate_default_handler(SIGINT);
    }
    match released {
        Ok(true) => Ok(code),
        Err(error) if was_valid => {
            output::eprint(format_args!("quartet: cannot release the lock, so it will expire: {error}"));
            Ok(code)
        }
        _ => Err(Failure::new(
            Exit::Rejected,
            "the lock may have been lost before the command ended; check its results",
        )),
    }
}

/// Runs the command to its end, or until the lock may be lost.
fn hold(lock: &mut blocking::Lock, arguments: &Lock, client: &blocking::Client) -> Result<ExitCode, Failure> {
    let deadline = |until: Duration| Order::Deadline(until.saturating_sub(arguments.ttl / 10), until);
    let mut witness = Witness::start().map_err(cannot_start)?;
    let mut guard = Guard::start(&arguments.key, lock.token(), &arguments.command).map_err(cannot_start)?;
    let arrivals = Arrivals::catch().map_err(cannot_start)?;
    let mut told = expiry_of(lock);
    guard.begin(deadline(told)).map_err(cannot_start)?;
    let valid_until = &Mutex::new(told);
    std::thread::scope(|scope| {
        let (_keeps_renewing, stop) = sync_channel(0);
        scope.spawn(move || renew(lock, arguments.ttl / 4, valid_until, &stop));
        scope.spawn(|| eviction::warn_if_evictable(client, arguments));
        let end = loop {
            let arrived = arrivals.take();
            // Meanwhile, a signal to the group reaches the witness too.
            std::thread::sleep(POLL_INTERVAL);
            for place in arrived {
                guard.send(Order::Signal { place, is_for_group: witness.has_received(place) });
            }
            let until = *valid_until.lock().unwrap_or_else(PoisonError::into_inner);
            if std::mem::replace(&mut told, until) != until {
                guard.send(deadline(until));
            }
            match guard.poll() {
                Some(end) => break end,
                // The guard has been stopped.
                None if since_boot() >= until + 3 * POLL_INTERVAL => break End::Terminated,
                None => {}
            }
        };
        drop(witness);
        let why = match end {
            End::Finished(code) => return Ok(ExitCode::from(code)),
            End::Terminated => {
                "the lock was lost, or could not be renewed in time; the command was terminated"
            }
            End::Killed => "the process that guards the command was killed; the command was terminated",
        };
        guard.kill_all();
        Err(Failure::new(Exit::Rejected, why))
    })
}

/// A pause between the readings of the two clocks makes it earlier, never later.
fn expiry_of(lock: &blocking::Lock) -> Duration {
    since_boot() + lock.remaining()
}

/// Renews the lock until it is lost, or `stop` is disconnected.
fn renew(lock: &mut blocking::Lock, interval: Duration, valid_until: &Mutex<Duration>, stop: &Receiver<()>) {
    let mut pause = interval;
    while stop.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        let started = Instant::now();
        let renewed = lock.renew();
        *valid_until.lock().unwrap_or_else(PoisonError::into_inner) = expiry_of(lock);
        pause = match renewed {
            Ok(true) => interval.saturating_sub(started.elapsed()),
            Ok(false) => return,
            Err(_) => interval / 8,
        };
    }
}
