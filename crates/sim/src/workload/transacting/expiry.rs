//! Two numbers in different shards that are set and incremented together, with a TTL that often
//! ends while a batch has locked them.
//!
//! * They always have the same value and expiry time, and expire together.
//! * A script that increments them stores what it was told in two *witnesses*, which do not expire.
//!   The numbers agree with these until they expire or another request writes them.

use super::checks::{Stop, number, require, the_same};
use super::client::Transactor;
use super::for_each;
use crate::clients::call::Call;
use crate::world::schedule::MILLISECOND;
use proto::values::reply::Reply;

const INVARIANT: &str = "keys expire at one point in time in all shards";
const LEASES: [&str; 2] = ["{a}lease", "{b}lease"];
const WITNESSES: [&str; 2] = ["{c}lease-value", "{c}lease-expiry"];

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let forget = format!("DEL {}", WITNESSES.join(" "));
    let with_expiries = |name: &str| [for_each(name, &LEASES), for_each("PEXPIRETIME", &LEASES)].concat();
    let mut increments = with_expiries("INCR");
    let kind = client.random().below(10);
    match kind {
        0..3 => {
            let round_ms = client.all.round_ns / MILLISECOND;
            let ttl_ms = client.random().between(1, 20 + 12 * round_ms);
            let expiry = if client.random().chance(1, 2) {
                format!("PXAT {}", client.raw.wall_ms(client.node()).await + ttl_ms)
            } else {
                format!("PX {ttl_ms}")
            };
            let [first, second] = LEASES.map(|key| format!("SET {key} {}000 {expiry}", client.unique));
            client.execute(client.atomically("lease", &[first, second, forget])).await?;
        }
        3 => {
            increments.push(forget);
            check_pairs(&client.call(INVARIANT, Call::multi(&increments)).await?)?;
        }
        4 | 5 => {
            increments.push(format!("MSET {} $0 {} $2", WITNESSES[0], WITNESSES[1]));
            check_pairs(&client.call(INVARIANT, client.script("renew", &increments)).await?)?;
        }
        6 | 7 => {
            let lines = [with_expiries("GET"), for_each("GET", &WITNESSES)].concat();
            check_witnesses(&client.call(INVARIANT, client.atomically("inspect", &lines)).await?)?;
        }
        _ => {
            let call = Call::new(format!("MGET@{} {}", client.strong_level(), LEASES.join(" ")));
            the_same(&client.call(INVARIANT, call).await?)?;
        }
    }
    Ok(())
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
