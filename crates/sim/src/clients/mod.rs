//! The client layer. Every simulated client sends Redis commands through it to a node's real
//! frontend, and gets the bytes that the frontend writes.
//!
//! * `call`: a command or transaction with its options, and its lines on the wire.
//! * `sockets`: connections, and the calls that wait for their replies.
//! * `outcomes`: finds the core's outcome behind each reply, for the checkers. `listings` decodes
//!   those that a replica has encoded.
//! * `replies`: reads replies, whichever version of RESP has encoded them.
//! * `tasks`: runs `async` functions in virtual time.
//! * `client`: the library that such a function uses. Its `style` adds pools, pipelines, retries,
//!   levels and large values to any program.
//! * `raw`: the access of a function that manages its own connections, or inspects the world.
//!
//! Not here: what clients send and expect (`actors`, `workload`, `stories`).

pub mod call;
pub mod client;
mod listings;
mod outcomes;
pub(crate) mod raw;
pub mod replies;
pub mod sockets;
pub mod style;
pub mod tasks;

pub(crate) use outcomes::Position;
