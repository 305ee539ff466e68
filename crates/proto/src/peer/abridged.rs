//! An *abridged* append leaves out the large values that its recipient has forwarded itself.
//!
//! That worker keeps each write until it has the reply, so it can put the values back. The list of
//! omissions travels in the message's `context`, which appends do not otherwise use.
//!
//! Invariant: a restored entry equals the leader's. A number of a channel identifies one write,
//! and a checksum guards against a rolled-back node that uses a number again.

use crate::ids::{CoordinatorId, Incarnation, LogIndex};
use crate::limits::{MAX_FRAME_BYTES, MIN_OMITTED_VALUE_BYTES};
use crate::log::compound_entry;
use crate::log::entry::{EntryAction, LogEntry};
use crate::ops::{StringWrite, Write};
use crate::peer::{ConsensusEntry, ConsensusMessage, EntryKind};
use bytes::Bytes;
use crc32c::crc32c;
use serde::{Deserialize, Serialize};

/// A value that was left out.
#[derive(Debug, Serialize, Deserialize)]
pub struct Omission {
    /// The worker that has it.
    pub coordinator: CoordinatorId,
    /// The incarnation that forwarded it.
    pub incarnation: Incarnation,
    /// The number of its write in the channel.
    pub number: u64,
    entry: LogIndex,
    /// The bytes between it and the entry's start or previous omission.
    kept_bytes: usize,
    checksum: u32,
}

fn large_value(action: &EntryAction) -> Option<&Bytes> {
    let EntryAction::Apply(Write::String(StringWrite::Set { value, .. })) = action else { return None };
    Some(value).filter(|value| value.len() >= MIN_OMITTED_VALUE_BYTES)
}

/// A quick test that most entries without a large value fail.
#[inline]
pub fn may_abridge(entry: &ConsensusEntry) -> bool {
    entry.data.len() > MIN_OMITTED_VALUE_BYTES
        && entry.kind == EntryKind::Normal
        && compound_entry::encodings(&entry.data).any(|encoding| {
            encoding.len() > MIN_OMITTED_VALUE_BYTES && compound_entry::is_plain_set(encoding)
        })
}

/// Takes the values of this recipient out of an append.
pub fn abridge(append: &mut ConsensusMessage, recipient: CoordinatorId) {
    let mut omissions = Vec::new();
    for entry in append.entries.iter_mut().filter(|entry| may_abridge(entry)) {
        let mut kept = Vec::new();
        let mut rest = &entry.data[..];
        for write in compound_entry::entries(&entry.data).flatten() {
            // A plain SET shares the entry's memory, which shows where its value is.
            if let LogEntry::Write { position, action, .. } = write
                && position.coordinator == recipient
                && let Some(value) = large_value(&action)
                && let Some(kept_bytes) = rest.element_offset(&value[0])
            {
                let incarnation = position.incarnation;
                let number = position.number;
                omissions.push(Omission {
                    coordinator: recipient,
                    incarnation,
                    number,
                    entry: entry.index,
                    kept_bytes,
                    checksum: crc32c(value),
                });
                kept.push(&rest[..kept_bytes]);
                rest = &rest[kept_bytes + value.len()..];
            }
        }
        if !kept.is_empty() {
            kept.push(rest);
            entry.data = kept.concat().into();
        }
    }
    if !omissions.is_empty() {
        append.context = postcard::to_vec(&omissions).expect("numbers can be encoded").into();
    }
}

/// Puts the values back. `None` if a write is no longer `pending`, or the list is malformed; the
/// append must then be dropped.
pub fn restore<'a>(
    append: &mut ConsensusMessage,
    pending: impl Fn(&Omission) -> Option<&'a EntryAction>,
) -> Option<()> {
    let omissions: Vec<Omission> = postcard::from_bytes(&std::mem::take(&mut append.context)).ok()?;
    let mut entries = append.entries.iter_mut();
    let mut room_bytes = MAX_FRAME_BYTES;
    for of_entry in omissions.chunk_by(|one, next| one.entry == next.entry) {
        let entry = entries.find(|entry| entry.index == of_entry[0].entry)?;
        let mut pieces = Vec::new();
        let mut rest = &entry.data[..];
        for omission in of_entry {
            let value = large_value(pending(omission)?).filter(|value| crc32c(value) == omission.checksum)?;
            room_bytes = room_bytes.checked_sub(value.len())?;
            pieces.extend([rest.split_off(..omission.kept_bytes)?, value]);
        }
        pieces.push(rest);
        entry.data = pieces.concat().into();
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse_request;
    use crate::hlc::Timestamp;
    use crate::ids::Term;
    use crate::log::compound_entry::CompoundBuilder;
    use crate::log::entry::ChannelPosition;
    use crate::peer::ConsensusKind;
    use crate::request::command::Command;

    fn set(bytes: usize) -> EntryAction {
        let request =
            parse_request(&["SET".into(), "k".into(), vec![bytes as u8; bytes].into()]).unwrap().request;
        let Command::Write { write, .. } = request.command else { panic!("SET is a write") };
        EntryAction::Apply(write)
    }

    #[test]
    fn only_the_same_values_restore_an_append() {
        let writes = [(1, set(2_000)), (1, set(10)), (2, set(3_000)), (1, set(4_000)), (1, set(5_000))];
        let mut whole = ConsensusMessage::new(ConsensusKind::Append, Term(1), LogIndex(0), LogIndex(0));
        for (index, numbers) in [(1, 0..4), (2, 4..5)] {
            let mut compound = CompoundBuilder::default();
            for number in numbers {
                let (node, action) = &writes[number as usize];
                let coordinator = CoordinatorId(*node);
                let incarnation = Incarnation(1);
                let position =
                    ChannelPosition { coordinator, incarnation, number, previous: 0, acknowledged: 0 };
                compound.push_write(0, Timestamp(number), &position, &None, action);
            }
            let index = LogIndex(index);
            let data = compound.finish();
            whole.entries.push(ConsensusEntry {
                index,
                term: Term(1),
                kind: EntryKind::Normal,
                data,
                context: Bytes::new(),
            });
        }
        let bytes = |append: &ConsensusMessage| append.entries.iter().map(|it| it.data.len()).sum::<usize>();
        let pending = |omission: &Omission| writes.get(omission.number as usize).map(|(_, action)| action);
        let mut short = whole.clone();
        abridge(&mut short, CoordinatorId(1));
        assert_eq!(bytes(&whole) - bytes(&short), 11_000);
        assert_eq!(restore(&mut short.clone(), |_| None), None);
        assert_eq!(restore(&mut short.clone(), |_| Some(&writes[0].1)), None);
        for end in 0..short.context.len() {
            let mut cut = ConsensusMessage { context: short.context.slice(..end), ..short.clone() };
            assert_eq!(restore(&mut cut, pending), None);
        }
        assert_eq!((restore(&mut short, pending), short), (Some(()), whole));
    }
}
