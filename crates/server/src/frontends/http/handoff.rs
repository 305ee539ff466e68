//! Passes calls from the HTTP thread to the core: one channel and the event loop's waker for the
//! calls, and a one-shot channel for each reply.

use crate::admin;
use crate::faults::{FaultClient, FaultCommand, FaultError, FaultErrorKind, Report};
use crate::host::ProcessHost;
use bytes::Bytes;
use mio::Waker;
use node::Core;
use observe::metrics::{Metrics, OutcomeClass};
use proto::ids::{ClusterId, ConnectionId, GroupId, NodeId, RequestId};
use proto::limits::{DEFAULT_MAX_CLIENTS, MAX_NODES};
use proto::request::command::Request;
use proto::request::error::{ErrorKind, Failure};
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Outcome};
use proto::time::{Mono, Now};
use proto::values::reply::Reply;
use resp::security::{LOCKED, Security, UsersPhase};
use resp::support::cluster_changes::{self, Accepted, Rejected};
use resp::support::{class_of, cluster_name, members};
use resp::{
    ExchangeRequest, ExchangeResult, ForeignCommand, NodeFigures, RespFrontend, Responder, foreign_connection,
};
use std::cell::LazyCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use tokio::sync::oneshot;
use worker::io::Input;

/// Calls that wait for the loop. A connection has one, one for each member, or a few for the
/// details of a listing.
fn max_calls(max_clients: usize) -> usize {
    max_clients.max(DEFAULT_MAX_CLIENTS) + MAX_NODES
}

/// How a request ended, and what it achieved.
pub(crate) type Completion = (Outcome, Achieved);

/// How a data request is reported.
pub(crate) struct Label {
    /// Its `command` in the metrics.
    pub name: &'static str,
    /// What MONITOR and the slow logs show. A watch has nothing to show.
    pub command: Option<ForeignCommand>,
}

#[allow(clippy::large_enum_variant)] // nearly all are of the large kind
enum Call {
    Data { label: Label, request: Request, responder: oneshot::Sender<Completion> },
    Commands { request: ExchangeRequest, responder: oneshot::Sender<ExchangeResult> },
    Status { responder: oneshot::Sender<Option<String>> },
    Ready { scope: Scope, responder: oneshot::Sender<Result<&'static str, String>> },
    Metrics { responder: oneshot::Sender<String> },
    Members { responder: oneshot::Sender<Option<String>> },
    LogUnready,
    Settings { responder: oneshot::Sender<String> },
    Order { words: Vec<Bytes>, responder: oneshot::Sender<Result<Accepted, Rejected>> },
    Fault { command: FaultCommand, responder: oneshot::Sender<Result<Report, FaultError>> },
    Doctor { responder: oneshot::Sender<Reply> },
    MemberIds { responder: oneshot::Sender<Members> },
    Identity { responder: oneshot::Sender<Identity> },
    RunOn { node: NodeId, words: Vec<Bytes>, route: Route, responder: oneshot::Sender<Reply> },
}

/// The members of the cluster.
pub(super) struct Members {
    pub ids: Vec<NodeId>,
    /// Whether this node was started with `--allow-faults`.
    pub allows_faults: bool,
}

/// This node and its cluster.
pub(super) struct Identity {
    pub node: NodeId,
    pub cluster: ClusterId,
    pub cluster_name: Option<String>,
}

/// How a command reaches another member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Route {
    /// As QUARTET RELAY.
    Links,
    /// As a command of the playground.
    AcrossFaults,
}

/// What a readiness probe asks about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Whether the node can serve every shard now.
    Cluster,
    /// Whether it has caught up since its start. Failures elsewhere do not change this.
    Node,
}

const USERS_CHANGED: &str = "this node has just learned that the users have changed; retry";
const STOPPING: &str = "the node is stopping";

/// A warning only: a node is ready even while its clock is wrong.
const CLOCK_IS_WRONG: &str = "this machine's clock differs from the majority's; synchronize it (NTP); until then this node leads no shard\n";

/// The HTTP thread's end.
#[derive(Clone)]
pub(crate) struct Handoff {
    calls: SyncSender<(Call, UsersAtLogin)>,
    waker: Arc<Waker>,
    metrics: Arc<Metrics>,
    pub(super) login: UsersAtLogin,
}

