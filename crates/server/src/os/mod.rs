//! Thin wrappers around the operating system: clocks, limits, polling, randomness and signals.

pub(crate) mod cgroup;
pub(crate) mod clock;
pub(crate) mod clock_trust;
pub(crate) mod descriptors;
pub(crate) mod memory;
pub(crate) mod poller;
pub(crate) mod process;
pub(crate) mod random;
pub(crate) mod readiness;
pub(crate) mod signals;
