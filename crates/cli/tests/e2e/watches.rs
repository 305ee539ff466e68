//! Watches through the Redis protocol, server-sent events and `quartet watch`, with permissions.

use crate::support::harness::{TestCluster, expect_exit};
use crate::support::lines::Running;
use crate::support::socket::{Socket, connect_tcp, until};
use crate::support::web;
use quartet_client::Reply;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;

/// A stream of server-sent events. HTTP/1.0 has no chunks.
struct Events(BufReader<TcpStream>);

impl Events {
    fn open(http: &str, query: &str, header: &str) -> Events {
        let mut stream = connect_tcp(http);
        write!(stream, "GET /watch?{query} HTTP/1.0\r\n{header}\r\n\r\n").expect("the request is sent");
        Events(BufReader::new(stream))
    }

    /// The name, the ID and the data of the next event, apart from progress.
    fn next(&mut self) -> Option<(String, Option<String>, Value)> {
        let mut name = String::new();
        let mut id = None;
        for line in (&mut self.0).lines() {
            match line.expect("an event arrives").split_once(": ") {
                Some(("event", text)) => {
                    name = text.to_owned();
                    id = None;
                }
                Some(("id", text)) => id = Some(text.to_owned()),
                Some(("data", text)) if name != "progress" => {
                    return Some((name, id, serde_json::from_str(text).expect("JSON")));
                }
                _ => {}
            }
        }
        None
    }

    #[track_caller]
    fn expect(&mut self, name: &str) -> (Option<String>, Value) {
        let (found, id, data) = self.next().expect("the stream continues");
        assert_eq!(found, name, "{data}");
        (id, data)
    }
}

const ACCEPT: &str = "Accept: text/event-stream";

