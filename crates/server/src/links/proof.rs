//! Proves that a peer has the cluster secret, without sending it.
//!
//! The proof is HMAC-SHA256, keyed with the secret, over:
//!
//! * the sender's role, so that a proof cannot be reflected to its sender;
//! * both hellos as sent on the wire, each with a fresh nonce, so that a proof is valid for one
//!   connection only;
//! * the verdict that it accompanies.
//!
//! It authenticates the peer when the connection opens. It neither encrypts later frames nor
//! protects them against an attacker who can modify packets. So run peer links on a trusted
//! network, or through a tunnel.

use hmac::{Hmac, Mac};
use sha2::Sha256;
use std::fmt;

/// Bytes of a proof.
pub(crate) const PROOF_BYTES: usize = 32;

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

/// The cluster's secret. Never printed.
#[derive(Clone)]
pub(crate) struct Secret(Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(…)")
    }
}

impl Secret {
    /// From the bytes that the operator chose.
    pub(crate) fn new(bytes: Vec<u8>) -> Secret {
        Secret(bytes)
    }

    fn mac(&self, sender: Role, hellos: [&[u8]; 2], verdict_bytes: &[u8]) -> Hmac<Sha256> {
        let mut mac = Hmac::<Sha256>::new_from_slice(&self.0).expect("HMAC takes a key of any length");
        mac.update(match sender {
            Role::Dialler => b"quartet peer link 1: dialler",
            Role::Accepter => b"quartet peer link 1: accepter",
        });
        for part in [hellos[0], hellos[1], verdict_bytes] {
            mac.update(&(part.len() as u64).to_le_bytes());
            mac.update(part);
        }
        mac
    }

    /// The proof that goes with `verdict_bytes`. `hellos`: the dialler's first.
    pub(crate) fn prove(&self, sender: Role, hellos: [&[u8]; 2], verdict_bytes: &[u8]) -> [u8; PROOF_BYTES] {
        self.mac(sender, hellos, verdict_bytes).finalize().into_bytes().into()
    }

    /// Verifies a proof in constant time.
    pub(crate) fn verify(
        &self,
        sender: Role,
        hellos: [&[u8]; 2],
        verdict_bytes: &[u8],
        proof: &[u8],
    ) -> bool {
        self.mac(sender, hellos, verdict_bytes).verify_slice(proof).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proof_is_valid_for_one_role_connection_and_secret() {
        let secret = Secret::new(b"s3cret".to_vec());
        let proof = secret.prove(Role::Dialler, [b"a", b"b"], b"yes");
        assert!(secret.verify(Role::Dialler, [b"a", b"b"], b"yes", &proof));
        assert!(!secret.verify(Role::Accepter, [b"a", b"b"], b"yes", &proof));
        assert!(!secret.verify(Role::Dialler, [b"ab", b""], b"yes", &proof));
        assert!(!secret.verify(Role::Dialler, [b"a", b"b"], b"no", &proof));
        assert!(!secret.verify(Role::Dialler, [b"a", b"b"], b"yes", &proof[..31]));
        assert!(!Secret::new(b"other".to_vec()).verify(Role::Dialler, [b"a", b"b"], b"yes", &proof));
        assert!(!format!("{secret:?}").contains("s3cret"));
    }
}
