//! The planted bugs of arbitration change results.

use super::harness::{Rules, Shard, dot, dots, get, ms, operation};
use instruments::Planted;
use proto::log::tentative::Operation;

test_under_current_rules_and! {
    protocol 13:
    every_planted_bug_of_arbitration_is_noticed,
}

/// Each planted bug here changes the result of one of these histories.
fn every_planted_bug_of_arbitration_is_noticed(rules: Rules) {
    type History = fn(&mut Shard) -> String;
    let overwritten: History = |shard| {
        let strong = shard.strong("SET k strong");
        shard.commit(&Operation { seen: strong, ..operation(1, 1, 10, "SET k weak") });
        format!("{:?}", shard.commit(&operation(2, 1, 99, "SET k unseen")))
    };
    let gap: History =
        |shard| format!("{:?}", shard.commit(&Operation { predecessor: 3, ..operation(1, 7, 2, "INCR n") }));
    let deleted: History = |shard| {
        shard.commit(&operation(1, 1, 10, "DEL k"));
        format!("{:?}", shard.commit(&operation(2, 1, 9, "SET k v")))
    };
    let below: History = |shard| {
        shard.floor(ms(5), vec![]);
        format!("{:?}", shard.commit(&operation(2, 1, 9, "SET k v")))
    };
    let shown: History = |shard| {
        shard.strong("SET k strong");
        format!("{:?}", shard.shown(&[&operation(1, 1, 99, "SET k loser")], &get("k")).reply)
    };
    let kept: History = |shard| {
        shard.commit(&Operation { dots: dots([dot(5, 9)]), ..operation(1, 1, 10, "SET k v") });
        format!("{:?}", shard.answer(&get("k")).dots)
    };
    for (bug, history) in [
        (Planted::StrongTimeForgotten, overwritten),
        (Planted::PredecessorNotChecked, gap),
        (Planted::TombstonesDropped, deleted),
        (Planted::FloorNotEnforced, below),
        (Planted::OverlayByOtherRules, shown),
        (Planted::KeyForgetsDots, kept),
    ] {
        let mut buggy = Shard::new(rules).with_planted(bug);
        assert_ne!(history(&mut Shard::new(rules)), history(&mut buggy), "{bug:?}");
    }
}
