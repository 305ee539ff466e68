//! One Lua state: setting it up, compiling scripts, and running them under a budget.

use crate::budget::{CpuClock, Meter};
use crate::calls::Exports;
use crate::heap::{ALLOCATOR_LIMIT_BYTES, Heap};
use crate::redis::Session;
use crate::values::{FromLua, one_line};
use crate::{arguments, bits, errors, json, msgpack, redis, sorting, strings, structs};
use bytes::Bytes;
use mlua::{Function, Lua, LuaOptions, RegistryKey, StdLib, Table, Value};
use proto::limits::{MAX_KNOWN_SCRIPT_BYTES, MAX_SCRIPT_MEMORY_BYTES};
use proto::request::script::{Budget, Data, Exceeded, Script};
use proto::request::script_header::{CALL_OPTION, FLAGS, Header};
use proto::values::reply::Reply;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

/// The start of the error of a script that does not compile.
pub(crate) const COMPILE_ERROR: &str = "ERR Error compiling script (new function): ";
/// Setting up one run.
const RUN_UNITS: usize = 500;
/// A state that holds more than this between scripts is replaced, with its compiled scripts.
const IDLE_BYTES: usize = MAX_SCRIPT_MEMORY_BYTES / 4;

pub(crate) struct Machine {
    lua: Lua,
    /// `run` of `environment.lua`.
    run: Function,
    /// `compile` of `metered.lua`.
    compile: Function,
    /// Compiled scripts by their text, which is faster to compare than to hash. mlua has room for
    /// only 8,000 `Function` handles.
    compiled: BTreeMap<Bytes, RegistryKey>,
    compiled_bytes: usize,
    meter: Arc<Meter>,
    heap: Arc<Heap>,
    session: Arc<Session>,
    json: json::Settings,
    spare: arguments::SpareStack,
}

impl Machine {
    pub(crate) fn new(cpu_clock: CpuClock) -> mlua::Result<Machine> {
        let lua = Lua::new_with(StdLib::TABLE | StdLib::STRING | StdLib::MATH, LuaOptions::new())?;
        let meter = Arc::new(Meter::new(cpu_clock));
        let heap = Arc::new(Heap::new(meter.clone()));
        let session = Arc::<Session>::default();
        let json = json::Settings::default();
        let own = helpers(&lua, &meter, &heap, &session)?;
        own.set("redis", redis::library(&lua, &meter, &session)?)?;
        own.set("cjson", json::library(&lua, &meter, &json)?)?;
        own.set("cmsgpack", msgpack::library(&lua, &meter)?)?;
        own.set("struct", structs::library(&lua, &meter)?)?;
        own.set("bit", bits::library(&lua, &meter)?)?;
        let spare = arguments::SpareStack::new(&lua, &meter, heap.clone())?;
        let xpcall: Function = lua.globals().get("xpcall")?;
        let chunk = |source: &'static str| lua.load(source).set_name(errors::SANDBOX);
        let (catch, compile): (Function, Function) =
            chunk(include_str!("metered.lua")).call((&own, strings::library(&lua, &meter)?))?;
        let run = chunk(include_str!("environment.lua")).call((own, catch, &compile, xpcall))?;
        // For each frame of an error's traceback, mlua searches the globals for a name.
        // The sandbox's own functions keep the old table, and scripts have their own.
        lua.set_globals(lua.create_table()?)?;
        lua.gc_collect()?;
        lua.set_memory_limit(ALLOCATOR_LIMIT_BYTES)?;
        Ok(Machine {
            lua,
            run,
            compile,
            compiled: BTreeMap::new(),
            compiled_bytes: 0,
            meter,
            heap,
            session,
            json,
            spare,
        })
    }

    /// Runs a script. Also returns the machine if it can be reused.
    pub(crate) fn run(
        mut self,
        script: &Script,
        data: &mut dyn Data,
    ) -> (Result<Reply, Reply>, Option<Machine>) {
        let threshold_bytes = self.heap.threshold_bytes();
        self.meter.begin(*data.budget());
        let result = self.evaluate(script, data);
        if result.as_ref().is_err_and(errors::is_out_of_memory) {
            self.meter.exceed(Exceeded::Memory);
        }
        *data.budget() = self.meter.get();
        match (self.meter.take_error(), result) {
            (Some(error), _) => (Err(error), None),
            (None, Err(error)) => (Err(crate::internal_error(&error)), None),
            (None, Ok(reply)) => {
                // The next script must not inherit a large heap and the short hook interval.
                let has_grown = self.heap.threshold_bytes().max(self.lua.used_memory()) > 2 * threshold_bytes;
                let is_fit = !has_grown || self.lua.gc_collect().is_ok();
                let is_fit = is_fit && self.heap.threshold_bytes() <= 2 * IDLE_BYTES;
                (Ok(reply), is_fit.then_some(self))
            }
        }
    }

    /// Compiles a script without running it.
    pub(crate) fn check(&mut self, source: &Bytes, budget: Budget) -> Result<(), Reply> {
        self.meter.begin(budget);
        let compiled = self.compiled(source, Header::of(source).as_ref(), "@user_script");
        match self.meter.get().error() {
            Some(error) => Err(error),
            None => compiled.map_err(|error| crate::internal_error(&error))?.map(drop),
        }
    }

