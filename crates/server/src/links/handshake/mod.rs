//! The handshake of a peer connection: each side identifies itself, proves that it has the secret,
//! and accepts or rejects the other. This module does no I/O.
//!
//! ```text
//! byte  0        4      5      6            8
//!       | magic  | ver  | kind | length     | payload (postcard) …
//!       | "QTH1" | u8   | u8   | u16 le     | Hello or Verdict
//!
//! dialler  → Hello                   identity, purpose, a nonce
//!          ← Hello      accepter
//!          ⇄ TLS 1.3                 if both have a secret
//!          → Verdict                 its proof; whether it accepts the other
//!          ← Verdict    accepter     its proof; whether it accepts the other
//! ```
//!
//! The dialler proves itself first, so an unauthenticated peer receives nothing against which it
//! could test guesses of the secret. Without a secret the proofs are empty, and both sides require
//! a loopback connection. A rejection carries a message that both sides log. Some kinds stop the
//! rejected node, so they take effect only with a valid proof.
//!
//! A dialler of an unsupported older release gets a rejection, so that both logs name the ways to
//! upgrade.
//!
//! Invariants:
//!
//! * Nothing is allocated for bytes that were announced and have not arrived.
//! * A payload has at most `MAX_HANDSHAKE_BYTES`.
//! * Any error closes the connection.

use super::proof::{Binding, PROOF_BYTES, Role, Secret, Transcript};
use bytes::{Buf, BytesMut};
use metadata::Address;
use proto::ids::{ClusterId, Incarnation, NodeId};
use proto::peer::versions::Versions;
use resp::ClientPorts;
use serde::{Deserialize, Serialize};
use std::fmt;

const MAGIC: &[u8; 4] = b"QTH1";
const HEADER_BYTES: usize = 8;
/// The longest payload of a handshake.
pub(crate) const MAX_HANDSHAKE_BYTES: usize = 2048;
const MAX_MESSAGE_BYTES: usize = 1024;
const HELLO: u8 = 1;
const VERDICT: u8 = 2;

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// Frames between two members of one cluster.
    Frames,
    /// Bootstrap messages, from any node that has the secret.
    Bootstrap,
    /// Fault requests and replies between two members of one cluster.
    Faults,
}

/// The identity of one side.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Hello {
    /// Random for each connection.
    pub nonce: [u8; 32],
    /// The dialler's purpose; an accepter repeats it.
    pub purpose: Purpose,
    /// The cluster; `None` before the node has bootstrapped or joined one.
    pub cluster: Option<ClusterId>,
    /// The node; 0 before it has an id.
    pub node: NodeId,
    /// The node's incarnation; 0 before the first start.
    pub incarnation: Incarnation,
    /// Random for each process. It distinguishes two processes with copies of one data directory.
    pub start: u64,
    /// Where peers reach the node; `None` before it has an id.
    pub peer: Option<Address>,
    /// The node that the dialler wants to reach; 0 for any node at that address.
    pub wanted: NodeId,
    /// Whether it has a cluster secret.
    pub has_secret: bool,
    /// The protocol versions that it supports.
    pub speaks: Versions,
    /// Whether it was started with a client password. The fields from here on are behind the
    /// others, where releases that do not know them ignore them.
    #[serde(skip)]
    pub has_password: bool,
    /// Where clients reach its optional ports.
    #[serde(skip)]
    pub ports: ClientPorts,
    /// Whether it was started with `--hold-upgrade`. That does not narrow `speaks`, because its
    /// cluster may have switched already.
    #[serde(skip)]
    pub holds_upgrade: bool,
}

impl Hello {
    /// The newest protocol version at which the node lets a new cluster start.
    pub(crate) fn initial_version(&self) -> u8 {
        if self.holds_upgrade { self.speaks.oldest } else { self.speaks.newest }
    }

    /// Whether the node supports a version that this build no longer has.
    pub(crate) fn is_of_previous_release(&self) -> bool {
        self.speaks.oldest < Versions::OURS.oldest
    }

    fn encode(&self) -> Vec<u8> {
        let ClientPorts { standalone, sentinel } = &self.ports;
        postcard::to_vec(&(self, self.has_password, standalone, sentinel, self.holds_upgrade))
            .expect("writing to memory cannot fail")
    }
}

/// Why one side rejects the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RejectionKind {
    /// Try again later: something may have changed.
    Retry,
    /// One of the two is not part of the cluster yet: it will be in a moment.
    Early,
    /// The rejected node runs on an old copy of its data directory, and must stop.
    OldIncarnation,
    /// The rejecting node has a link to another process with the same node id.
    Duplicate,
    /// The rejected node was removed from the cluster, and must stop.
    Removed,
}

/// A rejection, as sent on the wire and logged by both sides.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Rejection {
    /// Determines how the rejected node reacts.
    pub kind: RejectionKind,
    /// The message for the log.
    pub message: String,
}

