//! `certs`: a private CA in a directory, and certificates from it for nodes and users.
//!
//! A renewal keeps the private key if there is one. It then replaces only one file, so a node that
//! reloads its files never sees a certificate and a key that do not match.

use crate::arguments::Certs;
use console::terminal::exit::{Exit, Failure};
use console::terminal::{output, text};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, SerialNumber,
};
use rustls::pki_types::ServerName;
use std::fmt::Display;
use std::fs::Permissions;
use std::io::{ErrorKind, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use time::{Duration, OffsetDateTime};
use tls::files::{PemFile, identity};

const CA: &str = "ca";
const NODE: &str = "node";
const CA_DAYS: u16 = 3650;
/// Certificates are valid from this long ago, for machines whose clocks are behind.
const CLOCK_TOLERANCE: Duration = Duration::HOUR;

pub(crate) fn run(arguments: &Certs) -> Result<Exit, Failure> {
    let nodes = (!arguments.host.is_empty()).then_some(Subject::Nodes(&arguments.host));
    let subjects: Vec<Subject<'_>> =
        nodes.into_iter().chain(arguments.user.iter().map(|user| Subject::User(user))).collect();
    subjects.iter().try_for_each(Subject::check).map_err(Failure::bad_input)?;
    let authority = Authority::open(&arguments.dir).map_err(Failure::bad_input)?;
    let path = |stem: &str, extension: &str| file(&arguments.dir, stem, extension).display().to_string();
    let state = if authority.is_new { "created" } else { "using" };
    output::print(format_args!("{state} the CA {}", path(CA, "crt")))?;
    for subject in &subjects {
        authority.issue(subject, arguments.days).map_err(Failure::bad_input)?;
        let certificate = path(subject.stem(), "crt");
        let key = path(subject.stem(), "key");
        output::print(format_args!("wrote {certificate} and {key}, valid for {} days", arguments.days))?;
    }
    Ok(Exit::Done)
}

/// The owner of a certificate.
pub(crate) enum Subject<'a> {
    /// Nodes with these host names and IP addresses. The certificate also works on peer links.
    Nodes(&'a [String]),
    User(&'a str),
}

impl Subject<'_> {
    fn stem(&self) -> &str {
        match self {
            Subject::Nodes(_) => NODE,
            Subject::User(name) => name,
        }
    }

    fn check(&self) -> Result<(), String> {
        match self {
            Subject::Nodes(hosts) => {
                let is_valid =
                    |host: &str| ServerName::try_from(host.strip_prefix("*.").unwrap_or(host)).is_ok();
                match hosts.iter().find(|host| !is_valid(host)) {
                    Some(host) => {
                        Err(format!("--host {host:?} is not a host name or an IP address; omit any port"))
                    }
                    None => Ok(()),
                }
            }
            Subject::User(name) if [CA, NODE].contains(name) || name.contains('/') => {
                Err(format!("--user {name:?} cannot be used as a file name in this directory"))
            }
            Subject::User(name) => match proto::acl::check_name(name.as_bytes()) {
                Ok(_) if !name.is_empty() => Ok(()),
                _ => Err(format!("--user {name:?} is not a valid user name")),
            },
        }
    }
}

/// The CA of a directory.
pub(crate) struct Authority {
    dir: PathBuf,
    issuer: Issuer<'static, KeyPair>,
    is_new: bool,
}

impl Authority {
    /// Loads the CA, or creates it if the directory has none.
    pub(crate) fn open(dir: &Path) -> Result<Authority, String> {
        std::fs::create_dir_all(dir).map_err(|error| at(dir, error))?;
        let path = file(dir, CA, "crt");
        let key_path = file(dir, CA, "key");
        let is_new = !path.exists();
        if is_new {
            let mut params = params(
                &format!("Quartet CA {:x}", OffsetDateTime::now_utc().unix_timestamp_nanos()),
                CA_DAYS,
            )?;
            params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
            params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
            let certificate = params.self_signed(&key(&key_path)?).map_err(|error| at(&path, error))?;
            write(&path, &certificate.pem(), 0o644)?;
        }
        let read = |path| PemFile::read(path).map_err(|error| error.to_string());
        identity(&read(&path)?, &read(&key_path)?).map_err(|error| error.to_string())?;
        let pem = text::read(&path).map_err(|error| at(&path, error))?;
        let issuer = Issuer::from_ca_cert_pem(&pem, key(&key_path)?).map_err(|error| at(&path, error))?;
        Ok(Authority { dir: dir.to_owned(), issuer, is_new })
    }

    /// Writes or renews a certificate.
    pub(crate) fn issue(&self, subject: &Subject<'_>, days: u16) -> Result<(), String> {
        let path = file(&self.dir, subject.stem(), "crt");
        // A user name has no spaces, so the nodes' certificate cannot log in.
        let mut params = params(if let Subject::User(name) = subject { name } else { "Quartet node" }, days)?;
        params.is_ca = IsCa::ExplicitNoCa;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        // Strict clients, such as Python 3.13, require it.
        params.use_authority_key_identifier_extension = true;
        if let Subject::Nodes(hosts) = subject {
            params.subject_alt_names =
                CertificateParams::new(*hosts).map_err(|error| at(&path, error))?.subject_alt_names;
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }
        let key = key(&file(&self.dir, subject.stem(), "key"))?;
        write(&path, &params.signed_by(&key, &self.issuer).map_err(|error| at(&path, error))?.pem(), 0o644)
    }
}

fn params(common_name: &str, days: u16) -> Result<CertificateParams, String> {
    let mut params = CertificateParams::default();
    let now = OffsetDateTime::now_utc();
    let mut serial = [0; 16];
    tls::provider().secure_random.fill(&mut serial).map_err(|_| "the system has no source of randomness")?;
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    params.not_before = now - CLOCK_TOLERANCE;
    params.not_after = now + Duration::days(days.into());
    Ok(params)
}

/// Loads a private key, or creates it.
fn key(path: &Path) -> Result<KeyPair, String> {
    match text::read(path) {
        Ok(pem) => {
            KeyPair::from_pem(&pem).map_err(|_| at(path, "it is not a private key in PKCS #8 PEM format"))
        }
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let key = KeyPair::generate().map_err(|error| at(path, error))?;
            write(path, &key.serialize_pem(), 0o600).map(|()| key)
        }
        Err(error) => Err(at(path, error)),
    }
}

/// Replaces a file atomically.
fn write(path: &Path, text: &str, mode: u32) -> Result<(), String> {
    let replace = || {
        let mut file = tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?;
        file.write_all(text.as_bytes())?;
        file.as_file().set_permissions(Permissions::from_mode(mode))?;
        file.as_file().sync_all()?;
        file.persist(path).map(drop).map_err(|failed| failed.error)
    };
    replace().map_err(|error| at(path, error))
}

fn file(dir: &Path, stem: &str, extension: &str) -> PathBuf {
    dir.join(format!("{stem}.{extension}"))
}

fn at(path: &Path, why: impl Display) -> String {
    format!("{}: {why}", path.display())
}