    fn evaluate(&mut self, script: &Script, data: &mut dyn Data) -> mlua::Result<Reply> {
        let header = Header::of(&script.source);
        // A library is stored for each of its functions.
        let called = header.as_ref().and_then(|header| header.option(CALL_OPTION));
        let chunk = if called.is_some() { "@user_function" } else { "@user_script" };
        self.meter.spend(RUN_UNITS)?;
        let body = match self.compiled(&script.source, header.as_ref(), chunk)? {
            Ok(body) => body,
            Err(error) => return Ok(error),
        };
        self.json.reset();
        self.session.begin(script, called.is_some());
        self.heap.begin(&self.lua)?;
        let lua = &self.lua;
        let meter = &*self.meter;
        let session = &*self.session;
        let spare = &self.spare;
        let keys = self.table_of(&script.keys)?;
        let arguments = self.table_of(&script.arguments)?;
        let seconds = data.time_ms() as f64 / 1_000.0;
        let seed = (script.seed >> 33) as f64;
        let data = &RefCell::new(data);
        let (is_ok, result, line): (bool, Value, Option<usize>) = lua.scope(|scope| {
            let command = |is_protected: bool| {
                scope.create_function(move |lua, mut arguments: arguments::Arguments| {
                    session
                        .call(lua, meter, spare, *data.borrow_mut(), &mut arguments, is_protected)
                        .map_err(|error| errors::raised(lua, meter, error))
                })
            };
            self.run.call((body, keys, arguments, called, command(false)?, command(true)?, seconds, seed))
        })?;
        if is_ok {
            return FromLua { meter, version: session.version(), weight_bytes: 0 }.reply(&result, 0);
        }
        let name =
            called.map_or_else(|| crate::sha1_hex(&script.source), |name| name.chars().take(256).collect());
        errors::uncaught(lua, result, &format!("{name}, on {chunk}:{}", line.unwrap_or(1)))
    }

    fn table_of(&self, words: &[Bytes]) -> mlua::Result<Table> {
        words.iter().try_for_each(|word| self.meter.value(word.len()))?;
        self.lua.create_sequence_from(words.iter().map(mlua::LuaString::wrap))
    }

    /// The compiled script, or the error reply of one that does not compile.
    fn compiled(
        &mut self,
        source: &Bytes,
        header: Option<&Header>,
        chunk: &str,
    ) -> mlua::Result<Result<Function, Reply>> {
        if let Some(known) = self.compiled.get(source) {
            return self.lua.registry_value(known).map(Ok);
        }
        if self.compiled_bytes + source.len() > MAX_KNOWN_SCRIPT_BYTES / 4 {
            self.compiled.clear();
            self.compiled_bytes = 0;
            self.lua.expire_registry_values();
        }
        // The header is replaced by an empty line, so line numbers stay correct.
        let text = self.lua.create_string(&source[header.map_or(0, |header| header.len_bytes)..])?;
        // A script uses the same units whether or not it is cached. Only the CPU limit applies
        // here.
        let compiled: mlua::Result<(Option<Function>, Option<mlua::LuaString>)> =
            self.meter.uncharged(|| self.compile.call((text, chunk, 0)));
        let function = match compiled? {
            (Some(function), _) => function,
            (None, why) => {
                let why = why.map(|why| one_line(&why.as_bytes())).unwrap_or_default();
                return Ok(Err(Reply::error(format!("{COMPILE_ERROR}{why}"))));
            }
        };
        // A short script still takes some hundred bytes when it is compiled.
        self.compiled_bytes += source.len() + 256;
        // Copy the source, because it is a slice of the connection's read buffer.
        self.compiled.insert(Bytes::copy_from_slice(source), self.lua.create_registry_value(&function)?);
        Ok(Ok(function))
    }
}

/// The Rust functions that the sandbox's own Lua code uses.
fn helpers(lua: &Lua, meter: &Arc<Meter>, heap: &Arc<Heap>, session: &Arc<Session>) -> mlua::Result<Table> {
    let own = Exports::new(lua, meter)?;
    own.add("spend", |call| call.meter.spend(call.number(1)? as usize))?;
    own.add("sort", sorting::sort)?;
    own.add("check", |call| call.meter.check())?;
    own.add("caught", |call| errors::caught(call.lua, call.meter, call.get(1).clone()))?;
    own.add("is_lua", |call| {
        Ok(call.get(1).as_function().is_some_and(|function| function.info().what != "C"))
    })?;
    own.add("is_flag", |call| {
        Ok(call.get(1).as_string().is_some_and(|flag| FLAGS.iter().any(|known| flag == known)))
    })?;
    let shared = heap.clone();
    own.add("restart_hook", move |call| shared.restart_hook(call.lua))?;
    let shared = session.clone();
    own.add("loaded", move |_| {
        shared.loaded();
        Ok(())
    })?;
    // These run in a finalizer and in a message handler, where they must not fail.
    let shared = heap.clone();
    own.table.set("collected", lua.create_function(move |lua, ()| Ok(shared.collected(lua)))?)?;
    own.table.set("locate", lua.create_function(errors::locate)?)?;
    Ok(own.table)
}
