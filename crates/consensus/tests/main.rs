//! All integration tests of this crate in one program, which builds much faster than one for each
//! file.

mod elections;
mod group;
mod holders;
mod promises;
mod removed_leader;
