//! The commands and the timing of a lock, for both clients.
//!
//! A lock is a key with a unique value and an expiry. The version of the write that took it is the
//! fencing token. The holder counts the time to live from when it *sent* a write, on
//! `boot_clock`, and subtracts a margin for the differences between the nodes' clocks.
//!
//! Waiters queue at the key's leader, with BSETNX.

use crate::answer::Answer;
use crate::boot_clock;
use crate::core::{Access, Command};
use crate::error::{Error, ErrorKind};
use crate::operations;
use crate::options::SetOptions;
use bytes::Bytes;
use proto::limits::{MAX_CLOCK_OFFSET_MS, MAX_WATCH_PREFIX_BYTES};
use proto::values::reply::Reply;
use std::time::{Duration, Instant};

/// The range of a lock's time to live.
const TTLS: std::ops::RangeInclusive<Duration> = Duration::from_secs(1)..=Duration::from_secs(365 * 86_400);
/// The pause before a lock is tried again while the cluster is unavailable, or keeps no queue.
const RETRY_DELAY: Duration = Duration::from_millis(200);
/// A client that waits without a limit joins the queue again after this time.
const LONGEST_QUEUEING: Duration = Duration::from_secs(365 * 86_400);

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

/// The next step of a client that takes a lock.
pub(crate) enum Next {
    /// Run this command after the pause, and pass its result to `Claim::handle`.
    Run(Duration, Box<Command>),
    /// The client has the lock, or has waited in vain.
    Done { is_held: bool },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// A read, so that an unavailable cluster is an error at first.
    Contacting,
    Queueing,
    /// The cluster or the user lacks BSETNX.
    Polling,
    /// The wait is over. The lock may be free although the queue has not reached this client.
    LastAttempt,
    /// The client may have the lock, or does not know for how long. A renewal tells both.
    Confirming,
    Done {
        is_held: bool,
    },
}

