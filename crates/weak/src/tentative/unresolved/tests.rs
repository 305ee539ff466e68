//! Tests of the unresolved writes of one shard.

use super::*;
use bytes::Bytes;
use proto::ids::NodeId;
use proto::log::lifetime::{Details, Found, Renewal};
use proto::ops::{ExpireCondition, KeyWrite, StringWrite};

fn origin(node: u64) -> Origin {
    Origin::first_of(NodeId(node))
}

fn dot(node: u64, number: u64) -> Dot {
    Dot { origin: origin(node), number }
}

fn dots(all: &[Dot]) -> Dots {
    all.iter().copied().collect()
}

/// The list of a shard that nodes 1 and 2 replicate.
fn origins() -> Origins {
    Origins::bootstrap(&[NodeId(1), NodeId(2)])
}

fn operation(node: u64, number: u64, predecessor: u64) -> Operation {
    Operation {
        seen: Timestamp(number),
        ..Operation::new(
            dot(node, number),
            predecessor,
            Timestamp(number),
            Write::String(StringWrite::IncrBy { key: Bytes::from_static(b"k"), delta: 1 }),
        )
    }
}

#[test]
fn only_durable_unresolved_writes_are_visible() {
    let mut holdings = Unresolved::default();
    let key = Bytes::from_static(b"k");
    holdings.insert(operation(2, 4, 0).into(), LogIndex(1), Mono(0), true);
    holdings.insert(operation(2, 7, 4).into(), LogIndex(2), Mono(0), false);
    let shown = |holdings: &Unresolved, resolved: &Dots, unsure: Option<Origin>| {
        let held = holdings.visible(&key, resolved, unsure);
        held.iter().map(|held| held.operation.dot.number).collect::<Vec<_>>()
    };
    assert_eq!(shown(&holdings, &Dots::NONE, None), [4]);
    assert_eq!(shown(&holdings, &Dots::NONE, Some(origin(2))), [4, 7]);
    holdings.durable(dot(2, 7));
    let resolved = dots(&[dot(2, 4)]);
    assert_eq!(shown(&holdings, &resolved, None), [7], "the state has the other");
    assert_eq!(holdings.least_seen(origin(2)), Some(Timestamp(4)));
    assert_eq!(holdings.prune(&resolved), [dot(2, 4)]);
    assert_eq!(holdings.least_seen(origin(2)), Some(Timestamp(7)));
    assert_eq!((holdings.len(), holdings.newest_of(origin(2), &resolved)), (1, 7));
}

#[test]
fn a_dot_is_settled_when_no_write_that_it_covers_is_missing_or_unresolved() {
    let mut holdings = Unresolved::default();
    let own = dot(1, 9);
    let wanted = dots(&[dot(2, 5)]);
    assert!(
        !holdings.has_all(&wanted, &Dots::NONE, &origins(), own),
        "nothing was received from this origin"
    );
    holdings.insert(operation(2, 3, 0).into(), LogIndex(1), Mono(0), true);
    holdings.cover(origin(2), 6);
    assert!(holdings.has_all(&wanted, &Dots::NONE, &origins(), own));
    assert!(!holdings.is_settled(&wanted, &Dots::NONE, &origins(), own), "3 is unresolved");
    assert!(holdings.is_settled(&wanted, &dots(&[dot(2, 3)]), &origins(), own));
    assert!(holdings.is_settled(&dots(&[own]), &Dots::NONE, &origins(), own), "nothing of its own is here");
    assert!(!holdings.has_all(&dots(&[dot(1, 10)]), &Dots::NONE, &origins(), own));
}

#[test]
fn after_a_restart_coverage_stops_at_a_write_that_was_never_held() {
    // When 6 came, 4 was resolved and had never been here. Then the state was set back to
    // before 4.
    let mut holdings = Unresolved::default();
    holdings.recover(operation(2, 6, 4), LogIndex(1), &Dots::NONE);
    let wanted = dots(&[dot(2, 5)]);
    assert!(!holdings.has_all(&wanted, &Dots::NONE, &origins(), dot(1, 0)));
    assert!(holdings.has_all(&wanted, &dots(&[dot(2, 4)]), &origins(), dot(1, 0)));
}

#[test]
fn only_durable_writes_are_forwarded_and_in_order() {
    let mut holdings = Unresolved::default();
    for (number, before, is_durable) in [(1, 0, true), (2, 1, true), (5, 2, false), (6, 5, true)] {
        holdings.insert(operation(1, number, before).into(), LogIndex(number), Mono(0), is_durable);
    }
    let numbers = |after, bytes| {
        let found = holdings.after(origin(1), after, bytes);
        found.iter().map(|operation| operation.dot.number).collect::<Vec<_>>()
    };
    assert_eq!(numbers(0, 1 << 20), [1, 2], "6 must not overtake 5");
    assert_eq!(numbers(1, 1 << 20), [2]);
    assert_eq!(numbers(0, 1), [1], "one at least");
    // When 4 came, 3 was resolved and had never been here.
    holdings.insert(operation(2, 2, 0).into(), LogIndex(7), Mono(0), true);
    holdings.insert(operation(2, 4, 3).into(), LogIndex(8), Mono(0), true);
    let found = holdings.after(origin(2), 0, 1 << 20);
    assert_eq!(found.len(), 1, "the writes stop at the gap");
}

#[test]
fn replicas_are_counted_by_their_acknowledgements() {
    let mut holdings = Unresolved::default();
    assert!(holdings.acknowledge(NodeId(2), 5));
    assert!(!holdings.acknowledge(NodeId(2), 4));
    assert_eq!((holdings.replica_count(5), holdings.replica_count(6)), (2, 1));
}

#[test]
#[cfg(debug_assertions)]
#[should_panic(expected = "could release an unresolved write")]
fn the_check_finds_a_write_that_the_journal_lacks() {
    let mut holdings = Unresolved::default();
    holdings.insert(operation(2, 4, 0).into(), LogIndex(1), Mono(0), true);
    holdings.check_invariants(proto::ids::GroupId(1), &crate::tentative::Journal::default());
}

/// An origin sends a write with the lifetime that it has then, which a later renewal may have set.
#[test]
fn a_renewal_passes_a_write_that_arrived_with_its_lifetime() {
    let until = |until_ms: u64, renewed_by| Lifetime { until_ms: Some(until_ms), renewed_by };
    let with = |operation: Operation, lifetime: Lifetime| {
        let found = Some(Found { born_ms: 0, expires_at_ms: Some(1_000) });
        Operation { details: Details { lifetime, found, ..Details::default() }, ..operation }
    };
    let key = Bytes::from_static(b"k");
    let condition = ExpireCondition::default();
    let expire = Write::Key(KeyWrite::ExpireAt { key, at_ms: 9_000, condition });
    let renewal = with(Operation::new(dot(2, 3), 2, Timestamp(3), expire), until(9_000, None));
    let renewal = Operation { renewal: Renewal::Unconditional, ..renewal };
    let renewed = until(9_000, Some(renewal.stamp()));
    let first = with(operation(2, 1, 0), until(1_000, None));

    let mut holdings = Unresolved::default();
    for (at, write) in (1..).zip([first.clone(), with(operation(2, 2, 1), renewed), renewal]) {
        holdings.insert(write.into(), LogIndex(at), Mono(0), true);
    }
    holdings.renew(dot(2, 3), Planted::default());
    assert_eq!(holdings.lifetime_of(&first), renewed);
}
