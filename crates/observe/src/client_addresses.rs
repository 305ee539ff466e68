//! Counts a node's open client connections by their IP address, to name the source of a leak.
//!
//! Invariant: there is an entry only for an address with a connection, so the limit of clients
//! bounds the table.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The connections of all frontends and workers.
#[derive(Debug, Default)]
pub struct ClientAddresses(Mutex<BTreeMap<IpAddr, u64>>);

impl ClientAddresses {
    fn counts(&self) -> MutexGuard<'_, BTreeMap<IpAddr, u64>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a new connection.
    pub fn opened(&self, address: IpAddr) {
        *self.counts().entry(address).or_default() += 1;
    }

    /// Counts the end of one.
    pub fn closed(&self, address: IpAddr) {
        let mut counts = self.counts();
        if let Some(left @ 1..) = counts.remove(&address).map(|count| count - 1) {
            counts.insert(address, left);
        }
    }

    /// The address with the most connections, and their number.
    pub fn busiest(&self) -> Option<(IpAddr, u64)> {
        self.counts().iter().map(|(address, count)| (*address, *count)).max_by_key(|(_, count)| *count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_forgotten_with_its_last_connection() {
        let [one, other] = [1, 2].map(|last| IpAddr::from([10, 0, 0, last]));
        let addresses = ClientAddresses::default();
        for address in [one, one, other] {
            addresses.opened(address);
        }
        assert_eq!(addresses.busiest(), Some((one, 2)));
        for address in [one, one] {
            addresses.closed(address);
        }
        assert_eq!(addresses.busiest(), Some((other, 1)));
        addresses.closed(other);
        assert_eq!(addresses.busiest(), None);
    }
}
