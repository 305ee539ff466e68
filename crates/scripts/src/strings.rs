//! The functions of the `string` library whose cost grows with their input, and `table.concat`.
//! They replace Lua's own, which cannot be charged or interrupted.

use crate::budget::{Buffer, Meter, VALUE_UNITS};
use crate::calls::{Call, Exports, as_number, type_name};
use crate::errors;
use crate::patterns::{Capture, Pattern};
use mlua::{Error, Function, Lua, LuaString, MultiValue, Table, Value};
use std::ops::Range;
use std::sync::Arc;

/// Registry slots with Lua's own `pcall`, `string.format` and `table.concat`, and with a Lua
/// function that indexes a table.
const PCALL: &str = "pcall";
const FORMAT: &str = "format";
const CONCAT: &str = "concat";
const INDEX: &str = "index";
/// A call from Rust into Lua.
const CALLBACK_UNITS: usize = 40;
/// Lua's own matcher is used only for subjects up to this size, and only if its worst case is
/// within this many steps (`short_strings.lua`).
const UNMETERED_BYTES: usize = 1_024;
const UNMETERED_STEPS: f64 = 2e6;
/// The fast paths are enabled after this many calls in one run.
const CALLS_UNTIL_FAST: usize = 10_000;
/// The registry slot of the Lua function that switches them on.
const SWITCH_ON: &str = "switch_on";

/// The replacements. `metered.lua` installs them.
pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>) -> mlua::Result<Table> {
    let originals = "return pcall, string.format, table.concat, function(table, key) return table[key] end";
    let originals: MultiValue = lua.load(originals).set_name(errors::SANDBOX).eval()?;
    for (slot, function) in [PCALL, FORMAT, CONCAT, INDEX].into_iter().zip(originals) {
        lua.set_named_registry_value(slot, function)?;
    }
    let library = Exports::new(lua, meter)?;
    library.add("find", |call| counted(call).and_then(|()| find(call, true)))?;
    library.add("match", |call| counted(call).and_then(|()| find(call, false)))?;
    library.add("next_match", |call| counted(call).and_then(|()| next_match(call)))?;
    library.add("gsub", |call| counted(call).and_then(|()| gsub(call)))?;
    library.add("rep", rep)?;
    library.add("upper", |call| counted(call).and_then(|()| changed(call, <[u8]>::make_ascii_uppercase)))?;
    library.add("lower", |call| counted(call).and_then(|()| changed(call, <[u8]>::make_ascii_lowercase)))?;
    library.add("reverse", |call| changed(call, <[u8]>::reverse))?;
    library.add("format", |call| counted(call).and_then(|()| format(call)))?;
    library.add("concat", |call| counted(call).and_then(|()| concat(call)))?;
    library.add("longest_subject", |call| {
        let longest = Pattern::compile(&call.bytes(1)?, call.meter)?.longest_subject(UNMETERED_STEPS);
        Ok(longest.map_or(-1, |longest| longest.min(UNMETERED_BYTES) as i64))
    })?;
    let switch: Table =
        lua.load(include_str!("short_strings.lua")).set_name(errors::SANDBOX).call(&library.table)?;
    lua.set_named_registry_value(SWITCH_ON, switch.get::<Function>("on")?)?;
    library.table.set("switch", switch)?;
    Ok(library.table)
}

/// Counts a call of a function that has a fast path, and switches these on after many.
fn counted(call: &Call<'_>) -> mlua::Result<()> {
    if call.meter.count_string_call() == CALLS_UNTIL_FAST {
        call.lua.named_registry_value::<Function>(SWITCH_ON)?.call::<()>(())?;
    }
    Ok(())
}

/// The offset of a position, which counts from 1 or back from -1.
fn offset_of(position: i64, length: usize) -> usize {
    let offset = if position < 0 { position + length as i64 } else { position - 1 };
    offset.clamp(0, length as i64) as usize
}

fn string_of(call: &Call<'_>, bytes: &[u8]) -> mlua::Result<LuaString> {
    call.meter.value(bytes.len())?;
    call.lua.create_string(bytes)
}

fn rep(call: &Call<'_>) -> mlua::Result<LuaString> {
    let text = call.bytes(1)?;
    let count = call.integer(2)?.max(0) as usize;
    let mut memory = call.meter.reservation();
    memory.grow(text.len().saturating_mul(count))?;
    string_of(call, &text.repeat(count))
}

