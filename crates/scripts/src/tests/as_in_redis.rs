//! Results that were compared with those of Redis 8.

use super::*;

/// Half of a worker's stack. On aarch64, the deepest JSON overflows that of a test thread.
const STACK_BYTES: usize = 4 << 20;

/// Each expression, as text, with its expected value. An error counts as its message.
#[track_caller]
fn check(cases: &[(&str, &str)]) {
    for (expression, expected) in cases {
        let source = format!("local _, value = pcall(function() return {expression} end) return '' .. value");
        let thread = std::thread::Builder::new().stack_size(STACK_BYTES).spawn(move || run(&source));
        let reply = thread.expect("it starts").join().expect("it does not panic");
        assert_eq!(reply, Reply::bulk(expected.to_string()), "{expression}");
    }
}

#[test]
fn caught_errors_are_strings() {
    check(&[
        ("redis.call('INCR')", "ERR value is not an integer or out of range"),
        ("redis.call('ECHO', nil)", "ERR Lua redis lib command arguments must be strings or integers"),
        ("error({err = 'MY own'})", "MY own"),
        ("cjson.decode('{')", "user_script:1: Expected object key string but found T_END at character 2"),
        ("cmsgpack.unpack('\\145')", "user_script:1: Missing bytes in input."),
        ("struct.unpack('i', 'ab')", "user_script:1: bad argument #2 to 'unpack' (data string too short)"),
        ("bit.band('x')", "user_script:1: bad argument #1 to 'band' (number expected, got string)"),
        ("('a'):find({})", "user_script:1: bad argument #1 to 'find' (string expected, got table)"),
        ("('%d'):format('x')", "user_script:1: bad argument #1 to 'format' (number expected, got string)"),
        ("table.sort({1, 'a'})", "attempt to compare string with number"),
        ("select(2, xpcall(bit.band, type))", "string"),
        ("type(select(2, coroutine.resume(coroutine.create(function() bit.band() end))))", "string"),
        ("select(2, pcall(string.gsub, 'a', 'a', function() error({7}) end))[1]", "7"),
        // Only pcall unwraps an error reply.
        ("select(2, xpcall(function() redis.call('INCR') end, type))", "table"),
    ]);
}

/// A fused multiply-add gives -5.6e-17 (see `build.rs`). Lua computes constants while compiling.
#[test]
fn a_remainder_is_rounded_as_on_x86_64() {
    check(&[("1 % 0.1", "0"), ("tonumber('1') % tonumber('0.1')", "0")]);
}

#[test]
fn errors_have_the_line_of_the_script() {
    for failing in [
        "redis.call('INCR')",
        "return redis.call('INCR')",
        "error({})",
        "return cjson.decode('')",
        "table.sort({1, 'a'})",
        "table.insert(nil, 1)",
        "return x",
    ] {
        fails(&format!("local function f()\n\n{failing}\nend\nreturn f()"), "on @user_script:3.");
    }
}

