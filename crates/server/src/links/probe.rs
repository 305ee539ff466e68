//! Finds out which node listens at a peer address, for the checks before a start (`preflight`).
//!
//! The handshake of a transient connection already has the other side's cluster and node. So a
//! probe sends no message, and works with nodes of earlier versions.

use super::Links;
use super::handshake::Hello;
use metadata::Address;
use metadata::bootstrap::Probe;
use proto::time::Mono;

impl Links {
    /// The current state of the connection to an address. The first call opens it.
    pub(crate) fn probe(&mut self, address: &Address, now: Mono) -> Probe {
        let own_start = self.me.start;
        let Some(outgoing) = self.transient(address, now) else { return Probe::Unreachable };
        let peer = if outgoing.link.is_up() { outgoing.peer.as_ref() } else { None };
        match peer {
            Some(hello) if hello.start == own_start => Probe::Itself,
            Some(hello) => {
                hello.cluster.map_or(Probe::Empty, |cluster| Probe::Member { cluster, node: hello.node })
            }
            None if outgoing.link.is_refused() => Probe::Closed,
            None if outgoing.link.has_failed() => Probe::Unreachable,
            None => Probe::Pending,
        }
    }

    /// Whether the node at a probed address runs the previous release.
    pub(crate) fn runs_previous_release(&mut self, address: &Address, now: Mono) -> bool {
        let hello = self.transient(address, now).and_then(|outgoing| outgoing.peer.as_ref());
        hello.is_some_and(Hello::is_of_previous_release)
    }
}