/// The state of the node's users when a caller logged in.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct UsersAtLogin {
    /// The node had not loaded the cluster's users. If there are any, the caller's calls fail.
    pub is_provisional: bool,
    /// If a revocation has arrived late since this generation, its strong writes fail.
    pub generation: u64,
}

/// The core's end.
pub(crate) struct Calls {
    calls: Receiver<(Call, UsersAtLogin)>,
    security: Arc<Security>,
    in_flight: HashMap<ConnectionId, InFlight>,
    /// Calls that need the figures of all workers: those of the current round, and of the next.
    reporting: Vec<Call>,
    reports: Vec<Call>,
    request_count: u64,
    metrics: Arc<Metrics>,
    fault_commands: Vec<(FaultClient, FaultCommand)>,
    admin_requests: Vec<(admin::Client, admin::Request)>,
    playground_requests: Vec<(NodeId, Vec<Bytes>, oneshot::Sender<Reply>)>,
    host: Arc<ProcessHost>,
    has_been_ready: bool,
    is_stopping: bool,
}

struct InFlight {
    label: Label,
    level: Level,
    started: Mono,
    /// Whether it may wait for a change. That time is not the node's latency.
    blocks: bool,
    responder: oneshot::Sender<Completion>,
}

/// Both ends.
pub(crate) fn channel(
    waker: Arc<Waker>,
    metrics: Arc<Metrics>,
    host: Arc<ProcessHost>,
    security: Arc<Security>,
    max_clients: usize,
) -> (Handoff, Calls) {
    let (sender, receiver) = sync_channel(max_calls(max_clients));
    let calls = Calls {
        calls: receiver,
        security,
        in_flight: HashMap::new(),
        reporting: Vec::new(),
        reports: Vec::new(),
        request_count: 0,
        metrics: metrics.clone(),
        playground_requests: Vec::new(),
        fault_commands: Vec::new(),
        admin_requests: Vec::new(),
        host,
        has_been_ready: false,
        is_stopping: false,
    };
    (Handoff { calls: sender, waker, metrics, login: UsersAtLogin::default() }, calls)
}

fn failed(kind: ErrorKind, why: &str) -> Completion {
    (Outcome::Failed(Failure::new(kind, why)), Achieved::default())
}

impl Handoff {
    async fn call<T>(&self, make: impl FnOnce(oneshot::Sender<T>) -> Call) -> Option<T> {
        self.begin(make).await.ok()
    }

    /// If the call cannot be made, its responder is dropped.
    fn begin<T>(&self, make: impl FnOnce(oneshot::Sender<T>) -> Call) -> oneshot::Receiver<T> {
        let (responder, waiting) = oneshot::channel();
        if self.calls.try_send((make(responder), self.login)).is_ok() {
            let _ = self.waker.wake(); // the loop also wakes by itself
        }
        waiting
    }

    /// The members; `None` while there is no cluster.
    pub(super) async fn member_ids(&self) -> Option<Members> {
        self.call(|responder| Call::MemberIds { responder }).await
    }

    /// This node and its cluster; `None` while there is no cluster.
    pub(super) async fn identity(&self) -> Option<Identity> {
        self.call(|responder| Call::Identity { responder }).await
    }

    /// Starts a command on a member.
    pub(super) fn run_on(&self, node: NodeId, words: Vec<Bytes>, route: Route) -> oneshot::Receiver<Reply> {
        self.begin(|responder| Call::RunOn { node, words, route, responder })
    }

    /// A function with which the node's other threads, which may block, run a command on a member.
    pub(crate) fn into_relay(self) -> crate::backup::rdb_jobs::Relay {
        Box::new(move |node, words| self.run_on(node, words, Route::Links).blocking_recv().ok())
    }

    /// Hands a request to the core.
    pub(crate) async fn data(&self, label: Label, request: Request) -> Completion {
        let responder = self.call(|responder| Call::Data { label, request, responder }).await;
        responder.unwrap_or_else(|| failed(ErrorKind::Closed, "the node is stopping; retry on another node"))
    }

    /// Hands commands to the Redis frontend.
    pub(super) async fn commands(&self, request: ExchangeRequest) -> ExchangeResult {
        let result = self.call(|responder| Call::Commands { request, responder }).await;
        result.unwrap_or_else(|| {
            Err(Failure::new(ErrorKind::Unknown, "the node has stopped; the commands may have run"))
        })
    }

    /// The node's status as JSON; `None` while it has none.
    pub(crate) async fn status(&self) -> Option<String> {
        self.call(|responder| Call::Status { responder }).await.flatten()
    }

