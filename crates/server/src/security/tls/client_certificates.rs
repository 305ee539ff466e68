//! The certificates of open client connections.
//!
//! Removing a CA from `--tls-client-ca` revokes its certificates. The reload thread verifies those
//! in use again, because thousands of verifications would stall a worker. A connection only reads
//! the result.
//!
//! Invariant: the list has at most twice as many entries as connections had certificates at one
//! time, so the limits on connections bound it.

use super::{configs, inspect};
use resp::security::Certificate;
use rustls::pki_types::{CertificateDer, UnixTime};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use tls::files::PemFile;

/// The verified certificate of a connection.
#[derive(Debug)]
pub(super) struct Presented {
    names: Vec<String>,
    chain: Vec<CertificateDer<'static>>,
    /// The time of the handshake. A certificate that expires later keeps its connection.
    verified_at: UnixTime,
    is_revoked: AtomicBool,
}

impl Certificate for Presented {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn is_revoked(&self) -> bool {
        self.is_revoked.load(Ordering::Acquire)
    }
}

/// The certificates in use.
#[derive(Debug, Default)]
pub(super) struct OpenCertificates(Vec<Weak<Presented>>);

impl OpenCertificates {
    /// Records the chain of a completed handshake.
    pub(super) fn add(&mut self, chain: &[CertificateDer<'static>]) -> Option<Arc<Presented>> {
        let own = chain.first()?;
        let presented = Arc::new(Presented {
            names: inspect::user_names(own),
            chain: chain.to_vec(),
            verified_at: UnixTime::now(),
            is_revoked: AtomicBool::new(false),
        });
        if self.0.len() == self.0.capacity() {
            self.0.retain(|known| known.strong_count() > 0);
            self.0.reserve_exact(self.0.len() + 1);
        }
        self.0.push(Arc::downgrade(&presented));
        Some(presented)
    }

    pub(super) fn all(&self) -> Vec<Arc<Presented>> {
        self.0.iter().filter_map(Weak::upgrade).collect()
    }
}

/// Revokes the certificates that none of these CAs has issued. Returns their number.
pub(super) fn revoke_untrusted(certificates: &[Arc<Presented>], cas: &PemFile) -> usize {
    let Ok(verifier) = configs::client_verifier(Some(cas), false) else { return 0 };
    let mut verdicts = BTreeMap::<Vec<&[u8]>, bool>::new();
    let mut count = 0;
    for presented in certificates {
        let Presented { chain, verified_at, is_revoked, .. } = &**presented;
        let verify = || verifier.verify_client_cert(&chain[0], &chain[1..], *verified_at).is_ok();
        let is_trusted = *verdicts.entry(chain.iter().map(AsRef::as_ref).collect()).or_insert_with(verify);
        count += usize::from(!is_trusted && !is_revoked.swap(true, Ordering::AcqRel));
    }
    count
}
