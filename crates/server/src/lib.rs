//! The driver of a node in the real world: it feeds the deterministic core and carries out its
//! outputs.
//!
//! One thread (`driver`) runs the core with `mio`. It reads Redis connections (`frontends::resp`) and
//! peer links (`links`), steps the core, drains it, and writes. Two threads wait for the disk
//! (`disk_threads`, `disk`), one runs HTTP (`frontends::http`), one resolves names, and the
//! `watchdog` notices slow turns. `run` puts a node together. `founding` runs until the node has a
//! cluster. `preflight` and `left` keep a node from serving when it must not. `rebuild` empties a
//! damaged folder.
//! `admin` relays administrative commands between members, and `doctor` has the health checks.
//!
//! Invariants:
//!
//! * No operation of the loop blocks on a disk, a name or a peer.
//! * Everything from outside is bounded (`proto::limits`).
//! * The core gets its time from `clock` and its random seed from `random`.
//!
//! It decides nothing about data: the core decides which answer may leave, and when.

mod admin;
mod advertised;
pub mod backup;
mod body;
mod clock;
pub mod config;
mod cores;
mod descriptors;
mod disk;
mod disk_threads;
pub mod doctor;
mod driver;
mod faults;
mod founding;
mod frontends;
#[doc(hidden)]
pub mod fuzz_entry;
mod greeter;
mod left;
mod links;
mod lock;
mod memory;
mod preflight;
pub mod private;
mod random;
mod readiness;
pub mod rebuild;
mod refusal;
mod restore_target;
mod run;
mod settled;
mod signals;
mod trace;
mod unready;
mod waiting;
mod watchdog;

pub use lock::{Holder, holder};
pub use refusal::Refusal;
pub use run::run;
pub use settled::{Layout, stored_layout};
