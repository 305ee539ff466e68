//! QUARTET MEMBER and QUARTET PLAN: people say which nodes are to leave, and when replicas may
//! move.
//!
//! The reply `OK` says that the change is possible and on its way to the directory. `QUARTET
//! STATUS` shows when it is there. To say it twice does no harm.

use bytes::Bytes;
use directory::moves;
use directory::placement::Seats;
use directory::state::{Change, ChangeOutcome, DirectoryState};
use node::core::Core;
use node::core::whole_node::WholeNode;
use proto::ids::NodeId;
use proto::reply::Reply;
use proto::time::Now;

const MEMBER: &str = "ERR use QUARTET MEMBER DRAIN node, KEEP node, REMOVE node [FORCE] or ZONE node name";
const PLAN: &str = "ERR use QUARTET PLAN, QUARTET PLAN PAUSE or QUARTET PLAN RESUME";

/// The change that these words ask for, or why there is none.
pub(crate) fn change(argv: &[Bytes], directory: &DirectoryState) -> Result<Change, Reply> {
    let words: Vec<String> =
        argv[1..].iter().map(|word| String::from_utf8_lossy(word).to_ascii_lowercase()).collect();
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    let node = || {
        let number = words.get(2).and_then(|word| word.parse().ok());
        number
            .map(NodeId)
            .ok_or_else(|| Reply::error("ERR a node is named by its number, as in QUARTET STATUS"))
    };
    let change = match words[..] {
        ["plan", "pause"] => moves::pause(true),
        ["plan", "resume"] => moves::pause(false),
        ["plan", ..] => return Err(Reply::error(PLAN)),
        ["member", "drain", _] => Change::Drain { node: node()?, drains: true },
        ["member", "keep", _] => Change::Drain { node: node()?, drains: false },
        ["member", "remove", _] => Change::Remove { node: node()?, force: false },
        ["member", "remove", _, "force"] => Change::Remove { node: node()?, force: true },
        ["member", "zone", _, _] => {
            let Ok(zone) = String::from_utf8(argv[4].to_vec()) else {
                return Err(Reply::error("ERR the name of a zone is text"));
            };
            Change::Zone { node: node()?, zone }
        }
        _ => return Err(Reply::error(MEMBER)),
    };
    match directory.clone().apply(&change) {
        ChangeOutcome::Refused(why) => Err(Reply::error(format!("ERR {why}"))),
        ChangeOutcome::Applied | ChangeOutcome::Unchanged => Ok(change),
    }
}

/// The replicas that move now or next, in sentences, and whether that is paused.
pub(super) fn plan(core: &Core) -> serde_json::Value {
    let next: Vec<String> = core.plan().into_iter().map(|planned| planned.why).collect();
    let directory = core.directory();
    serde_json::json!({ "now": under_way(directory), "next": next, "paused": moves::is_paused(directory) })
}

/// The same, with all members as this node sees them.
pub(crate) fn overview(node: &WholeNode<&Core>, now: Now) -> serde_json::Value {
    let mut all = plan(node.first());
    all["nodes"] = serde_json::to_value(node.status(now).nodes).expect("texts and numbers are valid JSON");
    all
}

/// The changes of replicas that are under way, each in a sentence.
fn under_way(directory: &DirectoryState) -> Vec<String> {
    let nodes = |seats: &Seats| -> String {
        seats.iter().map(|replica| replica.node().to_string()).collect::<Vec<_>>().join(", ")
    };
    let groups = directory.membership.groups.iter();
    let changing =
        groups.filter_map(|(group, placement)| Some((group, &placement.now, placement.next.as_ref()?)));
    changing
        .map(|(group, now, next)| {
            let name =
                group.shard().map_or_else(|| "The directory".to_owned(), |shard| format!("Shard {shard}"));
            format!("{name} goes from nodes {} to {}.", nodes(now), nodes(next))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use directory::Address;
    use directory::founding::{Founder, FoundingSet};
    use proto::ids::ClusterId;

    fn asked(line: &str) -> Result<Change, String> {
        let founder = |id: u16| {
            let at = |port| Address::new("127.0.0.1", port);
            Founder { id: u128::from(id), peer: at(id), resp: at(id + 100), http: at(id + 200) }
        };
        let set = FoundingSet {
            cluster: ClusterId([1; 16]),
            token_key: [2; 32],
            members: vec![founder(1), founder(2)],
            replicas: 3,
            shards: 2,
        };
        let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect();
        change(&argv, &DirectoryState::genesis(&set)).map_err(|reply| match reply {
            Reply::Error(text) => text.to_string(),
            other => panic!("{other:?}"),
        })
    }

    #[test]
    fn words_become_changes_and_impossible_ones_are_refused_with_a_reason() {
        let node = NodeId(2);
        assert_eq!(asked("QUARTET MEMBER DRAIN 2"), Ok(Change::Drain { node, drains: true }));
        assert_eq!(asked("QUARTET MEMBER keep 2"), Ok(Change::Drain { node, drains: false }));
        assert_eq!(asked("QUARTET MEMBER REMOVE 2 FORCE"), Ok(Change::Remove { node, force: true }));
        let zone = "Rack-7".to_owned();
        assert_eq!(asked("QUARTET MEMBER ZONE 2 Rack-7"), Ok(Change::Zone { node, zone }));
        assert_eq!(asked("QUARTET PLAN PAUSE"), Ok(moves::pause(true)));
        assert!(asked("QUARTET MEMBER REMOVE 2").unwrap_err().contains("drain it first"));
        assert!(asked("QUARTET MEMBER DRAIN 9").unwrap_err().contains("no node 9"));
        assert!(asked("QUARTET MEMBER DRAIN two").unwrap_err().contains("by its number"));
        assert!(asked("QUARTET MEMBER EXPEL 2").unwrap_err().contains("REMOVE node [FORCE]"));
        assert!(asked("QUARTET PLAN STOP").unwrap_err().contains("PLAN PAUSE"));
    }
}
