//! Sessions, which keep a program's operations in order across nodes.
//!
//! Every reply carries a token, which the client sends with the next operation. A `sequential` read
//! at any node therefore sees the session's earlier writes. A token is text, so another process or
//! client can resume the session, as can the HTTP header `Session` and `SESSION RESUME`.
//!
//! An operation is ordered after the operations of its session that completed before it started.
//! Concurrent operations are not ordered among themselves, and afterwards the session depends on
//! all of them.
//!
//! The tokens of concurrent operations may not cover each other, and only a node can merge them.
//! The session keeps them all and sends them together. It drops a token when an operation that was
//! sent with it completes, or when a new token covers it. There are rarely more than two, and never
//! more than there were concurrent operations.
//!
//! Invariant: a session never loses a dependency, except in a [`SessionReset`]. Nodes verify that
//! tokens are authentic; the client does not.

use crate::error::Error;
use proto::limits::{MAX_JOINED_TOKENS, MAX_TOKEN_BYTES};
use proto::log::tentative::Dot;
use proto::request::session::{BETWEEN_TOKENS, Session as Claim};
use std::fmt;
use std::str::FromStr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The separator between tokens that are sent together.
const SEPARATOR: char = BETWEEN_TOKENS as char;

/// Tracks what a program has written and read, so that its reads never go back in time.
///
/// By default, a client and its clones share one session. `Client::in_session` selects another.
/// Clones of a `Session` refer to the same session.
///
/// [`Session::token`] serializes a session, and `parse` restores it, possibly in another process.
/// Reads in the restored session see the writes of the original:
///
/// ```no_run
/// use quartet_client::blocking::Client;
/// use quartet_client::{Level, Options, Session, SetOptions};
///
/// # fn main() -> Result<(), quartet_client::Error> {
/// let client = Client::connect(&["127.0.0.1:7001"], Options::default())?;
/// let session = Session::new();
/// client.in_session(&session).set("order:7", "paid", &SetOptions::new())?;
/// let token = session.token().expect("the session has a write");
///
/// let session: Session = token.parse()?;
/// let value = client.at(Level::Sequential).in_session(&session).get("order:7")?;
/// assert_eq!(value.as_deref(), Some(&b"paid"[..]));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug, Default)]
pub struct Session {
    kept: Arc<Mutex<TokenSet>>,
}

/// Why a client has given up dependencies of its own session, which would have failed its
/// operations. Its reads may then miss its earlier writes. A session of `in_session` is never
/// reset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SessionReset {
    /// The cluster was restored from a backup, or created again.
    Restore,
    /// The session depended on a tentative write that only an unreachable node has.
    StrandedWrite,
}

/// The tokens of a session, the newest last. None of them is known to cover another.
#[derive(Debug, Default)]
struct TokenSet {
    tokens: Vec<(Arc<str>, Claim)>,
    /// All tokens as they are sent, with dots between them.
    joined: Option<Arc<str>>,
    /// The tentative writes that the last reset gave up. Operations that were in flight still
    /// return tokens with them, which would undo the reset.
    given_up: Vec<Dot>,
}

/// The tentative writes that any of these tokens depends on.
fn dots_of(joined: &str) -> Vec<Dot> {
    let claims = joined.split(SEPARATOR).filter_map(|token| Claim::claimed(token.as_bytes()));
    claims.flat_map(|claim| claim.dots.iter().collect::<Vec<_>>()).collect()
}

fn depends_on_any(claim: &Claim, dots: &[Dot]) -> bool {
    claim.dots.iter().any(|dot| dots.contains(&dot))
}

impl TokenSet {
    /// Adds a token. Drops the tokens that the operation was sent with (`after`) and those that the
    /// new one covers.
    fn take(&mut self, token: &str, after: Option<&str>) {
        // A token that this version cannot parse covers nothing. It is replaced only by the reply
        // to an operation that was sent with it.
        let claim = Claim::claimed(token.as_bytes());
        if claim.as_ref().is_some_and(|claim| depends_on_any(claim, &self.given_up)) {
            if dots_of(after.unwrap_or_default()).iter().any(|dot| self.given_up.contains(dot)) {
                return;
            }
            // The operation has read such a write, so the session depends on it again.
            self.given_up.clear();
        }
        let was_sent =
            |kept: &str| after.is_some_and(|after| after.split(SEPARATOR).any(|sent| sent == kept));
        self.tokens.retain(|(kept, seen)| {
            &**kept != token
                && !was_sent(kept)
                && !claim.as_ref().is_some_and(|claim| !seen.is_empty() && claim.covers(seen))
        });
        let is_covered =
            claim.as_ref().is_some_and(|claim| self.tokens.iter().any(|(_, seen)| seen.covers(claim)));
        if !is_covered {
            self.tokens.push((token.into(), claim.unwrap_or_default()));
        }
        self.join();
    }

    fn join(&mut self) {
        let all: Vec<&str> = self.tokens.iter().map(|(token, _)| &**token).collect();
        self.joined = (!all.is_empty()).then(|| all.join(&SEPARATOR.to_string()).into());
    }
}

impl Session {
    /// Creates a session without dependencies.
    pub fn new() -> Session {
        Session::default()
    }

    /// Returns the session token, or `None` if the session has no dependencies yet.
    ///
    /// After concurrent operations, the result may be several tokens separated by dots. Nodes and
    /// clients accept it as one token.
    pub fn token(&self) -> Option<String> {
        self.newest().map(|token| token.to_string())
    }

