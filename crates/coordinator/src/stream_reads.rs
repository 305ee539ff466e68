//! XREAD and XREADGROUP over several shards: the leg for each shard, and the merged reply.
//!
//! XREADGROUP is a write, and a delivery cannot be undone. It therefore takes two rounds, which
//! `blocking` drives. The first only checks that every stream has the group, and the second
//! delivers. If one shard still rejects its leg, the client gets the entries of the others, and
//! its next call reports the error.
//!
//! Invariant: an entry that is delivered to a consumer is in the reply, or the outcome is
//! *unknown*.
//!
//! XREADGROUP in a transaction or a script is one program instead (`sequencer::programs`).

use crate::plan::{Gather, Operation};
use bytes::Bytes;
use metadata::routing::Routing;
use proto::ids::GroupId;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{Read, Step, StreamRead, StreamWrite, Write};
use proto::request::command::Across;
use proto::request::error::ErrorKind;
use proto::request::outcome::Outcome;
use proto::values::database;
use proto::values::reply::Reply;
use proto::values::slots::slot_of;
use proto::values::stream_id::StreamId;
use std::collections::{BTreeMap, BTreeSet};
use worker::outcomes::plain;

/// How the replies of the legs are merged.
#[derive(Clone, Debug, PartialEq)]
pub struct Merge {
    /// In the order of the arguments.
    streams: Vec<Stream>,
    /// XREADGROUP, with its NOACK option. `None` for XREAD.
    no_ack: Option<bool>,
}

#[derive(Clone, Debug, PartialEq)]
struct Stream {
    /// Its name in a reply.
    name: Reply,
    /// The leg that reads it.
    leg: usize,
    /// Whether its id is `>`.
    delivers: bool,
}

/// The first round of an XREADGROUP: a read of no pending entries, which `split` repeats for every
/// key. It fails where XREADGROUP would. `None` for other operations.
pub(super) fn group_check(step: &Step) -> Option<Across> {
    let Step::Write(Write::Stream(StreamWrite::ReadGroup { keys, group, .. })) = step else { return None };
    Some(Across { keys: keys.clone(), step: Step::Read(no_pending(keys.first()?, group)) })
}

fn no_pending(key: &Bytes, group: &Bytes) -> Read {
    let key = key.clone();
    let group = group.clone();
    let first = StreamId::MAX;
    let last = StreamId::MAX;
    Read::Stream(StreamRead::Pending { key, group, consumer: None, min_idle_ms: 0, first, last, count: 0 })
}

/// Converts an error of `group_check` to the text that XREADGROUP returns.
pub(super) fn as_group_read_error(reply: &mut Reply) {
    if let Reply::Error(text) = reply
        && text.starts_with("NOGROUP")
    {
        *reply = Reply::error(format!("{text} in XREADGROUP with GROUP option"));
    }
}

/// Splits a read of streams by shard.
pub(super) fn split(across: &Across, routing: &Routing) -> (Gather, Vec<(GroupId, Operation)>) {
    let Across { keys, step } = across;
    let group_of = |key: &Bytes| routing.shard_of(slot_of(key)).group();
    // A reply names only the streams that have entries. With a repeated key, the replies of several
    // shards could not be put in order.
    let is_ambiguous = keys.iter().collect::<BTreeSet<_>>().len() < keys.len()
        && keys.iter().any(|key| group_of(key) != group_of(&keys[0]));
    let is_by_key = is_ambiguous || matches!(step, Step::Read(Read::Stream(StreamRead::Pending { .. })));
    let mut legs: Vec<(GroupId, Vec<usize>)> = Vec::new();
    let mut leg_of = BTreeMap::new();
    let mut streams = Vec::with_capacity(keys.len());
    for (place, key) in keys.iter().enumerate() {
        let group = group_of(key);
        let leg = if is_by_key { place } else { *leg_of.entry(group).or_insert(legs.len()) };
        if leg == legs.len() {
            legs.push((group, Vec::new()));
        }
        legs[leg].1.push(place);
        let name = Reply::Bulk(key.slice_ref(database::plain(key)));
        streams.push(Stream { name, leg, delivers: false });
    }
    let operations = legs.iter().map(|(group, places)| (*group, operation(across, places))).collect();
    let gather = match step {
        _ if legs.len() == 1 => Gather::Single,
        Step::Read(Read::Stream(StreamRead::Pending { .. })) => Gather::AllOk,
        Step::Read(Read::Stream(StreamRead::LastIds { .. })) => {
            Gather::Places(legs.into_iter().map(|(_, places)| places).collect())
        }
        Step::Write(Write::Stream(StreamWrite::ReadGroup { after, no_ack, .. })) => {
            for (stream, after) in streams.iter_mut().zip(after) {
                stream.delivers = after.is_none();
            }
            Gather::Streams(Box::new(Merge { streams, no_ack: Some(no_ack.is_on()) }))
        }
        _ => Gather::Streams(Box::new(Merge { streams, no_ack: None })),
    };
    (gather, operations)
}

