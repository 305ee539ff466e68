//! Exports under load, truncated exports, and imports that are interrupted.

use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::process::Process;
use crate::support::socket::{Socket, eventually};
use quartet_client::Reply;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

const JOBS: i64 = 20_000;
const ACCOUNTS: i64 = 40;
/// The rules that the manual gives for an export without a snapshot.
const READER: &str = "+quartet|status +cluster|myid +cluster|slots +@read +@connection +function|list";

fn start() -> TestCluster {
    TestCluster::with_flags(1, &["--shards", "8"])
}

/// A command of `quartet`, as the default user or as one with the password `sesame`.
fn command(cluster: &TestCluster, user: Option<&str>, arguments: &[&str]) -> Command {
    let mut command = Command::new(QUARTET);
    command.args(arguments).args(["--at", &cluster.node(1).resp, "--deadline", "60s"]);
    command.env_remove("QUARTET_REQUIREPASS");
    if let Some(user) = user {
        command.args(["--user", user]).env("QUARTET_REQUIREPASS", "sesame");
    }
    command
}

#[track_caller]
fn succeed(cluster: &TestCluster, user: Option<&str>, arguments: &[&str], input: &[u8]) -> Output {
    let output = run(&mut command(cluster, user, arguments), input);
    expect_exit(&output, 0);
    output
}

fn fill_jobs(socket: &mut Socket) {
    let words = ["RPUSH".to_owned(), "jobs".to_owned()].into_iter().chain((0..JOBS).map(|n| n.to_string()));
    assert_eq!(socket.call_words(&words.collect::<Vec<_>>()), Reply::Int(JOBS));
}

fn numbers(socket: &mut Socket, line: &str) -> Vec<i64> {
    socket.text(line).split_whitespace().map(|number| number.parse().expect("a number")).collect()
}

/// Runs `work` while a client repeats a transaction, which gets the number of its round.
fn under_load<T>(cluster: &TestCluster, transaction: fn(i64) -> String, work: impl FnOnce() -> T) -> T {
    let stops = AtomicBool::new(false);
    let mut socket = cluster.socket(1);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for round in (0..).take_while(|_| !stops.load(Ordering::Relaxed)) {
                let commands = transaction(round);
                socket.send(&format!("MULTI\n{commands}\nEXEC"));
                for _ in 0..commands.lines().count() + 2 {
                    assert!(!socket.reply().is_error());
                }
            }
        });
        let done = std::panic::catch_unwind(std::panic::AssertUnwindSafe(work));
        stops.store(true, Ordering::Relaxed);
        done.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Rotates the queue, so that it always has each job once, in cyclic order.
fn rotate(_: i64) -> String {
    "LMOVE jobs jobs LEFT RIGHT".to_owned()
}

#[track_caller]
fn assert_is_rotation(jobs: &[i64]) {
    assert_eq!(jobs.len() as i64, JOBS);
    assert!(jobs.array_windows().all(|[job, next]| (job + 1) % JOBS == *next), "a job is missing");
}

#[test]
#[ignore = "ci: starts processes"]
fn an_export_under_load_restores_to_one_moment() {
    let cluster = start();
    let socket = &mut cluster.socket(1);
    fill_jobs(socket);
    let accounts: Vec<String> = (0..ACCOUNTS).map(|account| format!("account:{account}")).collect();
    socket.ok(&format!("MSET {} 100 rounds 0", accounts.join(" 100 ")));
    let transfer = |round| {
        let from = round % ACCOUNTS;
        let to = (round * 7 + 3) % ACCOUNTS;
        format!("DECRBY account:{from} {round}\nINCRBY account:{to} {round}\nINCR rounds\n{}", rotate(round))
    };
    let exported = under_load(&cluster, transfer, || succeed(&cluster, None, &["export"], b""));
    assert!(stderr(&exported).contains("42 keys exported, as of 2"), "{}", stderr(&exported));

    succeed(&cluster, None, &["import", "--into-db", "1"], &exported.stdout);
    let final_rounds = numbers(socket, "GET rounds")[0];
    socket.ok("SELECT 1");
    let rounds = numbers(socket, "GET rounds")[0];
    assert!(0 < rounds && rounds < final_rounds, "the load ran before and after: {rounds}, {final_rounds}");
    assert_eq!(numbers(socket, &format!("MGET {}", accounts.join(" "))).iter().sum::<i64>(), 100 * ACCOUNTS);
    let jobs = numbers(socket, "LRANGE jobs 0 -1");
    assert_is_rotation(&jobs);
    assert_eq!(jobs[0], rounds % JOBS);
}

