//! The hand-written encodings of the log entries of writes.

use super::values::{APPLY, MSET};
use super::{Reader, Wire, put_derived};
use crate::hlc::Timestamp;
use crate::log::entry::{ChannelPosition, ClientRequestId, LogEntry};

// The variant numbers of `LogEntry`.
const WRITE: u8 = 1;
const TENTATIVE: u8 = 3;

impl Wire for LogEntry {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            LogEntry::Write { proposed, position, client, action } => {
                put_write_header(*proposed, position, client, out);
                action.put(out);
            }
            LogEntry::Tentative { proposed, operation } => put_tentative(*proposed, &**operation, out),
            _ => put_derived(self, out),
        }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<LogEntry> {
        if input.skip(WRITE) {
            let proposed = input.take()?;
            let position = input.take()?;
            Some(LogEntry::Write { proposed, position, client: input.take()?, action: input.take()? })
        } else if input.skip(TENTATIVE) {
            Some(LogEntry::Tentative { proposed: input.take()?, operation: Box::new(input.take()?) })
        } else {
            input.derived()
        }
    }
}

/// Appends a `LogEntry::Write` up to its action.
#[inline]
pub(crate) fn put_write_header(
    proposed: Timestamp,
    position: &ChannelPosition,
    client: &Option<ClientRequestId>,
    out: &mut Vec<u8>,
) {
    out.push(WRITE);
    proposed.put(out);
    position.put(out);
    client.put(out);
}

/// Appends a `LogEntry::Tentative` with an `Operation` or a `SharedOperation`.
pub fn put_tentative(proposed: Timestamp, operation: &impl Wire, out: &mut Vec<u8>) {
    out.push(TENTATIVE);
    proposed.put(out);
    operation.put(out);
}

/// The action of an encoded `LogEntry::Write`.
pub(crate) fn skip_write_header(entry: &[u8]) -> Option<&[u8]> {
    let mut input = Reader::copying(entry.strip_prefix(&[WRITE])?);
    // The time and the position are six numbers. Each ends with a byte below 0x80.
    let mut ends = 0;
    let last = input.rest.iter().position(|byte| {
        ends += u8::from(*byte < 0x80);
        ends == 6
    })?;
    input.rest = &input.rest[last + 1..];
    if !input.skip(0) {
        let (_name, number) = input.skip(1).then(|| input.slice().zip(input.take::<u64>()))??;
        if number == super::request_ids::EXTENDED {
            input.take::<u64>().and(input.take::<u64>())?;
        }
    }
    Some(input.rest)
}

/// The first argument of the write in an encoded action, or the keys of a short MSET.
pub(crate) fn likely_keys(action: &[u8]) -> impl Iterator<Item = &[u8]> {
    let (count, fields) = match action {
        [APPLY, family, kind, count, pairs @ ..] if [*family, *kind] == MSET => (*count, pairs),
        [APPLY, _family, _kind, fields @ ..] => (1, fields),
        _ => (0, action),
    };
    let mut input = Reader::copying(fields);
    std::iter::from_fn(move || input.slice()).step_by(2).take(count.into())
}

/// Whether an encoded action is a SET.
pub(crate) fn is_set(action: &[u8]) -> bool {
    matches!(action, [APPLY, write @ ..] if write.starts_with(&super::values::SET))
}
