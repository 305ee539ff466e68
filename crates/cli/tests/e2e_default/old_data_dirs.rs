//! Opens data directories of earlier releases: those of clusters that were killed under load.
//!
//! They are archives in `tests/stored`, which never change. A later format gets its own archive.
//! Each cluster was bootstrapped at loopback addresses that no other test uses.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, expect_exit, run, stdout};
use crate::support::process::Process;
use crate::support::socket::{eventually, shown, until};
use crate::support::stored::{LARGE_ARCHIVE, PARTS_ARCHIVE, WEAK_ARCHIVE, comparable, unpack};
use cli::dev::start_arguments;
use metadata::bootstrap::StoredBootstrap;
use metadata::state::MetadataState;
use proto::ids::{GroupId, NodeId, Slot};
use proto::log::entry::LogEntry;
use proto::peer::EntryKind;
use proto::peer::versions::Versions;
use proto::wire::Wire;
use quartet_client::Reply;
use quartet_client::blocking::Connection;
use server::DataDirDisk;
use server::backup::Files;
use shard::{Applied, StateMachine};
use std::collections::BTreeSet;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use storage::log::{Log, LogOwner};
use tempfile::TempDir;

/// The first release, with four shards. The directories have values of every type, a snapshot, and
/// expiries, some in the past and some in the year 2100. They also have an idempotent write, a
/// superseded tentative write, and two that were unresolved when the nodes were killed.
const FIRST: Stored = Stored { archive: "cluster-1.tar.gz", subnet: "127.77.0", resp_port: 7001 };

/// Release da7898c, with 16 shards and the transactions of `PREPARED_TRANSACTIONS`.
/// Node 1 coordinated them and led their participants. Node 3 led the deciding shard, and the link
/// between the two had a delay of one second. The nodes were killed after two commit requests had
/// crossed that link, and before any reply or the other two requests had.
const PREPARED: Stored = Stored { archive: "prepared-da7898c.tar.gz", subnet: "127.77.1", resp_port: 22001 };

/// Each transaction appends `+new` to two keys that contain `old`. These are the key of the
/// participant, whose part is prepared and has no outcome, the key of the deciding shard, and the
/// value that both must end with. Two parts are only in the log. The other two also set a large
/// value, so that their shards took a snapshot; the first of them is in shard 0.
const PREPARED_TRANSACTIONS: [(&str, &str, &str); 4] = [
    ("committed-snapshot-part:60", "committed-snapshot-decider:1", "old+new"),
    ("aborted-snapshot-part:3", "aborted-snapshot-decider:62", "old"),
    ("committed-log-part:41", "committed-log-decider:3", "old+new"),
    ("aborted-log-part:23", "aborted-log-decider:41", "old"),
];

/// Release e636056, with two shards, a user, a function and a watched prefix. The
/// writes of `KEPT_TWICE` were made twice: before the snapshots with the name `snapshot`, and after
/// them with the name `log`. `backup-2` and `export-e636056.jsonl` are of the same cluster.
const BATCHED: Stored = Stored { archive: "cluster-e636056.tar.gz", subnet: "127.77.2", resp_port: 23001 };

/// For each of its shards, that release's state digest after the last entry, and the hash that also
/// covers the whole history of changes.
const BATCHED_DIGESTS: [&str; 2] = [
    "15d6b71b7b5c49c6e6def6410fc8184f e5d616a9158c6ead4fc2e411bf531b5b",
    "d36950522dcd29034ae6e8618870b402 af0c7df272bf8678ad3c2c9661464c1d",
];

/// Commands, with `$` for either name, and the replies of that release. The keys are the results of
/// batches, runs, operations of Redis 8 and idempotent writes.
const KEPT_TWICE: &[(&str, &str)] = &[
    ("MGET {a}$:1 {b}$:2", "one+multi+script two+multi+script"),
    ("GET $:run", "20"),
    ("HPEXPIRETIME $:hash FIELDS 2 f g", "4102444800000 -2"),
    ("XRANGE $:stream - +", "2-1 f b"),
    ("XPENDING $:stream readers", "1 2-1 2-1 ann 1"),
    ("SELECT 3\nGET $:moved", "there"),
    ("LRANGE {a}$:jobs 0 -1", "second"),
    ("MGET {a}$:count {a}$:weak watched:$", "66 5 seen"),
];

