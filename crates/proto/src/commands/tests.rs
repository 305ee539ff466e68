//! Tests that the command table is consistent and that the parsers return Redis's errors.

use super::*;
use crate::ops::{Condition, SetExpiry, StringWrite, Write};

fn argv(line: &str) -> Vec<Bytes> {
    line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
}

fn error_of(line: &str) -> String {
    match parse_request(&argv(line)) {
        Err(Reply::Error(text) | Reply::Abort(text)) => text,
        other => panic!("{line}: {other:?}"),
    }
}

fn command(line: &str) -> Command {
    parse(&argv(line)).unwrap_or_else(|reply| panic!("{line}: {reply:?}"))
}

#[test]
fn rows_are_sorted_and_not_listed_as_unsupported() {
    assert!(table().windows(2).all(|pair| pair[0].name < pair[1].name));
    for row in table() {
        assert!(alternative_to(row.name).is_none(), "{}", row.name);
        assert!(row.name.len() < 48 && row.name == row.name.to_ascii_lowercase());
        if let Some(container) = row.container() {
            let subcommands = lookup(container.as_bytes()).expect(container).subcommands();
            assert!(subcommands.iter().any(|known| known.name == row.name), "{}", row.name);
        }
    }
}

#[test]
fn rows_declare_the_keys_that_their_commands_have() {
    for row in table() {
        let has_keys = row.keys != KeyRange::NONE || row.has_movable_keys();
        let fix = "add `.keys(…)` or `.movable_keys(…)`";
        assert_eq!(!row.key_usage.is_empty(), has_keys, "{}: {fix}", row.name);
        for usage in row.key_usage {
            let access = usage.split(' ').next();
            assert!(matches!(access, Some("RO" | "RW" | "OW" | "RM" | "not_key")), "{}: {usage}", row.name);
        }
        let mut words = row.syntax.split(|letter: char| !letter.is_ascii_alphanumeric());
        let names_key = words.any(|word| matches!(word, "key" | "key1" | "source" | "src"));
        // These two compute the location of a key without accessing it.
        let locates_key = matches!(row.name, "cluster|keyslot" | "quartet|where" | "quartet|replica");
        assert!(has_keys || locates_key || !names_key, "{}: {fix}", row.name);
    }
}

#[test]
fn every_row_is_found_in_any_case_by_its_own_name() {
    for row in table() {
        assert_eq!(lookup(row.name.to_ascii_uppercase().as_bytes()).map(|found| found.name), Some(row.name));
    }
    assert!(lookup(b"").is_none() && lookup(&[b'x'; 100]).is_none());
}

#[test]
fn the_options_of_other_servers_are_rejected_by_name() {
    for (line, named) in [
        ("geosearch k bypolygon 3 0 0 0 1 1 1", "GEOSEARCH with BYPOLYGON"),
        ("GEOSEARCHSTORE to k BYPOLYGON 3 0 0 0 1 1 1", "GEOSEARCHSTORE with BYPOLYGON"),
        ("move k 1 replace", "MOVE with REPLACE"),
        ("sismember k m xx", "SISMEMBER with XX"),
        ("zrange@causal k 0 1 rev xx", "ZRANGE with XX"),
        ("xreadgroup group g c maxsize 9 streams k >", "XREADGROUP with MAXSIZE"),
    ] {
        assert!(error_of(line).starts_with(&format!("ERR not supported yet: {named}; ")), "{line}");
    }
    assert_eq!(error_of("zrangestore to k 0 1 xx"), "ERR syntax error");
    assert_eq!(error_of("sismember k xx m"), "ERR wrong number of arguments for 'sismember' command");
    for group in UNSUPPORTED_OPTIONS {
        for name in group.commands.split(' ') {
            assert!(lookup(name.as_bytes()).is_some(), "{name}");
        }
    }
}

#[test]
fn unknown_commands_get_the_errors_of_redis() {
    assert_eq!(error_of("foo a b"), "ERR unknown command 'foo', with args beginning with: 'a' 'b' ");
    assert_eq!(error_of("foo"), "ERR unknown command 'foo', with args beginning with: ");
    assert_eq!(error_of("object|help"), "ERR unknown command 'object|help', with args beginning with: ");
    assert_eq!(error_of("object nosuch k"), "ERR unknown subcommand 'nosuch'. Try OBJECT HELP.");
    assert_eq!(error_of("Shutdown now"), "ERR not supported yet: SHUTDOWN; send SIGTERM to the node");
    assert_eq!(error_of("latency graph x"), "ERR not supported yet: LATENCY GRAPH; use LATENCY HISTORY");
    assert!(error_of("cluster meet a 1").starts_with("ERR not supported yet: CLUSTER MEET;"));
    assert!(error_of("get@strong k").starts_with("LEVEL unknown consistency level 'strong'"));
    assert!(error_of("ping@sequential").starts_with("ERR 'ping' does not accept a consistency level"));
    assert!(
        error_of("session@sequential token").starts_with("ERR 'session' does not accept a consistency level")
    );
}

