//! Sessions and their tokens. They carry program order from one request, connection, node or
//! frontend to the next (`docs/internals/reads.md`, *Sessions*).
//!
//! A session is a time and a set of dots. No committed write that it depends on is later than the
//! time. The dots identify the tentative writes that it depends on and that may be unresolved.
//!
//! A token is a session encoded as text. It names the cluster and is authenticated, because a node
//! advances its clock to the session's time, so clients must not be able to forge one. It is
//! base64url, without padding, of these bytes:
//!
//! ```text
//! | 1 version = 1 | 8 first half of the cluster's id | 8 timestamp | 1 number of dots | 13 each dot | 16 first half of HMAC-SHA-256 of all before |
//! | 3 node | 1 core | 3 incarnation | 6 number |   (a dot)
//! ```
//!
//! That is 34 bytes, or 46 characters. With twelve dots it is 254 characters, the most that fit in
//! [`MAX_TOKEN_BYTES`]. In a healthy cluster, dots are resolved within milliseconds.
//!
//! Released clients decode these bytes. So only the label in the HMAC tells whether the session has
//! made a causal request. A token with the original label counts as causal.
//!
//! Invariant: joining two sessions loses no dependency of either.

use crate::hlc::Timestamp;
use crate::ids::{ClusterId, NodeId};
use crate::limits::{MAX_JOINED_TOKENS, MAX_SESSION_DOTS, MAX_TOKEN_BYTES};
use crate::log::tentative::{Dot, Dots, Origin};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hmac::{Hmac, KeyInit, Mac};
use serde::{Deserialize, Serialize};
use sha2::Sha256;

const VERSION: u8 = 1;
const CLUSTER_BYTES: usize = 8;
const HEAD_BYTES: usize = 1 + CLUSTER_BYTES + 8 + 1;
const PROOF_BYTES: usize = 16;

const DOT_BYTES: usize = 13;
/// The key has other uses, so the MAC includes one of these labels. Neither begins with the other.
const CAUSAL_LABEL: &[u8] = b"quartet session token";
const STRONG_ONLY_LABEL: &[u8] = b"quartet strong-only session token";
/// Separates several tokens in one request. No token contains it.
pub const BETWEEN_TOKENS: u8 = b'.';
/// The placeholder token for a session without dependencies. Clients cannot create tokens, and a
/// request without one would use its connection's session. No real token is this short.
pub const NEW_SESSION: &str = "new";

/// Everything that a session has written and seen.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The session's time: no committed write that it depends on is later than this.
    pub hlc: Timestamp,
    /// The tentative writes that it depends on and that may not be resolved yet.
    pub dots: Dots,
    /// Whether it has made a causal request. If not, its requests wait for its dots only for a
    /// limited time. Only its coordinator needs this, so messages omit it.
    #[serde(skip)]
    pub is_causal: bool,
}

/// The key that signs and verifies tokens. It is the same on every node of a cluster.
#[derive(Clone, Copy)]
pub struct TokenKey {
    cluster: ClusterId,
    key: [u8; 32],
}

/// Why a token was rejected. `Display` gives a message without an error code.
///
/// Released clients match the whole message of `Foreign`, and the prefixes "this is no session
/// token" and "this session token" of the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BadToken {
    /// The text is not a token.
    Malformed,
    /// Another cluster issued the token.
    Foreign,
    /// A newer version issued it, in a format that this one cannot read.
    Newer,
    /// Its signature is invalid.
    Forged,
}

impl BadToken {
    /// All variants. The HTTP frontend uses them to recognize a rejected token from the message
    /// alone.
    pub const ALL: [BadToken; 4] =
        [BadToken::Malformed, BadToken::Foreign, BadToken::Newer, BadToken::Forged];
}

impl Session {
    /// A session without dots.
    pub fn at(hlc: Timestamp) -> Session {
        Session::new(hlc, Dots::NONE)
    }

    /// A session with these dependencies that has made no causal request.
    pub fn new(hlc: Timestamp, dots: Dots) -> Session {
        Session { hlc, dots, is_causal: false }
    }

