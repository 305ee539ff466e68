//! Counts the large values that wait to be written to clients.
//!
//! Many clients often read the same value. Their replies share one copy of it, even if each came
//! from another node, and it counts once. A value counts although the state may share it too,
//! because a write can remove it from there at any time.

use crate::lock::{Mutex, locked};
use bytes::Bytes;
use proto::limits::MAX_SMALL_BYTES;
use proto::values::reply::Reply;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// The bytes at each end by which a value is chosen for a full comparison.
const SAMPLE_BYTES: usize = 16;

/// A length, with an address or with both ends of the content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    Place(usize, usize),
    Ends(usize, [[u8; SAMPLE_BYTES]; 2]),
}

fn keys_of(content: &[u8]) -> [Key; 2] {
    let ends = [content.first_chunk(), content.last_chunk()].map(|end| end.copied().unwrap_or_default());
    [Key::Place(content.len(), content.as_ptr().addr()), Key::Ends(content.len(), ends)]
}

/// The values of one node. Of those with the same ends, it finds only the newest by its content,
/// which bounds the time.
#[derive(Debug, Default)]
pub(super) struct SharedValues {
    all: Mutex<BTreeMap<Key, Weak<Value>>>,
    bytes: AtomicUsize,
}

struct Value {
    content: Bytes,
    values: Arc<SharedValues>,
}

impl Drop for Value {
    fn drop(&mut self) {
        self.values.bytes.fetch_sub(self.content.len(), Ordering::Relaxed);
        let mut all = locked(&self.values.all);
        for key in keys_of(&self.content) {
            if all.get(&key).is_some_and(|value| value.strong_count() == 0) {
                all.remove(&key);
            }
        }
    }
}

struct Owner(Arc<Value>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0.content
    }
}

/// Whether [`SharedValues::share_in`] would find a value in this reply.
pub(crate) fn has_large_value(reply: &Reply) -> bool {
    match reply {
        Reply::Bulk(value) => value.len() >= MAX_SMALL_BYTES,
        Reply::Array(items) => items.iter().any(has_large_value),
        Reply::Map(pairs) => pairs.iter().any(|(_, value)| has_large_value(value)),
        _ => false,
    }
}

impl SharedValues {
    /// Returns the same content, which counts until it is dropped.
    fn share(self: &Arc<Self>, content: &Bytes) -> Bytes {
        let keys = keys_of(content);
        // The lock is not held while a value is compared or dropped.
        let [same, alike] = {
            let all = locked(&self.all);
            keys.map(|key| all.get(&key).and_then(Weak::upgrade))
        };
        let value = same.or_else(|| alike.filter(|value| value.content == *content)).unwrap_or_else(|| {
            self.bytes.fetch_add(content.len(), Ordering::Relaxed);
            let value = Arc::new(Value { content: content.clone(), values: self.clone() });
            locked(&self.all).extend(keys.map(|key| (key, Arc::downgrade(&value))));
            value
        });
        Bytes::from_owner(Owner(value))
    }

    /// Shares the large values in a reply, and returns their length.
    pub(super) fn share_in(self: &Arc<Self>, reply: &mut Reply) -> usize {
        match reply {
            Reply::Bulk(value) if value.len() >= MAX_SMALL_BYTES => {
                *value = self.share(value);
                value.len()
            }
            Reply::Array(items) => items.iter_mut().map(|item| self.share_in(item)).sum(),
            Reply::Map(pairs) => pairs.iter_mut().map(|(_, value)| self.share_in(value)).sum(),
            _ => 0,
        }
    }

    /// The length of all different values.
    pub(super) fn bytes(&self) -> usize {
        self.bytes.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_equal_values_share_memory_and_they_count_until_the_last_is_dropped() {
        const BYTES: usize = MAX_SMALL_BYTES;
        let values = Arc::new(SharedValues::default());
        let with_middle = |byte| {
            let mut content = vec![1; BYTES];
            content[BYTES / 2] = byte;
            values.share(&content.into())
        };
        let [first, equal, other] = [1, 1, 2].map(with_middle);
        assert!(first.as_ptr() == equal.as_ptr() && other[BYTES / 2] == 2);
        let again = values.share(&first);
        drop(first);
        assert_eq!(values.bytes(), 2 * BYTES);
        drop((equal, other, again));
        assert!(values.bytes() == 0 && locked(&values.all).is_empty());
    }
}
