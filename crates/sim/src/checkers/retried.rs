//! The time by which a tentative write competes. That is its own time, unless it follows the retry
//! of a newer write of its key (`docs/internals/arbitration.md`, *Mixed levels*, rule 8).

use super::precedence::holds;
use bytes::Bytes;
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::{Dot, Operation};
use proto::ops::single_key;
use std::collections::BTreeMap;

/// The attempts of one key's requests.
#[derive(Default)]
struct Attempts {
    /// The time of each request's first attempt.
    first: BTreeMap<ClientRequestId, Timestamp>,
    /// Each retry, with that time.
    retries: Vec<(Dot, Timestamp)>,
}

#[derive(Default)]
pub(super) struct Retried {
    keys: BTreeMap<Bytes, Attempts>,
}

impl Retried {
    /// Takes each applied write in the order of its log, and returns its time. `has_reply` is set
    /// if the shard has a reply for its request ID.
    pub(super) fn applied(&mut self, operation: &Operation, has_reply: bool) -> Timestamp {
        let Some(key) = single_key(&operation.write) else { return operation.time };
        let Attempts { first, retries } = self.keys.entry(key.clone()).or_default();
        let followed = retries.iter().filter(|(dot, _)| holds(operation, *dot));
        let time = followed.map(|(_, time)| *time).fold(operation.time, Timestamp::max);
        if has_reply && let Some(id) = &operation.client {
            match first.get(id) {
                Some(first) => retries.push((operation.dot, *first)),
                None => _ = first.insert(id.clone(), time),
            }
        }
        time
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::NodeId;

    use proto::log::tentative::Origin;
    use proto::ops::{KeyWrite, Write};

    #[test]
    fn only_a_write_after_the_retry_has_the_time_of_the_first_attempt() {
        let mut retried = Retried::default();
        let mut apply = |node, number, time, request| {
            let dot = Dot { origin: Origin::first_of(NodeId(node)), number };
            let delete = Write::Key(KeyWrite::Del { keys: vec!["k".into()] });
            let operation = Operation {
                client: Some(ClientRequestId::new("c", request)),

                ..Operation::new(dot, number - 1, Timestamp(time), delete)
            };
            retried.applied(&operation, true).0
        };
        apply(1, 1, 50, 1);
        apply(2, 1, 10, 1);
        assert_eq!([apply(3, 1, 20, 2), apply(2, 2, 20, 3), apply(2, 3, 60, 4)], [20, 50, 60]);
    }
}
