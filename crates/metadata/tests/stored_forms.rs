//! One example of each stored form of the cluster metadata, as version 1 writes it. A recorded line
//! must never change, because existing files must stay readable.

use metadata::bootstrap::{BootstrapNode, BootstrapSet, Pattern, RestorePlan, StoredBootstrap};
use metadata::placement::{PlannedReplica, ReplicaSet};
use metadata::state::{Change, ChangeOutcome, MetadataState};
use metadata::users::{Rules, UserChange};
use metadata::{Member, address::Address};
use proto::ids::{ClusterId, GroupId, Incarnation, LogIndex, NodeId, ReplicaId, ReplicaNumber};
use std::fmt::Write as _;

const RECORDED: &str = include_str!("fixtures/directory-1.txt");

fn bootstrap_node(host: &str, id: u128) -> BootstrapNode {
    let at = |port| Address::new(host, port);
    BootstrapNode { id, peer: at(7201), resp: at(7001), http: at(7101) }
}

fn set() -> BootstrapSet {
    BootstrapSet {
        cluster: ClusterId([3; 16]),
        token_key: [5; 32],
        members: vec![
            bootstrap_node("a.example", 1 << 100),
            bootstrap_node("b.example", 7),
            bootstrap_node("c.example", 9),
        ],
        replicas: 3,
        shards: 4,
        pattern: Pattern::Ring,
    }
}

fn state() -> MetadataState {
    let mut state = MetadataState::genesis(&set());
    for change in changes() {
        assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    }
    state
}

