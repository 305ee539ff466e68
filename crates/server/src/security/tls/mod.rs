//! The node's TLS configurations, which follow their files.
//!
//! A thread reads the files every few seconds and on SIGHUP, and compares their contents. Invalid
//! files are logged and change nothing, because a renewal writes one file after the other. Open
//! connections keep the configuration of their handshake, unless their certificate's CA is removed
//! (`client_certificates`).
//!
//! * `configs`: builds the configurations. `inspect`: names and expiry of certificates.
//! * `handshakes`: the thread for the handshakes of clients.

mod client_certificates;
mod configs;
pub(crate) mod handshakes;
mod inspect;

pub(crate) use configs::PeerTls;

use super::locked;
use crate::config::{ClientAuth, Config, TlsFiles, TlsMode};
use crate::error::ServerError;
use client_certificates::{OpenCertificates, Presented, revoke_untrusted};
use observe::metrics::Metrics;
use proto::status::CertificateStatus;
use resp::security::ClientCertificate;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tls::files::{FileError, PemFile};

const RELOAD_INTERVAL: Duration = Duration::from_secs(2);

/// The TLS configurations for clients and for peers.
#[derive(Debug)]
pub(crate) struct Certificates {
    clients: Option<(TlsMode, Reloading<Arc<ServerConfig>>)>,
    peers: Peers,
    reload: SyncSender<()>,
    /// The advertised hosts, each with whether a certificate has named it since the start.
    hosts: Mutex<Vec<(String, bool)>>,
    open: Mutex<OpenCertificates>,
    metrics: Arc<Metrics>,
}

#[derive(Debug)]
enum Peers {
    /// Without a cluster secret, links are not encrypted.
    Plain,
    Generated(PeerTls),
    FromFiles(Box<Reloading<PeerTls>>),
}

/// The contents of a certificate, its key and a CA bundle.
#[derive(Clone, PartialEq, Eq)]
struct Contents {
    certificate: PemFile,
    key: PemFile,
    ca: Option<PemFile>,
    /// Whether the other end must present a certificate of those CAs.
    requires_certificate: bool,
}

impl Contents {
    fn read(files: &TlsFiles, requires_certificate: bool) -> Result<Contents, FileError> {
        Ok(Contents {
            certificate: PemFile::read(&files.certificate)?,
            key: PemFile::read(&files.key)?,
            ca: files.ca.as_deref().map(PemFile::read).transpose()?,
            requires_certificate,
        })
    }
}

/// A configuration that follows its files.
struct Reloading<T> {
    files: TlsFiles,
    state: Mutex<Loaded<T>>,
}

impl<T> std::fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.files.fmt(f)
    }
}

struct Loaded<T> {
    contents: Contents,
    config: T,
    /// The validity of the certificate, then that of the CA bundle.
    validities: Vec<inspect::Validity>,
    /// When the first of the CAs expires.
    first_ca_expiry_s: Option<i64>,
    /// Why the latest reload failed.
    error: Option<FileError>,
}

impl<T: FromFiles> Loaded<T> {
    fn new(contents: Contents) -> Result<Loaded<T>, FileError> {
        let config = T::build(&contents)?;
        let mut validities = vec![inspect::validity_of_chain(&contents.certificate)?];
        validities.extend(contents.ca.as_ref().map(inspect::validity_of_bundle).transpose()?);
        let of_cas = contents.ca.as_ref().map(inspect::validities).transpose()?;
        let first_ca_expiry_s = of_cas.into_iter().flatten().map(|validity| validity.end).min();
        Ok(Loaded { contents, config, validities, first_ca_expiry_s, error: None })
    }

    /// Why the other end would reject the certificate now.
    fn defect(&self) -> Option<FileError> {
        let Contents { certificate, ca, .. } = &self.contents;
        let now_s = now_s();
        if self.validities[0].end <= now_s {
            return Some(certificate.error("the certificate has expired"));
        }
        if self.validities[0].start > now_s {
            let start = jiff::Timestamp::from_second(self.validities[0].start).unwrap_or_default();
            return Some(certificate.error(format!("the certificate is not valid before {start}")));
        }
        let of_ca = |ca: &PemFile| {
            ca.check_sections()
                .and_then(|()| inspect::check_ca_keys(ca))
                .and_then(|()| inspect::check_has_ca(ca))
        };
        let checked = certificate.check_sections().and_then(|()| inspect::check_issuer(certificate, now_s));
        if let Err(defect) = checked.and_then(|()| ca.iter().try_for_each(of_ca)) {
            return Some(defect);
        }
        T::verify(&self.contents).err()
    }
}

fn now_s() -> i64 {
    (crate::os::clock::wall_us() / 1_000_000) as i64
}

