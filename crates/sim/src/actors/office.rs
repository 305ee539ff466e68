//! The clients at every node of a cluster with a sick node: what they read is recent, and an
//! administrator's changes take effect.
//!
//! Each node has a clerk, who numbers the revisions of one notice and also sends weak requests and
//! scripts. It has a reader who caches all notices, and a watcher who follows them. The
//! administrator changes a setting, creates a user and deletes it, and then tries to write as that
//! user through the sick node.
//!
//! Delays are checked only where `checkers::sick_node` hides the fault.

use super::Launcher;
use crate::checkers::sick_node::{ADAPTATION_NS, is_hidden};
use crate::clients::call::Call;
use crate::clients::client::Client;
use crate::clients::replies::{elements, text, texts};
use crate::clients::style::Style;
use crate::faults::sickness::Sickness;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use proto::request::level::Level;
use proto::values::reply::Reply;
use proto::watch::{Follower, WatchEvent, WatchTarget};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

const PREFIX: &str = "app:notice:";
const BLOCK_MS: u64 = 500;
/// How long a change may take to reach a client of a healthy node, and of the sick one.
const MAX_DELAY_NS: u64 = 1_000 * MILLISECOND;
const MAX_OWN_DELAY_NS: u64 = 5 * SECOND;

/// What the tasks share.
#[derive(Clone)]
struct Office {
    nodes: usize,
    sickness: Sickness,
    /// For each notice, when each revision was acknowledged.
    revisions: Rc<RefCell<BTreeMap<String, BTreeMap<u64, Instant>>>>,
}

impl Office {
    /// Checks that a client has no revision that another replaced long ago.
    fn check_recent(&self, client: &Client, invariant: &'static str, notice: &str, revision: u64) {
        let is_sick = client.node() == self.sickness.node;
        let delay_ns = if is_sick { MAX_OWN_DELAY_NS } else { MAX_DELAY_NS };
        let revisions = self.revisions.borrow();
        let next = revisions.get(notice).and_then(|all| all.range(revision + 1..).next());
        let is_overdue = next.is_some_and(|(_, at)| at.after(delay_ns) < client.now());
        let is_checked = is_hidden(self.sickness, client.node(), client.now()) && !client.must_stop();
        client.check(!(is_overdue && is_checked), invariant, || {
            format!("{}; it has revision {revision} of {notice}, despite {next:?}", self.sickness)
        });
    }

    fn notices(&self) -> impl Iterator<Item = String> + use<> {
        (0..self.nodes).map(notice_of)
    }
}

fn notice_of(node: usize) -> String {
    format!("{PREFIX}{node}")
}

fn revision_of(value: Option<String>) -> u64 {
    value.map_or(0, |text| text.parse().expect("a notice is a number"))
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let nodes = launcher.deployment.nodes;
    let sickness = launcher.deployment.sickness.expect("an office has a sick node");
    let office = Office { nodes, sickness, revisions: Rc::default() };
    let plain = Style { think_ns: launcher.common.think_ns, ..Style::PLAIN };
    for node in 0..nodes {
        let style = Style { database: 0, ..launcher.style() };
        launcher.world.spawn(node, style, |client| write(client, office.clone()));
        let caching = Style { has_resp3: true, ..plain };
        launcher.world.spawn(node, caching, |client| cache(client, office.clone()));
        launcher.world.spawn(node, plain, |client| watch(client, office.clone()));
    }
    let healthy = (sickness.node + 1 + launcher.random.index(nodes - 1)) % nodes;
    let revoked = Rc::new(RefCell::new(Vec::new()));
    launcher.world.spawn(healthy, plain, |client| administer(client, revoked.clone()));
    launcher.world.spawn(sickness.node, plain, |client| intrude(client, sickness, revoked));
}

async fn write(mut client: Client, office: Office) {
    let notice = notice_of(client.node());
    let mut revision = 0;
    while client.continues().await {
        revision += 1;
        if client.call(Call::new(format!("SET {notice} {revision}"))).await.is_ok() {
            office.revisions.borrow_mut().entry(notice.clone()).or_default().insert(revision, client.now());
        }
        let draft = format!("app:draft:{}:{}", client.node(), client.random.below(8));
        let call = match client.random.below(5) {
            0 => Call::script("return redis.call('INCR', KEYS[1])", &["app:visits"]),
            1 => Call::new(format!("PUBLISH office {revision}")),
            2 => Call::new(format!("GET {draft}")).at(client.level()),
            _ => Call::new(format!("SET {draft} {revision}")).at(client.level()),
        };
        let _ = client.call(call).await;
    }
}

