//! Serializes the programs that name the same key, in arrival order.
//!
//! Each key has a queue, and a program runs when it is first in all of its queues. It enters them
//! all at once, which prevents deadlock. This only avoids wasted work: correctness comes from
//! validation at the shards.

use bytes::Bytes;
use proto::ids::{ConnectionId, CoreId};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A connection, with the core that has it.
type Client = (CoreId, ConnectionId);

/// The lines of one node.
#[derive(Debug, Default)]
pub(super) struct Turns {
    lines: BTreeMap<Bytes, VecDeque<Client>>,
    /// The keys of each, and in how many lines it is not first.
    places: BTreeMap<Client, (BTreeSet<Bytes>, usize)>,
    ready: BTreeSet<Client>,
}

impl Turns {
    pub(super) fn enter(&mut self, connection: Client, keys: BTreeSet<Bytes>) {
        let mut behind = 0;
        for key in &keys {
            let line = self.lines.entry(key.clone()).or_default();
            behind += usize::from(!line.is_empty());
            line.push_back(connection);
        }
        self.ready.extend((behind == 0).then_some(connection));
        self.places.insert(connection, (keys, behind));
    }

    /// The next client whose turn has come. Each is returned once.
    pub(super) fn next(&mut self) -> Option<Client> {
        self.ready.pop_first()
    }

    pub(super) fn leave(&mut self, connection: Client) {
        let Some((keys, _)) = self.places.remove(&connection) else { return };
        self.ready.remove(&connection);
        for key in keys {
            let line = self.lines.get_mut(&key).expect("it has entered");
            let place = line.iter().position(|other| *other == connection).expect("it has entered");
            line.remove(place);
            match line.front() {
                None => drop(self.lines.remove(&key)),
                Some(next) if place == 0 => {
                    let (_, behind) = self.places.get_mut(next).expect("it has entered");
                    *behind -= 1;
                    self.ready.extend((*behind == 0).then_some(*next));
                }
                Some(_) => {}
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_comes_when_all_before_with_a_common_key_have_left() {
        let mut turns = Turns::default();
        for (keys, id) in ["a", "b", "a b", "b", "b", "c"].into_iter().zip(1..) {
            turns.enter((CoreId::FIRST, ConnectionId(id)), keys.split(' ').map(Bytes::from).collect());
        }
        for (leaves, next) in
            [(0, &[1, 2, 6][..]), (2, &[]), (4, &[]), (1, &[3]), (3, &[5]), (5, &[]), (6, &[])]
        {
            turns.leave((CoreId::FIRST, ConnectionId(leaves)));
            assert_eq!(std::iter::from_fn(|| turns.next()).map(|(_, id)| id.0).collect::<Vec<_>>(), next);
        }
        assert!(turns.lines.is_empty() && turns.places.is_empty());
    }
}