    /// Records a commit timestamp that the session has seen.
    pub fn see(&mut self, seen: Timestamp) {
        self.hlc = self.hlc.max(seen);
    }

    /// Joins another session: the later time, and for each origin the larger number.
    pub fn join(&mut self, other: &Session) {
        self.see(other.hlc);
        self.dots.join(&other.dots);
        self.is_causal |= other.is_causal;
    }

    /// Decodes a token without verifying its signature. This is for clients, which got the token
    /// from a node and only compare sessions. `None` if this version cannot read it.
    pub fn claimed(token: &[u8]) -> Option<Session> {
        let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
        let (head, _) = bytes.split_last_chunk::<PROOF_BYTES>()?;
        read_head(head)
    }

    /// Whether this session has certainly seen all that `other` has. Dots of `other` may have
    /// become a time here, so the result may be false where it could be true.
    pub fn covers(&self, other: &Session) -> bool {
        self.hlc >= other.hlc && other.dots.iter().all(|dot| self.dots.of(dot.origin) >= dot.number)
    }

    /// Whether it has more dots than a token has room for.
    pub fn is_too_wide(&self) -> bool {
        self.dots.len() > MAX_SESSION_DOTS
    }

    /// Whether it depends on nothing.
    pub fn is_empty(&self) -> bool {
        self.hlc == Timestamp::ZERO && self.dots.is_empty()
    }
}

impl TokenKey {
    /// The key of a cluster.
    pub fn new(cluster: ClusterId, key: [u8; 32]) -> TokenKey {
        TokenKey { cluster, key }
    }

    /// Encodes and signs a session.
    ///
    /// # Panics
    /// If the session has more than [`MAX_SESSION_DOTS`] dots, which the coordinator must prevent.
    pub fn seal(&self, session: &Session) -> String {
        assert!(session.dots.len() <= MAX_SESSION_DOTS, "the session has too many dots");
        let mut bytes = Vec::with_capacity(HEAD_BYTES + session.dots.len() * DOT_BYTES + PROOF_BYTES);
        bytes.push(VERSION);
        bytes.extend_from_slice(&self.cluster.0[..CLUSTER_BYTES]);
        bytes.extend_from_slice(&session.hlc.0.to_be_bytes());
        bytes.push(session.dots.len() as u8);
        for dot in session.dots.iter() {
            let Origin { node, core, incarnation } = dot.origin;
            bytes.extend_from_slice(&node.0.to_be_bytes()[5..]);
            bytes.push(core as u8);
            bytes.extend_from_slice(&incarnation.to_be_bytes()[1..]);
            bytes.extend_from_slice(&dot.number.to_be_bytes()[2..]);
        }
        let proof = self.mac(session.is_causal, &bytes).finalize().into_bytes();
        bytes.extend_from_slice(&proof[..PROOF_BYTES]);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Reads the tokens of a request: one, or several with `.` between them. A client names several
    /// if its operations were in flight at once, because it cannot join their tokens itself.
    /// [`NEW_SESSION`] adds nothing. The session may have more than [`MAX_SESSION_DOTS`] dots; the
    /// request then waits until some are resolved.
    pub fn open_all(&self, tokens: &[u8]) -> Result<Session, BadToken> {
        let mut joined = Session::default();
        for (at, token) in tokens.split(|&byte| byte == BETWEEN_TOKENS).enumerate() {
            if at == MAX_JOINED_TOKENS {
                return Err(BadToken::Malformed);
            }
            if token != NEW_SESSION.as_bytes() {
                joined.join(&self.open(token)?);
            }
        }
        Ok(joined)
    }

    /// Verifies and decodes one token.
    pub fn open(&self, token: &[u8]) -> Result<Session, BadToken> {
        if token.len() > MAX_TOKEN_BYTES {
            return Err(BadToken::Malformed);
        }
        let bytes = URL_SAFE_NO_PAD.decode(token).map_err(|_| BadToken::Malformed)?;
        let Some((head, proof)) = bytes.split_last_chunk::<PROOF_BYTES>() else {
            return Err(BadToken::Malformed);
        };
        if head.len() < HEAD_BYTES {
            return Err(BadToken::Malformed);
        }
        if head[1..=CLUSTER_BYTES] != self.cluster.0[..CLUSTER_BYTES] {
            return Err(BadToken::Foreign);
        }
        let is_signed = |is_causal: &bool| self.mac(*is_causal, head).verify_truncated_left(proof).is_ok();
        let is_causal = [false, true].into_iter().find(is_signed).ok_or(BadToken::Forged)?;
        Ok(Session { is_causal, ..read_head(head).ok_or(BadToken::Newer)? })
    }

    fn mac(&self, is_causal: bool, bytes: &[u8]) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.key).expect("HMAC accepts keys of any length");
        mac.update(if is_causal { CAUSAL_LABEL } else { STRONG_ONLY_LABEL });
        mac.update(bytes);
        mac
    }
}

