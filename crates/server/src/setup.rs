//! Finds out which precautions for production this node has. `doctor::precautions` reports them.

use crate::config::Config;
use crate::os::{cgroup, memory};
use proto::status::{SetupStatus, Storage};
use resp::security::UserTable;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

/// Kubernetes sets this variable in every container.
const KUBERNETES_VARIABLE: &str = "KUBERNETES_SERVICE_HOST";

/// The node's precautions.
#[derive(Debug)]
pub(crate) struct Setup {
    /// Those that are fixed at its start.
    at_start: SetupStatus,
    was_scraped: AtomicBool,
}

impl Setup {
    pub(crate) fn of(config: &Config) -> Setup {
        let memory_bytes = cgroup::memory_bytes().unwrap_or_else(memory::total_bytes);
        let at_start = SetupStatus {
            is_join_incomplete: is_join_incomplete(config),
            storage: storage_of(&config.data),
            available_memory_bytes: (memory_bytes > 0).then_some(memory_bytes),
            lacks_wait_if_left: !config.wait_if_left && std::env::var_os(KUBERNETES_VARIABLE).is_some(),
            has_admin_password: config.admin_password.is_some(),
            ..SetupStatus::default()
        };
        Setup { at_start, was_scraped: AtomicBool::new(false) }
    }

    /// Records that a client has read the metrics.
    pub(crate) fn record_scrape(&self) {
        self.was_scraped.store(true, Ordering::Relaxed);
    }

    pub(crate) fn status(&self, users: &UserTable) -> SetupStatus {
        SetupStatus {
            was_scraped: self.was_scraped.load(Ordering::Relaxed),
            open_users: users.count_open(),
            has_only_administrators: users.has_only_administrators(),
            ..self.at_start
        }
    }
}

/// Whether nodes with these options and new disks could bootstrap a second cluster. With `--join`
/// alone, a node never bootstraps.
fn is_join_incomplete(config: &Config) -> bool {
    let Some(expected) = config.expected_nodes() else { return false };
    let listed = config.join.len();
    // The list may omit this node, or have it under another name.
    let [own, ..] = config.advertised();
    let omits_only_itself = listed + 1 == expected && !config.join.contains(&own);
    listed == 0 || listed != expected && !omits_only_itself
}

fn storage_of(dir: &Path) -> Storage {
    let device = |path: &Path| std::fs::metadata(path).map(|it| it.dev()).ok();
    let is_on_root = device(dir).is_some() && device(dir) == device(Path::new("/"));
    unusual_storage_of(dir).unwrap_or(if is_on_root { Storage::Root } else { Storage::Volume })
}

/// The numbers are those of `statfs(2)`.
#[cfg(target_os = "linux")]
fn unusual_storage_of(dir: &Path) -> Option<Storage> {
    const TMPFS: u32 = 0x0102_1994;
    const RAMFS: u32 = 0x8584_58f6;
    const OVERLAY: u32 = 0x794c_7630;
    const NFS: u32 = 0x6969;
    const CIFS: u32 = 0xff53_4d42;
    const SMB2: u32 = 0xfe53_4d42;
    const CEPH: u32 = 0x00c3_6400;
    const PLAN_9: u32 = 0x0102_1997;
    const FUSE: u32 = 0x6573_5546;
    match rustix::fs::statfs(dir).ok()?.f_type as u32 {
        TMPFS | RAMFS | OVERLAY => Some(Storage::Volatile),
        NFS | CIFS | SMB2 | CEPH | PLAN_9 | FUSE => Some(Storage::Remote),
        _ => None,
    }
}

#[cfg(not(target_os = "linux"))]
fn unusual_storage_of(_dir: &Path) -> Option<Storage> {
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use metadata::Address;

    #[test]
    fn join_is_complete_if_it_lists_the_initial_members_or_never_bootstraps() {
        let is_incomplete = |ports: &[u16], bootstrap_expect| {
            let join = ports.iter().map(|port| Address::new("127.0.0.1", *port)).collect();
            is_join_incomplete(&Config { join, bootstrap_expect, ..Config::new("data".into()) })
        };
        assert!(!is_incomplete(&[7201, 7202, 7203], Some(3)));
        assert!(!is_incomplete(&[7202, 7203], Some(3)));
        assert!(!is_incomplete(&[7202], None));
        assert!(is_incomplete(&[], None));
        assert!(is_incomplete(&[], Some(1)));
        assert!(is_incomplete(&[7201, 7202], Some(3)));
        assert!(is_incomplete(&[7201, 7202, 7203, 7204], Some(3)));
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn shared_memory_is_volatile() {
        assert_eq!(storage_of(Path::new("/dev/shm")), Storage::Volatile);
        assert_eq!(storage_of(Path::new("/proc")), Storage::Volume);
    }
}
