//! What an item tells arbitration about its past: when its value was created, and three flags.
//!
//! The flags describe the item's current version, so every write clears them. Items of a shard that
//! does not record births have none of this.

use proto::hlc::Timestamp;

/// The bits that hold a time in milliseconds, as in a timestamp.
const BORN_BITS: u64 = (1 << 48) - 1;
const OPEN: u64 = 1 << 61;
const COMPACTED: u64 = 1 << 62;
const QUIET: u64 = 1 << 63;

/// The past of an item.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Past(u64);

impl Past {
    /// Nothing is known.
    pub const NONE: Past = Past(0);

    /// The past of a value that was created at this time, in milliseconds since the Unix epoch.
    pub fn born_at(ms: u64) -> Past {
        Past(ms.min(BORN_BITS))
    }

    /// All of it as one number, for memory only.
    pub(super) fn to_bits(self) -> u64 {
        self.0
    }

    pub(super) fn from_bits(bits: u64) -> Past {
        Past(bits)
    }

    /// When the value was created; 0 if that is not known.
    pub fn born_ms(self) -> u64 {
        self.0 & BORN_BITS
    }

    /// Whether the value was created without a write of its expiry, and has had none since. Only
    /// tentative writes keep this flag from one version to the next.
    pub fn is_open(self) -> bool {
        self.0 & OPEN != 0
    }

    /// Whether the key's history was replaced by hashes. Its version then does not count as a
    /// strong write.
    pub fn is_compacted(self) -> bool {
        self.0 & COMPACTED != 0
    }

    /// Whether the item is a stream whose version comes from a change that `WATCH` ignores
    /// (`ItemRef::modified_at`).
    pub fn is_quiet(self) -> bool {
        self.0 & QUIET != 0
    }

    /// A copy with this value of [`Past::is_quiet`].
    pub(super) fn with_quiet(self, is_quiet: bool) -> Past {
        Past(self.0 & !QUIET | if is_quiet { QUIET } else { 0 })
    }

    /// A copy with this value of [`Past::is_open`].
    pub fn with_open(self, is_open: bool) -> Past {
        Past(self.0 & !OPEN | if is_open { OPEN } else { 0 })
    }

    /// A copy with this value of [`Past::is_compacted`].
    pub fn with_compacted(self, is_compacted: bool) -> Past {
        Past(self.0 & !COMPACTED | if is_compacted { COMPACTED } else { 0 })
    }
}

/// Which past the writes of a shard give to values.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Births {
    next: Option<Past>,
}

impl Births {
    #[inline]
    pub(super) fn set_next(&mut self, past: Option<Past>) {
        self.next = past;
    }

    /// The past of a value that is created at this time.
    #[inline]
    pub(super) fn at(self, at: Timestamp) -> Past {
        self.next.unwrap_or(Past::born_at(at.wall_ms()))
    }

    /// The past of a value's next version.
    #[inline]
    pub(super) fn after_write(self, past: Past) -> Past {
        self.next.filter(|next| next.born_ms() == past.born_ms()).unwrap_or(Past(past.born_ms()))
    }
}
