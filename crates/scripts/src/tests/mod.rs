//! Tests of the interpreter alone, with a data source that has a few fixed commands.
//! `crates/cli/tests/e2e/script_limits.rs` tests it on a real node.

mod as_in_redis;
mod limits;
mod patterns;

use super::*;
use bytes::Bytes;
use proto::request::script::{Budget, Exceeded};
use proto::resp::Version;
use proto::values::database::Database;
use std::time::Duration;

fn thread_cpu_time() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

impl Default for LuaScripts {
    fn default() -> LuaScripts {
        LuaScripts::new(BudgetSetting::default(), Some(thread_cpu_time))
    }
}

/// The budget of the tests: far too small for the CPU limit to be reached first.
const UNITS: u64 = 10_000_000;

/// Replies to ECHO with its argument, and to INCR with an error.
struct Echo(Budget);

impl Data for Echo {
    fn call(&mut self, argv: &[Bytes], _: Version) -> Reply {
        match &argv[0][..] {
            b"ECHO" => Reply::Bulk(argv[1].clone()),
            b"PAIRS" => Reply::Map(vec![(Reply::bulk("f"), Reply::Double(1.5))]),
            b"NIL" => Reply::Array(vec![Reply::Nil, Reply::Int(3)]),
            b"COUNT" => Reply::Int(argv.len() as i64),
            b"GET" => Reply::Nil,
            b"SET" => Reply::OK,
            _ => Reply::error("ERR value is not an integer or out of range"),
        }
    }

    fn time_ms(&self) -> u64 {
        1_500
    }

    fn budget(&mut self) -> &mut Budget {
        &mut self.0
    }
}

