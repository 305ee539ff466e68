//! No script escapes its budget: each test is a kind of work or memory that Lua does not count by
//! itself. Budgets are small, so that work units and not CPU time end the scripts.

use super::*;

/// The limit that ends a script under a budget of this many units, and the units that it used.
fn outcome(scripts: &mut LuaScripts, source: &str, units: u64) -> (Option<Exceeded>, u64) {
    let mut data = Echo(Budget::new(units));
    let result = run_on(scripts, source, &[], &mut data);
    assert_eq!(result.err(), data.0.error(), "{source}");
    (data.0.exceeded, data.0.used)
}

#[track_caller]
fn all_exceed(limit: Exceeded, units: u64, sources: &[&str]) {
    let mut scripts = LuaScripts::default();
    for source in sources {
        let source = format!("local function spin() while true do end end {source}");
        assert_eq!(outcome(&mut scripts, &source, units).0, Some(limit), "{source}");
        assert_eq!(run_with(&mut scripts, "return 1", &[]), Ok(Reply::Int(1)));
    }
}

#[test]
fn lua_code_is_counted_wherever_it_runs_and_cannot_catch_the_end() {
    all_exceed(
        Exceeded::Work,
        1_000_000,
        &[
            "xpcall(spin, spin) return 1",
            "xpcall(error, spin) return 1",
            "local function deep() return 1 + deep() end xpcall(deep, spin)",
            "pcall(spin) redis.call('SET')",
            "while true do pcall(error, 'x') end",
            "coroutine.resume(coroutine.create(spin)) return 1",
            "while true do coroutine.wrap(function() for i = 1, 100 do end end)() end",
            "local f = coroutine.wrap(function() while true do coroutine.yield() end end) while true do f() end",
            "return setmetatable({}, {__index = spin}).x",
            "return tostring(setmetatable({}, {__tostring = spin}))",
            "table.sort({1, 2}, spin)",
            "pcall(string.gsub, 'a', 'a', spin)",
            "string.gsub('a', 'a', setmetatable({}, {__index = spin}))",
            "pcall(load, spin)",
            "loadstring('while true do end')()",
        ],
    );
    assert_eq!(
        run("setmetatable({}, {__gc = function() while true do end end}) return collectgarbage()"),
        Reply::Int(0)
    );
    fails("return newproxy(true)", "nonexistent global");
}

#[test]
fn a_caught_error_costs_little() {
    for (call, units) in [("pcall(error, 'x')", 100), ("pcall(redis.call)", 800)] {
        let source = format!("for i = 1, 10000 do {call} end");
        assert_eq!(outcome(&mut LuaScripts::default(), &source, 10_000 * units).0, None, "{call}");
    }
}

#[test]
fn library_functions_are_charged_by_their_input() {
    let setup = "local s, t = string.rep('a', 100000), {} for i = 1, 7000 do t[i] = i end";
    let mut scripts = LuaScripts::default();
    let mut with = |call: &str| {
        outcome(&mut scripts, &format!("{setup} for i = 1, 500 do local r = {call} end"), 1_000_000).0
    };
    assert_eq!(with("s:upper():len()"), Some(Exceeded::Work));
    assert_eq!(with("s:len()"), None);
    for call in [
        "s .. i",
        "s:rep(2)",
        "s:sub(i)",
        "s:lower()",
        "s:reverse()",
        "s:byte(1, 7000)",
        "('%s'):format(s)",
        "s:find('b', 1, true)",
        "s:find('%d')",
        "s:match('.*')",
        "s:gmatch('b')()",
        "s:gfind('b')()",
        "s:gsub('b', '')",
        "tonumber(s)",
        "pcall(math.max, s, s, s, s, s)",
        "pcall(string.char, s, s, s, s, s)",
        "loadstring(s)",
        "unpack(t)",
        "unpack(t, 1, 7000)",
        "table.concat(t)",
        "table.sort(t)",
        "table.insert(t, 1, 0)",
        "table.remove(t, 1)",
        "table.maxn(t)",
        "table.foreach(t, redis.debug)",
        "table.foreachi(t, redis.debug)",
        "redis.sha1hex(s)",
        "redis.call('SET', s)",
        "cjson.encode(s)",
        "cmsgpack.pack(s)",
        "struct.pack('s', s)",
        "collectgarbage()",
    ] {
        assert_eq!(with(call), Some(Exceeded::Work), "{call}");
    }
}

#[test]
fn one_call_cannot_take_long() {
    all_exceed(
        Exceeded::Work,
        1_000_000,
        &[
            "string.find(string.rep('a', 40), string.rep('a*', 40) .. 'b')",
            "string.match(string.rep('a', 100000), '.-b')",
            "string.gsub(string.rep('(', 100000), '%b()', '')",
            "table.insert({}, -2000000000, 1)",
            "local t = {1} for i = 1, 15 do t = {t, t, t, t} end cmsgpack.pack(t)",
            "local t = {1} for i = 1, 99 do t = {t, t} end cjson.encode(t)",
            "local t = {1} for i = 1, 99 do t = {t, t} end return t",
        ],
    );
    fails("return unpack({}, -2^31, 2^31 - 1)", "too many results");
    fails("table.insert({}, 2^31, 1)", "out of bounds");
    assert_eq!(run("return string.rep('', 2^53)"), text(""));
}