#[test]
#[ignore = "ci: starts processes"]
fn a_restricted_user_exports_its_keys_and_each_from_one_moment() {
    let cluster = start();
    let socket = &mut cluster.socket(1);
    fill_jobs(socket);
    for line in ["SET secret 1", "HSET job:lease round 0", "PEXPIREAT job:lease 4102444800000"] {
        assert!(!socket.call(line).is_error());
    }
    socket.ok(&format!("ACL SETUSER reader on >sesame %R~job* {READER}"));
    socket.ok(&format!("ACL SETUSER keeper on >sesame %R~job* {READER} +quartet|backup"));
    let load = |round| {
        let at_ms = 4_102_444_800_000 + round;
        format!("HSET job:lease round {round}\nPEXPIREAT job:lease {at_ms}\n{}", rotate(round))
    };
    for (user, promise) in [("reader", "read at different times"), ("keeper", "as of 2")] {
        let exported = under_load(&cluster, load, || succeed(&cluster, Some(user), &["export"], b""));
        assert!(stderr(&exported).contains("2 keys exported"), "{}", stderr(&exported));
        assert!(stderr(&exported).contains(promise), "{}", stderr(&exported));
        assert!(stderr(&exported).contains("only the keys that this user may read"), "{}", stderr(&exported));
        succeed(&cluster, None, &["import", "--into-db", "1"], &exported.stdout);
        socket.ok("SELECT 1");
        assert_is_rotation(&numbers(socket, "LRANGE jobs 0 -1"));
        let round = numbers(socket, "HGET job:lease round")[0];
        assert_eq!(socket.call("PEXPIRETIME job:lease"), Reply::Int(4_102_444_800_000 + round));
        socket.ok("FLUSHDB");
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn both_kinds_of_export_have_the_same_line_for_each_type() {
    let cluster = start();
    let socket = &mut cluster.socket(1);
    let document = |bytes| json!({ "text": "ü".repeat(bytes), "numbers": [1.0, 0.1, -0.0, 1e300, u64::MAX] });
    for (key, bytes) in [("short", 1), ("long", 50_000), ("huge", 2_500_000)] {
        assert!(!socket.call_words(&["JSON.SET", key, "$", &document(bytes).to_string()]).is_error());
    }
    let others = [
        "JSON.SET scalar $ 7",
        "PEXPIREAT scalar 4102444800000",
        "SET string 7",
        "PFADD counter a b",
        "RPUSH list a",
        "SADD set a",
        "HSET hash a b",
        "ZADD sorted 0.1 a",
        "XADD stream 1-1 a b",
    ];
    for line in others {
        assert!(!socket.call(line).is_error(), "{line}");
    }
    socket.ok(&format!("ACL SETUSER reader on >sesame %R~* {READER}"));
    let [snapshot, scan] = [None, Some("reader")].map(|user| {
        let exported = stdout(&succeed(&cluster, user, &["export"], b""));
        exported.lines().map(str::to_owned).collect::<BTreeSet<String>>()
    });
    assert_eq!(snapshot.iter().filter(|line| line.contains(r#""type":"ReJSON-RL""#)).count(), 4);
    let different: Vec<String> =
        snapshot.symmetric_difference(&scan).map(|line| line.chars().take(200).collect()).collect();
    assert_eq!(different, [""; 0]);
}

#[test]
#[ignore = "ci: starts processes"]
fn an_import_names_a_compressed_input_and_a_forbidden_temporary_key() {
    let cluster = start();
    cluster.socket(1).ok("ACL SETUSER exact on >sesame ~app:list +@all -@admin");
    let list = large_list().concat();
    for (input, cause) in
        [(&b"\x1f\x8b\x08\0"[..], "`gzip -d`"), (list.as_bytes(), "app:list:quartet-import:")]
    {
        let output = run(&mut command(&cluster, Some("exact"), &["import"]), input);
        expect_exit(&output, 2);
        assert!(stderr(&output).contains(cause), "{}", stderr(&output));
    }
}

#[test]
#[ignore = "ci: starts processes"]
fn a_list_that_changes_on_a_running_server_is_imported_from_one_moment() {
    let source = start();
    let cluster = start();
    fill_jobs(&mut source.socket(1));
    let url = format!("redis://{}/0", source.node(1).resp);
    under_load(&source, rotate, || succeed(&cluster, None, &["import", "--from-redis", &url], b""));
    assert_is_rotation(&numbers(&mut cluster.socket(1), "LRANGE jobs 0 -1"));
}

#[test]
#[ignore = "ci: starts processes"]
fn a_truncated_or_failed_export_is_not_imported_and_replaces_no_file() {
    let cluster = start();
    let socket = &mut cluster.socket(1);
    // Database 1 is in an earlier shard than these keys.
    for line in ["MSET a 1 d 2", "SELECT 1", "SET other 3", "SELECT 0"] {
        socket.ok(line);
    }
    let dir = tempfile::tempdir().expect("a temporary directory");
    let path = dir.path().join("all.jsonl");
    let name = path.to_str().expect("UTF-8");
    succeed(&cluster, None, &["export", "--output", name], b"");
    let whole = std::fs::read_to_string(&path).expect("a file");
    let lines: Vec<&str> = whole.split_inclusive('\n').collect();
    assert!(lines.len() == 5 && lines[3].contains("other"), "databases are in order: {whole}");

    let fail = |arguments: &[&str]| {
        let output = run(command(&cluster, None, arguments).env("TMPDIR", "/no/such/directory"), b"");
        expect_exit(&output, 2);
        stdout(&output)
    };
    fail(&["export", "--output", name]);
    fail(&["export", "--rdb", "--output", name]);
    assert_eq!(std::fs::read_to_string(&path).expect("a file"), whole);
    assert_eq!(dir.path().read_dir().expect("a directory").count(), 1);

    let failed = fail(&["export"]);
    socket.ok("FLUSHALL");
    for cut in [failed, lines[..2].concat(), lines[..4].concat(), lines[..3].concat() + &whole] {
        std::fs::write(&path, &cut).expect("written");
        let redirected =
            command(&cluster, None, &["import"]).stdin(File::open(&path).expect("a file")).output();
        for output in [cluster.quartet(&["import", name]), redirected.expect("it runs")] {
            expect_exit(&output, 2);
            assert!(stderr(&output).contains("nothing was imported"), "{}", stderr(&output));
        }
        assert_eq!(socket.call("DBSIZE"), Reply::Int(0));
        expect_exit(&cluster.quartet_with_input(&["import"], cut.as_bytes()), 2);
        socket.ok("FLUSHALL");
    }
}

/// The lines of a list of 6 MB, which is too large for one request.
fn large_list() -> Vec<String> {
    let line = |part| {
        let value = vec![part_value(part); 4];
        json!({"key": "app:list", "type": "list", "part": part, "more": part < 6, "value": value}).to_string()
    };
    (1..=6).map(|part| line(part) + "\n").collect()
}

fn part_value(part: u8) -> String {
    part.to_string().repeat(250_000)
}

/// Starts an import that has all but the last line of the large list, and returns it with the name
/// of its temporary key once that has all these lines.
fn stalled_import(cluster: &TestCluster, user: Option<&str>, options: &[&str]) -> (Process, String) {
    let mut import = command(cluster, user, &[&["import"], options].concat());
    let mut import = Process::spawn(import.stdin(Stdio::piped()).stderr(Stdio::piped()));
    send(&mut import, &large_list()[..5].concat());
    let socket = &mut cluster.socket(1);
    let temporary = eventually(|| {
        let name = socket.text("KEYS app:list?*");
        let is_ready = !name.is_empty() && socket.call(&format!("LLEN {name}")) == Reply::Int(20);
        if is_ready { Ok(name) } else { Err("no temporary key") }
    });
    (import, temporary)
}

fn send(import: &mut Process, lines: &str) {
    import.0.stdin.as_mut().expect("it is piped").write_all(lines.as_bytes()).expect("it reads");
}

/// Ends the input after these lines, and returns the exit code and the messages.
fn finish(mut import: Process, lines: &str) -> (Option<i32>, String) {
    send(&mut import, lines);
    import.0.stdin = None;
    let messages = import.log().collect();
    (import.exit_code(), messages)
}

#[test]
#[ignore = "ci: starts processes"]
fn an_interrupted_import_leaves_no_key_half_written() {
    let mut cluster = start();
    let socket = &mut cluster.socket(1);
    let lines = large_list();
    socket.call("RPUSH app:list intact");
    let assert_intact = |socket: &mut Socket| {
        assert_eq!(socket.text("KEYS *"), "app:list");
        assert_eq!(socket.call("LLEN app:list"), Reply::Int(1));
    };

    for signal in [Signal::INT, Signal::KILL] {
        let (mut import, temporary) = stalled_import(&cluster, None, &[]);
        import.signal(signal);
        import.exit_code();
        std::assert_matches!(socket.call(&format!("TTL {temporary}")), Reply::Int(1..=600));
        socket.call(&format!("DEL {temporary}"));
        assert_intact(socket);
    }

    // The input ends, within a large key and within a small one.
    for kept in [5, 1] {
        expect_exit(&cluster.quartet_with_input(&["import"], lines[..kept].concat().as_bytes()), 2);
        assert_intact(socket);
    }
    succeed(&cluster, None, &["import", "--into-db", "1"], lines.concat().as_bytes());
    let rdb = succeed(&cluster, None, &["export", "--rdb", "--db", "1"], b"").stdout;
    expect_exit(&cluster.quartet_with_input(&["import", "--db", "1"], &rdb[..5_800_000]), 2);
    assert_intact(socket);
    for line in ["SELECT 1", "FLUSHDB", "SELECT 0"] {
        socket.ok(line);
    }

    // A command fails after others have succeeded.
    let stream = br#"{"key":"app:list","type":"stream","value":{"2-0":["f","v"],"1-0":["f","v"]}}"#;
    expect_exit(&cluster.quartet_with_input(&["import"], stream), 3);
    expect_exit(&cluster.quartet_with_input(&["import", "--keep-existing", "--into-db", "1"], stream), 3);
    assert_eq!(socket.call("COPY app:list app:list DB 1"), Reply::Int(1));
    assert_intact(socket);

    // The temporary key is evicted.
    let (import, temporary) = stalled_import(&cluster, None, &[]);
    socket.call(&format!("DEL {temporary}"));
    let (code, messages) = finish(import, &lines[5]);
    assert!(code == Some(3) && messages.contains("its temporary key was deleted"), "{messages}");
    assert_intact(socket);

    socket.ok("CONFIG SET maxmemory 3mb");
    let full = cluster.quartet_with_input(&["import"], lines.concat().as_bytes());
    assert!(full.status.code() == Some(3) && stderr(&full).contains("OOM"), "{}", stderr(&full));
    assert_intact(socket);
    socket.ok("CONFIG SET maxmemory 0");

    // The node is lost, and returns in time.
    let (mut import, _) = stalled_import(&cluster, None, &[]);
    cluster.kill(1);
    send(&mut import, &lines[5]);
    cluster.restart(1).expect("it starts");
    cluster.wait_for_service();
    assert_eq!(finish(import, "").0, Some(0));
    let socket = &mut cluster.socket(1);
    assert_eq!(socket.text("KEYS *"), "app:list");
    assert_eq!(socket.call("LLEN app:list"), Reply::Int(24));
    assert_eq!(socket.call("TTL app:list"), Reply::Int(-1));
}

#[test]
#[ignore = "ci: starts processes"]
fn restricted_users_import_and_keep_a_key_that_appears_meanwhile() {
    let cluster = start();
    let socket = &mut cluster.socket(1);
    socket.ok("ACL SETUSER most on >sesame ~app:* +@all -@admin");
    socket.ok("ACL SETUSER least on >sesame ~app:* +@read +@write +@connection");
    let field =
        |name: &str| Value::Object([(name.to_owned(), "v".repeat(2_500_000).into())].into_iter().collect());
    let at_ms = 4_102_444_800_000_i64;
    let others = [
        json!({"key": "app:string", "type": "string", "value": "v", "expires_at_ms": at_ms}),
        json!({"key": "app:set", "type": "set", "value": ["m"], "expires_at_ms": at_ms}),
        json!({"key": "app:hash", "type": "hash", "value": field("expired"), "expires_at_ms": at_ms}),
        json!({"key": "app:hash", "type": "expiries", "part": 2, "value": {"expired": 1}}),
        json!({"key": "app:hash", "type": "hash", "part": 3, "value": field("kept")}),
    ];
    let others = others.map(|line| format!("{line}\n")).concat();
    let denied = r#"{"key":"secret","type":"set","value":["m"]}"#;
    for user in ["most", "least"] {
        let (import, _) = stalled_import(&cluster, Some(user), &["--keep-existing"]);
        socket.ok("MSET app:list mine app:set mine");
        let (code, messages) = finish(import, &(large_list().remove(5) + &others));
        assert!(code == Some(0) && messages.contains("2 keys imported, 2 already existed"), "{messages}");
        assert_eq!(socket.text("MGET app:list app:set app:string"), "mine mine v");

        let all = large_list().concat() + &others + denied;
        let output = run(&mut command(&cluster, Some(user), &["import"]), all.as_bytes());
        expect_exit(&output, 2);
        assert!(stderr(&output).contains("4 keys imported, 1 not imported"), "{}", stderr(&output));
        assert_eq!(socket.call("DBSIZE"), Reply::Int(4));
        assert_eq!(socket.text("LINDEX app:list 23"), part_value(6));
        assert_eq!(socket.text("HKEYS app:hash"), "kept");
        for key in ["app:string", "app:set", "app:hash"] {
            assert_eq!(socket.call(&format!("PEXPIRETIME {key}")), Reply::Int(at_ms), "{key}");
        }
        socket.ok("FLUSHALL");
    }
}
