//! The file descriptor limit, and the share of it that clients get.
//!
//! Sockets and data files share the limit, and an ordinary shell's soft limit is 1,024. So the node
//! raises the soft limit to the hard limit at startup, and reserves enough for its files and peers.
//! If the limit is too low for that, clients get half, and each part of the reserve shrinks in
//! proportion. So connections that are only being rejected never take the descriptors of the WAL.

use crate::disk::MAX_OPEN_FILES;
use crate::limits::MAX_OVERFLOW_CONNECTIONS;
use crate::links::Links;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit, setrlimit};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

/// Ports, clocks, pipes, name lookups, `/proc`.
const MISC_DESCRIPTORS: usize = 64;
/// Descriptors of each additional worker: a poll, its duplicate and a waker.
const PER_EXTRA_WORKER: usize = 3;
/// Descriptors that the node reserves: links, the files of both disk threads, and clients beyond
/// the limits.
const RESERVED: usize =
    Links::TOKENS + 2 * MAX_OPEN_FILES + resp::MAX_LINGERING + MAX_OVERFLOW_CONNECTIONS + MISC_DESCRIPTORS;

/// The smallest share of any part of the reserve.
const MIN_SHARE: usize = 4;

/// The errors for lack of a descriptor. The limit belongs to the process, and so does this count.
static SHORTAGES: AtomicU64 = AtomicU64::new(0);

/// Raises the limit as far as this process may, and returns how many of the wanted clients may be
/// connected at once.
pub(crate) fn raise_limit(wanted: usize, cores: u8) -> usize {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        // On Linux this is the call `prlimit64`, which the service's filter lets through.
        let raised = rustix::process::Rlimit { current: limit.maximum, ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::warn!("cannot raise the file descriptor limit: {error}");
        }
    }
    let limit = self::limit();
    let max_clients = max_clients_within(limit, cores).min(wanted);
    if max_clients < wanted {
        tracing::warn!(
            "the file descriptor limit is {limit}, so at most {max_clients} clients can connect instead of {wanted}; raise the hard limit (`ulimit -Hn`, LimitNOFILE=)"
        );
    }
    max_clients
}

/// The process's limit.
pub(crate) fn limit() -> u64 {
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// How many descriptors a part of the reserve may use, if it would use `usual` under a high limit.
pub(crate) fn share_of_reserve(usual: usize) -> usize {
    share_within(limit(), usual)
}

fn share_within(limit: u64, usual: usize) -> usize {
    let reserve = RESERVED.min(usize::try_from(limit / 2).unwrap_or(usize::MAX));
    (usual * reserve / RESERVED).max(MIN_SHARE)
}

/// Whether an error means that this process, or the whole machine, has as many files open as it
/// may. Such errors are counted.
pub(crate) fn note_shortage(error: &io::Error) -> bool {
    let is_shortage = matches!(Errno::from_io_error(error), Some(Errno::MFILE | Errno::NFILE));
    SHORTAGES.fetch_add(is_shortage.into(), Ordering::Relaxed);
    is_shortage
}

/// How many there have been.
pub(crate) fn shortages() -> u64 {
    SHORTAGES.load(Ordering::Relaxed)
}

/// How many clients a limit allows. The HTTP frontend may accept a tenth more.
fn max_clients_within(limit: u64, cores: u8) -> usize {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let own = RESERVED + PER_EXTRA_WORKER * usize::from(cores.saturating_sub(1));
    (limit - own.min(limit / 2)) / 11 * 10
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_reserves_its_descriptors_up_to_half_of_the_limit() {
        assert!(max_clients_within(u64::MAX, 1) > resp::limits::MAX_CONNECTIONS);
        let max_clients = max_clients_within(4096, 1);
        assert!(max_clients + max_clients / 10 + RESERVED <= 4096 && max_clients > 2_900, "{max_clients}");
        assert_eq!(max_clients_within(4096, 12), max_clients - 30);
        assert_eq!(max_clients_within(256, 1), 110);
        assert!((700..1_000).contains(&RESERVED), "{RESERVED} descriptors are reserved");
    }

    #[test]
    fn clients_and_the_parts_of_the_reserve_leave_room_under_any_limit() {
        assert_eq!(share_within(4096, MAX_OPEN_FILES), MAX_OPEN_FILES);
        for limit in (128..4096).step_by(8) {
            let clients = max_clients_within(limit, 1);
            let parts = [MAX_OPEN_FILES, MAX_OPEN_FILES, resp::MAX_LINGERING, MAX_OVERFLOW_CONNECTIONS];
            let used = clients
                + clients.div_ceil(10)
                + parts.map(|it| share_within(limit, it)).iter().sum::<usize>();
            assert!(used as u64 + 40 <= limit, "{used} of {limit}");
        }
    }
}
