//! The commands and the timing of a lock, for both clients.
//!
//! A lock is a key with a unique value and an expiry. The version of the write that took it is the
//! fencing token. The holder counts the time to live from when it *sent* a write, on its monotonic
//! clock, and subtracts a margin for the differences between the nodes' clocks.

use crate::answer::Answer;
use crate::core::{Access, Command};
use crate::error::{Error, ErrorKind};
use crate::operations;
use crate::options::SetOptions;
use bytes::Bytes;
use proto::limits::{MAX_CLOCK_OFFSET_MS, MAX_WATCH_PREFIX_BYTES};
use proto::watch::WatchEvent;
use std::time::{Duration, Instant};

/// The range of a lock's time to live.
const TTLS: std::ops::RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(365 * 86_400);
/// The pause before a lock is tried again while the cluster is unavailable.
pub(crate) const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Options for a lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockOptions {
    ttl: Duration,
    wait: Option<Duration>,
    owner: Option<String>,
}

impl LockOptions {
    /// A lock that expires after `ttl` unless it is renewed: one second to one year. The client
    /// waits for it without a limit.
    pub fn new(ttl: Duration) -> LockOptions {
        LockOptions { ttl, wait: None, owner: None }
    }

    /// Limits the wait for another holder. With zero, the client tries once.
    pub fn wait(self, wait: Duration) -> LockOptions {
        LockOptions { wait: Some(wait), ..self }
    }

    /// Names the holder for those who read or watch the key. The value is the name, a colon and a
    /// random number.
    pub fn owner(self, owner: impl Into<String>) -> LockOptions {
        LockOptions { owner: Some(owner.into()), ..self }
    }
}

/// One client's claim on a lock.
#[derive(Debug)]
pub(crate) struct Claim {
    key: Bytes,
    value: Bytes,
    ttl: Duration,
    waits_until: Option<Instant>,
    pub(crate) token: u64,
    pub(crate) valid_until: Instant,
}

impl Claim {
    pub(crate) fn new(key: &[u8], options: &LockOptions) -> Result<Claim, Error> {
        if !(1..=MAX_WATCH_PREFIX_BYTES).contains(&key.len()) {
            return Err(Error::invalid(format!(
                "the key of a lock must have 1 to {MAX_WATCH_PREFIX_BYTES} bytes"
            )));
        }
        if !TTLS.contains(&options.ttl) {
            return Err(Error::invalid("the time to live of a lock must be from one second to one year"));
        }
        let owner = options.owner.as_ref().map(|owner| format!("{owner}:")).unwrap_or_default();
        let (value, now) = (format!("{owner}{:032x}", crate::name::random_name()?).into(), Instant::now());
        let waits_until = options.wait.and_then(|wait| now.checked_add(wait));
        Ok(Claim {
            key: Bytes::copy_from_slice(key),
            value,
            ttl: options.ttl,
            waits_until,
            token: 0,
            valid_until: now,
        })
    }

    /// How long the next read of the watch may block; `None` if the wait is over.
    pub(crate) fn next_wait(&self) -> Option<Duration> {
        let left =
            self.waits_until.map_or(Duration::MAX, |until| until.saturating_duration_since(Instant::now()));
        (!left.is_zero()).then(|| left.min(crate::watch::BLOCK))
    }

    pub(crate) fn acquire(&self) -> Result<Command, Error> {
        operations::set(&self.key, &self.value, &SetOptions::new().if_absent().ttl(self.ttl))
    }

    pub(crate) fn renew(&self) -> Result<Command, Error> {
        operations::set(
            &self.key,
            &self.value,
            &SetOptions::new().if_equals(self.value.clone()).ttl(self.ttl),
        )
    }

    pub(crate) fn release(&self) -> Result<Command, Error> {
        Command::new(vec!["DELIFEQ".into(), self.key.clone(), self.value.clone()], 1, Access::Numbered)
    }

    /// Handles the reply to `acquire` or `renew`. Returns whether the write took effect.
    pub(crate) fn written(&mut self, sent: Instant, answer: Answer) -> Result<bool, Error> {
        let version = answer.achieved.as_ref().map_or(0, |achieved| achieved.version.0);
        let is_held = answer.took_effect()?;
        let margin = Duration::from_millis(MAX_CLOCK_OFFSET_MS).min(self.ttl / 4) + self.ttl / 100;
        self.valid_until = if is_held { sent + (self.ttl - margin) } else { sent };
        self.token = match self.token {
            0 if is_held => version,
            token => token,
        };
        Ok(is_held)
    }

    /// Whether taking the lock has used up so much of its time that it must be renewed first.
    pub(crate) fn is_stale(&self) -> bool {
        self.valid_until < Instant::now() + self.ttl / 2
    }
}

/// Whether the lock may be free after this event of its key.
pub(crate) fn may_be_free(event: &WatchEvent) -> bool {
    match event {
        WatchEvent::Change(change) => change.item.is_none(),
        WatchEvent::Progress(_) => false,
        WatchEvent::Ready(_) | WatchEvent::Synced(_) | WatchEvent::Reset => true,
    }
}

/// Whether a client that waits for a lock continues after this error. If it has taken the lock
/// without knowing, it waits for the expiry like all others.
pub(crate) fn keeps_waiting(error: &Error) -> bool {
    error.is_temporary() || error.is_too_old() || error.kind == ErrorKind::Unknown
}
