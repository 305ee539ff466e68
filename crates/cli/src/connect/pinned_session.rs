//! Chooses the node for a session that is pinned to one.
//!
//! `run` spreads its clients over the nodes, `cart` begins at the node that answers first, and
//! `demo` asks both sides of a partition. The session itself is the client crate's
//! [`PinnedSession`](client::blocking::PinnedSession).

use crate::connect::access::Access;
use crate::terminal::exit::Failure;
use crate::connect::{self, Kind};
use crate::connect::view::View;
use client::blocking::Place;
use std::hash::{BuildHasher, Hasher, RandomState};

/// All nodes in the order of their ids, and the index of the one that answered.
pub(crate) fn places(access: &Access) -> Result<(Vec<Place>, usize), Failure> {
    places_at(&connect::addresses(access)?, access)
}

/// The same, found at these addresses instead of the arguments'.
pub(crate) fn places_at(addresses: &[String], access: &Access) -> Result<(Vec<Place>, usize), Failure> {
    let reply = connect::ask_at(addresses, access, &[b"QUARTET", b"STATUS"], Kind::Question)?;
    let view = View::from_reply(&reply).map_err(Failure::bad_input)?;
    let mut places: Vec<Place> =
        view.nodes.iter().map(|node| Place { node: node.id, address: node.resp.clone() }).collect();
    places.sort_by_key(|place| place.node);
    let asked = places.iter().position(|place| place.node == view.node).unwrap_or_default();
    Ok((places, asked))
}

/// A name that no other session has. A session numbers its writes under it.
pub(crate) fn random_name() -> String {
    // The standard library seeds these from the system, and makes no two alike.
    format!("{:016x}", RandomState::new().build_hasher().finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_two_names_are_alike() {
        assert_ne!(random_name(), random_name());
    }
}
