//! The rules by which a history keeps and drops its scopes and changes.

use super::scopes::{LIFETIME_MS, SWEEP_MS};
use super::*;
use crate::limits::{MIN_WATCH_SCOPES, WATCH_BACKLOG_MS};
use proto::time::Mono;
use proto::watch::UNUSED_MS;
use std::time::Duration;

/// Two changes fit under the original rules.
const SMALL: u64 = 400;

fn history(rules: Rules) -> ChangeHistory {
    ChangeHistory { rules, ..ChangeHistory::default() }
}

fn prefix(text: &str) -> Scope {
    Scope::Prefix(text.to_owned().into())
}

fn deletion(key: &'static str, at: u64) -> StoredChange {
    StoredChange {
        at: Timestamp(at),
        key: key.into(),
        event: "del".into(),
        version: Timestamp(at),
        item: None,
    }
}

fn complete_after(history: &ChangeHistory, text: &str) -> Option<u64> {
    history.recording(&prefix(text)).map(|recording| recording.complete_after.0)
}

fn readable_after(history: &ChangeHistory, text: &str) -> u64 {
    history.recording(&prefix(text)).unwrap().readable_after.0
}

#[test]
fn a_dropped_change_affects_only_its_scopes() {
    let mut history = history(Rules::Original);
    history.renew(&[prefix("quiet")], Timestamp(1), SMALL);
    history.renew(&[prefix("busy")], Timestamp(2), SMALL);
    for at in 3..9 {
        history.push(deletion("busy1", at));
    }
    history.renew(&[prefix("busy1")], Timestamp(9), SMALL);
    let times = ["quiet", "busy", "busy1", "other"].map(|text| complete_after(&history, text));
    assert_eq!(times, [Some(1), Some(6), Some(6), None]);
    assert_eq!(history.after(Timestamp::ZERO).count(), 2);
}

#[test]
fn the_largest_scope_loses_its_changes_also_in_a_restored_history() {
    let mut first = history(Rules::Original);
    first.renew(&[prefix(""), prefix("quiet")], Timestamp(1), 2_000);
    first.push(deletion("quiet", 2));
    first.adopt(Rules::CURRENT);
    for at in 3..50 {
        first.push(deletion("busy", at));
    }
    let stored: StoredChangeHistory = postcard::from_bytes(&postcard::to_vec(&first).unwrap()).unwrap();
    let mut second = stored.restore(Rules::CURRENT, first.accounts()).unwrap();
    for history in [&mut first, &mut second] {
        for at in 50..100 {
            history.push(deletion("busy", at));
        }
        assert_eq!((complete_after(history, "quiet"), complete_after(history, "")), (Some(1), Some(91)));
    }
    assert_eq!(first.summary(), second.summary());
    assert_eq!((readable_after(&first, ""), readable_after(&second, "")), (1, 41));
}

#[test]
fn the_backlog_has_one_commit_of_any_size_for_a_limited_time() {
    let mut history = history(Rules::CURRENT);
    let period = Duration::from_millis(WATCH_BACKLOG_MS);
    history.renew(&[prefix("")], Timestamp(1), SMALL);
    history.limit_backlog(1_000, Mono::default());
    for at in [2].into_iter().chain([3; 100]).chain(4..8) {
        history.push(deletion("k", at));
    }
    assert_eq!((readable_after(&history, ""), history.after(Timestamp(1)).count()), (1, 105));
    for at in 8..10 {
        history.push(deletion("k", at));
    }
    assert_eq!(readable_after(&history, ""), 2, "the other commits have a limit");

    history.limit_backlog(1_000, Mono::default());
    history.extend_backlog(Mono::default() + period);
    history.limit_backlog(1_000, Mono::default() + period);
    assert!(history.has_all_after(Timestamp(2)));
    history.limit_backlog(1_000, Mono::default() + 2 * period);
    assert_eq!((readable_after(&history, ""), history.backlog_bytes()), (8, 0));
    assert!(!history.has_all_after(Timestamp(7)));
}

#[test]
fn too_many_scopes_record_the_whole_database() {
    for (rules, max_bytes, room) in [
        (Rules::Original, 100_000, MIN_WATCH_SCOPES),
        (Rules::CURRENT, SMALL, MIN_WATCH_SCOPES),
        (Rules::CURRENT, 100_000, 500),
    ] {
        let mut history = history(rules);
        for number in 0..2 * room {
            assert_eq!(history.records(b"other"), number > room);
            history.renew(&[prefix(&format!("{number:03}/"))], Timestamp(number as u64), max_bytes);
        }
        assert_eq!(history.scope_count(), room + 1);
        assert_eq!(complete_after(&history, &format!("{}/", room + 5)), Some(room as u64));
    }
}

#[test]
fn unused_scopes_make_room_and_leave_their_changes_to_wider_ones() {
    let mut history = history(Rules::CURRENT);
    let late = Timestamp::from_wall_ms(UNUSED_MS + SWEEP_MS);
    let scopes: Vec<Scope> = (0..MIN_WATCH_SCOPES).map(|number| prefix(&number.to_string())).collect();
    history.renew(&scopes, Timestamp(1), 2_000);
    history.push(deletion("10", 2));
    history.push(deletion("20", 3));
    history.renew(&[prefix("1"), prefix("new")], late, 2_000);
    assert_eq!((history.scope_count(), history.records(b"other")), (2, false));
    assert_eq!(history.after(Timestamp::ZERO).collect::<Vec<_>>(), [&deletion("10", 2)]);
}

#[test]
fn a_recording_ends_unless_it_is_renewed() {
    for (rules, delay_ms) in [(Rules::Original, 0), (Rules::CURRENT, SWEEP_MS)] {
        let mut history = history(rules);
        let at = Timestamp::from_wall_ms;
        for (text, ms) in [("a", 0), ("b", 0), ("b", delay_ms + 5)] {
            history.renew(&[prefix(text)], at(ms), SMALL);
        }
        assert!(!history.expire(at(LIFETIME_MS + delay_ms)));
        assert_eq!((complete_after(&history, "a"), complete_after(&history, "b")), (None, Some(0)));
        assert!(history.expire(at(LIFETIME_MS + 2 * delay_ms + 5)));
    }
}