/// Release e636056, with two shards and no snapshot. The log has weak writes that were resolved
/// after a partition. Node 3 was then isolated again, and killed with eight unresolved writes.
const UNRESOLVED: Stored =
    Stored { archive: "unresolved-e636056.tar.gz", subnet: "127.77.3", resp_port: 24001 };

/// For each of its shards, the index and the digest in a backup that this release took at the end.
const UNRESOLVED_DIGESTS: [(u64, &str); 2] =
    [(21, "6b515de9dfa429610382372572b81f53"), (85, "06faafc51c3ddb57e0bbd77e6896fd4c")];

/// Commands, and their replies once node 3 has returned.
const AFTER_UNRESOLVED: &[(&str, &str)] = &[
    // The results of that release, which lost two renewals and an expiry, and applied a retry
    // again.
    ("EXISTS renewed persisted", "0"),
    ("TTL hits", "-1"),
    ("MGET twice contested", "2 strong"),
    ("SCARD merged", "2"),
    // The unresolved writes. The majority has added 1 to `sales`, and removed `deleted`.
    ("MGET offline sales", "kept 13"),
    ("HMGET cart bread milk", "1 2"),
    ("MULTI\nEXPIRETIME offline\nEXPIRETIME cart\nEXPIRETIME before\nEXEC", "4102444800 4102444800 -1"),
    ("EXISTS deleted fleeting", "0"),
];

/// Release c26d711, with five nodes and two shards. `tests/upgrade/record.py` wrote
/// it and describes it. That release made `backup-c26d711` and `export-c26d711.jsonl` from it.
const FIVE_NODES: Stored = Stored { archive: "cluster-c26d711.tar.gz", subnet: "127.77.5", resp_port: 22001 };

/// Commands, and their replies at each of its nodes.
const KEPT_BY_FIVE_NODES: &[(&str, &str)] = &[
    // The unresolved writes. Those to `{b}` are hints, whose `SET` loses to a deletion in its slot.
    ("MGET {a}offline {b}offline {a}sales {b}sales", "kept nil 6 6"),
    ("MULTI\nHKEYS base:ordered\nHKEYS delta:ordered\nHKEYS log:ordered\nEXEC", "z a m z a m z a m"),
    ("SELECT 5\nDBSIZE", "2"),
    ("SELECT 6\nDBSIZE", "0"),
    ("FCALL answer 0", "42"),
    ("EVALSHA 59b6ab2fbe0ee4b25733de0f62e6cda4899ef8e9 0", "7"),
    ("AUTH shop swordfish\nGET log:string", "value+edited"),
];

/// Release c26d711, with five nodes and many conflicts that the next release would not have. Node 5
/// was the isolated one. `tests/upgrade/record_conflicts.py` wrote it and describes it.
const CONFLICTS: Stored =
    Stored { archive: "conflicts-c26d711.tar.gz", subnet: "127.77.9", resp_port: 22001 };

/// Release 4c70e215, with five nodes and every weak command. Nodes 1 and 5 were the
/// isolated ones. `tests/upgrade/record_weak.py` wrote it and describes it.
const WEAK: Stored = Stored { archive: WEAK_ARCHIVE, subnet: "127.77.10", resp_port: 22001 };

/// Release 8c176bfe (protocol 16), recorded like `WEAK`. The rule of parts resolves its writes.
const PARTS: Stored = Stored { archive: PARTS_ARCHIVE, subnet: "127.77.11", resp_port: 22001 };

/// Release 8c176bfe, with five nodes and two large values. `tests/upgrade/record_large.py` wrote it
/// and describes it.
const LARGE: Stored = Stored { archive: LARGE_ARCHIVE, subnet: "127.77.12", resp_port: 22001 };

