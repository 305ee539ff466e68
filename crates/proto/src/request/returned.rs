//! A leader or the sequencer may *return* a request instead of executing it, and its coordinator
//! queues it again (`docs/internals/transactions.md`, *Returned requests*).
//!
//! The return is logged in place of the request, under its number in the write channel. So once the
//! coordinator has it, no duplicate of the request can apply.

use serde::{Deserialize, Serialize};

/// The overlapping requests of one connection in one write channel. After one is returned, all
/// later ones are too, so that they keep their order. Connections whose SETs are merged share one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Series(pub u32);

impl Series {
    /// That of a request which must not be returned.
    pub const NONE: Series = Series(0);

    /// The series that begins with this number of its channel. Two series with the same low bits
    /// could only cause a needless return.
    #[inline]
    pub fn beginning_at(number: u64) -> Series {
        Series((number as u32).max(1))
    }
}

/// Why a request was returned.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ReturnReason {
    /// An earlier request of its series was returned.
    #[default]
    Follows,
    /// Its script has accessed a key of another shard.
    NeedsSequencer,
    /// A slow batch has locked one of its keys.
    Locked,
    /// It needs a shard that the sequencer cannot use.
    Unavailable,
    /// It has waited too long in a queue.
    Busy,
}

impl ReturnReason {
    /// All reasons in their order, with their labels in the metrics.
    pub const ALL: [(ReturnReason, &str); 5] = [
        (ReturnReason::Follows, "follows"),
        (ReturnReason::NeedsSequencer, "needs_sequencer"),
        (ReturnReason::Locked, "locked"),
        (ReturnReason::Unavailable, "unavailable"),
        (ReturnReason::Busy, "busy"),
    ];
}

/// The record of a returned request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Return {
    /// The reason.
    pub reason: ReturnReason,
    /// The series that it closes.
    pub series: Series,
}
