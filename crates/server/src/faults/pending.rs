//! Fault commands in flight on the node that received them.
//!
//! A command has two steps, each with a timeout of two seconds:
//!
//! 1. This node queries the affected nodes until each link has at least one end that is up. If a
//!    link has none, no node would enforce the fault, so the command is rejected and no node
//!    records it.
//! 2. All requests are sent at once. The command completes when every node has replied or is known
//!    to be down. So the fault is in effect when the command succeeds.
//!
//! A node is down if its address refuses connections. It neither sends nor receives, and the other
//! end enforces the cut. If an affected node does not reply, the outcome is *unknown*, because the
//! request may still arrive.
//!
//! This module does no I/O: it takes replies and time, and produces requests.

use super::command::{FaultCommand, FaultError, FaultErrorKind, Plan};
use super::{ActiveFaults, Delay, Direction, FaultReply, FaultRequest};
use crate::limits::MAX_FAULT_COMMANDS;
use metadata::geography::Geography;
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::time::Mono;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tokio::sync::oneshot;
use utoipa::ToSchema;

/// How long nodes have to reply in each step.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);

/// The client that sent a command.
#[derive(Debug)]
pub(crate) enum FaultClient {
    /// A Redis client.
    Resp(ConnectionId, RequestId),
    /// The HTTP thread.
    Http(oneshot::Sender<Result<Report, FaultError>>),
}

/// A command that has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    /// The client that gets the result.
    pub client: FaultClient,
    /// How the command ended.
    pub result: Result<Report, FaultError>,
    /// The nodes that did not reply. The driver drops the requests still queued for them.
    pub silent: Vec<NodeId>,
}

/// The active cuts and delays, as reported by each node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct Report {
    /// The node that received the command.
    #[schema(value_type = u64)]
    pub node: NodeId,
    /// The command that was applied; omitted for a list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub done: Option<String>,
    /// The directions that any node has cut.
    pub cuts: Vec<Direction>,
    /// The links that any node delays.
    pub delays: Vec<Delay>,
    /// The reply of each node that was contacted.
    pub nodes: Vec<NodeReport>,
}

/// One node's reply.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub(crate) struct NodeReport {
    /// The node's id.
    #[schema(value_type = u64)]
    pub node: NodeId,
    /// `ok`, `down` (connection refused), `silent` (no reply within two seconds) or `not allowed`
    /// (started without --allow-faults).
    #[schema(value_type = String)]
    pub answer: &'static str,
    /// The node's cuts; omitted unless it replied `ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cuts: Option<Vec<Direction>>,
    /// The node's delays; omitted unless it replied `ok`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delays: Option<Vec<Delay>>,
}

#[derive(Debug)]
struct Command {
    client: FaultClient,
    command: FaultCommand,
    plan: Plan,
    /// Whether the command is in its second step.
    is_sent: bool,
    answers: BTreeMap<NodeId, NodeReply>,
    until: Mono,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum NodeReply {
    Down,
    Answer(FaultReply),
}

/// All commands in flight.
#[derive(Debug)]
pub(crate) struct PendingFaults {
    me: NodeId,
    last_number: u64,
    commands: BTreeMap<u64, Command>,
    requests: VecDeque<(NodeId, u64, FaultRequest)>,
    ended: Vec<Ended>,
}

impl PendingFaults {
    /// Nothing is in flight.
    pub(crate) fn new(me: NodeId) -> PendingFaults {
        PendingFaults {
            me,
            last_number: 0,
            commands: BTreeMap::new(),
            requests: VecDeque::new(),
            ended: Vec::new(),
        }
    }

