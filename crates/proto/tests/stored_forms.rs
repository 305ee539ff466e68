//! The encoding of one sample of each kind of log entry, as version 1 writes it. Stored bytes must
//! never change their meaning.
//!
//! `fixtures/log-entries-1.txt` has a line for each sample: its name and its bytes. Never change or
//! remove a line. Add new variants at the end of their enum, and their samples at the end of the
//! list; the test prints the missing lines.

use bytes::Bytes;
use proto::commands;
use proto::hlc::Timestamp;
use proto::ids::{ClusterId, CoordinatorId, GroupId, Incarnation, NodeId, ReplicaId};
use proto::legacy::forms;
use proto::legacy::two_phase::{Commit, Prepare, TransactionId};
use proto::log::batch::{BatchCommit, BatchId, Effect, StagedChunk, StagedValue, SubBatch};
use proto::log::entry::{ChannelPosition, ClientRequestId, EntryAction, Fingerprint, LogEntry};
use proto::log::lifetime::{Details, Found, Lifetime, Renewal, Supplied, ValueCopy};
use proto::log::tentative::Heard;
use proto::log::tentative::{Dot, Dots, Operation, Origin, Watermark};
use proto::log::upload::{UploadId, UploadStep};
use proto::ops::{
    AddOptions, Aggregate, Combination, Condition, End, ExpireCondition, HashWrite, KeyRead, KeyWrite,
    ListWrite, NameBound, Range, RangeQuery, Read, ScoreBound, ScoreEnd, ScriptResult, SetExpiry,
    SetOperation, SetWrite, SortedSetWrite, Step, StringWrite, Transaction, Watch, Write,
};
use proto::peer::eviction::Victims;
use proto::peer::subscribers::Publication;
use proto::peer::versions::Rules;
use proto::request::outcome::{Certificate, Outcome};
use proto::request::returned::{Return, ReturnReason, Series};
use proto::request::session::{Session, TokenKey};
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::score::Score;
use std::collections::BTreeMap;
use std::fmt::Write as _;

const ENTRIES: &str = include_str!("fixtures/log-entries-1.txt");
const TOKENS: &str = include_str!("fixtures/session-tokens-1.txt");

fn b(text: &'static str) -> Bytes {
    Bytes::from_static(text.as_bytes())
}

fn score(number: f64) -> Score {
    Score::new(number).expect("it is a number")
}

fn at(milliseconds: u64) -> Timestamp {
    Timestamp::from_wall_ms(milliseconds)
}

fn strings() -> Vec<(&'static str, StringWrite)> {
    let set = |expiry, condition, get, integer_reply| StringWrite::Set {
        key: b("k"),
        value: b("v"),
        expiry,
        condition,
        get,
        integer_reply,
    };
    let put =
        |condition| StringWrite::Put { key: b("k"), value: b("v"), expiry: SetExpiry::Never, condition };
    vec![
        ("set", set(SetExpiry::Never, Condition::Always, false, false)),
        ("set nx after", set(SetExpiry::AfterMs(90_000), Condition::Absent, false, true)),
        ("set xx at", set(SetExpiry::AtMs(1_800_000_000_000), Condition::Present, true, false)),
        ("set ifeq keep", set(SetExpiry::Keep, Condition::Equals(b("old")), false, false)),
        ("put ifne", put(Condition::NotEquals(b("old")))),
        ("put any version", put(Condition::AnyVersion(vec![at(5), at(700)]))),
        ("put no version", put(Condition::NoVersion(vec![at(9)]))),
        ("getex", StringWrite::GetEx { key: b("k"), expiry: SetExpiry::AfterMs(1) }),
        ("getdel", StringWrite::GetDel { key: b("k") }),
        ("append", StringWrite::Append { key: b("k"), value: b("v") }),
        ("setrange", StringWrite::SetRange { key: b("k"), offset: 300, value: b("v") }),
        ("incrby", StringWrite::IncrBy { key: b("k"), delta: -7 }),
        ("incrbyfloat", StringWrite::IncrByFloat { key: b("k"), delta: b("1.5e3") }),
        ("mset", StringWrite::MSet { pairs: vec![(b("a"), b("1")), (b("b"), b(""))] }),
        ("msetnx", StringWrite::MSetNx { pairs: vec![(b("a"), b("1"))] }),
    ]
}

