//! User text reaches terminals and logs escaped, programs get it unchanged, and no command prints
//! the password of a URL.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::ports::Ports;
use quartet_client::SetOptions;
use serde_json::json;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::process::{Command, Output};
use std::sync::atomic::{AtomicBool, Ordering};

/// A colour, a window title, a carriage return, DEL, a C1 control and a bidirectional override.
const CONTROLS: &str = "a\x1b[31m\x1b]0;title\x07\r\x7f\u{9b}\u{202e}z";
const ESCAPED: &str = r"a\x1b[31m\x1b]0;title\x07\x0d\x7f\xc2\x9b\xe2\x80\xaez";

fn printed(output: &Output) -> String {
    stdout(output) + &stderr(output)
}

#[track_caller]
fn assert_escaped(text: &str, expected: &str) {
    let is_raw =
        |character: char| !"\n\t".contains(character) && character.is_control() || character == '\u{202e}';
    assert!(!text.contains(is_raw), "{text:?}");
    assert!(text.contains(expected), "{expected} is not in {text:?}");
}

fn quartet(arguments: &[&str], environment: &[(&str, &str)], input: &[u8]) -> Output {
    let dir = tempfile::tempdir().expect("a directory");
    let mut command = Command::new(QUARTET);
    run(command.args(arguments).env_clear().envs(environment.iter().copied()).current_dir(&dir), input)
}

/// What a command writes to a pseudo-terminal.
fn on_terminal(at: &str, arguments: &str) -> String {
    let mut command = Command::new("script");
    command.args(["--quiet", "--command", &format!("\"$QUARTET\" {arguments}"), "/dev/null"]);
    command.envs([("QUARTET", QUARTET), ("QUARTET_AT", at), ("KEY", CONTROLS), ("SHELL", "/bin/sh")]);
    stdout(&command.output().expect("util-linux has `script`")).replace("\r\n", "\n")
}

/// Runs `test` with the address of a server that returns `reply` to whatever it receives.
fn with_server(reply: &str, test: impl FnOnce(&str)) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = listener.local_addr().expect("an address").to_string();
    let reply = reply.to_owned();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            while stream.read(&mut [0; 4096]).is_ok_and(|count| count > 0) {
                let _closed = stream.write_all(reply.as_bytes());
            }
        }
    });
    test(&address);
}