    /// Takes a command.
    pub(crate) fn begin(
        &mut self,
        client: FaultClient,
        command: FaultCommand,
        members: &BTreeSet<NodeId>,
        geography: &Geography,
        is_allowed: bool,
        now: Mono,
    ) {
        let error = if !is_allowed {
            let message = "faults are not allowed on this node; for testing, start it with --allow-faults (as `quartet dev` does)";
            Some(FaultError::new(FaultErrorKind::NotAllowed, message))
        } else if self.commands.len() >= MAX_FAULT_COMMANDS {
            let message = "too many fault commands are in progress on this node; retry in two seconds";
            Some(FaultError::new(FaultErrorKind::NotReady, message))
        } else {
            None
        };
        let plan = match error.map_or_else(|| command.plan(members, geography), Err) {
            Ok(plan) => plan,
            Err(error) => {
                self.ended.push(Ended { client, result: Err(error), silent: Vec::new() });
                return;
            }
        };
        // This node is up, so it needs no query.
        let runs = NodeReply::Answer(FaultReply::Applied(ActiveFaults::default()));
        let answers = plan.affected.get(&self.me).map(|me| (*me, runs)).into_iter().collect();
        let command = Command { client, command, plan, is_sent: false, answers, until: now };
        if command.unenforced(is_up).is_none() {
            self.send_request(command, now);
        } else {
            let asked = command.without_reply(&command.plan.affected);
            self.send(command, &asked, &FaultRequest::Query, now);
        }
    }

    /// The second step. A node that is down gets no request.
    fn send_request(&mut self, mut command: Command, now: Mono) {
        command.is_sent = true;
        command.answers.retain(|_, reply| *reply == NodeReply::Down);
        let recipients = command.without_reply(&command.plan.recipients);
        let request = command.plan.request.clone();
        self.send(command, &recipients, &request, now);
    }

    /// Starts a step by sending a request to these nodes. It gets a new number, so that a late
    /// reply from the first step does not count for the second.
    fn send(&mut self, mut command: Command, to: &[NodeId], request: &FaultRequest, now: Mono) {
        self.last_number += 1;
        command.until = now + REPLY_TIMEOUT;
        self.commands.insert(self.last_number, command);
        // This node comes last, so that the others have their requests before it pauses.
        let (own, others): (Vec<_>, Vec<_>) = to.iter().partition(|node| **node == self.me);
        let sent = others.into_iter().chain(own);
        self.requests.extend(sent.map(|node| (node, self.last_number, request.clone())));
    }

    /// The next request to send, with its recipient and number.
    pub(crate) fn next_request(&mut self) -> Option<(NodeId, u64, FaultRequest)> {
        self.requests.pop_front()
    }

    /// Handles a node's reply.
    pub(crate) fn on_reply(&mut self, from: NodeId, number: u64, answer: FaultReply, now: Mono) {
        if let Some(command) = self.commands.get_mut(&number)
            && command.plan.recipients.contains(&from)
        {
            command.answers.insert(from, NodeReply::Answer(answer));
            self.advance(number, now);
        }
    }

    /// Handles a refused connection to a node.
    pub(crate) fn is_down(&mut self, node: NodeId, now: Mono) {
        let numbers: Vec<_> = self.commands.keys().copied().collect();
        for number in numbers {
            let command = self.commands.get_mut(&number).expect("it was listed");
            if command.plan.recipients.contains(&node) {
                command.answers.entry(node).or_insert(NodeReply::Down);
            }
            self.advance(number, now);
        }
    }

    /// Ends the steps that have timed out.
    pub(crate) fn tick(&mut self, now: Mono) {
        let due: Vec<_> = self
            .commands
            .iter()
            .filter(|(_, command)| now >= command.until)
            .map(|(number, _)| *number)
            .collect();
        for number in due {
            self.advance(number, now);
        }
    }

    /// The next timeout.
    pub(crate) fn deadline(&self) -> Option<Mono> {
        self.commands.values().map(|command| command.until).min()
    }

    /// Commands that have ended since the last call.
    pub(crate) fn ended(&mut self) -> Vec<Ended> {
        std::mem::take(&mut self.ended)
    }

