//! Where the time of a request went: its execution, and what it waited for.
//!
//! The worker that executes a command measures it with the driver's [`ExecutionClock`]. The result
//! travels in the reply's certificate to the client's node.
//!
//! Invariant: these times are only reported. They are never stored, and decide nothing.

use std::iter::Sum;
use std::ops::{Add, AddAssign};
use std::time::Duration;

/// How a command was executed. All zeros if that is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Execution {
    /// The microseconds for which it occupied a worker. The count saturates after 71 minutes.
    pub us: u32,
    /// Whether it first had to wait there for a locked key.
    pub met_lock: bool,
}

impl Execution {
    /// The time for which it occupied a worker.
    #[inline]
    pub fn duration(self) -> Duration {
        Duration::from_micros(self.us.into())
    }
}

impl Add for Execution {
    type Output = Execution;

    #[inline]
    fn add(self, other: Execution) -> Execution {
        Execution { us: self.us.saturating_add(other.us), met_lock: self.met_lock || other.met_lock }
    }
}

impl AddAssign for Execution {
    #[inline]
    fn add_assign(&mut self, other: Execution) {
        *self = *self + other;
    }
}

impl Sum for Execution {
    fn sum<I: Iterator<Item = Execution>>(parts: I) -> Execution {
        parts.fold(Execution::default(), Add::add)
    }
}

/// A clock that advances during a step of the core. The default stands still, as in the simulator.
#[derive(Clone, Copy, Debug, Default)]
pub struct ExecutionClock(Option<fn() -> u64>);

impl ExecutionClock {
    /// A clock that reads monotonic microseconds from this function.
    pub fn new(read_us: fn() -> u64) -> ExecutionClock {
        ExecutionClock(Some(read_us))
    }

    /// Starts to time an execution.
    #[inline]
    pub fn start(self) -> ExecutionTimer {
        ExecutionTimer { clock: self, began_us: self.read_us() }
    }

    /// This clock, or one that stands still if the result is not needed.
    #[inline]
    pub fn only_if(self, is_needed: bool) -> ExecutionClock {
        if is_needed { self } else { ExecutionClock(None) }
    }

    #[inline]
    fn read_us(self) -> u64 {
        self.0.map_or(0, |read_us| read_us())
    }
}

/// An execution that has begun.
#[derive(Clone, Copy, Debug)]
pub struct ExecutionTimer {
    clock: ExecutionClock,
    began_us: u64,
}

impl ExecutionTimer {
    /// The execution up to now.
    #[inline]
    pub fn stop(self) -> Execution {
        let us = self.clock.read_us().saturating_sub(self.began_us);
        Execution { us: u32::try_from(us).unwrap_or(u32::MAX), met_lock: false }
    }
}

/// What a request has waited for during most of the time in which it was not executing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum WaitCause {
    /// A worker that was busy with other requests.
    #[default]
    Worker,
    /// The earlier requests of its connection.
    Connection,
    /// The writes on which its session depends.
    Session,
    /// A key that a cross-shard transaction had locked.
    Lock,
    /// Its shard's leader and quorum.
    Quorum,
    /// The one replica that served it: the link to it, or its disk.
    Replica,
}

impl WaitCause {
    /// All causes, in the order of their values.
    pub const ALL: [WaitCause; 6] = [
        WaitCause::Worker,
        WaitCause::Connection,
        WaitCause::Session,
        WaitCause::Lock,
        WaitCause::Quorum,
        WaitCause::Replica,
    ];

    /// The name in replies and metrics.
    pub fn name(self) -> &'static str {
        match self {
            WaitCause::Worker => "worker",
            WaitCause::Connection => "connection",
            WaitCause::Session => "session",
            WaitCause::Lock => "lock",
            WaitCause::Quorum => "quorum",
            WaitCause::Replica => "replica",
        }
    }
}
