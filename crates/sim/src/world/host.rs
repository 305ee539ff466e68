//! The operating system of a simulated process, as its frontends see it.

use super::frontend::locked;
use super::random::Random;
use proto::time::{Mono, Now};
use std::sync::Mutex;
use std::time::Duration;

/// The host of one process.
#[derive(Debug)]
pub(super) struct SimHost {
    now: Mutex<Now>,
    random: Mutex<Random>,
    /// The time that the present turn has taken.
    spent: Mutex<Duration>,
}

impl SimHost {
    pub(super) fn new(now: Now, random: Random) -> SimHost {
        SimHost { now: now.into(), random: random.into(), spent: Mutex::default() }
    }

    pub(super) fn set_clocks(&self, now: Now) {
        *locked(&self.now) = now;
    }

    /// Lets the present turn take this much longer.
    pub(super) fn spend(&self, span: Duration) {
        *locked(&self.spent) += span;
    }

    pub(super) fn take_spent(&self) -> Duration {
        std::mem::take(&mut locked(&self.spent))
    }
}

impl resp::Host for SimHost {
    fn mono(&self) -> Mono {
        locked(&self.now).mono
    }

    fn wall_us(&self) -> u64 {
        locked(&self.now).wall_ms * 1_000
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.fill_with(|| locked(&self.random).bits() as u8);
    }

    fn sleep(&self, span: Duration) {
        self.spend(span);
    }
}
