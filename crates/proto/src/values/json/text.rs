//! Validates JSON, and converts it to *normal text*.
//!
//! Normal text has no white space, and one spelling of each string and number. Only `"`, `\` and
//! control characters are escaped. Members stay in their order; a repeated name keeps its first
//! position and its last value.
//!
//! The recursion is bounded by `MAX_JSON_DEPTH`.

use super::{JsonError, Number};
use crate::limits::{MAX_JSON_DEPTH, MAX_VALUE_BYTES};
use bytes::Bytes;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

/// The characters that have a short escape, with its letter.
const SHORT_ESCAPES: [(u8, u8); 7] =
    [(b'"', b'"'), (b'\\', b'\\'), (8, b'b'), (12, b'f'), (b'\n', b'n'), (b'\r', b'r'), (b'\t', b't')];
/// Integers of up to this many digits fit into 64 bits.
const SAFE_DIGITS: usize = 18;
/// Every decimal number of up to this many digits is the shortest text of its double.
const EXACT_DIGITS: usize = 15;
/// The names of an object up to this size are compared pairwise, which needs no allocation.
const FEW_MEMBERS: usize = 24;

/// The normal text of one JSON value.
///
/// # Errors
/// If the input is not valid JSON in UTF-8, or exceeds a limit.
pub fn normalize(input: &[u8]) -> Result<Bytes, JsonError> {
    if let Err(error) = std::str::from_utf8(input) {
        return Err(JsonError::Value("invalid UTF-8", error.valid_up_to()));
    }
    let mut normalizer = Normalizer::new(input, 0, input.len());
    normalizer.value(0)?;
    if normalizer.next_token().is_some() {
        return Err(normalizer.error("unexpected text after the value"));
    }
    Ok(normalizer.finish())
}

/// Reads a string, number, `true`, `false` or `null` of a path. There, a string may be in single
/// quotes. Returns its normal text, and the position after it.
pub(super) fn scalar_at(input: &str, at: usize) -> Result<(Bytes, usize), JsonError> {
    let mut normalizer = Normalizer::new(input.as_bytes(), at, 0);
    match normalizer.peek() {
        Some(quote @ (b'"' | b'\'')) => normalizer.any_string(quote)?,
        _ => normalizer.bare_scalar()?,
    }
    let end = normalizer.at;
    Ok((normalizer.finish(), end))
}

/// The content of a string, given its normal text between the quotes.
pub fn unescape(mut normal: &[u8]) -> Cow<'_, [u8]> {
    if !normal.contains(&b'\\') {
        return Cow::Borrowed(normal);
    }
    let mut content = Vec::with_capacity(normal.len());
    loop {
        let (byte, rest) = match normal {
            [b'\\', b'u', _, _, high, low, rest @ ..] => (hex(&[*high, *low]).unwrap_or(0) as u8, rest),
            [b'\\', letter, rest @ ..] => (escaped_by(*letter).unwrap_or(*letter), rest),
            [byte, rest @ ..] => (*byte, rest),
            [] => return Cow::Owned(content),
        };
        content.push(byte);
        normal = rest;
    }
}

fn escaped_by(letter: u8) -> Option<u8> {
    SHORT_ESCAPES.iter().find(|(_, own)| *own == letter).map(|(byte, _)| *byte)
}

fn hex(digits: &[u8]) -> Option<u32> {
    digits.iter().try_fold(0, |sum, digit| Some(sum * 16 + char::from(*digit).to_digit(16)?))
}

/// The number of bytes before the first quote, backslash or control character.
#[inline(always)]
fn plain_bytes(text: &[u8], quote: u8) -> usize {
    const ONES: u64 = u64::from_le_bytes([1; 8]);
    // The lowest set bit is in the first byte that is below the limit, which is at most 128.
    let below = |word: u64, limit: u8| word.wrapping_sub(ONES * u64::from(limit)) & !word & (ONES << 7);
    let equal = |word: u64, byte: u8| below(word ^ (ONES * u64::from(byte)), 1);
    let (words, tail) = text.as_chunks();
    for (index, word) in words.iter().map(|bytes| u64::from_le_bytes(*bytes)).enumerate() {
        let special = below(word, b' ') | equal(word, b'"') | equal(word, b'\\') | equal(word, quote);
        if special != 0 {
            return 8 * index + special.trailing_zeros() as usize / 8;
        }
    }
    let is_plain = |byte: &&u8| **byte >= b' ' && ![b'"', b'\\', quote].contains(byte);
    8 * words.len() + tail.iter().take_while(is_plain).count()
}

/// Where a member is in the output.
struct Member {
    name: Range<usize>,
    end: usize,
}

