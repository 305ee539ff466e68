//! Sessions: what a program has written and seen, so that its operations keep their order at every
//! node.
//!
//! Every answer brings a token. The client keeps it and sends it with the next operation. So a read
//! at `sequential` sees what the session wrote before, at whatever node. A token is text: another
//! process, another client, the HTTP header `Session` or `SESSION RESUME` can go on from it.
//!
//! An operation stands after those of its session whose answers had come when it began. Operations
//! of one session may be under way at once. They are not ordered among themselves, and afterwards
//! the session has seen what all of them have.
//!
//! Neither of two such tokens need cover the other, and only a node can join them. So the session
//! keeps both and sends them together. It drops them when an answer comes to an operation that was
//! sent with them, or one whose token covers them. There are seldom more than two, and never more
//! than there were operations under way.
//!
//! Invariant: a session never forgets what it has seen. Not here: whether a token is genuine; the
//! nodes check that.

use crate::error::Error;
use proto::limits::{MAX_JOINED_TOKENS, MAX_TOKEN_BYTES};
use proto::session::{BETWEEN_TOKENS, Session as Claim};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Stands between tokens that are sent together.
const BETWEEN: char = BETWEEN_TOKENS as char;

/// All that a program has written and seen, so that its reads never go back in time.
///
/// A client and its clones are one session by themselves. `Client::in_session` chooses another one.
/// Clones of a `Session` are the same session.
///
/// [`Session::token`] writes the session down, and `parse` reads it again, in another process if
/// you like. A read there sees what was written here:
///
/// ```no_run
/// use quartet_client::blocking::Client;
/// use quartet_client::{Level, Options, Session, SetOptions};
///
/// # fn main() -> Result<(), quartet_client::Error> {
/// let client = Client::connect(&["127.0.0.1:7001"], Options::default())?;
/// let session = Session::new();
/// client.in_session(&session).set("order:7", "paid", &SetOptions::new())?;
/// let token = session.token().expect("it has written");
///
/// let session: Session = token.parse()?;
/// let value = client.at(Level::Sequential).in_session(&session).get("order:7")?;
/// assert_eq!(value.as_deref(), Some(&b"paid"[..]));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Session {
    kept: Arc<Mutex<Kept>>,
}

/// The tokens of a session, the newest last. None of them is known to cover another.
#[derive(Debug, Default)]
struct Kept {
    tokens: Vec<(Arc<str>, Claim)>,
    /// All tokens as they are sent, with dots between them.
    joined: Option<Arc<str>>,
}

impl Kept {
    /// Keeps a token. Drops those that the operation was sent with (`after`), and those that the
    /// new one covers.
    fn take(&mut self, token: &str, after: Option<&str>) {
        // A token that this version cannot read covers nothing. Only an answer that came after it
        // replaces it.
        let claim = Claim::claimed(token.as_bytes());
        let went_out = |kept: &str| after.is_some_and(|after| after.split(BETWEEN).any(|sent| sent == kept));
        self.tokens.retain(|(kept, seen)| {
            &**kept != token
                && !went_out(kept)
                && !claim.as_ref().is_some_and(|claim| !seen.is_empty() && claim.covers(seen))
        });
        let is_covered =
            claim.as_ref().is_some_and(|claim| self.tokens.iter().any(|(_, seen)| seen.covers(claim)));
        if !is_covered {
            self.tokens.push((token.into(), claim.unwrap_or_default()));
        }
        let all: Vec<&str> = self.tokens.iter().map(|(token, _)| &**token).collect();
        self.joined = Some(all.join(&BETWEEN.to_string()).into());
    }
}

impl Session {
    /// A session that depends on nothing.
    pub fn new() -> Session {
        Session::default()
    }

    /// The session as text, or `None` while it depends on nothing.
    ///
    /// After operations that were under way at once it may be several tokens with dots between
    /// them. Every node and client takes them as one token.
    pub fn token(&self) -> Option<String> {
        self.newest().map(|token| token.to_string())
    }

