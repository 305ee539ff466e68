//! RESTORE of a large value as one operation, for transactions.
//!
//! Outside a transaction, RESTORE is several commands that require an absent key. Inside one, that
//! condition must not affect the other commands, and a script cannot carry a large value.

use super::{ExpireCondition, HashWrite, KeyWrite, SetExpiry, StringWrite, Write};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Gives a key a new value. The reply is OK, or nil if the key exists and is not to be replaced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Creation {
    /// The stored name of the key.
    pub key: Bytes,
    /// Whether it replaces an existing value.
    pub replaces: bool,
    /// The value.
    pub content: Content,
    /// The expiry of the key.
    pub expiry: SetExpiry,
}

/// A value of one of the types that can be large.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Content {
    /// A string.
    String(Bytes),
    /// The writes that add the fields of a hash, and their expiries.
    Hash(Vec<HashWrite>),
}

impl Creation {
    /// Combines the writes that restore a key. `None` unless they build a string or a hash.
    pub fn of(key: Bytes, writes: impl IntoIterator<Item = Write>) -> Option<Creation> {
        let mut creation =
            Creation { key, replaces: false, content: Content::Hash(Vec::new()), expiry: SetExpiry::Never };
        for write in writes {
            match (write, &mut creation.content) {
                (Write::Key(KeyWrite::Del { .. }), _) => creation.replaces = true,
                (Write::String(StringWrite::Set { value, .. }), content) => *content = Content::String(value),
                (Write::Hash(write), Content::Hash(writes)) => writes.push(write),
                (Write::Key(KeyWrite::ExpireAfter { after_ms, .. }), _) => {
                    creation.expiry = SetExpiry::AfterMs(after_ms.try_into().ok()?);
                }
                (Write::Key(KeyWrite::ExpireAt { at_ms, .. }), _) => {
                    creation.expiry = SetExpiry::AtMs(at_ms.try_into().ok()?);
                }
                _ => return None,
            }
        }
        Some(creation)
    }

    /// The writes that build the value of an absent key.
    pub fn writes(&self) -> Vec<Write> {
        let key = self.key.clone();
        let mut writes = match &self.content {
            Content::String(value) => {
                vec![Write::String(StringWrite::MSet { pairs: vec![(key.clone(), value.clone())] })]
            }
            Content::Hash(writes) => writes.iter().cloned().map(Write::Hash).collect(),
        };
        let condition = ExpireCondition::default();
        let signed = |ms: u64| i64::try_from(ms).unwrap_or(i64::MAX);
        writes.extend(match self.expiry {
            SetExpiry::Never | SetExpiry::Keep => None,
            SetExpiry::AfterMs(ms) => {
                Some(Write::Key(KeyWrite::ExpireAfter { key, after_ms: signed(ms), condition }))
            }
            SetExpiry::AtMs(ms) => Some(Write::Key(KeyWrite::ExpireAt { key, at_ms: signed(ms), condition })),
        });
        writes
    }

    pub(super) fn payload_bytes(&self) -> usize {
        self.key.len()
            + match &self.content {
                Content::String(value) => value.len(),
                Content::Hash(writes) => writes.iter().map(HashWrite::payload_bytes).sum(),
            }
    }
}
