//! Evictable keys, in worlds with a memory limit. Eviction is confined to their prefix, so all
//! other checkers notice if it takes any other key.
//!
//! * Two pages in different shards are written together. Each may be evicted, but none gets an
//!   older value back.
//! * A script increments an evictable number, and stores what it was told in a *witness*, which is
//!   not evictable. The number agrees with it or is absent.

use super::requests::{Checked, Draw, for_each, require};
use crate::clients::call::Call;
use crate::world::random::Random;
use metadata::state::Change;
use proto::peer::eviction::{POLICIES, POLICY, PREFIXES};
use proto::values::reply::Reply;

const INVARIANT: &str = "eviction only removes keys, and never within a transaction";
const NUMBER: &str = "cache:{a}number";
const WITNESS: &str = "{c}cached-number";
/// The expiry that the volatile policies need. It outlasts a run.
const EXPIRY: &str = "EX 100000";

/// Enables eviction, or changes its policy.
pub(super) fn settings(random: &mut Random) -> Change {
    let settings = [(POLICY, random.pick(&POLICIES).name), (PREFIXES, "cache:")];
    Change::Settings(settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into())
}

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let page = draw.random.below(16);
    let first = format!("cache:{{a}}{page}");
    let second = format!("cache:{{b}}{page}");
    let value = format!("{:.>2000}", draw.unique);
    vec![match draw.random.below(10) {
        0..3 => {
            let lines = [first, second].map(|key| format!("SET {key} {value} {EXPIRY}"));
            Checked::plain(draw.atomically("fill", &lines))
        }
        3 | 4 => {
            let level = if draw.has_weak_writes && page < 8 { "eventual" } else { draw.strong_level() };
            Checked::plain(Call::new(format!("SET@{level} cache:single{} {value}", draw.random.below(32))))
        }
        5 | 6 => {
            Checked::plain(draw.script("count", &[format!("INCR {NUMBER}"), format!("SET {WITNESS} $0")]))
        }
        7 => Checked::new(
            INVARIANT,
            draw.atomically("inspect", &for_each("GET", &[NUMBER, WITNESS])),
            |received| {
                let agrees =
                    matches!(received.replies, [number, told] if *number == Reply::Nil || number == told);
                require(agrees, "the number differs from what the last script was told")
            },
        ),
        _ => {
            let call = Call::new(format!("MGET@{} {first} {second}", draw.strong_level()));
            Checked::new(INVARIANT, call, |received| {
                let agree =
                    matches!(received.replies, [a, b] if a == b || *a == Reply::Nil || *b == Reply::Nil);
                require(agree, "the pages are from different writes")
            })
        }
    }]
}