fn changed(call: &Call<'_>, change: fn(&mut [u8])) -> mlua::Result<LuaString> {
    let text = call.bytes(1)?;
    let mut memory = call.meter.reservation();
    memory.grow(text.len())?;
    let mut bytes = text.to_vec();
    change(&mut bytes);
    string_of(call, &bytes)
}

/// Calls one of Lua's own functions whose work is bounded by its arguments and its result.
fn original(call: &Call<'_>, name: &str, bytes_per_unit: usize) -> mlua::Result<LuaString> {
    let mut arguments = call.arguments.clone();
    arguments.push_front(call.lua.named_registry_value(name)?);
    let (is_ok, result): (bool, Value) = call.lua.named_registry_value::<Function>(PCALL)?.call(arguments)?;
    match (is_ok, result) {
        (true, Value::String(text)) => {
            call.meter.spend(CALLBACK_UNITS + text.as_bytes().len() / bytes_per_unit)?;
            Ok(text)
        }
        (_, error) => {
            let text = errors::caught(call.lua, call.meter, error)?.to_string()?;
            // When `pcall` calls a function, its errors lack the function name and the caller's
            // position.
            let argument = text.strip_prefix("bad argument #").and_then(|rest| {
                let (number, why) = rest.split_once(" to '?' (")?;
                Some(call.bad_argument(number.parse().ok()?, why.strip_suffix(')')?))
            });
            Err(argument.unwrap_or_else(|| Error::runtime(text)))
        }
    }
}

fn format(call: &Call<'_>) -> mlua::Result<LuaString> {
    // An argument may be read whole although little of it is written: `%d` of a long string.
    for argument in &call.arguments {
        call.meter.value(if let Value::String(text) = argument { 2 * text.as_bytes().len() } else { 0 })?;
    }
    original(call, FORMAT, 4)
}

fn concat(call: &Call<'_>) -> mlua::Result<LuaString> {
    let text = original(call, CONCAT, 8)?;
    if let Value::Table(table) = call.get(1) {
        let first = call.integer_or(3, 1)?;
        let last = call.integer_or(4, table.raw_len() as i64)?;
        call.meter.spend((last.saturating_sub(first).max(0) as usize).saturating_mul(6))?;
    }
    Ok(text)
}

fn capture_value(call: &Call<'_>, subject: &[u8], capture: Capture) -> mlua::Result<Value> {
    match capture {
        Capture::Text(range) => string_of(call, &subject[range]).map(Value::String),
        Capture::Position(position) => Ok(Value::Number(position as f64)),
    }
}

/// The captures of a match. With `at_least` 1, a pattern without any yields the whole match.
fn captures(
    call: &Call<'_>,
    pattern: &Pattern<'_>,
    subject: &[u8],
    whole: &Range<usize>,
    at_least: usize,
) -> mlua::Result<MultiValue> {
    (0..pattern.capture_count().max(at_least))
        .map(|index| capture_value(call, subject, pattern.capture(index, whole)?))
        .collect()
}

/// `string.find` if `wants_positions` is set, otherwise `string.match`.
fn find(call: &Call<'_>, wants_positions: bool) -> mlua::Result<MultiValue> {
    let subject = call.bytes(1)?;
    let text = call.bytes(2)?;
    let from = offset_of(call.integer_or(3, 1)?, subject.len());
    let is_plain = || {
        !matches!(call.get(4), Value::Nil | Value::Boolean(false))
            || !text.iter().take_while(|byte| **byte != 0).any(|byte| b"^$*+?.([%-".contains(byte))
    };
    let found = if wants_positions && is_plain() {
        let offset = memchr::memmem::find(&subject[from..], &text);
        call.meter.spend(text.len() + offset.unwrap_or(subject.len() - from) / 32)?;
        offset.map(|offset| (from + offset..from + offset + text.len(), MultiValue::new()))
    } else {
        let anchored = text.strip_prefix(b"^");
        let mut pattern = Pattern::compile(anchored.unwrap_or(&text), call.meter)?;
        let whole =
            if anchored.is_some() { pattern.match_at(&subject, from) } else { pattern.find(&subject, from) }?;
        match whole {
            Some(whole) => {
                Some((whole.clone(), captures(call, &pattern, &subject, &whole, (!wants_positions).into())?))
            }
            None => None,
        }
    };
    let Some((whole, mut values)) = found else { return Ok(MultiValue::from_vec(vec![Value::Nil])) };
    if wants_positions {
        values.push_front(Value::Number(whole.end as f64));
        values.push_front(Value::Number((whole.start + 1) as f64));
    }
    Ok(values)
}

