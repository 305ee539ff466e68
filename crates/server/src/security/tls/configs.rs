//! Builds the `rustls` configurations for clients and for peer links.
//!
//! A peer link does not rely on certificates: the proofs of the cluster secret are bound to the TLS
//! session (`links::proof`). So a node generates a certificate at its start, and accepts any. With
//! `--peer-ca`, both ends also need a certificate of that CA. Its names are not checked, because
//! the proof identifies the node.

use super::{Contents, inspect};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{Resumption, verify_server_cert_signed_by_trust_anchor};
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::version::TLS13;
use rustls::{
    ClientConfig, ClientConnection, Connection, DigitallySignedStruct, RootCertStore, ServerConfig,
    ServerConnection, SignatureScheme,
};
use std::sync::Arc;
use tls::files::{FileError, PemFile, identity};

const SUPPORTED: &str = "the provider supports TLS 1.2 and 1.3";

/// TLS 1.2 and 1.3. A client certificate may be optional, because users may have passwords instead.
pub(super) fn for_clients(contents: &Contents) -> Result<Arc<ServerConfig>, FileError> {
    let identity = SingleCertAndKey::from(identity(&contents.certificate, &contents.key)?);
    let config = ServerConfig::builder_with_provider(tls::provider())
        .with_safe_default_protocol_versions()
        .expect(SUPPORTED)
        .with_client_cert_verifier(client_verifier(contents.ca.as_ref(), !contents.requires_certificate)?)
        .with_cert_resolver(Arc::new(identity));
    Ok(Arc::new(config))
}

pub(super) fn client_verifier(
    ca: Option<&PemFile>,
    is_optional: bool,
) -> Result<Arc<dyn ClientCertVerifier>, FileError> {
    let Some(ca) = ca else { return Ok(WebPkiClientVerifier::no_client_auth()) };
    let builder = WebPkiClientVerifier::builder_with_provider(Arc::new(ca.roots()?), tls::provider());
    let builder = if is_optional { builder.allow_unauthenticated() } else { builder };
    builder.build().map_err(|error| ca.error(error.to_string()))
}

/// Whether a client's chain leads to a CA that has not expired. `rustls` ignores the dates of CAs.
pub(super) fn has_valid_ca(ca: &PemFile, chain: &[CertificateDer<'_>], now_s: i64) -> bool {
    let (Ok(cas), Ok(validities), [own, intermediates @ ..]) =
        (ca.certificates(), inspect::validities(ca), chain)
    else {
        return false;
    };
    let valid = cas.into_iter().zip(validities).filter(|(_, validity)| validity.end > now_s);
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(valid.map(|(ca, _)| ca));
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), tls::provider()).build();
    verifier.is_ok_and(|it| it.verify_client_cert(own, intermediates, UnixTime::now()).is_ok())
}

/// Checks that a peer with the same `--peer-ca` would accept this node's certificate.
pub(super) fn verify_with_own_ca(contents: &Contents) -> Result<(), FileError> {
    let chain = contents.certificate.certificates()?;
    let (Some(ca), [own, intermediates @ ..]) = (&contents.ca, &chain[..]) else { return Ok(()) };
    let verified = client_verifier(Some(ca), false)?.verify_client_cert(own, intermediates, UnixTime::now());
    verified.map(drop).map_err(|error| {
        contents.certificate.error(format!("nodes with this --peer-ca would reject it ({error})"))
    })
}

/// TLS 1.3 for both ends of a peer link.
#[derive(Clone, Debug)]
pub(crate) struct PeerTls {
    dialler: Arc<ClientConfig>,
    accepter: Arc<ServerConfig>,
}

impl PeerTls {
    pub(super) fn generated() -> PeerTls {
        const VALID: &str = "the generated certificate is valid";
        let own = rcgen::generate_simple_self_signed(["quartet".to_owned()]).expect(VALID);
        let key = PrivateKeyDer::Pkcs8(own.signing_key.serialize_der().into());
        let identity = CertifiedKey::from_der(vec![own.cert.der().clone()], key, &tls::provider());
        PeerTls::new(identity.expect(VALID), None).expect(VALID)
    }

    pub(super) fn from_files(contents: &Contents) -> Result<PeerTls, FileError> {
        PeerTls::new(identity(&contents.certificate, &contents.key)?, contents.ca.as_ref())
    }

    fn new(identity: CertifiedKey, ca: Option<&PemFile>) -> Result<PeerTls, FileError> {
        let provider = tls::provider();
        let identity = Arc::new(SingleCertAndKey::from(identity));
        let roots = ca.map(PemFile::roots).transpose()?;
        let verifier = PeerVerifier { roots, algorithms: provider.signature_verification_algorithms };
        let mut dialler = ClientConfig::builder_with_provider(provider.clone())
            .with_protocol_versions(&[&TLS13])
            .expect(SUPPORTED)
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_client_cert_resolver(identity.clone());
        dialler.resumption = Resumption::disabled();
        dialler.enable_sni = false;
        let mut accepter = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&[&TLS13])
            .expect(SUPPORTED)
            .with_client_cert_verifier(client_verifier(ca, false)?)
            .with_cert_resolver(identity);
        accepter.send_tls13_tickets = 0;
        Ok(PeerTls { dialler: Arc::new(dialler), accepter: Arc::new(accepter) })
    }

    /// Begins the handshake of the end that connected.
    pub(crate) fn dial(&self) -> Result<Connection, rustls::Error> {
        let name = ServerName::try_from("quartet").expect("the name is valid");
        ClientConnection::new(self.dialler.clone(), name).map(Connection::from)
    }

    /// Begins the handshake of the end that accepted.
    pub(crate) fn accept(&self) -> Result<Connection, rustls::Error> {
        ServerConnection::new(self.accepter.clone()).map(Connection::from)
    }
}

/// Verifies the accepter's signature and, if there is a CA, its certificate chain.
#[derive(Debug)]
struct PeerVerifier {
    roots: Option<RootCertStore>,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for PeerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        if let Some(roots) = &self.roots {
            let certificate = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                roots,
                intermediates,
                now,
                self.algorithms.all,
            )?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}
