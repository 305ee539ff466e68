//! The hand-written encodings produce and accept the bytes that `serde` defines.

use bytes::Bytes;
use proptest::prelude::*;
use proto::hlc::Timestamp;
use proto::ids::{CoordinatorId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, Term};
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction, Fingerprint, LogEntry};
use proto::log::tentative::{Dot, Dots, Operation, Origin};
use proto::ops::{Read, Write};
use proto::peer::frame::Frame;
use proto::peer::versions::Versions;
use proto::peer::{
    BundleKind, BundleLeg, BundleReply, ConsensusEntry, ConsensusKind, ConsensusMessage, EntryKind,
    ForwardedWrite, LegResult, Message, ReadBundle, ReadRequirement,
};
use proto::request::command::Command;
use proto::request::error::Failure;
use proto::request::outcome::{Certificate, Lookups, Outcome, State};
use proto::values::reply::Reply;
use proto::wire::{Reader, SharedOperation, Wire};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt::Debug;

fn command(line: &str) -> Command {
    let words: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    proto::commands::parse(&words).expect(line)
}

fn writes() -> Vec<Write> {
    let lines = [
        "SET k v",
        "SET k ",
        "SET k v NX",
        "SET k v PX 9",
        "SET k v GET",
        "SETNX k v",
        "MSET {k}a v {k}b w",
        "INCR k",
        "HSET k f v",
    ];
    let write =
        |line| if let Command::Write { write, .. } = command(line) { write } else { panic!("{line}") };
    lines.map(write).into()
}

fn reads() -> Vec<Read> {
    let read = |line| if let Command::Read { read, .. } = command(line) { read } else { panic!("{line}") };
    ["GET k", "STRLEN k", "HGET k f"].map(read).into()
}

/// Messages and entries of every hand-written form, with these numbers in their fields.
fn samples([a, b, c, d, e]: [u64; 5]) -> (Vec<Message>, Vec<LogEntry>) {
    let group = GroupId(a as u32);
    let incarnation = Incarnation(b);
    let proposed = Timestamp(c);
    let origin = Origin { node: NodeId(a), core: b as u16, incarnation: c as u32 };
    let dot = Dot { origin, number: d.max(1) };
    let position = ChannelPosition {
        coordinator: CoordinatorId(a),
        incarnation,
        number: c,
        previous: d,
        acknowledged: e,
    };
    let client = (a % 2 == 0)
        .then(|| ClientRequestId { fingerprint: Fingerprint::from_bits(d), ..ClientRequestId::new("me", e) });
    let dots = if b % 2 == 0 { Dots::NONE } else { Dots::from_iter([dot]) };
    let mut messages = Vec::new();
    let mut entries = vec![LogEntry::Empty { proposed }];
    for action in writes().into_iter().map(EntryAction::Apply).chain([EntryAction::RejectLocked]) {
        entries.push(LogEntry::Write { proposed, position, client: client.clone(), action: action.clone() });
        let forward = ForwardedWrite {
            position,
            deadline_ms: d as u32,
            session: proposed,
            client: client.clone(),
            action,
            users_revision: 0,
            series: Default::default(),
        };
        messages.push(Message::ForwardWrite { group, forward });
    }
    for write in writes() {
        let held = Dots::from_iter([dot]);
        let dots = dots.clone();
        let client = client.clone();
        let time = Timestamp(a);
        let seen = Timestamp(b);
        let dep_hlc = Timestamp(d);
        let operation =
            Operation { seen, held, dep_hlc, dots, client, ..Operation::new(dot, e, time, write) };
        let legacy = operation.clone().into_legacy(proto::peer::versions::Rules::Original);
        entries.push(LogEntry::Tentative { proposed, operation: Box::new(legacy) });
        entries.push(LogEntry::Tentative { proposed, operation: Box::new(operation.clone()) });
        messages.push(Message::ProposeTentative { group, operations: vec![operation.clone().into(); 2] });
        messages.push(Message::ReplicateTentative {
            group,
            origin,
            after: d,
            operations: vec![operation.into()],
            covered: e,
        });
    }
    let strong = ReadRequirement::Everything { after_write: e, dots: dots.clone() };
    for (read, demand) in reads()
        .into_iter()
        .zip([strong, ReadRequirement::Nothing { max_staleness_ms: Some(e) }].iter().cycle())
    {
        messages.push(Message::ForwardRead {
            group,
            id: c,
            incarnation,
            demand: demand.clone(),
            deadline_ms: d,
            read,
        });
    }
    for kind in [BundleKind::MGet, BundleKind::Exists] {
        let legs = vec![BundleLeg { id: e, group, keys: vec!["k".into(), Bytes::new()] }; 2];
        messages.push(Message::ReadBundle(ReadBundle {
            incarnation,
            kind,
            at: proposed,
            deadline_ms: d,
            legs,
        }));
        let lookups = Lookups { hits: d, misses: e };
        let legs = vec![
            LegResult {
                id: e,
                count: a as u32,
                seen: proposed,
                as_of: Timestamp(b),
                lookups,
                execution: Default::default()
            };
            2
        ];
        let values = vec![Some("v".into()), None, Some(Bytes::new())];
        messages.push(Message::BundleReply(BundleReply { incarnation, kind, legs, values }));
    }
    let certificate = Certificate {
        version: Timestamp(a),
        as_of: Timestamp(b),
        served_by: NodeId(c),
        ..Certificate::default()
    };
    let value = Reply::bulk(vec![7; (e % 300) as usize]);
    let replies = [Reply::OK, Reply::Int(d as i64), Reply::Nil, Reply::Array(vec![value.clone()]), value];
    let outcomes = replies.map(|reply| Outcome::Done { reply, certificate });
    for outcome in outcomes.into_iter().chain([Outcome::Failed(Failure::unknown())]) {
        let lookups = Lookups { hits: d, misses: e };
        let state = [State::Committed, State::Tentative][c as usize % 2];
        let seen = proposed;
        let first = outcome.clone();
        messages.push(Message::WriteReply {
            group,
            incarnation,
            number: c,
            outcome: first,
            dots: dots.clone(),
            lookups,
        });
        messages.push(Message::ReadReply {
            incarnation,
            id: a,
            outcome,
            seen,
            dots: dots.clone(),
            state,
            age_ms: b,
            lookups,
        });
    }
    use ConsensusKind::{Append, AppendResponse, Heartbeat, HeartbeatResponse, RequestVote};
    for kind in [Append, AppendResponse, Heartbeat, HeartbeatResponse, RequestVote] {
        let plain = ConsensusMessage {
            log_term: Term(d),
            ..ConsensusMessage::new(kind, Term(a), LogIndex(b), LogIndex(c))
        };
        let entry = |kind, context| ConsensusEntry {
            index: LogIndex(d),
            term: Term(e),
            kind,
            data: "data".into(),
            context,
        };
        let entries =
            vec![entry(EntryKind::Normal, Bytes::new()), entry(EntryKind::ConfigurationChangeV2, "c".into())];
        let variants = [
            ConsensusMessage { entries, ..plain.clone() },
            ConsensusMessage { reject: true, reject_hint: LogIndex(e), ..plain.clone() },
            ConsensusMessage { commit_term: Term(e), priority: -1, context: "round".into(), ..plain.clone() },
            plain,
        ];
        messages.extend(variants.map(|message| Message::Consensus {
            group,
            from: ReplicaId(d),
            to: ReplicaId(e),
            message,
        }));
    }
    messages.push(Message::TimeWanted { group, at: proposed });
    (messages, entries)
}

