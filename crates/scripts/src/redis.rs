//! The library `redis`. `register_function` is in `environment.lua`.

use crate::arguments::{self, SpareStack};
use crate::budget::Meter;
use crate::calls::{Call, Exports};
use crate::errors;
use crate::limits::{MAX_SCRIPT_LOG_BYTES, MAX_SCRIPT_LOG_LINES};
use crate::values::ToLua;
use bytes::Bytes;
use mlua::{Error, Lua, Table, Value};
use proto::acl::Rights;
use proto::commands::number::parse_i64;
use proto::commands::{lookup, resolve};
use proto::peer::versions::REDIS_VERSION;
use proto::request::script::{Data, Script};
use proto::resp::Version;
use proto::values::database::Database;
use proto::values::reply::Reply;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32};
use std::sync::{Arc, Mutex, PoisonError};

/// Parsing and running a simple command, without its arguments and its reply.
const COMMAND_UNITS: usize = 100;
/// Writing a line to the node's log.
const LOG_UNITS: usize = 4_000;

/// The state of the library during one script.
#[derive(Debug, Default)]
pub(crate) struct Session {
    wants_resp3: AtomicBool,
    /// Whether a library's top-level code is running, as opposed to one of its functions.
    is_loading: AtomicBool,
    logged_lines: AtomicU32,
    /// The permissions of the script's user, if it has restrictions, and its database.
    user: Mutex<Option<(Arc<Rights>, Database)>>,
}

impl Session {
    pub(crate) fn begin(&self, script: &Script, is_library: bool) {
        *self.user.lock().unwrap_or_else(PoisonError::into_inner) =
            script.rights.clone().map(|rights| (rights, script.database));
        self.wants_resp3.store(false, Relaxed);
        self.is_loading.store(is_library, Relaxed);
        self.logged_lines.store(0, Relaxed);
    }

    /// Lets `acl_check_cmd` check the database that the script has selected.
    fn follow_select(&self, words: &[Bytes], reply: &Reply) {
        if let [name, number] = words
            && name.eq_ignore_ascii_case(b"select")
            && !reply.is_error()
            && let Some((_, database)) = &mut *self.user.lock().unwrap_or_else(PoisonError::into_inner)
        {
            *database = parse_i64(number).and_then(Database::selected).unwrap_or(*database);
        }
    }

    pub(crate) fn loaded(&self) {
        self.is_loading.store(false, Relaxed);
    }

    pub(crate) fn version(&self) -> Version {
        if self.wants_resp3.load(Relaxed) { Version::Resp3 } else { Version::Resp2 }
    }

    /// `redis.call`, or `redis.pcall` if `is_protected` is set.
    pub(crate) fn call(
        &self,
        lua: &Lua,
        meter: &Meter,
        spare: &SpareStack,
        data: &mut dyn Data,
        arguments: &mut arguments::Arguments,
        is_protected: bool,
    ) -> mlua::Result<Value> {
        if self.is_loading.load(Relaxed) {
            let name = if is_protected { "pcall" } else { "call" };
            return Err(Error::runtime(format!("redis.{name} can only be called inside a function")));
        }
        meter.spend(COMMAND_UNITS)?;
        let fills_stack = arguments::fill_stack(arguments);
        let reply = match arguments::of(arguments, meter)? {
            Ok(words) => {
                *data.budget() = meter.get();
                let reply = data.call(&words, self.version());
                self.follow_select(&words, &reply);
                meter.set(*data.budget());
                meter.check()?;
                reply
            }
            Err(error) => error,
        };
        match reply {
            Reply::Abort(_) => Err(meter.abort(reply.discarding("script"))),
            Reply::Error(text) if !is_protected => Err(errors::reply(text)),
            reply if fills_stack => spare.convert(lua, reply, self.version()),
            reply => ToLua { lua, meter, version: self.version() }.value(reply),
        }
    }
}

/// Everything but `call` and `pcall`, which need the data of one run.
pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>, session: &Arc<Session>) -> mlua::Result<Table> {
    let library = Exports::new(lua, meter)?;
    library.add("sha1hex", |call| {
        if call.arguments.len() != 1 {
            return Err(errors::reply("ERR wrong number of arguments"));
        }
        let Some(text) = call.lua.coerce_string(call.get(1).clone())? else {
            return Ok(crate::sha1_hex(b""));
        };
        call.meter.spend(60 + text.as_bytes().len() / 4)?;
        Ok(crate::sha1_hex(&text.as_bytes()))
    })?;
    library.add("status_reply", |call| line_reply(call, "ok", <[u8]>::to_vec))?;
    library.add("error_reply", |call| line_reply(call, "err", with_code))?;
    let shared = session.clone();
    library.add("acl_check_cmd", move |call| acl_check_cmd(call, &shared))?;
    let shared = session.clone();
    library.add("log", move |call| log(call, &shared))?;
    let shared = session.clone();
    library.add("setresp", move |call| match only_number(call, "setresp")? {
        version @ (2 | 3) => {
            shared.wants_resp3.store(version == 3, Relaxed);
            Ok(())
        }
        _ => Err(errors::reply("ERR RESP version must be 2 or 3.")),
    })?;
    // The writes of a script are always replicated, and always as effects.
    library.add("replicate_commands", |_| Ok(true))?;
    library.add("set_repl", |call| match only_number(call, "set_repl")? {
        0..=3 => Ok(()),
        _ => Err(errors::reply(
            "ERR Invalid replication flags. Use REPL_AOF, REPL_REPLICA, REPL_ALL or REPL_NONE.",
        )),
    })?;
    library.add("breakpoint", |_| Ok(false))?;
    library.add("debug", |_| Ok(()))?;
    let version = REDIS_VERSION.split('.').fold(0, |number, part| number << 8 | part.parse().unwrap_or(0));
    for (name, number) in [
        ("LOG_DEBUG", 0),
        ("LOG_VERBOSE", 1),
        ("LOG_NOTICE", 2),
        ("LOG_WARNING", 3),
        ("REPL_NONE", 0),
        ("REPL_AOF", 1),
        ("REPL_SLAVE", 2),
        ("REPL_REPLICA", 2),
        ("REPL_ALL", 3),
        ("REDIS_VERSION_NUM", version),
    ] {
        library.table.raw_set(name, number)?;
    }
    library.table.raw_set("REDIS_VERSION", REDIS_VERSION)?;
    Ok(library.table)
}

