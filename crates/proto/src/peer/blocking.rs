//! Blocking commands, and the messages about them between the coordinator and the shard leader.

use crate::ids::{Incarnation, Slot};
use crate::ops::{
    ListWrite, Read, SortedSetWrite, Step, StreamCursor, StreamRead, StreamWrite, StringWrite, Write,
};

use crate::ops::keys_of_write;
use crate::request::command::Across;
use crate::values::slots::slot_of;
use crate::values::stream_id::StreamId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// BLPOP, BLMOVE, BZPOPMIN, XREAD BLOCK and the like.
#[derive(Clone, Debug, PartialEq)]
pub struct Blocking {
    /// The operations to try, in order. The keys of each are in one slot, except for a move, whose
    /// slot is that of the source. Stream reads are tried together.
    pub tries: Vec<(Slot, Step)>,
    /// How long the client blocks. `None` means no timeout.
    pub timeout_ms: Option<u64>,
    /// How long the client has waited before this command, which counts for its position in a
    /// queue.
    pub waited_ms: u64,
}

impl Blocking {
    /// The slots of all its keys.
    pub fn slots(&self) -> Vec<Slot> {
        let to = |step: &Step| match step {
            Step::Write(Write::List(ListWrite::Move { to, .. })) => Some(slot_of(to)),
            _ => None,
        };
        self.tries.iter().flat_map(|(slot, step)| std::iter::once(*slot).chain(to(step))).collect()
    }

    /// Whether it takes a lock. It then joins the queue before its first attempt, so that it
    /// overtakes no other client.
    pub fn takes_lock(&self) -> bool {
        matches!(self.tries[..], [(_, Step::Write(Write::String(_)))])
    }

    /// The command as one write, which can have a request ID, unless it may wait. One write cannot
    /// return a stream in parts either, so a read of streams needs `COUNT`.
    pub fn as_single_write(&self) -> Option<Across> {
        if self.timeout_ms != Some(0) || self.takes_lock() {
            return None;
        }
        let step = self.clone().into_one().filter(|step| !step.drains_streams())?;
        let keys = keys_of_write(step.as_write()?)?.into_iter().cloned().collect();
        Some(Across { keys, step })
    }

    /// All operations as one, for a shard that has all slots.
    pub fn into_one(self) -> Option<Step> {
        let mut tries = self.tries.into_iter().map(|(_, step)| step);
        let mut first = tries.next()?;
        for other in tries {
            join(&mut first, other);
        }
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

/// The event on one key that a blocked client waits for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Awaited {
    /// An element of a list.
    Element,
    /// A member of a sorted set.
    Member,
    /// A stream entry after this ID. Every blocked client receives it.
    Entry(StreamId),
    /// A stream entry that has not been delivered to this consumer group.
    EntryFor(Bytes),
    /// The absence of the key.
    Absence,
    /// Like `EntryFor`, or a pending entry of that group that has been idle for this many
    /// milliseconds.
    EntryOrClaim(Bytes, u64),
}

/// The keys that an operation blocks on, each with the awaited event.
pub fn awaited(step: &Step) -> Vec<(Bytes, Awaited)> {
    let all = |keys: &[Bytes], what: Awaited| keys.iter().map(|key| (key.clone(), what.clone())).collect();
    match step {
        Step::Write(Write::List(ListWrite::PopFirst { keys, .. } | ListWrite::MultiPop { keys, .. })) => {
            all(keys, Awaited::Element)
        }
        Step::Write(Write::List(ListWrite::Move { from, .. })) => {
            all(std::slice::from_ref(from), Awaited::Element)
        }
        Step::Write(Write::String(StringWrite::Set { key, .. })) => vec![(key.clone(), Awaited::Absence)],
        Step::Write(Write::SortedSet(
            SortedSetWrite::PopFirst { keys, .. } | SortedSetWrite::MultiPop { keys, .. },
        )) => all(keys, Awaited::Member),
        Step::Write(Write::Stream(StreamWrite::ReadGroup { keys, group, no_ack, .. })) => {
            match no_ack.options() {
                Some(claim) => all(keys, Awaited::EntryOrClaim(group.clone(), claim.min_idle_ms)),
                None => all(keys, Awaited::EntryFor(group.clone())),
            }
        }
        Step::Read(Read::Stream(StreamRead::Read { keys, after, .. })) => {
            let behind = |place: &StreamCursor| match place {
                StreamCursor::After(id) => Awaited::Entry(*id),
                StreamCursor::Last => Awaited::Entry(StreamId::ZERO),
                StreamCursor::End => Awaited::Entry(StreamId::MAX),
            };
            keys.iter().cloned().zip(after.iter().map(behind)).collect()
        }
        _ => Vec::new(),
    }
}

/// A message between the node of a blocked client and the shard leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum WaitingStep {
    /// A client of the sender blocks on these keys. The sender repeats this until the leader
    /// acknowledges it, and again for every new leader.
    Wanted {
        /// The sender's incarnation.
        incarnation: Incarnation,
        /// The sender's ID for this wait.
        wait: u64,
        /// When the client blocked, in milliseconds since the Unix epoch. Queues are in this order.
        since_ms: u64,
        /// The keys, each with the awaited event.
        keys: Vec<(Bytes, Awaited)>,
    },
    /// The leader has registered the wait.
    Noted {
        /// The incarnation of the waiting node.
        incarnation: Incarnation,
        /// The ID of the wait.
        wait: u64,
    },
    /// An element is available, and this client is first in the queue.
    Ready {
        /// The incarnation of the waiting node.
        incarnation: Incarnation,
        /// The ID of the wait.
        wait: u64,
    },
    /// The client is no longer blocked.
    Over {
        /// The sender's incarnation.
        incarnation: Incarnation,
        /// The sender's ID for this wait.
        wait: u64,
    },
}