/// One client's claim on a lock.
#[derive(Debug)]
pub(crate) struct Claim {
    key: Bytes,
    value: Bytes,
    options: LockOptions,
    waits_until: Option<Instant>,
    /// When it joined the queue, so that it keeps its position if its node fails.
    queued_at: Option<Instant>,
    phase: Phase,
    pause: Duration,
    pub(crate) token: u64,
    /// By `boot_clock`, like the times at which commands were `sent`.
    expires_at: Duration,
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
        let now = Instant::now();
        Ok(Claim {
            key: Bytes::copy_from_slice(key),
            value: Bytes::new(),
            options: options.clone(),
            waits_until: options.wait.and_then(|wait| now.checked_add(wait)),
            queued_at: None,
            phase: Phase::Contacting,
            pause: Duration::ZERO,
            token: 0,
            expires_at: Duration::ZERO,
        })
    }

    fn wait_left(&self) -> Duration {
        self.waits_until.map_or(LONGEST_QUEUEING, |until| until.saturating_duration_since(Instant::now()))
    }

    pub(crate) fn next(&mut self) -> Result<Next, Error> {
        let pause = std::mem::take(&mut self.pause).min(self.wait_left());
        let left = self.wait_left().saturating_sub(pause).min(LONGEST_QUEUEING);
        if left.as_millis() == 0 && matches!(self.phase, Phase::Contacting | Phase::Queueing | Phase::Polling)
        {
            self.phase = Phase::LastAttempt;
        }
        let command = match self.phase {
            Phase::Done { is_held } => return Ok(Next::Done { is_held }),
            Phase::Contacting => operations::exists(&self.key)?,
            Phase::Confirming => self.renew()?,
            Phase::Queueing => {
                let ttl_ms = self.options.ttl.as_millis();
                let timeout_s = left.as_secs_f64();
                let mut words = vec!["BSETNX".into(), self.key.clone(), self.new_value()?];
                words.extend([ttl_ms.to_string().into(), format!("{timeout_s:.3}").into()]);
                let sent = Instant::now() + pause;
                let waited = sent - *self.queued_at.get_or_insert(sent);
                words.extend(["WAITED".into(), waited.as_millis().to_string().into()]);
                Command::new(words, 1, Access::Bare)?.queued(left)
            }
            Phase::Polling | Phase::LastAttempt => {
                let value = self.new_value()?;
                operations::set(&self.key, &value, &SetOptions::new().if_absent().ttl(self.options.ttl))?
            }
        };
        Ok(Next::Run(pause, Box::new(command)))
    }

    /// Each attempt has its own value, so that one which is applied late is never renewed.
    fn new_value(&mut self) -> Result<Bytes, Error> {
        let owner = self.options.owner.as_ref().map(|owner| format!("{owner}:")).unwrap_or_default();
        self.value = format!("{owner}{:032x}", crate::name::random_name()?).into();
        self.token = 0;
        Ok(self.value.clone())
    }

    /// Handles the result of the command from `next`.
    pub(crate) fn handle(&mut self, sent: Duration, result: Result<Answer, Error>) -> Result<(), Error> {
        let may_retry = !self.wait_left().is_zero();
        self.phase = match (self.phase, result) {
            (Phase::Contacting, Err(error)) if error.is_temporary() => return Err(error),
            (Phase::Contacting, _) => Phase::Queueing,
            (phase, Ok(answer)) => {
                let is_written = self.written(sent, answer)?;
                match phase {
                    _ if is_written && self.is_stale() => Phase::Confirming,
                    _ if is_written => Phase::Done { is_held: true },
                    Phase::LastAttempt => Phase::Done { is_held: false },
                    Phase::Confirming => Phase::Queueing,
                    _ => self.after_pause(phase),
                }
            }
            (Phase::Queueing, Err(error)) if error.kind == ErrorKind::Invalid => Phase::Polling,
            (Phase::Queueing, Err(error)) if error.kind == ErrorKind::Unknown => Phase::Confirming,
            (_, Err(error)) if error.kind == ErrorKind::Unknown && may_retry => {
                self.after_pause(Phase::Confirming)
            }
            (phase, Err(error)) if error.is_temporary() && may_retry => self.after_pause(phase),
            (_, Err(error)) => return Err(error),
        };
        Ok(())
    }

    fn after_pause(&mut self, phase: Phase) -> Phase {
        self.pause = RETRY_DELAY;
        phase
    }

    pub(crate) fn renew(&self) -> Result<Command, Error> {
        let options = SetOptions::new().if_equals(self.value.clone()).ttl(self.options.ttl);
        operations::set(&self.key, &self.value, &options)
    }

    pub(crate) fn release(&self) -> Result<Command, Error> {
        Command::new(vec!["DELIFEQ".into(), self.key.clone(), self.value.clone()], 1, Access::Numbered)
    }

    /// Handles the reply to a write of the key. Returns whether the write took effect.
    pub(crate) fn written(&mut self, sent: Duration, answer: Answer) -> Result<bool, Error> {
        let version = answer.achieved.as_ref().map_or(0, |achieved| achieved.version.0);
        let ttl = self.options.ttl;
        let is_held = answer.reply != Reply::NilArray && answer.took_effect()?;
        let margin = Duration::from_millis(MAX_CLOCK_OFFSET_MS).min(ttl / 4) + ttl / 100;
        self.expires_at = if is_held { sent + (ttl - margin) } else { sent };
        self.queued_at.take_if(|_| is_held);
        self.token = match self.token {
            0 if is_held => version,
            token => token,
        };
        Ok(is_held)
    }

    /// Whether taking the lock has used up so much of its time that it must be renewed first.
    fn is_stale(&self) -> bool {
        self.remaining() < self.options.ttl / 2
    }

    pub(crate) fn remaining(&self) -> Duration {
        self.expires_at.saturating_sub(boot_clock::now())
    }

    /// A pause between the readings of the two clocks makes it earlier, never later.
    pub(crate) fn valid_until(&self) -> Instant {
        let now = Instant::now();
        let boot_time = boot_clock::now();
        match self.expires_at.checked_sub(boot_time) {
            Some(remaining) => now + remaining,
            None => now.checked_sub(boot_time - self.expires_at).unwrap_or(now),
        }
    }
}
