//! The former name of [`quartet_client`], kept for programs that depend on it.
//!
//! Both crates export the same types. New programs should depend on `quartet-client`.

pub use quartet_client::*;