fn only_number(call: &Call<'_>, name: &str) -> mlua::Result<i64> {
    if call.arguments.len() != 1 {
        return Err(errors::reply(format!("ERR redis.{name}() requires one argument.")));
    }
    Ok(call.integer(1).unwrap_or(0))
}

/// The table for a status or an error.
fn line_reply(call: &Call<'_>, field: &str, convert: fn(&[u8]) -> Vec<u8>) -> mlua::Result<Table> {
    let (field, text) = match call.get(1) {
        Value::String(text) if call.arguments.len() == 1 => (field, convert(&text.as_bytes())),
        _ => ("err", b"ERR wrong number or type of arguments".to_vec()),
    };
    call.meter.value(2 * text.len())?;
    call.lua.create_table_from([(field, call.lua.create_string(text)?)])
}

/// The first word of an error is its code. A text of one word gets the code `ERR`.
fn with_code(text: &[u8]) -> Vec<u8> {
    let text = text.strip_prefix(b"-").unwrap_or(text);
    let (code, mut message) = match memchr::memchr(b' ', text) {
        Some(space) => (&text[..space], &text[space + 1..]),
        None => (&b"ERR"[..], text),
    };
    while let [b'\r' | b'\n', rest @ ..] | [rest @ .., b'\r' | b'\n'] = message {
        message = rest;
    }
    [code, b" ", message].concat()
}

/// Whether the script's user may run a command.
fn acl_check_cmd(call: &Call<'_>, session: &Session) -> mlua::Result<bool> {
    if call.arguments.is_empty() {
        return Err(errors::reply(arguments::NO_ARGUMENTS));
    }
    let Some(row) = lookup(&call.bytes(1)?) else {
        return Err(errors::reply("ERR Invalid command passed to redis.acl_check_cmd()"));
    };
    let count = call.arguments.len() as i64;
    let arity = i64::from(row.arity);
    if count < arity.abs() || (arity > 0 && count > arity) {
        return Err(errors::reply("ERR Wrong number of args for redis.acl_check_cmd()"));
    }
    let user = session.user.lock().unwrap_or_else(PoisonError::into_inner).clone();
    let Some((rights, database)) = user else { return Ok(true) };
    let mut argv = Vec::new();
    for at in 1..=call.arguments.len() {
        let word = call.bytes(at)?;
        call.meter.value(word.len())?;
        argv.push(Bytes::copy_from_slice(&word));
    }
    Ok(resolve(&argv).is_ok_and(|row| rights.check(row, &argv, database).is_ok()))
}

fn log(call: &Call<'_>, session: &Session) -> mlua::Result<()> {
    if call.arguments.len() < 2 {
        return Err(errors::reply("ERR redis.log() requires two arguments or more."));
    }
    let level =
        call.integer(1).map_err(|_| errors::reply("ERR First argument must be a number (log level)."))?;
    if !(0..=3).contains(&level) {
        return Err(errors::reply("ERR Invalid log level."));
    }
    let lines = session.logged_lines.load(Relaxed);
    if lines >= MAX_SCRIPT_LOG_LINES {
        return Ok(());
    }
    session.logged_lines.store(lines + 1, Relaxed);
    call.meter.spend(LOG_UNITS)?;
    let mut message = Vec::new();
    for (at, value) in call.arguments.iter().skip(1).enumerate() {
        let Some(text) = call.lua.coerce_string(value.clone())? else { continue };
        let room = MAX_SCRIPT_LOG_BYTES - message.len();
        message.extend((at > 0).then_some(&b' ').into_iter().chain(text.as_bytes().iter()).take(room));
    }
    // The quoted form escapes control characters, so a script cannot forge a line.
    let message = String::from_utf8_lossy(&message);
    match level {
        3 => tracing::warn!("script log: {message:?}"),
        2 => tracing::info!("script log: {message:?}"),
        _ => tracing::debug!("script log: {message:?}"),
    }
    Ok(())
}