struct Normalizer<'a> {
    input: &'a [u8],
    at: usize,
    /// The output is `out`, followed by the input from `copied` to `at`. Most input is normal
    /// already, and is so copied in long pieces.
    out: Vec<u8>,
    copied: usize,
    /// The members so far of all objects that are open.
    members: Vec<Member>,
}

impl<'a> Normalizer<'a> {
    fn new(input: &'a [u8], at: usize, capacity: usize) -> Normalizer<'a> {
        Normalizer { input, at, out: Vec::with_capacity(capacity), copied: at, members: Vec::new() }
    }

    fn output_bytes(&self) -> usize {
        self.out.len() + (self.at - self.copied)
    }

    /// Makes `out` the whole output so far.
    fn flush(&mut self) {
        self.replace(self.at, b"");
    }

    /// Outputs `normal` in place of the input from `start` to the current position.
    fn replace(&mut self, start: usize, normal: &[u8]) {
        self.out.extend_from_slice(&self.input[self.copied..start]);
        self.out.extend_from_slice(normal);
        self.copied = self.at;
    }

    fn finish(mut self) -> Bytes {
        self.flush();
        self.out.into()
    }

    fn error(&self, what: &'static str) -> JsonError {
        JsonError::Value(what, self.at)
    }

    fn peek(&self) -> Option<u8> {
        self.input.get(self.at).copied()
    }

    /// Skips the bytes that pass a test, and returns them.
    #[inline]
    fn take_while(&mut self, test: impl Fn(u8) -> bool) -> &'a [u8] {
        let rest = &self.input[self.at..];
        let count = rest.iter().position(|byte| !test(*byte)).unwrap_or(rest.len());
        self.at += count;
        &rest[..count]
    }

    /// Skips white space, and returns the byte after it.
    #[inline]
    fn next_token(&mut self) -> Option<u8> {
        match self.peek() {
            Some(..=b' ') => self.skip_white_space(),
            token => token,
        }
    }

    #[inline(never)]
    fn skip_white_space(&mut self) -> Option<u8> {
        let start = self.at;
        self.take_while(|byte| matches!(byte, b' ' | b'\t' | b'\n' | b'\r'));
        self.replace(start, b"");
        self.peek()
    }

    /// Copies this punctuation if it comes next.
    #[inline]
    fn copies(&mut self, byte: u8) -> bool {
        let is_next = self.next_token() == Some(byte);
        self.at += usize::from(is_next);
        is_next
    }

    /// `depth` is the number of arrays and objects around the value.
    fn value(&mut self, depth: usize) -> Result<(), JsonError> {
        match self.next_token() {
            Some(b'{' | b'[') if depth == MAX_JSON_DEPTH => return Err(JsonError::TooDeep),
            Some(b'{') => self.object(depth + 1)?,
            Some(b'[') => self.array(depth + 1)?,
            Some(b'"') => self.string()?,
            _ => self.bare_scalar()?,
        }
        if self.output_bytes() > MAX_VALUE_BYTES { Err(JsonError::TooLarge) } else { Ok(()) }
    }

    fn array(&mut self, depth: usize) -> Result<(), JsonError> {
        self.copies(b'[');
        if self.copies(b']') {
            return Ok(());
        }
        loop {
            self.value(depth)?;
            if !self.copies(b',') {
                return if self.copies(b']') { Ok(()) } else { Err(self.error("expected ',' or ']'")) };
            }
        }
    }

    fn object(&mut self, depth: usize) -> Result<(), JsonError> {
        self.copies(b'{');
        if self.copies(b'}') {
            return Ok(());
        }
        let first = self.members.len();
        loop {
            if self.next_token() != Some(b'"') {
                return Err(self.error("expected a name in double quotes"));
            }
            let start = self.output_bytes();
            self.string()?;
            let name = start..self.output_bytes();
            if !self.copies(b':') {
                return Err(self.error("expected ':'"));
            }
            self.value(depth)?;
            self.members.push(Member { name, end: self.output_bytes() });
            if !self.copies(b',') {
                break;
            }
        }
        self.flush();
        if self.has_repeated_name(first) {
            self.drop_repetitions(first);
        }
        self.members.truncate(first);
        if self.copies(b'}') { Ok(()) } else { Err(self.error("expected ',' or '}'")) }
    }

