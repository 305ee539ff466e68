//! Reads the names and the validity of X.509 certificates.

use rustls::pki_types::ServerName;
use rustls::server::ParsedCertificate;
use std::ops::Range;
use tls::files::{FileError, PemFile};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::parse_x509_certificate;

/// From and until when a certificate is valid, in seconds since the Unix epoch.
pub(super) type Validity = Range<i64>;

pub(super) fn validities(file: &PemFile) -> Result<Vec<Validity>, FileError> {
    let validity = |(der, number): (_, usize)| match parse_x509_certificate(der) {
        Ok((_, parsed)) => {
            Ok(parsed.validity().not_before.timestamp()..parsed.validity().not_after.timestamp())
        }
        Err(error) => Err(file.error(format!("certificate {number} is malformed: {error}"))),
    };
    file.certificates()?.iter().map(|der| &der[..]).zip(1..).map(validity).collect()
}

/// A chain is valid while its first certificate and that certificate's issuer are. Further ones may
/// be cross-signed roots, which clients do not need.
pub(super) fn validity_of_chain(file: &PemFile) -> Result<Validity, FileError> {
    let chain = file.certificates()?;
    let validities = validities(file)?;
    let issuers = chain.iter().zip(&validities).skip(1).filter(|(other, _)| is_issuer(other, &chain[0]));
    let own = &validities[0];
    let issuer = issuers.map(|(_, validity)| validity).max_by_key(|it| it.end);
    Ok(issuer.map_or(own.clone(), |issuer| own.start.max(issuer.start)..own.end.min(issuer.end)))
}

/// Whether the name and the key identifier of a certificate are those of another's issuer.
fn is_issuer(issuer: &[u8], subject: &[u8]) -> bool {
    fn key_id<'a>(certificate: &'a X509Certificate<'_>, of_issuer: bool) -> Option<&'a [u8]> {
        certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) if of_issuer => Some(id.key_identifier.as_ref()?.0),
            ParsedExtension::SubjectKeyIdentifier(id) if !of_issuer => Some(id.0),
            _ => None,
        })
    }
    let (Ok((_, issuer)), Ok((_, subject))) =
        (parse_x509_certificate(issuer), parse_x509_certificate(subject))
    else {
        return false;
    };
    issuer.subject().to_string() == subject.issuer().to_string()
        && key_id(&issuer, false).zip(key_id(&subject, true)).is_none_or(|(own, wanted)| own == wanted)
}

/// Checks that the intermediates of a chain, unless they have all expired, include the issuer of
/// its first certificate.
pub(super) fn check_issuer(file: &PemFile, now_s: i64) -> Result<(), FileError> {
    let chain = file.certificates()?;
    let validities = validities(file)?;
    if validities[1..].iter().all(|it| it.end <= now_s) || chain.iter().any(|it| is_issuer(it, &chain[0])) {
        return Ok(());
    }
    Err(file.error("none of the further certificates has issued the first one; append its intermediate CA"))
}

/// Checks that a bundle has a CA, or a self-signed certificate, which can vouch for itself.
pub(super) fn check_has_ca(file: &PemFile) -> Result<(), FileError> {
    let can_issue =
        |der: &[u8]| is_issuer(der, der) || parse_x509_certificate(der).is_ok_and(|(_, it)| it.is_ca());
    if file.certificates()?.iter().any(|der| can_issue(der)) {
        Ok(())
    } else {
        Err(file.error("it has no CA certificate; use that of the issuer"))
    }
}

/// Checks that the certificates of each CA can be verified.
pub(super) fn check_ca_keys(file: &PemFile) -> Result<(), FileError> {
    const P_521: &str = "1.3.132.0.35";
    let is_unsupported = |der: &[u8]| {
        let Ok((_, ca)) = parse_x509_certificate(der) else { return false };
        let curve = ca.public_key().algorithm.parameters.as_ref().and_then(|it| it.as_oid().ok());
        curve.is_some_and(|curve| curve.to_id_string() == P_521)
    };
    match file.certificates()?.iter().position(|der| is_unsupported(der)) {
        Some(at) => Err(file.error(format!(
            "CA {} has a P-521 key, whose certificates cannot be verified; use P-256, P-384, Ed25519 or RSA",
            at + 1
        ))),
        None => Ok(()),
    }
}

/// Whether a certificate has expired. A resumed session does not verify it again.
pub(super) fn has_expired(der: &[u8], now_s: i64) -> bool {
    parse_x509_certificate(der).is_ok_and(|(_, it)| it.validity().not_after.timestamp() < now_s)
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
