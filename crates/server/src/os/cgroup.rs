//! The memory limit of the process's control group, which containers and systemd set. Above
//! `memory.high` the kernel nearly stops a process, so that counts as a limit too.

use super::memory;
use std::path::Path;

/// `--memory-limit auto` takes this share of the memory. The rest is for connections, the log,
/// snapshots and backups.
const AUTOMATIC_LIMIT_PERCENT: u64 = 50;

/// The memory that this process may use, if that is less than the machine has.
pub(crate) fn memory_bytes() -> Option<u64> {
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    lowest_limit(Path::new("/sys/fs/cgroup"), &groups).filter(|bytes| *bytes < memory::total_bytes())
}

/// The value of `--memory-limit auto`: a share of the control group's memory, or of the machine's.
/// `None` if the system reports neither.
pub fn automatic_memory_limit_bytes() -> Option<u64> {
    let bytes = memory_bytes().unwrap_or_else(memory::total_bytes);
    Some(bytes * AUTOMATIC_LIMIT_PERCENT / 100).filter(|bytes| *bytes > 0)
}

/// The lowest limit of these groups and their ancestors. In a container, the root of the mount may
/// be the group itself, and its path does not exist then.
fn lowest_limit(mount: &Path, groups: &str) -> Option<u64> {
    let limit = |line: &str| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (root, files): (_, &[&str]) = match controllers {
            "" => (mount.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|it| it == "memory") => {
                (mount.join("memory"), &["memory.limit_in_bytes"])
            }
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

    fn limit(files: &[(&str, &str)], groups: &str) -> Option<u64> {
        let mount = tempfile::tempdir().expect("a directory");
        for (name, content) in files {
            let path = mount.path().join(name);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("created");
            std::fs::write(path, format!("{content}\n")).expect("written");
        }
        lowest_limit(mount.path(), groups)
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
