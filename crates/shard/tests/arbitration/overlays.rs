//! Weak reads resolve the unresolved writes on a copy, by the rules of the log.

use super::harness::{Rules, Shard, dot, dots, get, ms, operation, text};
use proto::hlc::Timestamp;
use proto::log::tentative::{Dots, Operation};
use proto::request::outcome::State;
use proto::values::reply::Reply;

test_under_current_rules_and! {
    protocol 13:
    the_overlay_never_shows_a_superseded_write,
    a_read_counts_what_is_shown_and_changes_nothing,
}

fn the_overlay_never_shows_a_superseded_write(rules: Rules) {
    let mut shard = Shard::new(rules);
    let strong = shard.strong("SET k strong");
    let loser = Operation { seen: Timestamp(strong.0 - 1), ..operation(1, 1, 99, "SET k loser") };
    let shown = shard.shown(&[&loser], &get("k"));
    assert_eq!((text(shown.reply).as_deref(), shown.state), (Some("strong"), State::Committed));
    assert_eq!((shown.version, shown.dots), (strong, Dots::NONE));
    let winner = Operation {
        seen: strong,
        dep_hlc: ms(5),
        dots: dots([dot(4, 4)]),
        ..operation(2, 3, 9, "SET k winner")
    };
    let shown = shard.shown(&[&loser, &winner], &get("k"));
    assert_eq!((text(shown.reply).as_deref(), shown.state), (Some("winner"), State::Tentative));
    assert_eq!((shown.version, shown.seen), (strong, ms(5)));
    assert_eq!(shown.dots, dots([dot(2, 3), dot(4, 4)]));
    shard.floor(Timestamp(strong.0 + 1), vec![]);
    assert_eq!(shard.shown(&[&winner], &get("k")).state, State::Committed, "below the floor");
}

fn a_read_counts_what_is_shown_and_changes_nothing(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET n 5");
    let seen = shard.now();
    let digest = shard.machine.digest();
    let more = Operation { seen, dep_hlc: ms(6), ..operation(1, 1, 9, "INCR n") };
    let shown = shard.shown(&[&more], &get("n"));
    assert_eq!(shown.reply, Reply::bulk("6"));
    assert_eq!((shown.version, shown.seen, shown.dots), (seen, ms(6), dots([dot(1, 1)])));
    assert_eq!(shard.machine.digest(), digest);
}