fn keys() -> Vec<(&'static str, KeyWrite)> {
    let condition = ExpireCondition { nx: false, xx: true, gt: true, lt: false };
    vec![
        ("del", KeyWrite::Del { keys: vec![b("a"), b("b")] }),
        ("delete", KeyWrite::Delete { key: b("k"), condition: Condition::Present }),
        ("expire after", KeyWrite::ExpireAfter { key: b("k"), after_ms: -1, condition }),
        ("expire at", KeyWrite::ExpireAt { key: b("k"), at_ms: 1_800_000_000_000, condition }),
        ("persist", KeyWrite::Persist { key: b("k") }),
        ("rename", KeyWrite::Rename { from: b("a"), to: b("b"), only_if_absent: true }),
        ("copy", KeyWrite::Copy { from: b("a"), to: b("b"), replace: true }),
        ("flush", KeyWrite::Flush),
    ]
}

fn sets() -> Vec<(&'static str, SetWrite)> {
    let store = |operation| SetWrite::Store { to: b("t"), keys: vec![b("a"), b("b")], operation };
    vec![
        ("sadd", SetWrite::Add { key: b("s"), members: vec![b("a"), b("b")] }),
        ("srem", SetWrite::Remove { key: b("s"), members: vec![b("a")] }),
        ("spop", SetWrite::Pop { key: b("s"), count: Some(2), seed: 99 }),
        ("smove", SetWrite::Move { from: b("s"), to: b("t"), member: b("a") }),
        ("sinterstore", store(SetOperation::Intersection)),
        ("sunionstore", store(SetOperation::Union)),
        ("sdiffstore", store(SetOperation::Difference)),
    ]
}

fn hashes() -> Vec<(&'static str, HashWrite)> {
    vec![
        ("hset", HashWrite::Set { key: b("h"), fields: vec![(b("f"), b("v"))], ok_reply: true }),
        ("hsetnx", HashWrite::SetNx { key: b("h"), field: b("f"), value: b("v") }),
        ("hdel", HashWrite::Delete { key: b("h"), fields: vec![b("f")] }),
        ("hincrby", HashWrite::IncrBy { key: b("h"), field: b("f"), delta: 3 }),
        ("hincrbyfloat", HashWrite::IncrByFloat { key: b("h"), field: b("f"), delta: b("-0.5") }),
        (
            "hexpire",
            HashWrite::Expire {
                key: b("h"),
                fields: vec![b("f")],
                ms: 1_500,
                is_relative: true,
                condition: ExpireCondition { gt: true, ..ExpireCondition::default() },
            },
        ),
        ("hpersist", HashWrite::Persist { key: b("h"), fields: vec![b("f")] }),
    ]
}

fn lists() -> Vec<(&'static str, ListWrite)> {
    let push = |end, only_if_present| ListWrite::Push {
        key: b("l"),
        values: vec![b("a"), b("b")],
        end,
        only_if_present,
    };
    vec![
        ("lpush", push(End::Left, false)),
        ("rpushx", push(End::Right, true)),
        ("lpop", ListWrite::Pop { key: b("l"), end: End::Left, count: None }),
        ("lmpop", ListWrite::MultiPop { keys: vec![b("l"), b("m")], end: End::Right, count: 2 }),
        ("lset", ListWrite::Set { key: b("l"), index: -1, value: b("v") }),
        ("lrem", ListWrite::Remove { key: b("l"), count: -2, value: b("v") }),
        ("ltrim", ListWrite::Trim { key: b("l"), start: 1, stop: -2 }),
        ("linsert", ListWrite::Insert { key: b("l"), before: true, pivot: b("p"), value: b("v") }),
        ("lmove", ListWrite::Move { from: b("l"), to: b("m"), from_end: End::Right, to_end: End::Left }),
    ]
}

