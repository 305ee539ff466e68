//! The Rust client of Quartet, a distributed key-value store in which every request picks its
//! consistency level.
//!
//! ```no_run
//! use quartet_client::blocking::Client;
//! use quartet_client::{Options, SetOptions};
//!
//! # fn main() -> Result<(), quartet_client::Error> {
//! let client = Client::connect(&["127.0.0.1:7001"], Options::default())?;
//! client.set("greeting", "hello", &SetOptions::new())?;
//! assert_eq!(client.get("greeting")?.as_deref(), Some(&b"hello"[..]));
//! # Ok(())
//! # }
//! ```
//!
//! For a program the client
//!
//! * learns the nodes from one address, and sends a key's requests to the leader of its shard;
//! * avoids a node that does not answer, each time for twice as long;
//! * makes each operation at the level of its handle, in a [`Session`] that may go from process to
//!   process;
//! * numbers its writes, so that the cluster applies each of them once, and tries again until the
//!   deadline;
//! * ends every operation by its deadline, with an [`ErrorKind`] that names the next step.
//!
//! [`blocking::Client`] and `nonblocking::Client` are two drivers of one [`core`]. The core decides
//! where a request goes, when it is tried again, and what its end means. It has no socket and no
//! clock, so tests run its rules in virtual time, and the simulator can drive it too.
//!
//! Not here: levels of commands without a key, transactions, pipelining of one caller's requests.

pub mod answer;
pub mod blocking;
pub mod core;
mod error;
mod name;
#[cfg(feature = "async")]
pub mod nonblocking;
pub mod operations;
mod options;
mod session;
mod terms;

pub use answer::{Achieved, Answer, Ttl};
pub use bytes::Bytes;
pub use error::{Error, ErrorKind};
pub use options::{Options, SetOptions};
pub use proto::level::{BadLadder, Ladder, Level};
pub use proto::outcome::State;
pub use proto::reply::Reply;
pub use session::Session;
pub use terms::Terms;