#[test]
#[ignore = "ci: starts processes"]
fn keys_and_values_are_escaped_for_people_and_unchanged_for_programs() {
    let cluster = TestCluster::with_flags(1, &["--shards", "2"]);
    let at = &cluster.node(1).resp;
    let client = cluster.client();
    client.set(CONTROLS, CONTROLS, &SetOptions::new()).expect("written");
    client.set("text", "two\n\tlines\n", &SetOptions::new()).expect("written");

    assert_eq!(stdout(&cluster.quartet(&["get", CONTROLS])), CONTROLS);
    assert_eq!(stdout(&cluster.quartet(&["keys", "a", "--null"])), format!("{CONTROLS}\0"));
    let exported = stdout(&cluster.quartet(&["export", "a"]));
    assert!(exported.contains(&json!(CONTROLS).to_string()), "{exported:?}");
    for arguments in ["get \"$KEY\"", "get --prefix a", "keys", "keys --null"] {
        assert_escaped(&on_terminal(at, arguments), ESCAPED);
    }
    assert_eq!(on_terminal(at, "get text"), "two\n\tlines\n");
    assert_escaped(&on_terminal(at, "conflicts --json \"$KEY\""), r"\u009b\u202ez");
    let shown = on_terminal(at, "export a");
    assert_escaped(&shown, r"\u009b\u202ez");
    let value =
        |lines: &str| serde_json::from_str::<serde_json::Value>(lines.lines().next().unwrap()).unwrap();
    let key_line = |export: &str| value(export.lines().nth(1).unwrap());
    assert_eq!(key_line(&shown), key_line(&exported));

    let request = format!("1, 1, {CONTROLS} ::: {CONTROLS}\n1, 2, {CONTROLS}\n{CONTROLS}\n");
    assert_escaped(&printed(&cluster.quartet_with_input(&["run", "-"], request.as_bytes())), ESCAPED);
    let as_json = stdout(&cluster.quartet_with_input(&["run", "--json", "-"], request.as_bytes()));
    assert!(as_json.contains(&json!(CONTROLS).to_string()), "{as_json:?}");

    let line = json!({"key": "k", "type": "string", "value": "v", CONTROLS: 1}).to_string();
    assert_escaped(&printed(&cluster.quartet_with_input(&["import"], line.as_bytes())), ESCAPED);

    let state = cluster.dir.path().join("cart.json");
    let cart = |order: &[&str]| {
        printed(&cluster.quartet(&[&["cart", "--state", state.to_str().unwrap()], order].concat()))
    };
    assert_eq!([cart(&["login", "ann"]), cart(&["put", CONTROLS])], ["", ""]);
    assert_escaped(&cart(&["get"]), ESCAPED);
    assert_escaped(&cart(&[CONTROLS]), ESCAPED);

    let is_done = AtomicBool::new(false);
    let trace = std::thread::scope(|scope| {
        scope.spawn(|| {
            while !is_done.load(Ordering::Relaxed) {
                client.get(CONTROLS).expect("read");
            }
        });
        let end = std::time::Instant::now() + TIMEOUT;
        let traces = std::iter::repeat_with(|| printed(&cluster.quartet(&["trace", "--for", "100ms"])));
        let trace =
            traces.take_while(|_| std::time::Instant::now() < end).find(|text| text.contains("sends: "));
        is_done.store(true, Ordering::Relaxed);
        trace
    });
    assert_escaped(&trace.expect("a request is traced"), ESCAPED);

    // A status whose strings contain control characters, from a server that only pretends.
    let mut status = value(&stdout(&cluster.quartet(&["status", "--json"])));
    status["version"] = json!(CONTROLS);
    status["nodes"][0]["state"] = json!(format!("{CONTROLS}\nforged"));
    let status = status.to_string();
    with_server(&format!("${}\r\n{status}\r\n", status.len()), |address| {
        for command in ["status", "doctor"] {
            assert_escaped(
                &printed(&quartet(&[command, "--at", address], &[], b"")),
                &format!(r"{ESCAPED}\nforged"),
            );
        }
    });
}

#[test]
fn reports_errors_and_logs_are_escaped() {
    let name = format!("{CONTROLS}\nforged");
    let escaped = format!(r"{ESCAPED}\nforged");
    let operation = |op: &str, value: &str, invoke: u64| json!({"client": name, "op": op, "key": name, "value": value, "invoke": invoke, "return": invoke + 1, "status": "ok"});
    let history = format!("{}\n{}\n", operation("set", &name, 0), operation("get", "other", 5));
    let report = quartet(&["check", "-"], &[], history.as_bytes());
    expect_exit(&report, 6);
    assert_escaped(&printed(&report), &format!("client {escaped}"));
    assert!(!printed(&report).contains("\nforged"));

    for arguments in [&["check", &name][..], &[&name], &["get", "k", "--deadline", &name]] {
        assert_escaped(&printed(&quartet(arguments, &[], b"")), &escaped);
    }
    with_server("-NOPERM \x1b[31m\u{202e}\r\n", |address| {
        assert_escaped(&printed(&quartet(&["get", "k", "--at", address], &[], b"")), r"\x1b[31m\xe2\x80\xae");
    });

    // The node logs a filter that it cannot parse, and then fails on its missing password file.
    let filter = format!("server={name} redis://:sesame@h");
    let log = printed(&quartet(
        &["start", "--data", "d", "--requirepass-file", "none"],
        &[("QUARTET_LOG", &filter)],
        b"",
    ));
    assert_escaped(&log, &format!("QUARTET_LOG is 'server={escaped} redis://***@h"));
}

