//! The *weight* of keys and values: a size in bytes that depends only on their content.
//!
//! Weights are replicated. `MEMORY USAGE` in a transaction stores one in its reply, and applying an
//! entry rejects some operations by weight. **These numbers must therefore never change**, whatever
//! the layout in memory is. `allocation` estimates the memory that is really used.
//!
//! A weight is also about an upper bound on the size of the encoding in a snapshot.

/// A key, without its name and value.
pub(super) const KEY: u64 = 80;
/// What a key adds to the weight of its shard beyond its own weight.
pub(super) const KEY_IN_SHARD: u64 = 8;
/// What an expiry adds to the weight of its shard.
pub(super) const EXPIRY: u64 = 40;
/// A collection, without its elements.
pub(super) const COLLECTION: u64 = 128;
/// A member of a set, without its name.
pub(super) const MEMBER: u64 = 48;
/// A field of a hash, without its name and value.
pub(super) const FIELD: u64 = 72;
/// The expiries of a hash, without their weight as a sorted set.
pub(super) const FIELD_EXPIRIES: u64 = 256;
/// A member of a sorted set, without its name.
pub(super) const SCORED_MEMBER: u64 = 104;
/// An element of a list, without its content.
pub(super) const LIST_ELEMENT: u64 = 40;
/// An entry of a stream, without its content.
pub(super) const STREAM_ENTRY: u64 = 56;
/// A consumer group or a consumer, without its name and pending entries.
pub(super) const GROUP_OR_CONSUMER: u64 = 256;
/// A pending entry, without the name of its consumer.
pub(super) const PENDING_ENTRY: u64 = 104;

/// What a name or value of this length adds to the weight of its key or element.
#[inline]
pub(super) fn of_content(bytes: usize) -> u64 {
    if bytes <= 22 { 0 } else { (bytes as u64 + 16).next_multiple_of(16) }
}

#[cfg(test)]
mod tests {
    use crate::state::*;
    use proto::values::stream_id::StreamId;

    /// The weights of a key whose value has one name or content of 22, 23 and 100 bytes.
    fn weights<C: Collection>(fill: impl Fn(&mut C, &[u8])) -> [u64; 3] {
        [22, 23, 100].map(|bytes| {
            let mut collection = C::default();
            fill(&mut collection, &vec![b'x'; bytes]);
            weight_of(b"k", collection.into_value())
        })
    }

    fn weight_of(key: &[u8], value: Value) -> u64 {
        let mut state = ShardState::sparse(Timestamp(1));
        state.put(key, Item::new(value, Timestamp(1), None));
        state.bytes_of(key).expect("the key was stored")
    }

    #[test]
    fn the_weights_of_keys_and_strings_are_fixed() {
        let string = |bytes: usize| Value::string(&vec![b'x'; bytes]);
        assert_eq!([0, 22, 23, 32, 33].map(|bytes| weight_of(b"k", string(bytes))), [80, 80, 128, 128, 144]);
        assert_eq!([22, 23].map(|bytes| weight_of(&vec![b'k'; bytes], string(0))), [80, 128]);
        let mut state = ShardState::sparse(Timestamp(1));
        state.put(b"k", Item::new(string(0), Timestamp(1), Some(9)));
        assert_eq!((state.bytes_of(b"k"), state.bytes()), (Some(80), 128));
    }

    #[test]
    fn the_weights_of_collections_are_fixed() {
        let set = |set: &mut Set, name: &[u8]| assert!(set.insert(name));
        assert_eq!(weights(set), [256, 304, 384]);
        let hash = |hash: &mut Hash, name: &[u8]| assert!(hash.update(name, name));
        assert_eq!(weights(hash), [280, 376, 536]);
        let expiring = |fields: &mut Hash, name: &[u8]| {
            hash(fields, name);
            fields.expire(name, 9);
        };
        assert_eq!(weights(expiring), [640, 784, 1_024]);
        let sorted =
            |set: &mut SortedSet, name: &[u8]| assert!(set.insert(name, Default::default()).is_none());
        assert_eq!(weights(sorted), [312, 360, 440]);
        let list = |list: &mut List, element: &[u8]| list.push(ListEnd::Back, Blob::from(element));
        assert_eq!(weights(list), [248, 296, 376]);
    }

    #[test]
    fn the_weights_of_streams_are_fixed() {
        let id = StreamId { ms: 1, number: 0 };
        let entry = |stream: &mut Stream, value: &[u8]| {
            stream.add(Entry::new(id, [(&b""[..], &value[8..])].into_iter()));
        };
        assert_eq!(weights(entry), [264, 312, 392]);
        let group =
            |stream: &mut Stream, name: &[u8]| stream.add_group(Group::new(Blob::from(name), id, None));
        assert_eq!(weights(group), [464, 560, 720]);
        let pending = |stream: &mut Stream, name: &[u8]| {
            group(stream, b"g");
            stream.edit_group(b"g", |group| {
                group.touch_consumer(name, 1, true);
                group.deliver(id, name, 1, 1);
            });
        };
        assert_eq!(weights(pending), [824, 920, 1_080]);
    }
}