#[derive(Serialize, Deserialize)]
struct Verdict {
    /// Empty without a secret.
    proof: Vec<u8>,
    rejection: Option<Rejection>,
}

/// Why a handshake ended without a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HandshakeError {
    /// The bytes are not those of a peer.
    Malformed(&'static str),
    /// The peer's protocol version is not supported.
    Version(u8),
    /// The TLS handshake failed.
    Tls(String),
    /// This side rejects the peer. Send the bytes in the output buffer, then close.
    Rejected(Rejection),
    /// The peer rejects this side.
    RejectedByPeer {
        /// Its rejection.
        rejection: Rejection,
        /// Whether the rejection is authenticated: the peer has the secret, or none is needed.
        proven: bool,
    },
}

impl HandshakeError {
    /// Whether the rejection is transient.
    pub(super) fn is_early(&self) -> bool {
        matches!(
            self,
            HandshakeError::Rejected(rejection) | HandshakeError::RejectedByPeer { rejection, .. }
                if rejection.kind == RejectionKind::Early
        )
    }
}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HandshakeError::Malformed(what) => {
                write!(f, "{what}; check that no client connects to the peer port")
            }
            HandshakeError::Version(version) if *version < Versions::OURS.oldest => {
                let oldest = Versions::OURS.oldest;
                write!(
                    f,
                    "incompatible peer protocol: the older node supports up to version {version}, and the newer one needs {oldest}; either stop all nodes and start the newer release on all of them, or first upgrade node by node to release 0.4.0 (8c176bfe), without --hold-upgrade, and wait until `quartet status --json` shows \"protocol\":{oldest}"
                )
            }
            HandshakeError::Version(version) => {
                write!(
                    f,
                    "incompatible peer protocol: the peer uses version {version}, this build version {}; upgrade the older node",
                    Versions::OURS.newest
                )
            }
            HandshakeError::Tls(why) => {
                write!(
                    f,
                    "the TLS handshake failed: {why}; check --peer-ca, --peer-cert and --peer-key on both nodes"
                )
            }
            HandshakeError::Rejected(rejection) => write!(f, "rejected the peer: {}", rejection.message),
            HandshakeError::RejectedByPeer { rejection, .. } => {
                write!(f, "the peer rejected this node: {}", rejection.message)
            }
        }
    }
}

/// How far the handshake is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// More bytes are needed.
    More,
    /// Send the output, then start TLS with the rest of the buffer. Call [`Handshake::secured`]
    /// when it is established.
    StartTls,
    /// The other side has proved itself. The rest of the buffer is its first frame.
    Done(Hello),
}

/// One side of one handshake.
#[derive(Debug)]
pub(crate) struct Handshake {
    role: Role,
    ours: Hello,
    our_bytes: Vec<u8>,
    theirs: Option<(Hello, Vec<u8>)>,
    secret: Option<Secret>,
    is_loopback: bool,
    channel: Channel,
}

#[derive(Debug, PartialEq, Eq)]
enum Channel {
    Plain,
    AwaitsTls,
    Tls(Binding),
}

impl Handshake {
    /// Begins. A dialler's hello goes to `out` at once.
    pub(crate) fn new(
        role: Role,
        ours: Hello,
        secret: Option<Secret>,
        is_loopback: bool,
        out: &mut BytesMut,
    ) -> Handshake {
        let our_bytes = ours.encode();
        let channel = Channel::Plain;
        let handshake = Handshake { role, ours, our_bytes, theirs: None, secret, is_loopback, channel };
        if role == Role::Dialler {
            put(out, HELLO, &handshake.our_bytes);
        }
        handshake
    }

    /// The other side's hello, once it has arrived: not proven before the end.
    pub(super) fn theirs(&self) -> Option<&Hello> {
        self.theirs.as_ref().map(|(hello, _)| hello)
    }

    /// Handles received bytes. `wanted` checks the peer's hello and returns a rejection if it is
    /// not acceptable. After an error, `out` may hold a final message.
    pub(crate) fn receive(
        &mut self,
        buffer: &mut BytesMut,
        wanted: impl Fn(&Hello) -> Option<Rejection>,
        out: &mut BytesMut,
    ) -> Result<Progress, HandshakeError> {
        while !self.awaits_tls()
            && let Some((kind, payload)) = take(buffer)?
        {
            match (kind, self.theirs.is_some()) {
                (HELLO, false) => {
                    self.hello(payload, &wanted, out)?;
                    if self.awaits_tls() {
                        return Ok(Progress::StartTls);
                    }
                }
                (VERDICT, true) => return self.verdict(&payload, &wanted, out).map(Progress::Done),
                _ => return Err(HandshakeError::Malformed("unexpected handshake message")),
            }
        }
        Ok(Progress::More)
    }