/// The operation for the streams at these argument indexes.
fn operation(across: &Across, places: &[usize]) -> Operation {
    fn pick<T: Clone>(all: &[T], places: &[usize]) -> Vec<T> {
        places.iter().map(|place| all[*place].clone()).collect()
    }
    let keys = pick(&across.keys, places);
    match &across.step {
        Step::Read(Read::Stream(StreamRead::Read { after, count, .. })) => {
            Operation::Read(Read::Stream(StreamRead::Read {
                keys,
                after: pick(after, places),
                count: *count,
            }))
        }
        Step::Read(Read::Stream(StreamRead::LastIds { .. })) => {
            Operation::Read(Read::Stream(StreamRead::LastIds { keys }))
        }
        Step::Read(Read::Stream(StreamRead::Pending { group, .. })) => {
            Operation::Read(no_pending(&keys[0], group))
        }
        Step::Write(Write::Stream(StreamWrite::ReadGroup {
            after, group, consumer, count, no_ack, ..
        })) => Operation::Write(Write::Stream(StreamWrite::ReadGroup {
            keys,
            after: pick(after, places),
            group: group.clone(),
            consumer: consumer.clone(),
            count: *count,
            no_ack: *no_ack,
        })),
        other => unreachable!("{other:?} has one key"),
    }
}

impl Merge {
    /// If some leg has delivered new entries, legs that failed count as empty.
    ///
    /// An *unknown* leg remains: the consumer must learn that it may have pending entries, and it
    /// finds those of all legs in its history. With NOACK there is no history to find them in.
    pub(super) fn keep_delivered(&self, outcomes: &mut [Outcome]) {
        let has_delivered = |stream: &Stream| match &outcomes[stream.leg] {
            Outcome::Done { reply: Reply::ByKey(found), .. } if stream.delivers => {
                found.iter().any(|(name, _)| *name == stream.name)
            }
            _ => false,
        };
        if !self.streams.iter().any(has_delivered) {
            return;
        }
        for outcome in outcomes {
            let is_left_out = match outcome {
                Outcome::Done { reply, .. } => reply.is_error(),
                Outcome::Failed(failure) => failure.kind != ErrorKind::Unknown || self.no_ack == Some(true),
            };
            if is_left_out {
                *outcome = plain(Reply::NilArray);
            }
        }
    }

    /// The streams of all legs, in the order of the arguments.
    pub(super) fn reply(&self, replies: Vec<Reply>) -> Reply {
        let streams_of = |reply| if let Reply::ByKey(found) = reply { found } else { Vec::new() };
        let mut legs: Vec<_> =
            replies.into_iter().map(|reply| streams_of(reply).into_iter().peekable()).collect();
        let mut found = Vec::new();
        let mut bytes = 0;
        for stream in &self.streams {
            // As within one shard, a full XREAD reply leaves the remaining streams to the next
            // call.
            if self.no_ack.is_none() && bytes >= MAX_COLLECTION_REPLY_BYTES {
                break;
            }
            if let Some((name, entries)) = legs[stream.leg].next_if(|(name, _)| *name == stream.name) {
                bytes += entries.weight_bytes();
                found.push((name, entries));
            }
        }
        if found.is_empty() { Reply::NilArray } else { Reply::ByKey(found) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::gather;
    use proto::request::error::Failure;

    /// The outcome of reading `a` and `b` if `a` has an entry and the shard of `b` fails.
    fn outcome(delivers: bool, no_ack: bool, kind: ErrorKind) -> Result<Reply, ErrorKind> {
        let stream = |name, leg| Stream { name: Reply::bulk(name), leg, delivers };
        let merge = Merge { streams: vec![stream("a", 0), stream("b", 1)], no_ack: Some(no_ack) };
        let outcomes = vec![plain(entry()), Outcome::Failed(Failure::new(kind, "why"))];
        match gather(Gather::Streams(Box::new(merge)), true, outcomes) {
            Outcome::Done { reply, .. } => Ok(reply),
            Outcome::Failed(failure) => Err(failure.kind),
        }
    }

    fn entry() -> Reply {
        Reply::ByKey(vec![(Reply::bulk("a"), Reply::Array(vec![Reply::bulk("entry")]))])
    }

    #[test]
    fn a_failed_shard_hides_no_delivered_entry() {
        assert_eq!(outcome(true, false, ErrorKind::OutOfMemory), Ok(entry()));
        assert_eq!(outcome(true, false, ErrorKind::Unknown), Err(ErrorKind::Unknown));
        assert_eq!(outcome(true, true, ErrorKind::Unknown), Ok(entry()));
        assert_eq!(outcome(false, false, ErrorKind::NoQuorum), Err(ErrorKind::NoQuorum), "a history read");
    }
}
