//! The string functions against Lua's own, with generated patterns.

use super::*;

/// Prints the results of all functions for one subject and pattern.
const CHECK: &str = r#"
local function all(...)
  local values = {}
  for at = 1, select('#', ...) do values[at] = tostring((select(at, ...))) end
  return table.concat(values, ',')
end
local function each(s, p)
  local found, following = {}, string.gmatch(s, p)
  repeat found[#found + 1] = all(following()) until found[#found] == '' and #found > #s + 1
  return table.concat(found, ';')
end
local function check(s, p, i, j)
  local each_result = {pcall(each, s, p)}
  return table.concat({
    all(pcall(string.find, s, p, i)), all(pcall(string.find, s, p, i, true)), all(pcall(string.match, s, p)),
    all(pcall(string.gsub, s, p, '<%0%1%%%x>')), all(pcall(string.gsub, s, p, '%2', j)), all(pcall(string.gsub, s, p, '')),
    all(pcall(string.gsub, s, p, all)), all(pcall(string.gsub, s, p, {a = 1, b = false, [1] = 'p', ab = {}})),
    each_result[1] and each_result[2] or 'failed',
    s:sub(i, j), all(s:byte(i, j)), s:rep(j), s:upper(), s:lower(), s:reverse(),
  }, '|')
end
"#;

const PIECES: &[&str] = &[
    "a", "b", "a", ".", "*", "+", "-", "?", "(", ")", "()", "(a*)", "(.-)", "[", "]", "^", "$", "%", "%a",
    "%A", "%c", "%d", "%l", "%p", "%s", "%S", "%u", "%w", "%x", "%z", "%1", "%2", "%0", "%b()", "%baa", "%b",
    "%f[%a]", "%f[%z]", "%f", "[a-c]", "[^a]", "[%d_]", "[]]", "[a-]", "[!-%]", "\\0", "\\200",
];
const LETTERS: &[&str] = &[
    "a", "a", "a", "b", "b", "(", ")", "1", " ", "\\v", "Z", "]", "-", "^", "%", "_", "\\0", "\\127", "\\200",
];

/// Enough calls to switch the fast paths on.
const MANY_CALLS: &str = "for _ = 1, 10000 do string.upper('') end";

#[test]
fn string_functions_agree_with_those_of_lua() {
    agree_after("", 200);
}

#[test]
fn the_fast_paths_agree_with_lua_too() {
    agree_after(MANY_CALLS, 50);
}

fn agree_after(prologue: &str, rounds: usize) {
    let original = mlua::Lua::new();
    let mut scripts = LuaScripts::default();
    let mut random = seeded::Random::new(1);
    let mut draw = |below| random.index(below);
    for _ in 0..rounds {
        let mut cases = Vec::new();
        for _ in 0..100 {
            // An empty string ends a decimal escape before a digit.
            let mut text = |from: &[&str], most: usize| {
                (0..draw(most + 1)).map(|_| format!("'{}'..", from[draw(from.len())])).collect::<String>()
                    + "''"
            };
            let subject = text(LETTERS, 9);
            let pattern = text(PIECES, 5);
            cases.push(format!(
                "check({subject}, {pattern}, {}, {})",
                draw(16) as i64 - 5,
                draw(12) as i64 - 4
            ));
        }
        let source = format!("{prologue} {CHECK} return {{{}}}", cases.join(",\n"));
        let expected: Vec<mlua::LuaString> = original.load(&source).eval().expect("it runs");
        let Ok(Reply::Array(found)) = run_with(&mut scripts, &source, &[]) else { panic!("{source}") };
        assert_eq!(found.len(), cases.len());
        for ((case, expected), found) in cases.iter().zip(expected).zip(found) {
            assert_eq!(found, Reply::bulk(expected.as_bytes().to_vec()), "{case}");
        }
    }
}

#[test]
fn a_long_pattern_needs_no_deep_stack() {
    let source = "return {string.find(string.rep('a', 400000), string.rep('a?', 400000))}";
    assert_eq!(run(source), Reply::Array(vec![Reply::Int(1), Reply::Int(400_000)]));
    is_discarded("return string.find('a', string.rep('a?', 600000))", "pattern too complex");
}

#[test]
fn a_short_pattern_that_backtracks_is_metered() {
    let source = format!("{MANY_CALLS} return string.find(string.rep('a', 60), string.rep('a*', 20) .. 'b')");
    let error = run_with(&mut LuaScripts::default(), &source, &[]).expect_err("it takes years");
    assert!(format!("{error:?}").contains("work units"), "{error:?}");
}

#[test]
fn the_fast_paths_begin_after_many_calls_and_end_with_the_run() {
    let mut scripts = LuaScripts::default();
    let source = format!(
        "local first = string.find {MANY_CALLS} return first ~= string.find and ('').find == string.find"
    );
    for _ in 0..2 {
        assert_eq!(run_with(&mut scripts, &source, &[]), Ok(Reply::Int(1)));
    }
}