/// One step of `string.gmatch` from an offset. Returns the next offset and the captures.
fn next_match(call: &Call<'_>) -> mlua::Result<(usize, MultiValue)> {
    let subject = call.bytes(1)?;
    let from = call.integer(3)? as usize;
    let mut pattern = Pattern::compile(&call.bytes(2)?, call.meter)?;
    Ok(match pattern.find(&subject, from)? {
        Some(whole) => {
            (whole.end + usize::from(whole.is_empty()), captures(call, &pattern, &subject, &whole, 1)?)
        }
        None => (from, MultiValue::new()),
    })
}

fn gsub(call: &Call<'_>) -> mlua::Result<(LuaString, i64)> {
    let subject = call.bytes(1)?;
    let text = call.bytes(2)?;
    let most = call.integer_or(4, i64::MAX)?;
    let template = match call.get(3) {
        Value::Table(_) | Value::Function(_) => None,
        Value::String(_) | Value::Integer(_) | Value::Number(_) => Some(call.bytes(3)?),
        _ => return Err(call.bad_argument(3, "string/function/table expected")),
    };
    let anchored = text.strip_prefix(b"^");
    let mut pattern = Pattern::compile(anchored.unwrap_or(&text), call.meter)?;
    let most = if anchored.is_some() { most.min(1) } else { most };
    let mut out = call.meter.buffer();
    let mut copied = 0;
    let mut from = 0;
    let mut count = 0;
    while count < most {
        let whole =
            if anchored.is_some() { pattern.match_at(&subject, 0) } else { pattern.find(&subject, from) }?;
        let Some(whole) = whole else { break };
        out.put(&subject[copied..whole.start])?;
        match &template {
            Some(template) => expand(call, template, &pattern, &subject, &whole, &mut out)?,
            None => look_up(call, &pattern, &subject, &whole, &mut out)?,
        }
        copied = whole.end;
        from = whole.end + usize::from(whole.is_empty());
        count += 1;
    }
    out.put(&subject[copied..])?;
    Ok((out.finish(call.lua)?, count))
}

/// Writes the replacement string of `gsub`, with captures for `%0` to `%9`.
fn expand(
    call: &Call<'_>,
    mut template: &[u8],
    pattern: &Pattern<'_>,
    subject: &[u8],
    whole: &Range<usize>,
    out: &mut Buffer<'_>,
) -> mlua::Result<()> {
    while let Some(at) = memchr::memchr(b'%', template) {
        call.meter.spend(2)?;
        out.put(&template[..at])?;
        match template.get(at + 1).copied().unwrap_or(0) {
            b'0' => out.put(&subject[whole.clone()]),
            digit @ b'1'..=b'9' => match pattern.capture(usize::from(digit - b'1'), whole)? {
                Capture::Text(range) => out.put(&subject[range]),
                Capture::Position(position) => out.put(position.to_string().as_bytes()),
            },
            other => out.put(&[other]),
        }?;
        template = template.get(at + 2..).unwrap_or_default();
    }
    out.put(template)
}

/// Writes the replacement that the function or table of `gsub` gives.
fn look_up(
    call: &Call<'_>,
    pattern: &Pattern<'_>,
    subject: &[u8],
    whole: &Range<usize>,
    out: &mut Buffer<'_>,
) -> mlua::Result<()> {
    call.meter.spend(CALLBACK_UNITS)?;
    let lua = call.lua;
    let source = call.get(3);
    let pcall: Function = lua.named_registry_value(PCALL)?;
    let (is_ok, value): (bool, Value) = if source.is_table() {
        let key = capture_value(call, subject, pattern.capture(0, whole)?)?;
        pcall.call((lua.named_registry_value::<Function>(INDEX)?, source, key))?
    } else {
        pcall.call((source, captures(call, pattern, subject, whole, 1)?))?
    };
    match value {
        error if !is_ok => Err(errors::rethrow(lua, error)),
        Value::Nil | Value::Boolean(false) => out.put(&subject[whole.clone()]),
        Value::String(text) => out.put(&text.as_bytes()),
        number if as_number(&number).is_some() => {
            call.meter.spend(2 * VALUE_UNITS)?;
            out.put(&lua.unpack::<LuaString>(number)?.as_bytes())
        }
        other => Err(Error::runtime(format!("invalid replacement value (a {})", type_name(&other)))),
    }
}
