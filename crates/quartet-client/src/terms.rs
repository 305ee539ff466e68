//! The terms of a client's operations: levels, staleness, deadline, session.
//!
//! They belong to a handle and not to each call, so no operation needs another argument:
//! `client.at(Level::Sequential).get("k")`.

use crate::answer::Answer;
use crate::error::Error;
use crate::session::Session;
use proto::level::Ladder;
use proto::session::BadToken;
use std::sync::Arc;
use std::time::Duration;

/// The terms of one operation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terms {
    /// The levels that the node tries, one after the other.
    pub ladder: Ladder,
    /// How old the state that answers a read may be. `None`: as old as the level allows.
    pub max_staleness: Option<Duration>,
    /// On how many nodes a tentative write must be durable before it is answered. `None`: on one.
    pub acks: Option<u8>,
    /// The token of the operation's session, or several with dots between them. `None` while the
    /// session depends on nothing.
    pub after: Option<Arc<str>>,
}

/// The terms that all operations of one handle have in common.
#[derive(Clone, Debug)]
pub(crate) struct Habits {
    pub ladder: Ladder,
    pub max_staleness: Option<Duration>,
    pub acks: Option<u8>,
    pub deadline: Duration,
    pub session: Session,
    /// The client made the session itself; no caller handed it in.
    pub has_own_session: bool,
}

impl Habits {
    pub(crate) fn new(deadline: Duration) -> Habits {
        Habits {
            ladder: Ladder::default(),
            max_staleness: None,
            acks: None,
            deadline,
            session: Session::new(),
            has_own_session: true,
        }
    }

    /// The terms of an operation that begins now.
    pub(crate) fn terms(&self) -> Terms {
        Terms {
            ladder: self.ladder,
            max_staleness: self.max_staleness,
            acks: self.acks,
            after: self.session.newest(),
        }
    }

    /// Passes the token that an operation has brought to the session. `after` are the tokens that
    /// the operation was sent with.
    pub(crate) fn ended(&self, result: &Result<Answer, Error>, token: Option<&str>, after: Option<&str>) {
        if let Some(token) = token {
            self.session.saw(token, after);
        }
        // The cluster was founded anew while the client lived on. No caller handed this session in,
        // so no caller loses anything.
        if let Err(error) = result
            && self.has_own_session
            && error.message.contains(&BadToken::Foreign.to_string())
        {
            self.session.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ErrorKind;

    #[test]
    fn a_session_has_seen_what_a_refusal_showed_until_its_cluster_is_no_more() {
        let habits = Habits::new(Duration::from_secs(1));
        let refused = Err(Error::new(ErrorKind::Refused, "WRONGTYPE"));
        habits.ended(&refused, Some("abc"), None);
        assert_eq!(habits.terms().after.as_deref(), Some("abc"));
        habits.ended(&Err(Error::invalid(format!("ERR {}", BadToken::Foreign))), None, Some("abc"));
        assert_eq!(habits.terms().after, None);
    }
}
