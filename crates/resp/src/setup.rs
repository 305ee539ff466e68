//! Builds the frontends and the script interpreters of one node.

use crate::security::scripts::Audited;
use crate::security::{ClientAuth, NodeUsers, Security, SecurityOptions};
use crate::state::context::{Common, Shared};
use crate::state::script_diagnostics::WithDiagnostics;
use crate::state::settings::Settings;
use crate::state::slow_log::SlowLog;
use crate::state::startup::Startup;
use crate::{Budgets, ClientPorts, Host, RespFrontend, Sentinel};
use core::net::SocketAddr;
use node::Core;
use observe::metrics::Metrics;
use proto::limits::{DEFAULT_MAX_CLIENTS, DEFAULT_SCRIPT_BUDGET};
use proto::request::script::Interpreter;
use proto::time::Mono;
use scripts::LuaScripts;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

/// The options of one start of a node, and the state that its frontends share with the driver.
#[derive(Debug)]
pub struct NodeSetup {
    /// The operating system and the driver.
    pub host: Arc<dyn Host>,
    /// The users and the audit log.
    pub security: Arc<Security>,
    /// The state of `SENTINEL`.
    pub sentinel: Arc<Sentinel>,
    /// The metrics.
    pub metrics: Arc<Metrics>,
    /// The memory for requests and replies, including those of the HTTP API.
    pub budgets: Budgets,
    /// The open client connections, including those of the HTTP API.
    pub open: Arc<AtomicUsize>,
    /// The limit for `open`, at most `MAX_CONNECTIONS`.
    pub max_clients: usize,
    /// How many clients beyond that are accepted briefly, to send them the error.
    pub max_lingering: usize,
    /// The settings `bind` and `port`, as the operator has given them.
    pub bind: (String, u16),
    /// The address of the main port.
    pub listening: SocketAddr,
    /// Whether the node was started with a password.
    pub has_password: bool,
    /// Whether `DEBUG` may stall the node.
    pub allows_debug: bool,
    /// The initial value of `script-budget`.
    pub script_budget: u64,
}

impl NodeSetup {
    /// A node with the default limits, and without passwords, audit log or optional ports.
    pub fn new(host: Arc<dyn Host>, listening: SocketAddr) -> NodeSetup {
        let metrics = Arc::new(Metrics::new());
        let users = Arc::new(NodeUsers::new(None, None, ClientAuth::default()));
        NodeSetup {
            security: Security::new(users, SecurityOptions::default(), host.clone(), metrics.clone()),
            sentinel: Arc::new(Sentinel::new(vec!["mymaster".to_owned()], ClientPorts::default())),
            host,
            budgets: Budgets::new(metrics.clone()),
            metrics,
            open: Arc::default(),
            max_clients: DEFAULT_MAX_CLIENTS,
            max_lingering: crate::MAX_LINGERING,
            bind: (listening.ip().to_string(), listening.port()),
            listening,
            has_password: false,
            allows_debug: false,
            script_budget: DEFAULT_SCRIPT_BUDGET,
        }
    }

    /// Gives each core of the node its interpreter, and returns their frontends in the same order.
    pub fn start<'a>(self, cores: impl IntoIterator<Item = &'a mut Core>, now: Mono) -> Vec<RespFrontend> {
        self.start_with(cores, now, |interpreter| interpreter)
    }

    /// Like `start`, for a driver that wraps each interpreter, for example to let scripts take
    /// virtual time.
    pub fn start_with<'a>(
        self,
        cores: impl IntoIterator<Item = &'a mut Core>,
        now: Mono,
        wrap: impl Fn(Box<dyn Interpreter>) -> Box<dyn Interpreter>,
    ) -> Vec<RespFrontend> {
        let settings = Settings::new(self.bind.0.clone(), self.bind.1, self.has_password, self.max_clients);
        settings.script_budget().set(self.script_budget);
        let common = Common {
            slow_log: SlowLog::new(&settings),
            settings,
            accounts: Default::default(),
            board: Arc::default(),
            startup: Startup::new(&self, now),
        };
        let start_worker = |core: &mut Core| {
            self.budgets.follow_limit(core.memory_limit_bytes());
            core.run_scripts_with(wrap(self.interpreter(&common)));
            let mut frontend = RespFrontend::new(core, self.open.clone(), Shared::new(&self, common.clone()));
            frontend.post_figures(core, core.latest_time());
            frontend
        };
        cores.into_iter().map(start_worker).collect()
    }

    fn interpreter(&self, common: &Common) -> Box<dyn Interpreter> {
        let lua = LuaScripts::new(common.settings.script_budget().clone(), self.host.cpu_clock());
        let interpreter = WithDiagnostics(lua, common.slow_log.clone(), self.host.clone());
        Box::new(Audited { interpreter, security: self.security.clone() })
    }
}