async fn cache(mut client: Client, office: Office) {
    let mut cached: BTreeMap<String, u64> = BTreeMap::new();
    let mut session = None;
    while client.continues().await {
        if session.is_none() || session != client.session() {
            cached.clear();
            session = client.call(Call::new("CLIENT TRACKING ON")).await.ok().and(client.session());
            continue;
        }
        // A notice that is cached must not be read again, or that would hide a missing
        // invalidation.
        let missing = office.notices().find(|notice| !cached.contains_key(notice));
        let call = missing.as_ref().map_or(Call::new("PING"), |notice| Call::new(format!("GET {notice}")));
        let Ok(reply) = client.continue_with(call).await else { continue };
        cached.extend(missing.map(|notice| (notice, revision_of(text(&reply)))));
        for push in client.take_pushes() {
            match elements(&push)[..] {
                [_, Reply::Nil | Reply::NilArray] => cached.clear(),
                [_, keys] => {
                    for key in &texts(keys) {
                        cached.remove(key);
                    }
                }
                _ => {}
            }
        }
        for (notice, revision) in &cached {
            office.check_recent(&client, "a sick node leaves no cache stale", notice, *revision);
        }
    }
}

async fn watch(mut client: Client, office: Office) {
    let mut follower = Follower::new(WatchTarget::Prefix(PREFIX.into()), None, true);
    let mut seen: BTreeMap<String, u64> = BTreeMap::new();
    while !client.must_stop() {
        let Ok(reply) = client.call(Call::of(follower.command(BLOCK_MS))).await else { continue };
        for event in follower.handle(reply, None).expect("the reply is no error") {
            if let WatchEvent::Change(change) = event {
                let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
                let value = change.item.and_then(|item| item.value).map(|value| text(&value));
                seen.insert(text(&change.key), revision_of(value));
            }
        }
        for notice in office.notices() {
            let revision = seen.get(&notice).copied().unwrap_or(0);
            office.check_recent(&client, "a sick node stalls no watch", &notice, revision);
        }
    }
}

/// For each user so far, whether its deletion has returned.
type Revoked = Rc<RefCell<Vec<bool>>>;

async fn administer(mut client: Client, revoked: Revoked) {
    while client.continues().await {
        let user = revoked.borrow().len();
        let policy = ["noeviction", "volatile-ttl"][user % 2];
        let _ = client.call(Call::new(format!("CONFIG SET maxmemory-policy {policy}"))).await;
        let _ = client.call(Call::new(format!("ACL SETUSER user{user} on >secret +@all ~*"))).await;
        revoked.borrow_mut().push(false);
        client.sleep(SECOND).await;
        let is_deleted = client.call(Call::new(format!("ACL DELUSER user{user}"))).await == Ok(Reply::Int(1));
        revoked.borrow_mut()[user] = is_deleted;
    }
}

/// Logs in as each user, and keeps writing until that fails.
async fn intrude(mut client: Client, sickness: Sickness, revoked: Revoked) {
    let mut user = 0;
    while client.continues().await {
        client.disconnect().await;
        if user == revoked.borrow().len() {
            continue;
        }
        let mut result = client.call(Call::new(format!("AUTH user{user} secret")).expecting_errors()).await;
        while result.is_ok() && client.continues().await {
            let is_revoked = revoked.borrow()[user];
            // A node that is cut off keeps its earlier users for the weak levels.
            let is_weak = sickness.is_of_disk() && client.random.chance(1, 2);
            let level = if is_weak { Level::Eventual } else { Level::Linearizable };
            result = client.continue_with(Call::new("SET app:graffiti x").at(level).expecting_errors()).await;
            // So does one that still leads the shard.
            let is_promised = sickness.is_of_disk() || client.now() >= sickness.since.after(ADAPTATION_NS);
            client.check(
                !(is_revoked && is_promised && result.is_ok()),
                "a deleted user commits no write",
                || format!("{sickness}; user{user} has written at {level}"),
            );
        }
        user += 1;
    }
}
