//! The applications that run throughout the outage of one node. No two clients write the same key
//! at a weak level.

use super::app::App;
use super::cases::Fault;
use super::cluster::Cluster;
use super::ledger::JOB_LISTS;
use crate::clients::call::Call;
use crate::clients::client::{CallError, CallResult};
use crate::clients::replies::{elements, number, text};
use crate::runner::verdict::Failure;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use bytes::Bytes;
use proto::log::entry::ClientRequestId;
use proto::request::level::Level::{self, Causal, Eventual, Linearizable, Sequential};
use proto::values::reply::Reply;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

const PRODUCTS: u64 = 8;
const ORDERS: &str = "app:orders:";
/// An expiry that outlasts every case, in seconds.
pub(super) const DAY_S: u64 = 86_400;

const COMPLETE_JOB: &str = "
    redis.call('LREM', KEYS[1], 1, KEYS[3])
    redis.call('RPUSH', KEYS[2], KEYS[3])
    return redis.call('DEL', KEYS[3])";

/// Starts the applications.
pub(super) fn launch(cluster: &mut Cluster<'_>, victim: usize, majority: &[usize]) -> Result<(), Failure> {
    // A watcher at the victim would lose its position.
    let watchers: Vec<_> =
        majority.iter().map(|node| cluster.spawn("watch", *node, Linearizable, watch)).collect();
    cluster.wait_until("the watches have begun", |_| watchers.iter().all(|it| it.successes.get() > 0))?;
    let case = cluster.case;
    let holder = Rc::new(Holder::default());
    let ttl_s = (cluster.outage_ns / SECOND / 4).max(8);
    for node in 0..case.nodes {
        cluster.spawn("orders", node, Linearizable, orders);
        cluster.spawn("jobs", node, Linearizable, move |app| jobs(app, !case.is_far));
        cluster.spawn("sessions", node, Linearizable, move |app| sessions(app, ttl_s));
        cluster.spawn("weak-sessions", node, Eventual, move |app| sessions(app, ttl_s));
        let lacks_shards = node == victim && case.fault == Fault::CutOff && case.nodes > 3;
        cluster.spawn("carts", node, Causal, move |app| carts(app, lacks_shards));
        cluster.spawn("sales", node, Eventual, sales);
        let retries = Retries::launch(cluster, majority[usize::from(node == majority[0])], Linearizable);
        cluster.spawn("request-ids", node, Linearizable, |app| request_ids(app, retries, 250));
        let holder = holder.clone();
        cluster.spawn("lock", node, Linearizable, |app| lock(app, holder));
        if case.has_shops {
            cluster.spawn("shop", node, Causal, shop);
        }
    }
    if case.nodes == 3 {
        cluster.spawn("till", victim, Causal, till);
        for (&node, level) in majority.iter().zip([Linearizable, Sequential]) {
            cluster.spawn("accounts", node, level, accounts);
        }
    }
    let retries = Retries::launch(cluster, majority[0], Eventual);
    cluster.spawn("weak-request-ids", victim, Eventual, |app| request_ids(app, retries, 50));
    Ok(())
}

/// The value of a field in a map.
fn field(map: &Reply, name: &str) -> Option<String> {
    elements(map).chunks(2).find(|pair| text(pair[0]).is_some_and(|it| it == name)).and_then(|it| text(it[1]))
}

/// Strong writes of new keys.
async fn orders(mut app: App) {
    while let Some(step) = app.next_step(250).await {
        app.create(vec![app.key(step)]).await;
    }
}

/// Must get every acknowledged order once.
async fn watch(mut app: App) {
    const INVARIANT: &str = "a watcher gets every change once";
    let Ok(info) = app.send(format!("XINFO STREAM __changes__:{ORDERS}")).await else { return };
    let mut position = field(&info, "last-generated-id").expect("a stream has a last ID");
    let mut seen = BTreeSet::new();
    let mut has_settled = false;
    loop {
        if !has_settled && app.next_step(250).await.is_none() {
            app.client.settle().await;
            has_settled = true;
        }
        let read = format!("XREAD BLOCK 2000 STREAMS __changes__:{ORDERS} {position}");
        let Ok(reply) = app.send(read).await else { continue };
        let streams = elements(&reply);
        for entry in streams.iter().flat_map(|stream| elements(elements(stream)[1])).map(elements) {
            position = text(entry[0]).expect("an entry has an ID");
            let key = field(entry[1], "key").expect("a change has a key");
            app.client.check(seen.insert(key.clone()), INVARIANT, || format!("{key} came twice"));
        }
        if has_settled && streams.is_empty() {
            break;
        }
    }
    for key in app.shared.ledger.borrow().keys(ORDERS) {
        app.client.check(seen.contains(key), INVARIANT, || format!("{key} is missing"));
    }
}

