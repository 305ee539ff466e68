//! Follows the slots of a source cluster to other primaries.
//!
//! The streams of two primaries have no common order, so a feed writes only the slots that the plan
//! gives it, and ignores what its primary does with others. When the source has stopped moving
//! slots, [`replan`] gives them to their new feeds as *stale* slots. A feed skips the commands of a
//! stale slot until its stream reaches a [`Listing`] of the slot's keys. It then marks those keys
//! and the slot's keys in the cluster, and `repair` does the rest.

use super::records::{Key, Plan, Position};
use super::slots::Slots;
use super::source::{Info, Primary, Source, is_temporary, items};
use super::target::{DATABASES, Target};
use super::{rejected, unreachable};
use crate::import::connection::Connection;
use crate::limits::MAX_MIGRATION_MARKED_KEYS;
use crate::parts::words;
use console::connect::reply::text_of;
use console::terminal::exit::Failure;
use quartet_client::{Bytes, Reply};

/// One listing has up to this many slots, and further ones only up to `LISTED_KEYS`.
const LISTED_SLOTS: usize = 256;
const LISTED_KEYS: i64 = 2_000;
/// With more keys on either side, the feed copies its primary again instead.
const MAX_KEYS: usize = MAX_MIGRATION_MARKED_KEYS / 3;

/// Gives each feed the slots that its primary has now. A feed keeps its position, and a new primary
/// is copied.
pub(super) fn replan(
    source: &Source,
    target: &mut Target,
    plan: &Plan,
    primaries: &[Primary],
) -> Result<Plan, Failure> {
    let feeds = primaries.iter().map(|primary| primary.slots.clone()).collect();
    let next = Plan { round: plan.round + 1, feeds, ..plan.clone() };
    let history = |primary: &Primary| Info::of(&mut source.connect(&primary.at)?, "replication");
    let histories = primaries.iter().map(history).collect::<Result<Vec<_>, _>>()?;
    target.replace_plan(plan, &next, |positions| {
        let of_primary = |(slots, history): (&Option<Slots>, &Info)| {
            let mut earlier = positions.iter().zip(&plan.feeds);
            let found =
                earlier.find(|(position, _)| position.round == plan.round && history.continues(position));
            match (found, slots) {
                (Some((position, Some(before))), Some(now)) => moved(position, before, now, next.round),
                _ => Position { round: next.round, ..Position::default() },
            }
        };
        next.feeds.iter().zip(&histories).map(of_primary).collect()
    })?;
    Ok(next)
}

/// The position of a feed whose slots change.
fn moved(position: &Position, before: &Slots, now: &Slots, round: u64) -> Position {
    Position {
        round,
        marked: position.marked.iter().filter(|key| now.has_key(&key.name)).cloned().collect(),
        stale_slots: Slots::matching(|slot| {
            now.has(slot) && (!before.has(slot) || position.stale_slots.has(slot))
        }),
        ..position.clone()
    }
}

/// The keys that some slots had on the source at a replication offset.
#[derive(Debug)]
pub(super) struct Listing {
    pub(super) slots: Slots,
    pub(super) offset: u64,
    /// `None` if they cannot be listed: they are too many, or there are other databases than 0.
    names: Option<Vec<Bytes>>,
}

impl Listing {
    /// Lists the first of the stale slots, on the server whose history has this replication ID.
    pub(super) fn read(mut server: Connection, replid: &str, stale: &Slots) -> Result<Listing, Failure> {
        let first: Vec<u16> = stale.iter().take(LISTED_SLOTS).collect();
        let count = |slot: &u16| words(&[b"CLUSTER", b"COUNTKEYSINSLOT", slot.to_string().as_bytes()]);
        let counts = succeeded(server.send_all(&first.iter().map(count).collect::<Vec<_>>())?)?;
        let mut room = LISTED_KEYS;
        let fitting = counts.iter().take_while(|count| {
            room -= if let Reply::Int(count) = count { *count } else { 0 };
            room >= 0
        });
        let last = first[fitting.count().max(1) - 1];
        let slots = Slots::matching(|slot| slot <= last && stale.has(slot));

        let head = [words(&[b"MULTI"]), words(&[b"INFO", b"replication"]), words(&[b"INFO", b"keyspace"])];
        let requests: Vec<_> =
            head.into_iter().chain(slots.iter().map(list)).chain([words(&[b"EXEC"])]).collect();
        let executed = succeeded(server.send_all(&requests)?)?.pop();
        let mut replies = succeeded(executed.map(items).unwrap_or_default())?.into_iter();
        let text: String = replies.by_ref().take(2).filter_map(|section| text_of(&section)).collect();
        let info = Info::parse(&text);
        if info.text("master_replid") != replid {
            return Err(unreachable("it has begun a new replication history"));
        }
        let names = if info.databases().all(|database| database == 0) { listed(replies) } else { None };
        Ok(Listing { slots, offset: info.number("master_repl_offset"), names })
    }

    /// Its keys, and those that the cluster has in its slots. `None` if they cannot be listed.
    pub(super) fn keys_of_both_sides(&self, target: &mut Target) -> Result<Option<Vec<Key>>, Failure> {
        for database in 1..DATABASES {
            if target.call_in(database, words(&[b"DBSIZE"]))? != Reply::Int(0) {
                return Ok(None);
            }
        }
        let copies = listed(target.repeat(&self.slots.iter().map(list).collect::<Vec<_>>())?.into_iter());
        let both = self.names.clone().zip(copies).map(|(names, copies)| names.into_iter().chain(copies));
        Ok(both.map(|names| names.map(|name| Key { database: 0, name }).collect()))
    }
}

fn list(slot: u16) -> Vec<Bytes> {
    words(&[b"CLUSTER", b"GETKEYSINSLOT", slot.to_string().as_bytes(), (MAX_KEYS + 1).to_string().as_bytes()])
}

/// The names in the replies to [`list`], unless they are too many.
fn listed(replies: impl Iterator<Item = Reply>) -> Option<Vec<Bytes>> {
    let name = |reply| if let Reply::Bulk(name) = reply { Some(name) } else { None };
    Some(replies.flat_map(items).filter_map(name).collect::<Vec<_>>()).filter(|names| names.len() <= MAX_KEYS)
}

fn succeeded(replies: Vec<Reply>) -> Result<Vec<Reply>, Failure> {
    match replies.iter().find(|reply| reply.is_error()) {
        Some(Reply::Error(why)) if is_temporary(why) => Err(unreachable(why)),
        Some(Reply::Error(why)) => Err(rejected(format!(
            "cannot list the keys of slots that have moved on the source: {why}; allow CLUSTER COUNTKEYSINSLOT and GETKEYSINSLOT, and run `quartet migrate follow` again"
        ))),
        _ => Ok(replies),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_slots_that_a_feed_gains_are_stale_and_it_drops_the_marks_of_those_that_it_loses() {
        // The slots of these keys are 3300 and 15495.
        let [kept, lost] = ["b", "a"].map(|name| Key { database: 0, name: name.into() });
        let marked = [kept.clone(), lost].into();
        let position =
            Position { marked, stale_slots: Slots(vec![(7, 9), (16_000, 16_001)]), ..Position::default() };
        let before = Slots(vec![(5, 4_000), (15_000, 16_383)]);
        let now = Slots(vec![(0, 4_001)]);
        let next = moved(&position, &before, &now, 2);
        assert_eq!(
            (next.stale_slots, next.marked),
            (Slots(vec![(0, 4), (7, 9), (4_001, 4_001)]), [kept].into())
        );
    }
}
