//! Operation settings: levels, staleness bound, deadline and session.
//!
//! They are stored in the handle, so operations need no extra argument:
//! `client.at(Level::Sequential).get("k")`.

use crate::answer::Answer;
use crate::error::Error;
use crate::session::Session;
use proto::level::Ladder;
use proto::session::BadToken;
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
    pub session: Session,
    /// Whether the client created the session, rather than the caller.
    pub has_own_session: bool,
}

impl Settings {
    pub(crate) fn new(deadline: Duration) -> Settings {
        Settings {
            ladder: Ladder::default(),
            max_staleness: None,
            acks: None,
            deadline,
            session: Session::new(),
            has_own_session: true,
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

    /// Updates the session with the token that an operation returned. `after` holds the tokens that
    /// the operation was sent with.
    pub(crate) fn ended(&self, result: &Result<Answer, Error>, token: Option<&str>, after: Option<&str>) {
        if let Some(token) = token {
            self.session.observe(token, after);
        }
        // The cluster was bootstrapped again during the client's lifetime. The session is internal,
        // so clearing it breaks no guarantee that a caller asked for.
        if let Err(error) = result
            && self.has_own_session
            && error.message.contains(&BadToken::Foreign.to_string())
        {
            self.session.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn errors_advance_the_session_and_a_foreign_token_clears_it() {
        let settings = Settings::new(Duration::from_secs(1));
        let refused = Err(Error::new(ErrorKind::Refused, "WRONGTYPE"));
        settings.ended(&refused, Some("abc"), None);
        assert_eq!(settings.terms().after.as_deref(), Some("abc"));
        settings.ended(&Err(Error::invalid(format!("ERR {}", BadToken::Foreign))), None, Some("abc"));
        assert_eq!(settings.terms().after, None);
    }
}
