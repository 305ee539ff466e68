//! The windows, replies and filter of the table of request IDs.

use super::*;
use crate::limits::MAX_IDEMPOTENT_CLIENTS;
use proto::request::outcome::Certificate;
use proto::values::reply::Reply;

const SMALL: Quota = Quota { history_bytes: 0, reply_bytes: 5_000, filter_bytes: 16_000 };
const LARGE: Quota = Quota::of_budget(128 << 20);

fn id(name: impl ToString, number: u64) -> ClientRequestId {
    ClientRequestId::new(name.to_string(), number)
}

fn ms(ms: u64) -> Timestamp {
    Timestamp::from_wall_ms(ms)
}

fn table(quota: Option<Quota>) -> RequestIds {
    RequestIds { quota, ..RequestIds::default() }
}

/// Applies a write with a reply of this size, unless its ID is known. Returns whether it has.
fn write(table: &mut RequestIds, id: &ClientRequestId, bytes: usize, at_ms: u64) -> bool {
    table.age(ms(at_ms));
    let certificate = Certificate { as_of: ms(at_ms), ..Certificate::default() };
    let is_new = table.repeated(id).is_none();
    if is_new {
        table.remember(id, Outcome::Done { reply: Reply::bulk(vec![0; bytes]), certificate }, ms(at_ms));
    }
    while table.quota.is_some_and(|quota| table.filter.bytes() > quota.filter_bytes) {
        table.shrink_filter();
    }
    table.departed.clear();
    table.unreplied.clear();
    is_new
}

fn has_reply(table: &RequestIds, id: &ClientRequestId) -> bool {
    matches!(table.state_of(id), IdState::Replied(_))
}

fn through_snapshot(table: &RequestIds) -> RequestIds {
    let bytes = postcard::to_vec(&(table, table.stored_windows().zip(Some(&table.filter)))).unwrap();
    let (mut restored, stored): (RequestIds, _) = postcard::from_bytes(&bytes).unwrap();
    assert!(restored.restore(stored));
    RequestIds {
        dropped_replies: table.dropped_replies,
        early_drop: table.early_drop,
        missed_retry: table.missed_retry,
        ..restored
    }
}

#[test]
fn the_newest_64_replies_of_a_client_are_kept_and_older_numbers_expire() {
    for quota in [None, Some(LARGE)] {
        let mut table = table(quota);
        for number in 1..=65 {
            assert!(write(&mut table, &id("c", number), 1, number));
        }
        assert!(has_reply(&table, &id("c", 2)) && has_reply(&table, &id("c", 65)));
        assert_eq!(table.state_of(&id("c", 1)), IdState::BelowWindow);
        table.age(ms(65 + IDEMPOTENT_REPLY_RETENTION_MS));
        assert_eq!((table.is_empty(), table.bytes()), (true, 0));
    }
}

#[test]
fn the_oldest_replies_are_dropped_and_their_ids_stay() {
    let mut table = table(Some(SMALL));
    for (at_ms, (name, number)) in (1..).zip([("busy", 1), ("idle", 1), ("busy", 3), ("busy", 4)]) {
        assert!(write(&mut table, &id(name, number), 1_000, at_ms));
    }
    assert_eq!(table.state_of(&id("busy", 1)), IdState::Applied);
    assert!(has_reply(&table, &id("idle", 1)), "replies go by their own age, not by their client's");
    assert_eq!(table.state_of(&id("busy", 2)), IdState::New);
    assert_eq!((table.take_dropped_replies(), table.early_drop_age_ms(5)), (1, Some(3)));
    assert_eq!(table.early_drop_age_ms(4 + IDEMPOTENT_REPLY_RETENTION_MS), None);
    table.note_retry(&id("idle", 1), ms(5));
    assert!(!table.has_missed_retry(5));
    table.note_retry(&id("busy", 1), ms(5));
    assert!(table.has_missed_retry(5) && !table.has_missed_retry(5 + IDEMPOTENT_REPLY_RETENTION_MS));
    assert!(write(&mut table, &id("large", 1), 9_000, 5) && has_reply(&table, &id("large", 1)));
}

#[test]
fn a_large_reply_displaces_its_clients_replies_but_not_their_ids() {
    let mut table = table(Some(LARGE));
    write(&mut table, &id("c", 2), 1, 1);
    write(&mut table, &id("c", 3), MAX_REPLY_BYTES_PER_CLIENT, 2);
    assert_eq!([1, 2].map(|number| table.state_of(&id("c", number))), [IdState::New, IdState::Applied]);
}

#[test]
fn more_names_than_protocol_13_allows_are_accepted_and_remembered() {
    let mut table = table(Some(LARGE));
    let names = MAX_IDEMPOTENT_CLIENTS + 5_000;
    assert!((0..names).all(|name| write(&mut table, &id(name, 1), 1, 1)));
    assert!((0..names).all(|name| table.repeated(&id(name, 1)).is_some()));
    assert!(table.clients.len() < names && !table.is_full());
}