    /// Whether the node is ready: `Ok` with a warning (often empty), or `Err` with the reason.
    pub(crate) async fn ready(&self, scope: Scope) -> Result<&'static str, String> {
        self.call(|responder| Call::Ready { scope, responder })
            .await
            .unwrap_or_else(|| Err(STOPPING.to_owned()))
    }

    /// All metrics as text.
    pub(crate) async fn metrics(&self) -> Option<String> {
        self.metrics.node.update_process(crate::os::process::usage());
        self.call(|responder| Call::Metrics { responder }).await
    }

    /// The members and replica moves as JSON; `None` while there is no cluster.
    pub(crate) async fn members(&self) -> Option<String> {
        self.call(|responder| Call::Members { responder }).await.flatten()
    }

    /// The cluster settings as JSON; `None` while there is no cluster.
    pub(crate) async fn settings(&self) -> Option<String> {
        self.call(|responder| Call::Settings { responder }).await
    }

    /// Requests a cluster change, given as the arguments of the Redis command. `None` while the
    /// node is starting or stopping.
    pub(crate) async fn order(&self, words: Vec<Bytes>) -> Option<Result<Accepted, Rejected>> {
        self.call(|responder| Call::Order { words, responder }).await
    }

    /// The reply to QUARTET DOCTOR. `None` while there is no cluster.
    pub(crate) async fn doctor(&self) -> Option<Reply> {
        self.call(|responder| Call::Doctor { responder }).await
    }

    /// Runs a fault command.
    pub(crate) async fn fault(&self, command: FaultCommand) -> Result<Report, FaultError> {
        self.call(|responder| Call::Fault { command, responder }).await.unwrap_or_else(|| {
            Err(FaultError::new(FaultErrorKind::NotReady, "the node is stopping; retry on another node"))
        })
    }
}

impl Calls {
    /// Makes the node ready for `Scope::Node` once `is_ready` holds. It then stays so, unless
    /// it is stuck.
    pub(crate) fn update_readiness(&mut self, is_ready: impl FnOnce() -> bool) {
        self.has_been_ready = self.has_been_ready || is_ready();
    }

    /// Handles all pending calls, and submits the data requests to the core.
    pub(crate) fn turn(&mut self, core: &mut Core, resp: &mut RespFrontend, now: Now) {
        while let Ok((call, login)) = self.calls.try_recv() {
            let users = &self.security.users;
            if login.is_provisional && (users.phase() != UsersPhase::Loaded || users.table().stores_any()) {
                self.reject(call, "the node was starting; retry");
                continue;
            }
            match call {
                Call::Order { .. } if users.has_missed_revocation_since(login.generation) => {} // not ready
                Call::Data { ref request, .. }
                    if users.has_missed_revocation_since(login.generation)
                        && request.may_write_strongly() =>
                {
                    self.reject(call, USERS_CHANGED)
                }
                Call::Data { label, request, responder } => {
                    if let Some(command) = &label.command {
                        resp.foreign_began(command);
                    }
                    self.submit(label, request, responder, core, now)
                }
                Call::Commands { .. } if users.has_missed_revocation_since(login.generation) => {
                    self.reject(call, USERS_CHANGED)
                }
                Call::Commands { request, responder } => {
                    resp.begin_exchange(request, Box::new(Waiting(responder)), core, now)
                }
                Call::MemberIds { responder } => {
                    let ids = core.metadata().members.keys().copied().collect();
                    drop(responder.send(Members { ids, allows_faults: self.host.allows_faults() }));
                }
                Call::Identity { responder } => drop(responder.send(Identity {
                    node: core.node(),
                    cluster: core.metadata().cluster,
                    cluster_name: cluster_name(core).map(str::to_owned),
                })),
                Call::RunOn { node, words, route: Route::Links, responder } => {
                    let request = admin::Request::Relay { to: node, client: "HTTP".to_owned(), words };
                    self.admin_requests.push((admin::Client::Http(responder), request));
                }
                Call::RunOn { node, words, responder, .. } => {
                    self.playground_requests.push((node, words, responder))
                }
                Call::Ready { responder, .. } if self.is_stopping => {
                    drop(responder.send(Err(STOPPING.to_owned())))
                }
                Call::Ready { responder, .. } if users.is_locked() => {
                    drop(responder.send(Err(LOCKED.trim_start_matches("LOADING ").to_owned())))
                }
                Call::Ready { scope: Scope::Node, responder } if self.has_been_ready && !core.is_stuck() => {
                    drop(responder.send(Ok("")))
                }
                // A closed receiver means that the client has disconnected.
                Call::Ready { responder, .. } => drop(responder.send(if core.is_ready() {
                    Ok(if core.clock_ahead_ms().is_some() { CLOCK_IS_WRONG } else { "" })
                } else {
                    Err(crate::driver::not_ready::reason(core))
                })),
                Call::Status { .. } | Call::Metrics { .. } | Call::Members { .. } | Call::LogUnready => {
                    self.reports.push(call)
                }
                Call::Settings { responder } => drop(responder.send(members::settings(core).to_string())),
                Call::Order { words, responder } => {
                    let checked = cluster_changes::check(&words, core.metadata(), &core.situation());
                    let changes = checked.as_ref().map_or(&[][..], |accepted| &accepted.changes);
                    // The core drops changes until it knows a leader. No reply means `not_ready`.
                    if changes.is_empty() || core.routing().group_leader(GroupId::METADATA).is_some() {
                        for change in changes {
                            core.step(now, Input::Change { change: change.clone() });
                        }
                        drop(responder.send(checked));
                    }
                }
                Call::Fault { command, responder } => {
                    self.fault_commands.push((FaultClient::Http(responder), command))
                }
                Call::Doctor { responder } => {
                    self.admin_requests.push((admin::Client::Http(responder), admin::Request::Doctor))
                }
            }
        }
    }

