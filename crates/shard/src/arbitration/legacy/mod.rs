//! The rules of arbitration in protocol 16 and earlier.
//!
//! Logs and journals may have their writes for ever, and a cluster follows protocol 16 until its
//! upgrade is complete. The writes keep their effect, so this code must not change. It shares the
//! histories with `parts`, because both kinds of writes can meet in one key.
//!
//! `differences` has the questions that today's code asks. The other modules resolve and record the
//! writes of protocol 15 and earlier.

mod conflict_rules;
mod differences;
mod expiry_rules;
mod flush;
mod history_limit;
mod rules;
mod strong;
mod traces;

pub(super) use differences::rules_of_copy;
pub(super) use traces::leave_traces;
