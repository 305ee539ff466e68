//! The descendants of a process on systems where it cannot adopt orphans, such as macOS.
//!
//! An orphan becomes a child of `init`, so the process table is read at intervals, and a process
//! that was a descendant once remains one. A process is missed if its parent exits before the next
//! reading, as that of a daemon does.

#![cfg_attr(target_os = "linux", allow(dead_code, reason = "Linux builds this only for its tests"))]

use rustix::process::{Pid, getpgid, getpid};
use std::io;
use std::time::{Duration, Instant};
use sysinfo::{Process, ProcessRefreshKind, ProcessStatus, ProcessesToUpdate, System};

/// A reading makes system calls for every process of the machine.
const READ_INTERVAL: Duration = Duration::from_millis(250);

pub(super) fn group_of(pid: Pid) -> Option<i32> {
    getpgid(Some(pid)).ok().map(Pid::as_raw_pid)
}

pub(super) struct Descendants {
    root: Pid,
    table: System,
    /// Those of the last reading. Their start times tell them from later processes with their IDs.
    known: Vec<(Pid, u64)>,
    next_reading: Instant,
    had_children: bool,
}

impl Descendants {
    pub(super) fn of_this_process() -> io::Result<Descendants> {
        Ok(Descendants::of(getpid()))
    }

    fn of(root: Pid) -> Descendants {
        Descendants {
            root,
            table: System::new().expect("this system is supported"),
            known: Vec::new(),
            next_reading: Instant::now(),
            had_children: true,
        }
    }

    /// Whether one may run that is not below a child of the root. Call this often, because it makes
    /// the regular readings.
    pub(super) fn may_have_orphans(&mut self, has_children: bool) -> bool {
        let had_children = std::mem::replace(&mut self.had_children, has_children);
        if had_children != has_children || Instant::now() >= self.next_reading {
            self.list(None);
        }
        !self.known.is_empty()
    }

    /// `child` and all other descendants, except zombies.
    pub(super) fn list(&mut self, child: Option<Pid>) -> Vec<Pid> {
        let basics = ProcessRefreshKind::nothing().without_tasks();
        self.table.refresh_processes_specifics(ProcessesToUpdate::All, true, basics);
        self.next_reading = Instant::now() + READ_INTERVAL;
        let start_time = |pid: Pid| {
            let process = self.table.process(sysinfo::Pid::from_u32(pid.as_raw_pid().cast_unsigned()))?;
            (process.status() != ProcessStatus::Zombie).then(|| process.start_time())
        };
        let converted = |pid: sysinfo::Pid| Pid::from_raw(pid.as_u32().cast_signed());
        let with_parent =
            |process: &Process| Some((converted(process.pid())?, converted(process.parent()?)?));
        let all = self.table.processes().values().filter_map(with_parent);
        let known = self.known.iter().filter(|&&(pid, at)| start_time(pid) == Some(at) && Some(pid) != child);
        let roots = [self.root].into_iter().chain(child).chain(known.map(|&(pid, _)| pid)).collect();
        let mut found = super::tree::family(roots, all).split_off(1);
        self.known = found.iter().filter_map(|&pid| Some((pid, start_time(pid)?))).collect();
        found.retain(|&pid| Some(pid) == child || start_time(pid).is_some());
        found
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::{Signal, kill_process};
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    #[test]
    fn descendants_are_tracked_after_their_parents_have_exited() {
        // Each process ends with its input at the latest, and so with the test.
        let script = "exec 3<&0; (cat <&3 & echo $!; wait) & wait";
        let mut shell = Command::new("sh");
        let mut shell = shell
            .args(["-c", script])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("it starts");
        let _input = shell.stdin.take();
        let line = BufReader::new(shell.stdout.as_mut().expect("it is piped")).lines().next();
        let grandchild = line.and_then(|line| Pid::from_raw(line.ok()?.parse().ok()?)).expect("an ID");
        let mut descendants = Descendants::of(Pid::from_child(&shell));
        assert!(descendants.may_have_orphans(true));
        shell.kill().and_then(|()| shell.wait()).expect("it ends");

        let orphans = descendants.list(None);
        assert!(orphans.len() == 2 && orphans.contains(&grandchild), "{orphans:?}");
        assert!(descendants.may_have_orphans(false));
        for pid in orphans {
            _ = kill_process(pid, Signal::KILL);
        }
        let deadline = Instant::now() + Duration::from_secs(60);
        while descendants.may_have_orphans(false) {
            assert!(Instant::now() < deadline, "{:?} are still known", descendants.known);
            std::thread::sleep(super::super::POLL_INTERVAL);
        }
    }
}
