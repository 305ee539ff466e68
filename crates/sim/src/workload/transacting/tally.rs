//! Two numbers that plain strong and weak increments change, while transactions and scripts
//! transfer amounts between them.
//!
//! Their sum is the number of plain increments. A script reads and then overwrites both, so it
//! loses an increment that passes its locks.

use super::checks::{Stop, number, require};
use super::client::Transactor;
use super::{State, for_each};
use crate::clients::call::Call;
use crate::clients::client::CallError;
use crate::workload::lua::{script, work};
use group::limits::MAX_UNCONFIRMED_UNITS;
use proto::values::reply::Reply;
use sequencer::limits::MAX_BATCH_SCRIPT_UNITS;

const INVARIANT: &str = "a transaction loses no concurrent write";
const TALLIES: [&str; 2] = ["{a}tally", "{b}tally"];

/// The bounds of the sum.
#[derive(Default)]
pub(super) struct Tally {
    /// Increments that were sent and not rejected.
    possible: i64,
    /// Those that were acknowledged at any level.
    acknowledged: i64,
    /// Those that were acknowledged as committed.
    committed: i64,
}

pub(super) async fn act(client: &mut Transactor) -> Result<(), Stop> {
    let kind = client.random().below(8);
    match kind {
        0..3 if client.all.has_weak_writes => {
            let level = *client.random().pick(&["causal", "eventual"]);
            increment(client, level).await
        }
        0..4 => increment(client, "linearizable").await,
        4 => transfer_by_script(client, false).await,
        5 => transfer_by_heavy_script(client).await,
        6 => transfer_by_transaction(client).await,
        _ => read_both(client).await,
    }
}

pub(super) async fn increment(client: &mut Transactor, level: &str) -> Result<(), Stop> {
    let key = *client.random().pick(&TALLIES);
    client.ledger().tally.possible += 1;
    let result = client.call(INVARIANT, Call::new(format!("INCR@{level} {key}"))).await;
    let tally = &mut client.ledger().tally;
    if result == Err(CallError::Rejected) {
        tally.possible -= 1;
    }
    number(&result?[0])?;
    tally.acknowledged += 1;
    tally.committed += i64::from(level == "linearizable");
    Ok(())
}

/// `is_long`: the script ends its batch.
pub(super) async fn transfer_by_script(client: &mut Transactor, is_long: bool) -> Result<(), Stop> {
    let mut lines = for_each("GET", &TALLIES);
    lines.extend([format!("SET {} $0-1", TALLIES[0]), format!("SET {} $1+1", TALLIES[1])]);
    let call = if is_long {
        script("transfer", 2, &[lines, vec![work(MAX_BATCH_SCRIPT_UNITS)]].concat())
    } else {
        client.script("transfer", &lines)
    };
    read_sum(client, call).await
}

/// The sequencer stops its first run between the reads and the writes. Each write depends on a
/// read, so shipped calls need several round trips.
async fn transfer_by_heavy_script(client: &mut Transactor) -> Result<(), Stop> {
    let mut lines = for_each("GET", &TALLIES);
    let [from, to] = TALLIES;
    lines.extend([
        work(2 * MAX_UNCONFIRMED_UNITS),
        format!("GETSET {from} $0-1"),
        format!("GETSET {to} $1+1"),
    ]);
    let call = client.script("heavy", &lines);
    read_sum(client, call).await
}

pub(super) async fn transfer_by_transaction(client: &mut Transactor) -> Result<(), Stop> {
    read_sum(client, Call::multi(&[format!("INCR {}", TALLIES[0]), format!("DECR {}", TALLIES[1])])).await
}

pub(super) async fn read_both(client: &mut Transactor) -> Result<(), Stop> {
    read_sum(client, Call::new(format!("MGET {}", TALLIES.join(" ")))).await
}

pub(super) async fn read_one(client: &mut Transactor) -> Result<(), Stop> {
    let level = client.strong_level();
    let key = *client.random().pick(&TALLIES);
    client.execute(Call::new(format!("GET@{level} {key}"))).await
}

/// Sends a linearizable request whose first two replies are the numbers.
async fn read_sum(client: &mut Transactor, call: Call) -> Result<(), Stop> {
    let least = client.ledger().tally.committed;
    let replies = client.call(INVARIANT, call).await?;
    Ok(client.ledger().tally.check_sum(&replies, least)?)
}

impl Tally {
    fn check_sum(&self, replies: &[Reply], least: i64) -> Result<(), String> {
        let sum = replies.iter().take(2).map(number).sum::<Result<i64, _>>()?;
        let possible = least..=self.possible;
        require(possible.contains(&sum), format!("the tallies add up to {sum}, not to {possible:?}"))
    }

    pub(super) fn check_end(&self, state: &State<'_>) -> Result<(), String> {
        self.check_sum(&state.read_all(&for_each("GET", &TALLIES)), self.acknowledged)
    }
}
