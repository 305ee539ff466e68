//! Arbitration and weak reads of keys that expire.

use super::harness::{Rules, Shard, get, key, ms, operation, superseded_by_strong, text, write};
use proto::hlc::Timestamp;
use proto::log::entry::LogEntry;
use proto::log::tentative::Operation;
use proto::ops::{KeyRead, Read};
use proto::values::reply::Reply;
use shard::arbitration::{Verdict, strong_time};

test_under_current_rules_and! {
    protocol 13:
    an_expiry_keeps_the_strong_time_and_supersedes_nothing_by_itself,
    keys_expire_by_the_clock_while_the_log_stands_still,
    a_tentative_value_past_its_expiry_is_gone_and_its_reader_has_seen_the_expiry,
    incremental_removal_of_expired_keys_is_not_observable,
}

fn an_expiry_keeps_the_strong_time_and_supersedes_nothing_by_itself(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.at(100);
    let strong = shard.strong("SET k v PX 50");
    shard.at(200);
    assert_eq!((shard.get("k"), strong_time(shard.shard(), b"k")), (None, strong));
    let unseen = Operation { seen: Timestamp(strong.0 - 1), ..operation(1, 1, 120, "SET k unseen") };
    assert!(superseded_by_strong(shard.commit(&unseen)));
    let seen = Operation { seen: strong, ..operation(2, 1, 130, "SET k seen") };
    assert_eq!(shard.commit(&seen), Verdict::Applied);
    assert_eq!(shard.get("k").as_deref(), Some("seen"));
}

fn keys_expire_by_the_clock_while_the_log_stands_still(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.strong("SET a v PXAT 150");
    let keys = Read::Key(KeyRead::Keys { pattern: key("*") });
    let replies = |now_ms| [&get("a"), &keys].map(|read| shard.shown_at(now_ms, &[], read).reply);
    assert_eq!(replies(149), [Reply::bulk("v"), Reply::Array(vec![Reply::bulk("a")])]);
    assert_eq!(replies(150), [Reply::Nil, Reply::Array(Vec::new())]);
}

fn a_tentative_value_past_its_expiry_is_gone_and_its_reader_has_seen_the_expiry(rules: Rules) {
    let mut shard = Shard::new(rules);
    shard.at(100);
    let short = operation(1, 1, 9, "SET k v PXAT 150");
    assert_eq!(text(shard.shown(&[&short], &get("k")).reply).as_deref(), Some("v"));
    let early = shard.shown_at(150, &[&short], &get("k"));
    assert_eq!((early.reply, early.seen), (Reply::Nil, Timestamp::ZERO), "the log has not reached it");
    shard.at(200);
    let shown = shard.shown(&[&short], &get("k"));
    assert_eq!((shown.reply, shown.seen), (Reply::Nil, ms(150)));
}

/// Very many keys expire together. One shard removes them at once. The other one removes a few with
/// each entry, as after an `Expire`.
fn incremental_removal_of_expired_keys_is_not_observable(rules: Rules) {
    const KEYS: u64 = 2_000;
    let begun = || {
        let mut shard = Shard::new(rules);
        shard.at(1_000);
        for n in 0..KEYS {
            shard.strong(&format!("SET k{n} old PXAT {}", 5_000 - n % 7));
        }
        shard
    };
    let mut eager = begun();
    let mut spread = begun();
    let proposed = ms(5_000);
    eager.enter(&LogEntry::Empty { proposed });
    spread.enter(&LogEntry::Expire { proposed, most: 9 });
    assert_eq!(spread.shard().state().overdue_len(), KEYS as usize - 9);
    assert_eq!(eager.shard().state().overdue_len(), 0);
    for n in 0..100 {
        let name = |number: u64| format!("k{}", KEYS - 1 - number);
        let now = eager.now();
        let weak = name(3 * n);
        let strong = name(3 * n + 1);
        let seen = if n % 3 == 0 { now } else { ms(1_000) };
        let late = Operation {
            predecessor: n,
            seen,
            ..operation(1, n + 1, now.wall_ms() + 1, &format!("SET {weak} late"))
        };
        let commands = ["APPEND", "SETNX", "SADD", "SET"];
        let command = format!("{} {strong} new", commands[n as usize % 4]);
        let [by_eager, by_spread] = [&mut eager, &mut spread].map(|shard| {
            let times = strong_time(shard.shard(), weak.as_bytes());
            let shown = shard.shown(&[&late], &get(&weak));
            let verdict = shard.commit(&late);
            let written = shard.strong_write(write(&command));
            let deleted = shard.strong_write(write(&format!("DEL {}", name(3 * n + 2))));
            let size = shard.answer(&Read::Key(KeyRead::Count));
            let answers = [weak.as_str(), &name(n + 400)].map(|key| shard.answer(&get(key)));
            format!("{times} {shown:?} {verdict:?} {written:?} {deleted:?} {size:?} {answers:?}")
        });
        assert_eq!(by_eager, by_spread, "step {n}");
        if n % 40 == 10 {
            spread = spread.restored();
        }
    }
    assert!(spread.shard().state().overdue_len() > 100, "too few overdue keys remain to test anything");
    while spread.shard().state().overdue_len() > 0 {
        let last = eager.now();
        eager.enter(&LogEntry::Empty { proposed: last });
        spread.enter(&LogEntry::Empty { proposed: last });
    }
    assert_eq!(spread.machine.digest(), eager.machine.digest());
}
