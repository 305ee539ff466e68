//! The resources that a node needs before it has a core: sockets, the poll, signals and the clock.
//!
//! Every port is bound here, before the node stores an identity or bootstraps a cluster. So a port
//! that is in use fails the start without side effects.

use crate::backup::rdb_jobs::RdbJobs;
use crate::config::Config;
use crate::conflicts::ConflictQueue;
use crate::disk::DataDirDisk;
use crate::driver::watchdog::Watchdog;
use crate::error::ServerError;
use crate::faults::Faults;
use crate::frontends::http::{AllowedHosts, Calls, HttpThread, Settings as HttpSettings, channel};
use crate::frontends::redis::{Listener, Negotiator};
use crate::host::ProcessHost;
use crate::links::{LinkSecurity, Links, is_loopback};
use crate::os::clock::Clock;
use crate::os::clock_trust::ClockTrust;
use crate::os::descriptors;
use crate::os::poller::Poller;
use crate::os::signals::Signals;
use crate::security::tls::handshakes::Handshakes;
use metadata::Address;
use mio::net::TcpListener;
use mio::{Events, Interest, Poll, Token, Waker};
use observe::metrics::Metrics;
use proto::commands::consistency::Consistency;
use resp::security::Security;
use resp::{Budgets, Mode, Port, Sentinel};
use socket2::{Domain, Socket, Type};
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;
use storage::metadata_copy;

pub(crate) const WAKER: usize = 0;
pub(crate) const SIGNALS: usize = 1;
pub(crate) const LINKS: usize = 2;
pub(crate) const RESP: usize = LINKS + Links::TOKENS;
/// The listen backlog. It equals Redis's, because all clients may connect at once after a failover.
/// Linux caps it at `net.core.somaxconn`.
const BACKLOG: i32 = 511;
pub(crate) const EVENTS_PER_POLL: usize = 1024;
pub(crate) const SCRATCH_BYTES: usize = 256 * 1024;

/// The resources that a node uses from startup to shutdown.
pub(crate) struct Runtime {
    pub poll: Poll,
    pub events: Events,
    poller: Poller,
    pub waker: Arc<Waker>,
    pub clock: Clock,
    pub clock_trust: ClockTrust,
    pub signals: Signals,
    pub links: Links,
    /// The newest peer protocol version of the nodes that took part in bootstrap, by data directory
    /// id.
    pub bootstrap_versions: BTreeMap<u128, u8>,
    pub resp_listener: Option<TcpListener>,
    /// The level ports, the standalone port and the sentinel port.
    pub more_listeners: Vec<Listener>,
    pub resp_address: SocketAddr,
    pub http: HttpThread,
    pub calls: Calls,
    pub metrics: Arc<Metrics>,
    pub conflicts: Arc<ConflictQueue>,
    pub watchdog: Arc<Watchdog>,
    /// The memory for large values of all frontends.
    pub budgets: Budgets,
    /// Open client connections of all frontends.
    pub open: Arc<AtomicUsize>,
    /// The limit for `open`.
    pub max_clients: usize,
    pub security: Arc<Security>,
    /// The state of SENTINEL.
    pub sentinel: Arc<Sentinel>,
    pub host: Arc<ProcessHost>,
    /// The TLS handshakes of Redis clients, until the first worker takes them over.
    pub negotiator: Negotiator,
    /// The buffer for reads: one for all sockets, because they are read one after the other.
    pub scratch: Vec<u8>,
    pub data_dir: std::path::PathBuf,
}