#[test]
fn arity_errors_name_the_command() {
    assert_eq!(error_of("GET"), "ERR wrong number of arguments for 'get' command");
    assert_eq!(error_of("get a b"), "ERR wrong number of arguments for 'get' command");
    assert_eq!(error_of("client setname"), "ERR wrong number of arguments for 'client|setname' command");
    assert_eq!(error_of("object"), "ERR wrong number of arguments for 'object' command");
    assert_eq!(error_of("mset a 1 b"), "ERR wrong number of arguments for 'mset' command");
}

#[test]
fn a_shard_channel_is_the_same_in_every_database() {
    let database = Database::selected(1).expect("it exists");
    assert_eq!(parse_in(database, &argv("spublish news hello")), Ok(command("spublish news hello")));
}

#[test]
fn malformed_options_get_the_same_error_as_from_redis() {
    let not_an_integer = "ERR value is not an integer or out of range";
    let subcommand = "ERR unknown subcommand or wrong number of arguments for";
    for (line, error) in [
        ("xgroup create s g 0 mkstream x", format!("{subcommand} 'create'. Try XGROUP HELP.").as_str()),
        ("xgroup SETID s g 0 x", &format!("{subcommand} 'SETID'. Try XGROUP HELP.")),
        ("xinfo stream s x", &format!("{subcommand} 'stream'. Try XINFO HELP.")),
        ("zrank z m x", "ERR syntax error"),
        ("zrevrank z m withscore x", "ERR wrong number of arguments for 'zrevrank' command"),
        ("zrandmember z x y", not_an_integer),
        ("hrandfield h x y", not_an_integer),
        ("geosearch g frommember m byradius 1 m count x", not_an_integer),
        ("geosearch g frommember m byradius 1 m count 0", "ERR COUNT must be > 0"),
    ] {
        assert_eq!(error_of(line), error, "{line}");
    }
}

#[test]
fn set_takes_all_its_options_and_no_contradictions() {
    let Command::Write { write: Write::String(StringWrite::Set { expiry, condition, get, .. }), .. } =
        command("set k v xx GET ex 10")
    else {
        panic!()
    };
    assert_eq!((expiry, condition, get), (SetExpiry::AfterMs(10_000), Condition::Present, true));
    let Command::Write { write: Write::String(StringWrite::Set { expiry, condition, .. }), .. } =
        command("set k v IFEQ old keepttl")
    else {
        panic!()
    };
    assert_eq!((expiry, condition), (SetExpiry::Keep, Condition::Equals("old".into())));
    for bad in [
        "set k v nx xx",
        "set k v ex 10 px 10",
        "set k v keepttl ex 10",
        "set k v ex",
        "set k v foo",
        "set k v ifeq",
        "set k v ifeq a nx",
        "set k v ifeq a ifne b",
    ] {
        assert_eq!(error_of(bad), "ERR syntax error", "{bad}");
    }
    for bad in
        ["set k v ex 0", "set k v px -1", "set k v ex 10000000000000000", "set k v px 9223372036854775807"]
    {
        assert_eq!(error_of(bad), "ERR invalid expire time in 'set' command", "{bad}");
    }
    assert_eq!(error_of("setex k 0 v"), "ERR invalid expire time in 'setex' command");
    assert_eq!(error_of("set k v ex abc"), "ERR value is not an integer or out of range");
}

#[test]
fn expire_checks_ranges_and_options() {
    assert_eq!(error_of("expire k 9223370399119966"), "ERR invalid expire time in 'expire' command");
    assert_eq!(error_of("expire k -9223372036854775808"), "ERR invalid expire time in 'expire' command");
    assert_eq!(error_of("pexpire k 9223372036854770000"), "ERR invalid expire time in 'pexpire' command");
    assert_eq!(error_of("expire k 1 AB"), "ERR Unsupported option AB");
    assert!(error_of("expire k 1 nx gt").starts_with("ERR NX and XX, GT or LT options"));
    assert!(error_of("expire k 1 lt gt").starts_with("ERR GT and LT options"));
    command("pexpireat k 9223372036854775807");
    command("expire k -9999 xx lt");
}

