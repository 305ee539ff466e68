//! The TLS settings of a client, and explanations of failed handshakes.

use crate::files::{FileError, PemFile, identity};
use crate::pinned::PinningVerifier;
use rustls::pki_types::ServerName;
use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, ClientConnection, RootCertStore};
use std::io;
use std::path::Path;
use std::sync::{Arc, LazyLock};

/// The CAs that a client trusts, and its own certificate. Clones are cheap.
#[derive(Clone, Debug)]
pub struct ClientTls {
    config: Arc<ClientConfig>,
    /// Replaces the host of each address. It is shared, so that this type stays small.
    server_name: Option<Arc<ServerName<'static>>>,
}

static SYSTEM_ROOTS: LazyLock<Arc<RootCertStore>> = LazyLock::new(|| {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    Arc::new(roots)
});

impl ClientTls {
    /// Trusts the CAs in the PEM file `ca`, or the system's if it is `None`. `certificate` has the
    /// PEM files of the client's certificate and of its private key.
    ///
    /// # Errors
    /// A file is unreadable or malformed.
    pub fn from_files(
        ca: Option<&Path>,
        certificate: Option<(&Path, &Path)>,
    ) -> Result<ClientTls, FileError> {
        let roots = match ca {
            Some(ca) => Arc::new(PemFile::read(ca)?.roots()?),
            None => SYSTEM_ROOTS.clone(),
        };
        let builder = ClientConfig::builder_with_provider(crate::provider())
            .with_safe_default_protocol_versions()
            .expect("the provider supports the default versions")
            .with_root_certificates(roots);
        let config = Arc::new(match certificate {
            Some((certificate, key)) => {
                let identity = identity(&PemFile::read(certificate)?, &PemFile::read(key)?)?;
                builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity)))
            }
            None => builder.with_no_client_auth(),
        });
        Ok(ClientTls { config, server_name: None })
    }

    /// Trusts the system's CAs, and has no certificate.
    pub fn system() -> ClientTls {
        ClientTls::from_files(None, None).expect("it reads no named file")
    }

    /// Trusts the CAs in this PEM file, and also a server whose own certificate is in it.
    ///
    /// # Errors
    /// The file is unreadable or malformed.
    pub fn with_pinned(mut self, ca: &Path) -> Result<ClientTls, FileError> {
        let file = PemFile::read(ca)?;
        let verifier = PinningVerifier::new(file.certificates()?, file.roots()?);
        Arc::make_mut(&mut self.config).dangerous().set_certificate_verifier(Arc::new(verifier));
        Ok(self)
    }

    /// Sends this name to every server (SNI), and requires it in the certificate instead of the
    /// host of the address.
    ///
    /// # Errors
    /// The name is neither a DNS name nor an IP address.
    pub fn with_server_name(self, name: &str) -> io::Result<ClientTls> {
        Ok(ClientTls { server_name: Some(Arc::new(server_name(name)?)), ..self })
    }

    /// The configuration, and the name that the server at `HOST:PORT` must have.
    ///
    /// # Errors
    /// The host is neither a DNS name nor an IP address.
    pub fn for_address(&self, address: &str) -> io::Result<(Arc<ClientConfig>, ServerName<'static>)> {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
        let name = match &self.server_name {
            Some(name) => ServerName::clone(name),
            None => server_name(host.split('%').next().unwrap_or(host))?,
        };
        Ok((self.config.clone(), name))
    }

    /// Begins a connection to the server at `HOST:PORT`.
    ///
    /// # Errors
    /// The host is neither a DNS name nor an IP address.
    pub fn connection(&self, address: &str) -> io::Result<ClientConnection> {
        let (config, name) = self.for_address(address)?;
        ClientConnection::new(config, name).map_err(io::Error::other)
    }
}

fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.to_owned()).map_err(|_| io::Error::other("the host name is not valid for TLS"))
}

/// The cause and the remedy, if this is an error of TLS itself. A retry does not help then.
pub fn explain(error: &io::Error) -> Option<String> {
    use rustls::Error::{AlertReceived, InvalidCertificate, InvalidMessage};
    let error: &rustls::Error = error.get_ref()?.downcast_ref()?;
    let remedy = match error {
        InvalidMessage(_) => return Some("TLS handshake failed: this port does not use TLS".to_owned()),
        InvalidCertificate(CertificateError::UnknownIssuer | CertificateError::BadSignature) => {
            "; specify the CA that signed the server's certificate"
        }
        InvalidCertificate(_) if format!("{error:?}").contains("CaUsedAsEndEntity") => {
            return Some("TLS handshake failed: the server uses a CA's certificate as its own, as from a plain `openssl req -x509`; create one with `quartet certs`, or add `-addext basicConstraints=critical,CA:FALSE`".to_owned());
        }
        InvalidCertificate(CertificateError::NotValidForNameContext { .. }) => {
            "; the certificate must name every host that clients use, including the advertised one"
        }
        AlertReceived(
            AlertDescription::UnknownCA
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateRequired
            | AlertDescription::CertificateUnknown
            | AlertDescription::DecryptError
            | AlertDescription::UnsupportedCertificate,
        ) => "; the server requires a valid client certificate from its CA",
        _ => "",
    };
    Some(format!("TLS handshake failed: {error}{remedy}"))
}