impl Runtime {
    /// Binds every port and starts the HTTP thread.
    pub(crate) fn new(config: &Config) -> Result<Runtime, ServerError> {
        let max_clients = descriptors::raise_limit(config.max_clients, config.wanted_cores());
        let resp_std = bind(config, config.resp_port, "--resp-port")?;
        let http_std = bind(config, config.http_port, "--http-port")?;
        let peer_std = bind(config, config.peer_port, "--peer-port")?;
        let mut more_std = Vec::new();
        for (ladder, port) in &config.level_ports {
            let consistency = Consistency { ladder: Some(*ladder), ..Consistency::default() };
            more_std.push((Port { consistency, mode: Mode::Cluster }, bind(config, *port, "--level-port")?));
        }
        if let Some(port) = config.standalone_port {
            more_std.push((
                Port { mode: Mode::Standalone(port), ..Port::default() },
                bind(config, port, "--standalone-port")?,
            ));
        }
        if let Some(port) = config.sentinel_port {
            more_std.push((
                Port { mode: Mode::Sentinel(port), ..Port::default() },
                bind(config, port, "--sentinel-port")?,
            ));
        }
        let address = |listener: &std::net::TcpListener| listener.local_addr();
        let metrics = Arc::new(Metrics::new());
        metrics.node.started(env!("CARGO_PKG_VERSION"), crate::os::clock::wall_us() / 1_000_000);
        let is_exposed = address(&resp_std).is_ok_and(|address| !is_loopback(&address));
        let (host, security) = ProcessHost::start(config, is_exposed, max_clients, &metrics)?;
        if metadata_copy::is_damaged(&mut DataDirDisk::new(&config.data)).unwrap_or(true) {
            security.users.lock();
        }
        let make = || -> io::Result<Runtime> {
            let poll = Poll::new()?;
            let waker = Arc::new(Waker::new(poll.registry(), Token(WAKER))?);
            let mut signals = Signals::install()?;
            poll.registry().register(&mut signals.pipe, Token(SIGNALS), Interest::READABLE)?;
            let resp_address = address(&resp_std)?;
            let peer_address = address(&peer_std)?;
            if config.secret.is_none() && !is_loopback(&peer_address) {
                tracing::warn!(
                    "no cluster secret is set, so only peers on this machine are accepted; set the same secret on all nodes (--cluster-secret-file or QUARTET_CLUSTER_SECRET)"
                );
            }
            if config.allow_faults {
                tracing::warn!(
                    "--allow-faults is set: any client can partition or pause this node (`quartet fault`); do not use it in production"
                );
            }
            let link_security = LinkSecurity::new(config, host.certificates.clone());
            let handshakes = Handshakes::start(&host.certificates)?;
            let negotiator = Negotiator::new(handshakes.clone(), max_clients, &waker);
            let open = Arc::new(AtomicUsize::new(0));
            let peers = mio_listener(peer_std)?;
            let faults = Faults::new(config.allow_faults);
            let links = Links::new(peers, link_security, poll.registry(), LINKS, &waker, &metrics, faults)?;
            let (handoff, calls) =
                channel(waker.clone(), metrics.clone(), host.clone(), security.clone(), max_clients);
            let rdb_jobs = RdbJobs::new(config.data.clone(), handoff.clone().into_relay(), metrics.clone());
            host.rdb_jobs.get_or_init(|| rdb_jobs);
            let watchdog = Watchdog::start(links.busy_notices())?;
            let conflicts = ConflictQueue::new(&config.data, metrics.clone());
            let budgets = Budgets::new(metrics.clone());
            let http_settings = HttpSettings {
                budgets: budgets.clone(),
                conflicts: conflicts.clone(),
                security: security.clone(),
                allowed_hosts: AllowedHosts::of(config),
                handshakes,
                metrics_password: config.metrics_password.clone(),
                ladder: config.http_level,
                watchdog: watchdog.clone(),
            };
            let http = HttpThread::start(
                http_std,
                handoff,
                http_settings,
                open.clone(),
                max_clients,
                metrics.clone(),
            )?;
            Ok(Runtime {
                sentinel: Arc::new(Sentinel::new(config.sentinel_names.clone(), config.client_ports())),
                host,
                poll,
                events: Events::with_capacity(EVENTS_PER_POLL),
                poller: Poller::default(),
                waker,
                clock: Clock::start(),
                clock_trust: ClockTrust::new(config.trusts_clock),
                signals,
                links,
                bootstrap_versions: BTreeMap::new(),
                resp_listener: Some(mio_listener(resp_std)?),
                more_listeners: more_std
                    .into_iter()
                    .map(|(port, listener)| Ok(Listener { listener: mio_listener(listener)?, port }))
                    .collect::<io::Result<_>>()?,
                resp_address,
                http,
                calls,
                metrics,
                conflicts,
                watchdog,
                budgets,
                open,
                max_clients,
                security,
                negotiator,
                scratch: vec![0; SCRATCH_BYTES],
                data_dir: config.data.clone(),
            })
        };
        make().map_err(|error| ServerError::new(format!("cannot start the node: {error}")))
    }

    /// Waits for events, for at most `at_most`.
    pub(crate) fn wait(&mut self, at_most: Duration) -> Result<(), ServerError> {
        let waited = self.poller.wait(&mut self.poll, &mut self.events, at_most);
        self.signals.log_ignored(|| self.host.reload());
        waited.map_err(|error| ServerError::new(format!("cannot poll for network events: {error}")))
    }
}

fn bind(config: &Config, port: u16, option: &str) -> Result<std::net::TcpListener, ServerError> {
    let shown = Address::new(&config.listen, port);
    let found = (config.listen.as_str(), port).to_socket_addrs().ok().and_then(|mut found| found.next());
    let Some(address) = found else {
        return Err(ServerError::new(format!(
            "cannot listen on {shown}: {} is not an address of this machine; change --listen",
            config.listen
        )));
    };
    listen(address).map_err(|error| {
        ServerError::new(match error.kind() {
            ErrorKind::AddrInUse => format!(
                "cannot listen on {shown}: the port is in use by another process, possibly this node; stop that process or change {option}"
            ),
            ErrorKind::AddrNotAvailable => {
                format!("cannot listen on {shown}: {} is not an address of this machine; change --listen", config.listen)
            }
            ErrorKind::PermissionDenied => {
                format!("cannot listen on {shown}: permission denied; set {option} to 1024 or higher")
            }
            _ => format!("cannot listen on {shown}: {error}"),
        })
    })
}

fn listen(address: SocketAddr) -> io::Result<std::net::TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(true)?; // so a port is free again as soon as its node has ended
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn mio_listener(listener: std::net::TcpListener) -> io::Result<TcpListener> {
    listener.set_nonblocking(true)?;
    Ok(TcpListener::from_std(listener))
}