/// A token from the build that wrote `FIRST`. Its session had written `seen`.
const TOKEN: &str = "AQrlMflZm5_wAaKKH9HsAAAAv62sw2VwiB92qlUexpV_gQ";

/// Commands, and the replies of the first release.
const KEPT: &[(&str, &str)] = &[
    ("GET string", "value"),
    ("GET large", "small again"),
    ("GETRANGE zeros 5 -1", "end"),
    ("STRLEN binary", "4"),
    ("GET number", "42"),
    ("HGET hash a", "7"),
    ("HLEN hash", "2"),
    ("LRANGE list 0 1", "first 2"),
    ("LINDEX list -1", "300"),
    ("LLEN list", "300"),
    ("SMISMEMBER set x y z", "1 1 0"),
    ("SCARD numbers", "600"),
    ("ZRANGE sorted 0 -1 WITHSCORES", "least -inf one 1.75 most 2000"),
    ("EXISTS deleted fleeting fleeting-hash", "0"),
    ("PEXPIRETIME lasting", "4102444800000"),
    ("EXPIRETIME lasting-hash", "4102444800"),
    ("GET counted", "1"),
    ("GET weak", "decided"),
    ("SCARD weak-set", "2"),
    ("GET lost", "strong"),
    ("GET undecided", "kept"),
    ("GET undecided-count", "5"),
    ("DBSIZE", "19"),
];

/// An archive, and the addresses of its cluster. The HTTP and peer ports are 100 and 200 higher.
struct Stored {
    archive: &'static str,
    subnet: &'static str,
    resp_port: u16,
}

impl Stored {
    fn unpack(&self) -> TempDir {
        unpack(self.archive)
    }

    /// Starts the first nodes, each with this number of workers.
    fn start<const NODES: usize>(&self, dir: &Path, cores: [u8; NODES]) -> Vec<Process> {
        let start = |node: usize| {
            let log = std::fs::File::create(dir.join(format!("{node}.log"))).expect("a log file");
            let data = dir.join(format!("node-{node}"));
            let mut command = Command::new(QUARTET);
            command.args(start_arguments(&data, Some(&format!("{}.{node}", self.subnet)), self.resp_port));
            command.args(["--cores", &cores[node - 1].to_string()]);
            Process::spawn(command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(log))
        };
        (1..=NODES).map(start).collect()
    }

    /// Sends commands, one per line, on a new connection. Returns the last reply.
    fn call(&self, node: usize, lines: &str) -> Result<String, String> {
        let address = format!("{}.{node}:{}", self.subnet, self.resp_port);
        let mut connection = Connection::open(&address, None, TIMEOUT).map_err(|error| error.to_string())?;
        let mut last = Reply::Nil;
        for line in lines.lines() {
            let words: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            last = connection.call(&words, TIMEOUT).map_err(|error| error.to_string())?;
        }
        match last {
            Reply::Error(error) => Err(error),
            reply => Ok(shown(&reply)),
        }
    }

    /// The output of a subcommand at the first node.
    #[track_caller]
    fn quartet(&self, arguments: &[&str]) -> String {
        let at = format!("{}.1:{}", self.subnet, self.resp_port);
        let output = run(Command::new(QUARTET).args(arguments).args(["--at", &at, "--deadline", "60s"]), b"");
        expect_exit(&output, 0);
        stdout(&output)
    }

    #[track_caller]
    fn wait_until_resolved(&self, node: usize) {
        self.wait_until_ready(node);
        self.wait_for(node, "QUARTET STATUS", |status| {
            serde_json::from_str::<serde_json::Value>(status).is_ok_and(|status| status["undecided"] == 0)
        });
    }

