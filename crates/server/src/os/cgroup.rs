//! The memory limit of the process's control group, which containers and systemd set. Above
//! `memory.high` the kernel nearly stops a process, so that counts as a limit too.

use super::memory;
use std::path::Path;

/// `--memory-limit auto` takes this share of the memory. The rest is for connections, the log,
/// snapshots and backups.
const AUTOMATIC_LIMIT_PERCENT: u64 = 50;

const MOUNT: &str = "/sys/fs/cgroup";

/// The files that have one kind of limit, in each version of control groups.
struct LimitFiles {
    version_1: &'static [&'static str],
    version_2: &'static [&'static str],
}

const USABLE: LimitFiles =
    LimitFiles { version_1: &["memory.limit_in_bytes"], version_2: &["memory.max", "memory.high"] };
const HARD: LimitFiles = LimitFiles { version_1: &["memory.limit_in_bytes"], version_2: &["memory.max"] };
const SWAP: LimitFiles = LimitFiles { version_1: &[], version_2: &["memory.swap.max"] };
const WITH_SWAP: LimitFiles = LimitFiles { version_1: &["memory.memsw.limit_in_bytes"], version_2: &[] };

fn own_groups() -> String {
    std::fs::read_to_string("/proc/self/cgroup").unwrap_or_default()
}

/// The memory that this process may use, if that is less than the machine has.
pub(crate) fn memory_bytes() -> Option<u64> {
    lowest_limit(Path::new(MOUNT), &own_groups(), &USABLE).filter(|bytes| *bytes < memory::total_bytes())
}

/// The control group's memory, or the machine's. It is zero if the system reports neither.
pub(crate) fn usable_memory_bytes() -> u64 {
    memory_bytes().unwrap_or_else(memory::total_bytes)
}

/// The value of `--memory-limit auto`: a share of the control group's memory, or of the machine's.
/// `None` if the system reports neither.
pub fn automatic_memory_limit_bytes() -> Option<u64> {
    Some(usable_memory_bytes() * AUTOMATIC_LIMIT_PERCENT / 100).filter(|bytes| *bytes > 0)
}

/// The memory, swap space included, that this process cannot exceed without being killed.
pub(crate) fn fatal_memory_bytes() -> u64 {
    fatal_bytes(Path::new(MOUNT), &own_groups(), memory::total_bytes(), memory::swap_bytes())
}

fn fatal_bytes(mount: &Path, groups: &str, total_bytes: u64, swap_bytes: u64) -> u64 {
    let limit = |files| lowest_limit(mount, groups, files).unwrap_or(u64::MAX);
    limit(&HARD).min(total_bytes).saturating_add(limit(&SWAP).min(swap_bytes)).min(limit(&WITH_SWAP))
}

/// The lowest limit of these groups and their ancestors. In a container, the root of the mount may
/// be the group itself, and its path does not exist then.
fn lowest_limit(mount: &Path, groups: &str, files: &LimitFiles) -> Option<u64> {
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (root, files) = match controllers {
            "" => (mount.to_owned(), files.version_2),
            _ if controllers.split(',').any(|it| it == "memory") => (mount.join("memory"), files.version_1),
            _ => return None,
        };
        let read = |path| std::fs::read_to_string(path).ok()?.trim().parse::<u64>().ok();
        let paths = |dir| files.iter().map(|file| root.join(dir).join(file)).collect::<Vec<_>>();
        Path::new(group.trim_start_matches('/')).ancestors().flat_map(paths).filter_map(read).min()
    };
    groups.lines().filter_map(limit).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mount_with(files: &[(&str, &str)]) -> tempfile::TempDir {
        let mount = tempfile::tempdir().expect("a directory");
        for (name, content) in files {
            let path = mount.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            std::fs::write(path, format!("{content}\n")).expect("written");
        }
        mount
    }

    fn limit(files: &[(&str, &str)], groups: &str) -> Option<u64> {
        lowest_limit(mount_with(files).path(), groups, &USABLE)
    }

    #[test]
    fn only_a_hard_limit_is_fatal_and_swap_space_adds_to_it() {
        let fatal = |files: &[(&str, &str)], swap_bytes| {
            fatal_bytes(mount_with(files).path(), "4:memory:/\n0::/\n", 9_000, swap_bytes)
        };
        assert_eq!(fatal(&[], 50), 9_050);
        assert_eq!(fatal(&[("memory.max", "700"), ("memory.high", "600")], 0), 700);
        assert_eq!(fatal(&[("memory.max", "700"), ("memory.swap.max", "max")], 50), 750);
        assert_eq!(fatal(&[("memory.max", "700"), ("memory.swap.max", "0")], 50), 700);
        let version_1 =
            [("memory/memory.limit_in_bytes", "300"), ("memory/memory.memsw.limit_in_bytes", "320")];
        assert_eq!([0, 50].map(|swap_bytes| fatal(&version_1, swap_bytes)), [300, 320]);
    }

    #[test]
    fn the_lowest_limit_of_a_group_and_its_ancestors_counts() {
        let nested = [("a/memory.max", "500"), ("a/b/memory.max", "max"), ("a/b/c/memory.max", "900")];
        assert_eq!(limit(&nested, "0::/a/b/c\n"), Some(500));
        assert_eq!(limit(&nested, "0::/\n"), None);
        assert_eq!(limit(&[("memory.max", "700")], "0::/\n"), Some(700));
        assert_eq!(limit(&[("memory.max", "700"), ("memory.high", "600")], "0::/\n"), Some(600));
        assert_eq!(limit(&[("memory.max", "700"), ("memory.high", "max")], "0::/\n"), Some(700));
    }

    #[test]
    fn version_1_has_a_mount_for_each_controller() {
        let files = [("memory/memory.limit_in_bytes", "300"), ("memory/x/memory.limit_in_bytes", "1")];
        assert_eq!(limit(&files, "5:cpu,cpuacct:/x\n4:memory:/docker/absent\n0::/\n"), Some(300));
    }
}
