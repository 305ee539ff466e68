//! A *compound entry* is one Raft entry that contains several writes, each an encoded `LogEntry`.
//!
//! Raft, the WAL and the frames then handle all writes that a leader proposes together as one
//! item. The state machine applies them one by one, exactly as if each were an entry: each has its
//! own commit timestamp and reply.
//!
//! ```text
//! | 0x7f | awaited u8 | length u32 le | entry | length u32 le | entry | …
//! ```
//!
//! `awaited` is 0 if no client waits for any of the entries (`LogEntry::is_background`).
//!
//! Consecutive writes of one coordinator share a header. If a write has the next number and the
//! next timestamp after the entry before it, and no request ID, it is `0x7e` and its action.

use crate::hlc::Timestamp;
use crate::limits::{MAX_COMPOUND_BYTES, MAX_COMPOUND_ENTRIES};
use crate::log::entry::{ChannelPosition, ClientRequestId, EntryAction, LogEntry};
use crate::wire::{self, Reader, Wire};
use bytes::Bytes;

/// The first byte of a compound entry. No `LogEntry` begins with it.
pub(crate) const TAG: u8 = 0x7f;
/// The first byte of a write that shares the header of the entry before it.
const NEXT_WRITE: u8 = 0x7e;
const HEAD_BYTES: usize = 2;
const LENGTH_BYTES: usize = 4;

/// Builds the data of a Raft entry.
#[derive(Debug, Default)]
pub struct CompoundBuilder {
    bytes: Vec<u8>,
    entries: usize,
    /// The header that the next write may omit.
    next_write: Option<(Timestamp, ChannelPosition)>,
}

impl CompoundBuilder {
    /// Whether it has no entry.
    pub fn is_empty(&self) -> bool {
        self.entries == 0
    }

    /// Whether an entry of about this size may be added.
    pub fn has_room(&self, bytes: usize) -> bool {
        self.is_empty()
            || self.entries < MAX_COMPOUND_ENTRIES && self.bytes.len() + bytes <= MAX_COMPOUND_BYTES
    }

    /// Adds the entry that `encode` appends. If it is the first, the compound entry allocates room
    /// for `expected_bytes`.
    #[inline]
    pub fn push(&mut self, expected_bytes: usize, encode: impl FnOnce(&mut Vec<u8>)) {
        if self.is_empty() {
            self.bytes.reserve_exact(HEAD_BYTES + LENGTH_BYTES + expected_bytes);
            self.bytes.extend_from_slice(&[TAG, 0]);
        }
        self.bytes.extend_from_slice(&[0; LENGTH_BYTES]);
        let start = self.bytes.len();
        encode(&mut self.bytes);
        let length = u32::try_from(self.bytes.len() - start).expect("an entry fits in a frame");
        self.bytes[start - LENGTH_BYTES..start].copy_from_slice(&length.to_le_bytes());
        self.bytes[1] |= u8::from(!LogEntry::is_background(&self.bytes[start..]));
        self.entries += 1;
        self.next_write = None;
    }

    /// Like `push`, for a `LogEntry::Write` with these fields.
    #[inline]
    pub fn push_write(
        &mut self,
        expected_bytes: usize,
        proposed: Timestamp,
        position: &ChannelPosition,
        client: &Option<ClientRequestId>,
        action: &EntryAction,
    ) {
        let shares_header = client.is_none() && self.next_write == Some((proposed, *position));
        self.push(expected_bytes, |out| {
            if shares_header {
                out.push(NEXT_WRITE);
            } else {
                wire::put_write_header(proposed, position, client, out);
            }
            action.put(out);
        });
        self.next_write = Some((proposed.next(), position.next()));
    }

    /// Takes the data. A single entry stands for itself, without a compound entry.
    pub fn finish(&mut self) -> Bytes {
        let CompoundBuilder { bytes, entries, .. } = std::mem::take(self);
        let mut data = Bytes::from(bytes);
        if entries == 1 {
            bytes::Buf::advance(&mut data, HEAD_BYTES + LENGTH_BYTES);
        }
        data
    }
}

/// Decodes the entries in the data of a Raft entry, of which there is at least one. Bytes that are
/// no entry, such as the Raft library's own empty entries, yield `None`. The arguments of a plain
/// SET or MSET share the memory of `data`.
#[inline]
pub fn entries(data: &Bytes) -> impl Iterator<Item = Option<LogEntry>> {
    let mut next_write = None;
    encodings(data).map(move |encoding| {
        let entry = match (encoding, next_write) {
            ([NEXT_WRITE, action @ ..], Some((proposed, position))) => Reader::sharing(data, action)
                .take()
                .map(|action| LogEntry::Write { proposed, position, client: None, action }),
            _ => Reader::sharing(data, encoding).take(),
        };
        next_write = match &entry {
            Some(LogEntry::Write { proposed, position, .. }) => Some((proposed.next(), position.next())),
            _ => None,
        };
        entry
    })
}

/// The number of entries in the data of a Raft entry that a client waits for.
#[inline]
pub fn count_awaited(data: &[u8]) -> usize {
    encodings(data).filter(|encoding| !LogEntry::is_background(encoding)).count()
}

/// The keys of the strong writes, found without decoding them. Nearly all writes begin with their
/// key; for the others these are any bytes, so they serve only as a hint.
pub fn likely_keys(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    encodings(data).filter_map(action_of).flat_map(wire::likely_keys)
}

/// Whether an encoded entry is a strong SET, without decoding it.
pub(crate) fn is_plain_set(encoding: &[u8]) -> bool {
    action_of(encoding).is_some_and(wire::is_set)
}

#[inline]
fn action_of(encoding: &[u8]) -> Option<&[u8]> {
    encoding.strip_prefix(&[NEXT_WRITE]).or_else(|| wire::skip_write_header(encoding))
}

