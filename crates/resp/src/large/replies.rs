//! Counts the large values that wait to be written to clients.
//!
//! Many clients often read the same value. Their replies share one copy of it, even if each came
//! from another node, and it counts once. A value counts although the state may share it too,
//! because a write can remove it from there at any time.
//!
//! Invariant: the values that [`LargeReplies::share`] has returned, and that still exist, have at
//! most `MAX_LARGE_REPLY_BYTES`.

use crate::limits::{MAX_LARGE_REPLY_BYTES, MAX_NODE_REPLY_BYTES};
use crate::lock::{Mutex, locked};
use bytes::Bytes;
use proto::limits::MAX_VALUE_BYTES;
use proto::values::reply::Reply;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Weak};

/// The bytes at each end by which a value is chosen for a full comparison.
const SAMPLE_BYTES: usize = 4 * 1024;

/// The account of one node. A clone refers to the same.
#[derive(Clone, Debug, Default)]
pub struct LargeReplies(Arc<Values>);

#[derive(Debug, Default)]
struct Values {
    all: Mutex<Vec<Weak<Value>>>,
    bytes: AtomicUsize,
}

struct Value {
    content: Bytes,
    account: LargeReplies,
}

impl Drop for Value {
    fn drop(&mut self) {
        self.account.0.bytes.fetch_sub(self.content.len(), Ordering::Relaxed);
    }
}

struct Owner(Arc<Value>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0.content
    }
}

fn ends_of(content: &[u8]) -> (usize, &[u8], &[u8]) {
    let sample_bytes = SAMPLE_BYTES.min(content.len());
    (content.len(), &content[..sample_bytes], &content[content.len() - sample_bytes..])
}

/// Whether [`LargeReplies::share_in`] would find a value in this reply.
pub(crate) fn has_large_value(reply: &Reply) -> bool {
    match reply {
        Reply::Bulk(value) => value.len() > MAX_VALUE_BYTES,
        Reply::Array(items) => items.iter().any(has_large_value),
        Reply::Map(pairs) => pairs.iter().any(|(_, value)| has_large_value(value)),
        _ => false,
    }
}

impl LargeReplies {
    /// Returns the same content, which counts until it is dropped. `None` if there is no room.
    pub fn share(&self, content: &Bytes) -> Option<Bytes> {
        let all: Vec<_> = locked(&self.0.all).iter().filter_map(Weak::upgrade).collect();
        let same = all.iter().find(|value| std::ptr::eq(&value.content[..], &content[..]));
        // Only one is compared in full, which bounds the time.
        let equal = || {
            let alike = all.iter().rfind(|value| ends_of(&value.content) == ends_of(content));
            alike.filter(|value| value.content == *content)
        };
        let value = same.or_else(equal).cloned().or_else(|| self.add(content))?;
        Some(Bytes::from_owner(Owner(value)))
    }

    fn add(&self, content: &Bytes) -> Option<Arc<Value>> {
        let mut all = locked(&self.0.all);
        if self.bytes() + content.len() > MAX_LARGE_REPLY_BYTES {
            return None;
        }
        self.0.bytes.fetch_add(content.len(), Ordering::Relaxed);
        let value = Arc::new(Value { content: content.clone(), account: self.clone() });
        all.retain(|value| value.strong_count() > 0);
        all.push(Arc::downgrade(&value));
        Some(value)
    }

    /// Shares the large values in a reply, and returns their length. `None` if there is no room.
    pub(crate) fn share_in(&self, reply: &mut Reply) -> Option<usize> {
        match reply {
            Reply::Bulk(value) if value.len() > MAX_VALUE_BYTES => {
                *value = self.share(value)?;
                Some(value.len())
            }
            Reply::Array(items) => items.iter_mut().map(|item| self.share_in(item)).sum(),
            Reply::Map(pairs) => pairs.iter_mut().map(|(_, value)| self.share_in(value)).sum(),
            _ => Some(0),
        }
    }

    /// The length of all different values.
    pub(crate) fn bytes(&self) -> usize {
        self.0.bytes.load(Ordering::Relaxed)
    }

    /// Whether there are so many that a client must lose its own if it does not read them.
    pub fn is_crowded(&self) -> bool {
        self.bytes() > MAX_NODE_REPLY_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::limits::MAX_LARGE_VALUE_BYTES;

    #[test]
    fn only_equal_values_share_memory_and_they_count_until_the_last_is_dropped() {
        const BYTES: usize = 4 * SAMPLE_BYTES;
        let replies = LargeReplies::default();
        let with_middle = |byte| {
            let mut content = vec![1; BYTES];
            content[BYTES / 2] = byte;
            replies.share(&content.into()).unwrap()
        };
        let [first, equal, other] = [1, 1, 2].map(with_middle);
        assert!(first.as_ptr() == equal.as_ptr() && other[BYTES / 2] == 2);
        drop(first);
        assert_eq!(replies.bytes(), 2 * BYTES);
        drop((equal, other));
        assert_eq!(replies.bytes(), 0);
    }

    #[test]
    fn at_the_limit_only_known_values_are_accepted() {
        let replies = LargeReplies::default();
        let zeros = Bytes::from(vec![0; MAX_LARGE_VALUE_BYTES]);
        let held: Vec<_> = (0..100).map_while(|start| replies.share(&zeros.slice(start..))).collect();
        assert_eq!(held.len(), MAX_LARGE_REPLY_BYTES / MAX_LARGE_VALUE_BYTES);
        assert!(held.len() >= 20 && replies.is_crowded() && replies.share(&zeros).is_some());
    }
}
