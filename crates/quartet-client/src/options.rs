//! Options for a client and for `SET`.

use bytes::Bytes;
use std::fmt;
use std::time::Duration;

pub(crate) const DEFAULT_DEADLINE: Duration = Duration::from_secs(5);

/// Client options. The default works for a cluster without a password.
#[derive(Clone)]
pub struct Options {
    /// The password, unless the [`Connector`](crate::Connector) or a URL has one.
    pub password: Option<String>,
    /// The time limit for one operation, including retries. The default is 5 s.
    ///
    /// The default does not count the time in which a value above 8 MiB is transferred, up to five
    /// minutes. Any other limit is fixed, and so is one that is set with `with_deadline`.
    pub deadline: Duration,
    /// The time limit for one attempt, after which the client tries another node. The default is 1
    /// s. A paused or partitioned node delays an operation by this much.
    ///
    /// The node gets 90% of this time as the request deadline. The steps of a
    /// [`Ladder`](crate::Ladder) therefore share this time, not `deadline`.
    ///
    /// An attempt that transfers a value above 8 MiB may take longer, while its node responds.
    pub attempt: Duration,
}

impl Default for Options {
    fn default() -> Options {
        Options { password: None, deadline: DEFAULT_DEADLINE, attempt: Duration::from_secs(1) }
    }
}

impl Options {
    /// When a command that the node holds has had no reply for this long, the client checks that
    /// the node still responds.
    pub(crate) fn silence_timeout(&self) -> Duration {
        self.attempt.saturating_mul(5) / 2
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

/// Options for `SET`. The default overwrites any existing value and sets no expiry.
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
    /// Returns options with no condition and no expiry.
    pub fn new() -> SetOptions {
        SetOptions::default()
    }

    /// Expires the key after `ttl`, rounded down to milliseconds (at least 1 ms).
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
