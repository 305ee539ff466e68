//! The two sides of every command of `quartet`: the operator's [`terminal`], and the cluster that
//! it must [`connect`] to. This crate has no command of its own, and no code of a node.
//!
//! Invariants:
//!
//! * Data goes to stdout and messages go to stderr. Text for people is escaped here.
//! * A command ends with an [`Exit`](terminal::exit::Exit) code, on which scripts rely.
//! * The cluster's password never comes from the command line, and no message contains it.

pub mod connect;
pub mod terminal;
