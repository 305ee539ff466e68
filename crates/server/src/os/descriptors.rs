//! The file descriptor limit, and the share of it that clients get.
//!
//! Sockets and data files share the limit, and an ordinary shell's soft limit is 1,024. So the node
//! raises the soft limit to the hard limit at startup, and reserves enough for its files and peers.
//! If the limit is too low for that, clients get half.

use crate::disk::MAX_OPEN_FILES;
use crate::links::Links;
use proto::limits::MAX_CONNECTIONS;
use rustix::process::{Resource, getrlimit, setrlimit};

/// Connections beyond the limit that a frontend accepts briefly, to send them an error.
pub(crate) const FAREWELLS: usize = 64;
/// Ports, clocks, pipes, name lookups, `/proc`.
const SUNDRIES: usize = 64;
/// Descriptors of each additional worker: a poll, its duplicate and a waker.
const OF_SIBLING: usize = 3;
/// Descriptors that the node reserves: links, the files of both disk threads, and clients that are
/// being rejected.
const OWN: usize = Links::TOKENS + 2 * MAX_OPEN_FILES + 2 * FAREWELLS + SUNDRIES;

/// Raises the limit as far as this process may, and returns how many clients may be connected at
/// once.
pub(crate) fn places(cores: u8) -> usize {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        // On Linux this is the call `prlimit64`, which the service's filter lets through.
        let raised = rustix::process::Rlimit { current: limit.maximum, ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::warn!("cannot raise the file descriptor limit: {error}");
        }
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let places = places_within(limit, cores);
    if places < MAX_CONNECTIONS {
        tracing::warn!(
            "the file descriptor limit is {limit}, so at most {places} clients can connect instead of {MAX_CONNECTIONS}; raise the hard limit (`ulimit -Hn`, LimitNOFILE=)"
        );
    }
    places
}

/// How many clients a limit allows. The HTTP frontend may accept a tenth more.
fn places_within(limit: u64, cores: u8) -> usize {
    let limit = usize::try_from(limit).unwrap_or(usize::MAX);
    let own = OWN + OF_SIBLING * usize::from(cores.saturating_sub(1));
    ((limit - own.min(limit / 2)) / 11 * 10).min(MAX_CONNECTIONS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_node_keeps_what_it_needs_and_half_of_little() {
        assert_eq!(places_within(u64::MAX, 1), MAX_CONNECTIONS);
        let places = places_within(4096, 1);
        assert!(places + places / 10 + OWN <= 4096 && places > 2_900, "{places}");
        assert_eq!(places_within(4096, 12), places - 30);
        assert_eq!(places_within(256, 1), 110);
        assert!((700..1_000).contains(&OWN), "{OWN} descriptors are reserved");
    }
}
