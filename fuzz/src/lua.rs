//! Generated Lua against the script budget. Each byte chooses a production of a grammar, so nearly
//! every input compiles, and many loop, recurse or grow without end.

use bytes::Bytes;
use proto::limits::{MAX_SCRIPT_REPLY_BYTES, MIN_SCRIPT_BUDGET};
use proto::request::script::{Budget, Data, Exceeded, Interpreter, Script};
use proto::resp::Version;
use proto::resp::{decode_reply_exact, encode_for_peer};
use proto::values::database::Database;
use proto::values::reply::Reply;
use scripts::LuaScripts;

/// Deeper productions are replaced by the first one of their kind, which is a terminal.
const MAX_DEPTH: usize = 8;

/// In a production, `@` and a letter expand to a production of that kind (see `productions`).
const STATEMENTS: &[&str] = &[
    "n = n + 1",
    "@B @B",
    "@B @B @B",
    "s = @S",
    "t = @T",
    "f = @F",
    "t[@N] = @V",
    "t[#t + 1] = @V",
    "t[@S] = @V",
    "while true do @B end",
    "for i = 1, @N do @B end",
    "for k, v in pairs(t) do @B end",
    "for w in string.gmatch(@S, @P) do @B end",
    "if @V then @B else @B end",
    "pcall(@F)",
    "pcall(function() @B end)",
    "xpcall(@F, @F)",
    "coroutine.resume(coroutine.create(@F))",
    "coroutine.wrap(@F)()",
    "if coroutine.running() then coroutine.yield(@V) end",
    "table.insert(t, @N, @V)",
    "table.remove(t, @N)",
    "table.sort(t, @F)",
    "pcall(table.sort, t)",
    "setmetatable(t, {__index = @F, __newindex = @F, __lt = @F, __gc = @F})",
    "pcall(error, @V)",
    "redis.setresp(3)",
    "collectgarbage()",
    "f(@V)",
];
const NUMBERS: &[&str] = &[
    "1",
    "0",
    "-1",
    "n",
    "#s",
    "#t",
    "100",
    "8000",
    "1e5",
    "2^31",
    "-2^31",
    "2^53",
    "0/0",
    "0.5",
    "(@N + @N)",
    "(tonumber(@S) or 2)",
    "(string.find(@S, @P) or 0)",
    "(string.find(@S, @S, @N, true) or 0)",
    "select('#', unpack(t, @N, @N))",
    "select('#', string.byte(@S, @N, @N))",
    "bit.bxor(@N, @N)",
];
const STRINGS: &[&str] = &[
    "s",
    "'a'",
    "'\\0\\255\\r\\n'",
    "'[1,{\"a\":\"\\\\u00e9\"},-1e400,'",
    "'\\145\\221\\255'",
    "'while true do end'",
    "(s .. s)",
    "(@S .. @S)",
    "string.rep(@S, @N)",
    "(@S):upper()",
    "(@S):sub(@N, @N)",
    "(string.gsub(@S, @P, @S))",
    "(string.gsub(@S, @P, @F))",
    "(string.gsub(@S, @P, @T))",
    "(string.match(@S, @P) or '')",
    "tostring(@V)",
    "string.format('%s%q%5.2f', @S, @S, @N)",
    "table.concat(t, @S)",
    "cjson.encode(@V)",
    "cmsgpack.pack(@V)",
    "struct.pack('!8c0si16', @S, @S, @N)",
    "redis.sha1hex(@S)",
];
const PATTERNS: &[&str] = &[
    "'a*'",
    "'.-'",
    "'(a?)%1'",
    "'%b()'",
    "'%f[%w]'",
    "'[^b]+'",
    "'()'",
    "'^'",
    "'b$'",
    "'['",
    "(@P .. @P)",
    "string.rep(@P, @N)",
    "@S",
];
const TABLES: &[&str] = &[
    "t",
    "{}",
    "{t, t}",
    "{@V, @V, @V}",
    "{ok = @S}",
    "{err = @S}",
    "{double = @N}",
    "{big_number = @S}",
    "{map = @T}",
    "{set = @T}",
    "{verbatim_string = {format = 'txt', string = @S}}",
    "{pcall(cjson.decode, @S)}",
    "{pcall(cmsgpack.unpack, @S)}",
    "{pcall(struct.unpack, @S, @S)}",
];
const FUNCTIONS: &[&str] = &[
    "f",
    "function(...) @B end",
    "function(...) @B return @V end",
    "function(...) return f(@V, ...) end",
    "function() while true do end end",
    "(loadstring(@S) or f)",
    "error",
    "pcall",
];
const VALUES: &[&str] =
    &["n", "@N", "@S", "@T", "@F", "nil", "true", "redis.call(@S, @N)", "redis.pcall(@V)", "(@S < @S)"];

