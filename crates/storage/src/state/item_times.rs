//! Rewrites the points in time that an item contains, for a copy that enters or leaves the cluster.

use super::{Blob, Group, Item, Ownership, Value};
use std::sync::Arc;

impl Item {
    /// This item with `convert` applied to its expiry, to those of its fields, and to the times of
    /// its consumer groups. The IDs of a stream are names, and stay.
    pub fn with_times(self, convert: impl Fn(u64) -> u64) -> Item {
        let expires_at_ms = self.expires_at_ms().map(&convert);
        let Item { mut value, version, past, .. } = self;
        match &mut value {
            Value::Hash(hash) if hash.has_expiries() => {
                let old = hash.clone();
                for field in old.iter() {
                    if let Some(at_ms) = old.expiry_ms(field.name.as_slice()) {
                        hash.expire(field.name.as_slice(), convert(at_ms));
                    }
                }
            }
            Value::Stream(stream) => {
                let names: Vec<Blob> = stream.groups().map(|group| group.name().clone()).collect();
                for name in names {
                    Arc::make_mut(stream).edit_group(name.as_slice(), |group| convert_group(group, &convert));
                }
            }
            _ => {}
        }
        let mut item = Item::new(value, version, expires_at_ms);
        item.past = past;
        item
    }
}

fn convert_group(group: &mut Group, convert: &impl Fn(u64) -> u64) {
    let old = group.clone();
    for (name, consumer) in old.consumers() {
        if let Some(active_ms) = consumer.active_ms {
            group.touch_consumer(name.as_slice(), convert(active_ms), true);
        }
        group.touch_consumer(name.as_slice(), convert(consumer.seen_ms), false);
    }
    for pending in old.pending().iter() {
        if let Ownership::Consumer { name, since_ms } = &pending.ownership {
            group.deliver(pending.id, name.as_slice(), convert(*since_ms), pending.times);
        }
    }
}
