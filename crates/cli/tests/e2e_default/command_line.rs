//! Every command that needs a cluster, and every exit code in `--help`.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::ports::Ports;
use crate::support::socket::until;
use crate::support::web::{get, request};
use std::ffi::OsStr;
use std::net::TcpListener;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

#[test]
#[ignore = "ci: starts processes"]
fn data_commands_print_data_and_end_with_their_codes() {
    let cluster = TestCluster::start(1);
    let output = cluster.quartet(&["get", "k"]);
    expect_exit(&output, 1);
    assert_eq!(stdout(&output), "");
    assert!(stderr(&output).contains("not found"));

    let output = cluster.quartet(&["put", "k", "one"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "");
    let output = cluster.quartet(&["get", "k"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "one", "no newline is added when stdout is not a terminal");

    // A value of any bytes goes in through stdin and comes out unchanged.
    let bytes: Vec<u8> = (0..=255).cycle().take(100_000).collect();
    expect_exit(&cluster.quartet_with_input(&["put", "raw", "-"], &bytes), 0);
    assert_eq!(cluster.quartet(&["get", "raw"]).stdout, bytes);

    let output = cluster.quartet(&["cas", "k", "wrong", "two"]);
    expect_exit(&output, 3);
    assert!(stderr(&output).contains("nothing was changed"));
    expect_exit(&cluster.quartet(&["cas", "k", "one", "two"]), 0);
    assert_eq!(stdout(&cluster.quartet(&["get", "k"])), "two");
    expect_exit(&cluster.quartet(&["cas", "--absent", "k", "three"]), 3);
    expect_exit(&cluster.quartet(&["cas", "--absent", "new", "three"]), 0);
    expect_exit(&cluster.quartet(&["cas", "k", "two"]), 2);

    let output = cluster.quartet(&["incr", "n"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "1\n");
    assert_eq!(stdout(&cluster.quartet(&["incr", "n", "-5"])), "-4\n");
    let output = cluster.quartet(&["incr", "k"]);
    expect_exit(&output, 3);
    assert!(stderr(&output).contains("not an integer"), "{}", stderr(&output));

    let output = cluster.quartet(&["append", "k", "!"]);
    expect_exit(&output, 0);
    assert_eq!(stdout(&output), "4\n");

    expect_exit(&cluster.quartet(&["del", "k"]), 0);
    expect_exit(&cluster.quartet(&["del", "k"]), 1);

    several_keys(&cluster);

    expect_exit(&cluster.quartet(&["put", "--ttl", "900ms", "brief", "x"]), 0);
    until("the key expires", || cluster.quartet(&["get", "brief"]).status.code() == Some(1));

    let huge = vec![b'x'; 65 << 20];
    expect_exit(&cluster.quartet_with_input(&["put", "huge", "-"], &huge), 2);
}

/// Several keys, prefixes and patterns, and keys that are not UTF-8.
fn several_keys(cluster: &TestCluster) {
    let odd = OsStr::from_bytes(b"user:\xff*");
    let quartet = |arguments: &[&OsStr]| {
        let mut command = Command::new(QUARTET);
        // The environment can name the cluster instead of `--at`.
        run(
            command
                .args(arguments)
                .env("QUARTET_AT", &cluster.node(1).resp)
                .env_remove("QUARTET_REQUIREPASS"),
            b"",
        )
    };
    expect_exit(&quartet(&["set".as_ref(), odd, "odd".as_ref()]), 0);
    assert_eq!(stdout(&quartet(&["get".as_ref(), odd])), "odd");
    for (key, value) in [("user:1", "ann"), ("user:2", "bob"), ("other", "x")] {
        expect_exit(&cluster.quartet(&["put", key, value]), 0);
    }
    cluster.client().execute(&["SADD", "user:set", "member"]).expect("written");
    let sorted = |output: &Output, end: u8| {
        let mut lines: Vec<Vec<u8>> = output.stdout.split(|&byte| byte == end).map(<[u8]>::to_vec).collect();
        lines.sort();
        lines.into_iter().filter(|line| !line.is_empty()).collect::<Vec<_>>()
    };
    let all = [&b"user:1"[..], b"user:2", b"user:set", b"user:\xff*"];
    assert_eq!(sorted(&cluster.quartet(&["keys", "user:"]), b'\n'), all);
    assert_eq!(sorted(&cluster.quartet(&["keys", "--null", "user:?"]), 0), all[..2]);
    assert!(sorted(&cluster.quartet(&["keys"]), b'\n').contains(&b"other".to_vec()));

    let output = cluster.quartet(&["get", "user:2", "nothing", "user:1"]);
    expect_exit(&output, 1);
    assert_eq!(stdout(&output), "user:2\tbob\nuser:1\tann\n");
    assert!(stderr(&output).contains("key \"nothing\" not found"), "{}", stderr(&output));
    let output = cluster.quartet(&["get", "--prefix", "user:"]);
    expect_exit(&output, 3);
    assert_eq!(sorted(&output, b'\n'), [&b"user:1\tann"[..], b"user:2\tbob", b"user:\xff*\todd"]);
    assert!(
        stderr(&output).contains("user:set") && stderr(&output).contains("WRONGTYPE"),
        "{}",
        stderr(&output)
    );

    expect_exit(&quartet(&["del".as_ref(), "--prefix".as_ref(), odd]), 0);
    expect_exit(&cluster.quartet(&["del", "--prefix", ""]), 2);
    expect_exit(&cluster.quartet(&["del", "user:1", "user:1:more"]), 1);
    let output = cluster.quartet(&["del", "--prefix", "user:"]);
    expect_exit(&output, 0);
    assert!(stderr(&output).contains("2 keys deleted"), "{}", stderr(&output));
    expect_exit(&cluster.quartet(&["get", "--prefix", "user:"]), 1);
    assert_eq!(stdout(&cluster.quartet(&["get", "other"])), "x");
}

#[test]
#[ignore = "ci: starts processes"]
fn status_and_where_print_text_and_json() {
    let cluster = TestCluster::start(3);
    let output = cluster.quartet(&["status"]);
    expect_exit(&output, 0);
    let text = stdout(&output);
    assert!(text.contains("serving") && text.contains("each with a leader"), "{text}");
    assert!(text.contains(&cluster.node(3).resp), "{text}");
    assert!(text.lines().count() < 24 && text.lines().all(|line| line.chars().count() <= 80), "{text}");
    let text = stdout(&cluster.quartet(&["status", "--shards"]));
    assert!(text.contains("LEADER") && text.contains(&cluster.node(3).peer), "{text}");
    expect_exit(&cluster.quartet(&["wait", "--settled"]), 0);

    let json: serde_json::Value =
        serde_json::from_slice(&cluster.quartet(&["status", "--json"]).stdout).expect("JSON");
    assert_eq!(json["nodes"].as_array().map(Vec::len), Some(3));
    assert_eq!(json["shards"].as_array().map(Vec::len), Some(32));

    let output = cluster.quartet(&["where", "foo"]);
    expect_exit(&output, 0);
    assert!(stdout(&output).contains("12182"), "the slot of foo: {}", stdout(&output));
    let json: serde_json::Value =
        serde_json::from_slice(&cluster.quartet(&["where", "--json", "foo"]).stdout).expect("JSON");
    assert_eq!(json["slot"], 12182);
    let mut replicas: Vec<u64> = serde_json::from_value(json["replicas"].clone()).expect("ids");
    replicas.sort_unstable();
    assert_eq!(replicas, [1, 2, 3]);
    // A reader that parses JSON numbers as floats loses digits of `version`, but not of
    // `version_text`.
    assert_eq!(json["local"]["version_text"], json["local"]["version"].to_string());

    // `--watch` runs until it is stopped. It exits with 0 when its reader closes the pipe.
    let mut watch = Command::new(QUARTET)
        .args(["status", "--watch", "--json", "--at", &cluster.node(2).resp])
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    let mut lines =
        std::io::BufRead::lines(std::io::BufReader::new(watch.stdout.take().expect("it is piped")));
    for _ in 0..3 {
        let line = lines.next().expect("it goes on").expect("a line");
        let json: serde_json::Value = serde_json::from_str(&line).expect("JSON");
        assert_eq!(json["node"], 2, "it stays with the node that was named");
    }
    drop(lines);
    assert_eq!(watch.wait().expect("it ends").code(), Some(0), "a broken pipe is success");
}

#[test]
#[ignore = "ci: starts processes"]
fn unreachable_nodes_quorum_loss_and_bad_usage_have_exit_codes() {
    let ports = Ports::take();
    let closed = format!("127.0.0.1:{}", ports.base);
    let quartet = |arguments: &[&str]| run(Command::new(QUARTET).args(arguments), b"");
    let output = quartet(&["get", "k", "--at", &closed, "--deadline", "300"]);
    expect_exit(&output, 5);
    assert!(stderr(&output).contains(&closed), "{}", stderr(&output));
    assert!(stderr(&output).contains("Start one with `quartet dev`"), "{}", stderr(&output));
    expect_exit(&quartet(&["wait", "--at", &closed, "--deadline", "300ms"]), 5);
    expect_exit(&quartet(&["get"]), 2);
    expect_exit(&quartet(&["get", "k", "--at", "localhost:port"]), 2);
    expect_exit(&quartet(&["incr", "k", "much"]), 2);
    let output = quartet(&["--help"]);
    expect_exit(&output, 0);
    for code in 0..=7 {
        assert!(stdout(&output).contains(&format!("\n  {code}  ")), "exit code {code} is listed");
    }

    let mut cluster = TestCluster::start(3);
    // This is the HTTP port beside the right one. The command does not wait for its deadline.
    let output = quartet(&["get", "k", "--at", &cluster.node(1).http, "--deadline", "600s"]);
    expect_exit(&output, 5);
    assert!(stderr(&output).contains("is an HTTP port"), "{}", stderr(&output));
    cluster.kill_all(&[2, 3]);
    // A minority may have taken the write, so it has not failed for certain.
    let output = cluster.quartet(&["put", "k", "v", "--deadline", "1500"]);
    std::assert_matches!(output.status.code(), Some(4 | 5), "{}", stderr(&output));
    // That deadline has outlasted any lease, under which node 1 could still serve the read.
    let output = cluster.quartet(&["get", "k", "--deadline", "1500"]);
    expect_exit(&output, 5);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_password_is_required_and_comes_from_a_file_or_the_environment() {
    let cluster = TestCluster::start_with(1, |plan| {
        plan.environment.push(("QUARTET_REQUIREPASS".to_owned(), "sesame".to_owned()));
        plan.password = Some("sesame".to_owned());
    });
    for words in [&["put", "k", "v"][..], &["status"], &["fault"], &["run", "1, 2, k"]] {
        let output = cluster.quartet(words);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains("pass it with --requirepass-file"), "{}", stderr(&output));
    }
    let file = cluster.dir.path().join("password");
    std::fs::write(&file, "\u{feff}sesame\r\n").expect("a file");
    let file = file.to_str().expect("a UTF-8 path");
    expect_exit(&cluster.quartet(&["put", "k", "v", "--requirepass-file", file]), 0);
    let password = std::fs::read(file).expect("the file exists");
    let piped = cluster.quartet_with_input(&["doctor", "--requirepass-file", "/dev/stdin"], &password);
    assert_eq!(stderr(&piped), "");
    let mut command = Command::new(QUARTET);
    command.args(["get", "k", "--at", &cluster.node(1).resp]).env("QUARTET_REQUIREPASS", "sesame");
    expect_exit(&run(&mut command, b""), 0);
    expect_exit(&run(command.env("QUARTET_REQUIREPASS", "wrong"), b""), 2);
    expect_exit(&cluster.quartet(&["get", "k", "--requirepass-file", "/does/not/exist"]), 2);

    // The HTTP frontend requires the password too.
    let at = &cluster.node(1).http;
    assert_eq!(get(at, "/kvs/k").status, 401);
    let basic = [("Authorization", "Basic ZGVmYXVsdDpzZXNhbWU=")];
    assert_eq!(request(at, "GET", "/kvs/k", &basic, b"").body, b"v");
}

#[test]
fn check_verifies_a_history_file() {
    let dir = tempfile::tempdir().expect("a temporary directory");
    let check = |name: &str, lines: &str| {
        let path = dir.path().join(name);
        std::fs::write(&path, lines).expect("a file");
        run(Command::new(QUARTET).arg("check").arg(&path), b"")
    };
    let set = r#"{"client":"a","op":"set","key":"k","value":"red","invoke":0,"return":900,"status":"ok","version":10}"#;
    let get = |value: &str| {
        format!(
            r#"{{"client":"b","op":"get","key":"k","value":"{value}","invoke":1000,"return":1900,"status":"ok","version":10}}"#
        )
    };
    let good = format!("{set}\n{}\n", get("red"));
    expect_exit(&check("good", &good), 0);
    let output = check("bad", &format!("{set}\n{}\n", get("blue")));
    expect_exit(&output, 6);
    assert!(!stdout(&output).is_empty());
    let output = check("broken", "{\n");
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("line 1"), "{}", stderr(&output));
    expect_exit(&run(Command::new(QUARTET).args(["check", "-"]), good.as_bytes()), 0);
    expect_exit(&run(Command::new(QUARTET).args(["check", "/does/not/exist"]), b""), 2);
    let of_level = |level| run(Command::new(QUARTET).args(["check", "-", "--level", level]), good.as_bytes());
    expect_exit(&of_level("linearizable"), 0);
    expect_exit(&of_level("strong"), 2);

    // A sequential read returns the old value, and claims a time at which a newer write existed.
    let newer = set.replace("red", "blue").replace(r#""version":10"#, r#""version":20"#);
    let read = |as_of| {
        get("red")
            .replace(r#""version":10"#, &format!(r#""version":10,"as_of":{as_of},"level":"sequential""#))
    };
    expect_exit(&check("sequential", &format!("{set}\n{newer}\n{}\n", read(19))), 0);
    let output = check("stale", &format!("{set}\n{newer}\n{}\n", read(20)));
    expect_exit(&output, 6);
    assert!(stdout(&output).contains("sequential: NO"), "{}", stdout(&output));

    // The report shows the counterexample, as text and as a picture.
    assert!(
        stdout(&output).contains("counterexample at sequential: 3 of 3 operations"),
        "{}",
        stdout(&output)
    );
    let picture = dir.path().join("stale.svg");
    let drawn = |name: &str| {
        let mut command = Command::new(QUARTET);
        run(command.arg("check").arg(dir.path().join(name)).arg("--svg").arg(&picture), b"")
    };
    expect_exit(&drawn("good"), 0);
    assert!(!picture.exists(), "nothing is broken, so there is nothing to draw");
    expect_exit(&drawn("stale"), 6);
    let svg = std::fs::read_to_string(&picture).expect("the picture");
    assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"), "{svg}");
}

/// An attempt may take a second, and opens a connection. So a shorter deadline leaves no time for a
/// second connection, however slow the machine is. The default deadline leaves time for five.
#[test]
#[ignore = "ci: starts processes"]
fn a_deadline_is_kept() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let at = silent.local_addr().expect("an address").to_string();
    let mut command = Command::new(QUARTET);
    // With `--meta`, no other connection probes the address.
    command.args(["put", "k", "v", "--meta", "--at", &at, "--deadline", "700"]);
    let begin = Instant::now();
    let output = run(&mut command, b"");
    let took = begin.elapsed();
    expect_exit(&output, 5);
    assert!(took >= Duration::from_millis(700), "it gave up after {took:?}");
    silent.set_nonblocking(true).expect("a socket");
    let attempts = silent.incoming().map_while(Result::ok).count();
    assert!(attempts <= 1, "it made {attempts} attempts");
}

#[test]
#[ignore = "ci: starts a cluster"]
fn every_data_command_takes_a_database() {
    let cluster = TestCluster::start(1);
    let run = |line: &str| {
        let output = cluster.quartet(&line.split(' ').collect::<Vec<_>>());
        expect_exit(&output, 0);
        stdout(&output).trim().to_owned()
    };
    for line in ["put k 1", "cas k 1 2", "incr k", "append k 4", "conflicts k"] {
        run(&format!("{line} --db 3"));
    }
    assert_eq!(["get k --db 3", "keys --db 3", "keys"].map(run), ["34", "k", ""]);
    run("del --prefix k --db 3");
    assert_eq!(run("keys --db 3"), "");
}

#[test]
#[ignore = "ci: starts processes"]
fn get_prints_each_kind_of_collection() {
    let cluster = TestCluster::with_flags(1, &["--shards", "1"]);
    let mut client = cluster.socket(1);
    for (write, printed) in [
        ("HSET k name Ann city Oslo", "name\tAnn\ncity\tOslo\n"),
        ("RPUSH k b a", "b\na\n"),
        ("SADD k 1 2", "1\n2\n"),
        ("ZADD k 1.5 b 1 a", "a\t1\nb\t1.5\n"),
        ("XADD k 1-1 f v g w", "1-1\tf\tv\tg\tw\n"),
    ] {
        client.call("DEL k");
        assert!(!client.call(write).is_error());
        let output = cluster.quartet(&["get", "k", "--meta"]);
        expect_exit(&output, 0);
        assert_eq!(stdout(&output), printed);
        assert_eq!(String::from_utf8_lossy(&output.stderr).lines().count(), 1);
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn run_replies_to_each_line_of_its_input_before_the_next() {
    use std::io::{BufRead, BufReader, Write};
    use std::process::{Command, Stdio};
    let cluster = TestCluster::with_flags(1, &["--shards", "1"]);
    let mut command = Command::new(QUARTET);
    command.args(["run", "-", "--at", &cluster.node(1).resp]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut run = command.spawn().expect("it starts");
    let mut input = run.stdin.take().unwrap();
    let mut lines = BufReader::new(run.stdout.take().unwrap()).lines();
    for (line, expected) in [("causal, set, color ::: red", "-:1"), ("causal, get, color", "red")] {
        writeln!(input, "{line}").expect("it reads");
        let result = lines.next().expect("a result").expect("text");
        assert!(result.contains(expected), "{result}");
    }
    drop(input);
    assert!(lines.count() > 0 && run.wait().expect("it ends").success());
}
