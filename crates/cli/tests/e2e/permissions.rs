//! Every command and every HTTP route is denied to a user without the permission, on every path.
//!
//! The cases are generated from the command table and the OpenAPI document, so new commands and
//! routes are covered without a change here.

use crate::support::harness::TestCluster;
use crate::support::socket::Socket;
use crate::support::web;
use proto::commands::{Family, Row, table};
use proto::values::reply::Reply;
use quartet_client::Bytes;
use serde_json::Value;

/// As in Redis, these need no permission. WITH needs that of the command it wraps.
const ALWAYS_ALLOWED: [&str; 5] = ["auth", "hello", "quit", "reset", "with"];
/// It returns the error of the command in its arguments.
const SCRIPT: &str = "\"return redis.pcall(unpack(ARGV))\"";

fn rows() -> impl Iterator<Item = &'static Row> {
    table().iter().filter(|row| row.subcommands().is_empty() && !ALWAYS_ALLOWED.contains(&row.name))
}

/// The shortest call of a command. Its keys and channels are named `1`.
fn call_of(row: &Row) -> String {
    let mut words: Vec<&str> = row.name.split('|').collect();
    words.extend(match row.name {
        "select" => &["0"],
        "xread" => &["STREAMS"][..],
        "xreadgroup" => &["GROUP", "g", "c", "STREAMS"],
        "eval" | "eval_ro" | "evalsha" | "evalsha_ro" | "fcall" | "fcall_ro" => &["1", "1", "1"],
        _ => &[],
    });
    words.resize(words.len().max(row.arity.unsigned_abs() as usize), "1");
    words.join(" ")
}