    /// Ends a command's step if enough nodes have replied or it has timed out.
    fn advance(&mut self, number: u64, now: Mono) {
        let Some(command) = self.commands.remove(&number) else { return };
        if !command.is_sent && command.unenforced(is_up).is_none() {
            return self.send_request(command, now);
        }
        let is_over = if command.is_sent {
            command.answers.len() == command.plan.recipients.len()
        } else {
            command.unenforced(may_be_up).is_some()
        };
        if !is_over && now < command.until {
            self.commands.insert(number, command);
            return;
        }
        let silent =
            if command.is_sent { command.without_reply(&command.plan.recipients) } else { Vec::new() };
        let result = command.failure().map_or_else(|| Ok(command.report(self.me)), Err);
        self.ended.push(Ended { client: command.client, result, silent });
    }
}

fn is_up(reply: Option<&NodeReply>) -> bool {
    matches!(reply, Some(NodeReply::Answer(_)))
}

fn may_be_up(reply: Option<&NodeReply>) -> bool {
    reply != Some(&NodeReply::Down)
}

impl Command {
    /// Those of these nodes that have not replied.
    fn without_reply(&self, nodes: &BTreeSet<NodeId>) -> Vec<NodeId> {
        nodes.iter().filter(|node| !self.answers.contains_key(node)).copied().collect()
    }

    fn report(&self, me: NodeId) -> Report {
        let mut cuts = BTreeSet::new();
        let mut delays = BTreeSet::new();
        let nodes = self.plan.recipients.iter().map(|&node| {
            let (answer, known) = match self.answers.get(&node) {
                None => ("silent", None),
                Some(NodeReply::Down) => ("down", None),
                Some(NodeReply::Answer(FaultReply::NotAllowed)) => ("not allowed", None),
                Some(NodeReply::Answer(FaultReply::Applied(known))) => {
                    cuts.extend(known.cuts.iter().copied());
                    delays.extend(known.delays.iter().copied());
                    ("ok", Some(known.clone()))
                }
            };
            let ActiveFaults { cuts, delays } = known.clone().unwrap_or_default();
            NodeReport {
                node,
                answer,
                cuts: known.is_some().then_some(cuts),
                delays: known.is_some().then_some(delays),
            }
        });
        let nodes = nodes.collect();
        let done = (self.command != FaultCommand::List).then(|| self.command.to_string());
        let cuts = cuts.into_iter().collect();
        let delays = delays.into_iter().collect();
        Report { node: me, done, cuts, delays, nodes }
    }

    /// Why the command did not succeed, if it did not.
    fn failure(&self) -> Option<FaultError> {
        if !self.is_sent
            && let Some(error) = self.unenforced(may_be_up)
        {
            return Some(error);
        }
        let who = |wanted: &dyn Fn(Option<&NodeReply>) -> bool| -> Vec<NodeId> {
            self.plan.affected.iter().filter(|node| wanted(self.answers.get(node))).copied().collect()
        };
        let silent = who(&|reply| reply.is_none());
        if !silent.is_empty() {
            let done = if !self.is_sent {
                ", and nothing was done"
            } else if self.plan.recipients.len() > silent.len() {
                " and may still apply it; the others have applied it"
            } else {
                " and may still apply it"
            };
            return Some(FaultError::new(
                FaultErrorKind::NoReply,
                format!(
                    "{} did not reply within {} s{done}: it may be paused, stopped or unreachable; check with `quartet fault list`, and retry when it is reachable",
                    named(&silent),
                    REPLY_TIMEOUT.as_secs()
                ),
            ));
        }
        let rejecting = who(&|reply| reply == Some(&NodeReply::Answer(FaultReply::NotAllowed)));
        if !rejecting.is_empty() {
            return Some(FaultError::new(
                FaultErrorKind::Partly,
                format!(
                    "{} was started without --allow-faults and rejected the fault, but other nodes applied it: undo it with `quartet fault heal`, or restart that node with --allow-faults",
                    named(&rejecting)
                ),
            ));
        }
        self.unenforced(is_up)
    }

