//! A device at each node edits shared JSON documents: it sets and deletes members of its own,
//! counts its visits, and appends to a list.
//!
//! No two clients assign the same member, so no write has a rival. Every acknowledged edit must be
//! in its document exactly once, whichever side of a partition and whichever level it came from.

use super::{Bounds, Deployment, Launcher};
use crate::clients::call::Call;
use crate::clients::client::{CallError, CallResult, Client};
use crate::clients::style::Style;
use proto::request::level::Level;
use proto::values::reply::Reply;
use serde_json::Value;
use std::cell::RefCell;
use std::rc::Rc;

const PROFILES: usize = 3;
const EMPTY: &str = r#"{"stats":{"visits":0},"seen":[]}"#;
/// A device creates a document at linearizable, but an edit may be eventual or of another session.
const NO_ROOT: &str = "ERR new objects must be created at the root";
const NO_KEY: &str = "ERR could not perform this operation on a key that doesn't exist";

/// The visits of each profile, by all devices.
type Ledger = Rc<RefCell<[Bounds; PROFILES]>>;

/// One step of a device. It has set the member with this name, and appended the name to the list.
struct Visit {
    profile: usize,
    name: String,
    set: CallResult,
    appended: CallResult,
    deleted: Option<CallResult>,
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let ledger = Ledger::default();
    for node in 0..deployment.nodes {
        let mut style = launcher.style();
        if launcher.random.chance(1, 2) {
            // It stays on its side of a partition.
            style = Style { levels: &[Level::Causal, Level::Eventual], changes_nodes: false, ..style };
        }
        launcher.world.spawn(node, style, |client| device(client, deployment, ledger.clone()));
    }
    let style = Style { changes_nodes: true, ..launcher.style().linearizable() };
    launcher.spawn(style, |client| device(client, deployment, ledger));
}

async fn device(mut client: Client, deployment: Deployment, ledger: Ledger) {
    let key = |profile: usize| deployment.key(format_args!("profile:{profile}"));
    let mut visits = Vec::new();
    let mut exists = [false; PROFILES];
    // The session that has created or found each document.
    let mut seen = [None; PROFILES];
    while client.continues().await {
        let profile = client.random.index(PROFILES);
        let key = key(profile);
        if !exists[profile] {
            let errors = client.errors();
            exists[profile] = client.call(Call::new(format!("JSON.SET {key} $ {EMPTY} NX"))).await.is_ok();
            seen[profile] = if client.errors() == errors { client.session() } else { None };
            continue;
        }
        let name = client.unique();
        let level = client.level();
        let mut set = Call::new(format!("JSON.SET {key} $['{name}'] true"));
        if profile == 0 && client.random.chance(1, 2) {
            set = Call::transaction([set, Call::new(format!("EXPIRE {key} 86400"))]);
        }
        let append = Call::new(format!("JSON.ARRAPPEND {key} $.seen \"{name}\""));
        let count = Call::new(format!("JSON.NUMINCRBY {key} $.stats.visits 1"));
        let [append, count] =
            [append, count].map(|call| call.at(client.level()).unless_absent(NO_KEY, seen[profile]));
        let calls = vec![set.at(level).unless_absent(NO_ROOT, seen[profile]), append, count];
        let [set, appended, counted] = client.call_all(calls).await.try_into().expect("one for each call");
        ledger.borrow_mut()[profile].add(1, &counted);
        // At causal, a deletion follows the assignment of its own session.
        let follows = set.is_ok() && level == Level::Causal && client.random.chance(1, 3);
        let session = client.session();
        let delete = Call::new(format!("JSON.DEL {key} $['{name}']"));
        let deleted = if follows { Some(client.call(delete.at(level)).await) } else { None };
        let is_same_session = session.is_some() && session == client.session();
        let deleted = deleted.map(|result| if is_same_session { result } else { Err(CallError::Unknown) });
        visits.push(Visit { profile, name, set, appended, deleted });
    }
    client.settle().await;
    let read = |profile| Call::new(format!("JSON.GET {}", key(profile)));
    let documents: Vec<Value> =
        client.read_settled((0..PROFILES).map(read)).await.iter().map(parsed).collect();
    for visit in &visits {
        check(&client, visit, &documents[visit.profile]);
    }
    for (profile, (document, bounds)) in documents.iter().zip(*ledger.borrow()).enumerate() {
        let visits = document["stats"]["visits"].as_i64().unwrap_or(0);
        client.check(bounds.contains(visits), "each visit counts once", || {
            format!("{} has {visits}, not in {bounds:?}", key(profile))
        });
    }
}

fn parsed(reply: &Reply) -> Value {
    let Reply::Bulk(text) = reply else { return Value::Null };
    serde_json::from_slice(text).expect("a document is valid JSON")
}

/// Whether a write with this result may have taken effect this often.
fn allows(result: &CallResult, times: usize) -> bool {
    let mut bounds = Bounds::default();
    bounds.add(1, result);
    bounds.contains(times as i64)
}

fn check(client: &Client, Visit { name, set, appended, deleted, .. }: &Visit, document: &Value) {
    let has_member = document[name] == true;
    let is_right = match deleted {
        Some(deleted) => allows(deleted, usize::from(!has_member)),
        None => allows(set, usize::from(has_member)),
    };
    client.check(is_right, "a document has the members that were set and not deleted", || {
        format!("{name} got {set:?}, its deletion {deleted:?}, and it is {}", document[name])
    });
    let times = document["seen"].as_array().into_iter().flatten().filter(|seen| *seen == name).count();
    client.check(allows(appended, times), "an array has each appended element once", || {
        format!("{name} got {appended:?}, and is there {times} times")
    });
}