fn agrees_with_serde<T: Wire + Serialize + DeserializeOwned + PartialEq + Debug>(
    value: &T,
    damage: (usize, u8),
) {
    let mut bytes = Vec::new();
    value.put(&mut bytes);
    assert_eq!(bytes, postcard::to_vec(value).expect("encoding to memory cannot fail"), "{value:?}");
    let source = Bytes::from(bytes.clone());
    let mut input = Reader::sharing(&source, &source);
    assert_eq!((input.take::<T>().as_ref(), input.is_empty()), (Some(value), true));
    let at = damage.0 % bytes.len();
    assert_eq!(Reader::copying(&bytes[..at]).take::<T>(), None, "{value:?} is truncated");
    // Replicas of different releases must also read unexpected bytes alike.
    bytes[at] = damage.1;
    if let Ok(expected) = postcard::from_bytes::<T>(&bytes) {
        assert_eq!(Reader::copying(&bytes).take(), Some(expected));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    #[test]
    fn messages_and_entries_have_the_encoding_of_serde(
        numbers in prop::array::uniform5((any::<u64>(), 0..64_u32).prop_map(|(bits, shift)| bits >> shift)),
        damage: (usize, u8),
    ) {
        let (messages, entries) = samples(numbers);
        for message in &messages {
            agrees_with_serde(message, damage);
        }
        for entry in &entries {
            agrees_with_serde(entry, damage);
        }
    }

    /// Small ranges make neighbours that differ in one field, or in none.
    #[test]
    fn a_frame_returns_the_messages_that_share_headers(
        changes in prop::collection::vec((0..2_usize, 0..24_usize), 1..40),
    ) {
        let mut fields = [[1; 8]; 2];
        let messages = changes.into_iter().map(|(kind, changed)| {
            fields[kind][0] += 1;
            if let Some(field) = fields[kind].get_mut(changed) {
                *field += 1;
            }
            [forward, reply][kind](fields[kind])
        });
        let frame = frame(Versions::OURS.newest, messages.collect());
        prop_assert_eq!(Frame::decode(&frame.encode()), Ok(frame));
    }
}

fn frame(version: u8, messages: Vec<Message>) -> Frame {
    let source = NodeId(1);
    let destination = NodeId(2);
    Frame {
        version,
        source,
        destination,
        cores: Default::default(),
        hops_left: 0,
        first_sent_ms: 0,
        messages,
    }
}

fn forward(
    [number, group, coordinator, incarnation, skipped, acknowledged, client, session]: [u64; 8],
) -> Message {
    let coordinator = CoordinatorId(coordinator);
    let incarnation = Incarnation(incarnation);
    let position = ChannelPosition {
        coordinator,
        incarnation,
        number: number + skipped,
        previous: number,
        acknowledged,
    };
    let client = (client % 2 == 0).then(|| ClientRequestId::new("me", number));
    let action = EntryAction::Apply(writes().swap_remove(number as usize % 8));
    let forward = ForwardedWrite {
        position,
        deadline_ms: session as u32,
        session: Timestamp(session),
        client,
        action,
        users_revision: 0,
        series: Default::default(),
    };
    Message::ForwardWrite { group: GroupId(group as u32), forward }
}

fn reply([number, group, incarnation, later, older, node, dot, hits]: [u64; 8]) -> Message {
    let as_of = Timestamp((1 << 60) + number + later);
    let certificate = Certificate {
        version: Timestamp(as_of.0 + 1 - older),
        as_of,
        served_by: NodeId(node),
        ..Certificate::default()
    };
    Message::WriteReply {
        group: GroupId(group as u32),
        incarnation: Incarnation(incarnation),
        number,
        outcome: Outcome::Done { reply: Reply::Int(number as i64), certificate },
        dots: Dots::from_iter([Dot { origin: Origin::first_of(NodeId(1)), number: dot - 1 }]),
        lookups: Lookups { hits: hits - 1, misses: 0 },
    }
}

#[test]
fn each_forward_of_a_frame_keeps_its_series_and_its_revision_of_the_users() {
    let with = |(number, revision)| {
        let mut message = forward([number, 1, 1, 1, 1, 1, 1, 1]);
        if let Message::ForwardWrite { forward, .. } = &mut message {
            forward.users_revision = revision;
            forward.series = proto::request::returned::Series([0, 1, 1, 0, 4, u32::MAX][number as usize]);
        }
        message
    };
    let sent = frame(Versions::OURS.newest, (1..).zip([0, 300, 300, 7, 0]).map(with).collect());
    assert_eq!(Frame::decode(&sent.encode()), Ok(sent));
}

#[test]
fn replies_keep_their_execution_times_with_a_shared_header_and_alone() {
    let timed = |(number, (us, met_lock))| {
        let mut message = reply([number, 1, 1, 1, 1, 1, 1, 1]);
        message.set_executions(|| proto::request::timing::Execution { us, met_lock });
        message
    };
    let executions = [(7, false), (0, false), (u32::MAX, true), (0, true)];
    let sent = frame(Versions::OURS.newest, (1..).zip(executions).map(timed).collect());
    assert_ne!(sent.messages[0], reply([1; 8]));
    assert_eq!(Frame::decode(&sent.encode()), Ok(sent));
}

#[test]
fn consecutive_messages_share_headers_and_frames_without_that_still_decode() {
    for message in [forward, reply] {
        let messages: Vec<Message> = (1..4).map(|number| message([number, 1, 1, 1, 1, 1, 1, 1])).collect();
        let plain = postcard::to_vec(&messages).unwrap();
        let shared = frame(Versions::OURS.newest, messages.clone()).encode();
        assert!(shared.len() - proto::peer::frame::HEADER_BYTES <= plain.len() - 2 * 7);

        // Messages that share no fields decode as well.
        let early = frame(Versions::FIRST, messages);
        let mut bytes = [&early.encode()[..proto::peer::frame::HEADER_BYTES], &plain].concat();
        bytes[32..36].copy_from_slice(&(plain.len() as u32).to_le_bytes());
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&bytes[..36]), &plain);
        bytes[36..40].copy_from_slice(&checksum.to_le_bytes());
        assert_eq!(Frame::decode(&bytes.into()), Ok(early));
    }
}

#[test]
fn a_tentative_write_keeps_only_the_memory_of_its_record() {
    let (_, entries) = samples([1, 2, 3, 4, 5]);
    for entry in entries {
        let LogEntry::Tentative { operation, .. } = entry else { continue };
        let frame = Bytes::from(postcard::to_vec(&operation).unwrap());
        let received: SharedOperation = Reader::sharing(&frame, &frame).take().unwrap();
        for mut shared in [received, (*operation).clone().into()] {
            assert_eq!(shared.make_record(b"..")[2..], frame[..]);
            assert!(frame.is_unique() && *shared == *operation);
            shared.edit().predecessor += 1;
            let mut encoded = Vec::new();
            shared.put(&mut encoded);
            assert_eq!(
                postcard::from_bytes::<Operation>(&encoded).unwrap().predecessor,
                operation.predecessor + 1
            );
        }
    }
}
