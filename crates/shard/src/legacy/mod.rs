//! Code that only applies the entries of earlier protocols.
//!
//! No node of a new cluster proposes such entries, but a log may still have them, and they keep
//! their effect. `rules` takes a shard from one version of the rules to the next.
//! `transaction_replies` is for protocol 16 and earlier, and the other modules are for protocol 13
//! and earlier. `tests/released_entries.rs` and `tests/rules/stored_transactions.rs` cover them.
//!
//! Arbitration, request IDs, filters and the history of changes have their own modules of this
//! name, because those need their private state.

pub(crate) mod changes;
pub(crate) mod rules;
pub(crate) mod transaction_replies;
pub(crate) mod two_phase;