    /// Submits a data request to the core.
    pub(crate) fn submit(
        &mut self,
        label: Label,
        mut request: Request,
        responder: oneshot::Sender<Completion>,
        core: &mut Core,
        now: Now,
    ) {
        if core.migration().is_migrating() && !request.command.restrict_to_reads() {
            let outcome = Outcome::Done {
                reply: Reply::error(proto::log::migration::READ_ONLY),
                certificate: Default::default(),
            };
            return drop(responder.send((outcome, Achieved::default())));
        }
        resp::support::add_fingerprint(&mut request, core);
        self.request_count += 1;
        let connection = foreign_connection(self.request_count);
        let level = request.ladder.strongest();
        let blocks =
            matches!(&request.command, proto::request::command::Command::Changes(watch) if watch.blocks());
        self.in_flight.insert(connection, InFlight { label, level, started: now.mono, blocks, responder });
        core.step(now, Input::Request { connection, request: RequestId(1), body: request });
    }

    /// Commands of the playground since the last call.
    pub(crate) fn playground_requests(&mut self) -> Vec<(NodeId, Vec<Bytes>, oneshot::Sender<Reply>)> {
        std::mem::take(&mut self.playground_requests)
    }

    /// Fails every readiness probe from now on.
    pub(crate) fn report_stopping(&mut self) {
        self.is_stopping = true;
    }

    /// Logs why the node is not ready, once its status is known.
    pub(crate) fn log_unready(&mut self) {
        self.reports.push(Call::LogUnready);
    }

    /// Replies to the calls about the whole node whose figures have arrived, and requests the next.
    #[inline]
    pub(crate) fn report(&mut self, core: &Core, resp: &mut RespFrontend) {
        if let Some(figures) = resp.outbox().take_figures() {
            self.report_with(core, &figures);
        }
        if self.reporting.is_empty() && !self.reports.is_empty() {
            self.reporting = std::mem::take(&mut self.reports);
            resp.request_figures();
        }
    }

    fn report_with(&mut self, core: &Core, figures: &NodeFigures) {
        let calls = std::mem::take(&mut self.reporting);
        let status = &figures.status;
        let json =
            LazyCell::new(|| serde_json::to_string(&self.host.full_status(figures, &self.security)).ok());
        let members = LazyCell::new(|| members::overview(core, status).to_string());
        let metrics = LazyCell::new(|| self.text(figures));
        for call in calls {
            match call {
                Call::Status { responder } => drop(responder.send(json.clone())),
                Call::Metrics { responder } => drop(responder.send(metrics.clone())),
                Call::Members { responder } => drop(responder.send(Some(members.clone()))),
                Call::LogUnready if status.ready => {}
                Call::LogUnready => crate::driver::not_ready::log_reasons(status),
                _ => unreachable!("`turn` handles the other calls"),
            }
        }
    }

