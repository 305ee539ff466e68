//! Accepts a server whose certificate is exactly one of the trusted ones, as OpenSSL's clients do.
//!
//! That admits the self-signed certificates that the usual checks reject: one that is its own CA,
//! and one of X.509 version 1. Any other certificate gets those checks.
//!
//! Invariant: the server always proves that it has the certificate's private key.

use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::crypto::verify_tls13_signature_with_raw_key;
use rustls::pki_types::{CertificateDer, ServerName, SubjectPublicKeyInfoDer, UnixTime};
use rustls::{DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct PinningVerifier {
    /// Each trusted certificate, with its public key.
    pinned: Vec<(CertificateDer<'static>, SubjectPublicKeyInfoDer<'static>)>,
    usual: Arc<WebPkiServerVerifier>,
}

impl PinningVerifier {
    /// `roots` has the same certificates, in the same order.
    pub(crate) fn new(certificates: Vec<CertificateDer<'static>>, roots: RootCertStore) -> PinningVerifier {
        let keys = roots.roots.iter().map(|root| sequence(&root.subject_public_key_info).into());
        let pinned = certificates.into_iter().zip(keys).collect();
        let usual = WebPkiServerVerifier::builder_with_provider(roots.into(), crate::provider()).build();
        PinningVerifier { pinned, usual: usual.expect("a file of CAs has at least one") }
    }

    fn key_of(&self, certificate: &CertificateDer<'_>) -> Option<&SubjectPublicKeyInfoDer<'static>> {
        self.pinned.iter().find(|(pinned, _)| pinned[..] == certificate[..]).map(|(_, key)| key)
    }
}

/// A DER sequence with this content.
fn sequence(content: &[u8]) -> Vec<u8> {
    let length = content.len().to_be_bytes();
    let digits = &length[content.len().leading_zeros() as usize / 8..];
    let long_form = (content.len() >= 0x80).then_some(0x80 | digits.len() as u8);
    [&[0x30], long_form.as_slice(), digits, content].concat()
}

impl ServerCertVerifier for PinningVerifier {
    fn verify_server_cert(
        &self,
        own: &CertificateDer<'_>,
        chain: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        match self.key_of(own) {
            Some(_) => Ok(ServerCertVerified::assertion()),
            None => self.usual.verify_server_cert(own, chain, name, ocsp, now),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.usual.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = crate::provider().signature_verification_algorithms;
        match self.key_of(certificate) {
            Some(key) => verify_tls13_signature_with_raw_key(message, key, signed, &algorithms),
            None => self.usual.verify_tls13_signature(message, certificate, signed),
        }
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.usual.supported_verify_schemes()
    }
}
