//! Rust functions for Lua. They check their arguments as Lua's own library does, with the same
//! messages, and each call is charged to the budget.

use crate::budget::{Meter, VALUE_UNITS};
use crate::errors;
use mlua::{BorrowedBytes, Error, IntoLuaMulti, Lua, MultiValue, Table, Value};
use std::sync::Arc;

/// Values that fit on the stack of a C function in Lua 5.1.
pub(crate) const MAX_VALUES: usize = 8_000;

/// A Lua table that is being filled with Rust functions.
pub(crate) struct Exports<'a> {
    lua: &'a Lua,
    meter: Arc<Meter>,
    pub(crate) table: Table,
}

impl<'a> Exports<'a> {
    pub(crate) fn new(lua: &'a Lua, meter: &Arc<Meter>) -> mlua::Result<Exports<'a>> {
        Ok(Exports { lua, meter: meter.clone(), table: lua.create_table()? })
    }

    pub(crate) fn add<R: IntoLuaMulti>(
        &self,
        name: &str,
        function: impl Fn(&Call<'_>) -> mlua::Result<R> + Send + 'static,
    ) -> mlua::Result<()> {
        let meter = self.meter.clone();
        let function = self.lua.create_function(move |lua, arguments: MultiValue| {
            meter
                .spend(VALUE_UNITS + 2 * arguments.len())
                .and_then(|()| function(&Call { lua, meter: &meter, arguments }))
                .map_err(|error| errors::raised(lua, &meter, error))
        })?;
        self.table.raw_set(name, function)
    }
}

/// One call from Lua. Arguments are numbered from 1.
pub(crate) struct Call<'a> {
    pub(crate) lua: &'a Lua,
    pub(crate) meter: &'a Arc<Meter>,
    pub(crate) arguments: MultiValue,
}

impl Call<'_> {
    pub(crate) fn get(&self, number: usize) -> &Value {
        self.arguments.get(number - 1).unwrap_or(&Value::Nil)
    }

    /// The bytes of a string, or of a number as a string.
    pub(crate) fn bytes(&self, number: usize) -> mlua::Result<BorrowedBytes> {
        match self.get(number) {
            Value::String(text) => Ok(text.as_bytes()),
            other => match self.lua.coerce_string(other.clone())? {
                Some(text) => Ok(text.as_bytes()),
                None => Err(self.expected(number, "string")),
            },
        }
    }

    /// A number, or a string that is one.
    pub(crate) fn number(&self, number: usize) -> mlua::Result<f64> {
        match self.get(number) {
            Value::Integer(value) => Ok(*value as f64),
            Value::Number(value) => Ok(*value),
            text @ Value::String(bytes) => {
                self.meter.spend(bytes.as_bytes().len())?;
                self.lua.coerce_number(text.clone())?.ok_or_else(|| self.expected(number, "number"))
            }
            _ => Err(self.expected(number, "number")),
        }
    }

    pub(crate) fn integer(&self, number: usize) -> mlua::Result<i64> {
        self.number(number).map(|value| value as i64)
    }

    pub(crate) fn integer_or(&self, number: usize, default: i64) -> mlua::Result<i64> {
        if self.get(number).is_nil() { Ok(default) } else { self.integer(number) }
    }

    fn expected(&self, number: usize, kind: &str) -> Error {
        let found = self.arguments.get(number - 1).map_or("no value", type_name);
        self.bad_argument(number, &format!("{kind} expected, got {found}"))
    }

    pub(crate) fn bad_argument(&self, number: usize, why: &str) -> Error {
        let named = self.lua.inspect_stack(0, |frame| {
            let names = frame.names();
            (names.name.map(String::from), names.name_what == Some("method"))
        });
        let (name, is_method) = named.unwrap_or_default();
        let number = number.saturating_sub(is_method.into());
        Error::runtime(format!("bad argument #{number} to '{}' ({why})", name.as_deref().unwrap_or("?")))
    }
}

/// What Lua's `type` returns.
pub(crate) fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Integer(_) => "number",
        Value::LightUserData(_) => "userdata",
        other => other.type_name(),
    }
}

/// The value if it is a number. mlua presents whole numbers as integers; Lua 5.1 has only doubles.
pub(crate) fn as_number(value: &Value) -> Option<f64> {
    match value {
        Value::Integer(number) => Some(*number as f64),
        Value::Number(number) => Some(*number),
        _ => None,
    }
}
