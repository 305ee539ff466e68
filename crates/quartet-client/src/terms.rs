//! Operation settings: levels, staleness bound, deadline and session.
//!
//! They are stored in the handle, so operations need no extra argument:
//! `client.at(Level::Sequential).get("k")`.

use crate::core::Call;
use crate::options::DEFAULT_DEADLINE;
use crate::session::{Session, SessionReset};
use proto::request::level::Ladder;
use proto::time::Mono;
use std::fmt;
use std::panic::{AssertUnwindSafe, RefUnwindSafe};
use std::sync::Arc;
use std::time::Duration;

/// The settings of one operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// The levels that the node tries, in order.
    pub ladder: Ladder,
    /// The staleness bound for reads. With `None`, only the level limits staleness.
    pub max_staleness: Option<Duration>,
    /// The number of nodes on which a tentative write must be durable before it is acknowledged.
    /// `None` means one.
    pub acks: Option<u8>,
    /// The session token, or several separated by dots. `None` if the session has no dependencies.
    pub after: Option<Arc<str>>,
}

/// The settings that the operations of one handle share.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub ladder: Ladder,
    pub max_staleness: Option<Duration>,
    pub acks: Option<u8>,
    pub deadline: Duration,
    /// Whether the program has chosen the deadline, so that it does not allow for large values.
    pub has_fixed_deadline: bool,
    pub session: Session,
    /// Whether the client created the session, rather than the caller.
    pub has_own_session: bool,
    pub on_reset: Option<ResetListener>,
}

impl Settings {
    pub(crate) fn new(deadline: Duration) -> Settings {
        Settings {
            ladder: Ladder::default(),
            max_staleness: None,
            acks: None,
            deadline,
            has_fixed_deadline: deadline != DEFAULT_DEADLINE,
            session: Session::new(),
            has_own_session: true,
            on_reset: None,
        }
    }

    /// Returns the terms for an operation that starts now.
    pub(crate) fn terms(&self) -> Terms {
        Terms {
            ladder: self.ladder,
            max_staleness: self.max_staleness,
            acks: self.acks,
            after: self.session.newest(),
        }
    }

    /// Applies the settings that are not among the terms to a new call.
    pub(crate) fn prepare(&self, call: &mut Call, now: Mono) {
        if self.has_own_session {
            call.allow_session_reset();
        }
        call.allow_for_size(now, self.has_fixed_deadline);
    }

    /// Updates the session after a call that began with the tokens `after`.
    pub(crate) fn ended(&self, call: &Call, after: Option<&str>) {
        let mut after = after;
        if let Some((reset, replacement)) = call.session_reset() {
            let is_new = self.session.give_up(after.unwrap_or_default(), reset);
            if let Some(token) = replacement {
                self.session.observe(token, None);
            }
            after = replacement;
            if is_new && let Some(listener) = &self.on_reset {
                listener.0(reset);
            }
        }
        if let Some(token) = call.token() {
            self.session.observe(token, after);
        }
    }
}

/// The function that is told of each reset of a client's own session.
#[derive(Clone)]
pub(crate) struct ResetListener(Arc<dyn Fn(SessionReset) + Send + Sync + RefUnwindSafe>);

impl ResetListener {
    /// Clients stay unwind-safe, whatever the function captures.
    pub(crate) fn new(listener: impl Fn(SessionReset) + Send + Sync + 'static) -> ResetListener {
        let listener = AssertUnwindSafe(listener);
        ResetListener(Arc::new(move |reset| (*listener)(reset)))
    }
}

impl fmt::Debug for ResetListener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ResetListener")
    }
}
