//! `lock KEY -- COMMAND`: runs a command while this process holds a lock.
//!
//! One thread renews the lock. The main thread does no network I/O meanwhile, so that it can always
//! end the command (`job`) before the lock can have expired.

mod job;

use crate::arguments::Lock;
use crate::connect;
use crate::terminal::exit::{Exit, Failure};
use crate::terminal::output;
use job::Job;
use quartet_client::{LockOptions, blocking};
use signal_hook::consts::SIGINT;
use std::os::unix::ffi::OsStrExt;
use std::process::ExitCode;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Returns the command's exit code.
pub(crate) fn run(arguments: &Lock) -> Result<ExitCode, Failure> {
    if let Some(holder) = arguments.held_by {
        return job::exec(holder, &arguments.command);
    }
    let options = arguments.wait.into_iter().fold(LockOptions::new(arguments.ttl), LockOptions::wait);
    let options = arguments.owner.iter().fold(options, LockOptions::owner);
    let client = connect::client(&arguments.access)?.in_database(arguments.db);
    let Some(mut lock) = client.lock(arguments.key.as_bytes(), &options)? else {
        return Err(Failure::new(Exit::Rejected, "the lock has another holder; the command was not run"));
    };
    let result = hold(&mut lock, arguments);
    let was_valid = Instant::now() < lock.valid_until();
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
fn hold(lock: &mut blocking::Lock, arguments: &Lock) -> Result<ExitCode, Failure> {
    let mut job = Job::start(&arguments.key, lock.token(), &arguments.command)?;
    let (valid_until, grace) = (&Mutex::new(lock.valid_until()), arguments.ttl / 10);
    std::thread::scope(|scope| {
        let (_keeps_renewing, stop) = sync_channel(0);
        scope.spawn(move || renew(lock, arguments.ttl / 4, valid_until, &stop));
        loop {
            if let Some(code) = job.poll() {
                return Ok(code);
            }
            let until = *valid_until.lock().unwrap_or_else(PoisonError::into_inner);
            if Instant::now() + grace >= until {
                job.terminate(until);
                let why = "the lock was lost, or could not be renewed in time; the command was terminated";
                return Err(Failure::new(Exit::Rejected, why));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    })
}

/// Renews the lock until it is lost, or `stop` is disconnected.
fn renew(lock: &mut blocking::Lock, interval: Duration, valid_until: &Mutex<Instant>, stop: &Receiver<()>) {
    let mut pause = interval;
    while stop.recv_timeout(pause) == Err(RecvTimeoutError::Timeout) {
        let (started, renewed) = (Instant::now(), lock.renew());
        *valid_until.lock().unwrap_or_else(PoisonError::into_inner) = lock.valid_until();
        pause = match renewed {
            Ok(true) => interval.saturating_sub(started.elapsed()),
            Ok(false) => return,
            Err(_) => interval / 8,
        };
    }
}
