//! Shared by the tests: clusters, ports, recorded load, file systems, hosts, a small HTTP client.

pub(crate) mod disks;
pub(crate) mod frontends;
pub(crate) mod harness;
pub(crate) mod hosts;
pub(crate) mod lines;
pub(crate) mod manual;
pub(crate) mod mixed;
pub(crate) mod ports;
pub(crate) mod process;
pub(crate) mod socket;
pub(crate) mod split;
pub(crate) mod stored;
pub(crate) mod web;
pub(crate) mod workload;

use std::time::Duration;

/// The timeout for anything that a healthy cluster does promptly, allowing for a slow, busy
/// machine.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(90);
