//! Reads certificates, private keys and CA bundles from PEM files.

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::ParsedCertificate;
use rustls::sign::CertifiedKey;
use rustls::{InconsistentKeys, RootCertStore};
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The longest file. The bundle of all public CAs has a few hundred kilobytes.
const MAX_FILE_BYTES: u64 = 4 * 1024 * 1024;

/// A file that cannot be used.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileError {
    /// The file.
    pub path: PathBuf,
    /// The cause.
    pub why: String,
}

impl fmt::Display for FileError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "cannot use {}: {}", self.path.display(), self.why)
    }
}

impl std::error::Error for FileError {}

/// The content of a PEM file. It is not `Debug`, because it may be a private key.
#[derive(Clone, PartialEq, Eq)]
pub struct PemFile {
    path: PathBuf,
    bytes: Vec<u8>,
}

impl PemFile {
    /// Reads a file.
    ///
    /// # Errors
    /// It cannot be read, or is too long.
    pub fn read(path: &Path) -> Result<PemFile, FileError> {
        let mut file = PemFile { path: path.to_owned(), bytes: Vec::new() };
        std::fs::File::open(path)
            .and_then(|opened| opened.take(MAX_FILE_BYTES + 1).read_to_end(&mut file.bytes))
            .map_err(|error| file.error(error.to_string()))?;
        if file.bytes.len() as u64 > MAX_FILE_BYTES {
            return Err(file.error(format!("it is longer than {MAX_FILE_BYTES} bytes")));
        }
        Ok(file)
    }

    /// An error about this file.
    pub fn error(&self, why: impl Into<String>) -> FileError {
        FileError { path: self.path.clone(), why: why.into() }
    }

    /// Its certificates, in order. There is at least one.
    ///
    /// # Errors
    /// It has no certificate, or is not valid PEM.
    pub fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, FileError> {
        let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(&self.bytes).collect();
        match all.map_err(|error| self.malformed(&error))? {
            all if all.is_empty() => {
                Err(self.error("it has no certificate in PEM format (BEGIN CERTIFICATE)"))
            }
            all => Ok(all),
        }
    }

    /// Its certificates as trusted CAs.
    ///
    /// # Errors
    /// It has no certificate, or a malformed one.
    pub fn roots(&self) -> Result<RootCertStore, FileError> {
        let mut roots = RootCertStore::empty();
        for (certificate, number) in self.certificates()?.into_iter().zip(1..) {
            roots
                .add(certificate)
                .map_err(|error| self.error(format!("certificate {number} is malformed: {error}")))?;
        }
        Ok(roots)
    }

    /// Its private key.
    ///
    /// # Errors
    /// It has no unencrypted key.
    pub fn private_key(&self) -> Result<PrivateKeyDer<'static>, FileError> {
        PrivateKeyDer::from_pem_slice(&self.bytes).map_err(|error| match error {
            _ if self.bytes.windows(9).any(|word| word == b"ENCRYPTED") => {
                self.error("the key is encrypted; decrypt it with `openssl pkey`")
            }
            pem::Error::NoItemsFound => self.error("it has no private key in PEM format (BEGIN PRIVATE KEY)"),
            error => self.malformed(&error),
        })
    }

    /// The library's own text would quote the file, which may be a key.
    fn malformed(&self, error: &pem::Error) -> FileError {
        self.error(match error {
            pem::Error::MissingSectionEnd { .. } => "it is truncated: a PEM section has no END line",
            _ => "it is not valid PEM",
        })
    }
}

/// A certificate chain with its private key.
///
/// # Errors
/// One of the files is malformed, or the key does not belong to the first certificate.
pub fn identity(certificate: &PemFile, key: &PemFile) -> Result<CertifiedKey, FileError> {
    let chain = certificate.certificates()?;
    ParsedCertificate::try_from(&chain[0]).map_err(|error| {
        certificate.error(format!("the certificate is malformed or not X.509 version 3: {error}"))
    })?;
    CertifiedKey::from_der(chain, key.private_key()?, &crate::provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => key
            .error(format!("the key does not match the first certificate in {}", certificate.path.display())),
        _ => key.error("unsupported key; use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str, text: &str) -> PemFile {
        PemFile { path: name.into(), bytes: text.into() }
    }

    #[test]
    fn errors_name_the_file_and_the_cause() {
        let new = || rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let (one, other) = (new(), new());
        let (certificate, key) = (one.cert.pem(), one.signing_key.serialize_pem());
        let error = |certificate: &str, key: &str| {
            identity(&file("c.pem", certificate), &file("k.pem", key)).err().map(|error| error.to_string())
        };
        assert_eq!(error(&certificate, &key), None);
        let garbage = "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n";
        for (certificate, key, expected) in [
            (&certificate[..], &other.signing_key.serialize_pem()[..], "k.pem: the key does not match"),
            (&key, &key, "c.pem: it has no certificate"),
            (&certificate, &certificate, "k.pem: it has no private key"),
            (&certificate[..100], &key, "c.pem: it is truncated"),
            (garbage, &key, "c.pem: the certificate is malformed"),
            (&certificate, &key.replace("PRIVATE", "ENCRYPTED PRIVATE"), "k.pem: the key is encrypted"),
        ] {
            let error = error(certificate, key).expect(expected);
            assert!(error.contains(expected), "{error}");
        }
        assert!(file("ca.pem", garbage).roots().is_err());
    }
}
