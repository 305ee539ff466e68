//! The caller's choices, for a whole client and for one SET.

use bytes::Bytes;
use std::fmt;
use std::time::Duration;

/// Choices for a whole client. `Options::default()` fits a cluster without a password.
#[derive(Clone)]
pub struct Options {
    /// The cluster's password for clients, if it has one.
    pub password: Option<String>,
    /// How long one operation may take, all its tries together: 5 s unless set.
    pub deadline: Duration,
    /// How long the client waits for one node before it tries another: 1 s unless set. A node that
    /// is paused or cut off costs this much once.
    ///
    /// The node gets nine tenths of it as the deadline of the request. So the rungs of a
    /// [`Ladder`](crate::Ladder) share this time, and not that of `deadline`.
    pub attempt: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options { password: None, deadline: Duration::from_secs(5), attempt: Duration::from_secs(1) }
    }
}

/// The password is never shown.
impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options")
            .field("password", &self.password.as_ref().map(|_| "…"))
            .field("deadline", &self.deadline)
            .field("attempt", &self.attempt)
            .finish()
    }
}

/// Choices for one SET. The default overwrites the value that is there, and the new one never
/// expires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SetOptions {
    pub(crate) ttl: Option<Duration>,
    pub(crate) condition: Condition,
}

/// When a SET takes effect.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Condition {
    #[default]
    Always,
    Absent,
    Present,
    Equals(Bytes),
}

impl SetOptions {
    /// Overwrites the value that is there, without a time to live.
    pub fn new() -> SetOptions {
        SetOptions::default()
    }

    /// The key is deleted after `ttl`: whole milliseconds, at least one.
    pub fn ttl(mut self, ttl: Duration) -> SetOptions {
        self.ttl = Some(ttl);
        self
    }

    /// The SET takes effect only if the key is absent. This replaces an earlier condition.
    pub fn if_absent(mut self) -> SetOptions {
        self.condition = Condition::Absent;
        self
    }

    /// The SET takes effect only if the key is present. This replaces an earlier condition.
    pub fn if_present(mut self) -> SetOptions {
        self.condition = Condition::Present;
        self
    }

    /// The SET takes effect only if the key holds exactly `value`. This replaces an earlier
    /// condition.
    pub fn if_equals(mut self, value: impl Into<Bytes>) -> SetOptions {
        self.condition = Condition::Equals(value.into());
        self
    }
}
