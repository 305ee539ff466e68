//! Serves a program's `KEYS`, `SCAN`, `DBSIZE` and `RANDOMKEY`, while its batch has locked all
//! shards.
//!
//! Each shard that the command needs reads its own keys, after the program's writes so far. A shard
//! that is at hand does so on a copy that shares its memory. The others get shipped calls.

use super::group_of;
use super::loader::Loader;
use group::scripts::Sandbox;
use maps::SmallMap;
use proto::database::Database;
use proto::ids::{GroupId, Slot};
use proto::ops::{KeyRead, KeySpaceRead, Read, Step};
use proto::reply::Reply;
use proto::shipped::{Call, CallResult};
use shard::arbitration::keys_of;
use storage::state::Cursor;
use worker::combine;

/// A scan asks this many shards at once whose replies are not known.
const SCANNED_AHEAD: usize = 4;

/// The shards that a run has listed.
#[derive(Debug, Default)]
pub(super) struct Listings(SmallMap<GroupId, Listed>);

#[derive(Debug)]
struct Listed {
    /// `None` if the shard is not at hand.
    copy: Option<Sandbox>,
    /// How many of the program's steps it has been given.
    steps: usize,
}

/// How the replies of the shards become one.
enum Gather {
    Single,
    Sum,
    Concatenate,
    Draw(u64),
    Scan { count: u32 },
}

impl Gather {
    fn combine(self, mut replies: Vec<Reply>) -> Reply {
        match (self, replies.iter().position(Reply::is_error)) {
            // The next call starts at the shard that has failed.
            (Gather::Scan { count }, None | Some(1..)) => combine::scan(count, replies),
            (_, Some(failed)) => replies.swap_remove(failed),
            (Gather::Single, None) => replies.pop().unwrap_or(Reply::Nil),
            (Gather::Sum, None) => combine::sum(&replies),
            (Gather::Concatenate, None) => combine::concatenate(replies),
            (Gather::Draw(seed), None) => combine::draw(seed, replies),
        }
    }
}

impl Loader<'_> {
    /// The result of a read that lists or counts keys, after these steps.
    pub(super) fn list_keys(&mut self, earlier: &[Step], read: &Read) -> Option<CallResult> {
        let (how, read, slots) = split(read);
        let shards = self.supplies.routing.map().shards.iter();
        let shards =
            shards.filter(|placement| placement.last_slot >= slots.0 && placement.first_slot <= slots.1);
        let (mut replies, mut units, mut work, mut unknown, mut examined) = (Vec::new(), 0u64, 0u64, 0, 0i64);
        for group in shards.map(|placement| placement.shard.group()) {
            match self.list_in(group, earlier, &read) {
                Some(result) => {
                    (units, work) = (units.saturating_add(result.units), work.saturating_add(result.work));
                    if let Reply::Array(parts) = &result.reply
                        && let [_, _, Reply::Int(count)] = parts[..]
                    {
                        examined = examined.saturating_add(count);
                    }
                    replies.push(result.reply);
                }
                None => unknown += 1,
            }
            if matches!(how, Gather::Scan { count } if examined >= i64::from(count) || unknown == SCANNED_AHEAD)
            {
                break;
            }
        }
        let reply = (unknown == 0).then(|| how.combine(replies))?;
        Some(CallResult { reply, units, work, grown_bytes: 0, effects: Vec::new() })
    }

    fn list_in(&mut self, group: GroupId, earlier: &[Step], read: &Read) -> Option<CallResult> {
        let (supplies, routing) = (&self.supplies, self.supplies.routing);
        let listed = self.listings.0.entry(group).or_insert_with(|| {
            let local = supplies.copies.local(group, supplies.copies.floor(group), supplies.groups);
            Listed {
                copy: local.map(|local| local.sandbox(supplies.time, routing.protocol(), supplies.groups)),
                steps: 0,
            }
        });
        let is_there = |step: &&Step| {
            step.as_write()
                .is_some_and(|write| keys_of(write).first().is_none_or(|key| group_of(routing, key) == group))
        };
        let writes = earlier[std::mem::replace(&mut listed.steps, earlier.len())..].iter().filter(is_there);
        let calls = writes.cloned().chain([Step::Read(read.clone())]).map(Call::of);
        let mut last = None;
        match &mut listed.copy {
            Some(copy) => calls.for_each(|call| last = copy.call(None, &call, usize::MAX)),
            None => calls.for_each(|call| last = self.call((group, None), call)),
        }
        last
    }
}

/// How the replies of the shards are combined, their read, and the first and the last slot.
fn split(read: &Read) -> (Gather, Read, (Slot, Slot)) {
    let last = Slot(proto::limits::SLOT_COUNT - 1);
    let of_main = match read {
        Read::Key(KeyRead::Database { database: Database::MAIN, read }) => read,
        Read::Key(KeyRead::Database { database, .. }) if let Some(slot) = database.slot() => {
            return (Gather::Single, read.clone(), (slot, slot));
        }
        Read::Key(KeyRead::CountInSlot { slot } | KeyRead::KeysInSlot { slot, .. }) => {
            return (Gather::Single, read.clone(), (*slot, *slot));
        }
        _ => return (Gather::Single, read.clone(), (Slot(0), Slot(0))),
    };
    let (how, read, first) = match of_main.clone() {
        KeySpaceRead::Count => (Gather::Sum, KeyRead::Count, Slot(0)),
        KeySpaceRead::Keys { pattern } => (Gather::Concatenate, KeyRead::Keys { pattern }, Slot(0)),
        KeySpaceRead::RandomKey { seed } => (Gather::Draw(seed), KeyRead::RandomKey { seed }, Slot(0)),
        KeySpaceRead::Scan { cursor, count, pattern, type_filter } => {
            // An invalid cursor gets its error from the last shard.
            let first = Cursor::from_number(cursor).map_or(last, Cursor::slot);
            (Gather::Scan { count }, KeyRead::Scan { cursor, count, pattern, type_filter }, first)
        }
    };
    (how, Read::Key(read), (first, last))
}
