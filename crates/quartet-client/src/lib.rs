//! The Rust client for Quartet, a distributed key-value store with a consistency level per request.
//!
//! ```no_run
//! use quartet_client::blocking::Client;
//! use quartet_client::{Level, Options, SetOptions};
//!
//! # fn main() -> Result<(), quartet_client::Error> {
//! let client = Client::connect(&["127.0.0.1:7001"], Options::default())?;
//! client.set("greeting", "hello", &SetOptions::new())?;
//! assert_eq!(client.get("greeting")?.as_deref(), Some(&b"hello"[..]));
//!
//! // The same client at a weaker level: any replica can serve these reads.
//! let anywhere = client.at(Level::Sequential);
//! assert_eq!(anywhere.get("greeting")?.as_deref(), Some(&b"hello"[..]));
//! # Ok(())
//! # }
//! ```
//!
//! # Main types
//!
//! * [`blocking::Client`] uses the standard library. `nonblocking::Client` uses tokio (feature
//!   `async`, enabled by default). Both have the same operations.
//! * [`Level`] and [`Ladder`] set the consistency of an operation. The default is linearizable.
//! * [`Session`] makes reads see the session's earlier writes, at any node and across processes.
//! * [`Options`] sets the password, the deadline and the timeout per attempt.
//! * [`Connector`] sets the user and TLS.
//! * [`ErrorKind`] indicates how to handle a failed operation.
//! * [`Achieved`] holds the version of a value and the level that an operation achieved.
//! * [`WatchOptions`] starts a watch of changes, and [`LockOptions`] takes a lock.
//!
//! # Routing and retries
//!
//! * The client discovers the cluster from one address and sends each request to the leader of its
//!   shard.
//! * It retries at other nodes until the deadline. Writes carry a request ID, so the cluster
//!   applies each at most once.
//! * It backs off exponentially from nodes that fail.
//! * A string or the value of a hash field may have 64 MiB. The default deadline allows for the
//!   time that such a value takes; see [`Options::deadline`].
//!
//! Both clients are drivers of [`core`], which implements these rules without sockets or clocks.
//! Tests and the simulator run it in virtual time.
//!
//! The client does not support `WATCH`, or levels for commands without a key. Its only pipeline
//! is [`blocking::Client::read_page`].

pub mod answer;
pub mod blocking;
mod boot_clock;
mod connector;
pub mod core;
mod error;
mod lock;
mod name;
#[cfg(feature = "async")]
pub mod nonblocking;
pub mod operations;
mod options;
mod session;
mod terms;
mod timing;
mod watch;

pub use answer::{Achieved, Answer, Ttl};
pub use bytes::Bytes;
pub use connector::Connector;
pub use error::{Error, ErrorKind};
pub use lock::LockOptions;
pub use options::{Options, SetOptions};
pub use proto::request::level::{BadLadder, Ladder, Level};
pub use proto::request::outcome::State;
pub use proto::values::reply::Reply;
pub use proto::values::stream_id::StreamId;
pub use proto::watch::{Change, ItemSummary, WatchEvent};
pub use session::{Session, SessionReset};
pub use terms::Terms;
pub use tls::ClientTls;
pub use tls::files::FileError;
pub use watch::WatchOptions;
