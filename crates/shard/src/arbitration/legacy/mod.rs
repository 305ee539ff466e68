//! The rules of protocol 15 and earlier.
//!
//! Logs and journals may have their writes for ever, and a cluster makes them until its upgrade is
//! complete. They keep their effect, so this code must not change. It shares the histories with
//! `parts`, because both kinds of writes can meet in one key.

mod conflict_rules;
mod expiry_rules;
mod rules;
mod strong;
mod traces;

pub(super) use traces::leave_traces;