/// A job is a payload and an ID in a queue. A cross-shard transaction or script completes it.
///
/// A script on contended keys runs twice. Over far links, two such batches and a leadership
/// transfer take longer than the default deadline.
async fn jobs(mut app: App, has_scripts: bool) {
    let [queued, active, done] = JOB_LISTS;
    while let Some(step) = app.next_step(250).await {
        let job = app.key(step);
        if app.send(format!("SET {job} {}", "p".repeat(500))).await.is_ok()
            && app.send(format!("RPUSH {queued} {job}")).await.is_ok()
        {
            app.shared.ledger.borrow_mut().note_job(job, false);
        }
        let taken = app.send(format!("BLMOVE {queued} {active} LEFT RIGHT 1")).await;
        let Some(job) = taken.ok().as_ref().and_then(text) else { continue };
        let moves = [format!("LREM {active} 1 {job}"), format!("RPUSH {done} {job}"), format!("DEL {job}")];
        let complete = if has_scripts && step % 2 == 1 {
            Call::script(COMPLETE_JOB, &[active, done, &job])
        } else {
            Call::transaction(moves.map(Call::new))
        };
        let is_completed = app.call(complete).await.is_ok();
        app.shared.ledger.borrow_mut().note_job(job, is_completed);
    }
}

/// Sessions that are renewed for far longer than their TTL, and visitors whose sessions expire.
async fn sessions(mut app: App, ttl_s: u64) {
    // A renewal that is acknowledged within two seconds of the expiry may have come too late.
    let safe_ns = (ttl_s - 2) * SECOND;
    let mut members: [Option<(String, Instant)>; 3] = Default::default();
    while let Some(step) = app.next_step(250).await {
        let key = app.local_key(step / 3 * 4 + step % 3);
        let safe_until = app.client.now().after(safe_ns);
        let place = &mut members[step as usize % 3];
        if let Some((member, before)) = place.take() {
            let until = app.send(format!("EXPIRE {member} {ttl_s}")).await.map_or(before, |_| safe_until);
            *place = (app.client.now() <= before).then_some((member, until));
            // Distant replicas do not come to rest before the last of these has expired.
            let _ = app.send(format!("SET {key} visitor EX 8")).await;
        } else if app.send(format!("SET {key} member EX {ttl_s}")).await.is_ok() {
            *place = Some((key, safe_until));
        }
    }
    for (member, safe_until) in members.into_iter().flatten() {
        if app.send(format!("EXPIRE {member} {DAY_S}")).await.is_ok() && app.client.now() <= safe_until {
            app.expect(&member, Some("member"));
        }
    }
    app.client.settle().await;
    let prefix = if app.level().is_weak() { "app:weak-sessions:" } else { "app:sessions:" };
    let is_checked = app.shared.ledger.borrow().keys(prefix).next().is_some();
    app.client.check(is_checked, "sessions are renewed in time", || format!("none of {prefix} was"));
}

/// Adds items to carts in many shards, and shows them.
async fn carts(mut app: App, lacks_shards: bool) {
    if lacks_shards {
        // Such a node has no stable reads, so the guide recommends this ladder.
        app.ladder = "causal, eventual".parse().ok();
    }
    while let Some(step) = app.next_step(100).await {
        let cart = app.local_key(step % 6);
        let item = step % 5;
        let result = app.send(format!("HINCRBY {cart} {item} 1")).await;
        app.count(format!("HGET {cart} {item}"), &result);
        let _ = app.send(format!("HGETALL {cart}")).await;
    }
}

/// Records each sale under a new key, and counts it in any shard. Without a replica, that needs
/// hints.
async fn sales(mut app: App) {
    while let Some(step) = app.next_step(250).await {
        app.create(vec![app.local_key(step)]).await;
        app.increment(&[app.key(step % 20)]).await;
    }
}

fn sold(product: u64) -> String {
    format!("app:sold:{}", product % PRODUCTS)
}

/// Counts the victim's sales of each product. Each depends on the victim's earlier writes.
async fn till(mut app: App) {
    while let Some(step) = app.next_step(250).await {
        app.increment(&[sold(step)]).await;
    }
}

/// Reads those counters on the majority, and then writes in the same session, at strong levels.
async fn accounts(mut app: App) {
    while let Some(step) = app.next_step(100).await {
        if let Ok(count) = app.send(format!("GET {}", sold(step))).await {
            let _ = app.send(format!("SET {} {}", app.key(step % PRODUCTS), number(&count))).await;
        }
    }
}

/// Increments that a client of another node is to send again, each with its key and first result.
#[derive(Default)]
pub(super) struct Retries(RefCell<Vec<(Call, String, CallResult)>>);

impl Retries {
    /// Starts that client. It ends when the returned reference has been dropped.
    pub(super) fn launch(cluster: &mut Cluster<'_>, node: usize, level: Level) -> Rc<Retries> {
        let retries = Rc::new(Retries::default());
        let own = retries.clone();
        cluster.spawn("retries", node, level, |app| own.send(app));
        retries
    }