#[test]
fn a_client_that_was_replaced_by_hashes_keeps_its_window_for_the_retention_time() {
    let mut table = table(Some(SMALL));
    for number in 1..=70 {
        assert!(write(&mut table, &id("c", 2 * number), 1, 1_000));
    }
    for name in 0..20 {
        assert!(write(&mut table, &id(name, 1), 1, 1_001));
    }
    assert!(!table.clients.contains_key(&b"c"[..]));
    table.keep_longer(5_000);
    assert!(write(&mut table, &id("c", 141), 1, 5_999 + IDEMPOTENT_REPLY_RETENTION_MS));
    let states = [12, 13, 14].map(|number| table.state_of(&id("c", number)));
    assert_eq!(states, [IdState::BelowWindow, IdState::New, IdState::ProbablyApplied]);
    table.age(ms(6_001 + IDEMPOTENT_REPLY_RETENTION_MS));
    assert!(table.filter.is_empty());
}

#[test]
fn far_more_ids_than_fit_stay_within_the_quota_and_none_is_applied_twice() {
    let mut table = table(Some(SMALL));
    let whole_hashes = SMALL.filter_bytes / 9;
    let mut applied = Vec::new();
    for name in 0..5 * whole_hashes {
        applied.extend(write(&mut table, &id(name, 1), 1, name + 1).then_some(name));
        if name == whole_hashes {
            assert!(table.filter.false_match_rate() < 1e-6);
        } else if name == whole_hashes * 3 / 2 {
            assert_eq!(applied.len() as u64, name + 1, "slightly shorter hashes reject no ID");
        }
    }
    assert!(table.filter.false_match_rate() >= 1e-6);
    assert!(table.bytes() <= SMALL.bytes());
    assert!(applied.iter().all(|name| table.repeated(&id(name, 1)).is_some()));
    assert_eq!(table.state_of(&id(0, 1)), IdState::ProbablyApplied);
    assert_eq!(through_snapshot(&table), table);
}

/// Each batch has IDs of a few busy clients, out of order, and of many others.
#[test]
fn predictions_for_a_batch_come_true_and_snapshots_lose_nothing() {
    let mut table = table(Some(Quota { filter_bytes: 4_000_000, ..SMALL }));
    let mut applied = BTreeSet::new();
    let mut predicted = 0;
    for batch in 0..30_u64 {
        let ids = (0..200_u64).map(|place| {
            let random = xxhash_rust::xxh3::xxh3_64_with_seed(&place.to_le_bytes(), batch);
            id(if place % 4 == 0 { random % 50 } else { 0 }, batch * 150 + (random >> 32) % 300)
        });
        let before = table.clone();
        let mut earlier = BTreeSet::new();
        for id in ids {
            let is_predicted = before.stays_new(&id, &earlier);
            let is_applied = write(&mut table, &id, 100, 1 + batch * 5_000);
            assert!(is_applied || !is_predicted, "{id:?}");
            assert!(!is_applied || applied.insert(id.clone()), "{id:?} was applied twice");
            predicted += u64::from(is_predicted);
            earlier.insert(id);
        }
        assert_eq!(through_snapshot(&table), table);
    }
    assert!(predicted > 3_000, "only {predicted} were predicted");
}

#[test]
fn the_tables_of_two_shards_are_merged() {
    let mut one = table(None);
    let mut two = table(Some(SMALL));
    write(&mut one, &id("a", 1), 1, 5);
    write(&mut two, &id("b", 7), 1, 1);
    for name in 0..20 {
        assert!(write(&mut two, &id(name, 1), 1_000, 2));
    }
    write(&mut two, &id("a", 2), 1, 9);
    one.set_quota(SMALL, 7, ms(5));
    one.join(&two, ms(9));
    assert!(has_reply(&one, &id("a", 1)) && has_reply(&one, &id("a", 2)));
    assert!((0..20).all(|name| one.repeated(&id(name, 1)).is_some()));
    assert_eq!([7, 8].map(|number| one.state_of(&id("b", number))), [IdState::ProbablyApplied, IdState::New]);
    one.age(ms(6 + IDEMPOTENT_REPLY_RETENTION_MS));
    assert_eq!(one.clients.len(), 1, "each is as old as its newest write");
}

#[test]
fn a_client_is_forgotten_when_the_time_has_passed_and_not_when_clocks_were_set_forward() {
    let mut table = table(None);
    let hour_ms = 3_600_000;
    write(&mut table, &id("c", 1), 1, 1_000);
    table.keep_longer(hour_ms);
    table.age(ms(2_000 + hour_ms));
    assert!(has_reply(&table, &id("c", 1)));
    table.age(ms(1_000 + hour_ms + IDEMPOTENT_REPLY_RETENTION_MS));
    assert_eq!(table.state_of(&id("c", 1)), IdState::New);
}
