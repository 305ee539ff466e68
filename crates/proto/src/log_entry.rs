//! The entries of a group's log. Each holds one command, the leader's clock when it was proposed,
//! and the number that makes it take effect once.
//!
//! An entry's bytes are `postcard` of [`LogEntry`]; consensus carries them as they are. The commit
//! timestamp is not in the entry. Each replica computes the same one when it applies it:
//! `max(proposed, last + 1)` (`docs/internals/protocol.md`, *Time*, rule 2).

use crate::hlc::Timestamp;
use crate::ids::{CoordinatorId, Incarnation, ReplicaId};
use crate::ops::{Read, Transaction, Write};
use crate::script::Program;
use crate::tentative::{Operation, Origin, Watermark};
use crate::two_phase::{Commit, Prepare, TransactionId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// The place of a forwarded write in its stream: all strong writes from one coordinator to one
/// shard, in order.
///
/// The dedup table keeps the number up to which each stream is applied. The state machine applies a
/// write only if that number equals `previous`. If the write's own number is not above it, the
/// write is a repetition and gets its old answer. Anything else is a gap: the entry changes
/// nothing, and the coordinator sends again. So a change of leader never applies a write twice and
/// never reorders writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamPosition {
    /// The node and core that hold the client's connection.
    pub coordinator: CoordinatorId,
    /// The start of that node.
    pub incarnation: Incarnation,
    /// The write's number in this stream, from 1.
    pub number: u64,
    /// The number before it. The coordinator leaves out numbers whose deadline passed before they
    /// were sent.
    pub previous: u64,
    /// The coordinator has every reply up to this number, so replicas may drop them.
    pub acknowledged: u64,
}

/// A number that a client gave to its write, so that the client can repeat it safely
/// (`WITH … ID client:n`).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ClientNumber {
    /// The client's own name. It must be unique for as long as the client repeats writes.
    pub client: Bytes,
    /// The client's number for the write, rising from 1.
    pub number: u64,
}

/// The use that an entry makes of its number in the stream. The number is used up in any case. Only
/// the first entry with it counts, so the client's answer is true of every attempt.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Deed {
    /// Nothing, and no client waits: the deadline passed while it was unclear whether a leader had
    /// the write.
    Nothing,
    /// It applies the write.
    Apply(Write),
    /// Nothing: the write would grow the data, and the leader's memory was full.
    RefuseForMemory,
    /// Nothing: the write would grow the data, and the leader's disk was nearly full.
    RefuseForDisk,
    /// It changes nothing and answers a read from the state at this place. The client sent the read
    /// between two writes of its connection (`docs/internals/decisions/0043`). The entry holds it as bytes
    /// that only an answering node decodes. So reads may change from version to version, and old
    /// logs stay valid.
    Read(Bytes),
    /// It applies several operations together.
    Together(Box<Transaction>),
    /// Scripts, on their way to the leader, which runs them. The log has what they did
    /// (`Together`).
    Run(Box<Program>),
    /// The shard takes part in a transaction over several shards. Until the entry with its outcome
    /// nothing else is carried out.
    Prepare(Box<Prepare>),
    /// It commits a transaction over several shards, and carries out its part in this one.
    Commit(Box<Commit>),
}

impl Deed {
    /// The deed of a read that stands in the log.
    pub fn reading(read: &Read) -> Deed {
        Deed::Read(Bytes::from(postcard::to_stdvec(read).expect("encoding to memory cannot fail")))
    }

    /// Decodes the read of a [`Deed::Read`]; `None` if this version cannot.
    pub fn asked(read: &[u8]) -> Option<Read> {
        postcard::from_bytes(read).ok()
    }

    /// Whether it shows only when it is applied if it does anything.
    pub fn may_do_nothing(&self) -> bool {
        match self {
            Deed::Together(transaction) => !transaction.watches.is_empty(),
            Deed::Run(program) => !program.watches.is_empty(),
            Deed::Prepare(_) | Deed::Commit(_) => true,
            _ => false,
        }
    }

    /// About how many bytes the deed occupies.
    pub fn weight_bytes(&self) -> usize {
        match self {
            Deed::Apply(write) => write.weight_bytes(),
            Deed::Read(read) => 64 + read.len(),
            Deed::Together(transaction) => transaction.weight_bytes(),
            Deed::Run(program) => program.weight_bytes(),
            Deed::Prepare(part) => 64 + part.transaction.weight_bytes(),
            Deed::Commit(part) => 64 + 8 * part.participants.len() + part.transaction.weight_bytes(),
            Deed::Nothing | Deed::RefuseForMemory | Deed::RefuseForDisk => 64,
        }
    }
}

