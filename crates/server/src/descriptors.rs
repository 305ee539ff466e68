//! File descriptors: how many this process may have, and how many of them clients get.
//!
//! Sockets and the files of the data folder share them, and the soft limit of an ordinary shell is
//! 1,024. So the node raises the soft limit to the hard one at its start, and reserves what it
//! needs for its own files and peers. Where the limit is too low for that, clients get half.

use crate::disk::MAX_OPEN_FILES;
use crate::links::Links;
use proto::limits::MAX_CONNECTIONS;
use rustix::process::{Resource, getrlimit, setrlimit};

/// Clients beyond the limit that a front lets in for a moment, to send them the refusal.
pub(crate) const FAREWELLS: usize = 64;
/// Ports, clocks, pipes, name lookups, `/proc`.
const SUNDRIES: usize = 64;
/// What each core but the first adds: a poll, a copy of it and a waker.
const OF_SIBLING: usize = 3;
/// Descriptors that the node keeps for itself: links, the files of both disk threads, and clients
/// that are being refused.
const OWN: usize = Links::TOKENS + 2 * MAX_OPEN_FILES + 2 * FAREWELLS + SUNDRIES;

/// Raises the limit as far as this process may, and returns how many clients may be connected at
/// once.
pub(crate) fn places(cores: u8) -> usize {
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum {
        // On Linux this is the call `prlimit64`, which the service's filter lets through.
        let raised = rustix::process::Rlimit { current: limit.maximum, ..limit };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            tracing::warn!("the limit of file descriptors cannot be raised: {error}");
        }
    }
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let places = places_within(limit, cores);
    if places < MAX_CONNECTIONS {
        tracing::warn!(
            "this process may have {limit} file descriptors, so {places} clients are served at once, and not {MAX_CONNECTIONS}; raise the hard limit (`ulimit -Hn`, LimitNOFILE=)"
        );
    }
    places
}

/// How many clients a limit has room for. HTTP may have a tenth more than that (`frontends::http`).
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
        assert!((700..1_000).contains(&OWN), "{OWN}: what a limit of 1,024 would not hold beside clients");
    }
}
