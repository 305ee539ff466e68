//! Request IDs for idempotent writes. Each lane is a separate client name with at most one write in
//! flight.
//!
//! The cluster keeps the latest 64 replies per client name and rejects older sequence numbers. If
//! all writes shared one name, 64 later writes could evict one that is still being retried. One
//! lane per write in flight prevents that. Free lanes are reused, so a client needs about as many
//! names as it has concurrent writes.

/// The request ID of a write: client name, lane and sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RequestId {
    name: u128,
    lane: u32,
    number: u64,
}

impl RequestId {
    /// The argument of `ID` in `WITH`.
    pub(crate) fn id(&self) -> String {
        format!("{:032x}.{}:{}", self.name, self.lane, self.number)
    }
}

/// The lanes of one client.
#[derive(Debug)]
pub(crate) struct Lanes {
    name: u128,
    opened: u32,
    free: Vec<RequestId>,
}

impl Lanes {
    pub(crate) fn new(name: u128) -> Lanes {
        Lanes { name, opened: 0, free: Vec::new() }
    }

    /// Returns an unused request ID in a free lane.
    pub(crate) fn take(&mut self) -> RequestId {
        match self.free.pop() {
            Some(last) => RequestId { number: last.number + 1, ..last },
            None => {
                self.opened += 1;
                RequestId { name: self.name, lane: self.opened, number: 1 }
            }
        }
    }

    /// Frees the lane of a finished write.
    pub(crate) fn release(&mut self, number: RequestId) {
        self.free.push(number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lane_is_used_again_with_the_next_number_and_never_by_two_writes_at_once() {
        let mut lanes = Lanes::new(0xab);
        let first = lanes.take();
        let second = lanes.take();
        assert_eq!(first.id(), format!("{:032x}.1:1", 0xab));
        assert_eq!(second.id(), format!("{:032x}.2:1", 0xab));
        lanes.release(first);
        assert_eq!(lanes.take().id(), format!("{:032x}.1:2", 0xab));
        assert_eq!(lanes.take().id(), format!("{:032x}.3:1", 0xab));
    }

    #[test]
    fn the_longest_name_is_within_the_clusters_limit() {
        let number = RequestId { name: u128::MAX, lane: u32::MAX, number: u64::MAX };
        let id = number.id();
        let (name, _) = id.rsplit_once(':').unwrap();
        assert!(name.len() <= proto::limits::MAX_CLIENT_NAME_BYTES);
    }
}
