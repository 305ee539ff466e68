//! Two numbers that plain strong and weak increments change, while transactions and scripts
//! transfer amounts between them.
//!
//! Their sum is the number of plain increments. A script reads and then overwrites both, so it
//! loses an increment that passes its locks.

use super::requests::{Checked, Draw, Received, for_each, number, require};
use super::{Ledger, State};
use crate::clients::call::Call;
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

pub(super) fn draw(draw: &mut Draw<'_>) -> Vec<Checked> {
    vec![match draw.random.below(8) {
        0..3 if draw.has_weak_writes => {
            let level = *draw.random.pick(&["causal", "eventual"]);
            increment(draw, level)
        }
        0..4 => increment(draw, "linearizable"),
        4 => transfer_by_script(draw, false),
        5 => transfer_by_heavy_script(draw),
        6 => transfer_by_transaction(draw),
        _ => read_both(draw),
    }]
}

pub(super) fn increment(draw: &mut Draw<'_>, level: &'static str) -> Checked {
    draw.ledger.tally.possible += 1;
    let call = Call::new(format!("INCR@{level} {}", draw.random.pick(&TALLIES)));
    let check = move |received: Received<'_>| {
        received.ledger.tally.acknowledged += 1;
        received.ledger.tally.committed += i64::from(level == "linearizable");
        number(&received.replies[0]).map(drop)
    };
    Checked::new(INVARIANT, call, check).on_rejection(|ledger| ledger.tally.possible -= 1)
}

/// `is_long`: the script ends its batch.
pub(super) fn transfer_by_script(draw: &mut Draw<'_>, is_long: bool) -> Checked {
    let mut lines = for_each("GET", &TALLIES);
    lines.extend([format!("SET {} $0-1", TALLIES[0]), format!("SET {} $1+1", TALLIES[1])]);
    let call = if is_long {
        script("transfer", 2, &[lines, vec![work(MAX_BATCH_SCRIPT_UNITS)]].concat())
    } else {
        draw.script("transfer", &lines)
    };
    with_sum(draw.ledger, call)
}

/// The sequencer stops its first run between the reads and the writes. Each write depends on a
/// read, so shipped calls need several round trips.
fn transfer_by_heavy_script(draw: &mut Draw<'_>) -> Checked {
    let mut lines = for_each("GET", &TALLIES);
    let [from, to] = TALLIES;
    lines.extend([
        work(2 * MAX_UNCONFIRMED_UNITS),
        format!("GETSET {from} $0-1"),
        format!("GETSET {to} $1+1"),
    ]);
    let call = draw.script("heavy", &lines);
    with_sum(draw.ledger, call)
}

pub(super) fn transfer_by_transaction(draw: &mut Draw<'_>) -> Checked {
    with_sum(draw.ledger, Call::multi(&[format!("INCR {}", TALLIES[0]), format!("DECR {}", TALLIES[1])]))
}

pub(super) fn read_both(draw: &mut Draw<'_>) -> Checked {
    with_sum(draw.ledger, Call::new(format!("MGET {}", TALLIES.join(" "))))
}

pub(super) fn read_one(draw: &mut Draw<'_>) -> Checked {
    Checked::plain(Call::new(format!("GET@{} {}", draw.strong_level(), draw.random.pick(&TALLIES))))
}

/// A linearizable request whose first two replies are the numbers.
fn with_sum(ledger: &Ledger, call: Call) -> Checked {
    let least = ledger.tally.committed;
    Checked::new(INVARIANT, call, move |received| received.ledger.tally.check_sum(received.replies, least))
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
