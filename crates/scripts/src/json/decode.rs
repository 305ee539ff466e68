//! `cjson.decode`. It builds Lua values as it reads, so they count against the memory limit.

use super::{IS_ARRAY, ON, Options};
use crate::budget::VALUE_UNITS;
use crate::calls::Call;
use mlua::{Error, LuaString, Table, Value};

pub(super) fn decode(call: &Call<'_>, text: &[u8], options: Options) -> mlua::Result<Value> {
    if text.len() >= 2 && text[..2].contains(&0) {
        return Err(Error::runtime("JSON parser does not support UTF-16 or UTF-32"));
    }
    call.meter.spend(text.len() / 4)?;
    // As in C, the text ends at a zero byte.
    let text = &text[..memchr::memchr(0, text).unwrap_or(text.len())];
    let marks = (options.marks_arrays == ON).then(|| call.lua.create_table_from([(IS_ARRAY, true)]));
    let mut decoder = Decoder { call, text, at: 0, start: 0, options, array_metatable: marks.transpose()? };
    let first = decoder.token()?;
    let value = decoder.value(first, 0)?;
    match decoder.token()? {
        Token::End => Ok(value),
        other => Err(decoder.expected("the end", &other)),
    }
}

enum Token {
    /// One of `{}[]:,`.
    Sign(u8),
    Scalar(Value),
    End,
    /// The description of a syntax error.
    Invalid(&'static str),
}

struct Decoder<'a> {
    call: &'a Call<'a>,
    text: &'a [u8],
    at: usize,
    /// Where the last token began, or where it turned out to be invalid.
    start: usize,
    options: Options,
    array_metatable: Option<Table>,
}

impl Decoder<'_> {
    fn expected(&self, wanted: &str, found: &Token) -> Error {
        let found = match found {
            Token::Sign(b'{') => "T_OBJ_BEGIN",
            Token::Sign(b'}') => "T_OBJ_END",
            Token::Sign(b'[') => "T_ARR_BEGIN",
            Token::Sign(b']') => "T_ARR_END",
            Token::Sign(b':') => "T_COLON",
            Token::Sign(_) => "T_COMMA",
            Token::Scalar(Value::String(_)) => "T_STRING",
            Token::Scalar(Value::Number(_)) => "T_NUMBER",
            Token::Scalar(Value::Boolean(_)) => "T_BOOLEAN",
            Token::Scalar(_) => "T_NULL",
            Token::End => "T_END",
            Token::Invalid(what) => what,
        };
        Error::runtime(format!("Expected {wanted} but found {found} at character {}", self.start + 1))
    }

    fn value(&mut self, first: Token, depth: usize) -> mlua::Result<Value> {
        self.call.meter.spend(VALUE_UNITS)?;
        if matches!(first, Token::Sign(b'[' | b'{')) && depth < self.options.decode_depth as usize {
            self.call.meter.check_nesting(depth)?;
        }
        match first {
            Token::Scalar(value) => Ok(value),
            Token::Sign(b'[' | b'{') if depth >= self.options.decode_depth as usize => Err(Error::runtime(
                format!("Found too many nested data structures ({}) at character {}", depth + 1, self.at),
            )),
            Token::Sign(b'[') => self.array(depth + 1).map(Value::Table),
            Token::Sign(b'{') => self.object(depth + 1).map(Value::Table),
            other => Err(self.expected("value", &other)),
        }
    }

    fn array(&mut self, depth: usize) -> mlua::Result<Table> {
        let table = self.call.lua.create_table()?;
        if self.array_metatable.is_some() {
            table.set_metatable(self.array_metatable.clone())?;
        }
        let mut token = self.token()?;
        if matches!(token, Token::Sign(b']')) {
            return Ok(table);
        }
        for index in 1.. {
            table.raw_seti(index, self.value(token, depth)?)?;
            token = match self.token()? {
                Token::Sign(b',') => self.token()?,
                Token::Sign(b']') => break,
                other => return Err(self.expected("comma or array end", &other)),
            };
        }
        Ok(table)
    }

    fn object(&mut self, depth: usize) -> mlua::Result<Table> {
        let table = self.call.lua.create_table()?;
        let mut token = self.token()?;
        if matches!(token, Token::Sign(b'}')) {
            return Ok(table);
        }
        loop {
            let Token::Scalar(Value::String(name)) = token else {
                return Err(self.expected("object key string", &token));
            };
            let first = match self.token()? {
                Token::Sign(b':') => self.token()?,
                other => return Err(self.expected("colon", &other)),
            };
            table.raw_set(name, self.value(first, depth)?)?;
            token = match self.token()? {
                Token::Sign(b',') => self.token()?,
                Token::Sign(b'}') => return Ok(table),
                other => return Err(self.expected("comma or object end", &other)),
            };
        }
    }

    fn token(&mut self) -> mlua::Result<Token> {
        self.at += self.text[self.at..].iter().take_while(|byte| b" \t\r\n".contains(byte)).count();
        self.start = self.at;
        let rest = &self.text[self.at..];
        let allows_invalid = self.options.decodes_invalid_numbers == ON;
        let (token, length) = match rest.first() {
            None => (Token::End, 0),
            Some(sign @ (b'{' | b'}' | b'[' | b']' | b':' | b',')) => (Token::Sign(*sign), 1),
            Some(b'"') => {
                return Ok(self
                    .string()?
                    .map_or_else(Token::Invalid, |text| Token::Scalar(Value::String(text))));
            }
            _ if rest.starts_with(b"true") => (Token::Scalar(Value::Boolean(true)), 4),
            _ if rest.starts_with(b"false") => (Token::Scalar(Value::Boolean(false)), 5),
            _ if rest.starts_with(b"null") => (Token::Scalar(Value::NULL), 4),
            Some(first)
                if matches!(first, b'-' | b'0'..=b'9') || (allows_invalid && is_beyond_json(rest)) =>
            {
                match number(rest) {
                    Some((number, length)) if allows_invalid || !is_beyond_json(rest) => {
                        (Token::Scalar(Value::Number(number)), length)
                    }
                    _ => (Token::Invalid("invalid number"), 0),
                }
            }
            Some(_) => (Token::Invalid("invalid token"), 0),
        };
        self.at += length;
        Ok(token)
    }

    /// The string that begins at `at`, or what is wrong with it.
    fn string(&mut self) -> mlua::Result<Result<LuaString, &'static str>> {
        self.call.meter.spend(VALUE_UNITS)?;
        let mut out = self.call.meter.buffer();
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let Some(length) = memchr::memchr2(b'"', b'\\', rest) else {
                self.start = self.text.len();
                return Ok(Err("unexpected end of string"));
            };
            self.at += length;
            if rest[length] == b'"' {
                self.at += 1;
                if out.len() == 0 {
                    return self.call.lua.create_string(&rest[..length]).map(Ok);
                }
                out.put(&rest[..length])?;
                return out.finish(self.call.lua).map(Ok);
            }
            out.put(&rest[..length])?;
            match escape(&rest[length..]) {
                Ok((character, length)) => {
                    out.put(character.encode_utf8(&mut [0; 4]).as_bytes())?;
                    self.at += length;
                }
                Err(what) => {
                    self.start = self.at;
                    return Ok(Err(what));
                }
            }
        }
    }
}