#[test]
#[ignore = "ci: starts processes"]
fn no_command_prints_the_password_of_a_url() {
    let cluster = TestCluster::with_flags(1, &["--shards", "2"]);
    let at = cluster.node(1).resp.as_str();
    let ports = Ports::take();
    let closed = format!("127.0.0.1:{}", ports.base);
    let hidden = |arguments: &[&str], environment: &[(&str, &str)]| {
        let defaults = [("QUARTET_AT", at), ("AWS_ACCESS_KEY_ID", "k"), ("AWS_SECRET_ACCESS_KEY", "s")];
        let endpoint = format!("http://{closed}");
        let environment = [&defaults[..], &[("AWS_ENDPOINT_URL", &*endpoint)], environment].concat();
        let text = printed(&quartet(arguments, &environment, b""));
        assert!(
            !text.is_empty() && !text.contains("open") && !text.contains("sesame"),
            "{arguments:?}: {text}"
        );
        text
    };
    let urls = [
        "rediss://:opensesame@HOST",
        "redis://ann:open,sesame@HOST/x",
        "redis://ann:open sesame@HOST/x",
        "redis://opensesame@HOST/x",
        "redis://HOST?password=opensesame",
        "redis://:opensesame:1",
        "https://ann:open/se@same@HOST",
        "s3://key:open/sesame@bucket",
    ];
    let port = ports.base.to_string();
    let start = ["start", "--data", "d", "--resp-port", &port, "--requirepass-file", "none"];
    for url in urls.map(|url| url.replace("HOST", &closed)) {
        let commands: [&[&str]; 9] = [
            &[],
            &["import"],
            &["import", "--from-redis"],
            &["get", "k", "--at"],
            &["get", "k", "--consistency"],
            &["status"],
            &["check"],
            &["backup"],
            &["restore", "--data", "d"],
        ];
        for command in commands {
            hidden(&[command, &[&url]].concat(), &[]);
        }
        hidden(&["import", &format!("--from-redis={url}")], &[]);
        hidden(&["status"], &[("QUARTET_AT", &url)]);
        for option in ["--join", "--advertise", "--listen", "--advertise-resp"] {
            hidden(&[&start[..], &[option, &url]].concat(), &[]);
        }
        hidden(&start, &[("QUARTET_CORES", &url)]);
        let help = printed(&quartet(&["help", "start"], &[("QUARTET_CORES", &url)], b""));
        assert!(help.contains("QUARTET_CORES") && !help.contains(&url), "{help}");
    }
    let rejected = hidden(&["import", "--from-redis", "https://:opensesame@h:1"], &[]);
    assert!(rejected.contains("https://***@h:1") && rejected.contains("rediss://"), "{rejected}");
    let undecodable = hidden(&["import", "--from-redis", &format!("redis://:opensesame%ff@{closed}")], &[]);
    assert!(undecodable.contains("--from-redis"), "{undecodable}");

    let verify = ["backup", "--verify", "s3://bucket"];
    for endpoint in ["ftp://ann:opensesame@HOST", "http://ann:open sesame@HOST:x", "ann:opensesame@HOST"] {
        hidden(&verify, &[("AWS_ENDPOINT_URL", &endpoint.replace("HOST", &closed))]);
    }
    with_server("HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n", |address| {
        let url = format!("http://ann:opensesame@{address}");
        hidden(&verify, &[("AWS_ENDPOINT_URL", &url)]);
        hidden(&verify, &[("HTTP_PROXY", &url)]);
    });
    // Redis quotes the arguments of a command that it does not know.
    with_server(
        &"-ERR unknown command 'X', with args beginning with: 'opensesame'\r\n".repeat(2),
        |address| {
            let source = format!("redis://:opensesame@{address}");
            assert!(hidden(&["import", "--from-redis", &source], &[]).contains("unknown command"));
            let status = ["status", "--at", address, "--deadline", "1s"];
            hidden(&status, &[("QUARTET_REQUIREPASS", "opensesame")]);
        },
    );
}