    /// The error if no node would enforce some part of the request. `runs` decides which nodes are
    /// up.
    fn unenforced(&self, runs: fn(Option<&NodeReply>) -> bool) -> Option<FaultError> {
        let is_up = |node: &NodeId| runs(self.answers.get(node));
        match &self.plan.request {
            FaultRequest::Cut(directions) => {
                let loose = directions.iter().find(|cut| !is_up(&cut.from) && !is_up(&cut.to))?;
                let message = format!(
                    "{} are down, and a cut needs at least one running end: start one of them first",
                    named(&[loose.from, loose.to])
                );
                Some(FaultError::invalid(message))
            }
            // A node that is down delays nothing when it comes back, and the report shows it as
            // down. If all of them are down, there is no delay at all.
            FaultRequest::Delay(_) => {
                let are_all_down = !self.plan.affected.iter().any(is_up);
                let down: Vec<_> = self.plan.affected.iter().copied().collect();
                let message =
                    format!("{} are down, and a delay needs at least one running end", named(&down));
                are_all_down.then(|| FaultError::invalid(message))
            }
            FaultRequest::Pause(_) => {
                let down = self.plan.affected.iter().find(|node| !is_up(node))?;
                Some(FaultError::invalid(format!("{} is down: there is nothing to pause", named(&[*down]))))
            }
            FaultRequest::Heal(_) | FaultRequest::HealAll | FaultRequest::Query => None,
        }
    }
}

/// `node 1`, `nodes 1 and 2`, `nodes 1, 2 and 3`.
fn named(nodes: &[NodeId]) -> String {
    let texts: Vec<_> = nodes.iter().map(NodeId::to_string).collect();
    match texts.split_last() {
        Some((last, [])) => format!("node {last}"),
        Some((last, rest)) => format!("nodes {} and {last}", rest.join(", ")),
        None => "no node".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    struct Fixture {
        pending_faults: PendingFaults,
        sent: Vec<(NodeId, u64, FaultRequest)>,
        now: Mono,
    }

    impl Fixture {
        /// Node 1 gets the command, and allows faults.
        fn begin(command: FaultCommand) -> Fixture {
            let mut fixture = Fixture {
                pending_faults: PendingFaults::new(NodeId(1)),
                sent: Vec::new(),
                now: Mono::default(),
            };
            let client = FaultClient::Resp(ConnectionId(1), RequestId(1));
            fixture.pending_faults.begin(
                client,
                command,
                &NODES.into(),
                &Geography::default(),
                true,
                fixture.now,
            );
            fixture.send();
            fixture
        }

        /// Sends all queued requests. Node 1 applies them immediately.
        fn send(&mut self) {
            while let Some((node, number, request)) = self.pending_faults.next_request() {
                self.sent.push((node, number, request));
                if node == NodeId(1) {
                    self.applies(1);
                }
            }
        }

        /// A node replies to the newest request that it received.
        fn answers(&mut self, node: u64, answer: FaultReply) {
            let request = self.sent.iter().rfind(|(to, ..)| *to == NodeId(node)).expect("it got one");
            self.pending_faults.on_reply(NodeId(node), request.1, answer, self.now);
            self.send();
        }

        fn applies(&mut self, node: u64) {
            self.answers(node, FaultReply::Applied(ActiveFaults::default()));
        }

        fn is_down(&mut self, node: u64) {
            self.pending_faults.is_down(NodeId(node), self.now);
            self.send();
        }

        fn time_is_over(&mut self) {
            self.now = self.pending_faults.deadline().expect("it waits");
            self.pending_faults.tick(self.now);
            self.send();
        }

        /// The nodes that received a request other than a query.
        fn recipients(&self) -> Vec<u64> {
            let requests = self.sent.iter().filter(|(.., request)| *request != FaultRequest::Query);
            requests.map(|(node, ..)| node.0).collect()
        }

        fn end(&mut self) -> Option<Result<Report, FaultError>> {
            self.pending_faults.ended().pop().map(|ended| ended.result)
        }

        fn failure(&mut self) -> FaultError {
            self.end().expect("it has ended").expect_err("it has failed")
        }
    }

    #[test]
    fn a_command_ends_only_when_every_node_has_replied() {
        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        assert_eq!(fixture.recipients(), [2, 3, 1]);
        fixture.applies(2);
        fixture.applies(2);
        fixture.pending_faults.on_reply(
            NodeId(9),
            1,
            FaultReply::Applied(ActiveFaults::default()),
            fixture.now,
        );
        assert!(
            fixture.end().is_none(),
            "a bystander is waited for, so that requests do not overtake each other"
        );
        fixture.applies(3);
        let report = fixture.end().expect("it has ended").expect("it is done");
        assert_eq!(report.done.as_deref(), Some("cut 1 2"));
        assert_eq!(report.nodes.len(), 3);
    }

    #[test]
    fn silence_is_unknown_where_it_matters_and_down_is_not_silence() {
        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        fixture.applies(3);
        fixture.time_is_over();
        let failure = fixture.failure();
        assert_eq!(failure.kind, FaultErrorKind::NoReply);
        assert!(failure.message.starts_with("node 2 did not reply"), "{}", failure.message);
        assert!(failure.message.contains("may still apply it; the others have"), "{}", failure.message);

        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        fixture.applies(2);
        fixture.time_is_over();
        let report = fixture.end().expect("it has ended").expect("a bystander's silence is no failure");
        assert_eq!(report.nodes[2].answer, "silent");

        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        fixture.is_down(2);
        fixture.applies(3);
        assert_eq!(fixture.end().expect("it has ended").expect("one end is enough").nodes[1].answer, "down");
    }

    #[test]
    fn an_unenforceable_fault_is_rejected_and_not_recorded() {
        let two = NodeId(2);
        let three = NodeId(3);
        for command in [
            FaultCommand::Cut(two, three),
            FaultCommand::Oneway(two, three),
            FaultCommand::Isolate(three),
            FaultCommand::DelayPair(two, three, 10),
        ] {
            let mut fixture = Fixture::begin(command.clone());
            fixture.is_down(2);
            assert!(fixture.end().is_none(), "{command}: one end may run");
            fixture.is_down(3);
            assert!(fixture.failure().message.contains(" are down"), "{command}");
            assert!(fixture.recipients().is_empty(), "{command}: {:?}", fixture.sent);
        }
        let mut fixture = Fixture::begin(FaultCommand::Pause(two, 1));
        assert_eq!(fixture.sent.iter().map(|(node, ..)| *node).collect::<Vec<_>>(), [two]);
        fixture.is_down(2);
        assert!(fixture.failure().message.contains("nothing to pause"));
    }

    #[test]
    fn a_request_is_sent_as_soon_as_one_end_is_up() {
        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(2), NodeId(3)));
        assert!(fixture.recipients().is_empty());
        fixture.is_down(3);
        let question = fixture.sent[0].1;
        fixture.applies(2);
        assert_eq!(fixture.recipients(), [2, 1], "node 3 is down");
        fixture.pending_faults.on_reply(NodeId(2), question, FaultReply::NotAllowed, fixture.now);
        assert!(fixture.end().is_none(), "that reply belongs to the first step");
        fixture.applies(2);
        let report = fixture.end().expect("it has ended").expect("one end is enough");
        assert_eq!(report.nodes[2].answer, "down");

        let mut fixture = Fixture::begin(FaultCommand::Cut(NodeId(2), NodeId(3)));
        fixture.time_is_over();
        let failure = fixture.failure();
        assert_eq!(failure.kind, FaultErrorKind::NoReply);
        assert!(failure.message.starts_with("nodes 2 and 3 did not reply"), "{}", failure.message);
        assert!(failure.message.contains("nothing was done") && fixture.recipients().is_empty());
    }

    #[test]
    fn a_node_that_allows_no_faults_is_named() {
        let mut fixture = Fixture::begin(FaultCommand::Isolate(NodeId(3)));
        fixture.applies(2); // it runs, so each link of node 3 has an end that does
        fixture.applies(2);
        fixture.answers(3, FaultReply::NotAllowed);
        assert_eq!(fixture.failure().kind, FaultErrorKind::Partly);
        let mut pending_faults = PendingFaults::new(NodeId(1));
        let client = FaultClient::Resp(ConnectionId(1), RequestId(1));
        pending_faults.begin(
            client,
            FaultCommand::List,
            &NODES.into(),
            &Geography::default(),
            false,
            Mono::default(),
        );
        assert!(pending_faults.next_request().is_none(), "no request is sent");
        let error = pending_faults.ended().pop().expect("it has ended").result.expect_err("rejected");
        assert!(error.kind == FaultErrorKind::NotAllowed && error.message.contains("--allow-faults"));
    }
}
