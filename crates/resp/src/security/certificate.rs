//! The certificates of clients, as far as logins depend on them. The driver verifies them.

use std::sync::Arc;

/// What clients must present to a node that has a CA for their certificates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClientAuth {
    /// A certificate is one way to log in.
    #[default]
    Optional,
    /// Every client needs a certificate, and must log in with it or with a password.
    Certificate,
    /// Every client needs a certificate, and must log in with a password.
    CertificateAndPassword,
}

/// A certificate that the driver has verified.
pub trait Certificate: std::fmt::Debug + Send + Sync {
    /// The user names in it.
    fn names(&self) -> &[String];
    /// Whether its CA has been removed since the handshake.
    fn is_revoked(&self) -> bool;
}

/// The certificate of a connection. The default is for a client without one.
#[derive(Clone, Debug, Default)]
pub struct ClientCertificate(pub Option<Arc<dyn Certificate>>);

impl ClientCertificate {
    /// The user names in it.
    pub fn names(&self) -> &[String] {
        self.0.as_deref().map_or(&[], Certificate::names)
    }

    /// Whether it is revoked.
    pub fn is_revoked(&self) -> bool {
        self.0.as_deref().is_some_and(Certificate::is_revoked)
    }
}
