//! Nodes without a password: when they start, and which clients and host names they serve.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, made, restore, run, stderr, stdout};
use crate::support::hosts::Hosts;
use crate::support::manual::ManualCluster;
use crate::support::process::Process;
use crate::support::socket::{Socket, until};
use crate::support::web::{self, basic};
use rustix::process::Signal;
use std::io::Read;
use std::process::{Command, Stdio};

const EXPOSED: [&str; 6] = ["--listen", "0.0.0.0", "--advertise", "127.0.0.1", "--shards", "1"];
const FOREIGN: (&str, &str) = ("Host", "shop.example:7101");
const FORWARDED: (&str, &str) = ("X-Forwarded-For", "192.0.2.1");
const LOGIN: (&str, &str) = ("Authorization", "Bearer sesame");
const MONITORING: [&str; 3] = ["/healthz", "/readyz", "/metrics"];

fn exposed(cluster: &ManualCluster, node: u16, more: &[&str]) -> Command {
    cluster.command(node, &[&EXPOSED, more].concat())
}

fn serving(cluster: &ManualCluster, node: u16, command: &mut Command) -> Process {
    let mut process = Process::spawn(command);
    until("the node is ready", || {
        assert!(!process.has_exited(), "{command:?} has exited");
        web::status_at(&cluster.address(node, 100), "/readyz") == Some(200)
    });
    process
}

/// Asserts that a node refuses to start, and returns its log.
#[track_caller]
fn failed_start(command: &mut Command) -> String {
    let mut process = Process::spawn(command.stderr(Stdio::piped()));
    assert_eq!(process.exit_code(), Some(2));
    let mut log = String::new();
    process.0.stderr.take().expect("it is piped").read_to_string(&mut log).expect("text");
    assert!(log.contains("QUARTET_REQUIREPASS") && log.contains("QUARTET_ALLOW_OPEN=true"), "{log}");
    log
}

