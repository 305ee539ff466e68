//! Causal and eventual requests at a replica.
//!
//! [`Tentative`] owns a worker's unresolved writes and hints, their journal, and the requests that
//! wait for their dependencies. [`StableReads`] owns the cut from which causal requests are served.
//! Each call borrows the rest of the worker through a context.
//!
//! Invariants:
//! * Nothing here is replicated state. A write reaches a shard only as a proposal to its leader,
//!   and `shard::arbitration` decides its outcome.
//! * A write is durable before a client or another node sees it.
//! * No causal reply comes from a state that lacks a dependency of its session.

pub mod limits;
mod stable;
mod tentative;

pub use stable::{StableContext, StableReads};
pub use tentative::{
    Draft, Groups, Renewals, Shard, Tentative, TentativeContext, Trial, Weak, WeakRequest,
    skip_released_numbers,
};
