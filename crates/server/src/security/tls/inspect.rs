//! Reads the names and the validity of X.509 certificates.

use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use std::ops::Range;
use tls::files::{FileError, PemFile};
use x509_parser::extensions::GeneralName;
use x509_parser::parse_x509_certificate;

/// From and until when a certificate is valid, in seconds since the Unix epoch.
pub(super) type Validity = Range<i64>;

fn validities(file: &PemFile) -> Result<Vec<Validity>, FileError> {
    let validity = |(der, number): (_, usize)| match parse_x509_certificate(der) {
        Ok((_, parsed)) => {
            Ok(parsed.validity().not_before.timestamp()..parsed.validity().not_after.timestamp())
        }
        Err(error) => Err(file.error(format!("certificate {number} is malformed: {error}"))),
    };
    file.certificates()?.iter().map(|der| &der[..]).zip(1..).map(validity).collect()
}

/// A chain is valid until its first certificate expires.
pub(super) fn validity_of_chain(file: &PemFile) -> Result<Validity, FileError> {
    Ok(validities(file)?.into_iter().min_by_key(|validity| validity.end).unwrap_or_default())
}

/// A CA bundle is usable until its last certificate expires. It has two CAs during a rotation.
pub(super) fn validity_of_bundle(file: &PemFile) -> Result<Validity, FileError> {
    Ok(validities(file)?.into_iter().max_by_key(|validity| validity.end).unwrap_or_default())
}

/// Whether clients accept the file's first certificate for this host.
pub(super) fn is_valid_for(file: &PemFile, host: &str) -> bool {
    let (Ok(chain), Ok(name)) = (file.certificates(), ServerName::try_from(host)) else { return false };
    ParsedCertificate::try_from(&chain[0])
        .and_then(|first| rustls::client::verify_server_name(&first, &name))
        .is_ok()
}

/// Checks that the file's first certificate may identify a server.
pub(super) fn check_server_use(file: &PemFile) -> Result<(), FileError> {
    let chain = file.certificates()?;
    let Ok((_, certificate)) = parse_x509_certificate(&chain[0]) else { return Ok(()) };
    match certificate.extended_key_usage() {
        Ok(Some(usage)) if !usage.value.server_auth => {
            Err(file.error("the certificate does not allow server authentication"))
        }
        _ => Ok(()),
    }
}

/// The users that a client certificate can name: its URI names, then its common name.
pub(super) fn user_names(der: &[u8]) -> Vec<String> {
    let Ok((_, certificate)) = parse_x509_certificate(der) else { return Vec::new() };
    let alternatives = certificate.subject_alternative_name().ok().flatten();
    let uris =
        alternatives.iter().flat_map(|names| &names.value.general_names).filter_map(|name| match name {
            GeneralName::URI(uri) => Some(*uri),
            _ => None,
        });
    let common = certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok());
    uris.chain(common).map(str::to_owned).collect()
}
