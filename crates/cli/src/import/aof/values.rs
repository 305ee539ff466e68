//! Turns a key of a replayed AOF into parts.

use crate::terminal::exit::Failure;
use crate::import::item::Take;
use crate::import::collector::{Gather, Owner};
use crate::transfer::{Content, Kind};
use client::Bytes;
use rdb::{Consumer, Counters, Elements, Pending, Text};
use storage::state::{Blob, Element, Group, Item, Value};

fn text(blob: &Blob) -> Text {
    Text::Whole(blob.to_bytes())
}

pub(super) fn pass_on(database: u64, key: &[u8], item: &Item, take: &mut Take<'_>) -> Result<(), Failure> {
    let expires_at_ms = item.expires_at_ms().map(|at| at.min(i64::MAX.unsigned_abs()));
    let owner = Owner { database, key: Bytes::copy_from_slice(key), expires_at_ms };
    let mut gather;
    match &item.value {
        Value::String(content) => return take(owner.part(1, Content::String(content.to_bytes()))),
        Value::List(list) => {
            gather = Gather::new(Some(owner), Kind::List, take);
            list.iter().try_for_each(|element| gather.add(text(element), None))?;
        }
        Value::Set(set) => {
            gather = Gather::new(Some(owner), Kind::Set, take);
            set.iter().try_for_each(|member| gather.add(text(member.name()), None))?;
        }
        Value::Hash(hash) => {
            gather = Gather::new(Some(owner), Kind::Hash, take);
            for field in hash.iter() {
                if let Some(at_ms) = hash.expiry_ms(field.name().as_slice()) {
                    gather.expiry(field.name().to_bytes(), at_ms);
                }
                gather.add(text(field.name()), Some(text(&field.value)))?;
            }
        }
        Value::SortedSet(sorted) => {
            gather = Gather::new(Some(owner), Kind::SortedSet, take);
            for ranked in sorted.iter() {
                gather.add(text(&ranked.name), Some(Text::Whole(ranked.score.to_string().into())))?;
            }
        }
        Value::Stream(stream) => {
            gather = Gather::new(Some(owner), Kind::Stream, take);
            for entry in stream.entries().iter() {
                gather.add_entry(entry.id, entry.pieces().map(Bytes::copy_from_slice).collect())?;
            }
            let counters = stream.counters();
            gather.end_entries(Counters {
                last: counters.last,
                more: Some((counters.added, counters.newest_deleted)),
            });
            stream.groups().try_for_each(|group| gather.add_group(of_group(group)))?;
        }
    }
    gather.end()
}

fn of_group(group: &Group) -> rdb::Group {
    let consumers = group.consumers().map(|(name, consumer)| {
        let given = consumer.held().iter().filter_map(|id| group.given_at(*id));
        let pending =
            given.map(|given| Pending { id: given.id, delivered_ms: given.at_ms, deliveries: given.times });
        Consumer { name: name.to_bytes(), pending: pending.collect(), ..Consumer::default() }
    });
    rdb::Group {
        name: group.name().to_bytes(),
        last: group.last,
        read: group.read,
        consumers: consumers.collect(),
    }
}
