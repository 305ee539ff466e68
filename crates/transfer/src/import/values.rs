//! Turns a stored key into parts: one of a replayed AOF, or of the snapshot of an export.

use super::collector::{Collector, KeyInfo};
use super::item::Sink;
use crate::parts::{Content, Kind};
use console::terminal::exit::Failure;
use proto::limits::MAX_VALUE_BYTES;
use quartet_client::Bytes;
use rdb::{Consumer, Counters, Elements, Pending, Text};
use storage::state::{Group, ItemRef, PendingEntry, Piece, Value};

fn text(piece: Piece<'_>) -> Text {
    Text::Whole(piece.to_bytes())
}

/// Emits all its elements, also those that no command can write.
pub(crate) fn emit(database: u64, key: &[u8], item: ItemRef<'_>, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let expires_at_ms = item.expires_at_ms().map(|at| at.min(i64::MAX.unsigned_abs()));
    let owner = KeyInfo { database, key: Bytes::copy_from_slice(key), expires_at_ms };
    let mut collector;
    match &*item.value.open() {
        Value::String(content) => {
            let text = content.view();
            return match text.to_bytes(MAX_VALUE_BYTES) {
                Some(bytes) => sink(owner.part(1, Content::String(bytes))),
                None => owner.emit_long(text.len(), text.runs(0..text.len()), sink),
            };
        }
        Value::Document(document) => {
            return sink(owner.part(1, Content::Document(document.view().to_bytes())));
        }
        Value::List(list) => {
            collector = Collector::unlimited(owner, Kind::List, sink);
            list.iter().try_for_each(|element| collector.add(text(element), None))?;
        }
        Value::Set(set) => {
            collector = Collector::unlimited(owner, Kind::Set, sink);
            set.iter().try_for_each(|member| collector.add(text(member), None))?;
        }
        Value::Hash(hash) => {
            collector = Collector::unlimited(owner, Kind::Hash, sink);
            for field in hash.iter() {
                if let Some(at_ms) = hash.expiry_ms(field.name.as_slice()) {
                    collector.expiry(field.name.to_bytes(), at_ms);
                }
                collector.add(text(field.name), Some(text(field.value)))?;
            }
        }
        Value::SortedSet(sorted) => {
            collector = Collector::unlimited(owner, Kind::SortedSet, sink);
            for ranked in sorted.iter() {
                collector.add(text(ranked.name), Some(Text::Whole(ranked.score.to_string().into())))?;
            }
        }
        Value::Stream(stream) => {
            collector = Collector::unlimited(owner, Kind::Stream, sink);
            for entry in stream.iter() {
                collector.add_entry(entry.id, entry.pieces().map(Piece::to_bytes).collect())?;
            }
            let counters = stream.counters();
            collector.end_entries(Counters {
                last: counters.last,
                more: Some((counters.added, counters.newest_deleted)),
            });
            stream.groups().try_for_each(|group| collector.add_group(of_group(group)))?;
        }
    }
    collector.end()
}

fn of_group(group: &Group) -> rdb::Group {
    // A count above this limit is shown as the limit, and no command accepts it.
    let pending = |given: &PendingEntry| Pending {
        id: given.id,
        delivered_ms: given.delivered_ms(),
        deliveries: given.times.min(i64::MAX.unsigned_abs()),
    };
    let consumers = group.consumers().map(|(name, consumer)| {
        let given = consumer.pending_ids().iter().filter_map(|id| group.pending_entry(*id));
        Consumer { name: name.to_bytes(), pending: given.map(pending).collect(), ..Consumer::default() }
    });
    let name = group.name().to_bytes();
    let last = group.last;
    let read = group.read;
    let mut converted = rdb::Group { name, last, read, consumers: consumers.collect() };
    converted.add_released(group.claim_queue().take(group.released()).map(pending).collect());
    converted
}
