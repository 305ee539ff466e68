//! `export` and `import`: data exported from one store and imported into another reads the same.

use crate::support::TIMEOUT;
use crate::support::harness::{QUARTET, TestCluster, expect_exit, run, stderr, stdout};
use crate::support::ports::Ports;
use crate::support::process::Process;
use crate::support::socket::{eventually, until};
use crate::transfer_formats::patient_client;
use quartet_client::Reply;
use quartet_client::blocking::{Client, Connection};
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use tempfile::TempDir;

/// Commands that Redis 7.0 and Quartet both know.
const FILL: &[&str] = &[
    "SET text grüße",
    "SET number 42",
    "SETBIT far 70000003 1",
    "SETRANGE far 8400000 text",
    "SETBIT far 72000000 0",
    "SET late x PXAT 4102444800000",
    "SET gone x PX 1",
    "RPUSH list b a b",
    "PEXPIREAT list 4102444800000",
    "SADD set x y z",
    "SADD numbers 1 -2 70000",
    "HSET hash name ann city Köln",
    "XADD stream 1-1 f v",
    "XADD stream 2-1 f w",
    "XGROUP CREATE stream readers 0",
    "XREADGROUP GROUP readers ann COUNT 1 STREAMS stream >",
    "XGROUP CREATE waits idle $ MKSTREAM",
    "XADD emptied 5-5 a b",
    "XDEL emptied 5-5",
    "XADD gaps 1-1 f a",
    "XADD gaps 2-1 f b",
    "XADD gaps 3-1 f c",
    "XADD gaps 4-1 f d",
    "XADD gaps 5-1 f e",
    "XGROUP CREATE gaps readers 0",
    "XREADGROUP GROUP readers ann COUNT 2 STREAMS gaps >",
    "XREADGROUP GROUP readers bob STREAMS gaps >",
    "XTRIM gaps MAXLEN 4",
    "XDEL gaps 3-1 5-1",
    "PEXPIREAT gaps 4102444800000",
    "ZADD zset 0.1 a -inf b +inf c 1e300 d 0.30000000000000004 e 5e-324 f",
];

/// The reads whose replies must be the same.
const ASK: &[&str] = &[
    "KEYS *",
    "GET text",
    "GET number",
    "STRLEN far",
    "BITCOUNT far",
    "BITPOS far 1 8400004",
    "GETRANGE far 8399999 8400005",
    "GET repeated",
    "PEXPIRETIME late",
    "PEXPIRETIME list",
    "PEXPIRETIME hash",
    "LRANGE list 0 -1",
    "LRANGE long 0 -1",
    "SMEMBERS set",
    "SMEMBERS numbers",
    "SMEMBERS many",
    "HGETALL hash",
    "HGETALL wide",
    "HGETALL odd",
    "XRANGE stream - +",
    "XINFO GROUPS stream",
    "XPENDING stream readers",
    "XINFO GROUPS waits",
    "XINFO STREAM emptied",
    "XINFO STREAM gaps",
    "XINFO STREAM waits",
    "XRANGE gaps - +",
    "XPENDING gaps readers",
    "PEXPIRETIME gaps",
    "FCALL one 0",
    "ZRANGE zset 0 -1 WITHSCORES",
    "ZRANGE ranked 0 -1 WITHSCORES",
];

type Words = Vec<Vec<u8>>;

fn words(line: &str) -> Words {
    line.split(' ').map(|word| word.as_bytes().to_vec()).collect()
}

/// Values of all types, large values, and binary data.
fn fill(mut ask: impl FnMut(&Words) -> Reply) {
    let mut all: Vec<Words> = FILL.iter().map(|line| words(line)).collect();
    all.push(vec![b"SET".to_vec(), b"\xff\n".to_vec(), b"\0\xfe\r\n".to_vec()]);
    all.push(vec![b"HSET".to_vec(), b"odd".to_vec(), b"\xff".to_vec(), b"text".to_vec()]);
    all.push(vec![b"SET".to_vec(), b"repeated".to_vec(), b"to be or not to be ".repeat(5_000)]);
    let library = b"#!lua name=l\nredis.register_function('one', function() return 1 end)";
    all.push(vec![b"FUNCTION".to_vec(), b"LOAD".to_vec(), library.to_vec()]);
    let numbers = || 0..6_000;
    all.push(words(&numbers().fold("RPUSH long".to_owned(), |line, n| format!("{line} element-{n}"))));
    all.push(words(&numbers().fold("SADD many".to_owned(), |line, n| format!("{line} member-{n}"))));
    all.push(words(&numbers().fold("HSET wide".to_owned(), |line, n| format!("{line} field-{n} {n}"))));
    let scored =
        numbers().fold("ZADD ranked".to_owned(), |line, n| format!("{line} {} m{n}", f64::from(n) / 7.0));
    all.push(words(&scored));
    for command in &all {
        let reply = ask(command);
        assert!(!reply.is_error(), "{:?}: {reply:?}", String::from_utf8_lossy(&command[0]));
    }
}

