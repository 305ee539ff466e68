//! Data that moves between shards.
//!
//! * LMOVE and a script pass elements between two lists, whose lengths add up to the number of
//!   pushes.
//! * RENAME passes a value between two keys, of which exactly one exists once it was created.
//! * SPOP takes members from a *pool*, in a transaction or in a script that adds them to another
//!   set. The shard must remove the very member that the reply names.

use super::State;
use super::checks::{Stop, number, require};
use super::client::Transactor;
use crate::clients::call::Call;
use bytes::Bytes;
use proto::values::reply::Reply;
use std::collections::BTreeMap;

const MOVES: &str = "data that moves between shards is in one place";
const POPS: &str = "SPOP removes the member that it returns";
/// The lists and sets have names that `checkers::contents` does not model.
const LISTS: [&str; 2] = ["{a}ring-queue", "{b}ring-queue"];
const PARCELS: [&str; 2] = ["{a}parcel", "{b}parcel"];
const POOL: &str = "{a}pool";
const DRAWN: &str = "{b}drawn-pool";

fn census() -> Vec<String> {
    vec![
        "GET {c}pushes".to_owned(),
        format!("LLEN {}", LISTS[0]),
        format!("LLEN {}", LISTS[1]),
        "EXISTS {c}parcel-created".to_owned(),
        format!("EXISTS {}", PARCELS[0]),
        format!("EXISTS {}", PARCELS[1]),
    ]
}

fn check_census(replies: &[Reply]) -> Result<(), String> {
    let counts = replies.iter().map(number).collect::<Result<Vec<i64>, _>>()?;
    let adds_up = counts.len() == 6 && counts.chunks(3).all(|counts| counts[0] == counts[1] + counts[2]);
    require(adds_up, format!("the counts of the lists and parcels are {counts:?}"))
}

pub(super) async fn move_data(client: &mut Transactor) -> Result<(), Stop> {
    let from = client.random().index(2);
    let to = 1 - from;
    let kind = client.random().below(10);
    match kind {
        0 => {
            let lines = ["INCR {c}pushes".to_owned(), format!("RPUSH {} {}", LISTS[from], client.unique)];
            client.execute(Call::multi(&lines)).await?;
        }
        1 => {
            let line = format!("MSETNX {} contents {{c}}parcel-created 1", PARCELS[from]);
            client.execute(Call::new(line)).await?;
        }
        2..4 => client.execute(Call::new(format!("LMOVE {} {} LEFT RIGHT", LISTS[from], LISTS[to]))).await?,
        // It begins by freeing memory, so it also runs at the limit.
        4 => {
            let lines = [format!("LPOP {}", LISTS[from]), format!("RPUSH {} $0", LISTS[to])];
            client.execute(client.script("requeue", &lines)).await?;
        }
        5..7 => {
            let rename = Call::new(format!("RENAME {} {}", PARCELS[from], PARCELS[to]));
            let replies = client.call(MOVES, rename).await?;
            require([Reply::OK, Reply::error("ERR no such key")].contains(&replies[0]), "it failed")?;
        }
        _ => check_census(&client.call(MOVES, client.atomically("count", &census())).await?)?,
    }
    Ok(())
}

pub(super) fn check_state(state: &State<'_>) -> Result<(), String> {
    for value in PARCELS.map(|key| state.read(&format!("GET {key}"))) {
        require([Reply::Nil, Reply::bulk("contents")].contains(&value), format!("a parcel has {value:?}"))?;
    }
    check_census(&state.read_all(&census()))
}

/// The members that SPOP has returned, each with whether a script has added it to `DRAWN`.
#[derive(Default)]
pub(super) struct Pool(BTreeMap<Bytes, bool>);

pub(super) async fn use_pool(client: &mut Transactor) -> Result<(), Stop> {
    let line = format!("SPOP {POOL}");
    let kind = client.random().below(9);
    match kind {
        0 | 1 => {
            let is_weak = client.all.has_weak_writes && client.random().chance(1, 2);
            let level = if is_weak { "causal" } else { "linearizable" };
            let name = client.unique;
            client.execute(Call::new(format!("SADD@{level} {POOL} {name}a {name}b {name}c"))).await
        }
        2..5 => {
            let call = client.script("draw", &[line, format!("SADD {DRAWN} $0")]);
            pop(client, call, true).await
        }
        5 | 6 => pop(client, Call::multi(&[line, format!("SCARD {DRAWN}")]), false).await,
        7 => pop(client, Call::new(line), false).await,
        _ => {
            let replies = client.call(POPS, Call::new(format!("SINTERCARD 2 {POOL} {DRAWN}"))).await?;
            Ok(require(replies == [Reply::Int(0)], "a member is in both sets")?)
        }
    }
}

/// Sends a request that begins with SPOP. `is_added`: it adds the member to `DRAWN`.
async fn pop(client: &mut Transactor, call: Call, is_added: bool) -> Result<(), Stop> {
    match &client.call(POPS, call).await?[0] {
        Reply::Nil => Ok(()),
        Reply::Bulk(member) if client.ledger().pool.0.insert(member.clone(), is_added).is_none() => Ok(()),
        _ => Err(Stop::Violated("the member is not new".to_owned())),
    }
}

impl Pool {
    pub(super) fn check_end(&self, state: &State<'_>) -> Result<(), String> {
        for (member, is_added) in &self.0 {
            let member = member.escape_ascii();
            let found = [POOL, DRAWN].map(|set| state.read(&format!("SISMEMBER {set} {member}")));
            let expected = [Reply::Int(0), Reply::Int(i64::from(*is_added))];
            require(
                found == expected,
                format!("SPOP returned {member}, and the two sets have it {found:?} times"),
            )?;
        }
        Ok(())
    }
}