/// The encoded entries in the data of a Raft entry: those of a compound entry, or else the data
/// itself. There is at least one. The rest of a malformed compound entry counts as one empty entry.
#[inline]
pub(crate) fn encodings(data: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (is_compound, mut rest) = match data {
        [TAG, _, rest @ ..] => (true, Some(rest)),
        _ => (false, Some(data)),
    };
    std::iter::from_fn(move || {
        let bytes = rest.take()?;
        if !is_compound {
            return Some(bytes);
        }
        let [a, b, c, d, bytes @ ..] = bytes else { return Some(&[]) };
        let length = u32::from_le_bytes([*a, *b, *c, *d]) as usize;
        if length < bytes.len() {
            rest = Some(&bytes[length..]);
        }
        Some(bytes.get(..length).unwrap_or_default())
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{CoordinatorId, Incarnation};
    use crate::request::command::Command;

    fn write(line: &'static str, at: u64, coordinator: u64, number: u64, client: Option<u64>) -> LogEntry {
        let words: Vec<Bytes> = line.split(' ').map(Bytes::from).collect();
        let Ok(Command::Write { write, .. }) = crate::commands::parse(&words) else { panic!("{line}") };
        let coordinator = CoordinatorId(coordinator);
        let incarnation = Incarnation(1);
        LogEntry::Write {
            proposed: Timestamp(at),
            position: ChannelPosition {
                coordinator,
                incarnation,
                number,
                previous: number - 1,
                acknowledged: 0,
            },
            client: client.map(|number| ClientRequestId::new("me", number)),
            action: EntryAction::Apply(write),
        }
    }

    fn compound_of_entries(entries: &[LogEntry]) -> Bytes {
        let mut compound = CompoundBuilder::default();
        for entry in entries {
            match entry {
                LogEntry::Write { proposed, position, client, action } => {
                    compound.push_write(0, *proposed, position, client, action);
                }
                _ => compound.push(0, |out| entry.put(out)),
            }
        }
        compound.finish()
    }

    #[test]
    fn only_the_next_write_of_the_same_coordinator_shares_a_header() {
        let written = [
            write("SET k v", 5, 1, 1, None),
            write("INCR k", 6, 1, 2, None),
            write("INCR k", 7, 1, 3, None),
            write("INCR k", 8, 1, 4, Some(1)),
            write("INCR k", 9, 1, 5, None),
            write("INCR k", 10, 1, 7, None),
            write("INCR k", 12, 1, 8, None),
            write("INCR k", 13, 2, 9, None),
            LogEntry::Empty { proposed: Timestamp(14) },
            write("INCR k", 14, 2, 10, None),
        ];
        let compound = compound_of_entries(&written);
        let sharing: Vec<_> = (0..)
            .zip(encodings(&compound))
            .filter(|(_, encoding)| encoding[0] == NEXT_WRITE)
            .map(|(at, _)| at)
            .collect();
        assert_eq!(sharing, [1, 2, 4]);
        assert_eq!(entries(&compound).flatten().collect::<Vec<_>>(), written);
        assert_eq!(
            encodings(&compound).nth(1),
            Some(&[0x7e, 1, 0, 6, 1, b'k', 2][..]),
            "the encoding is stable"
        );
        let alone = compound_of(&[&[0, 1], encodings(&compound).nth(1).unwrap()]);
        assert_eq!(entries(&alone).last(), Some(None), "there is no header to share");
    }

    #[test]
    fn the_keys_of_writes_are_found_without_decoding_them() {
        for line in ["SET key v", "INCR key", "HSET key f v", "LPUSH key v", "ZADD key 1 m"] {
            let at = 1 << 60;
            let written = [
                write(line, at, 1, 300, Some(7)),
                write(line, at + 1, 1, 301, None),
                write(line, at, 2, 1, None),
            ];
            let compound = compound_of_entries(&written);
            assert_eq!(likely_keys(&compound).collect::<Vec<_>>(), [b"key"; 3], "{line}");
            assert_eq!(likely_keys(&compound_of_entries(&written[..1])[..12]).count(), 0);
        }
    }

    fn compound_of(encoded: &[&[u8]]) -> Bytes {
        let mut compound = CompoundBuilder::default();
        for encoding in encoded {
            compound.push(0, |out| out.extend_from_slice(encoding));
        }
        compound.finish()
    }

    /// Logs outlive the program that wrote them.
    #[test]
    fn the_encoding_is_stable_and_a_single_entry_needs_no_compound_entry() {
        assert_eq!(compound_of(&[&[1, 9], &[3]])[..], [0x7f, 1, 2, 0, 0, 0, 1, 9, 1, 0, 0, 0, 3]);
        assert_eq!(compound_of(&[&[1, 9]])[..], [1, 9]);
        for pieces in [&[&[1_u8, 9][..], &[3]][..], &[&[1, 9]], &[&[]]] {
            assert_eq!(encodings(&compound_of(pieces)).collect::<Vec<_>>(), pieces);
        }
    }

    #[test]
    fn a_compound_entry_is_background_work_only_if_all_its_entries_are() {
        assert!(LogEntry::is_background(&compound_of(&[&[3], &[3]])));
        assert!(!LogEntry::is_background(&compound_of(&[&[3], &[1], &[3]])));
    }

    #[test]
    fn a_malformed_compound_entry_ends_with_an_empty_entry() {
        let compound = compound_of(&[&[1, 9], &[3, 3]]);
        assert_eq!(encodings(&compound[..compound.len() - 1]).collect::<Vec<_>>(), [&[1, 9][..], &[]]);
        assert_eq!(encodings(&compound[..2]).collect::<Vec<_>>(), [&[0_u8; 0]]);
    }
}