    /// Returns the first reply that is not an error and is accepted. Nodes that have just started
    /// need a moment to elect leaders and resolve tentative writes.
    #[track_caller]
    fn wait_for(&self, node: usize, lines: &str, accepts: impl Fn(&str) -> bool) -> String {
        eventually(|| match self.call(node, lines) {
            Ok(reply) if accepts(&reply) => Ok(reply),
            found => Err(format!("node {node}, {lines}: unexpected {found:?}")),
        })
    }

    /// Waits until a node is ready, which needs a protocol version that this build supports.
    #[track_caller]
    fn wait_until_ready(&self, node: usize) {
        let status = self.wait_for(node, "QUARTET STATUS", |status| status.contains("\"ready\":true"));
        let status: serde_json::Value = serde_json::from_str(&status).expect("the status is JSON");
        assert!(
            status["ready"] == true && status["protocol"].as_u64() >= Some(Versions::OURS.oldest.into()),
            "{status}"
        );
    }

    #[track_caller]
    fn wait_for_reply(&self, node: usize, line: &str, expected: &str) {
        self.wait_for(node, line, |reply| reply == expected);
    }
}

#[test]
fn data_dirs_of_the_first_release_open_intact_and_accept_writes() {
    let dir = FIRST.unpack();
    let quorum = FIRST.start(dir.path(), [2, 1]);
    FIRST.wait_until_ready(2);
    assert_eq!(
        FIRST.call(2, "MULTI\nGET string\nGET number\nXLEN absent\nEXEC").as_deref(),
        Ok("value 42 0")
    );
    drop(quorum);

    let dir = FIRST.unpack();
    let nodes = FIRST.start(dir.path(), [1, 2, 3]);
    for (line, expected) in KEPT {
        FIRST.wait_for_reply(1, line, expected);
    }
    for node in 2..=3 {
        for (line, expected) in KEPT {
            FIRST.wait_for_reply(node, line, expected);
        }
    }
    FIRST.wait_for_reply(2, &format!("WITH seen causal AFTER {TOKEN} DO GET seen"), "by a session");
    assert!(
        FIRST.call(3, "CONFLICTS lost").expect("a reply").contains("n3.0.1:1"),
        "the write that lost is known"
    );

    assert_eq!(FIRST.call(2, "INCR number").as_deref(), Ok("43"));
    assert_eq!(FIRST.call(3, "RPUSH list last").as_deref(), Ok("301"));
    drop(nodes);
    let _nodes = FIRST.start(dir.path(), [4, 1, 2]);
    FIRST.wait_for_reply(1, "GET number", "43");
    FIRST.wait_for_reply(1, "LINDEX list -1", "last");
    FIRST.wait_for_reply(3, "DBSIZE", "19");
}

#[test]
fn prepared_transactions_of_protocol_12_end_atomically_and_release_their_keys() {
    let dir = PREPARED.unpack();
    let keys =
        || PREPARED_TRANSACTIONS.iter().flat_map(|&(part, decider, value)| [(part, value), (decider, value)]);
    let multi = |command: &dyn Fn(&str) -> String| {
        format!("MULTI\n{}\nEXEC", keys().map(|(key, _)| command(key)).collect::<Vec<_>>().join("\n"))
    };
    let read_all = multi(&|key| format!("GET {key}"));
    let values =
        |suffix: &str| keys().map(|(_, value)| format!("{value}{suffix}")).collect::<Vec<_>>().join(" ");
    let first_reply = |node: usize, lines: &str| PREPARED.wait_for(node, lines, |_| true);

    // Reads wait for the outcomes of the parts, so the first successful one must be right.
    let quorum = PREPARED.start(dir.path(), [1, 2]);
    assert_eq!(first_reply(2, &read_all), values(""), "without node 3");
    PREPARED.wait_until_ready(1);
    assert_eq!(PREPARED.call(1, "HSETEX hash FIELDS 1 f v").as_deref(), Ok("1"));
    drop(quorum);

    let dir = PREPARED.unpack();
    let nodes = PREPARED.start(dir.path(), [1, 2, 1]);
    assert_eq!(first_reply(1, &read_all), values(""));
    for (key, value) in keys() {
        assert_eq!(first_reply(2, &format!("GET {key}")), value, "{key}");
    }
    assert_eq!(first_reply(3, "STRLEN committed-snapshot-padding:21"), "600000");
    assert_eq!(first_reply(3, "EXISTS aborted-snapshot-padding:63"), "0");

    for node in 1..=3 {
        PREPARED.wait_until_ready(node);
    }
    for (key, _) in keys() {
        PREPARED.call(3, &format!("APPEND {key} +plain")).expect("the key is writable");
    }
    PREPARED.call(2, &multi(&|key| format!("APPEND {key} +multi"))).expect("the transaction commits");
    assert_eq!(first_reply(3, &read_all), values("+plain+multi"));

    // The logs now have transactions of both protocols, and are replayed.
    drop(nodes);
    let _nodes = PREPARED.start(dir.path(), [2, 1, 1]);
    assert_eq!(first_reply(1, &read_all), values("+plain+multi"));
}