fn sorted_sets() -> Vec<(&'static str, SortedSetWrite)> {
    let bound = |number, exclusive| ScoreBound { score: score(number), exclusive };
    let remove = |range| SortedSetWrite::RemoveRange { key: b("z"), range };
    let by_score = Range::Score { min: bound(f64::NEG_INFINITY, false), max: bound(2.5, true) };
    let query = RangeQuery {
        range: Range::Name { min: NameBound::First, max: NameBound::Included(b("m")) },
        reverse: true,
        offset: 1,
        count: -1,
    };
    let combination = |operation, aggregate| {
        let weights = vec![score(2.0), score(-1.0)];
        Box::new(Combination { operation, keys: vec![b("a"), b("b")], weights, aggregate })
    };
    let store = |operation, aggregate| SortedSetWrite::Store {
        to: b("z"),
        combination: combination(operation, aggregate),
    };
    let options = AddOptions { nx: false, xx: true, gt: true, lt: false, ch: true, incr: false };
    vec![
        ("zadd", SortedSetWrite::Add { key: b("z"), options, members: vec![(score(1.5), b("a"))] }),
        ("zrem", SortedSetWrite::Remove { key: b("z"), members: vec![b("a")] }),
        ("zremrangebyrank", remove(Range::Rank { start: 0, stop: -3 })),
        ("zremrangebyscore", remove(by_score)),
        ("zremrangebylex", remove(Range::Name { min: NameBound::Excluded(b("a")), max: NameBound::Last })),
        ("zpopmin", SortedSetWrite::Pop { key: b("z"), end: ScoreEnd::Min, count: Some(1) }),
        ("zmpop", SortedSetWrite::MultiPop { keys: vec![b("z")], end: ScoreEnd::Max, count: 3 }),
        ("zrangestore", SortedSetWrite::StoreRange { to: b("t"), from: b("z"), query: Box::new(query) }),
        ("zunionstore", store(SetOperation::Union, Aggregate::Sum)),
        ("zinterstore", store(SetOperation::Intersection, Aggregate::Min)),
        ("zdiffstore", store(SetOperation::Difference, Aggregate::Max)),
    ]
}

fn writes() -> Vec<(&'static str, Write)> {
    let mut all = Vec::new();
    all.extend(strings().into_iter().map(|(name, write)| (name, Write::String(write))));
    all.extend(keys().into_iter().map(|(name, write)| (name, Write::Key(write))));
    all.extend(sets().into_iter().map(|(name, write)| (name, Write::Set(write))));
    all.extend(hashes().into_iter().map(|(name, write)| (name, Write::Hash(write))));
    all.extend(lists().into_iter().map(|(name, write)| (name, Write::List(write))));
    all.extend(sorted_sets().into_iter().map(|(name, write)| (name, Write::SortedSet(write))));
    all
}

fn dot(node: u64, number: u64) -> Dot {
    Dot { origin: Origin::first_of(NodeId(node)), number }
}

fn operation() -> Operation {
    Operation {
        dot: Dot { origin: Origin::hints_of_data_dir(NodeId(4), 2), number: 300 },
        predecessor: 299,
        time: at(1_700_000_000_000),
        seen: at(1_699_999_999_000),
        held: [dot(1, 7), dot(2, 9)].into_iter().collect(),
        dep_hlc: at(1_699_999_999_500),
        dots: [dot(3, 1)].into_iter().collect(),
        client: Some(ClientRequestId::new(b("me"), 8)),
        details: Details::default(),
        heard: Heard::default(),
        renewal: Renewal::None,
        rules: Operation::RULES,
        write: Write::String(StringWrite::IncrBy { key: b("k"), delta: 1 }),
    }
    .into_legacy(Rules::Original)
}