fn run_with(scripts: &mut LuaScripts, source: &str, arguments: &[&'static str]) -> Result<Reply, Reply> {
    run_on(scripts, source, arguments, &mut Echo(Budget::new(UNITS)))
}

fn run_on(
    scripts: &mut LuaScripts,
    source: &str,
    arguments: &[&'static str],
    data: &mut Echo,
) -> Result<Reply, Reply> {
    let script = Script {
        source: Bytes::copy_from_slice(source.as_bytes()),
        keys: vec![Bytes::from_static(b"k")],
        arguments: arguments.iter().map(|word| Bytes::from_static(word.as_bytes())).collect(),
        database: Database::MAIN,
        may_write: true,
        rights: None,
        seed: 7 << 40,
    };
    scripts.run(&script, data)
}

fn run(source: &str) -> Reply {
    run_with(&mut LuaScripts::default(), source, &["one", "2"]).expect("within the limits")
}

fn text(text: &'static str) -> Reply {
    Reply::bulk(text)
}

/// Checks that a script ends without effect.
#[track_caller]
fn is_discarded(source: &str, expected: &str) {
    let result = run_with(&mut LuaScripts::default(), source, &[]);
    std::assert_matches!(&result, Err(Reply::Error(text)) if text.contains(expected), "{result:?}");
}

#[track_caller]
fn fails(source: &str, expected: &str) {
    match run(source) {
        Reply::Error(text) => assert!(text.contains(expected), "{text}"),
        other => panic!("{other:?}"),
    }
}

#[test]
fn lua_values_become_replies_as_in_redis() {
    assert_eq!(
        run("return {1, 2.9, 'a', true, {'b'}, nil, 5}"),
        Reply::Array(vec![
            Reply::Int(1),
            Reply::Int(2),
            text("a"),
            Reply::Int(1),
            Reply::Array(vec![text("b")])
        ])
    );
    assert_eq!(
        (run("return false"), run("return"), run("return {ok='fine'}")),
        (Reply::Nil, Reply::Nil, Reply::Status("fine".into()))
    );
    assert_eq!(
        run("return {KEYS[1], ARGV[1], #ARGV}"),
        Reply::Array(vec![text("k"), text("one"), Reply::Int(2)])
    );
    assert_eq!(run("return redis.error_reply('MY own')"), Reply::error("MY own"));
    assert_eq!(run("return redis.sha1hex('')"), text("da39a3ee5e6b4b0d3255bfef95601890afd80709"));
    assert_eq!(sha1_hex(b""), "da39a3ee5e6b4b0d3255bfef95601890afd80709");
}

#[test]
fn calls_return_what_resp2_has_and_errors_can_be_caught() {
    assert_eq!(run("return redis.call('ECHO', 12)"), text("12"));
    assert_eq!(run("return redis.call('PAIRS')"), Reply::Array(vec![text("f"), text("1.5")]));
    assert_eq!(
        run("local r = redis.call('NIL'); return {tostring(r[1]), r[2]}"),
        Reply::Array(vec![text("false"), Reply::Int(3)])
    );
    assert_eq!(run("return redis.call('SET').ok"), text("OK"));
    fails("return redis.call('INCR', 'x')", "ERR value is not an integer");
    assert_eq!(run("return redis.pcall('INCR').err"), text("ERR value is not an integer or out of range"));
    assert_eq!(
        run("local ok, e = pcall(redis.call, 'INCR'); return e"),
        text("ERR value is not an integer or out of range")
    );
    fails("return redis.call()", "at least one argument");
    fails("return redis.call('ECHO', {})", "must be strings or integers");
}

#[test]
fn load_rejects_bad_arguments_and_returns_the_error_of_its_reader() {
    fails("loadstring(nil)", "bad argument #1 to 'loadstring' (string expected, got nil)");
    fails("load('return 1')", "bad argument #1 to 'load' (function expected, got string)");
    assert_eq!(run("local f, why = load(function() error('r', 0) end) return why"), text("r"));
}

#[test]
fn no_script_changes_what_the_next_one_finds() {
    let mut scripts = LuaScripts::default();
    let mut run = |source: &str| run_with(&mut scripts, source, &[]).expect("within the limits");
    assert!(run("x = 1").is_error() && run("return x").is_error());
    run("string.upper = nil; rawset(_G, 'tostring', 5); table.concat = 3; redis.call = nil");
    run("loadstring('rawset(_G, \"y\", 9)')()");
    assert_eq!(run("return string.upper('a') .. tostring(1) .. table.concat({2})"), text("A12"));
    assert!(run("return y").is_error());
    for hidden in
        ["os.execute", "io", "dofile", "require", "getfenv", "setfenv", "debug", "package", "string.dump"]
    {
        let source = format!("return type({hidden})");
        let reply = run(&source);
        assert!(reply.is_error() || reply == text("nil"), "{hidden}: {reply:?}");
    }
    assert_eq!(run("return tostring(getmetatable('')) .. tostring(getmetatable(_G))"), text("falsefalse"));
    assert_eq!(run("return {loadstring('\\27Lua')}"), Reply::Array(vec![]));
    assert_eq!(run("return math.random(1000000)"), run("return math.random(1000000)"));
}

#[test]
fn a_script_that_does_too_much_ends_and_the_next_one_runs() {
    let mut scripts = LuaScripts::default();
    let endless = [
        "while true do end",
        "while true do pcall(function() while true do end end) end",
        "coroutine.wrap(function() while true do end end)()",
        "local f; f = function() return pcall(f) end; while true do f() end",
    ];
    for source in endless {
        let error = run_with(&mut scripts, source, &[]).expect_err(source);
        assert!(matches!(&error, Reply::Error(text) if text.contains("work units")), "{source}: {error:?}");
        assert_eq!(run_with(&mut scripts, "return 1", &[]), Ok(Reply::Int(1)));
    }
    let error = run_on(
        &mut scripts,
        "local t = {} while true do t[#t + 1] = string.rep('x', 1000000) .. #t end",
        &[],
        &mut Echo(Budget::new(DEFAULT_SCRIPT_BUDGET)),
    );
    std::assert_matches!(&error, Err(Reply::Error(text)) if text.contains("memory"), "{error:?}");
    assert_eq!(run_with(&mut scripts, "return 1", &[]), Ok(Reply::Int(1)));
    assert!(run("return (").is_error() && run("error('own')").is_error());
}

#[test]
fn the_libraries_of_redis_are_there() {
    assert_eq!(
        run("return cjson.encode({1, 2.5, 'a/b\\n', {x = true}, {}})"),
        text(r#"[1,2.5,"a\/b\n",{"x":true},{}]"#)
    );
    assert_eq!(
        run(
            "local v = cjson.decode('{\"a\":[1,null],\"b\":0.1}'); return {v.a[1], tostring(v.a[2] == cjson.null), tostring(v.b)}"
        ),
        Reply::Array(vec![Reply::Int(1), text("true"), text("0.1")])
    );
    assert_eq!(
        run("return cjson.encode(1e20) .. ' ' .. cjson.encode(1/3) .. ' ' .. cjson.encode(-0.00001)"),
        text("1e+20 0.33333333333333 -1e-05")
    );
    assert_eq!(
        run(
            "local a, b = cmsgpack.unpack(cmsgpack.pack({1, 'x', {k = 2}}, 7)); return {a[1], a[2], a[3].k, b}"
        ),
        Reply::Array(vec![Reply::Int(1), text("x"), Reply::Int(2), Reply::Int(7)])
    );
    assert_eq!(
        run(
            "local n, s, at = struct.unpack('>Hs', struct.pack('>Hs', 258, 'ab')); return {n, s, at, struct.size('iL')}"
        ),
        Reply::Array(vec![Reply::Int(258), text("ab"), Reply::Int(6), Reply::Int(12)])
    );
    assert_eq!(
        run("return {bit.band(6, 3), bit.bnot(0), bit.lshift(1, 31), bit.tohex(255, 4)}"),
        Reply::Array(vec![Reply::Int(2), Reply::Int(-1), Reply::Int(-2_147_483_648), text("00ff")])
    );
}

#[test]
fn a_command_may_have_thousands_of_arguments() {
    let source = "local all = {} for at = 1, 7998 do all[at] = at end return redis.call('ECHO', unpack(all))";
    assert_eq!(run(source), text("1"));
}

#[test]
fn packed_values_are_unpacked_one_by_one() {
    let source = "local text = cmsgpack.pack('a', {1}, 'c')
        local at, first = cmsgpack.unpack_one(text)
        local after, second = cmsgpack.unpack_limit(text, 1, at)
        local over, third = cmsgpack.unpack_limit(text, 9, after)
        return {first, second[1], third, over}";
    assert_eq!(run(source), Reply::Array(vec![text("a"), Reply::Int(1), text("c"), Reply::Int(-1)]));
}

#[test]
fn a_script_may_ask_for_the_types_of_resp3() {
    assert_eq!(run("return redis.call('PAIRS')"), Reply::Array(vec![text("f"), text("1.5")]));
    let pairs = Reply::Map(vec![(text("f"), Reply::Double(1.5))]);
    assert_eq!(run("redis.setresp(3) return redis.call('PAIRS')"), pairs);
    assert_eq!(run("redis.setresp(3) return redis.call('PAIRS').map.f.double * 2"), Reply::Int(3));
    fails("redis.setresp(4)", "must be 2 or 3");
}

#[test]
fn libraries_count_the_values_that_they_handle() {
    let mut scripts = LuaScripts::default();
    let make = |count| format!("local all = {{}} for at = 1, {count} do all[at] = at end");
    for library in ["cjson.decode(cjson.encode(all))", "cmsgpack.unpack(cmsgpack.pack(all))"] {
        let small = format!("{} return #{library}", make(50_000));
        assert_eq!(run_with(&mut scripts, &small, &[]), Ok(Reply::Int(50_000)));
        let large = format!("{} for _ = 1, 5 do local copy = {library} end", make(50_000));
        let error = run_with(&mut scripts, &large, &[]).unwrap_err();
        std::assert_matches!(&error, Reply::Error(text) if text.contains("work units"), "{error:?}");
    }
}

#[test]
fn cjson_settings_last_for_one_run() {
    let mut scripts = LuaScripts::default();
    let mut json = |source: &str| run_with(&mut scripts, source, &[]).expect("within the limits");
    let encode = "local ok, found = pcall(cjson.encode, {{0/0}}) return {ok, found}";
    let found = json(&format!("cjson.encode_invalid_numbers('null') {encode}"));
    assert_eq!(found, Reply::Array(vec![Reply::Int(1), text("[[null]]")]));
    let found = json(&format!("cjson.encode_invalid_numbers(true) cjson.encode_max_depth(1) {encode}"));
    std::assert_matches!(&found, Reply::Array(both) if both[0] == Reply::Nil, "{found:?}");
    std::assert_matches!(json(encode), Reply::Array(both) if both[0] == Reply::Nil, "the settings are gone");
    assert_eq!(json("return cjson.encode_max_depth()"), Reply::Int(1000));
}
