//! Reads certificates, private keys and CA bundles from PEM files.

use crate::sections::{self, Section};
use rustls::pki_types::pem::PemObject;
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
        let mut all = Vec::new();
        for section in self.sections()?.0.iter().filter(|section| is_certificate(section)) {
            let der = CertificateDer::from_pem_slice(section.strict("CERTIFICATE").as_bytes());
            let der = der.map_err(|_| self.error("it is not valid PEM"))?;
            // OpenSSL's trust settings follow the certificate.
            let has_trailer = section.label == "TRUSTED CERTIFICATE";
            let own = if has_trailer { first_element(&der) } else { None };
            all.push(own.map_or(der.clone(), |own| own.to_vec().into()));
        }
        if all.is_empty() {
            self.check_sections()?;
            return Err(self.error(
                "it has no certificate in PEM format (BEGIN CERTIFICATE); convert DER with `openssl x509 -inform der -in FILE`, and PKCS #12 with `openssl pkcs12 -nokeys -in FILE`",
            ));
        }
        Ok(all)
    }

    fn sections(&self) -> Result<(Vec<Section>, bool), FileError> {
        sections::split(&self.bytes).map_err(|why| self.error(why))
    }

    /// Checks that a file of certificates has nothing that is meant to have an effect, and has
    /// none.
    ///
    /// # Errors
    /// What is ignored.
    pub fn check_sections(&self) -> Result<(), FileError> {
        let (sections, has_stray_end) = self.sections()?;
        let has = |label: &str| sections.iter().any(|section| section.label == label);
        Err(self.error(match () {
            () if has_stray_end => "a PEM section has no valid BEGIN line",
            () if has("X509 CRL") => {
                "it has a revocation list, which is not supported; disable the certificates' users instead"
            }
            () if has("PKCS7") => {
                "it has a PKCS #7 section; convert that with `openssl pkcs7 -print_certs -in FILE`"
            }
            () => return Ok(()),
        }))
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
        let sections = self.sections()?.0;
        let Some(key) = sections.iter().find(|section| section.label.ends_with("PRIVATE KEY")) else {
            return Err(self.error(
                "it has no private key in PEM format (BEGIN PRIVATE KEY); convert DER with `openssl pkey -inform der -in FILE`, and PKCS #12 with `openssl pkcs12 -nocerts -noenc -in FILE`",
            ));
        };
        // The library's own errors would quote the key.
        let pem = key.strict(&key.label);
        PrivateKeyDer::from_pem_slice(pem.as_bytes()).map_err(|_| {
            self.error(if pem.contains("ENCRYPTED") {
                "the key is encrypted; decrypt it with `openssl pkey`"
            } else {
                "it is not valid PEM"
            })
        })
    }
}

fn is_certificate(section: &Section) -> bool {
    matches!(&section.label[..], "CERTIFICATE" | "TRUSTED CERTIFICATE" | "X509 CERTIFICATE")
}

/// The DER sequence at the beginning, if it has a length of one to three bytes in the long form.
fn first_element(der: &[u8]) -> Option<&[u8]> {
    let [0x30, form @ 0x81..=0x83, rest @ ..] = der else { return None };
    let digits = rest.get(..usize::from(form - 0x80))?;
    der.get(..2 + digits.len() + digits.iter().fold(0, |length, digit| length << 8 | usize::from(*digit)))
}

/// A certificate chain with its private key.
///
/// # Errors
/// One of the files is malformed, or the key does not belong to the first certificate.
pub fn identity(certificate: &PemFile, key: &PemFile) -> Result<CertifiedKey, FileError> {
    let chain = certificate.certificates()?;
    ParsedCertificate::try_from(&chain[0]).map_err(|error| {
        certificate.error(format!("the certificate is malformed or not X.509 version 3 ({error}); `openssl x509 -req` issues version 3 if you add `-extfile <(echo subjectAltName=DNS:HOST)`"))
    })?;
    CertifiedKey::from_der(chain, key.private_key()?, &crate::provider()).map_err(|error| match error {
        rustls::Error::InconsistentKeys(InconsistentKeys::KeyMismatch) => key
            .error(format!("the key does not match the first certificate in {}", certificate.path.display())),
        _ => key.error("unsupported key; use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits. If an ECDSA key lacks its public part, add that with `openssl ec -in FILE`"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(name: &str, text: &str) -> PemFile {
        PemFile { path: name.into(), bytes: text.into() }
    }

    #[test]
    fn every_certificate_of_an_untidy_bundle_is_read() {
        let [one, other] =
            [(); 2].map(|()| rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert);
        let first = one.pem();
        let second = other.pem();
        for text in [
            format!("\u{feff}{first}{second}"),
            format!("{}{second}", first.trim_end()),
            format!("{first}    {}", second.replace('\n', "\n    ")),
            format!("subject=CN=ca\r\n{first}{second}").replace('\n', "\r"),
            format!("{first}{}", second.replace("CERTIFICATE", "TRUSTED CERTIFICATE")),
            format!("# {}\n{first}{second}", second.trim_end().replace('\n', "\n# ")),
        ] {
            let bundle = file("ca.pem", &text);
            assert_eq!(bundle.certificates(), Ok(vec![one.der().clone(), other.der().clone()]), "{text}");
            assert_eq!(bundle.check_sections(), Ok(()));
        }
        assert_eq!(first_element(&[one.der(), &[0x30, 0][..]].concat()), Some(&one.der()[..]));
        for ignored in
            [second.replacen("-----BEGIN", "----BEGIN", 1), second.replace("CERTIFICATE", "X509 CRL")]
        {
            assert!(file("ca.pem", &format!("{first}{ignored}")).check_sections().is_err(), "{ignored}");
        }
    }

    #[test]
    fn utf16_needs_a_byte_order_mark_and_der_is_not_taken_for_it() {
        let certificate = rcgen::generate_simple_self_signed(["ca".to_owned()]).unwrap().cert;
        let read = |bytes: &[u8]| PemFile { path: "ca.pem".into(), bytes: bytes.into() }.certificates();
        let text = format!("\u{feff}{}", certificate.pem());
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert_eq!(read(&utf16), Ok(vec![certificate.der().clone()]));
        assert!(read(&utf16[2..]).unwrap_err().why.contains("UTF-16"));
        assert!(read(certificate.der()).unwrap_err().why.contains("convert DER"));
    }

    #[test]
    fn errors_name_the_file_and_the_cause() {
        let new = || rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
        let one = new();
        let other = new();
        let certificate = one.cert.pem();
        let key = one.signing_key.serialize_pem();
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