/// Asserts that each path denies the call with an error that contains `why`.
fn assert_denied(user: &mut Socket, row: &Row, why: &str) {
    let call = call_of(row);
    let mut paths = vec![call.clone(), format!("WITH allowed linearizable DO {call}")];
    paths.push(format!("WITH allowed linearizable DO MULTI {} {call}", call.split(' ').count()));
    paths.extend(row.takes_level().then(|| match call.split_once(' ') {
        Some((name, rest)) => format!("{name}@eventual {rest}"),
        None => format!("{call}@eventual"),
    }));
    for line in &paths {
        let error = user.error(line);
        assert!(error.starts_with("NOPERM") && error.contains(why), "{line}: {error}");
    }
    if !matches!(row.name, "multi" | "exec") {
        user.ok("MULTI");
        assert!(user.error(&call).starts_with("NOPERM"), "{call} in MULTI");
        assert!(user.error("EXEC").starts_with("EXECABORT"), "{call} in MULTI");
    }
    if row.name == "eval" {
        return;
    }
    // Without keys, in one shard, and at the sequencer.
    for keys in ["0", "1 allowed", "3 allowed allowed2 allowed3"] {
        let error = user.error(&format!("EVAL {SCRIPT} {keys} {call}"));
        let never_runs = row.flags.contains(&"noscript") || !matches!(row.family, Family::Data(_));
        assert!(
            error.contains("ACL failure in script")
                || never_runs && error.contains("not allowed from script"),
            "{call} in a script: {error}"
        );
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn every_command_key_and_channel_is_denied_on_every_path() {
    let cluster = TestCluster::start(1);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame");
    let mut user = Socket::log_in(&cluster.node(1).resp, "ann", "sesame");
    for row in rows() {
        admin.ok(&format!("ACL SETUSER ann allkeys allchannels +@all -{}", row.name));
        assert_denied(&mut user, row, &format!("'{}' command", row.name));
    }

    let with_keys: Vec<&Row> =
        rows().filter(|row| row.key_usage.iter().any(|usage| *usage != "not_key")).collect();
    assert!(with_keys.len() > 150, "{}", with_keys.len());
    admin.ok("ACL SETUSER ann resetkeys ~allowed* resetchannels +@all");
    for row in &with_keys {
        let argv: Vec<Bytes> = call_of(row).split(' ').map(|word| word.to_owned().into()).collect();
        assert!(!row.key_positions(&argv).is_empty(), "`call_of` gives {} no key", row.name);
        assert_denied(&mut user, row, "a key");
    }
    for row in rows()
        .filter(|row| ["publish", "spublish", "subscribe", "ssubscribe", "psubscribe"].contains(&row.name))
    {
        assert_denied(&mut user, row, "a channel");
    }

    admin.ok("ACL SETUSER ann allkeys db=1");
    for row in &with_keys {
        assert!(user.error(&call_of(row)).contains("database 0"), "{}", row.name);
    }
    assert_eq!(admin.call("DBSIZE"), Reply::Int(0));
    // The denials were due to the rules.
    admin.ok("ACL SETUSER ann allchannels alldbs -shutdown");
    for row in rows().filter(|row| row.name != "shutdown") {
        admin.ok(&format!("ACL DRYRUN ann {}", call_of(row)));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn every_route_needs_a_login_and_a_permission() {
    let cluster = TestCluster::start(1);
    let http = &cluster.node(1).http;
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame allkeys");
    admin.ok("ACL SETUSER bob on >sesame %R~read:* %W~write:* +@all -@admin");
    admin.ok("ACL SETUSER default >root");
    let status = |method: &str, path: &str, login: Option<&str>| {
        let header = login.map(web::basic);
        let headers: Vec<_> = header.iter().map(|value| ("Authorization", value.as_str())).collect();
        web::request(http, method, path, &headers, b"").status
    };
    let document = web::get(http, "/openapi.json").json();
    let mut guarded = 0;
    for (path, methods) in document["paths"].as_object().expect("paths") {
        let path = path.replace("{key}", "k");
        for method in methods.as_object().expect("methods").keys().map(|method| method.to_uppercase()) {
            let statuses =
                [None, Some("ann:sesame"), Some("default:root")].map(|login| status(&method, &path, login));
            if ["/healthz", "/readyz", "/openapi.json"].contains(&&*path) {
                assert_eq!(statuses, [200; 3], "{path}");
                continue;
            }
            if path == "/whoami" {
                assert_eq!(statuses, [401, 200, 200]);
                continue;
            }
            // Here, the permission depends on the body.
            if path.starts_with("/redis") {
                let is_single = !["pipeline", "multi-exec", "dry-run"].iter().any(|end| path.ends_with(end));
                let body: &[u8] = if is_single { br#"["DEL","k"]"# } else { br#"[["DEL","k"]]"# };
                let path = path
                    .split('/')
                    .map(|it| if it.starts_with('{') { "1" } else { it })
                    .collect::<Vec<_>>()
                    .join("/");
                let denials = ["ann:sesame", "bob:sesame", "default:root"].map(|login| {
                    let headers =
                        [("Authorization", &*web::basic(login)), ("Content-Type", "application/json")];
                    web::request(http, &method, &path, &headers, body).text().contains("NOPERM")
                });
                assert_eq!((statuses[0], denials), (401, [true, true, false]), "{path}");
                continue;
            }
            assert_eq!(statuses[..2], [401, 403], "{method} {path}");
            assert!(![401, 403].contains(&statuses[2]), "{method} {path}");
            if path.ends_with("/k") || method != "GET" {
                assert_eq!(status(&method, &path, Some("bob:sesame")), 403, "{method} {path}");
            }
            guarded += 1;
        }
    }
    assert!(guarded >= 14, "{guarded}");
    let bob = |method, key: &str| status(method, &format!("/kvs/{key}"), Some("bob:sesame"));
    assert_eq!([bob("GET", "read:1"), bob("PUT", "read:1"), bob("GET", "write:1")], [404, 403, 403]);
    assert!((200..300).contains(&bob("PUT", "write:1")));
}

/// The body of a response, without the fields that differ between two requests.
fn comparable(response: &web::Response) -> Value {
    fn without_times(value: Value) -> Value {
        match value {
            Value::Array(items) => items.into_iter().map(without_times).collect(),
            Value::Object(fields) => {
                let is_kept = |name: &str| {
                    !["token", "session", "as_of", "age_ms", "applied", "applied_at_ms"].contains(&name)
                };
                let kept = fields.into_iter().filter(|(name, _)| is_kept(name));
                kept.map(|(name, value)| (name, without_times(value))).collect()
            }
            other => other,
        }
    }
    serde_json::from_slice(&response.body).map_or_else(|_| response.text().into(), without_times)
}

#[test]
#[ignore = "ci: starts processes"]
fn key_patterns_do_not_change_the_responses_about_allowed_keys() {
    let cluster = TestCluster::start(1);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame ~cart:* +@all");
    admin.ok("ACL SETUSER bob on >sesame allkeys allchannels +@all");
    let send = |user: &str, method: &str, path: &str, body: &str| {
        let login = web::basic(&format!("{user}:sesame"));
        let headers = [("Authorization", login.as_str())];
        let response = web::request(&cluster.node(1).http, method, path, &headers, body.as_bytes());
        (response.status, comparable(&response))
    };
    let document = web::get(&cluster.node(1).http, "/openapi.json").json();
    let paths = document["paths"].as_object().expect("paths").keys();
    let mut paths: Vec<String> =
        paths.filter(|path| path.contains("{key}")).map(|path| path.replace("{key}", "cart:1")).collect();
    assert!(paths.len() >= 3, "{paths:?}");
    let listing = "/kvs/?prefix=cart:&values=true&details=true";
    paths.extend([listing.to_owned(), format!("{listing}&db=3"), "/admin/replicas/cart:1?db=3".to_owned()]);
    admin.ok("SELECT 3");
    admin.ok("SET cart:1 book");
    assert_eq!(send("ann", "PUT", "/kvs/cart:1", "book").0, 201);
    for path in &paths {
        let (status, body) = send("bob", "GET", path, "");
        let has_value = body.to_string().contains("book");
        assert!(status == 200 && (has_value || path.contains("conflicts")), "{path}: {body}");
        assert_eq!(send("ann", "GET", path, ""), (status, body), "{path}");
    }
    assert_eq!(send("ann", "DELETE", "/kvs/cart:1", "").0, 200);
}

#[test]
#[ignore = "ci: starts processes"]
fn keys_that_a_command_does_not_name_are_protected_too() {
    let cluster = TestCluster::start(3);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame ~mine:* &* +@all");
    admin.ok("MSET mine:1 a secret:1 b secret:2 c");
    assert_eq!(admin.call("RPUSH mine:list 1"), Reply::Int(1));
    let mut user = Socket::log_in(&cluster.node(2).resp, "ann", "sesame");
    for line in ["KEYS *", "SCAN 0 COUNT 1000", "EVAL \"return redis.call('KEYS', '*')\" 0"] {
        let reply = format!("{:?}", user.call(line));
        assert!(reply.contains("mine:1") && !reply.contains("secret"), "{line}: {reply}");
    }
    user.send("MULTI\nKEYS *\nEXEC");
    let reply = format!("{:?}", [user.reply(), user.reply(), user.reply()]);
    assert!(reply.contains("mine:1") && !reply.contains("secret"), "{reply}");
    assert!((0..50).all(|_| !format!("{:?}", user.call("RANDOMKEY")).contains("secret")));
    for line in [
        "FLUSHDB",
        "FLUSHALL",
        "SORT mine:list GET secret:*",
        "SORT mine:list STORE secret:3",
        "CLIENT TRACKING ON BCAST",
        "QUARTET WHERE secret:1",
    ] {
        assert!(user.error(line).contains("permissions"), "{line}");
    }
    assert!(user.error("EVAL \"return redis.call('GET', 'secret:1')\" 1 mine:1").contains("ACL failure"));

    // A pattern of SORT cannot form the stored name of a key in another database.
    admin.send("SELECT 1\nSET secret other\nSELECT 0\nRPUSH \"x{\\x00\\x014}\" secret");
    assert!((0..4).all(|_| !admin.reply().is_error()));
    let sorted = admin.call("SORT \"x{\\x00\\x014}\" BY nosort GET \"{\\x00\\x014}*\"");
    assert_eq!(sorted, Reply::Array(vec![Reply::Nil]));

    admin.ok("CONFIG SET notify-keyspace-events KEA");
    user.call("PSUBSCRIBE __key*");
    admin.ok("SET secret:{t} v");
    admin.ok("SET mine:{t} v");
    for _ in 0..2 {
        let event = format!("{:?}", user.reply());
        assert!(event.contains("mine:{t}"), "{event}");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn move_copy_and_scripts_need_access_to_the_target_database() {
    let cluster = TestCluster::start(1);
    let mut admin = Socket::connect(&cluster.node(1).resp);
    admin.ok("ACL SETUSER ann on >sesame allkeys +@all db=0,1");
    let mut user = Socket::log_in(&cluster.node(1).resp, "ann", "sesame");
    user.ok("SET k v");
    for call in ["MOVE k 2", "COPY k k DB 2", "COPY k k DB 1 REPLACE DB 2"] {
        assert!(user.error(call).contains("database 2"), "{call}");
        assert!(user.error(&format!("WITH k linearizable DO {call}")).contains("database 2"), "{call}");
        assert!(user.error(&format!("EVAL {SCRIPT} 0 {call}")).contains("'2' database"), "{call}");
    }
    assert_eq!(user.call(&format!("EVAL {SCRIPT} 0 MOVE k 1")), Reply::Int(1));

    // The rules of the database that a script has selected apply to its later commands.
    admin.ok("ACL SETUSER ann \"(db=2 +select)\"");
    let in_2 = |call: &str| format!("EVAL \"redis.call('SELECT', 2) return redis.{call}('GET', 'k')\" 0");
    assert!(user.error(&in_2("call")).contains("'2' database"));
    assert_eq!(user.call(&in_2("acl_check_cmd")), Reply::Nil);
}