/// A configuration that is built from a certificate, its key and a CA bundle.
trait FromFiles: Clone {
    /// The options that name the certificate and the CA bundle.
    const OPTIONS: [&'static str; 2];

    fn build(contents: &Contents) -> Result<Self, FileError>;

    /// Checks the certificate as the other end will.
    fn verify(contents: &Contents) -> Result<(), FileError> {
        inspect::check_server_use(&contents.certificate)
    }
}

impl FromFiles for Arc<ServerConfig> {
    const OPTIONS: [&'static str; 2] = ["tls-cert", "tls-client-ca"];

    fn build(contents: &Contents) -> Result<Self, FileError> {
        configs::for_clients(contents)
    }
}

impl FromFiles for PeerTls {
    const OPTIONS: [&'static str; 2] = ["peer-cert", "peer-ca"];

    fn build(contents: &Contents) -> Result<Self, FileError> {
        PeerTls::from_files(contents)
    }

    fn verify(contents: &Contents) -> Result<(), FileError> {
        inspect::check_server_use(&contents.certificate)?;
        configs::verify_with_own_ca(contents)
    }
}

impl<T: FromFiles> Reloading<T> {
    fn load(files: &TlsFiles, requires_certificate: bool) -> Result<Reloading<T>, ServerError> {
        let loaded = Contents::read(files, requires_certificate).and_then(Loaded::new);
        let loaded = loaded.map_err(|error| ServerError::new(error.to_string()))?;
        if let Some(defect) = loaded.defect() {
            tracing::warn!("{defect}; replace the file");
        }
        let state = Mutex::new(loaded);
        Ok(Reloading { files: files.clone(), state })
    }

    fn config(&self) -> T {
        locked(&self.state).config.clone()
    }

    /// Returns whether the configuration has changed.
    fn reload(&self, metrics: &Metrics) -> bool {
        let before = locked(&self.state).contents.clone();
        let loaded = Contents::read(&self.files, before.requires_certificate)
            .and_then(|contents| (contents != before).then(|| Loaded::<T>::new(contents)).transpose());
        let mut state = locked(&self.state);
        let loaded = loaded.and_then(|loaded| match loaded.as_ref().and_then(Loaded::defect) {
            Some(defect) if state.defect().is_none() => Err(defect),
            _ => Ok(loaded),
        });
        match loaded {
            Ok(Some(loaded)) => {
                *state = loaded;
                tracing::info!("reloaded the TLS files of --{}", T::OPTIONS[0]);
                return true;
            }
            Ok(None) => state.error = None,
            Err(error) if state.error.as_ref() == Some(&error) => {}
            Err(error) => {
                tracing::warn!("{error}; keeping the previous TLS files of --{}", T::OPTIONS[0]);
                metrics.security.tls_reload_failures.inc();
                state.error = Some(error);
            }
        }
        false
    }

    fn report(&self, certificates: &mut Vec<CertificateStatus>, errors: &mut Vec<String>) {
        let state = locked(&self.state);
        let now_s = now_s();
        certificates.extend(T::OPTIONS.iter().zip(&state.validities).map(|(option, validity)| {
            CertificateStatus {
                option: (*option).to_owned(),
                expires_at: validity.end,
                expires_in_s: validity.end - now_s,
                lifetime_s: validity.end - validity.start,
            }
        }));
        errors.extend(state.error.as_ref().map(ToString::to_string));
    }
}

impl Certificates {
    /// Loads the files and starts the thread that follows them. That calls `on_revocation` when it
    /// has revoked the certificates of open connections.
    pub(crate) fn start(
        config: &Config,
        metrics: &Arc<Metrics>,
        on_revocation: impl Fn() + Send + 'static,
    ) -> Result<Arc<Certificates>, ServerError> {
        let clients = config
            .tls
            .as_ref()
            .map(|files| Reloading::load(files, config.client_auth != ClientAuth::Optional));
        let peers = match (&config.peer_tls, &config.secret) {
            (Some(files), _) => Peers::FromFiles(Box::new(Reloading::load(files, true)?)),
            (None, Some(_)) => Peers::Generated(PeerTls::generated()),
            (None, None) => Peers::Plain,
        };
        let (reload, requests) = sync_channel(1);
        let clients = clients.transpose()?.map(|clients| (config.tls_mode, clients));
        let certificates = Arc::new(Certificates {
            clients,
            peers,
            reload,
            hosts: Mutex::default(),
            open: Mutex::default(),
            metrics: metrics.clone(),
        });
        certificates.update_metrics();
        if config.tls.is_some() || config.peer_tls.is_some() {
            let weak = Arc::downgrade(&certificates);
            std::thread::Builder::new()
                .name("quartet-certs".into())
                .spawn(move || follow(&weak, &requests, on_revocation))
                .map_err(|error| ServerError::new(format!("cannot start the node: {error}")))?;
        }
        Ok(certificates)
    }

    /// Whether the client ports use TLS.
    pub(crate) fn client_mode(&self) -> Option<TlsMode> {
        self.clients.as_ref().map(|(mode, _)| *mode)
    }

    /// Whether clients can log in with certificates.
    pub(crate) fn has_client_ca(&self) -> bool {
        self.clients.as_ref().is_some_and(|(_, clients)| clients.files.ca.is_some())
    }