#[test]
#[ignore = "ci: starts processes"]
fn data_dirs_of_protocol_13_open_intact_and_accept_writes() {
    let dir = BATCHED.unpack();
    let _nodes = BATCHED.start(dir.path(), [1, 2, 1]);
    for node in 1..=3 {
        for name in ["snapshot", "log"] {
            for (lines, expected) in KEPT_TWICE {
                BATCHED.wait_for_reply(node, &lines.replace('$', name), expected);
            }
        }
        BATCHED.wait_for_reply(node, "FCALL answer 0", "42");
        BATCHED.wait_for_reply(node, "AUTH shop swordfish\nGET shop:key", "value");
        let denied = BATCHED.call(node, "AUTH shop swordfish\nGET log:run").expect_err("another key");
        assert!(denied.starts_with("NOPERM"), "{denied}");
    }
    BATCHED.wait_for_reply(2, "WITH log:run linearizable ID later:1 DO INCR log:run", "21");
}

/// The state of each shard after these entries of a node's log. A running node would drop the
/// request IDs and the history at once, because they are old.
fn replayed(data: &Path, last: [u64; 2]) -> [StateMachine; 2] {
    replayed_with(data, last, |shard, entry| drop(apply(shard, entry)))
}

fn apply(shard: &mut StateMachine, entry: Option<&LogEntry>) -> Applied {
    let mut bytes = Vec::new();
    if let Some(entry) = entry {
        entry.put(&mut bytes);
    }
    shard.apply(&bytes)
}

fn replayed_with(
    data: &Path,
    last: [u64; 2],
    mut step: impl FnMut(&mut StateMachine, Option<&LogEntry>),
) -> [StateMachine; 2] {
    let mut disk = DataDirDisk::new(data);
    let identity = storage::identity::load(&mut disk).expect("it decodes").expect("it exists");
    let cluster = identity.cluster;
    let node = identity.node;
    let incarnation = identity.incarnation;
    let bootstrap = StoredBootstrap::decode(&identity.bootstrap_record).expect("it decodes");
    let genesis = MetadataState::genesis(&bootstrap.set);
    let (_, recovered) =
        Log::open(&mut disk, &LogOwner { cluster, node, incarnation, core: 0 }).expect("the log opens");
    [(GroupId(1), Slot(0), last[0]), (GroupId(2), Slot(8192), last[1])].map(|(group, first, last)| {
        let log = &recovered.groups[&group];
        let placement = group.shard().and_then(|shard| genesis.map.placement(shard)).expect("a shard");
        let mut shard =
            StateMachine::before_log(first, 8192).with_initial_members(placement.replicas.clone());
        let marked = log.mark.map(|(index, _)| index);
        if let Some(index) = marked {
            let snapshot = storage::snapshot::read(&mut disk, group, index).expect("the snapshot decodes");
            let slots = snapshot.slots.into_iter().map(|(slot, state)| (slot, Arc::new(state)));
            assert!(shard.restore(slots.collect(), &snapshot.tables), "the tables decode");
        }
        for run in log.entries.iter().filter(|entry| Some(entry.index) > marked && entry.index.0 <= last) {
            // A change of the configuration is an empty entry for the state machine.
            let data = if run.kind == EntryKind::Normal { run.data.clone() } else { run.data.slice(..0) };
            for entry in proto::log::compound_entry::entries(&data) {
                step(&mut shard, entry.as_ref());
            }
        }
        shard
    })
}