/// The reply to a read, with unordered collections sorted.
fn answer(question: &str, mut ask: impl FnMut(&Words) -> Reply) -> String {
    let sorted = |items: Vec<String>| {
        let mut items = items;
        items.sort();
        items.join("\n")
    };
    match ask(&words(question)) {
        Reply::Array(items) if question.starts_with("KEYS") => {
            sorted(items.iter().map(|item| format!("{item:?}")).collect())
        }
        Reply::Set(items) => sorted(items.iter().map(|item| format!("{item:?}")).collect()),
        // The radix tree is a detail of how Redis stores a stream. The other fields are about the
        // idempotent producers of Redis 8.
        Reply::Map(pairs) => sorted(
            pairs
                .iter()
                .map(|pair| format!("{pair:?}"))
                .filter(|pair| !["radix-tree", "idmp-", "iids-", "pids-"].iter().any(|it| pair.contains(it)))
                .collect(),
        ),
        reply => format!("{reply:?}"),
    }
}

#[track_caller]
fn answer_alike(mut one: impl FnMut(&Words) -> Reply, mut other: impl FnMut(&Words) -> Reply) {
    for question in ASK {
        assert_eq!(answer(question, &mut one), answer(question, &mut other), "{question}");
    }
}

fn asks(client: &Client) -> impl FnMut(&Words) -> Reply {
    move |words| client.execute(words).expect("a reply")
}