/// Decodes the bytes before the signature; `None` if this version cannot read their format.
fn read_head(head: &[u8]) -> Option<Session> {
    let (fixed, dots) = head.split_at_checked(HEAD_BYTES)?;
    let (dots, rest) = dots.as_chunks::<DOT_BYTES>();
    let count = usize::from(fixed[HEAD_BYTES - 1]);
    if fixed[0] != VERSION || dots.len() != count || !rest.is_empty() || count > MAX_SESSION_DOTS {
        return None;
    }
    let number = |bytes: &[u8]| bytes.iter().fold(0, |number, &byte| number << 8 | u64::from(byte));
    let dots = dots.iter().map(|dot| Dot {
        origin: Origin {
            node: NodeId(number(&dot[..3])),
            core: u16::from(dot[3]),
            incarnation: number(&dot[4..7]) as u32,
        },
        number: number(&dot[7..]),
    });
    Some(Session::new(Timestamp(number(&fixed[1 + CLUSTER_BYTES..HEAD_BYTES - 1])), dots.collect()))
}

impl std::fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TokenKey").field("cluster", &self.cluster).finish_non_exhaustive()
    }
}

/// The error for a stranded session, up to the token. Clients match on it.
const STRANDED: &str = "this session depends on tentative writes that only an unreachable node has; nothing was applied: retry when it returns, or give them up with the session token ";

/// The error for a session that cannot continue unless it becomes the session of this token.
pub fn stranded_message(token: &str) -> String {
    format!("{STRANDED}{token}")
}

/// The token in such an error.
pub fn token_without_stranded_writes(message: &str) -> Option<&str> {
    message.split_once(STRANDED).map(|(_, token)| token)
}