#[test]
fn keys_of_one_slot_go_to_one_shard_and_others_are_scattered_or_go_across() {
    std::assert_matches!(command("mget {a}1 {a}2"), Command::Read { .. });
    std::assert_matches!(command("mget a b"), Command::MGet { .. });
    std::assert_matches!(command("del {a}1 {a}2"), Command::Write { .. });
    std::assert_matches!(command("unlink a b"), Command::Del { .. });
    std::assert_matches!(command("touch a b"), Command::Exists { .. });
    for line in ["msetnx a 1 b 2", "rename a b", "copy a b", "lcs a b"] {
        std::assert_matches!(command(line), Command::Across(across) if across.keys.len() == 2, "{line}");
    }
}

#[test]
fn keys_are_bounded() {
    let long = Bytes::from(vec![b'k'; MAX_KEY_BYTES + 1]);
    assert!(
        matches!(parse(&[Bytes::from("get"), long]), Err(Reply::Abort(text)) if text.starts_with("ERR key is longer"))
    );
    let many = vec![Bytes::from("k"); MAX_KEYS_PER_COMMAND + 2];
    let mget = [vec![Bytes::from("mget")], many].concat();
    std::assert_matches!(parse(&mget), Err(Reply::Abort(text)) if text.starts_with("ERR more than"));
}

#[test]
fn with_sets_request_id_and_deadline_and_checks_the_key() {
    let ParsedRequest { request, meta } =
        parse_request(&argv("WITH k linearizable ID a:b:7 DEADLINE 100 META DO INCR k")).expect("good");
    let client = request.client.expect("a request ID");
    assert_eq!((&client.client[..], client.number), (&b"a:b"[..], 7));
    assert_eq!((request.deadline_ms, request.level_chosen, meta), (Some(100), true, Meta::Integers));
    assert!(!parse_request(&argv("get k")).expect("good").request.level_chosen);

    assert!(error_of("WITH k strong DO get k").starts_with("LEVEL unknown"));
    assert_eq!(
        error_of("WITH x linearizable DO get k"),
        "ERR the key after WITH must be a key of the command after DO"
    );
    assert_eq!(
        error_of("WITH k linearizable META get k"),
        "ERR syntax error, WITH needs DO before the command"
    );
    assert_eq!(error_of("WITH k linearizable FAST DO get k"), "ERR syntax error");
    assert!(error_of("WITH k linearizable ID a:0 DO incr k").starts_with("ERR ID must be"));
    assert!(error_of("WITH k linearizable ID a:1 DO get k").starts_with("ERR ID requires a write"));
    assert!(error_of("WITH a linearizable ID a:1 DO blpop a 1").starts_with("ERR ID requires a write"));
    assert!(error_of("WITH k linearizable DEADLINE 0 DO get k").starts_with("ERR DEADLINE must be"));
    assert!(error_of("WITH k linearizable DO ping").starts_with("ERR WITH does not support"));
    assert!(
        error_of("WITH k linearizable DO WITH k linearizable DO get k")
            .starts_with("ERR WITH does not support")
    );
    assert!(error_of("WITH k linearizable AFTER").starts_with("ERR"));
    assert!(error_of("WITH k linearizable ACKS 8 DO get k").starts_with("ERR ACKS must be"));
    assert!(
        error_of("WITH k linearizable DO get@sequential k").starts_with("ERR the command after DO cannot")
    );
    assert!(error_of("WITH k linearizable DO session token").starts_with("ERR WITH does not support"));
}