/// One command of a group's log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum LogEntry {
    /// An empty entry: it moves the shard's safe time on, so that keys expire and readers can be
    /// answered.
    Empty {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
    },
    /// A write to a shard.
    Write {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The write's place in its stream.
        position: StreamPosition,
        /// The client's own number, if it gave one.
        client: Option<ClientNumber>,
        /// The use of its number.
        deed: Deed,
    },
    /// A change of the directory (`directory::Change`, encoded by that crate). It is idempotent, so
    /// it needs no number.
    Directory {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The encoded change.
        change: Bytes,
    },
    /// A tentative write, to be resolved. Any node that holds it may have sent it to the leader,
    /// and more than once. The state machine takes the writes of each origin in order, each once.
    Tentative {
        /// The leader's clock when it proposed: later than everything on which the write depends.
        proposed: Timestamp,
        /// The tentative write.
        operation: Operation,
    },
    /// Raises the gc floor: the histories of keys up to `gc_floor` may go. An assignment whose
    /// origin had seen less is superseded from now on.
    GcFloor {
        /// The leader's clock when it proposed: later than all watermarks.
        proposed: Timestamp,
        /// The new gc floor.
        gc_floor: Timestamp,
        /// The newest watermarks that the leader has. The dots that they cover leave the keys'
        /// histories.
        watermarks: Vec<Watermark>,
    },
    /// The same as `Admitted`, of an earlier version. It says nothing about the origin's writes.
    Rebuilt {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The replica.
        replica: ReplicaId,
        /// The number that the replica drew when it began anew. Only the replica that drew it is
        /// meant.
        nonce: u64,
        /// The replica's data folder, counted from 1. With another folder it is another origin.
        folder: u32,
    },
    /// An origin whose data folder is gone takes no part any more. Its writes that are not resolved
    /// by now never will be, and no session waits for them.
    Closed {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The origin.
        origin: Origin,
    },
    /// The clocks of a majority were set forward, so this much of the time up to here has not
    /// really passed. Replies in the dedup table are kept for so much longer.
    Stepped {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// By how much, in milliseconds.
        by_ms: u64,
    },
    /// Very many keys expire at once. From this entry on they are absent, and this entry and those
    /// after it remove their items a few at a time. Without it, the first entry after an expiry
    /// removes all expired items.
    Expire {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// How many items this entry removes at most.
        most: u32,
    },
    /// Takes a replica in that is new, or has lost what it had promised and is being rebuilt. It
    /// may take a snapshot that contains this entry. From here on the shard lists its origin.
    Admitted {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The replica.
        replica: ReplicaId,
        /// The number that the replica drew when it began anew. Only the replica that drew it is
        /// meant.
        nonce: u64,
        /// The replica's data folder, counted from 1. With another folder it is another origin.
        folder: u32,
        /// Nothing of this origin up to this number is unresolved in the shard.
        base: u64,
    },
    /// A node without a replica of this shard holds no unresolved write of it. So the shard need
    /// not ask its origin any more.
    Left {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The origin.
        origin: Origin,
        /// When the shard listed it. If it was listed again later, it stays.
        since: Timestamp,
    },
    /// The outcome of a transaction over several shards. If this shard has prepared it, its part is
    /// carried out or dropped.
    Decided {
        /// The leader's clock when it proposed: not earlier than the commit.
        proposed: Timestamp,
        /// The transaction.
        id: TransactionId,
        /// When it was committed; `None` if it never will be.
        committed: Option<Timestamp>,
    },
    /// All participants of these transactions have the outcome, so the shard that has decided them
    /// forgets it.
    Finished {
        /// The leader's clock when it proposed.
        proposed: Timestamp,
        /// The transactions.
        ids: Vec<TransactionId>,
    },
}

impl LogEntry {
    /// The leader's clock when it proposed the entry.
    pub fn proposed(&self) -> Timestamp {
        match self {
            LogEntry::Empty { proposed }
            | LogEntry::Write { proposed, .. }
            | LogEntry::Tentative { proposed, .. }
            | LogEntry::GcFloor { proposed, .. }
            | LogEntry::Directory { proposed, .. }
            | LogEntry::Rebuilt { proposed, .. }
            | LogEntry::Closed { proposed, .. }
            | LogEntry::Stepped { proposed, .. }
            | LogEntry::Expire { proposed, .. }
            | LogEntry::Admitted { proposed, .. }
            | LogEntry::Left { proposed, .. }
            | LogEntry::Decided { proposed, .. }
            | LogEntry::Finished { proposed, .. } => *proposed,
        }
    }

    /// Whether these are the bytes of an entry for which no client waits. The origin has already
    /// answered a tentative write; gc floors and expiries are housekeeping.
    pub fn is_unhurried(bytes: &[u8]) -> bool {
        matches!(bytes.first(), Some(3 | 4 | 8 | 10 | 12))
    }

