//! Loads function libraries (`FUNCTION LOAD`).
//!
//! A library runs once when it is loaded, which records its declarations. Its source is then stored
//! once for each function, with a header that names the function, and `FCALL` runs that like a
//! script. So a library's variables do not persist between calls.

use crate::LuaScripts;
use crate::machine::COMPILE_ERROR;
use bytes::Bytes;
use proto::database::Database;
use proto::limits::LIBRARY_LOAD_BUDGET;
use proto::reply::Reply;
use proto::script::{Budget, Data, Exceeded, Interpreter, Script};
use proto::script_header::{CALLED, Header, NO_WRITES};

/// A successfully loaded library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// Its name.
    pub name: String,
    /// Its functions, in the order in which it declares them.
    pub functions: Vec<Declared>,
    /// Its text without the header.
    body: Bytes,
}

/// A declared function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Declared {
    /// Its name.
    pub name: String,
    /// Its description.
    pub description: Option<String>,
    /// Its flags.
    pub flags: Vec<String>,
}

impl Declared {
    /// Whether it declares `no-writes`.
    pub fn is_read_only(&self) -> bool {
        self.flags.iter().any(|flag| flag == NO_WRITES)
    }
}

impl Library {
    /// The script that runs one of the functions.
    pub fn script_of(&self, function: &Declared) -> Bytes {
        let header = format!("#!lua {CALLED}={} flags={}", function.name, function.flags.join(","));
        Bytes::from([header.as_bytes(), &self.body].concat())
    }
}

/// The data source during loading, which rejects every command.
struct NoData(Budget);

impl Data for NoData {
    fn call(&mut self, _: &[Bytes]) -> Reply {
        Reply::error("ERR a library cannot run commands while it is loading")
    }

    fn time_ms(&self) -> u64 {
        0
    }

    fn budget(&mut self) -> &mut Budget {
        &mut self.0
    }
}

const NAMES: &str =
    "names can only contain letters, numbers, or underscores(_) and must be at least one character long";