    pub(super) fn awaits_tls(&self) -> bool {
        self.channel == Channel::AwaitsTls
    }

    /// Continues inside the TLS session that has this binding.
    pub(super) fn secured(
        &mut self,
        binding: Binding,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        out: &mut BytesMut,
    ) -> Result<(), HandshakeError> {
        self.channel = Channel::Tls(binding);
        self.send_first_verdict(wanted, out)
    }

    fn send_first_verdict(
        &self,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        out: &mut BytesMut,
    ) -> Result<(), HandshakeError> {
        match self.role {
            Role::Dialler => self.send_verdict(self.theirs().and_then(wanted), true, out),
            Role::Accepter => Ok(()),
        }
    }

    fn hello(
        &mut self,
        payload: Vec<u8>,
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        out: &mut BytesMut,
    ) -> Result<(), HandshakeError> {
        let (theirs, rest): (Hello, _) = decode(&payload)?;
        let ((has_password, standalone), rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let (sentinel, rest) = postcard::take_from_bytes(rest).unwrap_or_default();
        let holds_upgrade = postcard::from_bytes(rest).unwrap_or_default();
        let ports = ClientPorts { standalone, sentinel };
        let theirs = Hello { has_password, ports, holds_upgrade, ..theirs };
        let is_supported = Versions::OURS.overlaps(theirs.speaks);
        let is_too_old = theirs.speaks.newest < Versions::OURS.oldest;
        if !(is_supported || is_too_old && self.role == Role::Accepter) {
            return Err(HandshakeError::Version(theirs.speaks.newest));
        }
        if self.role == Role::Accepter {
            self.ours.purpose = theirs.purpose;
            if is_too_old {
                // The peer reads the rejection only after a hello with one of its own versions.
                self.ours.speaks.oldest = theirs.speaks.newest;
            }
            self.our_bytes = self.ours.encode();
            put(out, HELLO, &self.our_bytes);
        }
        let mismatch = self.mismatch(&theirs);
        self.theirs = Some((theirs, payload));
        if mismatch.is_some() {
            return self.send_verdict(mismatch, false, out);
        }
        if self.secret.is_some() {
            self.channel = Channel::AwaitsTls;
            return Ok(());
        }
        self.send_first_verdict(wanted, out)
    }

    /// The rejection if the peer is too old, or the connection cannot be protected as required.
    fn mismatch(&self, theirs: &Hello) -> Option<Rejection> {
        if theirs.speaks.newest < Versions::OURS.oldest {
            let message = HandshakeError::Version(theirs.speaks.newest).to_string();
            return Some(Rejection { kind: RejectionKind::Retry, message });
        }
        let message = match (self.secret.is_some(), theirs.has_secret) {
            (true, false) | (false, true) => {
                "one of the two nodes has no cluster secret; set the same secret on all nodes (--cluster-secret-file or QUARTET_CLUSTER_SECRET)"
            }
            (false, false) if !self.is_loopback => {
                "without a cluster secret only peers on the same machine are accepted; set the same secret on all nodes (--cluster-secret-file or QUARTET_CLUSTER_SECRET)"
            }
            _ => return None,
        };
        Some(Rejection { kind: RejectionKind::Retry, message: message.to_owned() })
    }

    fn verdict(
        &mut self,
        payload: &[u8],
        wanted: &impl Fn(&Hello) -> Option<Rejection>,
        out: &mut BytesMut,
    ) -> Result<Hello, HandshakeError> {
        let (verdict, _): (Verdict, _) = decode(payload)?;
        let (theirs, _) = self.theirs.clone().expect("a verdict comes after a hello");
        let verdict_bytes = postcard::to_vec(&verdict.rejection).expect("writing to memory cannot fail");
        let proven = match &self.secret {
            Some(secret) => {
                let shared =
                    secret.verify(self.transcript(self.role.other(), &verdict_bytes), &verdict.proof);
                // The reply proves the secret that the peer has.
                shared.map(|shared| self.secret = Some(shared)).is_some()
            }
            None => self.is_loopback,
        };
        if let Some(mut rejection) = verdict.rejection {
            rejection.message = printable(&rejection.message);
            return Err(HandshakeError::RejectedByPeer { rejection, proven });
        }
        let rejection = if proven {
            if self.role == Role::Accepter { wanted(&theirs) } else { None }
        } else {
            let message = "the two nodes have different cluster secrets; set the same secret on all nodes (--cluster-secret-file or QUARTET_CLUSTER_SECRET)";
            Some(Rejection { kind: RejectionKind::Retry, message: message.to_owned() })
        };
        if self.role == Role::Accepter {
            self.send_verdict(rejection, proven, out)?;
        } else if let Some(rejection) = rejection {
            return Err(HandshakeError::Rejected(rejection));
        }
        Ok(theirs)
    }

    /// Sends the verdict; returns an error if it is a rejection.
    fn send_verdict(
        &self,
        rejection: Option<Rejection>,
        may_prove: bool,
        out: &mut BytesMut,
    ) -> Result<(), HandshakeError> {
        let verdict_bytes = postcard::to_vec(&rejection).expect("writing to memory cannot fail");
        let proof = match &self.secret {
            Some(secret) if may_prove => secret.prove(self.transcript(self.role, &verdict_bytes)),
            Some(_) => vec![0; PROOF_BYTES],
            None => Vec::new(),
        };
        let verdict = Verdict { proof, rejection: rejection.clone() };
        put(out, VERDICT, &postcard::to_vec(&verdict).expect("writing to memory cannot fail"));
        rejection.map_or(Ok(()), |rejection| Err(HandshakeError::Rejected(rejection)))
    }

    fn transcript<'a>(&'a self, sender: Role, verdict: &'a [u8]) -> Transcript<'a> {
        let theirs = self.theirs.as_ref().map_or(&[][..], |(_, bytes)| bytes);
        let hellos = match self.role {
            Role::Dialler => [&self.our_bytes, theirs],
            Role::Accepter => [theirs, &self.our_bytes],
        };
        let binding = if let Channel::Tls(binding) = &self.channel { Some(binding) } else { None };
        Transcript { sender, hellos, verdict, binding }
    }
}

fn put(out: &mut BytesMut, kind: u8, payload: &[u8]) {
    let length = u16::try_from(payload.len()).expect("a handshake is short");
    out.extend_from_slice(MAGIC);
    out.extend_from_slice(&[Versions::OURS.newest, kind]);
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(payload);
}

fn take(buffer: &mut BytesMut) -> Result<Option<(u8, Vec<u8>)>, HandshakeError> {
    let known = buffer.len().min(4);
    if buffer[..known] != MAGIC[..known] {
        return Err(HandshakeError::Malformed("not a Quartet peer"));
    }
    if buffer.len() < HEADER_BYTES {
        return Ok(None);
    }
    // A newer build's messages are parsed as far as this build understands them. Its hello shows
    // whether the two have a version in common. The first release has another hello.
    if buffer[4] < Versions::FIRST {
        return Err(HandshakeError::Version(buffer[4]));
    }
    let length = usize::from(u16::from_le_bytes([buffer[6], buffer[7]]));
    if length > MAX_HANDSHAKE_BYTES {
        return Err(HandshakeError::Malformed("handshake message has an invalid length"));
    }
    if buffer.len() < HEADER_BYTES + length {
        return Ok(None);
    }
    let kind = buffer[5];
    buffer.advance(HEADER_BYTES);
    Ok(Some((kind, buffer.split_to(length).to_vec())))
}

/// Also returns the rest, because a newer build may append fields.
fn decode<T: for<'a> Deserialize<'a>>(payload: &[u8]) -> Result<(T, &[u8]), HandshakeError> {
    postcard::take_from_bytes(payload).map_err(|_| HandshakeError::Malformed("malformed handshake message"))
}

/// Sanitizes a peer's text for the log.
fn printable(message: &str) -> String {
    message.chars().take(MAX_MESSAGE_BYTES).map(|c| if c.is_control() { '?' } else { c }).collect()
}

/// Takes bytes as the other side's, in each role, with a secret and without; for the fuzz targets.
/// No side without the secret is accepted.
pub(crate) fn read_all(bytes: &[u8]) {
    for role in [Role::Dialler, Role::Accepter] {
        for secret in [None, Some(Secret::new(b"secret".to_vec(), None))] {
            let ours = Hello {
                nonce: [9; 32],
                purpose: Purpose::Frames,
                cluster: Some(ClusterId([7; 16])),
                node: NodeId(1),
                incarnation: Incarnation(1),
                start: 5,
                peer: None,
                wanted: NodeId(2),
                has_secret: secret.is_some(),
                speaks: Versions::OURS,
                has_password: false,
                holds_upgrade: false,
                ports: ClientPorts::default(),
            };
            let has_secret = secret.is_some();
            let mut out = BytesMut::new();
            let mut handshake = Handshake::new(role, ours, secret, true, &mut out);
            let mut buffer = BytesMut::new();
            for piece in bytes.chunks(100) {
                buffer.extend_from_slice(piece);
                match handshake.receive(&mut buffer, |_| None, &mut out) {
                    Ok(Progress::More) => {}
                    Ok(Progress::StartTls) => {
                        handshake.secured([3; 32], &|_| None, &mut out).expect("nothing is rejected")
                    }
                    Ok(Progress::Done(_)) => {
                        assert!(!has_secret, "a peer was accepted without the secret");
                        break;
                    }
                    Err(error) => {
                        assert!(!error.to_string().is_empty());
                        break;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests;
