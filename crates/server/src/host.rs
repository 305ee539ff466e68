//! The process as the frontends see it: its clocks, resources, audit log, certificates and files.

use crate::backup::exported_keys::Selection;
use crate::backup::rdb_jobs::RdbJobs;
use crate::config::Config;
use crate::conflicts;
use crate::error::ServerError;
use crate::faults::FaultCommand;
use crate::incidents::{Counters, Incidents};
use crate::os::clock::{self, Clock};
use crate::os::{memory, process, random};
use crate::process_status::{Surroundings, process_status};
use crate::security::audit::AuditLog;
use crate::security::locked;
use crate::security::tls::Certificates;
use crate::setup::Setup;
use bytes::Bytes;
use observe::metrics::Metrics;
use proto::status::{FaultsStatus, Status};
use proto::time::Mono;
use proto::values::reply::Reply;
use resp::security::{NodeUsers, Record, Security, SecurityOptions};
use resp::{CpuClock, Host, NodeFigures, RdbContent, RdbFile, Resident};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

/// All threads of a node share it.
#[derive(Debug)]
pub(crate) struct ProcessHost {
    pub audit: AuditLog,
    pub certificates: Arc<Certificates>,
    /// Set before the node serves clients.
    pub rdb_jobs: OnceLock<Arc<RdbJobs>>,
    pub setup: Setup,
    faults: Mutex<FaultsStatus>,
    incidents: Mutex<Incidents>,
    clock: Clock,
    metrics: Arc<Metrics>,
    surroundings: Surroundings,
}

impl ProcessHost {
    /// Loads the certificates, opens the audit log, and creates the users of the options.
    pub(crate) fn start(
        config: &Config,
        is_exposed: bool,
        max_clients: usize,
        metrics: &Arc<Metrics>,
    ) -> Result<(Arc<ProcessHost>, Arc<Security>), ServerError> {
        let password = config.password.as_deref();
        let admin_password = config.admin_password.as_deref();
        let users = Arc::new(NodeUsers::new(password, admin_password, config.client_auth));
        let rechecked = users.clone();
        let host = Arc::new(ProcessHost {
            certificates: Certificates::start(config, metrics, move || rechecked.recheck_connections())?,
            audit: AuditLog::start(config.audit_log.as_deref(), config.audit_log_bytes, metrics)?,
            rdb_jobs: OnceLock::new(),
            setup: Setup::of(config),
            faults: Mutex::default(),
            incidents: Mutex::default(),
            clock: Clock::start(),
            metrics: metrics.clone(),
            surroundings: Surroundings::of(config, max_clients),
        });
        let has_client_ca = host.certificates.has_client_ca();
        let is_audited = host.audit.is_on();
        let options =
            SecurityOptions { is_exposed, allows_open: config.allows_open, has_client_ca, is_audited };
        Ok((host.clone(), Security::new(users, options, host, metrics.clone())))
    }

    /// Sets the faults that the status shows from now on.
    pub(crate) fn show_faults(&self, view: FaultsStatus) {
        *locked(&self.faults) = view;
    }

    /// Reads the counters for the status.
    pub(crate) fn sample_incidents(&self, core: &node::Core) {
        let others = core.metadata().members.iter().filter(|(node, _)| **node != core.node());
        let members = others.map(|(node, member)| (*node, member.incarnation)).collect();
        locked(&self.incidents).sample(Counters::read(&self.metrics), &members, self.clock.mono());
    }

    pub(crate) fn allows_faults(&self) -> bool {
        locked(&self.faults).allowed
    }

    /// Adds the driver's part to the status of the cores.
    pub(crate) fn full_status(&self, figures: &NodeFigures, security: &Security) -> Status {
        let faults = locked(&self.faults).clone();
        let incidents = locked(&self.incidents).status(figures.stats.oldest_unresolved, self.clock.mono());
        let setup = self.setup.status(&security.users.table());
        Status {
            faults,
            delays: figures.delays.clone(),
            conflict_file: conflicts::file_status(&self.metrics),
            process: process_status(&self.metrics, &figures.status, self.surroundings, incidents, setup),
            security: self.security_status(security),
            ..figures.status.clone()
        }
    }
}

impl Host for ProcessHost {
    fn mono(&self) -> Mono {
        self.clock.mono()
    }

    fn wall_us(&self) -> u64 {
        clock::wall_us()
    }

    fn fill_random(&self, bytes: &mut [u8]) {
        random::fill(bytes);
    }

    fn sleep(&self, span: Duration) {
        std::thread::sleep(span);
    }

    fn cpu_clock(&self) -> CpuClock {
        Some(clock::thread_cpu_time)
    }

    fn sampled_data_bytes(&self) -> u64 {
        crate::workers::compactor::data_bytes()
    }

    fn peak_data_bytes(&self, now_bytes: u64) -> u64 {
        crate::workers::compactor::peak_data_bytes(now_bytes)
    }

    fn process(&self) -> (&'static str, u32) {
        (std::env::consts::OS, std::process::id())
    }

    fn cpu_s(&self) -> (f64, f64) {
        process::cpu_s()
    }

    fn resident(&self) -> Resident {
        memory::resident()
    }

    fn total_memory_bytes(&self) -> u64 {
        memory::total_bytes()
    }

    fn audit(&self, record: Record) {
        self.audit.write(|| record);
    }

    fn status(&self, figures: &NodeFigures, security: &Security) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&self.full_status(figures, security))
    }

    fn check_fault(&self, words: &[Bytes]) -> Result<(), Reply> {
        FaultCommand::from_words(words).map(drop).map_err(|error| error.reply())
    }

    fn start_rdb_file(&self, content: RdbContent) -> Result<Box<dyn RdbFile>, Reply> {
        let mut selection = Selection { has_libraries: content.has_libraries, ..Selection::default() };
        selection.prefixes.retain(|_| content.has_keys);
        let jobs = self.rdb_jobs.get().expect("the runtime has set it");
        Ok(Box::new(jobs.start(content.members, selection)?))
    }
}
