//! The command that runs under a lock, with all its descendants.
//!
//! It stays in this process group, so that it can use the terminal. This process instead adopts
//! orphans, and finds descendants in `/proc`. The command starts as a copy of this program, which
//! asks the kernel to kill it with its parent and then executes the command.

use super::POLL_INTERVAL;
use crate::terminal::exit::Failure;
use crate::terminal::output;
use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, wait};
use std::ffi::{OsStr, OsString};
use std::io::{self, IsTerminal};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

const FORWARDED: [Signal; 4] = [Signal::TERM, Signal::HUP, Signal::INT, Signal::QUIT];
/// How often the descendants are killed. A process may have started another one meanwhile.
const KILL_ROUNDS: usize = 100;

/// Replaces this process with the command. A failure has the exit codes of a shell.
pub(super) fn exec(holder: u32, command: &[OsString]) -> Result<ExitCode, Failure> {
    crate::dev::exit_with_parent(holder)?;
    let error = Command::new(&command[0]).args(&command[1..]).exec();
    output::eprint(format_args!("quartet: cannot run '{}': {error}", command[0].display()));
    Ok(ExitCode::from(if error.kind() == io::ErrorKind::NotFound { 127 } else { 126 }))
}

/// A running command.
pub(super) struct Job {
    child: Pid,
    /// Its exit code, once it has exited.
    code: Option<ExitCode>,
    /// Whether each of `FORWARDED` has arrived.
    signals: [Arc<AtomicBool>; FORWARDED.len()],
}

impl Job {
    pub(super) fn start(key: &OsStr, token: u64, command: &[OsString]) -> Result<Job, Failure> {
        Job::spawn(key, token, command)
            .map_err(|error| Failure::bad_input(format!("cannot start the command: {error}")))
    }

    fn spawn(key: &OsStr, token: u64, command: &[OsString]) -> io::Result<Job> {
        let signals: [Arc<AtomicBool>; FORWARDED.len()] = Default::default();
        for (signal, has_arrived) in FORWARDED.iter().zip(&signals) {
            signal_hook::flag::register(signal.as_raw(), has_arrived.clone())?;
        }
        #[cfg(target_os = "linux")]
        rustix::process::set_child_subreaper(Some(getpid()))?;
        // The program's file may have been replaced while it waited for the lock.
        let program =
            if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
        let child = Command::new(program)
            .args(["lock", "", "--held-by", &std::process::id().to_string(), "--"])
            .args(command)
            .env("QUARTET_LOCK_KEY", key)
            .env("QUARTET_LOCK_TOKEN", token.to_string())
            .spawn()?;
        Ok(Job { child: Pid::from_child(&child), code: None, signals })
    }

    /// Forwards signals. Returns the command's exit code once its descendants have exited too.
    pub(super) fn poll(&mut self) -> Option<ExitCode> {
        for (&signal, has_arrived) in FORWARDED.iter().zip(&self.signals) {
            // A terminal has sent these to the whole group.
            let is_delivered = || {
                matches!(signal, Signal::INT | Signal::QUIT)
                    && io::stdin().is_terminal()
                    && self.code.is_none()
            };
            if has_arrived.swap(false, Ordering::Relaxed) && !is_delivered() {
                self.signal_all(signal);
            }
        }
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.child => {
                    let code =
                        status.exit_status().or(status.terminating_signal().map(|signal| 128 + signal));
                    self.code = code.map(|code| ExitCode::from(code as u8));
                }
                Ok(Some(_)) => {}
                Ok(None) => return None,
                Err(_) => return self.code, // no child is left
            }
        }
    }

    /// Sends SIGTERM now, and SIGKILL at the deadline.
    pub(super) fn terminate(&mut self, deadline: Instant) {
        self.signal_all(Signal::TERM);
        let mut rounds = 0..KILL_ROUNDS;
        while self.poll().is_none() && !rounds.is_empty() {
            if Instant::now() + POLL_INTERVAL >= deadline {
                rounds.next();
                self.signal_all(Signal::KILL);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    fn signal_all(&self, signal: Signal) {
        let child = self.code.is_none().then_some(self.child);
        for pid in child.into_iter().chain(descendants().into_iter().filter(|pid| Some(*pid) != child)) {
            let _has_exited = kill_process(pid, signal);
        }
    }
}

/// All descendants of this process.
fn descendants() -> Vec<Pid> {
    let with_parent = |entry: std::fs::DirEntry| {
        let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        // The name may contain anything. The state and the parent follow it.
        let parent = String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()?;
        Some((pid, Pid::from_raw(parent)?))
    };
    let mut others: Vec<(Pid, Pid)> =
        std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(with_parent).collect();
    let (mut family, mut next) = (vec![getpid()], 0);
    while let Some(&member) = family.get(next) {
        family.extend(others.extract_if(.., |(_, parent)| *parent == member).map(|(pid, _)| pid));
        next += 1;
    }
    family.split_off(1)
}