/// Writes that were added later, as command lines.
const ADDED_LATER: &str = "BLPOP l 0
BZPOPMAX z 0
XADD s MAXLEN ~ 5 LIMIT 9 5-1 f v
XADD s NOMKSTREAM * f v
XADD s MINID 3-0 7-* f v
XDEL s 5-1
XTRIM s MAXLEN 3
XSETID s 9-0 ENTRIESADDED 7 MAXDELETEDID 5-1
XGROUP CREATE s g $ MKSTREAM
XGROUP SETID s g 5 ENTRIESREAD 2
XGROUP DESTROY s g
XGROUP CREATECONSUMER s g c
XGROUP DELCONSUMER s g c
XREADGROUP GROUP g c COUNT 2 NOACK STREAMS {s} {s}2 > 5
XACK s g 5-1
XCLAIM s g c 100 5-1 IDLE 3 RETRYCOUNT 2 FORCE JUSTID LASTID 9
XCLAIM s g c 100 5-1 TIME 1700000000000
XAUTOCLAIM s g c 100 5 COUNT 7
SETBIT k 9 1
BITFIELD k GET u8 0 SET i16 8 -5 OVERFLOW SAT INCRBY u4 #1 3
BITOP XOR {k} {k}2 {k}3
PFADD k a
PFMERGE {k} {k}2
GEOSEARCHSTORE {z} {z}2 FROMLONLAT 13 38 BYBOX 2 3 km ASC COUNT 5 ANY STOREDIST
GEORADIUSBYMEMBER {z}2 m 7 mi DESC STORE {z}
SORT {l} BY {l}w_* LIMIT 1 2 GET # DESC ALPHA STORE {l}2
HSETEX h FNX PX 5 FIELDS 1 f v
HGETEX h PERSIST FIELDS 1 f
HGETDEL h FIELDS 1 f
MSETEX 1 k v XX KEEPTTL
DELEX k IFNE v
DELEX k IFDEQ d
XDELEX s DELREF IDS 1 5-1
XACKDEL s g ACKED IDS 1 5-1
MOVE k 1
BITOP DIFF {k} {k}2 {k}3
BITOP DIFF1 {k} {k}2 {k}3
BITOP ANDOR {k} {k}2 {k}3
BITOP ONE {k} {k}2 {k}3
XNACK s g SILENT IDS 1 5-1 FORCE
XNACK s g FAIL IDS 1 5-1 RETRYCOUNT 3
XREADGROUP GROUP g c CLAIM 300 NOACK STREAMS s >
XTRIM s MAXLEN ~ 3 ACKED
HSETEX h XX FNX FIELDS 1 f v
ZUNIONSTORE {z} 1 {z}2 AGGREGATE COUNT
JSON.SET k $ {\"a\":[1.0]} NX
JSON.MSET {k} .a 1 {k}2 $..*[-1,1:,'b'] 2
JSON.MERGE k $[?(@.a&&!($[0]==1)||@!=2||@<3||@<=4||@>5||@>='6')] {}
JSON.DEL k
JSON.CLEAR k
JSON.TOGGLE k
JSON.NUMINCRBY k a 1
JSON.NUMMULTBY k a 2
JSON.STRAPPEND k \"a\"
JSON.ARRAPPEND k $ 1 2
JSON.ARRINSERT k $ -1 2
JSON.ARRPOP k
JSON.ARRTRIM k $ 1 2";

/// A write in its first form.
fn parsed(line: &str) -> Write {
    forms::write_of(forms::ORIGINAL, current(line))
}

fn current(line: &str) -> Write {
    let words: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
    match commands::parse(&words).expect(line).into_step() {
        Some(Step::Write(write)) => write,
        other => panic!("{line}: {other:?}"),
    }
}

fn samples() -> Vec<(String, LogEntry)> {
    let proposed = at(1_700_000_000_000).next();
    let position = ChannelPosition {
        coordinator: CoordinatorId(3),
        incarnation: Incarnation(12),
        number: 1_000,
        previous: 998,
        acknowledged: 990,
    };
    let write = |client, action| LogEntry::Write { proposed, position, client, action };
    let client = Some(ClientRequestId::new(b("cart-7"), 41));
    let fingerprint = Fingerprint::from_bits(0x0123_4567_89ab_cdef);
    let with_fingerprint = Some(ClientRequestId { fingerprint, ..ClientRequestId::new("cart-7", 41) });
    let mut all: Vec<(String, LogEntry)> = writes()
        .into_iter()
        .map(|(name, operation)| (name.to_owned(), write(None, EntryAction::Apply(operation))))
        .collect();
    let watermark = Watermark { origin: Origin::first_of(NodeId(2)), number: 77, at: at(1_699_999_999_999) };
    let victims = Victims { keys: vec![(b("k"), at(5))], max_history_bytes: Some(9) };
    let put_document = proto::ops::JsonWrite::Put { key: b("k"), value: b("[]"), expires_at_ms: Some(5) };
    let others = [
        ("empty", LogEntry::Empty { proposed }),
        ("numbered", write(client, EntryAction::Nothing)),
        ("numbered with a fingerprint", write(with_fingerprint, EntryAction::Nothing)),
        ("refused for memory", write(None, EntryAction::RejectOutOfMemory)),
        ("refused for disk", write(None, EntryAction::RejectDiskFull)),
        ("directory", LogEntry::Metadata { proposed, change: b("change") }),
        ("tentative", LogEntry::Tentative { proposed, operation: Box::new(operation()) }),
        (
            "floor",
            LogEntry::GcFloor { proposed, gc_floor: at(1_699_999_990_000), watermarks: vec![watermark] },
        ),
        ("rebuilt", LogEntry::Rebuilt { proposed, replica: ReplicaId(2), nonce: u64::MAX, data_dir: 3 }),
        ("closed", LogEntry::Closed { proposed, origin: Origin::of_data_dir(NodeId(2), 2) }),
        ("stepped", LogEntry::Stepped { proposed, by_ms: 3_600_000 }),
        ("read between writes", write(None, EntryAction::Read(b("read")))),
        ("expire", LogEntry::Expire { proposed, most: 64 }),
        (
            "admitted",
            LogEntry::Admitted { proposed, replica: ReplicaId(2), nonce: u64::MAX, data_dir: 3, base: 9 },
        ),
        ("evict", LogEntry::Evict { proposed, victims }),
        (
            "record changes",
            LogEntry::RecordChanges {
                proposed,
                scope: Some(proto::watch::Scope::Prefix("k".into())),
                max_bytes: 9,
            },
        ),
        (
            "record scopes",
            LogEntry::RecordScopes {
                proposed,
                scopes: vec![proto::watch::Scope::Key("k".into())],
                max_bytes: 9,
            },
        ),
        (
            "quota",
            LogEntry::Quota { proposed, quota: proto::peer::quota::Quota::of_parts([1, 2, 3]), seed: 4 },
        ),
        (
            "promises",
            LogEntry::Promises {
                proposed,
                promises: vec![(Origin::of_data_dir(NodeId(2), 2), at(5))],
                hints: at(3),
                watermarks: Vec::new(),
            },
        ),
        ("left", LogEntry::Left { proposed, origin: Origin::of_data_dir(NodeId(2), 2), since: at(5) }),
        ("migration", LogEntry::Migration { proposed, stage: proto::log::migration::Stage(501) }),
        ("rules", LogEntry::Rules { proposed, version: 15 }),
        ("hint origins", LogEntry::HintOrigins { proposed, nodes: vec![NodeId(4), NodeId(5)] }),
        ("put document", write(None, EntryAction::Apply(Write::Json(put_document)))),
    ];
    all.extend(others.into_iter().map(|(name, entry)| (name.to_owned(), entry)));
    all.extend(
        ADDED_LATER
            .lines()
            .map(|line| (line.to_owned(), write(None, EntryAction::Apply(parsed(line.trim()))))),
    );
    let one = Database::selected(1).expect("there is one");
    let flush = Write::Key(KeyWrite::LegacyFlushDatabase { database: one });
    all.push(("flushdb of 1".to_owned(), write(None, EntryAction::Apply(flush))));
    let flush = Write::Key(KeyWrite::FlushDatabase { database: one });
    all.push(("revised flushdb of 1".to_owned(), write(None, EntryAction::Apply(flush))));
    // A string without an expiry, as `storage::state::item` has it.
    let item = b("\u{1}\u{1}\0\u{5}\0\0\0\0\0\0\0\u{1}\0\0\0k\u{1}\0\0\0v");
    let restore = Write::Key(KeyWrite::Restore { key: b("to"), item });
    all.push(("restore".to_owned(), write(None, EntryAction::Apply(restore))));
    let transaction = Transaction {
        watches: vec![
            Watch { key: b("k"), version: Some(at(5)), as_of: at(6) },
            Watch { key: b("l"), version: None, as_of: at(6) },
        ],
        steps: vec![
            Step::Write(parsed("SET k v")),
            Step::Read(Read::Key(KeyRead::Exists { keys: vec![b("k")] })),
            Step::Publish(Publication { channel: b("c"), message: b("m"), is_sharded: false }),
        ],
        script: Some(ScriptResult { reply: Reply::Int(7), looked_at: vec![b("k")] }),
    };
    let id = TransactionId {
        coordinator: CoordinatorId(3),
        incarnation: Incarnation(12),
        number: 8,
        decider: GroupId(5),
        latest: at(1_700_000_065_000),
    };
    let prepare = Prepare { id, transaction: transaction.clone() };
    let commit = Commit { id, participants: vec![GroupId(2), GroupId(4)], transaction: transaction.clone() };
    all.push(("together".to_owned(), write(None, EntryAction::Atomic(Box::new(transaction)))));
    all.push(("prepared".to_owned(), write(None, EntryAction::LegacyPrepare(Box::new(prepare)))));
    all.push(("committed".to_owned(), write(None, EntryAction::LegacyCommit(Box::new(commit)))));
    all.push(("decided".to_owned(), LogEntry::LegacyDecided { proposed, id, committed: Some(at(5)) }));
    all.push(("given up".to_owned(), LogEntry::LegacyDecided { proposed, id, committed: None }));
    all.push(("finished".to_owned(), LogEntry::LegacyFinished { proposed, ids: vec![id] }));
    for line in ["XTRIM s MAXLEN ~ 3", "XAUTOCLAIM s g c 100 5", "XSETID s 5", "XSETID s 5 ENTRIESADDED 7"] {
        all.push((format!("revised {line}"), write(None, EntryAction::Apply(current(line)))));
    }
    all.extend(later_actions().into_iter().map(|(name, action)| (name, write(None, action))));
    let later = batches(proposed, position).into_iter().chain(writes_with_details(proposed));
    all.extend(later.map(|(name, entry)| (name.to_owned(), entry)));
    let id = ClientRequestId::new("web", 7);
    let outcomes =
        vec![(position, Outcome::Done { reply: Reply::Int(7), certificate: Certificate::default() })];
    let commit = BatchCommit { outcomes, ..BatchCommit::default() };
    let entry =
        LogEntry::IdentifiedCommit { proposed, commit: Box::new(commit), request_ids: vec![(0, id.clone())] };
    all.push(("identified commit".to_owned(), entry));
    let steps = vec![Step::Write(parsed("INCR n")), Step::RequestId(id)];
    let sub_batch = Box::new(SubBatch { steps, ..SubBatch::default() });
    all.push(("sub-batch with a request ID".to_owned(), LogEntry::BatchPrepare { proposed, sub_batch }));
    all
}

/// Rejections, returns, and the reads that have legacy forms.
fn later_actions() -> Vec<(String, EntryAction)> {
    let mut all = vec![("rejected for a lock".to_owned(), EntryAction::RejectLocked)];
    let chunk = UploadStep::Chunk { number: 7, total_bytes: 900, offset: 300, bytes: b("chunk") };
    all.push(("a chunk of an upload".to_owned(), EntryAction::Upload(chunk)));
    all.push(("a discarded upload".to_owned(), EntryAction::Upload(UploadStep::Discard(7))));
    let mut uploaded =
        Write::String(StringWrite::MSet { pairs: vec![(b("a"), b("v")), (b("b"), b("large"))] });
    uploaded.refer_to_uploads(1, || UploadId {
        coordinator: CoordinatorId(2),
        incarnation: Incarnation(3),
        number: 7,
    });
    all.push(("a write with an upload".to_owned(), EntryAction::Apply(uploaded)));
    let restoring = ["DEL k", "HSET k f large", "PEXPIRE k 5"].map(|line| {
        let command = commands::parse(&line.split(' ').map(b).collect::<Vec<_>>()).expect(line);
        command.into_step().and_then(|step| step.as_write().cloned()).expect(line)
    });
    let creation = proto::ops::Creation::of(b("k"), restoring).expect("it is a hash");
    let mut created = Write::Key(KeyWrite::Create(Box::new(creation)));
    all.push(("a created hash".to_owned(), EntryAction::Apply(created.clone())));
    let id = UploadId { coordinator: CoordinatorId(2), incarnation: Incarnation(3), number: 8 };
    created.refer_to_uploads(1, || id);
    all.push(("a created hash with an upload".to_owned(), EntryAction::Apply(created)));
    for (reason, name) in ReturnReason::ALL {
        all.push((format!("returned {name}"), EntryAction::Return(Return { reason, series: Series(999) })));
    }
    for line in [
        "SMEMBERS s",
        "SUNION {s} {s}2",
        "SSCAN s 0",
        "HSCAN h 0 NOVALUES",
        "ZSCAN z 0 MATCH a*",
        "ZSCAN z 0 NOSCORES",
    ] {
        let command = commands::parse(&line.split(' ').map(b).collect::<Vec<_>>()).expect(line);
        let Some(Step::Read(read)) = command.into_step() else { panic!("{line} is a read") };
        all.push((format!("revised {line}"), EntryAction::from_read(&read)));
    }
    let mut added = parsed("XADD s * f v");
    let Write::Stream(proto::ops::StreamWrite::Add { id, .. }) = &mut added else { panic!("it adds") };
    *id = proto::ops::NewId::NextAt(1_000);
    all.push(("XADD at a Unix time".to_owned(), EntryAction::Apply(added)));
    let unit = proto::ops::TtlUnit::Seconds.during(proto::time::ClockLead::ending_at(5_000));
    let converted = Read::Key(KeyRead::Ttl { key: b("k"), unit });
    all.push(("TTL during a lead".to_owned(), EntryAction::from_read(&converted)));
    all
}

fn batches(proposed: Timestamp, position: ChannelPosition) -> [(&'static str, LogEntry); 3] {
    let id = BatchId { time: at(7), node: NodeId(2) };
    let effect = Effect {
        write: parsed("DEL k"),
        cause: Some(Box::new(parsed("RENAME k {k}2"))),
        staged: Some(StagedValue { index: 1, bytes: 300 }),
    };
    let sub_batch = SubBatch {
        id,
        attempt: 3,
        time: at(8),
        locks_shard: true,
        reads: vec![b("r")],
        watches: vec![Watch { key: b("w"), version: Some(at(5)), as_of: at(6) }],
        effects: vec![effect],
        sources: [dot(1, 7)].into_iter().collect(),
        steps: vec![Step::Write(parsed("INCR n"))],
        chunk: Some(StagedChunk { records: b("records"), is_last: true }),
        may_pass_memory_limit: false,
        fraction: proto::log::batch::LimitFraction::WHOLE,
        most_growth_bytes: None,
    };
    let certificate =
        Certificate { version: at(4), as_of: at(9), served_by: NodeId(3), ..Certificate::default() };
    let commit = BatchCommit {
        id,
        participants: vec![GroupId(2), GroupId(4)],
        outcomes: vec![(position, Outcome::Done { reply: Reply::Int(7), certificate })],
        messages: vec![Publication { channel: b("c"), message: b("m"), is_sharded: true }],
        request_ids: Vec::new(),
    };
    [
        ("batch prepare", LogEntry::BatchPrepare { proposed, sub_batch: Box::new(sub_batch) }),
        ("batch commit", LogEntry::BatchCommit { proposed, commit: Box::new(commit) }),
        ("batch outcome", LogEntry::BatchOutcome { is_awaited: true, proposed, id, committed: Some(at(9)) }),
    ]
}

fn writes_with_details(proposed: Timestamp) -> [(&'static str, LogEntry); 4] {
    let copy = ValueCopy {
        item: b("item"),
        as_of: at(3),
        includes: [dot(1, 7)].into_iter().collect(),
        dots: [dot(2, 9)].into_iter().collect(),
        folded: at(2),
    };
    let full = Details {
        lifetime: Lifetime { until_ms: Some(900), renewed_by: Some((at(5), dot(3, 1))) },
        found: Some(Found { born_ms: 1, expires_at_ms: Some(800) }),
        removes: true,
        is_repeat: false,
        later_writes: vec![parsed("PERSIST k")],
        reply: Some(Reply::Int(7)),
        copy: Some(Supplied::Value(Box::new(copy))),
    };
    let repeat = Details { is_repeat: true, copy: Some(Supplied::Nothing), ..Details::default() };
    let heard = Heard { time: at(4), is_live: true };
    let current = Operation {
        details: Details::default(),
        heard,
        renewal: Renewal::Conditional,
        rules: Operation::RULES,
        ..operation()
    };
    let with = |details| Operation { details, ..operation() }.into_legacy(Rules::Quotas);
    [
        ("tentative with details", with(full)),
        ("tentative repeat", with(repeat)),
        ("tentative that has heard", current.clone().into_legacy(Rules::MixedLevels)),
        ("tentative with parts", current),
    ]
    .map(|(name, operation)| (name, LogEntry::Tentative { proposed, operation: Box::new(operation) }))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().fold(String::new(), |mut text, byte| {
        write!(text, "{byte:02x}").expect("writing to a string cannot fail");
        text
    })
}

fn unhex(text: &str) -> Vec<u8> {
    let digits = text.as_bytes().chunks(2).map(|pair| std::str::from_utf8(pair).expect("ASCII"));
    digits.map(|pair| u8::from_str_radix(pair, 16).expect("a byte")).collect()
}

fn recorded(fixture: &str) -> BTreeMap<&str, &str> {
    fixture.lines().map(|line| line.split_once(": ").expect("a name and what was recorded")).collect()
}

#[test]
fn the_log_entry_encoding_of_version_1_is_stable() {
    let mut recorded = recorded(ENTRIES);
    let mut missing = String::new();
    for (name, entry) in samples() {
        let bytes = postcard::to_vec(&entry).expect("encoding to memory cannot fail");
        let Some(line) = recorded.remove(&name[..]) else {
            writeln!(missing, "{name}: {}", hex(&bytes)).expect("writing to a string cannot fail");
            continue;
        };
        let read = postcard::from_bytes::<LogEntry>(&unhex(line));
        assert_eq!(read.as_ref(), Ok(&entry), "the stored bytes of {name} now decode differently");
        assert_eq!(hex(&bytes), line, "{name} is encoded differently than in version 1");
    }
    assert!(missing.is_empty(), "these samples are not recorded yet:\n{missing}");
    assert!(recorded.is_empty(), "recorded samples that are no longer tested: {recorded:?}");
}

#[test]
fn the_session_token_encoding_of_version_1_is_stable() {
    let key = TokenKey::new(ClusterId([7; 16]), [9; 32]);
    let wide: Dots = (1..=12).map(|node| dot(node, node << 40)).collect();
    let causal = |session| Session { is_causal: true, ..session };
    let sessions = [
        ("plain", causal(Session::at(at(1_700_000_000_000)))),
        ("strong-only", Session::at(at(1_700_000_000_000))),
        ("dots", causal(Session::new(at(1_700_000_000_000).next(), wide))),
    ];
    let recorded = recorded(TOKENS);
    let mut missing = String::new();
    for (name, session) in sessions {
        match recorded.get(name) {
            Some(&token) => {
                assert_eq!(key.open(token.as_bytes()).as_ref(), Ok(&session), "{name}");
                assert_eq!(key.seal(&session), token, "{name}");
            }
            None => {
                writeln!(missing, "{name}: {}", key.seal(&session)).expect("writing to a string cannot fail")
            }
        }
    }
    assert!(missing.is_empty(), "not recorded yet:\n{missing}");
}