#[test]
#[ignore = "ci: starts processes"]
fn server_sent_events_list_resume_and_reset() {
    // This allows about 130 clients, and 13 HTTP connections.
    let launcher = ["sh", "-c", "ulimit -n 300; exec \"$0\" \"$@\""].map(Into::into).to_vec();
    let host = cli::dev::Host { address: "127.0.0.1".to_owned(), launcher };
    let mut cluster = TestCluster::start_with(1, |plan| plan.hosts = vec![host]);
    let http = cluster.node(1).http.clone();
    let mut socket = Socket::connect(&cluster.node(1).resp);
    socket.ok("MSET c*/a 1 cx/a 2");
    let mut events = Events::open(&http, "prefix=c*/&initial=true", ACCEPT);
    assert_eq!(events.expect("ready").0, None);
    let (id, listed) = events.expect("change");
    assert_eq!(
        (id, json!([listed["event"], listed["key"], listed["value"]])),
        (None, json!(["listed", "c*/a", "1"]))
    );
    let synced = events.expect("synced").0.expect("an ID");
    socket.ok("SET \"c*/\\nid: 1\" \"\\xff\"");
    let change = events.expect("change");
    assert_eq!(json!([change.1["key"], change.1["value_base64"]]), json!(["c*/\nid: 1", "/w=="]));

    // These are more than the limit of HTTP connections.
    let resume = |_| {
        let mut resumed = Events::open(&http, "prefix=c*/&after=0", &format!("Last-Event-ID: {synced}"));
        assert_eq!((resumed.expect("ready").0.as_ref(), &resumed.expect("change")), (Some(&synced), &change));
        resumed
    };
    let mut resumed: Vec<Events> = (0..20).map(resume).collect();
    assert_eq!(web::get(&http, "/admin/status").status, 200);

    socket.ok("FLUSHDB");
    assert_eq!(events.expect("reset").0.as_deref(), Some(""));
    events.expect("ready");
    events.expect("synced");
    for resumed in &mut resumed {
        assert_eq!((&resumed.expect("failed").1["code"], resumed.next()), (&json!("too_old"), None));
    }
    for (query, status) in [
        ("prefix=c&after=5", 410),
        ("", 400),
        ("prefix=&key=k", 400),
        ("key=k&after=x", 400),
        ("key=k&after=99999999999999", 400),
    ] {
        assert_eq!(web::get(&http, &format!("/watch?{query}")).status, status, "{query}");
    }
    cluster.stop(1).expect("the node stops");
    while let Some((name, ..)) = events.next() {
        assert_eq!(name, "behind");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_user_gets_only_the_changes_that_it_may_read() {
    let cluster = TestCluster::start(1);
    let resp = &cluster.node(1).resp;
    let http = &cluster.node(1).http;
    let mut admin = Socket::connect(resp);
    admin.ok("ACL SETUSER ann on >sesame ~mine:* +@read +@transaction \"(~secret:* +strlen)\"");
    admin.call("XADD __changes__:m * secret entry");
    admin.ok("MSET mine:0 a secret:0 b");
    let mut events =
        Events::open(http, "prefix=&initial=true", &format!("Authorization: {}", web::basic("ann:sesame")));
    events.expect("ready");
    assert_eq!(events.expect("change").1["key"], "mine:0");
    let start = events.expect("synced").0.expect("an ID");
    admin.ok("MSET mine:1 a secret:1 b");
    assert_eq!(events.expect("change").1["key"], "mine:1");

    let mut user = Socket::log_in(resp, "ann", "sesame");
    for line in [
        &format!("XREAD STREAMS __changes__: {start}"),
        "WITH __changes__: eventual DO XRANGE __changes__: - +",
        "XRANGE __changes__:m - +",
        "WITH __changes__: sequential CHANGES DO XRANGE __changes__: - +",
    ] {
        let reply = format!("{:?}", user.call(line));
        assert!(reply.contains("mine:1") && !reply.contains("secret"), "{line}: {reply}");
    }
    for line in [
        "XREAD STREAMS __change__:secret:1 $",
        "XREAD STREAMS __changes__: secret:1 $ $",
        "DESCRIBE secret:1",
    ] {
        assert!(user.error(line).starts_with("NOPERM"), "{line}");
    }
    user.ok("MULTI");
    assert!(user.error("XRANGE __changes__:m - +").starts_with("NOPERM"));
    user.ok("DISCARD");

    user.send("XREAD BLOCK 0 STREAMS __changes__: $");
    until("both watches wait", || admin.info("blocked_clients") == 2);
    admin.ok("ACL SETUSER ann resetkeys ~other:*");
    std::assert_matches!(user.reply(), Reply::Error(text) if text.starts_with("TRYAGAIN"));
    admin.ok("MSET mine:2 a other:2 b");
    assert_eq!(events.expect("change").1["key"], "other:2");
    admin.ok("ACL SETUSER ann off");
    admin.ok("SET other:3 c");
    events.expect("behind");
    assert_eq!(events.next(), None);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_command_line_watches_one_database_and_a_disconnect_ends_the_read() {
    let cluster = TestCluster::start(1);
    let mut socket = Socket::connect(&cluster.node(1).resp);
    for line in ["SELECT 2", "SET __change__:k stored", "SELECT 0"] {
        socket.ok(line);
    }
    let watch =
        Running::start(&cluster.node(1).resp, &["watch", "k", "--exact", "--db", "2", "--count", "1"]);
    assert_eq!(watch.json()["event"], "ready");
    for line in ["SET k main", "SELECT 2", "SET k2 longer"] {
        socket.ok(line);
    }
    let written = format!("{:?}", socket.call("WITH k linearizable META TEXT DO SET k second"));
    let change = watch.json();
    assert_eq!((&change["value"], watch.exit_code()), (&json!("second"), Some(0)));
    assert!(written.contains(&format!("b{}", change["version"])), "{written}");
    expect_exit(&cluster.quartet(&["watch", "k", "--after", "1-0"]), 3);

    let mut blocked = Socket::connect(&cluster.node(1).resp);
    blocked.send("XREAD BLOCK 0 STREAMS __changes__: $");
    until("it blocks", || socket.info("blocked_clients") == 1);
    drop(blocked);
    until("it is gone", || socket.info("blocked_clients") == 0);
}

#[test]
#[ignore = "ci: starts processes"]
fn the_wait_of_a_stream_does_not_count_as_latency() {
    let cluster = TestCluster::start(1);
    let mut socket = Socket::connect(&cluster.node(1).resp);
    let http = &cluster.node(1).http;
    let mut events = Events::open(http, "key=k", "X-Nothing: 1");
    events.expect("ready");
    let served = || web::metric(http, "quartet_level_duration_seconds_count{level=\"sequential\"}");
    let before = served();
    socket.ok("SET k v");
    events.expect("change");
    assert_eq!(served(), before);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_change_has_its_value_only_for_a_user_who_may_get_it() {
    let cluster = TestCluster::start(1);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame ~* +@stream +scan \"(~open +get)\"");
    admin.ok("MSET hidden secret open shown");
    let login = format!("Authorization: {}", web::basic("ann:sesame"));
    let mut events = Events::open(&cluster.node(1).http, "prefix=&initial=true", &login);
    let expect_both = |events: &mut Events| {
        let mut changes = [(); 2].map(|()| events.expect("change").1);
        changes.sort_by_key(|change| change["key"].to_string());
        assert_eq!(changes.map(|change| change.get("value").cloned()), [None, Some(json!("shown"))]);
    };
    events.expect("ready");
    expect_both(&mut events);
    events.expect("synced");
    admin.ok("MSET hidden secret open shown");
    expect_both(&mut events);
    let reply = format!(
        "{:?}",
        Socket::log_in(&cluster.node(1).resp, "ann", "sesame").call("XRANGE __changes__: - +")
    );
    assert!(reply.contains("hidden") && reply.contains("shown") && !reply.contains("secret"), "{reply}");
}
