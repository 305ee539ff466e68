//! What only earlier releases have logged or sent.
//!
//! * [`forms`]: the earlier forms of operations.
//! * [`flushes`]: the form of FLUSHDB between this release and the previous one.
//! * [`two_phase`]: cross-shard transactions without a sequencer.
//! * `values`: how values and commands behave under earlier rules.

pub mod flushes;
pub mod forms;
pub mod two_phase;
mod values;
