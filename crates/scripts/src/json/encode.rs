//! `cjson.encode`. An empty table is an object, and a number has at most 14 digits.

use super::{IS_ARRAY, OFF, ON, Options};
use crate::budget::{Buffer, Meter, VALUE_UNITS};
use crate::calls::{Call, as_number, type_name};
use mlua::{Error, LuaString, Table, Value};

/// Formatting a number with a fraction or an exponent.
const FRACTION_UNITS: usize = 60;

pub(super) fn encode(call: &Call<'_>, value: &Value, options: Options) -> mlua::Result<LuaString> {
    let mut encoder = Encoder { out: call.meter.buffer(), meter: call.meter, options };
    encoder.value(value, 0)?;
    encoder.out.finish(call.lua)
}

struct Encoder<'a> {
    out: Buffer<'a>,
    meter: &'a Meter,
    options: Options,
}

fn cannot(value: &Value, why: &str) -> Error {
    Error::runtime(format!("Cannot serialise {}: {why}", type_name(value)))
}

impl Encoder<'_> {
    fn value(&mut self, value: &Value, depth: usize) -> mlua::Result<()> {
        self.meter.spend(VALUE_UNITS / 2)?;
        if matches!(value, Value::Table(_)) && depth < self.options.encode_depth as usize {
            self.meter.check_nesting(depth)?;
        }
        match value {
            Value::Boolean(truth) => self.out.put(if *truth { b"true" } else { b"false" }),
            Value::Integer(number) => self.number(*number as f64),
            Value::Number(number) => self.number(*number),
            Value::String(text) => self.string(&text.as_bytes()),
            Value::Table(_) if depth >= self.options.encode_depth as usize => {
                Err(Error::runtime(format!("Cannot serialise, excessive nesting ({})", depth + 1)))
            }
            Value::Table(table) => match self.array_length(table)? {
                Some(length) => self.array(table, length, depth + 1),
                None => self.object(table, depth + 1),
            },
            Value::Nil | Value::LightUserData(_) => self.out.put(b"null"),
            other => Err(cannot(other, "type not supported")),
        }
    }

    fn number(&mut self, number: f64) -> mlua::Result<()> {
        let precision = self.options.precision as usize;
        let text = match self.options.encodes_invalid_numbers {
            _ if number.fract() == 0.0
                && number != 0.0
                && number.abs() < 10_u64.pow(precision as u32) as f64 =>
            {
                (number as i64).to_string()
            }
            _ if number.is_finite() => {
                self.meter.spend(if number == 0.0 { 0 } else { FRACTION_UNITS })?;
                significant(number, precision)
            }
            OFF => return Err(cannot(&Value::Number(number), "must not be NaN or Inf")),
            ON => number.to_string().to_ascii_lowercase(),
            _ => "null".to_owned(),
        };
        self.out.put(text.as_bytes())
    }

    fn string(&mut self, mut text: &[u8]) -> mlua::Result<()> {
        self.meter.spend(text.len() / 4)?;
        self.out.put(b"\"")?;
        while let Some(at) = text.iter().position(|byte| matches!(byte, 0..32 | 127 | b'"' | b'\\' | b'/')) {
            self.out.put(&text[..at])?;
            let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
            match text[at] {
                byte @ (b'"' | b'\\' | b'/') => self.out.put(&[b'\\', byte]),
                b'\n' => self.out.put(b"\\n"),
                b'\r' => self.out.put(b"\\r"),
                b'\t' => self.out.put(b"\\t"),
                8 => self.out.put(b"\\b"),
                12 => self.out.put(b"\\f"),
                byte => self.out.put(&[b'\\', b'u', b'0', b'0', hex(byte >> 4), hex(byte & 15)]),
            }?;
            text = &text[at + 1..];
        }
        self.out.put(text)?;
        self.out.put(b"\"")
    }

    /// The length of a table that is written as an array.
    fn array_length(&self, table: &Table) -> mlua::Result<Option<usize>> {
        if let Some(metatable) = table.metatable()
            && metatable.raw_get::<bool>(IS_ARRAY)?
        {
            return Ok(Some(table.raw_len()));
        }
        let mut count = 0_i64;
        let mut last = 0;
        for pair in table.pairs::<Value, Value>() {
            self.meter.spend(VALUE_UNITS / 2)?;
            match as_number(&pair?.0) {
                Some(index) if index >= 1.0 && index.fract() == 0.0 => last = last.max(index as i64),
                _ => return Ok(None),
            }
            count += 1;
        }
        let Options { sparse_ratio, sparse_safe, converts_sparse, .. } = self.options;
        if sparse_ratio > 0 && last > sparse_safe && last > count * sparse_ratio {
            return match converts_sparse {
                ON => Ok(None),
                _ => Err(Error::runtime("Cannot serialise table: excessively sparse array")),
            };
        }
        Ok((count > 0).then_some(last as usize))
    }

    fn array(&mut self, table: &Table, length: usize, depth: usize) -> mlua::Result<()> {
        self.out.put(b"[")?;
        for index in 1..=length {
            if index > 1 {
                self.out.put(b",")?;
            }
            self.value(&table.raw_get(index)?, depth)?;
        }
        self.out.put(b"]")
    }

    fn object(&mut self, table: &Table, depth: usize) -> mlua::Result<()> {
        self.out.put(b"{")?;
        // Not `for_each`: each level would be a C call, and Lua allows 200.
        for (at, pair) in table.pairs::<Value, Value>().enumerate() {
            let (name, value) = pair?;
            self.meter.spend(VALUE_UNITS)?;
            if at > 0 {
                self.out.put(b",")?;
            }
            self.name(&name)?;
            self.value(&value, depth)?;
        }
        self.out.put(b"}")
    }

    fn name(&mut self, name: &Value) -> mlua::Result<()> {
        match (name, as_number(name)) {
            (Value::String(name), _) => self.string(&name.as_bytes())?,
            (_, Some(number)) => {
                self.out.put(b"\"")?;
                self.number(number)?;
                self.out.put(b"\"")?;
            }
            _ => return Err(cannot(name, "table key must be a number or string")),
        }
        self.out.put(b":")
    }
}

/// A finite number with this many significant digits, as C's `%g` writes it.
fn significant(number: f64, precision: usize) -> String {
    if number == 0.0 {
        return number.to_string();
    }
    let text = format!("{number:.*e}", precision - 1);
    let (digits, exponent) = text.split_once('e').expect("it has an exponent");
    let exponent: i64 = exponent.parse().expect("a number");
    let short = |text: &str| {
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { text }.to_owned()
    };
    if (-4..precision as i64).contains(&exponent) {
        return short(&format!("{number:.*}", (precision as i64 - 1 - exponent) as usize));
    }
    format!("{}e{exponent:+03}", short(digits))
}