#[test]
fn getkeys_finds_the_keys() {
    let keys = |line: &str| command_getkeys(&argv(line));
    let bulks = |keys: &[&'static str]| Reply::Array(keys.iter().map(|key| Reply::bulk(*key)).collect());
    assert_eq!(keys("get k"), bulks(&["k"]));
    assert_eq!(keys("mset a 1 b 2"), bulks(&["a", "b"]));
    assert_eq!(keys("memory usage k samples 5"), bulks(&["k"]));
    assert_eq!(keys("with k linearizable do get k"), bulks(&["k"]));
    assert_eq!(keys("ping"), Reply::error("ERR The command has no key arguments"));
    assert_eq!(keys("nosuch a"), Reply::error("ERR Invalid command specified"));
    assert_eq!(keys("get"), Reply::error("ERR Invalid number of arguments specified for command"));
}

#[test]
fn info_lists_every_command_once_with_its_subcommands() {
    let Reply::Array(all) = command_info(&[]) else { panic!() };
    assert_eq!(command_count(), Reply::Int(all.len() as i64));
    let Reply::Array(some) = command_info(&argv("get nosuch object")) else { panic!() };
    assert_eq!(some[1], Reply::Nil);
    let Reply::Array(object) = &some[2] else { panic!() };
    let Reply::Array(subcommands) = &object[9] else { panic!() };
    assert_eq!(subcommands.len(), 5);
}

#[test]
fn a_suffix_or_with_sets_the_level() {
    let level = |line: &str| {
        let request = parse_request(&argv(line)).expect(line).request;
        (request.ladder.to_string(), request.level_chosen)
    };
    assert_eq!(level("GET k"), ("linearizable".to_owned(), false));
    assert_eq!(level("GET@Sequential k"), ("sequential".to_owned(), true));
    assert_eq!(level("object@sequential encoding k"), ("sequential".to_owned(), true));
    assert_eq!(
        level("WITH k linearizable;50ms,sequential DO GET k"),
        ("linearizable;50ms, sequential".to_owned(), true)
    );
    let request = parse_request(&argv("WITH k causal AFTER abc.def MAXSTALE 7 ACKS 3 META DO GET k"))
        .expect("good")
        .request;
    assert_eq!(request.session, crate::request::command::InSession::Token("abc.def".into()));
    assert_eq!((request.max_staleness_ms, request.wants_token, request.acks), (Some(7), true, Some(3)));
}

#[test]
fn commands_are_listed_with_their_levels() {
    let Reply::Array(rows) = command_info(&[]) else { panic!() };
    assert_eq!(Reply::Int(rows.len() as i64), command_count());
    let Reply::Array(asked) = command_info(&argv("get@causal GET get@strong get@")) else { panic!() };
    let Reply::Array(columns) = &asked[0] else { panic!() };
    assert_eq!(columns[0], Reply::Bulk("get@causal".into()));
    assert_eq!(columns[3], Reply::Int(1));
    std::assert_matches!(asked[1], Reply::Array(_));
    assert_eq!(asked[2..], [Reply::Nil, Reply::Nil]);
    let Reply::Array(asked) = command_info(&argv("spop@sequential spop@causal keys@causal")) else {
        panic!()
    };
    std::assert_matches!(asked[0], Reply::Array(_));
    assert_eq!(asked[1..], [Reply::Nil, Reply::Nil], "unsupported levels are not listed");
}

#[test]
fn movable_keys_are_found() {
    let keys = |line: &str| command_getkeys(&argv(line));
    let bulks = |keys: &[&'static str]| Reply::Array(keys.iter().map(|key| Reply::bulk(*key)).collect());
    assert_eq!(keys("zunion 2 a b weights 1 2"), bulks(&["a", "b"]));
    assert_eq!(keys("zunionstore d 2 a b"), bulks(&["d", "a", "b"]));
    assert_eq!(keys("sintercard 1 a limit 5"), bulks(&["a"]));
    assert_eq!(keys("lmpop 1 a left"), bulks(&["a"]));
    assert_eq!(keys("zunion 3 a b"), Reply::error("ERR Invalid arguments specified for command"));
    assert_eq!(
        keys("zunion 99999999999999999999 a b"),
        Reply::error("ERR Invalid arguments specified for command")
    );
    assert!(parse_request(&argv("WITH {t}b linearizable DO zunion 2 {t}a {t}b")).is_ok());
    assert!(error_of("WITH c linearizable DO zunion 2 {t}a {t}b").starts_with("ERR the key after WITH"));
    let long = Bytes::from(vec![b'k'; MAX_KEY_BYTES + 1]);
    let zunion = [argv("zunion 1"), vec![long]].concat();
    std::assert_matches!(parse(&zunion), Err(Reply::Abort(text)) if text.starts_with("ERR key is longer"));
}

#[test]
fn each_key_is_reported_with_its_access_flags() {
    let used = |line: &str| {
        let Reply::Array(keys) = command_getkeysandflags(&argv(line)) else { panic!("{line}") };
        let flags = |key: &Reply| match key {
            Reply::Array(pair) => match &pair[..] {
                [Reply::Bulk(_), Reply::Set(flags)] => format!("{flags:?}").replace("Simple", ""),
                other => panic!("{other:?}"),
            },
            other => panic!("{other:?}"),
        };
        keys.iter().map(flags).collect::<Vec<_>>().join(" ")
    };
    let read = r#"[("RO"), ("access")]"#;
    let written = r#"[("OW"), ("update")]"#;
    assert_eq!(used("get k"), read);
    assert_eq!(used("set k v"), written);
    assert_eq!(used("set k v get"), r#"[("RW"), ("access"), ("update")]"#);
    assert_eq!(used("zunionstore d 2 a b"), [written, read, read].join(" "));
    assert_eq!(used("sunionstore d a b"), [written, read, read].join(" "));
    assert_eq!(used("copy a b"), [read, written].join(" "));
    assert_eq!(used("mset a 1 b 2"), [written, written].join(" "));
    let specifications = |name: &str| {
        let Reply::Array(rows) = command_info(&argv(name)) else { panic!("{name}") };
        let Reply::Array(columns) = &rows[0] else { panic!("{name} is not listed") };
        let Reply::Set(specifications) = &columns[8] else { panic!("{name}: no set") };
        specifications.len()
    };
    assert_eq!(["ping", "get", "copy", "zunion", "zunionstore"].map(specifications), [0, 1, 2, 1, 2]);
}

#[test]
fn multi_key_commands_can_span_slots() {
    for line in [
        "sinter a b",
        "sunionstore a b c",
        "smove a b m",
        "sintercard 2 a b",
        "lmove a b left right",
        "lmpop 2 a b left",
        "zunion 2 a b",
        "zdiffstore a 1 b",
        "zrangestore a b 0 -1",
        "zmpop 2 a b min",
        "zintercard 2 a b",
    ] {
        std::assert_matches!(command(line), Command::Across(_) | Command::Blocking(_), "{line}");
        let line = line.replace(" a", " {t}a").replace(" b", " {t}b").replace(" c", " {t}c");
        std::assert_matches!(command(&line), Command::Read { .. } | Command::Write { .. }, "{line}");
    }
    for line in ["sort {a}l by {a}w* store b", "sort l by w_*"] {
        std::assert_matches!(command(line), Command::Across(_), "{line}");
    }
}

#[test]
fn a_range_by_rank_takes_a_limit_that_limits_nothing() {
    assert_eq!(command("zrange z 0 1 limit 5 -1"), command("zrange z 0 1"));
}

#[test]
fn collection_commands_return_the_errors_of_redis() {
    for (line, expected) in [
        ("hset h f", "ERR wrong number of arguments for 'hset' command"),
        ("hset h f v g", "ERR wrong number of arguments for 'hset' command"),
        ("hincrby h f x", "ERR value is not an integer or out of range"),
        ("hincrbyfloat h f inf", "ERR value is NaN or Infinity"),
        ("hrandfield h 1 values", "ERR syntax error"),
        ("hrandfield h -9223372036854770000 withvalues", "ERR value is out of range"),
        ("spop s -1", "ERR value is out of range, must be positive"),
        ("spop s 1 2", "ERR syntax error"),
        ("sintercard 0 a", "ERR numkeys should be greater than 0"),
        ("sintercard 2 a", "ERR Number of keys can't be greater than number of args"),
        ("sintercard 1 a limit x", "ERR LIMIT can't be negative"),
        ("sscan s 0 count 0", "ERR syntax error"),
        ("lpop l 1 2", "ERR wrong number of arguments for 'lpop' command"),
        ("lpos l a count -1", "ERR COUNT can't be negative"),
        ("lmove {t}a {t}b up down", "ERR syntax error"),
        ("lmpop 1 a left count 0", "ERR count should be greater than 0"),
        ("linsert l beside a b", "ERR syntax error"),
        ("zadd z 1", "ERR wrong number of arguments for 'zadd' command"),
        ("zadd z xx nx 1 a", "ERR XX and NX options at the same time are not compatible"),
        ("zadd z gt lt 1 a", "ERR GT, LT, and/or NX options at the same time are not compatible"),
        ("zadd z incr 1 a 2 b", "ERR INCR option supports a single increment-element pair"),
        ("zadd z x a", "ERR value is not a valid float"),
        ("zrange z 0 1 bylex bylex", "ERR syntax error"),
        ("zrange z a b bylex", "ERR min or max not valid string range item"),
        (
            "zrange z 0 1 limit 0 1",
            "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX",
        ),
        ("zcount z (x 1", "ERR min or max is not a float"),
        ("zunion 0 a", "ERR at least 1 input key is needed for 'zunion' command"),
        ("zunion 1 a weights", "ERR syntax error"),
        ("zunion 1 a weights x", "ERR weight value is not a float"),
        ("zunionstore d 1 d withscores", "ERR syntax error"),
    ] {
        assert_eq!(error_of(line), expected, "{line}");
    }
}

#[test]
fn a_key_must_fit_the_database_that_it_goes_to() {
    let key = "k".repeat(MAX_KEY_BYTES);
    for line in [format!("move {key} 1"), format!("copy a {key} db 1")] {
        assert_eq!(error_of(&line), format!("ERR key is longer than {} bytes", MAX_KEY_BYTES - TAG_BYTES));
    }
    assert_eq!(error_of("move k 16"), "ERR DB index is out of range");
}