    /// Whether two of the members from this one on have the same name.
    fn has_repeated_name(&self, first: usize) -> bool {
        let members = &self.members[first..];
        let name = |member: &Member| &self.out[member.name.clone()];
        if members.len() <= FEW_MEMBERS {
            // A name is compared only if an earlier one has the same bit.
            let mut seen = 0_u64;
            return members.iter().map(name).enumerate().any(|(at, own)| {
                let bit = 1 << ((own.len() + 3 * usize::from(own[own.len() - 2])) % 64);
                let may_repeat = seen & bit != 0;
                seen |= bit;
                may_repeat && members[..at].iter().any(|it| name(it) == own)
            });
        }
        let mut names: Vec<&[u8]> = members.iter().map(name).collect();
        names.sort_unstable();
        names.windows(2).any(|pair| pair[0] == pair[1])
    }

    fn drop_repetitions(&mut self, first: usize) {
        let mut places = BTreeMap::new();
        let mut kept = Vec::new();
        for member in &self.members[first..] {
            let text = &self.out[member.name.start..member.end];
            match *places.entry(&self.out[member.name.clone()]).or_insert(kept.len()) {
                place if place < kept.len() => kept[place] = text,
                _ => kept.push(text),
            }
        }
        let joined = kept.join(&b',');
        self.out.truncate(self.members[first].name.start);
        self.out.extend(joined);
    }

    /// Reads a string in double quotes. Most have no escapes, and need no call.
    #[inline(always)]
    fn string(&mut self) -> Result<(), JsonError> {
        let content = &self.input[self.at + 1..];
        let bytes = plain_bytes(content, b'"');
        if content.get(bytes) != Some(&b'"') {
            return self.any_string(b'"');
        }
        self.at += bytes + 2;
        Ok(())
    }

    fn any_string(&mut self, quote: u8) -> Result<(), JsonError> {
        self.quote(quote);
        loop {
            self.at += plain_bytes(&self.input[self.at..], quote);
            let start = self.at;
            let character = match self.peek() {
                None => return Err(self.error("unterminated string")),
                Some(byte) if byte == quote => break,
                Some(b'\\') => self.escape(quote).ok_or_else(|| self.error("invalid escape"))?,
                Some(b'"') => '"',
                Some(_) => return Err(self.error("unescaped control character")),
            };
            self.at += 1;
            self.replace_by_character(start, character);
        }
        self.quote(quote);
        Ok(())
    }

    /// Passes a quote, which is always a double one in the output.
    #[inline]
    fn quote(&mut self, quote: u8) {
        self.at += 1;
        if quote != b'"' {
            self.replace(self.at - 1, b"\"");
        }
    }

    /// Decodes an escape, and stops at its last byte.
    fn escape(&mut self, quote: u8) -> Option<char> {
        let unit = |text: &[u8]| hex(text.strip_prefix(b"\\u")?.get(..4)?);
        let rest = &self.input[self.at..];
        let (code, bytes) = match *rest.get(1)? {
            b'u' => match unit(rest)? {
                high @ 0xD800..0xDC00 => {
                    let low = unit(&rest[6..]).filter(|low| (0xDC00..0xE000).contains(low))?;
                    (0x1_0000 + ((high - 0xD800) << 10) + (low - 0xDC00), 12)
                }
                code => (code, 6),
            },
            letter if letter == b'/' || letter == quote => (u32::from(letter), 2),
            letter => (u32::from(escaped_by(letter)?), 2),
        };
        let character = char::from_u32(code)?;
        self.at += bytes - 1;
        Some(character)
    }

