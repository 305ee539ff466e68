//! Commands that wait for an element: what the node of the client and the leader of the shard tell
//! each other.

use crate::ids::{Incarnation, Slot};
use crate::ops::{ListWrite, Place, Read, SortedSetWrite, Step, StreamRead, StreamWrite, Write};
use crate::reply::Reply;
use crate::slots::slot_of;
use crate::stream_id::StreamId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// BLPOP, BLMOVE, BZPOPMIN, XREAD BLOCK and the like.
#[derive(Clone, Debug, PartialEq)]
pub struct Blocking {
    /// The operations to try, in this order. The keys of each are in one slot, but for those of an
    /// element that moves: there it is the slot of the first. Reads of streams are tried together.
    pub tries: Vec<(Slot, Step)>,
    /// How long the client waits for an element. `None`: for ever.
    pub timeout_ms: Option<u64>,
}

impl Blocking {
    /// The answer when there was no element in time.
    pub fn nothing(&self) -> Reply {
        match self.tries.first() {
            Some((_, Step::Write(Write::List(ListWrite::Move { .. })))) => Reply::Nil,
            _ => Reply::NilArray,
        }
    }

    /// The slots of all its keys.
    pub fn slots(&self) -> Vec<Slot> {
        let to = |step: &Step| match step {
            Step::Write(Write::List(ListWrite::Move { to, .. })) => Some(slot_of(to)),
            _ => None,
        };
        self.tries.iter().flat_map(|(slot, step)| std::iter::once(*slot).chain(to(step))).collect()
    }

    /// All operations as one, for a shard that has all slots.
    pub fn into_one(self) -> Option<Step> {
        let mut tries = self.tries.into_iter().map(|(_, step)| step);
        let mut first = tries.next()?;
        tries.for_each(|other| join(&mut first, other));
        Some(first)
    }
}

/// Adds the keys of an operation to another of the same command.
fn join(into: &mut Step, other: Step) {
    match (into, other) {
        (
            Step::Write(Write::List(ListWrite::PopFirst { keys, .. } | ListWrite::MultiPop { keys, .. })),
            Step::Write(Write::List(
                ListWrite::PopFirst { keys: more, .. } | ListWrite::MultiPop { keys: more, .. },
            )),
        )
        | (
            Step::Write(Write::SortedSet(
                SortedSetWrite::PopFirst { keys, .. } | SortedSetWrite::MultiPop { keys, .. },
            )),
            Step::Write(Write::SortedSet(
                SortedSetWrite::PopFirst { keys: more, .. } | SortedSetWrite::MultiPop { keys: more, .. },
            )),
        ) => keys.extend(more),
        (
            Step::Write(Write::Stream(StreamWrite::ReadGroup { keys, after, .. })),
            Step::Write(Write::Stream(StreamWrite::ReadGroup { keys: more, after: places, .. })),
        ) => {
            keys.extend(more);
            after.extend(places);
        }
        (
            Step::Read(Read::Stream(StreamRead::Read { keys, after, .. })),
            Step::Read(Read::Stream(StreamRead::Read { keys: more, after: places, .. })),
        ) => {
            keys.extend(more);
            after.extend(places);
        }
        _ => {}
    }
}

/// For what a client waits in one key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Awaited {
    /// An element of a list.
    Element,
    /// A member of a sorted set.
    Member,
    /// An entry of a stream behind this id. Everybody who waits gets it.
    Entry(StreamId),
    /// An entry of a stream that this group has not been given.
    EntryFor(Bytes),
}

/// The keys for which an operation waits, and for what.
pub fn awaited(step: &Step) -> Vec<(Bytes, Awaited)> {
    let all = |keys: &[Bytes], what: Awaited| keys.iter().map(|key| (key.clone(), what.clone())).collect();
    match step {
        Step::Write(Write::List(ListWrite::PopFirst { keys, .. } | ListWrite::MultiPop { keys, .. })) => {
            all(keys, Awaited::Element)
        }
        Step::Write(Write::List(ListWrite::Move { from, .. })) => {
            all(std::slice::from_ref(from), Awaited::Element)
        }
        Step::Write(Write::SortedSet(
            SortedSetWrite::PopFirst { keys, .. } | SortedSetWrite::MultiPop { keys, .. },
        )) => all(keys, Awaited::Member),
        Step::Write(Write::Stream(StreamWrite::ReadGroup { keys, group, .. })) => {
            all(keys, Awaited::EntryFor(group.clone()))
        }
        Step::Read(Read::Stream(StreamRead::Read { keys, after, .. })) => {
            let behind = |place: &Place| match place {
                Place::After(id) => Awaited::Entry(*id),
                Place::End => Awaited::Entry(StreamId::MAX),
            };
            keys.iter().cloned().zip(after.iter().map(behind)).collect()
        }
        _ => Vec::new(),
    }
}

/// A step between the node of a client that waits and the leader of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitingStep {
    /// A client of the sender waits for an element in one of these keys. The sender repeats this
    /// until the leader has noted it, and at every new leader.
    Wanted {
        /// The start of the sender.
        incarnation: Incarnation,
        /// The sender's number for it.
        wait: u64,
        /// When the client came, in milliseconds since the Unix epoch: lines are in this order.
        since_ms: u64,
        /// The keys, and for what it waits in each.
        keys: Vec<(Bytes, Awaited)>,
    },
    /// The leader has noted it.
    Noted {
        /// The start of the node that sent it.
        incarnation: Incarnation,
        /// Its number.
        wait: u64,
    },
    /// There is an element, and it is this client's turn.
    Ready {
        /// The start of the node that waits.
        incarnation: Incarnation,
        /// Its number.
        wait: u64,
    },
    /// Nobody waits any more.
    Over {
        /// The start of the sender.
        incarnation: Incarnation,
        /// The sender's number for it.
        wait: u64,
    },
}
