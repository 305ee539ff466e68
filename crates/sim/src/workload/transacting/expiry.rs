//! Two numbers in different shards that are set and incremented together, with a TTL that often
//! ends while a batch has locked them.
//!
//! * They always have the same value and expiry time, and expire together.
//! * A script that increments them stores what it was told in two *witnesses*, which do not expire.
//!   The numbers agree with these until they expire or another request writes them.

use super::requests::{Checked, Draw, for_each, number, require, the_same};
use crate::clients::call::Call;
use proto::values::reply::Reply;

const INVARIANT: &str = "keys expire at one point in time in all shards";
const LEASES: [&str; 2] = ["{a}lease", "{b}lease"];
const WITNESSES: [&str; 2] = ["{c}lease-value", "{c}lease-expiry"];

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    let forget = format!("DEL {}", WITNESSES.join(" "));
    let with_expiries = |name: &str| [for_each(name, &LEASES), for_each("PEXPIRETIME", &LEASES)].concat();
    let mut increments = with_expiries("INCR");
    vec![match draw.random.below(10) {
        0..3 => {
            let ttl_ms = draw.random.between(1, 20 + 12 * draw.round_ms);
            let expiry = if draw.random.chance(1, 2) {
                format!("PXAT {}", draw.wall_ms + ttl_ms)
            } else {
                format!("PX {ttl_ms}")
            };
            let [first, second] = LEASES.map(|key| format!("SET {key} {}000 {expiry}", draw.unique));
            Checked::plain(draw.atomically("lease", &[first, second, forget]))
        }
        3 => {
            increments.push(forget);
            Checked::new(INVARIANT, Call::multi(&increments), |received| check_pairs(received.replies))
        }
        4 | 5 => {
            increments.push(format!("MSET {} $0 {} $2", WITNESSES[0], WITNESSES[1]));
            Checked::new(INVARIANT, draw.script("renew", &increments), |received| {
                check_pairs(received.replies)
            })
        }
        6 | 7 => {
            let lines = [with_expiries("GET"), for_each("GET", &WITNESSES)].concat();
            Checked::new(INVARIANT, draw.atomically("inspect", &lines), |received| {
                check_witnesses(received.replies)
            })
        }
        _ => {
            let call = Call::new(format!("MGET@{} {}", draw.strong_level(), LEASES.join(" ")));
            Checked::new(INVARIANT, call, |received| the_same(received.replies).map(drop))
        }
    }]
}

/// Checks two values, followed by two expiry times.
fn check_pairs(replies: &[Reply]) -> Result<(), String> {
    replies.get(..4).ok_or("replies are missing")?.chunks(2).try_for_each(|pair| the_same(pair).map(drop))
}

fn check_witnesses(replies: &[Reply]) -> Result<(), String> {
    check_pairs(replies)?;
    let agrees = match replies {
        [.., Reply::Nil, Reply::Nil] => true,
        [Reply::Nil, .., told_expiry] => number(told_expiry)? > 0,
        [value, _, expiry, _, told_value, told_expiry] => {
            value == told_value && number(expiry)? == number(told_expiry)?
        }
        _ => false,
    };
    require(agrees, "the keys differ from what the last script was told")
}
