//! The descendants of this process on Linux. It adopts the orphans among them, so `/proc` always
//! shows them all, and none is left once it has no children.

use rustix::process::{Pid, getpid, set_child_subreaper};
use std::io;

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

pub(super) struct Descendants;

impl Descendants {
    pub(super) fn of_this_process() -> io::Result<Descendants> {
        set_child_subreaper(Some(getpid()))?;
        Ok(Descendants)
    }

    /// Whether one may run that is not below a child of this process.
    pub(super) fn may_have_orphans(&mut self, _has_children: bool) -> bool {
        false
    }

    /// `child` and all other descendants.
    pub(super) fn list(&mut self, child: Option<Pid>) -> Vec<Pid> {
        let with_parent = |entry: std::fs::DirEntry| {
            let pid = Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)?;
            Some((pid, Pid::from_raw(stat_field(pid, 1)?)?))
        };
        let all = std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(with_parent);
        super::tree::family([getpid()].into_iter().chain(child).collect(), all).split_off(1)
    }
}