#[test]
fn snapshots_and_entries_of_protocol_13_give_the_state_digests_of_their_release() {
    let dir = BATCHED.unpack();
    for node in 1..=3 {
        let shards = replayed(&dir.path().join(format!("node-{node}")), [u64::MAX; 2]);
        let digests = shards.map(|shard| format!("{:032x} {:032x}", shard.digest(), shard.freeze().digest()));
        assert_eq!(digests, BATCHED_DIGESTS, "node {node}");
    }
}

#[test]
fn deltas_and_entries_of_protocols_14_to_16_give_the_state_digests_of_their_release() {
    for stored in [FIVE_NODES, CONFLICTS, WEAK, PARTS, LARGE] {
        let dir = stored.unpack();
        let recorded = dir.path().to_owned().manifest().expect("a manifest").shards;
        // This node has both shards.
        let shards = replayed(&dir.path().join("node-3"), [recorded[0].index, recorded[1].index]);
        for (shard, recorded) in shards.iter().zip(recorded) {
            assert_eq!(format!("{:032x}", shard.freeze().digest()), recorded.digest, "{}", stored.archive);
        }
    }
}

/// A returning node completes the upgrade, so its backlog can arrive before or after the switch.
#[test]
fn writes_and_hints_of_protocol_14_have_the_same_outcomes_after_the_switch_to_15() {
    let dir = CONFLICTS.unpack();
    let outcomes = |switches: bool| {
        let mut outcomes = Vec::new();
        replayed_with(&dir.path().join("node-3"), [u64::MAX; 2], |shard, entry| {
            if let Some(&LogEntry::Tentative { proposed, ref operation }) = entry
                && switches
                && operation.dot.origin.node == NodeId(5)
            {
                apply(shard, Some(&LogEntry::Rules { proposed, version: Versions::MIXED_LEVELS }));
                apply(shard, Some(&LogEntry::HintOrigins { proposed, nodes: (1..=5).map(NodeId).collect() }));
            }
            if let Applied::Tentative { dot, took_effect, .. } = apply(shard, entry) {
                outcomes.push((dot, took_effect));
            }
        });
        outcomes
    };
    let legacy = outcomes(false);
    let applied = legacy.iter().filter(|(dot, took_effect)| dot.origin.node == NodeId(5) && *took_effect);
    assert_eq!(applied.count(), 5, "the release recorded 27 of these 32 writes as lost");
    assert_eq!(outcomes(true), legacy);
}

/// Waits until five nodes have resolved their journals, and compares the result with the export and
/// the conflicts that their release has recorded.
#[track_caller]
fn assert_resolved_as_recorded(stored: &Stored, dir: &Path) {
    let recorded = |name: &str| std::fs::read_to_string(dir.join(name)).expect("a file");
    let losses = |listing: &str| {
        let loss = |line: &str| {
            let record: serde_json::Value = serde_json::from_str(line).expect("JSON");
            // Two journals have an attempt of this request, and either can reach the log first.
            let is_race = record["key"]["text"].as_str().is_some_and(|key| key.ends_with(":other-minority"));
            let operation = if is_race { &serde_json::Value::Null } else { &record["operation"] };
            format!("{operation} {} {}", record["reason"], record["commands"])
        };
        listing.lines().map(loss).collect::<BTreeSet<_>>()
    };
    for node in 1..=5 {
        stored.wait_until_resolved(node);
    }
    assert_eq!(comparable(&stored.quartet(&["export"])), comparable(&recorded("export.jsonl")));
    let expected = losses(&recorded("conflicts.jsonl"));
    let listed = || losses(&stored.quartet(&["conflicts", "--all", "--json"]));
    until("the conflict files are written", || listed().len() >= expected.len());
    assert_eq!(listed(), expected);
}

