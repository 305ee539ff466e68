//! The integration tests of the checker. They are one program, which links faster than many.

mod brute;
mod cluster;
mod lines;
mod register;

mod agreement;
mod brute_force;
mod causal;
mod causal_store;
mod counterexample;
mod eventual;
mod many_unknown;
mod mixed;
mod report;
mod rules;
mod sequential;
mod sequential_order;
