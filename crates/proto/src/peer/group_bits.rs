//! A set of groups in a message, with one bit for each.

use crate::ids::GroupId;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// A set of groups that is cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct GroupBits(Bytes);

impl GroupBits {
    /// The set whose groups are the bits of these words, the lowest first.
    pub fn from_words(words: &[u64]) -> GroupBits {
        let mut bytes: Vec<u8> = words.iter().flat_map(|word| word.to_le_bytes()).collect();
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1));
        GroupBits(bytes.into())
    }

    /// One of those words.
    pub fn word(&self, at: usize) -> u64 {
        let bytes = self.0.chunks(8).nth(at).unwrap_or_default();
        bytes.iter().rev().fold(0, |word, byte| word << 8 | u64::from(*byte))
    }

    /// Its size in a message.
    pub fn len_bytes(&self) -> usize {
        self.0.len()
    }

    /// Whether it has this group.
    pub fn contains(&self, group: GroupId) -> bool {
        self.0.get(group.0 as usize / 8).is_some_and(|byte| byte >> (group.0 % 8) & 1 == 1)
    }
}

impl FromIterator<GroupId> for GroupBits {
    fn from_iter<I: IntoIterator<Item = GroupId>>(groups: I) -> GroupBits {
        let mut bytes = Vec::new();
        for group in groups {
            let at = group.0 as usize / 8;
            bytes.resize(bytes.len().max(at + 1), 0);
            bytes[at] |= 1 << (group.0 % 8);
        }
        GroupBits(bytes.into())
    }
}