fn changes() -> [Change; 2] {
    let at = |port| Address::new("d.example", port);
    let member =
        Member { node: NodeId(2), incarnation: Incarnation(300), peer: at(1), resp: at(2), http: at(3) };
    [Change::MemberStarted { member }, Change::Setting { name: "colour".into(), value: "blue".into() }]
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

/// The bytes recorded under this name. If there are none, the test fails and prints the line to
/// record.
#[track_caller]
fn recorded(name: &str, written: &[u8]) -> Vec<u8> {
    let line = RECORDED.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
    let line = line.unwrap_or_else(|| panic!("not recorded yet:\n{name}: {}", hex(written)));
    assert_eq!(hex(written), line, "{name} differs from its version 1 encoding");
    unhex(line)
}

#[test]
fn the_bootstrap_file_matches_version_1() {
    for (name, bootstrapped) in [("confirmed", false), ("founded", true)] {
        let stored = StoredBootstrap { set: set(), bootstrapped };
        assert_eq!(StoredBootstrap::decode(&recorded(name, &stored.encode())), Ok(stored));
    }
}

/// Logs are replayed on the first placement, so it is a part of the format.
#[test]
fn each_version_of_the_bootstrap_file_keeps_its_first_placement() {
    for (name, pattern, placement) in [
        ("six members", Pattern::Ring, "123 234 345 456 561 612 123 234"),
        ("six members of version 2", Pattern::Striped, "123 456 234 561 345 612 456 123"),
        ("seven members of version 2", Pattern::Striped, "123 456 712 345 671 234 567 234"),
        (
            "six members of version 3",
            Pattern::Restored(RestorePlan::new(0xabc, &[1, 1, 1, 7, 1, 1, 1, 1], 6, 3)),
            "456 456 456 123 456 456 456 456",
        ),
    ] {
        let count = if name.starts_with("six") { 6 } else { 7 };
        let members = (1..=count).map(|id| bootstrap_node(&format!("n{id}"), id)).collect();
        let stored = StoredBootstrap {
            set: BootstrapSet { members, shards: 8, pattern, ..set() },
            bootstrapped: true,
        };
        let mut bytes = recorded(name, &stored.encode());
        assert_eq!(StoredBootstrap::decode(&bytes).as_ref(), Ok(&stored));
        let shards = MetadataState::genesis(&stored.set).map.shards;
        let nodes = shards.iter().map(|shard| shard.replicas.iter().map(NodeId::to_string).collect());
        assert_eq!(nodes.collect::<Vec<String>>().join(" "), placement);
        bytes[0] = bytes[0] % 3 + 1;
        assert!(StoredBootstrap::decode(&bytes).is_err(), "damage changes the version");
    }
}

#[test]
fn the_metadata_matches_version_1() {
    assert_eq!(MetadataState::decode(&recorded("state", &state().encode())), Ok(state()));
}

#[test]
fn changes_match_version_1() {
    for (name, change) in ["member", "setting"].into_iter().zip(changes()) {
        assert_eq!(Change::decode(&recorded(name, &change.encode())), Ok(change));
    }
}

fn changes_of_members() -> Vec<(&'static str, Change)> {
    let group = GroupId(1);
    let replica = |number, node| ReplicaId::of(ReplicaNumber(number), NodeId(node));
    let from = ReplicaSet::new(vec![replica(0, 1), replica(0, 2), replica(0, 3)], Vec::new());
    let voters = vec![
        PlannedReplica::Kept(replica(0, 1)),
        PlannedReplica::Kept(replica(0, 2)),
        PlannedReplica::New(NodeId(4)),
    ];
    let next = ReplicaSet::new(vec![replica(0, 1), replica(0, 2), replica(1, 4)], Vec::new());
    vec![
        ("admit", Change::Admit { newcomer: bootstrap_node("d.example", 11) }),
        ("zone", Change::Zone { node: NodeId(4), zone: "cellar".into() }),
        ("move", Change::Move { group, from, voters, learners: Vec::new() }),
        ("configured", Change::Configured { group, at: LogIndex(300), replicas: next.clone() }),
        ("drain", Change::Drain { node: NodeId(2), drains: true }),
        ("remove", Change::Remove { node: NodeId(3), force: true }),
        ("give up", Change::CancelMove { group, next }),
    ]
}

#[test]
fn membership_changes_and_the_resulting_metadata_match_the_fixtures() {
    let mut state = state();
    for (name, change) in changes_of_members() {
        assert_eq!(Change::decode(&recorded(name, &change.encode())), Ok(change.clone()));
        let outcome = state.apply(&change);
        assert!(!matches!(outcome, ChangeOutcome::Rejected(_)), "{name}: {outcome:?}");
    }
    assert_eq!(MetadataState::decode(&recorded("state of version 2", &state.encode())), Ok(state));
}

#[test]
fn forced_recovery_changes_match_the_fixtures() {
    let from = ReplicaSet::new(vec![ReplicaId::of(ReplicaNumber(0), NodeId(1))], Vec::new());
    let changes = [
        ("recover", Change::Recover { group: GroupId(1), from, node: NodeId(2) }),
        ("restore", Change::Restore { state: b"state".as_slice().into() }),
    ];
    for (name, change) in changes {
        assert_eq!(Change::decode(&recorded(name, &change.encode())), Ok(change));
    }
}

fn changes_of_users() -> [(&'static str, Change); 2] {
    let rules = |line: &str| Some(Rules(line.split(' ').map(str::to_owned).collect()));
    let change = |revision, id, users: [(&str, Option<Rules>); 2]| {
        let users = users.into_iter().map(|(name, rules)| (name.to_owned(), rules)).collect();
        Change::Users(UserChange { revision, id, users })
    };
    [
        ("create users", change(0, 300, [("ann", rules("on ~a*")), ("bob", rules("off"))])),
        ("change and delete users", change(1, 7, [("ann", rules("on +get")), ("bob", None)])),
    ]
}

#[test]
fn changes_of_users_and_the_resulting_metadata_match_the_fixtures() {
    let mut state = state();
    for (_, change) in changes_of_members() {
        state.apply(&change);
    }
    for (name, change) in changes_of_users() {
        assert_eq!(Change::decode(&recorded(name, &change.encode())), Ok(change.clone()));
        assert_eq!(state.apply(&change), ChangeOutcome::Applied, "{name}");
    }
    assert_eq!(MetadataState::decode(&recorded("state of version 3", &state.encode())), Ok(state));
}

/// Without the revision, an old change could apply again after a restart.
#[test]
fn the_metadata_keeps_version_3_after_the_last_user_is_deleted() {
    let mut state = state();
    let [(_, creation), _] = changes_of_users();
    let users = [("ann".to_owned(), None), ("bob".to_owned(), None)].into();
    state.apply(&creation);
    state.apply(&Change::Users(UserChange { revision: 1, id: 7, users }));
    assert_eq!(state.encode()[0], 3);
    let mut decoded = MetadataState::decode(&state.encode()).expect("it was just encoded");
    assert_eq!(decoded, state);
    assert_eq!(decoded.apply(&creation), ChangeOutcome::Unchanged);
    assert!(decoded.users.by_name.is_empty());
}

#[test]
fn the_metadata_with_regions_matches_version_4() {
    let mut state = state();
    let change = Change::Region { node: NodeId(2), region: "eu".into() };
    assert_eq!(Change::decode(&recorded("region", &change.encode())), Ok(change.clone()));
    assert_eq!(state.apply(&change), ChangeOutcome::Applied);
    assert_eq!(MetadataState::decode(&recorded("state of version 4", &state.encode())), Ok(state));
}
