//! A script keeps its user's rights on whichever node runs it.

use crate::cluster::lines::script;
use crate::cluster::{Cluster, text};
use proto::acl::{Denial, User};
use proto::request::command::{Command, Request};
use proto::values::reply::Reply;
use std::collections::BTreeSet;

/// A script whose user may run everything but DEL, on the keys `a` and `b`.
fn restricted(keys: &str, source: &str) -> Command {
    let Command::Script(mut script) = script(keys, source) else { unreachable!("it is a script") };
    let user = User::new("ann").with_rules(&["+@all", "-del", "~a", "~b"]);
    script.rights = Some(user.expect("the rules are valid").rights);
    Command::Script(script)
}

/// Runs scripts that first increment the `used` keys. It sends them to each of five nodes, so that
/// four nodes forward them.
fn assert_denied_at_every_node(declared: &str, used: &[&str], wrap: fn(Command) -> Command) {
    let mut cluster = Cluster::new(5, 16).upgraded();
    let core = cluster.cores[0].as_ref().expect("it runs");
    let shards: BTreeSet<_> = used.iter().map(|key| core.locate_key(key.as_bytes()).shard).collect();
    assert_eq!(shards.len(), used.len(), "each key must be in another shard");
    cluster.call(0, "SET {a}secret kept");
    let allowed: String = used.iter().map(|key| format!("INCR {key};")).collect();
    let denials = [
        ("GET {a}secret", Denial::Key("{a}secret".to_owned())),
        ("SET {a}secret lost", Denial::Key("{a}secret".to_owned())),
        ("DEL a", Denial::Command("del".to_owned())),
    ];
    for at in 0..5 {
        for (call, denial) in &denials {
            let command = wrap(restricted(declared, &format!("{allowed}{call}")));
            let is_transaction = matches!(command, Command::Transaction { .. });
            let request = cluster.send_request(at, Request::new(command));
            let denied = denial.script_reply("ann");
            let expected = if is_transaction { Reply::Array(vec![denied]) } else { denied };
            assert_eq!(cluster.reply_to(at, request), expected, "{call} at node {at}");
        }
    }
    assert_eq!(cluster.call(0, "GET {a}secret"), text("kept"));
    for key in used {
        assert_eq!(cluster.call(0, &format!("GET {key}")), text("15"), "the allowed calls ran");
    }
}

#[test]
fn a_shard_leader_denies_a_forbidden_call() {
    assert_denied_at_every_node("a", &["a"], |script| script);
}

#[test]
fn the_sequencer_denies_a_forbidden_call() {
    assert_denied_at_every_node("a b", &["a", "b"], |script| script);
}

#[test]
fn a_script_keeps_its_rights_when_it_leaves_its_shard() {
    assert_denied_at_every_node("a", &["a", "b"], |script| script);
}

#[test]
fn a_script_keeps_its_rights_in_a_transaction() {
    let wrap = |script| Command::Transaction { watches: Vec::new(), commands: vec![script] };
    assert_denied_at_every_node("a", &["a"], wrap);
    assert_denied_at_every_node("a b", &["a", "b"], wrap);
}
