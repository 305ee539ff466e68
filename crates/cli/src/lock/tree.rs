//! A child process with all its descendants. `adopted` finds them on Linux, and `tracked` on other
//! systems.

use super::POLL_INTERVAL;
#[cfg(target_os = "linux")]
use super::adopted as system;
#[cfg(not(target_os = "linux"))]
use super::tracked as system;
use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use std::io;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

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

/// `roots`, followed by their descendants among `all`, which has each process with its parent.
pub(super) fn family(roots: Vec<Pid>, all: impl Iterator<Item = (Pid, Pid)>) -> Vec<Pid> {
    let mut others: Vec<(Pid, Pid)> = all.filter(|(pid, _)| !roots.contains(pid)).collect();
    let mut family = roots;
    let mut next = 0;
    while let Some(&member) = family.get(next) {
        family.extend(others.extract_if(.., |(_, parent)| *parent == member).map(|(pid, _)| pid));
        next += 1;
    }
    family
}

/// The process group of a process.
pub(super) fn group_of(pid: Pid) -> Option<i32> {
    system::group_of(pid)
}

/// The processes below this one.
pub(super) struct Tree {
    child: Pid,
    /// How the child has ended.
    status: Option<WaitStatus>,
    descendants: system::Descendants,
}

impl Tree {
    pub(super) fn start(command: &mut Command) -> io::Result<Tree> {
        let descendants = system::Descendants::of_this_process()?;
        Ok(Tree { child: Pid::from_child(&command.spawn()?), status: None, descendants })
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
        let has_children = loop {
            match wait(WaitOptions::NOHANG) {
                Ok(Some((pid, status))) if pid == self.child => self.status = Some(status),
                Ok(Some(_)) => {}
                Ok(None) => break true,
                Err(_) => break false,
            }
        };
        !self.descendants.may_have_orphans(has_children) && !has_children
    }

    /// Waits for all processes until this time since boot, and then kills them.
    pub(super) fn kill_by(&mut self, deadline: Duration) {
        let mut rounds = 0..KILL_ROUNDS;
        while !self.reap() && !rounds.is_empty() {
            if super::clock::since_boot() + POLL_INTERVAL >= deadline {
                rounds.next();
                self.signal_all(Signal::KILL);
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub(super) fn signal_all(&mut self, signal: Signal) {
        for pid in self.processes() {
            _ = kill_process(pid, signal);
        }
    }

    /// The child, if it runs, and all other descendants of this process.
    pub(super) fn processes(&mut self) -> Vec<Pid> {
        self.descendants.list(self.child())
    }
}
