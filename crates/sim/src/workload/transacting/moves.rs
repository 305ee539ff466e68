//! Data that moves between shards.
//!
//! * LMOVE and a script pass elements between two lists, whose lengths add up to the number of
//!   pushes.
//! * RENAME passes a value between two keys, of which exactly one exists once it was created.
//! * SPOP takes members from a *pool*, in a transaction or in a script that adds them to another
//!   set. The shard must remove the very member that the reply names.

use super::State;
use super::requests::{Checked, Draw, Received, number, require};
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

pub(super) fn draw_moves(draw: &mut Draw<'_>) -> Vec<Checked> {
    let from = draw.random.index(2);
    vec![match draw.random.below(10) {
        0 => {
            let lines = ["INCR {c}pushes".to_owned(), format!("RPUSH {} {}", LISTS[from], draw.unique)];
            Checked::plain(Call::multi(&lines))
        }
        1 => Checked::plain(Call::new(format!("MSETNX {} contents {{c}}parcel-created 1", PARCELS[from]))),
        2..4 => Checked::plain(Call::new(format!("LMOVE {} {} LEFT RIGHT", LISTS[from], LISTS[1 - from]))),
        // It begins by freeing memory, so it also runs at the limit.
        4 => {
            let lines = [format!("LPOP {}", LISTS[from]), format!("RPUSH {} $0", LISTS[1 - from])];
            Checked::plain(draw.script("requeue", &lines))
        }
        5..7 => Checked::new(
            MOVES,
            Call::new(format!("RENAME {} {}", PARCELS[from], PARCELS[1 - from])),
            |received| {
                require(
                    [Reply::OK, Reply::error("ERR no such key")].contains(&received.replies[0]),
                    "it failed",
                )
            },
        ),
        _ => Checked::new(MOVES, draw.atomically("count", &census()), |received| {
            check_census(received.replies)
        }),
    }]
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

pub(super) fn draw_pops(draw: &mut Draw<'_>) -> Vec<Checked> {
    let popped = |is_added: bool| {
        move |received: Received<'_>| match &received.replies[0] {
            Reply::Nil => Ok(()),
            Reply::Bulk(member) if received.ledger.pool.0.insert(member.clone(), is_added).is_none() => {
                Ok(())
            }
            _ => Err("the member is not new".to_owned()),
        }
    };
    let pop = format!("SPOP {POOL}");
    vec![match draw.random.below(9) {
        0 | 1 => {
            let is_weak = draw.has_weak_writes && draw.random.chance(1, 2);
            let level = if is_weak { "causal" } else { "linearizable" };
            let name = draw.unique;
            Checked::plain(Call::new(format!("SADD@{level} {POOL} {name}a {name}b {name}c")))
        }
        2..5 => Checked::new(POPS, draw.script("draw", &[pop, format!("SADD {DRAWN} $0")]), popped(true)),
        5 | 6 => Checked::new(POPS, Call::multi(&[pop, format!("SCARD {DRAWN}")]), popped(false)),
        7 => Checked::new(POPS, Call::new(pop), popped(false)),
        _ => Checked::new(POPS, Call::new(format!("SINTERCARD 2 {POOL} {DRAWN}")), |received| {
            require(received.replies == [Reply::Int(0)], "a member is in both sets")
        }),
    }]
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
