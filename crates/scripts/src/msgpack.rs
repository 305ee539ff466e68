//! The library `cmsgpack`: MessagePack. Values are read straight into the Lua heap, so they count
//! against the memory limit, and nothing is allocated for a length that was only announced.

use crate::budget::{Buffer, Meter, VALUE_UNITS};
use crate::calls::{Call, Exports, MAX_VALUES, as_number};
use mlua::{Error, Lua, MultiValue, Table, Value};
use rmp::{Marker, encode};
use std::sync::Arc;

/// Tables that are nested deeper are packed as nil, as in Redis.
const PACK_DEPTH: usize = 16;

pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>) -> mlua::Result<Table> {
    let library = Exports::new(lua, meter)?;
    library.add("pack", |call| {
        if call.arguments.is_empty() {
            return Err(call.bad_argument(0, "MessagePack pack needs input."));
        }
        let mut out = call.meter.buffer();
        call.arguments.iter().try_for_each(|value| pack(value, 0, call.meter, &mut out))?;
        out.finish(call.lua)
    })?;
    library.add("unpack", |call| unpack(call, i64::MAX, 0).map(|(_, values)| values))?;
    library.add("unpack_one", |call| unpack(call, 1, call.integer_or(2, 0)?))?;
    library.add("unpack_limit", |call| unpack(call, call.integer(2)?, call.integer_or(3, 0)?))?;
    Ok(library.table)
}

/// Writes a number or the head of a value.
fn head<T, E>(out: &mut Buffer<'_>, write: impl FnOnce(&mut &mut [u8]) -> Result<T, E>) -> mlua::Result<()> {
    const LONGEST: usize = 9;
    let mut bytes = [0; LONGEST];
    let mut free = &mut bytes[..];
    assert!(write(&mut free).is_ok(), "a head has at most {LONGEST} bytes");
    let length = LONGEST - free.len();
    out.put(&bytes[..length])
}

fn pack(value: &Value, depth: usize, meter: &Meter, out: &mut Buffer<'_>) -> mlua::Result<()> {
    meter.spend(VALUE_UNITS / 2)?;
    match value {
        Value::Boolean(truth) => head(out, |to| encode::write_bool(to, *truth)),
        Value::Integer(number) => head(out, |to| encode::write_sint(to, *number)),
        Value::Number(number) if *number == 0.0 => head(out, |to| encode::write_sint(to, 0)),
        Value::Number(number) if f64::from(*number as f32) == *number => {
            head(out, |to| encode::write_f32(to, *number as f32))
        }
        Value::Number(number) => head(out, |to| encode::write_f64(to, *number)),
        Value::String(text) => {
            let bytes = text.as_bytes();
            head(out, |to| encode::write_str_len(to, bytes.len() as u32))?;
            out.put(&bytes)
        }
        Value::Table(table) if depth < PACK_DEPTH => pack_table(table, depth + 1, meter, out),
        _ => head(out, |to| encode::write_nil(to)),
    }
}

fn pack_table(table: &Table, depth: usize, meter: &Meter, out: &mut Buffer<'_>) -> mlua::Result<()> {
    let mut count = 0_u32;
    let mut last = 0.0_f64;
    Table::for_each(table, |key: Value, _: Value| {
        let index = as_number(&key).filter(|index| *index >= 1.0 && index.fract() == 0.0);
        count += 1;
        last = last.max(index.unwrap_or(f64::INFINITY));
        meter.spend(VALUE_UNITS / 2)
    })?;
    if last == f64::from(count) {
        head(out, |to| encode::write_array_len(to, count))?;
        return (1..=count).try_for_each(|index| pack(&table.raw_get(index)?, depth, meter, out));
    }
    head(out, |to| encode::write_map_len(to, count))?;
    Table::for_each(table, |key: Value, value: Value| {
        pack(&key, depth, meter, out)?;
        pack(&value, depth, meter, out)
    })
}

