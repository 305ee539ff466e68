//! The hand-written encodings of the most frequent peer messages.

use super::{Reader, Wire, put_derived, wire_struct};
use crate::ids::{GroupId, LogIndex, ReplicaId, Term};
use crate::peer::{
    BundleKind, BundleLeg, BundleReply, ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind,
    ForwardedWrite, LegResult, Message, ReadBundle, ReadRequirement,
};
use crate::request::outcome::State;
use crate::request::returned::Series;
use bytes::Bytes;

// The variant numbers of `Message`.
const CONSENSUS: u8 = 3;
const FORWARD_WRITE: u8 = 4;
const WRITE_REPLY: u8 = 5;
const FORWARD_READ: u8 = 7;
const READ_REPLY: u8 = 8;
const REPLICATE_TENTATIVE: u8 = 12;
const PROPOSE_TENTATIVE: u8 = 15;
const READ_BUNDLE: u8 = 67;
const BUNDLE_REPLY: u8 = 68;

/// The fields of a Raft message from `commit_term` to `context`. Only elections, rejections and
/// read rounds use them.
const UNUSED_FIELDS: [u8; 6] = [0; 6];
/// The fields from `commit_term` to `context` of a commit notice, which sets only `reject`.
const NOTICE_FIELDS: [u8; 6] = [0, 1, 0, 0, 0, 0];

impl Wire for ForwardedWrite {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        self.position.put(out);
        self.deadline_ms.put(out);
        self.session.put(out);
        self.client.put(out);
        self.action.put(out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<ForwardedWrite> {
        let position = input.take()?;
        let deadline_ms = take_deadline_ms(input)?;
        let session = input.take()?;
        let client = input.take()?;
        let action = input.take()?;
        Some(ForwardedWrite {
            position,
            deadline_ms,
            session,
            client,
            action,
            users_revision: 0,
            series: Series::NONE,
        })
    }
}

/// Decodes the deadline of a forward, for which the protocol allows 64 bits.
#[inline]
pub(super) fn take_deadline_ms(input: &mut Reader<'_>) -> Option<u32> {
    input.take::<u64>().map(|ms| u32::try_from(ms).unwrap_or(u32::MAX))
}

/// Implements `Wire` for the variants of `Message` whose fields all have it.
macro_rules! wire_message {
    ($($number:ident => $variant:ident { $($field:ident),* }),* $(,)?) => {
        impl Wire for Message {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    Message::Consensus { group, from, to, message } => {
                        put_consensus(*group, *from, *to, message, message.entries.iter(), out);
                    }
                    $(Message::$variant { $($field),* } => {
                        out.push($number);
                        $($field.put(out);)*
                    })*
                    Message::ReadBundle(bundle) => {
                        out.push(READ_BUNDLE);
                        bundle.put(out);
                    }
                    Message::BundleReply(reply) => {
                        out.push(BUNDLE_REPLY);
                        reply.put(out);
                    }
                    _ => put_derived(self, out),
                }
            }

            #[inline]
            fn take(input: &mut Reader<'_>) -> Option<Message> {
                if input.skip(CONSENSUS) {
                    let group = input.take()?;
                    let from = input.take()?;
                    let to = input.take()?;
                    return Some(Message::Consensus { group, from, to, message: take_consensus(input)? });
                }
                $(if input.skip($number) {
                    return Some(Message::$variant { $($field: input.take()?),* });
                })*
                take_other(input)
            }
        }
    };
}

wire_message! {
    FORWARD_WRITE => ForwardWrite { group, forward },
    WRITE_REPLY => WriteReply { group, incarnation, number, outcome, dots, lookups },
    FORWARD_READ => ForwardRead { group, id, incarnation, demand, deadline_ms, read },
    READ_REPLY => ReadReply { incarnation, id, outcome, seen, dots, state, age_ms, lookups },
    REPLICATE_TENTATIVE => ReplicateTentative { group, origin, after, operations, covered },
    PROPOSE_TENTATIVE => ProposeTentative { group, operations },
}

/// Out of line, so that it does not lengthen the code that every write passes through.
#[inline(never)]
fn take_other(input: &mut Reader<'_>) -> Option<Message> {
    if input.skip(READ_BUNDLE) {
        input.take().map(Message::ReadBundle)
    } else if input.skip(BUNDLE_REPLY) {
        input.take().map(Message::BundleReply)
    } else {
        input.derived()
    }
}

