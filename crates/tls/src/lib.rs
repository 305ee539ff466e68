//! TLS for the server, the clients and the load generator, on top of `rustls`.
//!
//! * `files`: reads certificates and keys. Its errors name the file and the cause.
//! * `client`: a client's trust and identity, and explanations of failed handshakes.
//! * `socket`: a non-blocking socket that behaves the same with and without TLS. `blocking`: the
//!   same for a blocking client.
//!
//! Servers configure themselves in `server::security`.

pub mod blocking;
mod client;
pub mod files;
mod pinned;
mod sections;
mod socket;

pub use client::{ClientTls, explain};
pub use socket::Socket;

use rustls::crypto::CryptoProvider;
use std::sync::Arc;

/// The cryptographic algorithms of all connections.
#[expect(deprecated, reason = "it has no post-quantum algorithms; the one that has takes long to build")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}