    /// Replies to all pending calls while there is no core yet.
    pub(crate) fn turn_without_core(&mut self, why: &str) {
        while let Ok((call, _)) = self.calls.try_recv() {
            self.reject(call, why);
        }
    }

    fn reject(&self, call: Call, why: &str) {
        match call {
            Call::Data { responder, .. } => {
                drop(responder.send(failed(ErrorKind::NoQuorum, why)));
            }
            Call::Commands { responder, .. } => {
                drop(responder.send(Err(Failure::new(ErrorKind::NoQuorum, why))))
            }
            Call::Status { responder } | Call::Members { responder } => drop(responder.send(None)),
            // Dropping the sender means "not ready".
            Call::Order { .. }
            | Call::Settings { .. }
            | Call::MemberIds { .. }
            | Call::Identity { .. }
            | Call::LogUnready
            | Call::RunOn { .. } => {}
            Call::Ready { responder, .. } => drop(responder.send(Err(why.to_owned()))),
            Call::Metrics { responder } => drop(responder.send(self.metrics.text())),
            Call::Doctor { responder } => drop(responder),
            Call::Fault { responder, .. } => {
                drop(responder.send(Err(FaultError::new(FaultErrorKind::NotReady, why))));
            }
        }
    }

    /// Forwards the core's reply to the HTTP thread.
    pub(crate) fn complete(
        &mut self,
        core: &mut Core,
        resp: &mut RespFrontend,
        connection: ConnectionId,
        (mut outcome, achieved): Completion,
        now: Now,
    ) {
        let Some(call) = self.in_flight.remove(&connection) else { return };
        let class = match &outcome {
            Outcome::Done { reply, .. } if reply.is_error() => OutcomeClass::Error,
            Outcome::Done { .. } => OutcomeClass::Ok,
            Outcome::Failed(failure) => class_of(failure.kind),
        };
        if let Some(command) = &call.label.command {
            resp.foreign_ended(command, (&outcome, &achieved), now.mono - call.started);
        }
        let tally = resp.http_tally();
        tally.count(call.label.name, class, now.mono - call.started);
        match &outcome {
            Outcome::Done { .. } => {
                tally.answered(achieved.level, 1);
                if !call.blocks {
                    tally.served(achieved.level, now.mono - call.started, 1);
                }
            }
            Outcome::Failed(failure) => tally.failed(call.level, failure.kind),
        }
        if let Outcome::Done { reply, .. } = &mut outcome {
            resp.reply_budget().share_in(reply);
        }
        drop(call.responder.send((outcome, achieved)));
        core.step(now, Input::ConnectionClosed { connection });
    }

    /// Fault commands since the last call.
    pub(crate) fn fault_commands(&mut self) -> Vec<(FaultClient, FaultCommand)> {
        std::mem::take(&mut self.fault_commands)
    }

    /// Requests that involve other nodes, since the last call.
    pub(crate) fn admin_requests(&mut self) -> Vec<(admin::Client, admin::Request)> {
        std::mem::take(&mut self.admin_requests)
    }

    /// Whether no data request waits for the core.
    pub(crate) fn is_empty(&self) -> bool {
        self.in_flight.is_empty()
    }

    /// Updates the metrics that come from the node's status, and encodes all metrics.
    fn text(&self, figures: &NodeFigures) -> String {
        let NodeFigures { status, stats, .. } = figures;
        self.host.setup.record_scrape();
        self.metrics.node.update(status, stats);
        let groups = status.shards.iter().filter_map(|shard| shard.local.as_ref()).chain(&status.metadata);
        for group in groups {
            self.metrics.group(group.group, group.term, group.lag);
        }
        self.metrics.state_bytes.set(i64::try_from(status.data_bytes).unwrap_or(i64::MAX));
        let received = &self.metrics.snapshot_bytes_in;
        received.inc_by(stats.snapshot_bytes_received.saturating_sub(received.get()));
        self.metrics.undecided.set(i64::try_from(status.unresolved).unwrap_or(i64::MAX));
        self.metrics.hints.set(i64::try_from(status.hints).unwrap_or(i64::MAX));
        crate::doctor::update_metrics(self.host.full_status(figures, &self.security), &self.metrics);
        self.metrics.text()
    }
}

/// The handler that waits for the result of an exchange.
#[derive(Debug)]
struct Waiting(oneshot::Sender<ExchangeResult>);

impl Responder for Waiting {
    fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    fn send(self: Box<Self>, result: ExchangeResult) {
        drop(self.0.send(result));
    }
}