    /// The file of `--tls-client-ca`, if one of its CAs has expired.
    fn client_cas_if_any_expired(&self) -> Option<PemFile> {
        let state = locked(&self.clients.as_ref()?.1.state);
        state.first_ca_expiry_s.filter(|end| *end <= now_s()).and_then(|_| state.contents.ca.clone())
    }

    fn for_clients(&self) -> Option<Arc<ServerConfig>> {
        self.clients.as_ref().map(|(_, clients)| clients.config())
    }

    /// Records the certificate of a handshake that has used `config`.
    fn admit(&self, chain: &[CertificateDer<'static>], config: &Arc<ServerConfig>) -> ClientCertificate {
        let certificate = locked(&self.open).add(chain);
        // A reload during the handshake has not seen it.
        if self.for_clients().is_some_and(|current| !Arc::ptr_eq(&current, config)) {
            self.revoke_untrusted(certificate.as_slice());
        }
        ClientCertificate(certificate.map(|presented| presented as _))
    }

    fn revoke_untrusted(&self, certificates: &[Arc<Presented>]) -> usize {
        self.client_cas().map_or(0, |cas| revoke_untrusted(certificates, &cas))
    }

    fn client_cas(&self) -> Option<PemFile> {
        locked(&self.clients.as_ref()?.1.state).contents.ca.clone()
    }

    /// The configuration for peer links; `None` without a cluster secret.
    pub(crate) fn for_peers(&self) -> Option<PeerTls> {
        match &self.peers {
            Peers::Plain => None,
            Peers::Generated(tls) => Some(tls.clone()),
            Peers::FromFiles(peers) => Some(peers.config()),
        }
    }

    /// Returns whether there are files.
    pub(super) fn reload_now(&self) -> bool {
        !matches!(self.reload.try_send(()), Err(TrySendError::Disconnected(())))
    }

    /// Logs a warning, now and after each reload, for each advertised host that the certificate of
    /// the client ports does not name.
    pub(crate) fn check_hosts(&self, hosts: &[&str]) {
        *locked(&self.hosts) = hosts.iter().map(|host| ((*host).to_owned(), false)).collect();
        self.warn_of_missing_hosts();
    }

    fn warn_of_missing_hosts(&self) {
        let Some((_, clients)) = &self.clients else { return };
        let certificate = locked(&clients.state).contents.certificate.clone();
        for (host, was_named) in locked(&self.hosts).iter_mut() {
            if inspect::is_valid_for(&certificate, host) {
                *was_named = true;
                continue;
            }
            tracing::warn!(
                "the certificate in {} is not valid for the advertised host {host}, so cluster clients will reject this node; add that name, or change --advertise",
                clients.files.certificate.display()
            );
        }
    }

    /// What is wrong with the files of the client ports, apart from their expiry. A certificate may
    /// lack the advertised host on purpose, but not if an earlier one had it.
    pub(super) fn warnings(&self) -> Vec<String> {
        let Some((_, clients)) = &self.clients else { return Vec::new() };
        let state = locked(&clients.state);
        let certificate = state.contents.certificate.clone();
        let mut all = Vec::new();
        if let Some(defect) = state.defect()
            && state.validities[0].end > now_s()
        {
            all.push(defect);
        }
        drop(state);
        for (host, _) in locked(&self.hosts)
            .iter()
            .filter(|(host, was_named)| *was_named && !inspect::is_valid_for(&certificate, host))
        {
            all.push(certificate.error(format!("it no longer names the advertised host {host}")));
        }
        all.iter().map(|error| format!("{}: {}", error.path.display(), error.why)).collect()
    }

    /// The files in use, and the errors of the latest reload.
    pub(super) fn status(&self) -> (Vec<CertificateStatus>, Vec<String>) {
        let mut certificates = Vec::new();
        let mut errors = Vec::new();
        if let Some((_, clients)) = &self.clients {
            clients.report(&mut certificates, &mut errors);
        }
        if let Peers::FromFiles(peers) = &self.peers {
            peers.report(&mut certificates, &mut errors);
        }
        (certificates, errors)
    }

    fn update_metrics(&self) {
        for certificate in self.status().0 {
            self.metrics.security.certificate_expiry(certificate.option, certificate.expires_at);
        }
    }
}

fn follow(certificates: &Weak<Certificates>, requests: &Receiver<()>, on_revocation: impl Fn()) {
    while requests.recv_timeout(RELOAD_INTERVAL) != Err(RecvTimeoutError::Disconnected) {
        let Some(all) = certificates.upgrade() else { return };
        let cas = all.client_cas();
        let clients = all.clients.as_ref().is_some_and(|(_, clients)| clients.reload(&all.metrics));
        let peers = matches!(&all.peers, Peers::FromFiles(peers) if peers.reload(&all.metrics));
        if clients {
            all.warn_of_missing_hosts();
        }
        if all.client_cas() != cas {
            let open = locked(&all.open).all();
            if let count @ 1.. = all.revoke_untrusted(&open) {
                tracing::info!("closing the connections whose CA has left --tls-client-ca: {count}");
                on_revocation();
            }
        }
        if clients || peers {
            all.update_metrics();
        }
    }
}
