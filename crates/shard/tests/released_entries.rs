//! The entries of released protocols keep their encoding and their effect.
//!
//! No node writes legacy entries any more, so the simulator does not reach the original rules.
//! A shard follows those until its first quota. Release 8c176bfe computed `logs-held-15`,
//! 4c70e215 `logs-15`, and c26d711 all other fixtures and hashes of this file. They never change.

use crate::stored_tables::{Life, hex, new_shard, unhex, write};
use bytes::{Buf, Bytes};
use proto::hlc::Timestamp;
use proto::legacy::forms;
use proto::log::entry::{EntryAction, LogEntry};
use proto::ops::{Step, Transaction, Watch};
use proto::peer::quota::Quota;
use proto::request::outcome::Outcome;
use proto::values::reply::Reply;
use proto::watch::Scope;
use shard::{Applied, StateMachine};
use std::path::Path;
use storage::state::{decode_item, encode_item};
use xxhash_rust::xxh3::Xxh3;

/// A recorded log is checked after every so many entries.
const CHECKPOINT_ENTRIES: usize = 100;

#[allow(clippy::disallowed_methods)] // the test reads its fixtures; the core reads no file
fn fixture(name: &str) -> Vec<u8> {
    std::fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures").join(name)).expect(name)
}

/// The words of a line, in which `<9B>` stands for a word of that many bytes.
fn words(line: &str) -> Vec<Bytes> {
    let length = |word: &str| word.strip_prefix('<')?.strip_suffix("B>")?.parse().ok();
    let expanded = |word: &str| length(word).map_or(word.to_owned(), |length| "x".repeat(length));
    line.split(' ').map(|word| expanded(word).into()).collect()
}

/// Compares lines with those of a fixture, and reports the first that differs.
#[track_caller]
fn assert_recorded(name: &str, lines: &[String]) {
    let recorded = String::from_utf8(fixture(name)).expect("it is text");
    for (line, recorded) in lines.iter().zip(recorded.lines()) {
        assert_eq!(line, recorded, "{name}");
    }
    assert_eq!(lines.len(), recorded.lines().count(), "{name}");
}

/// A copy of a state whose tables have passed through a snapshot.
fn restored(shard: &StateMachine) -> StateMachine {
    let frozen = shard.freeze();
    let mut restored = new_shard();
    assert!(restored.restore(frozen.slots.into_iter().collect(), &frozen.tables), "the tables decode");
    restored
}

/// What a client or an origin learns from an entry. The text of a failure may change.
fn result(applied: &Applied) -> Vec<u8> {
    let encoded = match applied {
        Applied::Write { outcome: Outcome::Done { reply, .. }, .. } => postcard::to_vec(reply),
        Applied::Write { outcome: Outcome::Failed(failure), .. } => postcard::to_vec(&failure.kind),
        Applied::Tentative { took_effect, .. } => postcard::to_vec(took_effect),
        _ => Ok(Vec::new()),
    };
    encoded.expect("encoding to memory cannot fail")
}

/// Their clusters were upgraded from release e636056 to c26d711 on the way.
#[test]
fn recorded_logs_give_the_results_and_states_of_their_release() {
    replay("logs", &["general", "offline", "watches", "cache"]);
}

/// Their weak writes keep the rules from before keys had parts.
#[test]
fn logs_of_protocol_15_give_the_results_and_states_of_their_release() {
    replay("logs-15", &["collections", "documents", "mixing", "offline", "rivals", "upgrade"]);
}

/// Release 8c176bfe wrote them in its stories and scenarios, while their upgrade to it was held.
#[test]
fn logs_of_a_held_upgrade_to_protocol_16_give_the_results_and_states_of_their_release() {
    let digests = String::from_utf8(fixture("logs-held-15/digests.txt")).expect("it is text");
    let mut names: Vec<&str> = digests.lines().filter_map(|line| line.split(' ').next()).collect();
    names.dedup();
    assert_eq!(names.len(), 20);
    replay("logs-held-15", &names);
}

/// Each file has the entries of one shard of a simulated cluster, each after its length as a `u32`.
fn replay(directory: &str, names: &[&str]) {
    let mut lines = Vec::new();
    for name in names {
        let mut log = Bytes::from(fixture(&format!("{directory}/{name}.bin")));
        let mut shard = new_shard();
        let mut results = Xxh3::new();
        let mut count = 0;
        while !log.is_empty() {
            let length = log.get_u32_le() as usize;
            let data = log.split_to(length);
            count += 1;
            if !data.is_empty() {
                let entry: LogEntry = postcard::from_bytes(&data).expect("a released entry decodes");
                assert_eq!(postcard::to_vec(&entry).as_deref(), Ok(&data[..]), "{name}: {entry:?}");
            }
            results.update(&result(&shard.apply(&data)));
            if count % CHECKPOINT_ENTRIES == 0 || log.is_empty() {
                let state = shard.digest() as u64;
                let snapshot = shard.freeze().digest() as u64;
                lines.push(format!("{name} {count}: {:016x} {state:016x} {snapshot:016x}", results.digest()));
                shard = restored(&shard);
            }
        }
    }
    assert_recorded(&format!("{directory}/digests.txt"), &lines);
}

