//! The integration tests of the `metadata` crate. They are one program, which links faster than
//! many.

mod convergence;
mod fullness;
mod impact;
mod planner;
mod regions;
mod stored_forms;