    /// The key of a strong write, found without decoding the entry. Nearly all writes begin with
    /// their key; for the others these are any bytes, so they serve only as a hint.
    pub fn likely_key(bytes: &[u8]) -> Option<&[u8]> {
        type Head<'a> = (Timestamp, StreamPosition, Option<(&'a [u8], u64)>);
        let [1, write @ ..] = bytes else { return None };
        let (_, [1, _family, _kind, fields @ ..]) = postcard::take_from_bytes::<Head<'_>>(write).ok()? else {
            return None;
        };
        postcard::from_bytes(fields).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::NodeId;
    use crate::ops::{StringRead, StringWrite};
    use crate::tentative::{Dot, Dots};

    /// Logs outlive the program that wrote them. The first two deeds have the bytes of an optional
    /// write, which stood there before.
    #[test]
    fn deeds_are_written_as_they_always_were() {
        let write = Write::String(StringWrite::GetDel { key: Bytes::from_static(b"k") });
        let bytes = |deed: &Deed| postcard::to_stdvec(deed).expect("encoding to memory cannot fail");
        assert_eq!(bytes(&Deed::Nothing), bytes_of(&None));
        assert_eq!(bytes(&Deed::Apply(write.clone())), bytes_of(&Some(write)));
        assert_eq!(bytes(&Deed::RefuseForMemory), [2]);
        assert_eq!(bytes(&Deed::RefuseForDisk), [3]);
        let read = Read::String(StringRead::Get { key: Bytes::from_static(b"k") });
        assert_eq!(bytes(&Deed::reading(&read)), [4, 4, 0, 0, 1, b'k']);
        assert_eq!(Deed::asked(&[0, 0, 1, b'k']), Some(read));
        assert_eq!(Deed::asked(&[255]), None);
    }

    #[test]
    fn only_tentative_operations_and_housekeeping_are_in_no_hurry() {
        let proposed = Timestamp(7);
        let write = Write::String(StringWrite::GetDel { key: Bytes::from_static(b"k") });
        let dot = Dot { origin: Origin::first_of(NodeId(1)), number: 2 };
        let operation = Operation {
            dot,
            predecessor: 1,
            time: proposed,
            seen: proposed,
            held: Dots::NONE,
            dep_hlc: proposed,
            dots: Dots::NONE,
            client: None,
            write,
        };
        let position = StreamPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number: 1,
            previous: 0,
            acknowledged: 0,
        };
        let is_unhurried =
            |entry: &LogEntry| LogEntry::is_unhurried(&postcard::to_stdvec(entry).expect("it is memory"));
        assert!(is_unhurried(&LogEntry::Tentative { proposed, operation }));
        assert!(is_unhurried(&LogEntry::GcFloor { proposed, gc_floor: proposed, watermarks: vec![] }));
        assert!(is_unhurried(&LogEntry::Expire { proposed, most: 9 }));
        assert!(is_unhurried(&LogEntry::Finished { proposed, ids: vec![] }));
        let id = TransactionId::default();
        assert!(!is_unhurried(&LogEntry::Decided { proposed, id, committed: None }));
        assert!(!is_unhurried(&LogEntry::Empty { proposed }));
        assert!(!is_unhurried(&LogEntry::Write { proposed, position, client: None, deed: Deed::Nothing }));
        assert!(!is_unhurried(&LogEntry::Directory { proposed, change: Bytes::new() }));
        assert!(!LogEntry::is_unhurried(&[]), "the consensus library's own");
    }

    #[test]
    fn the_key_of_a_write_is_found_without_decoding_its_entry() {
        let position = StreamPosition {
            coordinator: CoordinatorId(1),
            incarnation: Incarnation(1),
            number: 300,
            previous: 299,
            acknowledged: 0,
        };
        let numbered = Some(ClientNumber { client: Bytes::from_static(b"me"), number: 7 });
        for line in ["SET key v", "INCR key", "HSET key f v", "LPUSH key v", "ZADD key 1 m"] {
            let words: Vec<Bytes> = line.split(' ').map(|word| Bytes::from_static(word.as_bytes())).collect();
            let command = crate::commands::parse_request(&words).expect(line).request.command;
            let crate::command::Command::Write { write, .. } = command else { panic!("{line} writes") };
            for client in [None, numbered.clone()] {
                let deed = Deed::Apply(write.clone());
                let entry = LogEntry::Write { proposed: Timestamp(1 << 60), position, client, deed };
                let bytes = postcard::to_stdvec(&entry).expect("it is memory");
                assert_eq!(LogEntry::likely_key(&bytes), Some(&b"key"[..]), "{line}");
                assert_eq!(LogEntry::likely_key(&bytes[..12]), None);
            }
        }
    }

    fn bytes_of(write: &Option<Write>) -> Vec<u8> {
        postcard::to_stdvec(write).expect("encoding to memory cannot fail")
    }
}