#[test]
fn recursion_ends_with_an_error() {
    let deep = |source: &'static str, expected: &'static str| {
        // The stack of a core's thread.
        let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(move || fails(source, expected));
        thread.expect("a thread").join().expect("it fails as expected");
    };
    deep("local function f() return string.gsub('a', 'a', f) end f()", "stack overflow");
    deep("local function f() return 1 + f() end f()", "stack overflow");
    deep("local function f() coroutine.wrap(f)() end f()", "stack overflow");
}

#[test]
fn a_value_that_is_nested_too_deeply_discards_the_script() {
    let all = || {
        for source in [
            "cjson.encode_max_depth(1e9) local t = {} t.t = t pcall(cjson.encode, t)",
            "cjson.decode_max_depth(1e9) pcall(cjson.decode, string.rep('[', 1e6))",
            r"pcall(cmsgpack.unpack, string.rep('\145', 1e6))",
        ] {
            is_discarded(source, "nested more than 1000 levels");
        }
        is_discarded("local t = {} t[1] = t return t", "reached lua stack limit");
    };
    let thread = std::thread::Builder::new().stack_size(8 << 20).spawn(all);
    thread.expect("a thread").join().expect("it fails as expected");
}

#[test]
fn the_memory_limit_applies_before_allocation() {
    let shared = "local s, t = string.rep('x', 1e6), {} for i = 1, 500 do t[i] = s end";
    let sources = [
        "cjson.encode(t)",
        "cmsgpack.pack(t)",
        "struct.pack(('s'):rep(500), unpack(t))",
        "table.concat(t)",
        "s:rep(1e9)",
        "s:gsub('x', s)",
    ];
    for source in sources {
        let source = format!("{shared} pcall(function() return {source} end)");
        all_exceed(Exceeded::Memory, DEFAULT_SCRIPT_BUDGET, &[&source]);
    }
    all_exceed(
        Exceeded::Memory,
        DEFAULT_SCRIPT_BUDGET,
        &["pcall(function() local s = 'x' while true do s = s .. s end end)"],
    );
    all_exceed(Exceeded::Reply, DEFAULT_SCRIPT_BUDGET, &[&format!("{shared} return t")]);
    is_discarded(&format!("{shared} redis.pcall('SET', unpack(t))"), "a command cannot be longer than");
    fails("cmsgpack.unpack('\\221\\255\\255\\255\\255')", "Missing bytes");
}

#[test]
fn garbage_does_not_count_as_memory() {
    let source = "local t = {} for i = 1, 50 do t[i] = string.rep('x', 1e6) .. i end for i = 1, 200 do local garbage = t[1] .. i end";
    assert_eq!(outcome(&mut LuaScripts::default(), source, DEFAULT_SCRIPT_BUDGET).0, None);
}

#[test]
fn work_that_cannot_be_counted_ends_at_the_cpu_limit() {
    let mut scripts = LuaScripts::default();
    let source = "local s = string.rep('\\0', 1e6) while true do local less = s < s end";
    assert_eq!(outcome(&mut scripts, source, DEFAULT_SCRIPT_BUDGET).0, Some(Exceeded::CpuTime));
}

#[test]
fn a_script_uses_the_same_units_whatever_ran_before() {
    let source = "local t = {} for i = 1, 300 do t[i] = redis.call('ECHO', i):gsub('1', 'x') end return cjson.encode(t)";
    let mut scripts = LuaScripts::default();
    let (_, used) = outcome(&mut scripts, source, UNITS);
    assert_eq!(outcome(&mut scripts, "for i = 1, 77 do end", UNITS).0, None);
    assert_eq!(outcome(&mut scripts, source, used), (None, used));
    assert_eq!(outcome(&mut scripts, source, used - 1).0, Some(Exceeded::Work));
}

#[test]
fn every_reply_can_travel_between_nodes() {
    for source in [
        "return {ok = string.rep('\\255', 16384)}",
        "error(string.rep('\\255\\n', 1e5))",
        "return {big_number = string.rep('9', 16384)}",
        "return {{double = 0/0}, {double = -1/0}, {verbatim_string = {format = 'x', string = '\\255'}}}",
        "local t = {} for i = 1, 250 do t = {t} end return t",
    ] {
        let bytes = proto::resp::encode_for_peer(&Reply::Array(vec![run(source)]));
        assert!(proto::resp::decode_reply_exact(&bytes).is_ok(), "{source}");
    }
    is_discarded("return {ok = string.rep('\\255', 1e5)}", "at most 16384 bytes");
    is_discarded("return {big_number = string.rep('9', 1e5)}", "at most 16384 bytes");
    is_discarded("local t = {} t[1], t[2] = t, t return t", "reached lua stack limit");
    is_discarded("local t = {} t.map = {t} return t", "reached lua stack limit");
}

#[test]
fn any_number_of_different_scripts_can_run() {
    let mut scripts = LuaScripts::default();
    for number in 0..20_000 {
        assert_eq!(run_with(&mut scripts, &format!("return {number}"), &[]), Ok(Reply::Int(number)));
    }
}
