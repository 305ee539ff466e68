//! A shop at each node adds items to shared carts, and counts what it has sold. An office reads the
//! counters and sets the prices of some carts, with plain Redis commands.
//!
//! No two clients write the same field, so no write has a rival. Every acknowledged item must be in
//! its cart, and every sale must count once.

use super::{Bounds, Deployment, Launcher};
use crate::checkers::excuses::Excuse;
use crate::clients::call::Call;
use crate::clients::client::{CallError, CallResult, Client};
use crate::clients::replies::{number, text};
use crate::clients::style::Style;
use crate::world::schedule::{Instant, SECOND};
use proto::request::level::Level;
use std::cell::RefCell;
use std::rc::Rc;

const PRODUCTS: usize = 4;

#[derive(Default)]
struct Ledger {
    sold: [Bounds; PRODUCTS],
}

struct Item {
    cart: String,
    sent: Instant,
    name: String,
    level: Level,
    result: CallResult,
}

pub(super) fn launch(launcher: &mut Launcher<'_>) {
    let deployment = launcher.deployment;
    let ledger = Rc::new(RefCell::default());
    for node in 0..deployment.nodes {
        let mut style = launcher.style();
        if launcher.random.chance(1, 3) {
            // The till of the guide.
            style = Style { levels: &[Level::Causal], changes_nodes: false, ..style };
        }
        launcher.world.spawn(node, style, |client| shop(client, deployment, ledger.clone()));
    }
    let style = Style { changes_nodes: true, ..launcher.style().linearizable() };
    launcher.spawn(style, |client| office(client, deployment, ledger));
}

/// Draws one of the present carts. Half of them get only weak writes.
fn draw_cart(client: &mut Client, deployment: Deployment, level: Level) -> String {
    let nth = client.random.below(if level.is_weak() { 4 } else { 2 });
    deployment.key(format_args!("cart:{}:{nth}", client.now().0 / SECOND))
}

async fn shop(mut client: Client, deployment: Deployment, ledger: Rc<RefCell<Ledger>>) {
    let mut items = Vec::new();
    while client.continues().await {
        let level = client.level();
        let name = client.unique();
        let product = client.random.index(PRODUCTS);
        let cart = draw_cart(&mut client, deployment, level);
        let sent = client.now();
        let mut add = Call::new(format!("HSET {cart} {name}")).arg(client.value(&name));
        if client.random.chance(1, 2) {
            add = Call::transaction([add, Call::new(format!("EXPIRE {cart} 86400"))]);
        }
        let sell = Call::new("INCR").arg(deployment.key(format_args!("sold:{product}")));
        let mut calls = vec![add.at(level)];
        calls.extend((0..client.random.between(1, 2)).map(|_| sell.clone().at(client.level())));
        let mut results = client.call_all(calls).await;
        for result in results.drain(1..) {
            ledger.borrow_mut().sold[product].add(1, &result);
        }
        items.push(Item { cart, sent, name, level, result: results.remove(0) });
    }
    client.settle().await;
    let found =
        client.read_settled(items.iter().map(|it| Call::new(format!("HGET {} {}", it.cart, it.name)))).await;
    for (Item { cart, sent, name, level, result }, found) in items.into_iter().zip(found.iter().map(text)) {
        // A cart gets its writes within one second. A new shard may log the first before its rules.
        let is_early = level.is_weak() && !client.timeline().has_rules(Instant(sent.0 / SECOND * SECOND));
        let holds = match &found {
            Some(found) => *found == name && result != Err(CallError::Rejected),
            None => result.is_err() || Excuse::NewCluster.applies(is_early),
        };
        client.check(
            holds,
            "a cart has the items that were acknowledged, and none that were rejected",
            || format!("{name} of {cart} got {result:?} at {level:?}, and is {found:?}"),
        );
    }
}

async fn office(mut client: Client, deployment: Deployment, ledger: Rc<RefCell<Ledger>>) {
    let read = |product: usize| Call::new("GET").arg(deployment.key(format_args!("sold:{product}")));
    let mut seen = [0; PRODUCTS];
    while client.continues().await {
        let product = client.random.index(PRODUCTS);
        let cart = draw_cart(&mut client, deployment, Level::Linearizable);
        let Ok(sold) = client.call(read(product)).await.map(|reply| number(&reply)) else { continue };
        let before = std::mem::replace(&mut seen[product], sold);
        client.check(before <= sold, "a counter never falls", || {
            format!("sold:{product} was {before}, then {sold}")
        });
        // Only its availability is checked.
        let _ = client.continue_with(Call::new(format!("HSET {cart} price {sold}"))).await;
    }
    client.settle().await;
    for (product, sold) in client.read_settled((0..PRODUCTS).map(read)).await.iter().map(number).enumerate() {
        let bounds = ledger.borrow().sold[product];
        client.check(bounds.contains(sold), "each sale counts once", || {
            format!("sold:{product} is {sold}, not in {bounds:?}")
        });
    }
}
