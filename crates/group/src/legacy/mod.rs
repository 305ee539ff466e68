//! Code that only finishes what earlier releases have left in a log or a snapshot.

pub(crate) mod two_phase;
