//! Code that only applies the entries of earlier protocols.
//!
//! `transaction_replies` is for protocol 16 and earlier. The other modules are for protocol 13 and
//! earlier. No node proposes such entries, but a log may still have them, and they keep their
//! effect. The simulator does not reach that code. `tests/released_entries.rs` and
//! `tests/rules/stored_transactions.rs` cover it.
//!
//! The other rules of those protocols are branches within their successors. They apply to a shard
//! before its first quota (`bookkeeping`, `dedup::request_ids`, `change_history`), and to tentative
//! writes without details (`arbitration::legacy`).

pub(crate) mod changes;
pub(crate) mod transaction_replies;
pub(crate) mod two_phase;
