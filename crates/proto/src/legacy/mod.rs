//! What only earlier releases have logged or sent.
//!
//! * [`forms`]: the earlier forms of operations.
//! * [`flushes`]: the form of FLUSHDB between this release and the previous one.

pub mod flushes;
pub mod forms;