fn is_name(name: &str) -> bool {
    !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Loads a library, and returns its declarations.
///
/// # Errors
/// The error reply of FUNCTION LOAD.
pub fn declared(source: &Bytes) -> Result<Library, Reply> {
    let refuse = |why: &str| Err(Reply::error(format!("ERR {why}")));
    let Some(header) = Header::of(source) else { return refuse("Missing library metadata") };
    if !header.engine.eq_ignore_ascii_case("lua") {
        return refuse(&format!("Engine '{}' not found", header.engine));
    }
    if let Some((name, value)) = header.options.iter().find(|(name, _)| name != "name") {
        return refuse(&format!("Invalid metadata value given: {name}={value}"));
    }
    if header.options.len() > 1 {
        return refuse("Invalid metadata value, name argument was given multiple times");
    }
    let Some(name) = header.option("name").map(str::to_owned) else {
        return refuse("Library name was not given");
    };
    if !is_name(&name) {
        return refuse(&format!("Library {NAMES}"));
    }
    let body = source.slice(header.len_bytes..);
    let script = Script {
        source: Bytes::from([format!("#!lua {CALLED}=").as_bytes(), &body].concat()),
        keys: Vec::new(),
        arguments: Vec::new(),
        database: Database::SCRIPTS,
        may_write: false,
        seed: 0,
    };
    let mut data = NoData(Budget::new(LIBRARY_LOAD_BUDGET));
    let functions = match LuaScripts::default().run(&script, &mut data) {
        Ok(Reply::Array(functions)) => functions.into_iter().filter_map(of_reply).collect::<Vec<_>>(),
        Ok(Reply::Error(text)) => return refuse(&why_not(&text)),
        Err(_) if matches!(data.0.exceeded, Some(Exceeded::Work | Exceeded::CpuTime)) => {
            return refuse(&format!(
                "FUNCTION LOAD timeout: the library exceeded its budget of {LIBRARY_LOAD_BUDGET} work units; move the work into its functions"
            ));
        }
        Err(error) => return Err(error),
        Ok(_) => Vec::new(),
    };
    if functions.is_empty() {
        return refuse("No functions registered");
    }
    if functions.iter().any(|function| !is_name(&function.name)) {
        return refuse(&format!("Function {NAMES}"));
    }
    Ok(Library { name, functions, body })
}

fn why_not(text: &str) -> String {
    match text.strip_prefix(COMPILE_ERROR) {
        Some(why) => format!("Error compiling function: {why}"),
        None => {
            let text = text.trim_start_matches("ERR ");
            let why = text.rsplit_once(" script: ").map_or(text, |(why, _)| why);
            format!("Error registering functions: {why}")
        }
    }
}

/// `environment.lua` returns a name, a description, whether there is one, and flags.
fn of_reply(reply: Reply) -> Option<Declared> {
    let Reply::Array(words) = reply else { return None };
    let text = |word: &Reply| match word {
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    };
    let has_description = matches!(words.get(2), Some(Reply::Int(1)));
    let flags = words.iter().skip(3).map(text).collect();
    Some(Declared {
        name: text(words.first()?),
        description: has_description.then(|| text(&words[1])),
        flags,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(source: &str) -> Result<Library, Reply> {
        declared(&Bytes::copy_from_slice(source.as_bytes()))
    }

    const LIBRARY: &str = "#!lua name=orders
local twice = function(number) return 2 * number end
redis.register_function('double', function(keys, arguments) return twice(arguments[1]) end)
redis.register_function{function_name='name', callback=function(keys) return keys[1] end, flags={'no-writes'}, description='Says it.'}";

    #[test]
    fn a_library_declares_functions_that_can_be_run() {
        let library = load(LIBRARY).expect("it can be loaded");
        assert_eq!(library.name, "orders");
        let [double, name] = &library.functions[..] else { panic!("{library:?}") };
        assert_eq!((double.description.as_deref(), name.description.as_deref()), (None, Some("Says it.")));
        assert!(!double.is_read_only() && name.is_read_only());
        let run = |function| {
            let script = Script {
                source: library.script_of(function),
                keys: vec![Bytes::from_static(b"k")],
                arguments: vec![Bytes::from_static(b"21")],
                database: Database::MAIN,
                may_write: true,
                seed: 0,
            };
            LuaScripts::default()
                .run(&script, &mut NoData(Budget::new(LIBRARY_LOAD_BUDGET)))
                .expect("within the limits")
        };
        assert_eq!((run(double), run(name)), (Reply::Int(42), Reply::bulk("k")));
    }

    #[test]
    fn what_is_no_library_is_refused_with_the_reason() {
        for (source, why) in [
            ("return 1", "Missing library metadata"),
            ("#!perl name=x\n", "Engine 'perl' not found"),
            ("#!lua\n", "Library name was not given"),
            ("#!lua name=a-b\n", "Library names can only contain"),
            ("#!lua name=x color=red\n", "color=red"),
            ("#!lua name=x\nreturn 1", "No functions registered"),
            ("#!lua name=x\nif", "Error compiling function"),
            ("#!lua name=x\nredis.call('get', 'x')", "Error registering functions"),
            ("#!lua name=x\nredis.register_function('f', 1)", "must be a function"),
            (
                "#!lua name=x\nredis.register_function('f g', function() end)",
                "Function names can only contain",
            ),
            (
                "#!lua name=x\nredis.register_function{function_name='f', callback=function() end, flags={'fast'}}",
                "unknown flag",
            ),
            ("#!lua name=x\nwhile true do end", "timeout"),
        ] {
            let refusal = load(source).expect_err(source);
            assert!(matches!(&refusal, Reply::Error(text) if text.contains(why)), "{source}: {refusal:?}");
        }
    }
}