/// A shard that follows the rules of this protocol, and records the changes of all keys.
fn shard_of(protocol: u8) -> Life {
    let mut life = Life(new_shard(), 0);
    let proposed = Timestamp::from_wall_ms(1_700_000_000_000);
    if protocol >= 14 {
        life.enter(&LogEntry::Quota { proposed, quota: Quota::of_budget(1 << 24), seed: 7 });
    }
    let scope = Some(Scope::Prefix(Bytes::new()));
    life.enter(&LogEntry::RecordChanges { proposed, scope, max_bytes: 1 << 20 });
    life
}

/// Applies commands that are separated by `;`, in the forms of this protocol. Those joined by `&`
/// form a transaction.
fn run(life: &mut Life, protocol: u8, lines: &str) {
    let step = |line: &str| {
        let command = proto::commands::parse(&words(line)).expect(line);
        forms::step_of(protocol, command.into_step().expect(line))
    };
    for line in lines.split(';').map(str::trim).filter(|line| !line.is_empty()) {
        let steps: Vec<Step> = line.split(" & ").map(step).collect();
        let action = match &steps[..] {
            [Step::Write(write)] => EntryAction::Apply(write.clone()),
            _ => EntryAction::Atomic(Box::new(Transaction { steps, ..Transaction::default() })),
        };
        let outcome = life.strong(None, action);
        assert!(matches!(&outcome, Outcome::Done { reply, .. } if !reply.is_error()), "{line}: {outcome:?}");
    }
}

/// Whether a command aborts a transaction that watches `k`, and a hash of the resulting state with
/// its history of changes.
fn effect(protocol: u8, setup: &str, command: &str) -> String {
    let mut life = shard_of(protocol);
    run(&mut life, protocol, setup);
    let version = life.0.as_shard().expect("it is a shard").state().get(b"k").map(|item| item.version);
    let watches = vec![Watch { key: "k".into(), version, as_of: life.0.last() }];
    run(&mut life, protocol, command);
    let transaction = Transaction { watches, steps: vec![Step::Write(write("INCR n"))], script: None };
    let verdict = match life.strong(None, EntryAction::Atomic(Box::new(transaction))) {
        Outcome::Done { reply: Reply::NilArray, .. } => "aborts",
        Outcome::Done { .. } => "commits",
        Outcome::Failed(failure) => panic!("{command}: {failure:?}"),
    };
    format!("{verdict} {:08x}", life.0.freeze().digest() as u32)
}

/// A row has the setup, the command, and its effects without and with a quota.
#[test]
fn commands_keep_their_effect_on_watched_keys_and_on_the_history_of_changes() {
    let rows = String::from_utf8(fixture("released-changes.txt")).expect("it is text");
    let computed = |row: &str| {
        let [setup, command, ..] = row.split('|').collect::<Vec<_>>()[..] else { panic!("{row}") };
        format!("{setup}|{command}| {} | {}", effect(13, setup, command), effect(14, setup, command))
    };
    assert_recorded("released-changes.txt", &rows.lines().map(computed).collect::<Vec<_>>());
}

/// A row has a protocol, commands, and the encoding and digest of the item that they leave in `k`.
#[test]
fn items_keep_their_encoding() {
    let rows = String::from_utf8(fixture("released-items.txt")).expect("it is text");
    let computed = |row: &str| {
        let [protocol, commands, ..] = row.split(" | ").collect::<Vec<_>>()[..] else { panic!("{row}") };
        let protocol = protocol.parse().expect("it is a version");
        let mut life = shard_of(protocol);
        run(&mut life, protocol, commands);
        let item = life.0.as_shard().expect("it is a shard").state().get(b"k").expect(commands);
        let encoded = hex(&encode_item(b"k", item)).replace('\n', "");
        let decoded = decode_item(&Bytes::from(unhex(&encoded))).expect(commands);
        assert!(decoded.view() == item && decoded.digest(b"k") == item.digest(b"k"), "{commands}");
        format!("{protocol} | {commands} | {encoded} | {:08x}", item.digest(b"k") as u32)
    };
    assert_recorded("released-items.txt", &rows.lines().map(computed).collect::<Vec<_>>());
}