#[test]
fn cjson_works_on_bytes_and_has_its_settings() {
    check(&[
        ("#cjson.encode(cjson.decode(('{\"a\":'):rep(1000) .. 1 .. ('}'):rep(1000)))", "6001"),
        ("cjson.decode(cjson.encode({a = '\\233\\0'})).a:byte()", "233"),
        ("cjson.decode('\"a\\tb\\\\ud83d\\\\ude00\"')", "a\tb😀"),
        (
            "table.concat(cjson.decode('[NaN, 1e400, -Infinity, +1, 0x10, 01, 1.]'), ' ')",
            "nan inf -inf 1 16 1 1",
        ),
        ("#cjson.encode(cjson.decode(('['):rep(1000) .. (']'):rep(1000)))", "2000"),
        (
            "cjson.encode({1e14, 2^53, 0.1, {[1.5] = 1}, {[3] = 1}})",
            r#"[1e+14,9.007199254741e+15,0.1,{"1.5":1},[null,null,1]]"#,
        ),
        ("cjson.encode_number_precision(3) and cjson.encode({math.pi, 12345, 100})", "[3.14,1.23e+04,100]"),
        ("cjson.new().encode_number_precision(3) and cjson.encode(math.pi)", "3.1415926535898"),
        ("cjson.encode_sparse_array(true) and cjson.encode({[100] = 1})", r#"{"100":1}"#),
        ("cjson.decode_array_with_array_mt(true) and cjson.encode(cjson.decode('[[],{}]'))", "[[],{}]"),
        (
            "cjson.decode_invalid_numbers(false) or cjson.decode('01')",
            "user_script:1: Expected value but found invalid number at character 1",
        ),
    ]);
}

#[test]
fn the_other_libraries() {
    check(&[
        ("struct.size('!8bi8d') .. ' ' .. struct.size('!2bd') .. ' ' .. struct.size('!4bc3i')", "24 10 8"),
        ("struct.pack('>!4bi', 1, 2)", "\x01\0\0\0\0\0\0\x02"),
        ("table.concat({struct.unpack('>!4bi', '\\255\\0\\0\\0\\0\\0\\0\\2')}, ' ')", "-1 2 9"),
        (
            "table.concat({cmsgpack.unpack(cmsgpack.pack(-1, -200, -2^40, 2^40, 0.5, 0.1))}, ' ')",
            "-1 -200 -1099511627776 1099511627776 0.5 0.1",
        ),
        ("redis.error_reply('boom').err .. '|' .. redis.error_reply('-MY own\\r\\n').err", "ERR boom|MY own"),
        ("tostring(redis.acl_check_cmd('get', 'k'))", "true"),
        ("redis.acl_check_cmd('nope')", "ERR Invalid command passed to redis.acl_check_cmd()"),
        ("redis.log(9, 'x')", "ERR Invalid log level."),
        ("type(gcinfo())", "number"),
        ("redis.REDIS_VERSION", proto::peer::versions::REDIS_VERSION),
        (
            "redis.call('ECHO', 1e21) .. ' ' .. redis.call('ECHO', 1e-7) .. ' ' .. redis.call('ECHO', 1.5e-5)",
            "1e+21 1e-7 0.000015",
        ),
        ("redis.setresp(3) or type(redis.call('GET'))", "nil"),
    ]);
}

#[test]
fn resp3_values_are_returned() {
    assert_eq!(run("return {double = 2}"), Reply::Double(2.0));
    assert_eq!(run("return {big_number = '12'}"), Reply::BigNumber("12".into()));
    assert_eq!(
        run("return {verbatim_string = {format = 'txt', string = 'a'}}"),
        Reply::Verbatim("txt", "a".into())
    );
    assert_eq!(run("return {set = {a = true}}"), Reply::Set(vec![text("a")]));
    assert_eq!(run("redis.setresp(3) return redis.call('GET')"), Reply::Nil);
    assert_eq!(run("redis.setresp(3) return false"), Reply::Bool(false));
    let deep = (0..100).fold(Reply::Int(1), |inner, _| Reply::Array(vec![inner]));
    assert_eq!(run("local t = 1 for i = 1, 100 do t = {t} end return t"), deep);
}

#[test]
fn a_command_takes_all_the_strings_that_unpack_yields() {
    let source = "local all = {} for at = 1, 7999 do all[at] = 'w' .. at end return redis.call('COUNT', 'k', unpack(all))";
    assert_eq!(run(source), Reply::Int(8001));
    assert_eq!(run(&source.replace("COUNT", "PAIRS")), Reply::Array(vec![text("f"), text("1.5")]));
    fails(&source.replace("COUNT", "INCR"), "not an integer");
}

#[test]
fn long_lists_are_sorted_as_lua_compares() {
    for element in [
        "(i * 7919) % 101 - 50.5",
        "string.char(i * 37 % 256, 0, i % 3)",
        "setmetatable({i * 7 % 31}, order)",
    ] {
        let source = format!(
            "local order, t, seen = {{__lt = function(a, b) return a[1] < b[1] end}}, {{}}, {{}}
            for i = 1, 200 do t[i] = {element} seen[t[i]] = (seen[t[i]] or 0) + 1 end
            table.sort(t)
            for i = 1, 200 do assert(i == 1 or not (t[i] < t[i - 1])) seen[t[i]] = seen[t[i]] - 1 end
            for _, count in pairs(seen) do assert(count == 0) end
            return #t"
        );
        assert_eq!(run(&source), Reply::Int(200), "{element}");
    }
    fails("local t = {'1'} for i = 2, 200 do t[i] = i end table.sort(t)", "attempt to compare");
    fails(
        "\nlocal n = math.max(1, nil)",
        "ERR user_script:2: bad argument #2 to 'max' (number expected, got nil)",
    );
}