impl std::fmt::Display for BadToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            BadToken::Malformed => {
                "this is no session token; use one issued by this cluster (SESSION TOKEN or the Session header)"
            }
            BadToken::Foreign => "this session token is of another cluster; start a new session here",
            BadToken::Newer => "this session token was issued by a newer version; send it to an upgraded node",
            BadToken::Forged => "this session token has an invalid signature; use an unmodified token from this cluster",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(cluster: u8, key: u8) -> TokenKey {
        TokenKey::new(ClusterId([cluster; 16]), [key; 32])
    }

    #[test]
    fn a_token_is_read_as_it_was_written() {
        let session = Session::at(Timestamp(0x0123_4567_89ab_cdef));
        let token = key(1, 2).seal(&session);
        assert_eq!(token.len(), 46);
        assert!(token.len() <= MAX_TOKEN_BYTES);
        assert_eq!(key(1, 2).open(token.as_bytes()), Ok(session.clone()));
        assert_eq!(Session::claimed(token.as_bytes()), Some(session));
        assert_eq!(Session::claimed(b"AAAA"), None);
    }

    #[test]
    fn only_the_signature_tells_whether_a_session_is_causal() {
        let strong = Session::at(Timestamp(7));
        let causal = Session { is_causal: true, ..strong.clone() };
        let tokens = [&strong, &causal].map(|session| key(1, 2).seal(session));
        assert_eq!(key(1, 2).open(tokens[1].as_bytes()), Ok(causal.clone()));
        assert_eq!(Session::claimed(tokens[1].as_bytes()), Some(strong.clone()));
        assert_eq!(key(1, 2).open(tokens[0].as_bytes()), Ok(strong));
        assert_eq!(key(1, 2).open_all(tokens.join(".").as_bytes()), Ok(causal));
    }

    #[test]
    fn twelve_dots_fit_and_round_trip() {
        let dots = (1..=MAX_SESSION_DOTS as u64).map(|at| Dot {
            origin: Origin { node: NodeId((1 << 24) - at), core: 7, incarnation: 3 + at as u32 },
            number: (1 << 48) - at,
        });
        let session = Session::new(Timestamp(9), dots.collect());
        let token = key(1, 2).seal(&session);
        assert!(token.len() <= MAX_TOKEN_BYTES, "{}", token.len());
        assert_eq!(key(1, 2).open(token.as_bytes()), Ok(session));
    }

    #[test]
    fn tokens_named_together_are_one_session_that_has_seen_all() {
        let dot = |node, number| Dot { origin: Origin::first_of(NodeId(node)), number };
        let session = |hlc, dots: &[Dot]| Session::new(Timestamp(hlc), dots.iter().copied().collect());
        let one = session(5, &[dot(1, 7)]);
        let two = session(9, &[dot(1, 3), dot(2, 1)]);
        let tokens = format!("{}.{}", key(1, 2).seal(&one), key(1, 2).seal(&two));
        let both = key(1, 2).open_all(tokens.as_bytes()).expect("both are genuine");
        assert_eq!(both, session(9, &[dot(1, 7), dot(2, 1)]));
        assert!(both.covers(&one) && both.covers(&two) && !one.covers(&two) && !two.covers(&one));
        assert_eq!(key(1, 2).open_all(b""), Err(BadToken::Malformed));
        assert_eq!(key(1, 3).open_all(tokens.as_bytes()), Err(BadToken::Forged));
        let many = vec![key(1, 2).seal(&one); MAX_JOINED_TOKENS + 1].join(".");
        assert_eq!(key(1, 2).open_all(many.as_bytes()), Err(BadToken::Malformed));
    }

    #[test]
    fn a_new_session_depends_on_nothing_and_adds_nothing() {
        let seen = Session::at(Timestamp(7));
        let token = key(1, 2).seal(&seen);
        assert_eq!(key(1, 2).open_all(b"new"), Ok(Session::default()));
        assert_eq!(key(1, 2).open_all(format!("new.{token}").as_bytes()), Ok(seen));
        assert_eq!(key(1, 2).open_all(b"NEW"), Err(BadToken::Malformed));
    }

    #[test]
    fn foreign_forged_and_malformed_tokens_get_different_errors() {
        let token = key(1, 2).seal(&Session::at(Timestamp(7)));
        assert_eq!(key(3, 2).open(token.as_bytes()), Err(BadToken::Foreign));
        assert_eq!(key(1, 3).open(token.as_bytes()), Err(BadToken::Forged));
        assert_eq!(key(1, 2).open(b""), Err(BadToken::Malformed));
        assert_eq!(key(1, 2).open(b"not a token!"), Err(BadToken::Malformed));
        assert_eq!(key(1, 2).open(&[b'A'; MAX_TOKEN_BYTES + 1]), Err(BadToken::Malformed));
        // Changing any single character invalidates the token.
        for at in 0..token.len() {
            let mut changed = token.clone().into_bytes();
            changed[at] = if changed[at] == b'A' { b'B' } else { b'A' };
            assert!(key(1, 2).open(&changed).is_err(), "character {at}");
        }
    }

    #[test]
    fn the_key_is_never_printed() {
        assert!(!format!("{:?}", key(1, 222)).contains("222"));
    }
}