#[test]
#[ignore = "ci: starts processes"]
fn an_export_of_all_types_imports_to_an_identical_cluster() {
    let from = TestCluster::start(3);
    let to = TestCluster::start(1);
    let old = patient_client(&from);
    let new = patient_client(&to);
    fill(asks(&old));
    until("the key expires", || !old.exists("gone").expect("a reply"));

    let ask = |client: &Client, line| client.execute(&words(line)).expect("a reply");
    ask(&old.in_database(3), "RPUSH text in-3");
    ask(&old, "HPEXPIREAT wide 4102444800001 FIELDS 2 field-7 field-5999");

    let exported = from.quartet(&["export"]);
    expect_exit(&exported, 0);
    assert!(stderr(&exported).contains("21 keys exported, and 1 function library"), "{}", stderr(&exported));
    let lines = stdout(&exported);
    assert!(lines.lines().count() > 19, "a large collection has several lines");
    assert!(lines.contains(r#""key":"text","type":"string","expires_at_ms":null,"value":"grüße""#));

    // A user that may not take a snapshot gets the same keys.
    ask(&old, "ACL SETUSER ann on >sesame ~* +@all -@admin");
    let mut scan = Command::new(QUARTET);
    scan.args(["export", "--at", &from.node(1).resp, "--user", "ann"]).env("QUARTET_REQUIREPASS", "sesame");
    let scanned = run(&mut scan, b"");
    expect_exit(&scanned, 0);
    assert!(stderr(&scanned).contains("read at different times"), "{}", stderr(&scanned));
    expect_exit(&to.quartet_with_input(&["import", "--keep-existing"], &scanned.stdout), 0);
    answer_alike(asks(&old), asks(&new));
    ask(&new, "FLUSHALL");

    // The import replaces existing keys, whatever their type.
    new.execute(&["SADD", "text", "another type"]).expect("written");
    new.execute(&["RPUSH", "list", "before"]).expect("written");
    let imported = to.quartet_with_input(&["import"], &exported.stdout);
    expect_exit(&imported, 0);
    assert!(stderr(&imported).contains("21 keys imported, and 1 function library"), "{}", stderr(&imported));
    answer_alike(asks(&old), asks(&new));
    assert_eq!(ask(&new.in_database(3), "LPOP text"), Reply::bulk("in-3"));
    let expiries =
        |key| new.execute(&["HPEXPIRETIME", key, "FIELDS", "3", "field-7", "field-8", "field-5999"]);
    let expected = Ok(Reply::Array([4_102_444_800_001, -1, 4_102_444_800_001].map(Reply::Int).into()));
    assert_eq!(expiries("wide"), expected);
    let Reply::Bulk(payload) = ask(&old, "DUMP wide") else { panic!("a payload") };
    new.execute(&[&b"RESTORE"[..], b"wide", b"0", &payload, b"REPLACE"]).expect("restored");
    assert_eq!(expiries("wide"), expected);
    for key in ["gaps", "emptied"] {
        let Reply::Bulk(payload) = old.execute(&["DUMP", key]).expect("dumped") else { panic!("a payload") };
        let restore = [&b"RESTORE"[..], key.as_bytes(), b"4102444800000", &payload, b"REPLACE", b"ABSTTL"];
        new.execute(&restore).expect("restored");
    }
    answer_alike(asks(&old), asks(&new));

    // Again, from a file and over a part of the keys.
    let file = to.dir.path().join("lines");
    let exported = from.quartet(&["export", "--db", "0", "l", "long", "te"]);
    std::fs::write(&file, &exported.stdout).expect("a file");
    new.execute(&["SET", "text", "mine"]).expect("written");
    new.execute(&["DEL", "long"]).expect("deleted");
    let file = file.to_str().expect("a UTF-8 path");
    let imported = to.quartet(&["import", "--keep-existing", file]);
    expect_exit(&imported, 0);
    assert!(
        stderr(&imported).contains("1 key imported, 3 already existed and were kept"),
        "{}",
        stderr(&imported)
    );
    assert_eq!(new.get("text").expect("a reply").as_deref(), Some(&b"mine"[..]));
    expect_exit(&to.quartet(&["import", file]), 0);
    answer_alike(asks(&old), asks(&new));
    mistakes(&to);

    // A reader that closes the pipe early.
    let mut export = Command::new(QUARTET)
        .args(["export", "--at", &from.node(2).resp])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    let mut out = BufReader::new(export.stdout.take().expect("it is piped"));
    out.read_line(&mut String::new()).expect("a line");
    drop(out);
    assert_eq!(export.wait().expect("it ends").code(), Some(0), "a broken pipe is success");
}

/// Lines that are wrong, too old or too long.
fn mistakes(cluster: &TestCluster) {
    let long = "long".repeat(17_000);
    let lines = format!(
        r#"SET k v
{{"key":"good","type":"string","value":"v"}}
{{"key":"old","type":"string","value":"v","expires_at_ms":1}}
{{"key":"{long}","type":"string","value":"v"}}
{{"key":"good2","type":"set","value":["a"]}}
"#
    );
    let output = cluster.quartet_with_input(&["import"], lines.as_bytes());
    expect_exit(&output, 3);
    let told = stderr(&output);
    assert!(told.contains("line 1: ") && told.contains("line 4: \"longlong"), "{told}");
    assert!(told.contains("2 keys imported, 1 expired, 2 not imported"), "{told}");
    let output = cluster.quartet_with_input(&["import"], b"SET k v\n");
    expect_exit(&output, 2);
    let output = cluster.quartet(&["import", "/does/not/exist"]);
    expect_exit(&output, 2);
    let itself = format!("redis://{}", cluster.node(1).resp);
    let output = cluster.quartet(&["import", "--from-redis", &itself]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("into itself"), "{}", stderr(&output));
}

/// A private Redis server. It is killed when dropped.
pub(crate) struct Redis {
    _process: Process,
    pub(crate) address: String,
    pub(crate) dir: TempDir,
    _ports: Ports,
}

pub(crate) const PASSWORD: &str = "sesame";

impl Redis {
    pub(crate) fn start() -> Redis {
        let ports = Ports::take();
        let dir = tempfile::tempdir().expect("a temporary directory");
        let port = ports.base.to_string();
        let mut command = Command::new("redis-server");
        command.args(["--bind", "127.0.0.1", "--port", &port, "--save", "", "--requirepass", PASSWORD]);
        command.arg("--dir").arg(dir.path()).stdin(Stdio::null()).stdout(Stdio::null());
        let child = command.spawn().expect("this test needs redis-server");
        Redis { _process: Process(child), address: format!("127.0.0.1:{port}"), dir, _ports: ports }
    }

    pub(crate) fn connect(&self) -> Connection {
        eventually(|| Connection::open(&self.address, Some(PASSWORD), TIMEOUT))
    }
}

#[test]
#[ignore = "ci: needs redis-server"]
fn redis_data_is_imported_from_an_rdb_file_and_from_a_running_server() {
    let redis = Redis::start();
    let mut connection = redis.connect();
    let mut old = |words: &Words| {
        let words: Vec<&[u8]> = words.iter().map(Vec::as_slice).collect();
        connection.call(&words, TIMEOUT).expect("a reply")
    };
    fill(&mut old);
    for line in ["SELECT 1", "SET other 1", "SELECT 0", "SAVE"] {
        let reply = old(&words(line));
        assert!(!reply.is_error(), "{line}: {reply:?}");
    }
    let cluster = TestCluster::start(1);
    let new = patient_client(&cluster);
    let file = redis.dir.path().join("dump.rdb");
    let path = file.to_str().expect("a UTF-8 path");
    let output = cluster.quartet(&["import", path]);
    expect_exit(&output, 0);
    answer_alike(&mut old, asks(&new));
    let other = || [0, 1, 2].map(|database| new.in_database(database).del("other").expect("a reply"));
    assert_eq!(other(), [false, true, false]);
    let output = cluster.quartet(&["import", "--db", "1", path]);
    assert!(stderr(&output).contains("1 key imported"), "{}", stderr(&output));
    expect_exit(&output, 0);
    assert_eq!(other(), [true, false, false]);

    // A damaged file changes nothing.
    new.execute(&["FLUSHALL"]).expect("empty");
    new.execute(&["FUNCTION", "FLUSH"]).expect("empty");
    let mut bytes = std::fs::read(&file).expect("a file");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    std::fs::write(&file, bytes).expect("a file");
    let output = cluster.quartet(&["import", path]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("nothing was imported"), "{}", stderr(&output));
    assert_eq!(new.execute(&["DBSIZE"]).expect("a reply"), Reply::Int(0));

    let url = format!("redis://:{PASSWORD}@{}", redis.address);
    expect_exit(&cluster.quartet(&["import", "--from-redis", &url]), 0);
    answer_alike(&mut old, asks(&new));
    assert_eq!(other(), [false, true, false]);
    expect_exit(&cluster.quartet(&["import", "--from-redis", &format!("{url}/1"), "--into-db", "2"]), 0);
    assert_eq!(other(), [false, false, true]);

    // Users with few permissions. Each run has the URL's database, the exit code, and a message.
    for (permissions, database, code, message) in [
        ("+@read", "/0", 0, "20 already existed"),
        ("+@read", "", 3, "databases above 0 could not be checked"),
        ("+@read +info +function|list", "", 3, "database 1: skipped 1 keys"),
        ("+@read +select", "", 3, "function libraries, if there are any, were not imported"),
        ("+@read -xinfo", "/0", 3, "\"gaps\": its consumer groups and last ID could not be read"),
        ("+@read", "/1", 2, "grant the user this command"),
    ] {
        assert!(!old(&words(&format!("ACL SETUSER ann reset on >secret ~* {permissions}"))).is_error());
        let url = format!("redis://ann:secret@{}{database}", redis.address);
        let output = cluster.quartet(&["import", "--keep-existing", "--from-redis", &url]);
        expect_exit(&output, code);
        assert!(stderr(&output).contains(message), "{permissions}: {}", stderr(&output));
    }

    let url = format!("redis://{}/1", redis.address);
    let output = cluster.quartet(&["import", "--from-redis", &url]);
    expect_exit(&output, 2);
    assert!(stderr(&output).contains("REDISCLI_AUTH"), "{}", stderr(&output));
    let mut command = Command::new(QUARTET);
    command.args(["import", "--from-redis", &url, "--at", &cluster.node(1).resp]);
    command.env("REDISCLI_AUTH", PASSWORD).env_remove("QUARTET_REQUIREPASS");
    expect_exit(&run(&mut command, b""), 0);
    assert_eq!(new.get("other").expect("a reply").as_deref(), Some(&b"1"[..]));
}