    /// The tokens that the next operation is sent with.
    pub(crate) fn newest(&self) -> Option<Arc<str>> {
        self.locked().joined.clone()
    }

    /// Keeps the token of an answer to an operation that was sent with `after`. Answers may come in
    /// any order: the session drops only what this token, or another, has certainly seen.
    pub(crate) fn saw(&self, token: &str, after: Option<&str>) {
        self.locked().take(token, after);
    }

    /// Begins anew, because the cluster that the session had seen is no more.
    pub(crate) fn forget(&self) {
        *self.locked() = Kept::default();
    }

    /// No code stops halfway under this lock, so the tokens are whole even after a panic elsewhere.
    fn locked(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FromStr for Session {
    type Err = Error;

    /// A session that goes on from the one that this token stands for.
    fn from_str(text: &str) -> Result<Session, Error> {
        let is_token = |token: &str| {
            let is_text =
                token.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_');
            is_text && !token.is_empty() && token.len() <= MAX_TOKEN_BYTES
        };
        if text.split(BETWEEN).count() > MAX_JOINED_TOKENS || !text.split(BETWEEN).all(is_token) {
            return Err(Error::invalid(
                "this is no session token; pass one as a client, SESSION TOKEN or the Session header gave it",
            ));
        }
        let session = Session::new();
        text.split(BETWEEN).for_each(|token| session.saw(token, None));
        Ok(session)
    }
}

/// The token, or an empty text while the session depends on nothing.
impl fmt::Display for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.newest().as_deref().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::hlc::Timestamp;
    use proto::ids::{ClusterId, NodeId};
    use proto::session::TokenKey;
    use proto::tentative::{Dot, Origin};

    fn sealed(hlc: u64, dots: &[(u64, u64)]) -> String {
        let dot = |&(node, number)| Dot { origin: Origin::first_of(NodeId(node)), number };
        let claim = Claim { hlc: Timestamp(hlc), dots: dots.iter().map(dot).collect() };
        TokenKey::new(ClusterId([1; 16]), [2; 32]).seal(&claim)
    }

    fn token(hlc: u64) -> String {
        sealed(hlc, &[])
    }

    #[test]
    fn answers_that_come_late_do_not_take_the_session_back() {
        let session = Session::new();
        assert_eq!((session.token(), &*session.to_string()), (None, ""));
        session.clone().saw(&token(7), None);
        session.saw(&token(5), None);
        assert_eq!(session.token(), Some(token(7)));
        session.saw(&token(9), None);
        assert_eq!(session.token(), Some(token(9)));
    }

    #[test]
    fn tokens_of_which_neither_covers_the_other_go_out_together_until_one_answer_has_both() {
        let session = Session::new();
        let (one, two) = (sealed(5, &[(1, 7)]), sealed(5, &[(2, 3)]));
        session.saw(&one, None);
        session.saw(&two, None);
        let both = session.token().expect("it has seen something");
        assert_eq!(both, format!("{one}.{two}"));
        assert_eq!(both.parse::<Session>().unwrap().token(), Some(both.clone()));
        let third = sealed(5, &[(3, 1)]);
        session.saw(&third, None);
        // The node that answered has replaced a dot by a time, so this token covers neither by its
        // claim.
        let joined = sealed(6, &[(2, 3)]);
        session.saw(&joined, Some(&both));
        assert_eq!(session.token(), Some(format!("{third}.{joined}")));
        session.saw(&sealed(6, &[(2, 4), (3, 1)]), None);
        assert_eq!(session.token(), Some(sealed(6, &[(2, 4), (3, 1)])));
    }

    #[test]
    fn what_is_no_token_is_refused_before_it_is_sent() {
        for text in ["", "two words", "a..b", ".", "a\r\nb", &"A".repeat(MAX_TOKEN_BYTES + 1)] {
            assert!(text.parse::<Session>().is_err(), "{text:?}");
        }
        assert_eq!(token(3).parse::<Session>().unwrap().token(), Some(token(3)));
    }
}
