//! The commands that wait for as long as their clients ask: `blocking` commands, `wait_command`,
//! and `watching` change streams. `stop_waiting` ends them early.
//!
//! Each starts when all earlier requests of its connection have completed. It is then parked until
//! its reply, and its record has its progress (`life_cycle::Task`).

pub(crate) mod blocking;
pub(crate) mod stop_waiting;
pub(crate) mod wait_command;
pub(crate) mod watching;
