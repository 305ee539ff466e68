//! Locks of the blocking client: it runs the commands of `crate::lock`, and waits with a watch.

use super::Client;
use crate::error::Error;
use crate::lock::{Claim, LockOptions, RETRY_DELAY, keeps_waiting, may_be_free};
use crate::watch::WatchOptions;
use proto::level::Level;
use std::time::Instant;

/// A lock that this client has taken. The client does nothing in the background: call
/// [`Lock::renew`] well before [`Lock::valid_until`]. A lock that is dropped expires.
#[derive(Debug)]
#[must_use = "the lock is held until it is released or expires"]
pub struct Lock {
    client: Client,
    claim: Claim,
}

impl Client {
    /// Takes a lock, and waits with a watch while another client holds it. Returns `None` if the
    /// wait of the options has passed.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). Once it waits, it outlasts an unavailable cluster.
    pub fn lock(&self, key: impl AsRef<[u8]>, options: &LockOptions) -> Result<Option<Lock>, Error> {
        let key = key.as_ref();
        let mut lock = Lock { client: self.at(Level::Linearizable), claim: Claim::new(key, options)? };
        let mut is_held = lock.acquire()?;
        while !is_held && lock.claim.next_wait().is_some() {
            match lock.acquire_when_free(key) {
                Err(error) if keeps_waiting(&error) && lock.claim.next_wait().is_some() => {
                    std::thread::sleep(RETRY_DELAY)
                }
                result => is_held = result?,
            }
        }
        Ok(is_held.then_some(lock))
    }
}

impl Lock {
    /// The fencing token. It is greater than that of every earlier holder.
    pub fn token(&self) -> u64 {
        self.claim.token
    }

    /// The moment until which the lock cannot have expired.
    pub fn valid_until(&self) -> Instant {
        self.claim.valid_until
    }

    /// Restarts the time to live. Returns `false` if the lock is lost.
    ///
    /// # Errors
    /// Any [`ErrorKind`](crate::ErrorKind). The lock still holds until [`Lock::valid_until`].
    pub fn renew(&mut self) -> Result<bool, Error> {
        let sent = Instant::now();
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

    fn acquire(&mut self) -> Result<bool, Error> {
        let sent = Instant::now();
        let answer = self.client.run(self.claim.acquire()?)?;
        self.claim.token = 0;
        Ok(self.claim.written(sent, answer)? && (!self.claim.is_stale() || self.renew()?))
    }

    fn acquire_when_free(&mut self, key: &[u8]) -> Result<bool, Error> {
        let mut watch = self.client.watch(WatchOptions::key(key))?;
        while let Some(block) = self.claim.next_wait() {
            if may_be_free(&watch.next_within(block)?) && self.acquire()? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