    async fn send(self: Rc<Self>, mut app: App) {
        while Rc::strong_count(&self) > 1 || !self.0.borrow().is_empty() {
            app.client.sleep(100 * MILLISECOND).await;
            let due = self.0.take();
            let results = app.pipeline(due.iter().map(|(call, ..)| call.clone()).collect()).await;
            for ((call, key, first), second) in due.into_iter().zip(results) {
                let agree = first == second || first.is_err() || second.is_err() || app.level().is_weak();
                app.client.check(agree, "every attempt of a request gets the same reply", || {
                    format!("{call} got {first:?} and then {second:?}")
                });
                app.count(format!("GET {key}"), &first.or(second).or(Err(CallError::Unknown)));
            }
        }
    }

    /// Increments a key once for each number of a request ID. A failed attempt is always repeated.
    pub(super) async fn increment(&self, app: &mut App, key: &str, numbers: &[u64], repeats: bool) {
        let mut calls = vec![Call::new(format!("INCR {key}")); numbers.len()];
        for (call, &number) in calls.iter_mut().zip(numbers) {
            call.id = Some(ClientRequestId::new(format!("app{}", app.client.number()), number));
        }
        for (result, call) in app.pipeline(calls.clone()).await.into_iter().zip(calls) {
            if repeats || result.is_err() {
                self.0.borrow_mut().push((call, key.to_owned(), result));
            } else {
                app.count(format!("GET {key}"), &result);
            }
        }
    }
}

/// Sends every second increment twice. The victim submits its weak attempts long after the majority
/// has applied the retries.
async fn request_ids(mut app: App, retries: Rc<Retries>, interval_ms: u64) {
    while let Some(step) = app.next_step(interval_ms).await {
        let key = format!("{}:{}", app.local_key(0), step / 100);
        retries.increment(&mut app, &key, &[step], step % 2 == 1).await;
    }
}

/// The last client that certainly had the lock.
#[derive(Default)]
struct Holder {
    token: Cell<u64>,
    until: Cell<Instant>,
    count: Cell<u64>,
}

/// Competes for one lock, whose version is the fencing token.
async fn lock(mut app: App, holder: Rc<Holder>) {
    const HOLD_NS: u64 = 200 * MILLISECOND;
    while app.next_step(500).await.is_some() {
        let owner = app.client.unique();
        let valid_until = app.client.now().after(4 * SECOND);
        let mut take = Call::new(format!("SET app:lock {owner} NX EX 5"));
        take.wants_meta = true;
        let Ok(reply) = app.call(take).await else { continue };
        let now = app.client.now();
        if reply == Reply::Nil || now >= valid_until {
            continue;
        }
        let token = app.client.take_metadata().version;
        let earlier = holder.token.replace(token);
        let until = holder.until.replace(valid_until.min(now.after(HOLD_NS)));
        app.client.check(earlier < token && until <= now, "a lock has one holder at a time", || {
            format!("the token {token} follows {earlier}, which is valid until {until}")
        });
        holder.count.update(|count| count + 1);
        app.client.sleep(HOLD_NS).await;
        let _ = app.send(format!("DELIFEQ app:lock {owner}")).await;
    }
    let count = holder.count.get();
    app.client.check(count > 1, "a lock changes hands", || format!("it was held {count} times"));
}

/// The carts of the example shop. Each customer carries a session token, and every fourth is new.
async fn shop(mut app: App) {
    const REGULARS: u64 = 15;
    let mut customers: BTreeMap<u64, (Option<Bytes>, i64)> = BTreeMap::new();
    while let Some(step) = app.next_step(100).await {
        let customer = if step.is_multiple_of(4) { REGULARS + step } else { step % REGULARS };
        let cart = app.key(customer);
        let (token, items) = customers.entry(customer).or_default();
        let read = format!("HGET {cart} tea");
        let added = send_in_session(&mut app, &format!("HINCRBY {cart} tea 1"), token).await;
        *items += i64::from(added.is_ok());
        if let Ok(shown) = send_in_session(&mut app, &read, token).await {
            app.client.check(number(&shown) >= *items, "a session reads its own writes", || {
                format!("{cart} shows {shown:?} of {items} items")
            });
        }
        app.count(read, &added);
    }
}

async fn send_in_session(app: &mut App, line: &str, token: &mut Option<Bytes>) -> CallResult {
    let mut call = Call::new(line);
    call.token = token.clone();
    call.wants_meta = true;
    let reply = app.call(call).await?;
    *token = Some(app.client.take_metadata().token.expect("the call has asked for a token").into());
    Ok(reply)
}

/// Writes to all shards with hardly a pause, so that their logs differ when the fault begins.
pub(super) async fn rush(mut app: App) {
    let keys = app.local_keys();
    while app.next_step(8).await.is_some() {
        app.increment(&keys).await;
    }
}
