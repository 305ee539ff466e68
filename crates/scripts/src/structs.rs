//! The library `struct`: numbers and strings as bytes, by a format.
//!
//! `<` and `>` choose the order of bytes, and `!N` the largest alignment. `b B h H l L T i I` are
//! integers, where `i` and `I` may name their size, `f d` are floating-point numbers, `s` ends with
//! a zero, `cN` has N bytes (`c0` when unpacked: as many as the number before it), and `x` is one
//! byte of padding.

use crate::budget::Meter;
use crate::calls::{Call, Exports, MAX_VALUES};
use mlua::{Error, Lua, LuaString, MultiValue, Table, Value};
use std::sync::Arc;

const LARGEST_INTEGER_BYTES: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Kind {
    Integer { is_signed: bool },
    Float,
    Text,
    Bytes,
    Padding,
}

/// One field of a format.
struct Field {
    kind: Kind,
    /// Zero if the size depends on the data.
    size: usize,
    is_big_endian: bool,
    alignment: usize,
}

impl Field {
    /// The bytes of padding before the field at this offset.
    fn padding(&self, offset: usize) -> usize {
        let mask = self.alignment - 1;
        (self.alignment - (offset & mask)) & mask
    }

    /// Converts between little-endian and the field's order.
    fn reorder(&self, bytes: &mut [u8]) {
        if self.is_big_endian {
            bytes.reverse();
        }
    }
}

struct Format<'a> {
    call: &'a Call<'a>,
    rest: &'a [u8],
    is_big_endian: bool,
    alignment: usize,
}