wire_struct!(ReadBundle { incarnation, kind, at, deadline_ms, legs });
wire_struct!(BundleLeg { id, group, keys });
wire_struct!(BundleReply { incarnation, kind, legs, values });
wire_struct!(LegResult { id, count, seen, as_of, lookups; skipped execution });

impl Wire for BundleKind {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<BundleKind> {
        if input.skip(0) { Some(BundleKind::MGet) } else { input.derived() }
    }
}

/// Appends a `Message::Consensus` that has these entries in place of the message's own.
pub(crate) fn put_consensus<'a>(
    group: GroupId,
    from: ReplicaId,
    to: ReplicaId,
    message: &ConsensusMessage,
    entries: impl ExactSizeIterator<Item = &'a ConsensusEntry>,
    out: &mut Vec<u8>,
) {
    let ConsensusMessage { commit_term, reject, reject_hint, request_snapshot, priority, context, .. } =
        message;
    out.push(CONSENSUS);
    group.put(out);
    from.put(out);
    to.put(out);
    out.push(message.kind as u8);
    message.term.put(out);
    message.log_term.put(out);
    message.index.put(out);
    message.commit.put(out);
    match (commit_term, reject, reject_hint, request_snapshot, priority, &context[..]) {
        (Term(0), false, LogIndex(0), LogIndex(0), 0, []) => out.extend_from_slice(&UNUSED_FIELDS),
        (Term(0), true, LogIndex(0), LogIndex(0), 0, []) => out.extend_from_slice(&NOTICE_FIELDS),
        _ => put_derived(&(commit_term, reject, reject_hint, request_snapshot, priority, context), out),
    }
    (entries.len() as u64).put(out);
    for entry in entries {
        entry.put(out);
    }
}

#[inline]
fn take_consensus(input: &mut Reader<'_>) -> Option<ConsensusMessage> {
    let mut ahead = *input;
    let kind = match ahead.take::<u64>()? {
        0 => ConsensusKind::Append,
        1 => ConsensusKind::AppendResponse,
        6 => ConsensusKind::Heartbeat,
        7 => ConsensusKind::HeartbeatResponse,
        _ => return input.derived(),
    };
    let term = ahead.take()?;
    let log_term = ahead.take()?;
    let index = ahead.take()?;
    let commit = ahead.take()?;
    *input = ahead;
    let mut message = ConsensusMessage::new(kind, term, index, commit);
    message.log_term = log_term;
    if input.skip_all(UNUSED_FIELDS) {
        // The new message already has them.
    } else if input.skip_all(NOTICE_FIELDS) {
        message.reject = true;
    } else {
        let ConsensusMessage {
            commit_term, reject, reject_hint, request_snapshot, priority, context, ..
        } = &mut message;
        (*commit_term, *reject, *reject_hint, *request_snapshot, *priority, *context) = input.derived()?;
    }
    if !input.skip(0) {
        message.entries = input.take()?;
    }
    Some(message)
}

impl Wire for ConsensusEntry {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        self.index.put(out);
        self.term.put(out);
        out.push(self.kind as u8);
        self.data.put(out);
        if self.context.is_empty() { out.push(0) } else { self.context.put(out) }
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<ConsensusEntry> {
        let index = input.take()?;
        let term = input.take()?;
        let kind = if input.skip(0) { EntryKind::Normal } else { input.derived()? };
        let data = input.slice().map(|data| input.share(data))?;
        let context = if input.skip(0) { Bytes::new() } else { input.take()? };
        Some(ConsensusEntry { index, term, kind, data, context })
    }
}

impl Wire for ReadRequirement {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        let ReadRequirement::Everything { after_write, dots } = self else { return put_derived(self, out) };
        out.push(0);
        after_write.put(out);
        dots.put(out);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<ReadRequirement> {
        if !input.skip(0) {
            return input.derived();
        }
        Some(ReadRequirement::Everything { after_write: input.take()?, dots: input.take()? })
    }
}

impl Wire for State {
    #[inline]
    fn put(&self, out: &mut Vec<u8>) {
        out.push(*self as u8);
    }

    #[inline]
    fn take(input: &mut Reader<'_>) -> Option<State> {
        if input.skip(0) { Some(State::Committed) } else { input.derived() }
    }
}
