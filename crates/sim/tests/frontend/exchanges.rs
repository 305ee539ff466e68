//! The commands of HTTP requests.

use super::*;
use proto::request::command::InSession;
use proto::request::error::ErrorKind;
use resp::limits::{MAX_EXCHANGE_REPLY_BYTES, MAX_HTTP_EXCHANGES};
use resp::{ExchangeRequest, ExchangeResult, Replies, Responder};

/// Where a result arrives. The client has gone when only the frontend holds it.
#[derive(Clone, Debug, Default)]
struct Inbox(Arc<Mutex<Option<ExchangeResult>>>);

impl Inbox {
    fn take(&self) -> ExchangeResult {
        locked(&self.0).take().expect("the exchange has ended")
    }
}

impl Responder for Inbox {
    fn is_closed(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    fn send(self: Box<Self>, result: ExchangeResult) {
        *locked(&self.0) = Some(result);
    }
}

fn begin(node: &mut Node, user: &str, session: InSession, commands: &str) -> Inbox {
    let result = Inbox::default();
    let security = node.0.with_frontend(0, |frontend, _, _| frontend.security().clone());
    let request = ExchangeRequest {
        commands: (commands.replace("; ", "\r\n") + "\r\n").as_str().into(),
        remote: peer(Port::default()).remote,
        certificate: Default::default(),
        account: security.users.table().get(user.as_bytes()).unwrap().clone(),
        database: Default::default(),
        consistency: Default::default(),
        default_ladder: Default::default(),
        session,
        gives_up_stranded_writes: false,
        request_id: None,
    };
    node.0.with_frontend(0, |frontend, core, now| {
        frontend.begin_exchange(request, Box::new(result.clone()), core, now)
    });
    result
}

fn run(node: &mut Node, user: &str, commands: &str) -> Replies {
    let result = begin(node, user, InSession::Connection, commands);
    node.pass(200);
    let mut replies = result.take().unwrap();
    replies.counted = resp::ReplyBudget::default().count(0);
    node.assert_nothing_is_held();
    replies
}

#[test]
fn nothing_blocks() {
    let commands =
        "BLPOP q 0; XREAD BLOCK 0 STREAMS s $; XREAD BLOCK 0 STREAMS __changes__: $; SET k v; WAIT 1 0";
    assert_eq!(run(&mut Node::start(), "default", commands).encoded, "*-1\r\n*-1\r\n*-1\r\n+OK\r\n:0\r\n");
}

#[test]
fn no_command_runs_without_its_transaction_or_its_session() {
    let mut node = Node::start();
    let admin = node.connect();
    node.call(&admin, "ACL SETUSER ann on nopass ~* +set");
    assert!(run(&mut node, "ann", "MULTI; SET k v; EXEC").encoded.starts_with(b"-NOPERM"));
    let result = begin(&mut node, "ann", InSession::Token("invalid".into()), "SET k v");
    node.pass(50);
    assert_eq!(result.take().unwrap_err().kind, ErrorKind::Invalid);
    assert_eq!(node.call(&admin, "EXISTS k"), ":0");
}

#[test]
fn commands_behind_too_many_reply_bytes_do_not_run() {
    let mut node = Node::start();
    let replies = run(&mut node, "default", &format!("SETRANGE k 4000000 x; {}DEL k", "GET k; ".repeat(100)));
    assert!(!replies.is_interrupted && replies.encoded.len() < 2 * MAX_EXCHANGE_REPLY_BYTES);
    assert_eq!(run(&mut node, "default", "EXISTS k").encoded, ":1\r\n");
}

#[test]
fn at_the_limit_redis_clients_are_served_and_abandoned_requests_make_room() {
    let mut node = Node::start();
    let client = node.connect();
    node.call(&client, "CLIENT PAUSE 60000 WRITE");
    let results: Vec<_> = (0..=MAX_HTTP_EXCHANGES)
        .map(|_| begin(&mut node, "default", InSession::Connection, "INCR n"))
        .collect();
    assert_eq!(results[MAX_HTTP_EXCHANGES].take().unwrap_err().kind, ErrorKind::Retry);
    assert_eq!(node.call(&client, "GET n"), "$-1");
    drop(results);
    node.pass(2_100);
    node.call(&client, "CLIENT UNPAUSE");
    assert_eq!(run(&mut node, "default", "INCR n").encoded, ":1\r\n");
}