/// The character of the escape sequence at the start of `text`, and the length of the sequence.
fn escape(text: &[u8]) -> Result<(char, usize), &'static str> {
    let character = match text.get(1) {
        Some(byte @ (b'"' | b'\\' | b'/')) => char::from(*byte),
        Some(b'b') => '\x08',
        Some(b'f') => '\x0c',
        Some(b'n') => '\n',
        Some(b'r') => '\r',
        Some(b't') => '\t',
        Some(b'u') => {
            let units = text.as_chunks::<6>().0.iter().take(2).map_while(|sequence| {
                let mut digits = sequence.strip_prefix(b"\\u")?.iter();
                digits
                    .try_fold(0, |unit: u16, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
            });
            let character = char::decode_utf16(units).next().and_then(Result::ok);
            return character
                .map(|found| (found, 6 * found.len_utf16()))
                .ok_or("invalid unicode escape code");
        }
        _ => return Err("invalid escape code"),
    };
    Ok((character, 2))
}

fn begins(text: &[u8], word: &str) -> bool {
    text.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
}

/// Whether the text begins with a number that only `decode_invalid_numbers` allows.
fn is_beyond_json(text: &[u8]) -> bool {
    let unsigned = text.strip_prefix(b"-").unwrap_or(text);
    text.starts_with(b"+")
        || matches!(unsigned, [b'0', b'x' | b'X' | b'0'..=b'9', ..])
        || begins(unsigned, "inf")
        || begins(unsigned, "nan")
}

/// The longest number at the start of `text` that C's `strtod` reads, and its length.
fn number(text: &[u8]) -> Option<(f64, usize)> {
    let sign = usize::from(matches!(text.first(), Some(b'-' | b'+')));
    let rest = &text[sign..];
    let words = [("infinity", f64::INFINITY), ("inf", f64::INFINITY), ("nan", f64::NAN)];
    let (size, length) = if let Some((word, value)) = words.iter().find(|(word, _)| begins(rest, word)) {
        (*value, word.len())
    } else if begins(rest, "0x")
        && let Some((mantissa, end)) = extent(&rest[2..], 16, "p")
    {
        (hexadecimal(&rest[2..2 + mantissa], &rest[2 + mantissa..2 + end]), 2 + end)
    } else {
        let (_, end) = extent(rest, 10, "e")?;
        (std::str::from_utf8(&rest[..end]).ok()?.parse().ok()?, end)
    };
    Some((if text[0] == b'-' { -size } else { size }, sign + length))
}

/// Where the digits and the point of a number end, and where its exponent does.
fn extent(text: &[u8], radix: u32, exponent_mark: &str) -> Option<(usize, usize)> {
    let digits = |from: usize, radix| {
        text[from..].iter().take_while(|byte| char::from(**byte).is_digit(radix)).count()
    };
    let whole = digits(0, radix);
    let has_point = text.get(whole) == Some(&b'.');
    let fraction = if has_point { digits(whole + 1, radix) } else { 0 };
    let mantissa = whole + usize::from(has_point) + fraction;
    let mut end = mantissa;
    if begins(&text[mantissa..], exponent_mark) {
        let from = mantissa + 1 + usize::from(matches!(text.get(mantissa + 1), Some(b'-' | b'+')));
        if let count @ 1.. = digits(from, 10) {
            end = from + count;
        }
    }
    (whole + fraction > 0).then_some((mantissa, end))
}

fn hexadecimal(mantissa: &[u8], exponent: &[u8]) -> f64 {
    let fraction =
        mantissa.iter().position(|byte| *byte == b'.').map_or(0, |point| mantissa.len() - point - 1);
    let digits = mantissa.iter().filter_map(|byte| char::from(*byte).to_digit(16));
    let exponent = exponent.get(1..).and_then(|digits| std::str::from_utf8(digits).ok()?.parse().ok());
    digits.fold(0.0, |value, digit| value * 16.0 + f64::from(digit))
        * (exponent.unwrap_or(0.0) - 4.0 * fraction as f64).exp2()
}
