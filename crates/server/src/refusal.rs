//! Why a node does not start, or does not go on: one sentence with the reason and the remedy.
//!
//! It is no enum, because no program decides anything by it: a person reads it on stderr, and the
//! exit code is the same for all.

use std::fmt;

/// One sentence for the operator who started the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    sentence: String,
    next: Next,
}

/// What becomes of the node after its process has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    Nothing,
    StartsAgain,
    StartsAgainEmptied,
    /// It is no longer a member. `was_member` is whether it still was one during this start.
    Removed {
        was_member: bool,
    },
}

impl Refusal {
    /// From a sentence without a full stop.
    pub fn new(sentence: impl Into<String>) -> Refusal {
        Refusal { sentence: sentence.into(), next: Next::Nothing }
    }

    /// The same, but the node goes on if it is started again at once.
    pub(crate) fn until_next_start(sentence: impl Into<String>) -> Refusal {
        Refusal { sentence: sentence.into(), next: Next::StartsAgain }
    }

    /// The same, but its data folder must be emptied first.
    pub(crate) fn until_emptied(sentence: impl Into<String>) -> Refusal {
        Refusal { sentence: sentence.into(), next: Next::StartsAgainEmptied }
    }

    /// The node is no longer a member of its cluster.
    pub(crate) fn removed(sentence: impl Into<String>, was_member: bool) -> Refusal {
        Refusal { sentence: sentence.into(), next: Next::Removed { was_member } }
    }

    /// If the node was removed: whether it still was a member during this start.
    pub(crate) fn removal(&self) -> Option<bool> {
        if let Next::Removed { was_member } = self.next { Some(was_member) } else { None }
    }

    /// Whether the data folder must be emptied before the next start.
    pub(crate) fn empties_folder(&self) -> bool {
        self.next == Next::StartsAgainEmptied
    }

    /// Whether to start the node again at once, as a new process.
    pub fn starts_again(&self) -> bool {
        matches!(self.next, Next::StartsAgain | Next::StartsAgainEmptied)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.sentence)
    }
}

impl std::error::Error for Refusal {}
