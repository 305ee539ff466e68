//! Locks of the blocking client: it runs the commands of `crate::lock`.

use super::Client;
use crate::boot_clock;
use crate::error::Error;
use crate::lock::{Claim, LockOptions, Next};
use proto::request::level::Level;
use std::time::{Duration, Instant};

/// A lock that this client has taken. The client does nothing in the background: call
/// [`Lock::renew`] well before [`Lock::valid_until`]. A lock that is dropped expires.
#[derive(Debug)]
#[must_use = "the lock is held until it is released or expires"]
pub struct Lock {
    client: Client,
    claim: Claim,
}

impl Client {
    /// Takes a lock, and waits in a queue while another client holds it. Returns `None` if the
    /// wait of the options has passed.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). Once it waits, it outlasts an unavailable cluster.
    pub fn lock(&self, key: impl AsRef<[u8]>, options: &LockOptions) -> Result<Option<Lock>, Error> {
        let client = self.at(Level::Linearizable);
        let mut claim = Claim::new(key.as_ref(), options)?;
        loop {
            let (pause, command) = match claim.next()? {
                Next::Run(pause, command) => (pause, *command),
                Next::Done { is_held } => return Ok(is_held.then_some(Lock { client, claim })),
            };
            if !pause.is_zero() {
                std::thread::sleep(pause);
            }
            claim.handle(boot_clock::now(), client.run(command))?;
        }
    }
}

impl Lock {
    /// The fencing token. It is greater than that of every earlier holder.
    pub fn token(&self) -> u64 {
        self.claim.token
    }

    /// For how much longer the lock cannot have expired. The time in which this machine was
    /// suspended counts too.
    pub fn remaining(&self) -> Duration {
        self.claim.remaining()
    }

    /// The moment at which [`Lock::remaining`] ends. An `Instant` may stand still while the machine
    /// is suspended, so call this again instead of keeping its result.
    pub fn valid_until(&self) -> Instant {
        self.claim.valid_until()
    }

    /// Restarts the time to live. Returns `false` if the lock is lost.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). The lock still holds until [`Lock::valid_until`].
    pub fn renew(&mut self) -> Result<bool, Error> {
        let sent = boot_clock::now();
        let answer = self.client.run(self.claim.renew()?)?;
        self.claim.written(sent, answer)
    }

    /// Releases the lock. Returns `false` if it was already lost.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). The lock then expires.
    pub fn release(self) -> Result<bool, Error> {
        self.client.run(self.claim.release()?)?.truth()
    }
}
