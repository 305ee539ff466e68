//! Evictable keys, in worlds with a memory limit. Eviction is confined to their prefix, so all
//! other checkers notice if it takes any other key.
//!
//! * Two pages in different shards are written together. Each may be evicted, but none gets an
//!   older value back.
//! * A script increments an evictable number, and stores what it was told in a *witness*, which is
//!   not evictable. The number agrees with it or is absent.

use super::checks::{Stop, exactly, require};
use super::client::Transactor;
use super::for_each;
use crate::clients::call::Call;
use metadata::state::Change;
use proto::peer::eviction::{POLICIES, POLICY, PREFIXES};
use proto::values::reply::Reply;
use worker::io::Input;

const INVARIANT: &str = "eviction only removes keys, and never within a transaction";
const NUMBER: &str = "cache:{a}number";
const WITNESS: &str = "{c}cached-number";
/// The expiry that the volatile policies need. It outlasts a run.
const EXPIRY: &str = "EX 100000";

/// Enables eviction, or changes its policy.
async fn change_settings(client: &Transactor) {
    let settings = [(POLICY, client.random().pick(&POLICIES).name), (PREFIXES, "cache:")];
    let change = Change::Settings(settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into());
    let node = client.node();
    client.raw.with_world(move |world| world.enqueue(node, Input::Change { change })).await;
}

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    if client.random().chance(1, 8) {
        change_settings(client).await;
    }
    let page = client.random().below(16);
    let first = format!("cache:{{a}}{page}");
    let second = format!("cache:{{b}}{page}");
    let value = format!("{:.>2000}", client.unique);
    let kind = client.random().below(10);
    match kind {
        0..3 => {
            let lines = [first, second].map(|key| format!("SET {key} {value} {EXPIRY}"));
            client.execute(client.atomically("fill", &lines)).await?;
        }
        3 | 4 => {
            let level =
                if client.all.has_weak_writes && page < 8 { "eventual" } else { client.strong_level() };
            let number = client.random().below(32);
            client.execute(Call::new(format!("SET@{level} cache:single{number} {value}"))).await?;
        }
        5 | 6 => {
            let lines = [format!("INCR {NUMBER}"), format!("SET {WITNESS} $0")];
            client.execute(client.script("count", &lines)).await?;
        }
        7 => {
            let call = client.atomically("inspect", &for_each("GET", &[NUMBER, WITNESS]));
            let [number, told] = exactly(client.call(INVARIANT, call).await?)?;
            let agrees = number == Reply::Nil || number == told;
            require(agrees, "the number differs from what the last script was told")?;
        }
        _ => {
            let call = Call::new(format!("MGET@{} {first} {second}", client.strong_level()));
            let [a, b] = exactly(client.call(INVARIANT, call).await?)?;
            require(a == b || a == Reply::Nil || b == Reply::Nil, "the pages are from different writes")?;
        }
    }
    Ok(())
}
