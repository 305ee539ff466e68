//! A child process with all its descendants. This process adopts the orphans among them, and finds
//! them in `/proc`.

use super::POLL_INTERVAL;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, getpid, kill_process, wait};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Instant;

/// How often the descendants are killed. A process may have started another one meanwhile.
const KILL_ROUNDS: usize = 100;

/// The command that runs this program's `lock` again. It has another name, so that a signal to all
/// `quartet` processes misses it.
pub(super) fn own_program(name: &str) -> io::Result<Command> {
    // The program's file may have been replaced while it waited for the lock.
    let program = if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { std::env::current_exe()? };
    let mut command = Command::new(program);
    command.arg0(name).args(["lock", ""]);
    Ok(command)
}

/// A field of a process's `stat`, counted from its state.
fn stat_field(pid: Pid, place: usize) -> Option<i32> {
    let stat = std::fs::read(format!("/proc/{}/stat", pid.as_raw_pid())).ok()?;
    // The name before the state may contain anything.
    String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(place)?.parse().ok()
}

/// The group of a process. It is 0 if its leader is outside this PID namespace.
pub(super) fn group_of(pid: Pid) -> Option<i32> {
    stat_field(pid, 2)
}

/// The processes below this one.
pub(super) struct Tree {
    child: Pid,
    /// How the child has ended.
    status: Option<WaitStatus>,
}

impl Tree {
    pub(super) fn start(command: &mut Command) -> io::Result<Tree> {
        #[cfg(target_os = "linux")]
        rustix::process::set_child_subreaper(Some(getpid()))?;
        Ok(Tree { child: Pid::from_child(&command.spawn()?), status: None })
    }

    /// The child, while it runs.
    pub(super) fn child(&self) -> Option<Pid> {
        self.status.is_none().then_some(self.child)
    }

    /// The child's exit code in the form of a shell, once it has exited.
    pub(super) fn code(&self) -> Option<u8> {
        let status = self.status?;
        status.exit_status().or(status.terminating_signal().map(|signal| 128 + signal)).map(|code| code as u8)
    }

    /// Collects the processes that have exited. Returns whether none is left.
    pub(super) fn reap(&mut self) -> bool {
        loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.child => self.status = Some(status),
                Ok(Some(_)) => {}
                Ok(None) => return false,
                Err(_) => return true,
            }
        }
    }

    /// Waits for all processes until the deadline, and then kills them.
    pub(super) fn kill_by(&mut self, deadline: Instant) {
        let mut rounds = 0..KILL_ROUNDS;
        while !self.reap() && !rounds.is_empty() {
            if Instant::now() + POLL_INTERVAL >= deadline {
                rounds.next();
                self.signal_all(Signal::KILL);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn signal_all(&self, signal: Signal) {
        self.processes().into_iter().for_each(|pid| _ = kill_process(pid, signal));
    }

    /// The child, if it runs, and all other descendants of this process.
    pub(super) fn processes(&self) -> Vec<Pid> {
        let with_parent = |entry: std::fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            Some((pid, Pid::from_raw(stat_field(pid, 1)?)?))
        };
        let all = std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(with_parent);
        let mut others: Vec<(Pid, Pid)> = all.filter(|(pid, _)| Some(*pid) != self.child()).collect();
        let (mut family, mut next) = ([getpid()].into_iter().chain(self.child()).collect::<Vec<_>>(), 0);
        while let Some(&member) = family.get(next) {
            family.extend(others.extract_if(.., |(_, parent)| *parent == member).map(|(pid, _)| pid));
            next += 1;
        }
        family.split_off(1)
    }
}