    /// The tokens that the next operation is sent with.
    pub(crate) fn newest(&self) -> Option<Arc<str>> {
        self.locked().joined.clone()
    }

    /// Records the token from the reply to an operation that was sent with `after`. Replies can
    /// arrive in any order, so only tokens that are certainly covered are dropped.
    pub(crate) fn observe(&self, token: &str, after: Option<&str>) {
        self.locked().take(token, after);
    }

    /// Drops the `rejected` tokens, and those that have inherited their stranded writes. Returns
    /// `false` if another operation has already done that.
    pub(crate) fn give_up(&self, rejected: &str, cause: SessionReset) -> bool {
        let dots = match cause {
            SessionReset::StrandedWrite => dots_of(rejected),
            SessionReset::Restore => Vec::new(),
        };
        let mut kept = self.locked();
        let count = kept.tokens.len();
        kept.tokens.retain(|(token, claim)| {
            !rejected.split(SEPARATOR).any(|it| it == &**token) && !depends_on_any(claim, &dots)
        });
        let is_new = kept.tokens.len() < count;
        if is_new {
            kept.given_up = dots;
            kept.join();
        }
        is_new
    }

    /// Locks the tokens and ignores poisoning: no critical section leaves them inconsistent.
    fn locked(&self) -> MutexGuard<'_, TokenSet> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl FromStr for Session {
    type Err = Error;

    /// Resumes a session from its token.
    fn from_str(text: &str) -> Result<Session, Error> {
        let is_token = |token: &str| {
            let is_text =
                token.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-' || byte == b'_');
            is_text && !token.is_empty() && token.len() <= MAX_TOKEN_BYTES
        };
        if text.split(SEPARATOR).count() > MAX_JOINED_TOKENS || !text.split(SEPARATOR).all(is_token) {
            return Err(Error::invalid(
                "invalid session token; use one returned by a client, SESSION TOKEN or the Session header",
            ));
        }
        let session = Session::new();
        for token in text.split(SEPARATOR) {
            session.observe(token, None);
        }
        Ok(session)
    }
}

/// The token, or an empty string if the session has no dependencies.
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
    use proto::log::tentative::{Dot, Origin};
    use proto::request::session::TokenKey;

    fn sealed(hlc: u64, dots: &[(u64, u64)]) -> String {
        let dot = |&(node, number)| Dot { origin: Origin::first_of(NodeId(node)), number };
        let claim = Claim::new(Timestamp(hlc), dots.iter().map(dot).collect());
        TokenKey::new(ClusterId([1; 16]), [2; 32]).seal(&claim)
    }

    fn token(hlc: u64) -> String {
        sealed(hlc, &[])
    }

    #[test]
    fn late_replies_do_not_roll_the_session_back() {
        let session = Session::new();
        assert_eq!((session.token(), &*session.to_string()), (None, ""));
        session.clone().observe(&token(7), None);
        session.observe(&token(5), None);
        assert_eq!(session.token(), Some(token(7)));
        session.observe(&token(9), None);
        assert_eq!(session.token(), Some(token(9)));
    }

    #[test]
    fn concurrent_tokens_are_sent_together_until_merged() {
        let session = Session::new();
        let one = sealed(5, &[(1, 7)]);
        let two = sealed(5, &[(2, 3)]);
        session.observe(&one, None);
        session.observe(&two, None);
        let both = session.token().expect("the session has tokens");
        assert_eq!(both, format!("{one}.{two}"));
        assert_eq!(both.parse::<Session>().unwrap().token(), Some(both.clone()));
        let third = sealed(5, &[(3, 1)]);
        session.observe(&third, None);
        // The node has replaced a dot with a timestamp, so the claim of this token covers neither.
        let joined = sealed(6, &[(2, 3)]);
        session.observe(&joined, Some(&both));
        assert_eq!(session.token(), Some(format!("{third}.{joined}")));
        session.observe(&sealed(6, &[(2, 4), (3, 1)]), None);
        assert_eq!(session.token(), Some(sealed(6, &[(2, 4), (3, 1)])));
    }

    #[test]
    fn concurrent_operations_do_not_undo_a_reset() {
        let session = Session::new();
        let stranded_at = |hlc| sealed(hlc, &[(3, 7)]);
        let stranded = stranded_at(5);
        let renewed = stranded_at(6);
        session.observe(&stranded, None);
        session.observe(&renewed, Some(&stranded));
        assert!(session.give_up(&stranded, SessionReset::StrandedWrite));
        session.observe(&token(5), None);
        session.observe(&sealed(7, &[(1, 1), (3, 7)]), Some(&renewed));
        assert!(!session.give_up(&renewed, SessionReset::StrandedWrite));
        assert_eq!(session.token(), Some(token(5)));
        // An operation that has outlasted the write counts, and so does a new dependency on it.
        session.observe(&token(8), Some(&renewed));
        assert_eq!(session.token(), Some(token(8)));
        session.observe(&stranded_at(9), Some(&token(8)));
        session.observe(&stranded_at(10), Some(&stranded_at(9)));
        assert_eq!(session.token(), Some(stranded_at(10)));
    }

    #[test]
    fn malformed_tokens_are_rejected_locally() {
        for text in ["", "two words", "a..b", ".", "a\r\nb", &"A".repeat(MAX_TOKEN_BYTES + 1)] {
            assert!(text.parse::<Session>().is_err(), "{text:?}");
        }
        assert_eq!(token(3).parse::<Session>().unwrap().token(), Some(token(3)));
    }
}
