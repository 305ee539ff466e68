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
use super::{Delay, Direction, Known, Order, OrderAnswer};
use proto::ids::{ConnectionId, NodeId, RequestId};
use proto::limits::MAX_FAULT_COMMANDS;
use proto::time::Mono;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;
use tokio::sync::oneshot;
use utoipa::ToSchema;

/// How long nodes have to reply in each step.
const PATIENCE: Duration = Duration::from_secs(2);

/// The client that sent a command.
#[derive(Debug)]
pub(crate) enum Asker {
    /// A Redis client.
    Resp(ConnectionId, RequestId),
    /// The HTTP thread.
    Http(oneshot::Sender<Result<Report, FaultError>>),
}

/// A command that has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    /// The client that gets the result.
    pub asker: Asker,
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
    asker: Asker,
    command: FaultCommand,
    plan: Plan,
    /// Whether the command is in its second step.
    is_ordered: bool,
    answers: BTreeMap<NodeId, Said>,
    until: Mono,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Said {
    Down,
    Answer(OrderAnswer),
}

/// All commands in flight.
#[derive(Debug)]
pub(crate) struct PendingFaults {
    me: NodeId,
    last_number: u64,
    commands: BTreeMap<u64, Command>,
    orders: VecDeque<(NodeId, u64, Order)>,
    ended: Vec<Ended>,
}

impl PendingFaults {
    /// Nothing is in flight.
    pub(crate) fn new(me: NodeId) -> PendingFaults {
        PendingFaults {
            me,
            last_number: 0,
            commands: BTreeMap::new(),
            orders: VecDeque::new(),
            ended: Vec::new(),
        }
    }

    /// Takes a command.
    pub(crate) fn begin(
        &mut self,
        asker: Asker,
        command: FaultCommand,
        members: &BTreeSet<NodeId>,
        is_allowed: bool,
        now: Mono,
    ) {
        let refusal = if !is_allowed {
            let sentence = "faults are not allowed on this node; for testing, start it with --allow-faults (as `quartet dev` does)";
            Some(FaultError::new(FaultErrorKind::NotAllowed, sentence))
        } else if self.commands.len() >= MAX_FAULT_COMMANDS {
            let sentence =
                "too many fault commands are in progress on this node; retry in two seconds";
            Some(FaultError::new(FaultErrorKind::NotReady, sentence))
        } else {
            None
        };
        let plan = match refusal.map_or_else(|| command.plan(members), Err) {
            Ok(plan) => plan,
            Err(error) => {
                self.ended.push(Ended { asker, result: Err(error), silent: Vec::new() });
                return;
            }
        };
        // This node is up, so it needs no query.
        let runs = Said::Answer(OrderAnswer::Obeyed(Known::default()));
        let answers = plan.concerned.get(&self.me).map(|me| (*me, runs)).into_iter().collect();
        let command = Command { asker, command, plan, is_ordered: false, answers, until: now };
        if command.unenforced(is_up).is_none() {
            self.order(command, now);
        } else {
            let asked = command.unanswered(&command.plan.concerned);
            self.send(command, &asked, &Order::Tell, now);
        }
    }

    /// The second step. A node that is down gets no request.
    fn order(&mut self, mut command: Command, now: Mono) {
        command.is_ordered = true;
        command.answers.retain(|_, said| *said == Said::Down);
        let (told, order) = (command.unanswered(&command.plan.told), command.plan.order.clone());
        self.send(command, &told, &order, now);
    }

    /// Starts a step by sending a request to these nodes. It gets a new number, so that a late
    /// reply from the first step does not count for the second.
    fn send(&mut self, mut command: Command, to: &[NodeId], order: &Order, now: Mono) {
        self.last_number += 1;
        command.until = now + PATIENCE;
        self.commands.insert(self.last_number, command);
        // This node comes last, so that the others have their requests before it pauses.
        let (own, others): (Vec<_>, Vec<_>) = to.iter().partition(|node| **node == self.me);
        let sent = others.into_iter().chain(own);
        self.orders.extend(sent.map(|node| (node, self.last_number, order.clone())));
    }

    /// The next request to send, with its recipient and number.
    pub(crate) fn next_order(&mut self) -> Option<(NodeId, u64, Order)> {
        self.orders.pop_front()
    }

