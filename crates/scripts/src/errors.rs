//! Propagates errors from Rust through Lua to the client.
//!
//! An error of a Rust function travels through Lua as userdata. Every function that catches errors
//! passes them to [`caught`], so a script sees what it would see in Redis and never the userdata.

use crate::budget::Meter;
use crate::values::one_line;
use mlua::{Error, Lua, Value};
use proto::request::script::Exceeded;
use proto::values::reply::Reply;
use std::fmt;

/// The chunk name of the sandbox's own Lua code, whose lines no script is shown.
pub(crate) const SANDBOX: &str = "=[sandbox]";
/// The registry slot that holds the value of a `Failure::Thrown`.
const THROWN: &str = "thrown";
/// Raising an error: mlua builds a traceback for each.
const RAISE_UNITS: usize = 300;
/// The search for the script's frame ends after this many.
const MAX_FRAMES: usize = 32;

/// An error that a Rust function raises.
#[derive(Debug)]
pub(crate) enum Failure {
    /// A message that already has its position.
    Text(String),
    /// An error reply, with its code. Lua sees `{err = text}`.
    Reply(String),
    /// A Lua value that a callback of the script has raised.
    Thrown,
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Failure::Text(text) | Failure::Reply(text) => out.write_str(text),
            Failure::Thrown => out.write_str("error in a callback"),
        }
    }
}

impl std::error::Error for Failure {}

/// Raises an error reply.
pub(crate) fn reply(text: impl Into<String>) -> Error {
    Error::external(Failure::Reply(text.into()))
}

/// Rethrows a Lua error that Rust has caught.
pub(crate) fn rethrow(lua: &Lua, value: Value) -> Error {
    match value {
        Value::Error(error) => *error,
        value => {
            lua.set_named_registry_value(THROWN, value).err().unwrap_or(Error::external(Failure::Thrown))
        }
    }
}

/// Prepares the error of a Rust function for Lua: a message gets the position of the caller.
pub(crate) fn raised(lua: &Lua, meter: &Meter, error: Error) -> Error {
    if let Err(exceeded) = meter.spend(RAISE_UNITS) {
        return exceeded;
    }
    if is_out_of_memory(&error) {
        return meter.exceed(Exceeded::Memory);
    }
    if error.downcast_ref::<Failure>().is_some() {
        return error;
    }
    let position = caller(lua, false).map(|(chunk, line)| format!("{chunk}:{line}: "));
    Error::external(Failure::Text(position.unwrap_or_default() + &message(&error)))
}

/// The chunk and line of the innermost frame of the script. Unless `through_c` is set, there is
/// none if a C function such as `pcall` made the call.
fn caller(lua: &Lua, through_c: bool) -> Option<(String, usize)> {
    for level in 1..MAX_FRAMES {
        let (is_c, position) = lua.inspect_stack(level, |frame| {
            let source = frame.source();
            let chunk = source.short_src.filter(|chunk| *chunk != SANDBOX[1..]);
            (source.what == "C", chunk.map(String::from).zip(frame.current_line()))
        })?;
        if position.is_some() || (is_c && !through_c) {
            return position;
        }
    }
    None
}

/// The message handler of a script. Returns the script's line and the error. Where Lua has blamed a
/// wrapper of the sandbox for a bad argument, the error gets the script's position instead.
pub(crate) fn locate(lua: &Lua, error: Value) -> mlua::Result<(Option<usize>, Value)> {
    let Some((chunk, line)) = caller(lua, true) else { return Ok((None, error)) };
    if let Value::String(text) = &error
        && let bytes = text.as_bytes()
        && let message = without_sandbox_position(&bytes)
        && message.len() < bytes.len()
        && message.starts_with(b"bad argument")
    {
        let positioned = lua.create_string([format!("{chunk}:{line}: ").as_bytes(), message].concat())?;
        return Ok((Some(line), Value::String(positioned)));
    }
    Ok((Some(line), error))
}

pub(crate) fn is_out_of_memory(error: &Error) -> bool {
    match error {
        Error::CallbackError { cause, .. } => is_out_of_memory(cause),
        other => matches!(other, Error::MemoryError(_)),
    }
}

/// The text of an error, without mlua's prefix and traceback.
pub(crate) fn message(error: &Error) -> String {
    let text = match error {
        Error::CallbackError { cause, .. } => return message(cause),
        Error::RuntimeError(text) => text.clone(),
        Error::StackError => "too many values in one call".to_owned(),
        other => other.to_string(),
    };
    text.split("\nstack traceback:").next().unwrap_or_default().to_owned()
}

/// The value that a script sees for a caught error. Fails if the script has exceeded a limit.
pub(crate) fn caught(lua: &Lua, meter: &Meter, error: Value) -> mlua::Result<Value> {
    meter.check()?;
    match error {
        Value::Error(error) if is_out_of_memory(&error) => Err(meter.exceed(Exceeded::Memory)),
        Value::Error(error) => match error.downcast_ref::<Failure>() {
            Some(Failure::Thrown) => {
                let value = lua.named_registry_value(THROWN)?;
                lua.unset_named_registry_value(THROWN)?;
                caught(lua, meter, value)
            }
            Some(Failure::Reply(text)) => lua.create_table_from([("err", text.as_str())]).map(Value::Table),
            Some(Failure::Text(text)) => lua.create_string(text).map(Value::String),
            None => lua.create_string(message(&error)).map(Value::String),
        },
        Value::String(text) => {
            let bytes = text.as_bytes();
            if *bytes == *b"not enough memory" {
                return Err(meter.exceed(Exceeded::Memory));
            }
            meter.value(bytes.len())?;
            lua.create_string(without_sandbox_position(&bytes)).map(Value::String)
        }
        other => Ok(other),
    }
}

fn without_sandbox_position(mut text: &[u8]) -> &[u8] {
    while let Some(rest) = text.strip_prefix(&SANDBOX.as_bytes()[1..])
        && let Some(space) = rest.iter().position(|byte| *byte == b' ')
    {
        text = &rest[space + 1..];
    }
    text
}

/// The reply of a script that ended with an error. `place` names the script and the line.
pub(crate) fn uncaught(lua: &Lua, error: Value, place: &str) -> mlua::Result<Reply> {
    let text = match error {
        Value::Table(table) => match table.raw_get("err")? {
            Value::String(text) => one_line(&text.as_bytes()),
            _ => "ERR unknown error".to_owned(),
        },
        Value::Boolean(truth) => format!("ERR {truth}"),
        other => match lua.coerce_string(other.clone())? {
            Some(text) => format!("ERR {}", one_line(&text.as_bytes())),
            None => format!("ERR {}", other.type_name()),
        },
    };
    Ok(Reply::Error(format!("{text} script: {place}.")))
}