#[test]
#[ignore = "ci: starts processes"]
fn journaled_writes_and_hints_of_protocol_14_are_resolved_as_by_their_release() {
    let dir = CONFLICTS.unpack();
    let _nodes = CONFLICTS.start(dir.path(), [1, 1, 1, 1, 2]);
    assert_resolved_as_recorded(&CONFLICTS, dir.path());
}

#[test]
#[ignore = "ci: starts processes"]
fn journaled_weak_commands_and_retries_of_protocol_15_are_resolved_as_by_their_release() {
    assert_weak_commands_resolved(&WEAK);
}

#[test]
#[ignore = "ci: starts processes"]
fn journaled_weak_commands_and_retries_of_protocol_16_are_resolved_as_by_their_release() {
    assert_weak_commands_resolved(&PARTS);
}

fn assert_weak_commands_resolved(stored: &Stored) {
    let dir = stored.unpack();
    let _nodes = stored.start(dir.path(), [2, 1, 1, 1, 1]);
    let token = std::fs::read_to_string(dir.path().join("token.txt")).expect("a file");
    let in_session = format!("WITH {{b}}session causal AFTER {token} DO GET {{b}}session");
    assert_eq!(stored.wait_for(2, &in_session, |_| true), "unresolved");
    assert_resolved_as_recorded(stored, dir.path());
}

#[test]
#[ignore = "ci: starts processes"]
fn large_values_of_protocol_16_open_whole() {
    let dir = LARGE.unpack();
    let _nodes = LARGE.start(dir.path(), [1, 2, 1, 1, 1]);
    let large = "large".repeat((8 << 20) / 5 + 1);
    for line in ["GET {b}string", "HGET {b}hash field"] {
        assert!(LARGE.wait_for(1, line, |_| true) == large, "{line}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn five_data_dirs_of_protocol_14_open_whole() {
    let dir = FIVE_NODES.unpack();
    let _nodes = FIVE_NODES.start(dir.path(), [2, 1, 1, 2, 1]);
    for node in 1..=5 {
        FIVE_NODES.wait_until_resolved(node);
    }
    for node in 1..=5 {
        for (lines, expected) in KEPT_BY_FIVE_NODES {
            FIVE_NODES.wait_for_reply(node, lines, expected);
        }
    }
    let recorded = include_str!("../stored/export-c26d711.jsonl");
    assert_eq!(comparable(&FIVE_NODES.quartet(&["export"])), comparable(recorded));
    let conflicts = std::fs::read_to_string(dir.path().join("conflicts.txt")).expect("a file");
    let listed = FIVE_NODES.quartet(&["conflicts", "--all"]);
    assert!(conflicts.contains("contested") && listed.starts_with(&conflicts), "{listed}");
    FIVE_NODES.wait_for_reply(2, "WITH base:counted linearizable ID later:1 DO INCR base:counted", "2");
}

#[test]
fn weak_writes_in_a_log_of_protocol_13_give_the_state_digests_of_their_release() {
    let dir = UNRESOLVED.unpack();
    for node in 1..=2 {
        let shards = replayed(&dir.path().join(format!("node-{node}")), UNRESOLVED_DIGESTS.map(|it| it.0));
        let digests = shards.map(|shard| format!("{:032x}", shard.freeze().digest()));
        assert_eq!(digests, UNRESOLVED_DIGESTS.map(|it| it.1), "node {node}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn unresolved_writes_of_protocol_13_are_resolved() {
    let dir = UNRESOLVED.unpack();
    let _nodes = UNRESOLVED.start(dir.path(), [1, 1, 2]);
    UNRESOLVED.wait_until_resolved(3);
    for (lines, expected) in AFTER_UNRESOLVED {
        assert_eq!(UNRESOLVED.wait_for(1, lines, |_| true), *expected, "{lines}");
    }
}
