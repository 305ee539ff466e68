//! Causal and eventual requests at a replica.
//!
//! The crate owns a worker's unresolved writes ([`tentative`]), and the cut from which it serves
//! causal requests ([`stable`]). None of that is replicated state.

pub mod limits;
pub mod stable;
pub mod tentative;
