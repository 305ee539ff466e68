//! Lists the nodes that a pinned session can use.
//!
//! `run` spreads its clients over the nodes, `cart` starts at the first node that replies, and
//! `demo` queries both sides of a partition. The session itself is the client crate's
//! [`PinnedSession`](quartet_client::blocking::PinnedSession).

use crate::connect::access::Access;
use crate::connect::{self, Retry};
use crate::terminal::exit::Failure;
use quartet_client::blocking::Place;
use std::hash::{BuildHasher, Hasher, RandomState};

/// Returns all nodes in ID order, and the index of the node that replied.
pub fn nodes(access: &Access) -> Result<(Vec<Place>, usize), Failure> {
    nodes_at(&connect::addresses(access)?, access)
}

/// Like [`nodes`], but queries these addresses instead of `--at`.
pub fn nodes_at(addresses: &[String], access: &Access) -> Result<(Vec<Place>, usize), Failure> {
    let reply = connect::send_at(addresses, access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?;
    let view = connect::parse_status(&reply).map_err(Failure::bad_input)?;
    let mut places: Vec<Place> =
        view.nodes.iter().map(|node| Place { node: node.id, address: node.resp.clone() }).collect();
    places.sort_by_key(|place| place.node);
    let asked = places.iter().position(|place| place.node == view.node).unwrap_or_default();
    Ok((places, asked))
}

/// Returns a unique session name, which prefixes the session's request IDs.
pub fn random_name() -> String {
    // The standard library seeds `RandomState` from the OS, differently for each instance.
    format!("{:016x}", RandomState::new().build_hasher().finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique() {
        assert_ne!(random_name(), random_name());
    }
}