impl<'a> Format<'a> {
    fn new(call: &'a Call<'a>, text: &'a [u8]) -> mlua::Result<Format<'a>> {
        call.meter.spend(4 * text.len())?;
        Ok(Format { call, rest: text, is_big_endian: false, alignment: 1 })
    }

    fn number(&mut self, default: usize) -> mlua::Result<usize> {
        let digits;
        (digits, self.rest) =
            self.rest.split_at(self.rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        if digits.is_empty() {
            return Ok(default);
        }
        let number = std::str::from_utf8(digits).ok().and_then(|text| text.parse::<i32>().ok());
        number.map(|number| number as usize).ok_or_else(|| Error::runtime("integral size overflow"))
    }

    fn field(&mut self) -> mlua::Result<Option<Field>> {
        while let Some(&letter) = self.rest.split_off_first() {
            let integer = Kind::Integer { is_signed: letter.is_ascii_lowercase() };
            let (kind, size) = match letter {
                b'b' | b'B' => (integer, 1),
                b'h' | b'H' => (integer, 2),
                b'l' | b'L' | b'T' => (integer, 8),
                b'i' | b'I' => match self.number(4)? {
                    size @ ..=LARGEST_INTEGER_BYTES => (integer, size),
                    size => {
                        return Err(Error::runtime(format!(
                            "integral size {size} is larger than limit of {LARGEST_INTEGER_BYTES}"
                        )));
                    }
                },
                b'f' => (Kind::Float, 4),
                b'd' => (Kind::Float, 8),
                b's' => (Kind::Text, 0),
                b'c' => (Kind::Bytes, self.number(1)?),
                b'x' => (Kind::Padding, 1),
                control => {
                    self.control(control)?;
                    continue;
                }
            };
            let alignment = if kind == Kind::Bytes { 1 } else { size.clamp(1, self.alignment) };
            return Ok(Some(Field { kind, size, is_big_endian: self.is_big_endian, alignment }));
        }
        Ok(None)
    }

    fn control(&mut self, letter: u8) -> mlua::Result<()> {
        match letter {
            b'<' | b'>' => self.is_big_endian = letter == b'>',
            b' ' | b'=' => {}
            b'!' => match self.number(8)? {
                alignment if alignment.is_power_of_two() => self.alignment = alignment,
                other => return Err(Error::runtime(format!("alignment {other} is not a power of 2"))),
            },
            other => {
                return Err(self
                    .call
                    .bad_argument(1, &format!("invalid format option '{}'", char::from(other))));
            }
        }
        Ok(())
    }
}

pub(crate) fn library(lua: &Lua, meter: &Arc<Meter>) -> mlua::Result<Table> {
    let library = Exports::new(lua, meter)?;
    library.add("pack", pack)?;
    library.add("unpack", unpack)?;
    library.add("size", size)?;
    Ok(library.table)
}

fn size(call: &Call<'_>) -> mlua::Result<usize> {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text)?;
    let mut size = 0;
    while let Some(field) = format.field()? {
        match (field.kind, field.size) {
            (Kind::Text, _) => return Err(call.bad_argument(1, "option 's' has no fixed size")),
            (Kind::Bytes, 0) => return Err(call.bad_argument(1, "option 'c0' has no fixed size")),
            _ => size += field.padding(size) + field.size,
        }
    }
    Ok(size)
}

fn pack(call: &Call<'_>) -> mlua::Result<LuaString> {
    let text = call.bytes(1)?;
    let mut format = Format::new(call, &text)?;
    let mut out = call.meter.buffer();
    let mut argument = 1;
    while let Some(field) = format.field()? {
        let mut bytes = [0; LARGEST_INTEGER_BYTES];
        out.put(&bytes[..field.padding(out.len())])?;
        argument += usize::from(field.kind != Kind::Padding);
        let bits = match field.kind {
            Kind::Padding => 0,
            Kind::Integer { .. } => match call.number(argument)? {
                number if number < 0.0 => number as i64 as u64,
                number => number as u64,
            },
            Kind::Float if field.size == 4 => (call.number(argument)? as f32).to_bits().into(),
            Kind::Float => call.number(argument)?.to_bits(),
            Kind::Text | Kind::Bytes => {
                let text = call.bytes(argument)?;
                let piece = text.get(..if field.size == 0 { text.len() } else { field.size });
                out.put(piece.ok_or_else(|| call.bad_argument(argument + 1, "string too short"))?)?;
                out.put(if field.kind == Kind::Text { b"\0" } else { b"" })?;
                continue;
            }
        };
        bytes[..8].copy_from_slice(&bits.to_le_bytes());
        field.reorder(&mut bytes[..field.size]);
        out.put(&bytes[..field.size])?;
    }
    out.finish(call.lua)
}

/// The values, and the position after the last one.
fn unpack(call: &Call<'_>) -> mlua::Result<MultiValue> {
    let text = call.bytes(1)?;
    let data = call.bytes(2)?;
    let mut at = match call.integer_or(3, 1)? {
        position @ 1.. => position as usize - 1,
        _ => return Err(call.bad_argument(3, "offset must be 1 or greater")),
    };
    let mut format = Format::new(call, &text)?;
    let mut values = MultiValue::new();
    let too_short = || call.bad_argument(2, "data string too short");
    while let Some(field) = format.field()? {
        if values.len() == MAX_VALUES {
            return Err(Error::runtime("stack overflow (too many results)"));
        }
        at += field.padding(at);
        let rest = data.get(at..).ok_or_else(too_short)?;
        let size = match (field.kind, field.size) {
            (Kind::Text, _) => {
                memchr::memchr(0, rest).ok_or_else(|| Error::runtime("unfinished string in data"))?
            }
            (Kind::Bytes, 0) => {
                match values.pop_back().map(|size| call.lua.coerce_number(size)).transpose()? {
                    Some(Some(size)) if size < 0.0 => return Err(too_short()),
                    Some(Some(size)) => size as usize,
                    _ => return Err(Error::runtime("format 'c0' needs a previous size")),
                }
            }
            (_, size) => size,
        };
        let piece = rest.get(..size).ok_or_else(too_short)?;
        at += size + usize::from(field.kind == Kind::Text);
        match field.kind {
            Kind::Padding => {}
            Kind::Text | Kind::Bytes => {
                call.meter.value(size)?;
                values.push_back(Value::String(call.lua.create_string(piece)?));
            }
            Kind::Integer { .. } | Kind::Float => values.push_back(Value::Number(number(&field, piece))),
        }
    }
    values.push_back(Value::Number((at + 1) as f64));
    Ok(values)
}

fn number(field: &Field, piece: &[u8]) -> f64 {
    let mut bytes = [0; LARGEST_INTEGER_BYTES];
    bytes[..piece.len()].copy_from_slice(piece);
    field.reorder(&mut bytes[..piece.len()]);
    let bits = u64::from_le_bytes(std::array::from_fn(|at| bytes[at]));
    match field.kind {
        Kind::Float if field.size == 4 => f32::from_bits(bits as u32).into(),
        Kind::Float => f64::from_bits(bits),
        Kind::Integer { is_signed: true } => {
            let unused = 64 - 8 * field.size.clamp(1, 8);
            ((bits << unused) as i64 >> unused) as f64
        }
        _ => bits as f64,
    }
}