/// The status of a GET, with the code of its problem.
fn outcome(http: &str, path: &str, headers: &[(&str, &str)]) -> String {
    let response = web::request(http, "GET", path, headers, b"");
    match response.status {
        400.. => format!("{} {}", response.status, response.json()["code"].as_str().expect("a code")),
        status => status.to_string(),
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn an_exposed_node_starts_only_with_a_password_or_the_option() {
    let cluster = ManualCluster::new();
    let join = cluster.address(0, 200);
    failed_start(&mut exposed(&cluster, 0, &[]));
    failed_start(&mut exposed(&cluster, 0, &["--join", &join, "--bootstrap-expect", "1"]));
    assert!(!cluster.data(0).join("identity").exists() && !cluster.data(0).join("founding").exists());

    let first = serving(&cluster, 0, exposed(&cluster, 0, &[]).env("QUARTET_ALLOW_OPEN", "true"));
    let http = cluster.address(0, 100);
    assert_eq!(outcome(&http, "/kvs/?prefix=", &[FORWARDED]), "200");
    assert_eq!(outcome(&http, "/kvs/?prefix=", &[FOREIGN]), "403 cross_site");
    drop(first);
    let identity = || std::fs::read(cluster.data(0).join("identity")).expect("an identity");
    let before = identity();
    failed_start(&mut exposed(&cluster, 0, &[]));
    assert_eq!(identity(), before);

    let _first = serving(&cluster, 0, &mut cluster.command(0, &[]));
    let joining = ["--join", &join];
    assert!(failed_start(&mut exposed(&cluster, 1, &joining)).contains("admitted it as node 2"));
    let _second = serving(&cluster, 1, exposed(&cluster, 1, &joining).arg("--allow-open"));
    assert_eq!(web::get(&cluster.address(1, 100), "/whoami").json()["node"], 2);
    Socket::connect(&cluster.address(0, 0)).ok("ACL SETUSER default >sesame");
    // The first start joins, and the second has the users in its data directory.
    for _ in 0..2 {
        serving(&cluster, 2, &mut exposed(&cluster, 2, &joining));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_restored_node_starts_if_the_users_of_its_backup_have_passwords() {
    let cluster = ManualCluster::new();
    let _source = serving(&cluster, 0, &mut cluster.command(0, &["--shards", "1"]));
    let restore_into = |node: u16| {
        let mut backup = Command::new(QUARTET);
        backup.arg("backup").arg(cluster.dir.path().join(format!("backups-{node}")));
        backup.args(["--at", &cluster.address(0, 0)]);
        backup.envs((node == 2).then_some(("QUARTET_REQUIREPASS", "sesame")));
        expect_exit(&restore(&made(&run(&mut backup, b"")), &cluster.data(node)), 0);
    };
    restore_into(1);
    failed_start(&mut exposed(&cluster, 1, &[]));
    Socket::connect(&cluster.address(0, 0)).ok("ACL SETUSER default >sesame");
    restore_into(2);
    serving(&cluster, 2, &mut exposed(&cluster, 2, &[]));
}

#[test]
#[ignore = "ci: starts processes"]
fn dev_beyond_loopback_needs_a_password_or_the_option() {
    let cluster = ManualCluster::new();
    let at = cluster.address(0, 0);
    let dev = |more: &[&str]| {
        let mut command = Command::new(QUARTET);
        command.arg("dev").arg("--data").arg(cluster.data(0)).args(more);
        command
    };
    let port = at.split_once(':').expect("a port").1;
    let options = ["--listen", "0.0.0.0", "--shards", "1", "--port", port];
    failed_start(&mut dev(&options));
    let mut allowed = dev(&options);
    allowed.args(["--detach", "--nodes", "1"]).env("QUARTET_ALLOW_OPEN", "1");
    let started = run(allowed.env("QUARTET_ALLOWED_HOST", "db.example,shop.example"), b"");
    expect_exit(&started, 0);
    let served = outcome(&cluster.address(0, 100), "/whoami", &[FOREIGN, FORWARDED]);
    expect_exit(&run(&mut dev(&["--stop"]), b""), 0);
    assert_eq!(served, "200");
}

#[test]
#[ignore = "ci: starts processes"]
fn every_route_but_those_of_monitoring_checks_requests_without_a_login() {
    let cluster = TestCluster::with_flags(1, &["--shards", "1", "--allowed-host", "db.example"]);
    let http = &cluster.node(1).http;
    let document = web::get(http, "/openapi.json").json();
    let mut routes = vec![("GET".to_owned(), "/".to_owned())];
    for (path, methods) in document["paths"].as_object().expect("paths") {
        let methods = methods.as_object().expect("methods").keys();
        routes.extend(methods.map(|method| (method.to_uppercase(), path.replace(['{', '}'], ""))));
    }
    for (method, path) in routes {
        for (header, code) in [(FOREIGN, "cross_site"), (FORWARDED, "loopback_only")] {
            let response = web::request(http, &method, &path, &[header], b"");
            if MONITORING.contains(&&*path) {
                assert_eq!(response.status, 200, "{path}");
            } else {
                assert_eq!(
                    (response.status, &response.json()["code"]),
                    (403, &code.into()),
                    "{method} {path}"
                );
            }
        }
    }

    // A proxy may add credentials of its own.
    let of_proxy = basic("visitor:secret");
    let proxied = [("Host", "db.example"), ("X-Forwarded-For", "127.0.0.1"), ("Authorization", &of_proxy)];
    assert_eq!(outcome(http, "/admin/status", &proxied), "200");
    assert_eq!(outcome(http, "/whoami", &[FOREIGN, LOGIN]), "403 cross_site", "any password is accepted");
    let mut socket = cluster.socket(1);
    socket.ok("ACL SETUSER ann on >sesame ~* +@all");
    assert_eq!(
        outcome(http, "/whoami", &[FOREIGN, FORWARDED, ("Authorization", "Bearer ann:sesame")]),
        "200"
    );
    socket.ok("ACL SETUSER default >sesame");
    assert_eq!(outcome(http, "/admin/status", &[FOREIGN, FORWARDED, LOGIN]), "200");
    assert_eq!(outcome(http, "/admin/status", &[FOREIGN, FORWARDED]), "401 unauthorized");
}

#[test]
#[ignore = "soak: needs root and ip"]
fn a_node_that_becomes_open_rejects_other_machines() {
    let hosts = Hosts::make(1);
    let host = hosts.plan().remove(0);
    let cluster = ManualCluster::new();
    let mut local = serving(&cluster, 0, &mut cluster.command(0, &["--shards", "1"]));
    Socket::connect(&cluster.address(0, 0)).ok("ACL SETUSER default >sesame");
    local.signal(Signal::TERM);
    assert_eq!(local.exit_code(), Some(0));

    let start = cluster.command(0, &["--listen", &host.address]);
    let mut command = Command::new(&host.launcher[0]);
    command.args(&host.launcher[1..]).arg(start.get_program()).args(start.get_args());
    let _node = Process::spawn(command.stderr(Stdio::null()));
    let [resp, http] = [0, 100].map(|above| cluster.address(0, above).replace("127.0.0.1", &host.address));
    until("the node is ready", || web::status_at(&http, "/readyz") == Some(200));
    let mut operator = Socket::log_in(&resp, "default", "sesame");
    let mut waiting = Socket::connect(&resp);
    assert!(waiting.error("PING").starts_with("NOAUTH"));
    operator.ok("ACL SETUSER ann on >sesame ~* +@all");
    operator.ok("ACL SETUSER default nopass");

    for mut socket in [waiting, Socket::connect(&resp)] {
        assert!(socket.error("FLUSHALL").starts_with("DENIED"));
    }
    assert_eq!(outcome(&http, "/kvs/k", &[("X-Forwarded-For", "127.0.0.1")]), "403 loopback_only");
    assert_eq!(MONITORING.map(|path| outcome(&http, path, &[FOREIGN])), ["200"; 3]);
    let denied = run(Command::new(QUARTET).args(["get", "k", "--at", &resp]), b"");
    expect_exit(&denied, 2);
    assert!(stderr(&denied).contains("--allow-open"), "{}", stderr(&denied));
    let mut doctor = Command::new(QUARTET);
    doctor.args(["doctor", "--user", "ann", "--at", &resp]).env("QUARTET_REQUIREPASS", "sesame");
    let report = stdout(&run(&mut doctor, b""));
    assert!(report.contains("[clients_denied]") && !report.contains("[open_to_network]"), "{report}");
}