fn productions(kind: char) -> &'static [&'static str] {
    match kind {
        'B' => STATEMENTS,
        'N' => NUMBERS,
        'S' => STRINGS,
        'P' => PATTERNS,
        'T' => TABLES,
        'F' => FUNCTIONS,
        _ => VALUES,
    }
}

fn expand(production: &str, choices: &mut &[u8], depth: usize, out: &mut String) {
    let mut characters = production.chars();
    while let Some(character) = characters.next() {
        if character != '@' {
            out.push(character);
            continue;
        }
        let all = productions(characters.next().expect("a kind follows"));
        let choice = if depth < MAX_DEPTH { choices.split_off_first().copied().unwrap_or(0) } else { 0 };
        expand(all[usize::from(choice) % all.len()], choices, depth + 1, out);
    }
}

fn program(mut choices: &[u8]) -> String {
    let mut source = "local n, s, t, f = 2, 'aa(a)', {3, 1, 2}, function() end\n".to_owned();
    expand("@B\n@B\n@B\nreturn @V", &mut choices, 0, &mut source);
    source
}

/// Returns each command's words as its reply.
struct Mirror(Budget);

impl Data for Mirror {
    fn call(&mut self, argv: &[Bytes], _: Version) -> Reply {
        assert_eq!(self.0.exceeded, None, "the script continued after it has exceeded a limit");
        Reply::Array(argv.iter().cloned().map(Reply::Bulk).collect())
    }

    fn time_ms(&self) -> u64 {
        0
    }

    fn budget(&mut self) -> &mut Budget {
        &mut self.0
    }
}

fn run(scripts: &mut LuaScripts, source: &str) -> (Result<Reply, Reply>, Budget) {
    let script = Script {
        source: Bytes::copy_from_slice(source.as_bytes()),
        keys: Vec::new(),
        arguments: Vec::new(),
        database: Database::MAIN,
        may_write: true,
        rights: None,
        seed: 0,
    };
    let mut data = Mirror(Budget::new(MIN_SCRIPT_BUDGET));
    (scripts.run(&script, &mut data), data.0)
}

/// Every script ends within its work units, with a reply that a log entry can carry or with the
/// error of a limit, and the next script runs.
pub fn lua_scripts(bytes: &[u8]) {
    let source = program(bytes);
    let mut scripts = LuaScripts::new(Default::default(), Some(server::fuzz_entry::thread_cpu_time));
    let (result, budget) = run(&mut scripts, &source);
    assert_ne!(budget.exceeded, Some(Exceeded::CpuTime), "work that is not counted: {source}");
    assert_eq!(result.is_err(), budget.exceeded.is_some(), "{source}");
    if budget.exceeded != Some(Exceeded::Other) {
        assert_eq!(result.as_ref().err(), budget.error().as_ref(), "{source}");
    }
    if let Ok(reply) = result {
        assert!(
            !matches!(&reply, Reply::Error(text) if text.contains("Error compiling")),
            "{reply:?}: {source}"
        );
        assert!(reply.weight_bytes() <= MAX_SCRIPT_REPLY_BYTES, "{source}");
        assert!(decode_reply_exact(&encode_for_peer(&reply)).is_ok(), "{source}");
    }
    assert_eq!(run(&mut scripts, "return ('a'):upper()").0, Ok(Reply::bulk("A")), "{source}");
}

/// Each statement once, followed by other choices each time.
pub(crate) fn seeds() -> Vec<Vec<u8>> {
    let seed = |first: u8| {
        (0..48_u8).map(|at| first.wrapping_add(at.wrapping_mul(at).wrapping_mul(first | 1))).collect()
    };
    (0..STATEMENTS.len() as u8).map(seed).collect()
}
