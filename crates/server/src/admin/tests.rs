//! Tests of relaying and of the health check, on a node whose peers are played by the test.

use super::*;
use crate::doctor::Report;
use crate::doctor::tests::Cluster;

/// Node 1. It reaches nodes 2 and 3, but not node 4.
struct Fake {
    ran: Vec<&'static str>,
    running: Vec<(NodeId, u64)>,
    sent: Vec<(NodeId, AdminMessage)>,
    replies: Vec<Reply>,
}

impl Host for Fake {
    fn me(&self) -> NodeId {
        NodeId(1)
    }

    fn is_reachable(&self, node: NodeId) -> Option<bool> {
        (1..=4).contains(&node.0).then_some(node.0 != 4)
    }

    fn reachable_others(&self) -> Vec<NodeId> {
        vec![NodeId(2), NodeId(3)]
    }

    fn begin(&mut self, from: NodeId, number: u64, row: &'static Row, _: &[Bytes]) {
        self.ran.push(row.name);
        self.running.push((from, number));
    }

    fn send(&mut self, to: NodeId, message: AdminMessage) {
        self.sent.push((to, message));
    }

    fn reply(&mut self, _: Client, reply: Reply) {
        self.replies.push(reply);
    }
}

struct Test {
    admin: Admin,
    host: Fake,
    now: Mono,
}

fn words(line: &str) -> Vec<Bytes> {
    line.split_whitespace().map(|word| Bytes::from(word.to_owned())).collect()
}

impl Test {
    fn new() -> Test {
        let host = Fake { ran: Vec::new(), running: Vec::new(), sent: Vec::new(), replies: Vec::new() };
        Test { admin: Admin::new(u64::MAX), host, now: Mono(0) }
    }

    fn ask(&mut self, request: Request) {
        let client = Client::Resp(ConnectionId(1), RequestId(1));
        self.admin.work(vec![(client, request)], &mut self.host, self.now);
        self.wait(Duration::ZERO);
    }

    fn relay(&mut self, to: u64, line: &str) {
        self.ask(Request::Relay { to: NodeId(to), client: "c:1".to_owned(), words: words(line) });
    }

    /// Advances time. Like the driver, it runs `Admin` only if that has work.
    fn wait(&mut self, span: Duration) {
        self.now = self.now + span;
        while self.admin.wants_a_turn(self.now) || !self.host.running.is_empty() {
            for (from, number) in self.host.running.drain(..) {
                self.admin.completed(from, number, Reply::bulk(Cluster::of(3).0[0].to_string()));
            }
            self.admin.work(Vec::new(), &mut self.host, self.now);
        }
    }

    fn receive(&mut self, from: u64, message: AdminMessage) {
        self.admin.receive(NodeId(from), message);
        self.wait(Duration::ZERO);
    }

    /// The nodes and numbers of the requests that were sent since the last call.
    fn requests(&mut self) -> Vec<(u64, u64)> {
        let number = |(to, message): (NodeId, AdminMessage)| match message {
            AdminMessage::Request { number, .. } => (to.0, number),
            other => panic!("not a request: {other:?}"),
        };
        self.host.sent.drain(..).map(number).collect()
    }

    fn reply_with(&mut self, cluster: &Cluster) {
        for (node, number) in self.requests() {
            let reply = Reply::bulk(cluster.0[node as usize - 1].to_string());
            self.receive(node, AdminMessage::Reply { number, reply });
        }
    }

    #[track_caller]
    fn fails_with(&mut self, start: &str) {
        let replies = std::mem::take(&mut self.host.replies);
        std::assert_matches!(&replies[..], [Reply::Error(text)] if text.starts_with(start), "{replies:?}");
    }

    /// The kinds of findings in each reply since the last call.
    fn reports(&mut self) -> Vec<String> {
        let kinds = |reply: Reply| {
            let report: Report = serde_json::from_slice(json_in(&reply).expect("JSON")).expect("a report");
            report.findings.into_iter().map(|finding| finding.kind).collect::<Vec<_>>().join(" ")
        };
        self.host.replies.drain(..).map(kinds).collect()
    }
}

#[test]
fn a_reply_counts_once_and_only_from_the_node_that_was_asked() {
    let mut test = Test::new();
    test.relay(2, "QUARTET BACKUP END");
    let [(2, number)] = test.requests()[..] else { panic!("one request to node 2") };
    test.receive(3, AdminMessage::Reply { number, reply: Reply::Int(3) });
    test.receive(2, AdminMessage::Reply { number, reply: Reply::Int(2) });
    test.receive(2, AdminMessage::Reply { number, reply: Reply::Int(2) });
    test.wait(RELAY_TIMEOUT);
    assert_eq!(test.host.replies, [Reply::Int(2)]);
}

