//! The library `cjson`, with the settings and error messages that it has in Redis.
//!
//! It works on bytes: strings need not be UTF-8. Like Redis it accepts more than JSON allows, such
//! as `NaN` and control characters in strings, so `serde_json` cannot do the parsing.

mod decode;
mod encode;

use crate::budget::Meter;
use crate::calls::{Call, Exports};
use crate::limits::MAX_SCRIPT_VALUE_NESTING;
use mlua::{IntoLua, Lua, Table, Value};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The field of a metatable that marks its tables as arrays.
const IS_ARRAY: &str = "__is_cjson_array";
/// `cjson.new` creates a dozen functions, whose memory is partly outside the Lua heap.
const NEW_UNITS: usize = 5_000;
const LARGEST_SETTING: i64 = i32::MAX as i64;

/// The settings that a script can change. Switches are indexes into `off`, `on` and `null`.
#[derive(Clone, Copy, Debug)]
struct Options {
    encode_depth: i64,
    decode_depth: i64,
    precision: i64,
    converts_sparse: usize,
    sparse_ratio: i64,
    sparse_safe: i64,
    keeps_buffer: usize,
    encodes_invalid_numbers: usize,
    decodes_invalid_numbers: usize,
    marks_arrays: usize,
}

const OFF: usize = 0;
const ON: usize = 1;
const SWITCH: &[&str] = &["off", "on"];

impl Default for Options {
    fn default() -> Options {
        Options {
            encode_depth: MAX_SCRIPT_VALUE_NESTING as i64,
            decode_depth: MAX_SCRIPT_VALUE_NESTING as i64,
            precision: 14,
            converts_sparse: OFF,
            sparse_ratio: 2,
            sparse_safe: 10,
            keeps_buffer: ON,
            encodes_invalid_numbers: OFF,
            decodes_invalid_numbers: ON,
            marks_arrays: OFF,
        }
    }
}

/// The options of one instance of the library.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings(Arc<Mutex<Options>>);

impl Settings {
    /// Each script begins with the defaults.
    pub(crate) fn reset(&self) {
        *self.options() = Options::default();
    }

    fn options(&self) -> MutexGuard<'_, Options> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>, settings: &Settings) -> mlua::Result<Table> {
    let library = Exports::new(lua, meter)?;
    let shared = settings.clone();
    library.add("encode", move |call| {
        let options = *shared.options();
        encode::encode(call, only_argument(call)?, options)
    })?;
    let shared = settings.clone();
    library.add("decode", move |call| {
        let options = *shared.options();
        only_argument(call)?;
        decode::decode(call, &call.bytes(1)?, options)
    })?;
    let setting = |name: &str, change: fn(&Call<'_>, &mut Options) -> mlua::Result<Value>| {
        let shared = settings.clone();
        library.add(name, move |call| change(call, &mut shared.options()))
    };
    setting("encode_max_depth", |call, set| integer(call, 1, &mut set.encode_depth, 1, LARGEST_SETTING))?;
    setting("decode_max_depth", |call, set| integer(call, 1, &mut set.decode_depth, 1, LARGEST_SETTING))?;
    setting("encode_number_precision", |call, set| integer(call, 1, &mut set.precision, 1, 14))?;
    setting("encode_keep_buffer", |call, set| switch(call, &mut set.keeps_buffer, SWITCH))?;
    setting("decode_invalid_numbers", |call, set| switch(call, &mut set.decodes_invalid_numbers, SWITCH))?;
    setting("decode_array_with_array_mt", |call, set| switch(call, &mut set.marks_arrays, SWITCH))?;
    setting("encode_invalid_numbers", |call, set| {
        switch(call, &mut set.encodes_invalid_numbers, &["off", "on", "null"])
    })?;
    let shared = settings.clone();
    library.add("encode_sparse_array", move |call| {
        let set = &mut *shared.options();
        Ok((
            switch(call, &mut set.converts_sparse, SWITCH)?,
            integer(call, 2, &mut set.sparse_ratio, 0, LARGEST_SETTING)?,
            integer(call, 3, &mut set.sparse_safe, 0, LARGEST_SETTING)?,
        ))
    })?;
    library.add("new", |call| {
        call.meter.spend(NEW_UNITS)?;
        self::library(call.lua, call.meter, &Settings::default())
    })?;
    library.table.raw_set("null", Value::NULL)?;
    library.table.raw_set("_NAME", "cjson")?;
    library.table.raw_set("_VERSION", "2.1.0")?;
    Ok(library.table)
}

fn only_argument<'a>(call: &'a Call<'_>) -> mlua::Result<&'a Value> {
    if call.arguments.len() == 1 { Ok(call.get(1)) } else { Err(call.bad_argument(1, "expected 1 argument")) }
}

/// Changes a number if the argument is given, and returns its value.
fn integer(call: &Call<'_>, number: usize, setting: &mut i64, least: i64, most: i64) -> mlua::Result<Value> {
    let wanted = call.integer_or(number, *setting)?;
    if !(least..=most).contains(&wanted) {
        return Err(call.bad_argument(1, &format!("expected integer between {least} and {most}")));
    }
    *setting = wanted;
    Ok(Value::Number(wanted as f64))
}

/// Changes a switch if a boolean or one of `names` is given, and returns its value.
fn switch(call: &Call<'_>, setting: &mut usize, names: &[&str]) -> mlua::Result<Value> {
    match call.get(1) {
        Value::Nil => {}
        Value::Boolean(is_on) => *setting = usize::from(*is_on),
        _ => {
            let word = call.bytes(1)?;
            *setting = names.iter().position(|name| *word == *name.as_bytes()).ok_or_else(|| {
                let shown = String::from_utf8_lossy(&word[..word.len().min(64)]);
                call.bad_argument(1, &format!("invalid option '{shown}'"))
            })?;
        }
    }
    if *setting > ON { names[*setting].into_lua(call.lua) } else { Ok(Value::Boolean(*setting == ON)) }
}
