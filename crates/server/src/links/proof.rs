//! Proves that a peer has the cluster secret, without sending it.
//!
//! The proof is HMAC-SHA256, keyed with the secret, over:
//!
//! * the sender's role, so that a proof cannot be reflected to its sender;
//! * both hellos as sent on the wire, each with a fresh nonce. So a proof is valid for one
//!   connection only, and the versions in the hellos cannot be lowered to avoid TLS;
//! * the verdict that it accompanies;
//! * with TLS, keying material that is exported from the session (RFC 9266). An intermediary has
//!   two sessions with different material, so the proofs that it passes on fail.
//!
//! During a rotation a node has two secrets. It sends a proof for each, and accepts either.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use std::fmt;

/// Bytes of a proof for one secret.
pub(crate) const PROOF_BYTES: usize = 32;

/// Keying material that only the two ends of one TLS session have.
pub(crate) type Binding = [u8; 32];

/// The ends of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The end that connected.
    Dialler,
    /// The end that accepted.
    Accepter,
}

impl Role {
    /// The other end.
    pub(crate) fn other(self) -> Role {
        match self {
            Role::Dialler => Role::Accepter,
            Role::Accepter => Role::Dialler,
        }
    }
}

/// What a proof covers.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Transcript<'a> {
    pub sender: Role,
    /// The dialler's first.
    pub hellos: [&'a [u8]; 2],
    pub verdict: &'a [u8],
    /// `None` without TLS.
    pub binding: Option<&'a Binding>,
}

impl Transcript<'_> {
    fn mac(&self, key: &[u8]) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC takes a key of any length");
        mac.update(match self.sender {
            Role::Dialler => b"quartet peer link 1: dialler",
            Role::Accepter => b"quartet peer link 1: accepter",
        });
        let binding = self.binding.map(|binding| &binding[..]);
        for part in [self.hellos[0], self.hellos[1], self.verdict].into_iter().chain(binding) {
            mac.update(&(part.len() as u64).to_le_bytes());
            mac.update(part);
        }
        mac
    }
}

/// The cluster's secret, after its predecessor if there is one. Never printed.
#[derive(Clone)]
pub(crate) struct Secret(Vec<Vec<u8>>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl Secret {
    /// From the bytes that the operator chose.
    pub(crate) fn new(bytes: Vec<u8>, old: Option<Vec<u8>>) -> Secret {
        Secret(old.into_iter().chain([bytes]).collect())
    }

    /// The proofs. Releases without TLS expect exactly one, and get that of the older secret.
    pub(crate) fn prove(&self, transcript: Transcript<'_>) -> Vec<u8> {
        let count = if transcript.binding.is_some() { self.0.len() } else { 1 };
        self.0[..count].iter().flat_map(|key| transcript.mac(key).finalize().into_bytes()).collect()
    }

    /// Verifies proofs in constant time. Returns the secret that the peer has.
    pub(crate) fn verify(&self, transcript: Transcript<'_>, proofs: &[u8]) -> Option<Secret> {
        let is_proven = |key: &&Vec<u8>| {
            proofs.chunks(PROOF_BYTES).take(2).any(|proof| transcript.mac(key).verify_slice(proof).is_ok())
        };
        self.0.iter().find(is_proven).map(|key| Secret(vec![key.clone()]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_role_connection_session_and_secret() {
        let secret = Secret::new(b"s3cret".to_vec(), None);
        let sent = Transcript {
            sender: Role::Dialler,
            hellos: [b"a", b"b"],
            verdict: b"yes",
            binding: Some(&[1; 32]),
        };
        let proof = secret.prove(sent);
        assert!(secret.verify(sent, &proof).is_some());
        for other in [
            Transcript { sender: Role::Accepter, ..sent },
            Transcript { hellos: [b"ab", b""], ..sent },
            Transcript { verdict: b"no", ..sent },
            Transcript { binding: Some(&[2; 32]), ..sent },
            Transcript { binding: None, ..sent },
        ] {
            assert!(secret.verify(other, &proof).is_none(), "{other:?}");
        }
        assert!(secret.verify(sent, &proof[..31]).is_none() && secret.verify(sent, &[]).is_none());
        assert!(Secret::new(b"other".to_vec(), None).verify(sent, &proof).is_none());
        assert!(!format!("{secret:?}").contains("s3cret"));
    }
}