/// Unpacks at most `most` values, starting at an offset. Returns the next offset, or -1 at the end,
/// and the values.
fn unpack(call: &Call<'_>, most: i64, offset: i64) -> mlua::Result<(i64, MultiValue)> {
    let bytes = call.bytes(1)?;
    if most < 0 || offset < 0 {
        return Err(Error::runtime(format!(
            "Invalid request to unpack with offset of {offset} and limit of {}.",
            bytes.len()
        )));
    }
    let Some(rest) = bytes.get(offset as usize..) else {
        return Err(Error::runtime(format!(
            "Start offset {offset} greater than input length {}.",
            bytes.len()
        )));
    };
    let mut reader = Reader { call, rest };
    let mut values = MultiValue::new();
    while !reader.rest.is_empty() && (values.len() as i64) < most {
        if values.len() == MAX_VALUES {
            return Err(Error::runtime(
                "too many return values at once; use unpack_one or unpack_limit instead.",
            ));
        }
        values.push_back(reader.value(0)?);
    }
    Ok((if reader.rest.is_empty() { -1 } else { (bytes.len() - reader.rest.len()) as i64 }, values))
}

struct Reader<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    fn take(&mut self, length: usize) -> mlua::Result<&'a [u8]> {
        self.rest.split_off(..length).ok_or_else(|| Error::runtime("Missing bytes in input."))
    }

    fn unsigned(&mut self, length: usize) -> mlua::Result<u64> {
        Ok(self.take(length)?.iter().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        self.call.meter.spend(VALUE_UNITS)?;
        let marker = Marker::from_u8(self.take(1)?[0]);
        // A number or a length, from the marker itself or from the bytes after it.
        let number = match marker {
            Marker::FixPos(number)
            | Marker::FixStr(number)
            | Marker::FixArray(number)
            | Marker::FixMap(number) => u64::from(number),
            Marker::U8 | Marker::I8 | Marker::Str8 | Marker::Bin8 => self.unsigned(1)?,
            Marker::U16 | Marker::I16 | Marker::Str16 | Marker::Bin16 | Marker::Array16 | Marker::Map16 => {
                self.unsigned(2)?
            }
            Marker::U32
            | Marker::I32
            | Marker::F32
            | Marker::Str32
            | Marker::Bin32
            | Marker::Array32
            | Marker::Map32 => self.unsigned(4)?,
            Marker::U64 | Marker::I64 | Marker::F64 => self.unsigned(8)?,
            _ => 0,
        };
        Ok(match marker {
            Marker::Null => Value::Nil,
            Marker::True | Marker::False => Value::Boolean(marker == Marker::True),
            Marker::FixPos(_) | Marker::U8 | Marker::U16 | Marker::U32 | Marker::U64 => {
                Value::Number(number as f64)
            }
            Marker::FixNeg(number) => Value::Number(number.into()),
            Marker::I8 => Value::Number((number as i8).into()),
            Marker::I16 => Value::Number((number as i16).into()),
            Marker::I32 => Value::Number((number as i32).into()),
            Marker::I64 => Value::Number(number as i64 as f64),
            Marker::F32 => Value::Number(f32::from_bits(number as u32).into()),
            Marker::F64 => Value::Number(f64::from_bits(number)),
            Marker::FixStr(_)
            | Marker::Str8
            | Marker::Str16
            | Marker::Str32
            | Marker::Bin8
            | Marker::Bin16
            | Marker::Bin32 => {
                let bytes = self.take(number as usize)?;
                self.call.meter.value(bytes.len())?;
                Value::String(self.call.lua.create_string(bytes)?)
            }
            Marker::FixArray(_) | Marker::Array16 | Marker::Array32 => self.table(number, false, depth)?,
            Marker::FixMap(_) | Marker::Map16 | Marker::Map32 => self.table(number, true, depth)?,
            _ => return Err(Error::runtime("Bad data format in input.")),
        })
    }

    fn table(&mut self, count: u64, has_keys: bool, depth: usize) -> mlua::Result<Value> {
        self.call.meter.check_nesting(depth)?;
        let table = self.call.lua.create_table()?;
        for index in 1..=count {
            let key = if has_keys { self.value(depth + 1)? } else { Value::Number(index as f64) };
            table.raw_set(key, self.value(depth + 1)?)?;
        }
        Ok(Value::Table(table))
    }
}