    fn replace_by_character(&mut self, start: usize, character: char) {
        match SHORT_ESCAPES.iter().find(|(byte, _)| char::from(*byte) == character) {
            Some((_, letter)) => self.replace(start, &[b'\\', *letter]),
            None if character < ' ' => {
                self.replace(start, format!("\\u{:04x}", u32::from(character)).as_bytes())
            }
            None => self.replace(start, character.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }

    /// A number, `true`, `false` or `null`.
    fn bare_scalar(&mut self) -> Result<(), JsonError> {
        if matches!(self.peek(), Some(b'-' | b'0'..=b'9')) {
            return self.number();
        }
        let words = [&b"true"[..], b"false", b"null"];
        let word = words.into_iter().find(|word| self.input[self.at..].starts_with(word));
        let word = word.ok_or_else(|| self.error("expected a value"))?;
        self.at += word.len();
        Ok(())
    }

    /// Skips one of these bytes if it comes next.
    fn skips(&mut self, bytes: &[u8]) -> bool {
        let is_next = self.peek().is_some_and(|byte| bytes.contains(&byte));
        self.at += usize::from(is_next);
        is_next
    }

    fn digits(&mut self) -> Result<&'a [u8], JsonError> {
        let digits = self.take_while(|byte| byte.is_ascii_digit());
        if digits.is_empty() { Err(self.error("expected a digit")) } else { Ok(digits) }
    }

    fn number(&mut self) -> Result<(), JsonError> {
        let start = self.at;
        let is_negative = self.skips(b"-");
        let whole = self.digits()?;
        if let [b'0', _, ..] = whole {
            return Err(JsonError::Value("a number with a leading zero", start));
        }
        let fraction = if self.skips(b".") { Some(self.digits()?) } else { None };
        let has_exponent = self.skips(b"eE");
        if has_exponent {
            self.skips(b"+-");
            self.digits()?;
        }
        // Most numbers are normal already, and converting them would take most of the time.
        let is_normal = !has_exponent
            && match fraction {
                None => whole.len() <= SAFE_DIGITS && !(is_negative && whole == b"0"),
                Some(fraction) => {
                    whole.len() + fraction.len() <= EXACT_DIGITS
                        && (fraction == b"0" || !fraction.ends_with(b"0"))
                        && !fraction.starts_with(b"00000")
                }
            };
        if !is_normal {
            let number = Number::parse(&self.input[start..self.at]);
            let number = number.ok_or(JsonError::Value("a number out of range", start))?;
            self.replace(start, number.to_string().as_bytes());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn normal(text: &str) -> Result<String, JsonError> {
        normalize(text.as_bytes()).map(|text| String::from_utf8(text.into()).unwrap())
    }

    #[test]
    fn every_value_has_one_spelling() {
        for (text, expected) in [
            (" { \"b\" : [ 1 , 2.50, 1E2 ] ,\n\"a\":{ } } ", r#"{"b":[1,2.5,100.0],"a":{}}"#),
            (r#""\u00e9\/\u000A\u001F\ud83d\ude00\u0022\\""#, r#""é/\n\u001f😀\"\\""#),
            (r#"{"a":1,"b":{"a":2},"\u0061":[3],"c":4}"#, r#"{"a":[3],"b":{"a":2},"c":4}"#),
        ] {
            assert_eq!(normal(text).as_deref(), Ok(expected));
        }
        assert_eq!(unescape(r#"é\n\u001f\"\\"#.as_bytes()), "é\n\x1f\"\\".as_bytes());
    }

    #[test]
    fn a_name_is_repeated_in_a_large_object() {
        let members: String = (0..100).map(|number| format!("\"{number}\":0,")).collect();
        let expected = format!("{{{}}}", members.replace("\"7\":0", "\"7\":1").trim_end_matches(','));
        assert_eq!(normal(&format!("{{{members}\"7\":1}}")), Ok(expected));
    }

    #[test]
    fn invalid_text_is_rejected_with_its_position() {
        let cases = r#"|0 {|1 [1,]|3 {"a"}|4 {"a":1,}|7 {a:1}|1 'a'|0 01|0 1.|2 -|1 1e|2 +1|0 NaN|0 1e999|0 nul|0 [1]]|3 "a|2 "\x"|1 "\ud800"|1 "\udc00"|1 "\u12"|1 "\'"|1"#;
        for (text, at) in cases.split(' ').filter_map(|case| case.split_once('|')) {
            let Err(JsonError::Value(_, found)) = normal(text) else { panic!("{text} is accepted") };
            assert_eq!(found.to_string(), at, "{text}");
        }
        assert_eq!(normal("\"\t\""), Err(JsonError::Value("unescaped control character", 1)));
        assert_eq!(normalize(b"\"\xff\""), Err(JsonError::Value("invalid UTF-8", 1)));
    }

    #[test]
    fn the_limits_apply_to_the_normal_text() {
        let nested = |depth: usize| normal(&("[".repeat(depth) + &"]".repeat(depth))).map(drop);
        assert_eq!([nested(MAX_JSON_DEPTH), nested(MAX_JSON_DEPTH + 1)], [Ok(()), Err(JsonError::TooDeep)]);
        let expanding = format!("[{}0]", "1e15,".repeat(MAX_VALUE_BYTES / 18));
        assert_eq!(normal(&expanding), Err(JsonError::TooLarge));
    }

    proptest! {
        #[test]
        fn a_string_is_scanned_by_words_as_by_bytes(text in r#"[ !#a\x7fé]{0,20}["'\\\x00\x1f]?[ -~]{0,9}"#) {
            let expected = text.bytes().take_while(|byte| *byte >= b' ' && !br#""'\"#.contains(byte)).count();
            prop_assert_eq!(plain_bytes(text.as_bytes(), b'\''), expected);
        }

        #[test]
        fn the_shortcut_for_numbers_agrees_with_their_conversion(
            text in r"-?(0|[1-9][0-9]{0,19})(\.0{0,7}[0-9]{1,15})?",
        ) {
            prop_assert_eq!(normal(&text), Ok(Number::parse(text.as_bytes()).unwrap().to_string()));
        }
    }
}