    /// Handles a node's reply.
    pub(crate) fn answered(&mut self, from: NodeId, number: u64, answer: OrderAnswer, now: Mono) {
        if let Some(command) = self.commands.get_mut(&number)
            && command.plan.told.contains(&from)
        {
            command.answers.insert(from, Said::Answer(answer));
            self.look(number, now);
        }
    }

    /// Handles a refused connection to a node.
    pub(crate) fn is_down(&mut self, node: NodeId, now: Mono) {
        let numbers: Vec<_> = self.commands.keys().copied().collect();
        for number in numbers {
            let command = self.commands.get_mut(&number).expect("it was listed");
            if command.plan.told.contains(&node) {
                command.answers.entry(node).or_insert(Said::Down);
            }
            self.look(number, now);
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
            self.look(number, now);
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
    fn look(&mut self, number: u64, now: Mono) {
        let Some(command) = self.commands.remove(&number) else { return };
        if !command.is_ordered && command.unenforced(is_up).is_none() {
            return self.order(command, now);
        }
        let is_over = match command.is_ordered {
            true => command.answers.len() == command.plan.told.len(),
            false => command.unenforced(may_be_up).is_some(),
        };
        if !is_over && now < command.until {
            self.commands.insert(number, command);
            return;
        }
        let silent = if command.is_ordered { command.unanswered(&command.plan.told) } else { Vec::new() };
        let result = command.failure().map_or_else(|| Ok(command.report(self.me)), Err);
        self.ended.push(Ended { asker: command.asker, result, silent });
    }
}

fn is_up(said: Option<&Said>) -> bool {
    matches!(said, Some(Said::Answer(_)))
}

fn may_be_up(said: Option<&Said>) -> bool {
    said != Some(&Said::Down)
}

impl Command {
    /// Those of these nodes that have not replied.
    fn unanswered(&self, nodes: &BTreeSet<NodeId>) -> Vec<NodeId> {
        nodes.iter().filter(|node| !self.answers.contains_key(node)).copied().collect()
    }

    fn report(&self, me: NodeId) -> Report {
        let (mut cuts, mut delays) = (BTreeSet::new(), BTreeSet::new());
        let nodes = self.plan.told.iter().map(|&node| {
            let (answer, known) = match self.answers.get(&node) {
                None => ("silent", None),
                Some(Said::Down) => ("down", None),
                Some(Said::Answer(OrderAnswer::NotAllowed)) => ("not allowed", None),
                Some(Said::Answer(OrderAnswer::Obeyed(known))) => {
                    cuts.extend(known.cuts.iter().copied());
                    delays.extend(known.delays.iter().copied());
                    ("ok", Some(known.clone()))
                }
            };
            let Known { cuts, delays } = known.clone().unwrap_or_default();
            NodeReport {
                node,
                answer,
                cuts: known.is_some().then_some(cuts),
                delays: known.is_some().then_some(delays),
            }
        });
        let nodes = nodes.collect();
        let done = (self.command != FaultCommand::List).then(|| self.command.to_string());
        let (cuts, delays) = (cuts.into_iter().collect(), delays.into_iter().collect());
        Report { node: me, done, cuts, delays, nodes }
    }

    /// Why the command did not succeed, if it did not.
    fn failure(&self) -> Option<FaultError> {
        if !self.is_ordered
            && let Some(refusal) = self.unenforced(may_be_up)
        {
            return Some(refusal);
        }
        let who = |wanted: &dyn Fn(Option<&Said>) -> bool| -> Vec<NodeId> {
            self.plan.concerned.iter().filter(|node| wanted(self.answers.get(node))).copied().collect()
        };
        let silent = who(&|said| said.is_none());
        if !silent.is_empty() {
            let done = match self.is_ordered {
                false => ", and nothing was done",
                true if self.plan.told.len() > silent.len() => " and may still apply it; the others have applied it",
                true => " and may still apply it",
            };
            return Some(FaultError::new(
                FaultErrorKind::Unanswered,
                format!(
                    "{} did not reply within {} s{done}: it may be paused, stopped or unreachable; check with `quartet fault list`, and retry when it is reachable",
                    named(&silent),
                    PATIENCE.as_secs()
                ),
            ));
        }
        let refusing = who(&|said| said == Some(&Said::Answer(OrderAnswer::NotAllowed)));
        if !refusing.is_empty() {
            return Some(FaultError::new(
                FaultErrorKind::Partly,
                format!(
                    "{} was started without --allow-faults and rejected the fault, but other nodes applied it: undo it with `quartet fault heal`, or restart that node with --allow-faults",
                    named(&refusing)
                ),
            ));
        }
        self.unenforced(is_up)
    }

    /// The error if no node would enforce some part of the request. `runs` decides which nodes are
    /// up.
    fn unenforced(&self, runs: fn(Option<&Said>) -> bool) -> Option<FaultError> {
        let is_up = |node: &NodeId| runs(self.answers.get(node));
        match &self.plan.order {
            Order::Cut(directions) => {
                let loose = directions.iter().find(|cut| !is_up(&cut.from) && !is_up(&cut.to))?;
                let sentence = format!(
                    "{} are down, and a cut needs at least one running end: start one of them first",
                    named(&[loose.from, loose.to])
                );
                Some(FaultError::invalid(sentence))
            }
            // A node that is down delays nothing when it comes back, and the report shows it as
            // down. If all of them are down, there is no delay at all.
            Order::Delay(_) => {
                let is_nobody = !self.plan.concerned.iter().any(is_up);
                let down: Vec<_> = self.plan.concerned.iter().copied().collect();
                let sentence = format!("{} are down, and a delay needs at least one running end", named(&down));
                is_nobody.then(|| FaultError::invalid(sentence))
            }
            Order::Pause(_) => {
                let down = self.plan.concerned.iter().find(|node| !is_up(node))?;
                Some(FaultError::invalid(format!("{} is down: there is nothing to pause", named(&[*down]))))
            }
            Order::Heal(_) | Order::HealAll | Order::Tell => None,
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

    struct Story {
        desk: PendingFaults,
        sent: Vec<(NodeId, u64, Order)>,
        now: Mono,
    }

    impl Story {
        /// Node 1 gets the command, and allows faults.
        fn begin(command: FaultCommand) -> Story {
            let mut story =
                Story { desk: PendingFaults::new(NodeId(1)), sent: Vec::new(), now: Mono::default() };
            let asker = Asker::Resp(ConnectionId(1), RequestId(1));
            story.desk.begin(asker, command, &NODES.into(), true, story.now);
            story.send();
            story
        }

        /// Sends all queued requests. Node 1 applies them immediately.
        fn send(&mut self) {
            while let Some((node, number, order)) = self.desk.next_order() {
                self.sent.push((node, number, order));
                if node == NodeId(1) {
                    self.obeys(1);
                }
            }
        }

        /// A node replies to the newest request that it received.
        fn answers(&mut self, node: u64, answer: OrderAnswer) {
            let order = self.sent.iter().rfind(|(to, ..)| *to == NodeId(node)).expect("it got one");
            self.desk.answered(NodeId(node), order.1, answer, self.now);
            self.send();
        }

        fn obeys(&mut self, node: u64) {
            self.answers(node, OrderAnswer::Obeyed(Known::default()));
        }

        fn is_down(&mut self, node: u64) {
            self.desk.is_down(NodeId(node), self.now);
            self.send();
        }

        fn time_is_over(&mut self) {
            self.now = self.desk.deadline().expect("it waits");
            self.desk.tick(self.now);
            self.send();
        }

        /// The nodes that received a request other than a query.
        fn told(&self) -> Vec<u64> {
            let orders = self.sent.iter().filter(|(.., order)| *order != Order::Tell);
            orders.map(|(node, ..)| node.0).collect()
        }

        fn end(&mut self) -> Option<Result<Report, FaultError>> {
            self.desk.ended().pop().map(|ended| ended.result)
        }

        fn failure(&mut self) -> FaultError {
            self.end().expect("it has ended").expect_err("it has failed")
        }
    }

    #[test]
    fn a_command_ends_when_everyone_has_answered_and_not_before() {
        let mut story = Story::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        assert_eq!(story.told(), [2, 3, 1]);
        story.obeys(2);
        story.obeys(2);
        story.desk.answered(NodeId(9), 1, OrderAnswer::Obeyed(Known::default()), story.now);
        assert!(
            story.end().is_none(),
            "a bystander is waited for, so that requests do not overtake each other"
        );
        story.obeys(3);
        let report = story.end().expect("it has ended").expect("it is done");
        assert_eq!(report.done.as_deref(), Some("cut 1 2"));
        assert_eq!(report.nodes.len(), 3);
    }

    #[test]
    fn silence_is_unknown_where_it_matters_and_down_is_not_silence() {
        let mut story = Story::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        story.obeys(3);
        story.time_is_over();
        let failure = story.failure();
        assert_eq!(failure.kind, FaultErrorKind::Unanswered);
        assert!(failure.sentence.starts_with("node 2 did not reply"), "{}", failure.sentence);
        assert!(failure.sentence.contains("may still apply it; the others have"), "{}", failure.sentence);

        let mut story = Story::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        story.obeys(2);
        story.time_is_over();
        let report = story.end().expect("it has ended").expect("a bystander's silence is no failure");
        assert_eq!(report.nodes[2].answer, "silent");

        let mut story = Story::begin(FaultCommand::Cut(NodeId(1), NodeId(2)));
        story.is_down(2);
        story.obeys(3);
        assert_eq!(story.end().expect("it has ended").expect("one end is enough").nodes[1].answer, "down");
    }

    #[test]
    fn what_no_running_node_would_enforce_is_refused_and_on_nobodys_record() {
        let (two, three) = (NodeId(2), NodeId(3));
        for command in [
            FaultCommand::Cut(two, three),
            FaultCommand::Oneway(two, three),
            FaultCommand::Isolate(three),
            FaultCommand::DelayPair(two, three, 10),
        ] {
            let mut story = Story::begin(command);
            story.is_down(2);
            assert!(story.end().is_none(), "{command}: one end may run");
            story.is_down(3);
            assert!(story.failure().sentence.contains(" are down"), "{command}");
            assert!(story.told().is_empty(), "{command}: {:?}", story.sent);
        }
        let mut story = Story::begin(FaultCommand::Pause(two, 1));
        assert_eq!(story.sent.iter().map(|(node, ..)| *node).collect::<Vec<_>>(), [two]);
        story.is_down(2);
        assert!(story.failure().sentence.contains("nothing to pause"));
    }

    #[test]
    fn an_order_leaves_as_soon_as_one_end_is_known_to_run() {
        let mut story = Story::begin(FaultCommand::Cut(NodeId(2), NodeId(3)));
        assert!(story.told().is_empty());
        story.is_down(3);
        let question = story.sent[0].1;
        story.obeys(2);
        assert_eq!(story.told(), [2, 1], "node 3 is down");
        story.desk.answered(NodeId(2), question, OrderAnswer::NotAllowed, story.now);
        assert!(story.end().is_none(), "that reply belongs to the first step");
        story.obeys(2);
        let report = story.end().expect("it has ended").expect("one end is enough");
        assert_eq!(report.nodes[2].answer, "down");

        let mut story = Story::begin(FaultCommand::Cut(NodeId(2), NodeId(3)));
        story.time_is_over();
        let failure = story.failure();
        assert_eq!(failure.kind, FaultErrorKind::Unanswered);
        assert!(failure.sentence.starts_with("nodes 2 and 3 did not reply"), "{}", failure.sentence);
        assert!(failure.sentence.contains("nothing was done") && story.told().is_empty());
    }

    #[test]
    fn a_node_that_allows_no_faults_is_named() {
        let mut story = Story::begin(FaultCommand::Isolate(NodeId(3)));
        story.obeys(2); // it runs, so each link of node 3 has an end that does
        story.obeys(2);
        story.answers(3, OrderAnswer::NotAllowed);
        assert_eq!(story.failure().kind, FaultErrorKind::Partly);
        let mut desk = PendingFaults::new(NodeId(1));
        let asker = Asker::Resp(ConnectionId(1), RequestId(1));
        desk.begin(asker, FaultCommand::List, &NODES.into(), false, Mono::default());
        assert!(desk.next_order().is_none(), "no request is sent");
        let error = desk.ended().pop().expect("it has ended").result.expect_err("rejected");
        assert!(error.kind == FaultErrorKind::NotAllowed && error.sentence.contains("--allow-faults"));
    }
}