#[test]
fn nothing_is_sent_to_an_unknown_node_or_a_silent_member() {
    let mut test = Test::new();
    test.relay(9, "QUARTET STATUS");
    test.fails_with("UNREACHABLE the cluster has no node 9");
    test.relay(4, "QUARTET STATUS");
    test.fails_with("UNREACHABLE node 1 cannot reach node 4");
    assert_eq!(test.requests(), []);
}

#[test]
fn both_ends_reject_commands_that_are_not_listed_or_too_long() {
    let mut test = Test::new();
    let long = format!("QUARTET TRACE {}", "1".repeat(70_000));
    let relay = "QUARTET RELAY 3 QUARTET STATUS";
    for line in
        ["", "FLUSHALL", "CONFIG SET a b", "QUARTET DOCTOR", "QUARTET FAULT HEAL", "QUARTET", relay, &long]
    {
        for to in [1, 2] {
            test.relay(to, line);
            test.fails_with("ERR ");
        }
        test.receive(2, AdminMessage::Request { number: 7, client: String::new(), words: words(line) });
        let sent = std::mem::take(&mut test.host.sent);
        assert!(
            matches!(sent[..], [(_, AdminMessage::Reply { number: 7, reply: Reply::Error(_) })]),
            "{line}"
        );
    }
    assert!(test.host.ran.is_empty());
    test.receive(
        2,
        AdminMessage::Request { number: 8, client: String::new(), words: words("quartet status") },
    );
    assert_eq!(test.host.ran, ["quartet|status"]);
}

#[test]
fn a_member_that_does_not_reply_holds_few_requests_for_a_limited_time() {
    let mut test = Test::new();
    for _ in 0..=MAX_RELAYED_COMMANDS {
        test.relay(2, "QUARTET STATUS");
    }
    test.fails_with("TRYAGAIN ");
    test.relay(3, "QUARTET STATUS");
    assert_eq!(test.requests().len(), MAX_RELAYED_COMMANDS + 1);
    test.wait(RELAY_TIMEOUT);
    assert_eq!(test.host.replies.len(), MAX_RELAYED_COMMANDS + 1);
    assert_eq!(test.host.replies[0], Reply::error("UNREACHABLE node 2 did not reply in time"));
    assert!(test.admin.pending.is_empty());
}

#[test]
fn clients_that_arrive_during_a_health_check_share_the_next_one() {
    let mut test = Test::new();
    for _ in 0..MAX_DOCTOR_REQUESTS + 2 {
        test.ask(Request::Doctor);
    }
    test.fails_with("TRYAGAIN ");
    test.reply_with(&Cluster::of(3));
    assert_eq!(test.reports(), [""]);
    test.wait(STATUS_TIMEOUT);
    assert_eq!(test.reports(), ["node_not_inspected node_not_inspected"; MAX_DOCTOR_REQUESTS]);
}

#[test]
fn a_lagging_replica_triggers_a_second_survey() {
    let behind = Cluster::of(3).at(3, |status| status["shards"][0]["local"]["applied"] = 50.into());
    for (later, kinds) in [(&Cluster::of(3), ""), (&behind, "replica_lagging")] {
        let mut test = Test::new();
        test.ask(Request::Doctor);
        test.reply_with(&behind);
        test.wait(CATCH_UP / 2);
        assert!(test.host.sent.is_empty() && test.host.replies.is_empty());
        test.wait(CATCH_UP / 2);
        test.reply_with(later);
        assert_eq!(test.reports(), [kinds]);
    }
}

#[test]
fn commands_for_all_members_wait_their_turn_and_leave_out_a_silent_one() {
    let mut test = Test::new();
    let words = words("CLIENT KILL TYPE normal");
    let row = proto::commands::resolve(&words).expect("a command");
    for _ in 0..=proto::limits::MAX_FAN_OUTS {
        test.ask(Request::Everywhere {
            words: words.clone(),
            gathered: resp::Gathered::new(row, None, Reply::Int(1)),
        });
    }
    let requests = test.requests();
    assert_eq!(requests.len(), 2 * proto::limits::MAX_FAN_OUTS);
    for (from, number) in [0, 0, 1, 2].map(|at| requests[at]) {
        test.receive(from, AdminMessage::Reply { number, reply: Reply::Int(10) });
    }
    assert_eq!((test.requests().len(), std::mem::take(&mut test.host.replies)), (2, vec![Reply::Int(21)]));
    test.wait(fan_out::TIMEOUT);
    assert_eq!(test.host.replies[..2], [Reply::Int(11), Reply::Int(1)]);
    test.host.replies.clear();
    test.relay(2, "HOTKEYS GET");
    test.fails_with("ERR this command cannot be relayed");
}

#[test]
fn a_health_check_fails_without_the_status_of_its_own_node() {
    let mut test = Test::new();
    let client = Client::Resp(ConnectionId(1), RequestId(1));
    test.admin.work(vec![(client, Request::Doctor)], &mut test.host, test.now);
    test.host.running.clear();
    test.wait(RELAY_TIMEOUT);
    test.fails_with("TRYAGAIN the workers");
}
