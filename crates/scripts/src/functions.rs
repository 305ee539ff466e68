//! Loads function libraries (`FUNCTION LOAD`).
//!
//! A library runs once when it is loaded, which records its declarations. Its source is then stored
//! once for each function, with a header that names the function, and `FCALL` runs that like a
//! script. So a library's variables do not persist between calls.

use crate::limits::LIBRARY_LOAD_BUDGET;
use crate::machine::COMPILE_ERROR;
use crate::{BudgetSetting, CpuClock, LuaScripts};
use bytes::Bytes;
use proto::request::script::{Budget, Data, Exceeded, Interpreter, Script};
use proto::request::script_header::{CALL_OPTION, Header, NO_WRITES};
use proto::resp::Version;
use proto::values::database::Database;
use proto::values::reply::Reply;

/// A successfully loaded library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Library {
    /// Its name.
    pub name: String,
    /// Its functions, in the order in which it declares them.
    pub functions: Vec<FunctionInfo>,
    /// Its text without the header.
    body: Bytes,
}

/// A declared function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FunctionInfo {
    /// Its name.
    pub name: String,
    /// Its description.
    pub description: Option<String>,
    /// Its flags.
    pub flags: Vec<String>,
}

impl FunctionInfo {
    /// Whether it declares `no-writes`.
    pub fn is_read_only(&self) -> bool {
        self.flags.iter().any(|flag| flag == NO_WRITES)
    }
}

impl Library {
    /// The script that runs one of the functions.
    pub fn script_of(&self, function: &FunctionInfo) -> Bytes {
        let header = format!("#!lua {CALL_OPTION}={} flags={}", function.name, function.flags.join(","));
        Bytes::from([header.as_bytes(), &self.body].concat())
    }
}

/// The data source during loading, which rejects every command.
struct NoData(Budget);

impl Data for NoData {
    fn call(&mut self, _: &[Bytes], _: Version) -> Reply {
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
pub fn load_library(source: &Bytes, cpu_clock: CpuClock) -> Result<Library, Reply> {
    let reject = |why: &str| Err(Reply::error(format!("ERR {why}")));
    let Some(header) = Header::of(source) else { return reject("Missing library metadata") };
    if !header.engine.eq_ignore_ascii_case("lua") {
        return reject(&format!("Engine '{}' not found", header.engine));
    }
    if let Some((name, value)) = header.options.iter().find(|(name, _)| name != "name") {
        return reject(&format!("Invalid metadata value given: {name}={value}"));
    }
    if header.options.len() > 1 {
        return reject("Invalid metadata value, name argument was given multiple times");
    }
    let Some(name) = header.option("name").map(str::to_owned) else {
        return reject("Library name was not given");
    };
    if !is_name(&name) {
        return reject(&format!("Library {NAMES}"));
    }
    let body = source.slice(header.len_bytes..);
    let script = Script {
        source: Bytes::from([format!("#!lua {CALL_OPTION}=").as_bytes(), &body].concat()),
        keys: Vec::new(),
        arguments: Vec::new(),
        database: Database::SCRIPTS,
        may_write: false,
        rights: None,
        seed: 0,
    };
    let mut data = NoData(Budget::new(LIBRARY_LOAD_BUDGET));
    let functions = match LuaScripts::new(BudgetSetting::default(), cpu_clock).run(&script, &mut data) {
        Ok(Reply::Array(functions)) => functions.into_iter().filter_map(of_reply).collect::<Vec<_>>(),
        Ok(Reply::Error(text)) => return reject(&load_error(&text)),
        Err(_) if matches!(data.0.exceeded, Some(Exceeded::Work | Exceeded::CpuTime)) => {
            return reject(&format!(
                "FUNCTION LOAD timeout: the library exceeded its budget of {LIBRARY_LOAD_BUDGET} work units; move the work into its functions"
            ));
        }
        Err(error) => return Err(error),
        Ok(_) => Vec::new(),
    };
    if functions.is_empty() {
        return reject("No functions registered");
    }
    if functions.iter().any(|function| !is_name(&function.name)) {
        return reject(&format!("Function {NAMES}"));
    }
    Ok(Library { name, functions, body })
}

fn load_error(text: &str) -> String {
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
fn of_reply(reply: Reply) -> Option<FunctionInfo> {
    let Reply::Array(words) = reply else { return None };
    let text = |word: &Reply| match word {
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        _ => String::new(),
    };
    let has_description = matches!(words.get(2), Some(Reply::Int(1)));
    let flags = words.iter().skip(3).map(text).collect();
    Some(FunctionInfo {
        name: text(words.first()?),
        description: has_description.then(|| text(&words[1])),
        flags,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(source: &str) -> Result<Library, Reply> {
        load_library(&Bytes::copy_from_slice(source.as_bytes()), None)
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
                rights: None,
                seed: 0,
            };
            LuaScripts::default()
                .run(&script, &mut NoData(Budget::new(LIBRARY_LOAD_BUDGET)))
                .expect("within the limits")
        };
        assert_eq!((run(double), run(name)), (Reply::Int(42), Reply::bulk("k")));
    }

    #[test]
    fn invalid_libraries_are_rejected_with_a_reason() {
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
            let error = load(source).expect_err(source);
            std::assert_matches!(&error, Reply::Error(text) if text.contains(why), "{source}: {error:?}");
        }
    }
}
