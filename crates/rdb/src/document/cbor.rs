//! Converts a document from CBOR (RFC 8949) to JSON text, without building a tree.
//!
//! Redis writes maps with text keys, arrays, integers, floats, text, booleans, null, and the tagged
//! byte strings of `typed_array`. In place of a text there may be one of the `shared_strings`. All
//! lengths are definite. Anything else is rejected.
//!
//! Invariants: the recursion is bounded by `MAX_JSON_DEPTH`, and the output by `text`. Every loop
//! iteration reads at least one byte, so a false count ends with the input.

use super::Unreadable;
use super::shared_strings::{DEFINITION, REFERENCE, SharedStrings};
use super::text::BoundedText;
use super::typed_array::Element;
use half::f16;
use minicbor::Decoder;
use minicbor::data::Type;
use proto::limits::MAX_JSON_DEPTH;
use proto::values::json::Number;

/// The normal text of one CBOR value without references to shared strings.
///
/// # Errors
/// If the input is malformed, has a form that documents lack, or exceeds a limit.
pub fn json_of_cbor(cbor: &[u8]) -> Result<Vec<u8>, Unreadable> {
    convert(cbor, &SharedStrings::default())
}

/// The normal text of one CBOR value that may refer to shared strings. `strings` already has the
/// definitions of this value.
pub(super) fn convert(cbor: &[u8], strings: &SharedStrings) -> Result<Vec<u8>, Unreadable> {
    let mut converter = Converter { input: Decoder::new(cbor), strings, text: BoundedText::default() };
    converter.value(0)?;
    if converter.input.position() < cbor.len() {
        return Err(converter.unexpected("data after the value"));
    }
    Ok(converter.text.into_bytes())
}

impl From<minicbor::decode::Error> for Unreadable {
    fn from(error: minicbor::decode::Error) -> Unreadable {
        Unreadable::Content(format!("invalid CBOR: {error}"))
    }
}

struct Converter<'a> {
    input: Decoder<'a>,
    strings: &'a SharedStrings,
    text: BoundedText,
}

impl Converter<'_> {
    fn unexpected(&self, what: &str) -> Unreadable {
        Unreadable::Content(format!("unexpected CBOR at byte {}: {what}", self.input.position()))
    }

    /// `depth` is the number of arrays and objects around the value.
    fn value(&mut self, depth: usize) -> Result<(), Unreadable> {
        match self.input.datatype()? {
            Type::String => self.string(),
            Type::Tag if matches!(self.input.probe().tag()?.as_u64(), DEFINITION | REFERENCE) => {
                self.string()
            }
            Type::Array | Type::Map | Type::Tag if depth == MAX_JSON_DEPTH => Err(Unreadable::TooDeep),
            Type::Array => self.array(depth + 1),
            Type::Map => self.object(depth + 1),
            Type::Tag => self.typed_array(),
            Type::Null => {
                self.input.null()?;
                self.text.push("null")
            }
            Type::Bool => self.text.push(self.input.bool()?),
            Type::U8 | Type::U16 | Type::U32 | Type::U64 => self.text.push(self.input.u64()?),
            Type::I8 | Type::I16 | Type::I32 | Type::I64 => self.text.push(self.input.i64()?),
            // Outside typed arrays, a short float only saves space. It stands for the same double.
            Type::F16 => self.half_float(),
            Type::F32 | Type::F64 => self.text.push_number(Number::Float(self.input.f64()?)),
            other => Err(self.unexpected(&other.to_string())),
        }
    }

    fn string(&mut self) -> Result<(), Unreadable> {
        let is_tagged = self.input.datatype()? == Type::Tag;
        let tag = if is_tagged { Some(self.input.tag()?.as_u64()) } else { None };
        let string = match tag {
            None | Some(DEFINITION) => self.input.str()?,
            Some(REFERENCE) => {
                let number = self.input.u64()?;
                self.strings.get(number).ok_or_else(|| self.unexpected("an undefined string"))?
            }
            Some(tag) => return Err(self.unexpected(&format!("tag {tag}"))),
        };
        self.text.push_string(string)
    }

    /// The decoder's own conversion depends on the CPU's features, and `to_f64_const` does not.
    fn half_float(&mut self) -> Result<(), Unreadable> {
        let at = self.input.position();
        let Some(&[_, high, low]) = self.input.input().get(at..at + 3) else {
            return Err(minicbor::decode::Error::end_of_input().into());
        };
        self.input.set_position(at + 3);
        self.text.push_number(Number::Float(f16::from_be_bytes([high, low]).to_f64_const()))
    }

    fn array(&mut self, depth: usize) -> Result<(), Unreadable> {
        let count = self.input.array()?.unwrap_or_default();
        self.sequence(['[', ']'], 0..count, |converter, _| converter.value(depth))
    }

    fn object(&mut self, depth: usize) -> Result<(), Unreadable> {
        let count = self.input.map()?.unwrap_or_default();
        self.sequence(['{', '}'], 0..count, |converter, _| {
            converter.string()?;
            converter.text.push(':')?;
            converter.value(depth)
        })
    }

    fn typed_array(&mut self) -> Result<(), Unreadable> {
        let tag = self.input.tag()?.as_u64();
        let element = Element::of_tag(tag).ok_or_else(|| self.unexpected(&format!("tag {tag}")))?;
        let elements = self.input.bytes()?.chunks_exact(element.bytes());
        if !elements.remainder().is_empty() {
            return Err(self.unexpected("a typed array that ends within a number"));
        }
        // Each takes at least a digit and a comma.
        if elements.len() > self.text.room_bytes() / 2 {
            return Err(Unreadable::TooLarge);
        }
        self.sequence(['[', ']'], elements, |converter, bytes| {
            converter.text.push_number(element.number(bytes))
        })
    }

    /// Writes items between brackets, with commas between them.
    fn sequence<T>(
        &mut self,
        [open, close]: [char; 2],
        items: impl Iterator<Item = T>,
        mut write_item: impl FnMut(&mut Self, T) -> Result<(), Unreadable>,
    ) -> Result<(), Unreadable> {
        self.text.push(open)?;
        for (index, item) in items.enumerate() {
            if index > 0 {
                self.text.push(',')?;
            }
            write_item(self, item)?;
        }
        self.text.push(close)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::limits::MAX_VALUE_BYTES;

    fn bytes(hex: &str) -> Vec<u8> {
        let digits = hex.replace(' ', "");
        (0..digits.len()).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16).unwrap()).collect()
    }

    #[track_caller]
    fn assert_texts(cases: &[(&str, &str)]) {
        for (hex, expected) in cases {
            let text = json_of_cbor(&bytes(hex)).expect(hex);
            assert_eq!(String::from_utf8_lossy(&text), *expected, "{hex}");
        }
    }

    /// A string or a byte string, after the head of its type.
    fn with_length(head: &str, content: &[u8]) -> Vec<u8> {
        [&bytes(head), &(content.len() as u32).to_be_bytes()[..], content].concat()
    }

    #[test]
    fn every_plain_form_is_converted() {
        assert_texts(&[
            ("83 f6 f5 f4", "[null,true,false]"),
            ("85 00 1818 190100 1a00010000 1bffffffffffffffff", "[0,24,256,65536,18446744073709551615]"),
            ("84 20 38ff 3affffffff 3b7fffffffffffffff", "[-1,-256,-4294967296,-9223372036854775808]"),
            ("84 f93c00 f98000 f934cd f90001", "[1.0,-0.0,0.300048828125,5.960464477539063e-8]"),
            ("82 fa3dcccccd fb3fb999999999999a", "[0.10000000149011612,0.1]"),
            ("83 f97c00 f97e00 fbfff0000000000000", "[null,null,null]"),
            ("82 60 6a 22 5c 08 09 0a 0c 0d 1f c3a9", r#"["","\"\\\b\t\n\f\r\u001fé"]"#),
            ("a3 6162 80 6161 a0 6122 a1 60 01", r#"{"b":[],"a":{},"\"":{"":1}}"#),
        ]);
    }

    #[test]
    fn every_typed_array_is_converted() {
        assert_texts(&[
            ("d840 40", "[]"),
            ("d840 42 01 ff", "[1,255]"),
            ("d845 44 0100 ffff", "[1,65535]"),
            ("d846 48 01000000 ffffffff", "[1,4294967295]"),
            ("d847 50 0100000000000000 ffffffffffffffff", "[1,18446744073709551615]"),
            ("d848 42 7f 80", "[127,-128]"),
            ("d84d 44 0001 feff", "[256,-2]"),
            ("d84e 48 00000100 00000080", "[65536,-2147483648]"),
            ("d84f 50 ffffffffffffffff 0000000000000080", "[-1,-9223372036854775808]"),
            ("d854 48 cd34 003c 48c2 007c", "[0.300048828125,1.0,-3.140625,null]"),
            ("d855 4c cdcccc3d 000080bf 0000c07f", "[0.10000000149011612,-1.0,null]"),
            // Redis prints these as 250.3, 1048576.2 and 2147483600.0.
            ("d854 42 d25b", "[250.25]"),
            ("d855 48 02008049 0000004f", "[1048576.25,2147483648.0]"),
            ("d856 48 9a9999999999b93f", "[0.1]"),
            ("da00010000 44 cd3d 4940", "[0.10009765625,3.140625]"),
        ]);
    }

    /// Replicas store this text after `RESTORE`, so no release or CPU may change it.
    #[test]
    fn the_text_of_every_float_of_16_bits_is_fixed() {
        let mut sums = [0; 3];
        for bits in 0..=u16::MAX {
            let swapped = bits.swap_bytes();
            let forms = [
                format!("f9 {bits:04x}"),
                format!("d854 42 {swapped:04x}"),
                format!("da00010000 42 {swapped:04x}"),
            ];
            for (sum, hex) in sums.iter_mut().zip(forms) {
                *sum = crate::input::crc(*sum, &json_of_cbor(&bytes(&hex)).expect(&hex));
            }
        }
        assert_eq!(sums, [0x956e_d4fe_a773_bb00, 0x23f2_8e44_277e_4ad3, 0x84d2_8cc6_8a88_87cc]);
    }

    #[test]
    fn the_edges_of_binary16_have_their_values() {
        let element = Element::of_tag(84).unwrap();
        let values = [0x0001_u16, 0x0400, 0x3c01, 0x7bff, 0xfc00]
            .map(|bits| element.number(&bits.to_le_bytes()).to_f64());
        assert_eq!(
            values,
            [1.0 / 16_777_216.0, 1.0 / 16_384.0, 1025.0 / 1024.0, 65_504.0, f64::NEG_INFINITY]
        );
    }

    #[test]
    fn other_forms_and_false_lengths_are_rejected() {
        let foreign = ["40", "f7", "f0", "ff", "9f ff", "bf ff", "7f ff", "a1 01 01", "3b8000000000000000"];
        let tagged = ["c1 00", "d841 42 0001", "d840 80", "d840 5f ff", "d845 43 010203"];
        let malformed = ["", "01 01", "61 ff", "f9 3c", "82 01", "a1 6161", "1c"];
        let announced =
            ["9b7fffffffffffffff 01", "bb7fffffffffffffff", "7b7fffffffffffffff", "d840 5b7fffffffffffffff"];
        for hex in [&foreign[..], &tagged, &malformed, &announced].concat() {
            std::assert_matches!(json_of_cbor(&bytes(hex)), Err(Unreadable::Content(_)), "{hex}");
        }
    }

    #[test]
    fn every_container_counts_towards_the_depth() {
        for innermost in ["80", "a0", "d840 40"] {
            for outer in ["81", "a1 60"] {
                let nested = |depth: usize| json_of_cbor(&bytes(&(outer.repeat(depth - 1) + innermost)));
                assert!(proto::values::json::normalize(&nested(MAX_JSON_DEPTH).unwrap()).is_ok());
                assert_eq!(nested(MAX_JSON_DEPTH + 1), Err(Unreadable::TooDeep));
            }
        }
    }

    #[test]
    fn the_size_is_that_of_the_text() {
        let length = |cbor: Vec<u8>| json_of_cbor(&cbor).map(|text| text.len());
        let string = |byte: u8, count: usize| length(with_length("7a", &vec![byte; count]));
        assert_eq!(string(b'x', MAX_VALUE_BYTES - 2), Ok(MAX_VALUE_BYTES));
        assert_eq!(string(b'x', MAX_VALUE_BYTES - 1), Err(Unreadable::TooLarge));
        assert_eq!(string(1, MAX_VALUE_BYTES / 6 + 1), Err(Unreadable::TooLarge));
        // Each of these integers takes 21 bytes with its comma.
        let integers = vec![0x80; 8 * (MAX_VALUE_BYTES / 21 + 1)];
        assert_eq!(length(with_length("d84f 5a", &integers)), Err(Unreadable::TooLarge));
    }

    #[test]
    fn a_typed_array_that_cannot_fit_is_not_converted() {
        let cbor = with_length("d840 5a", &vec![0; MAX_VALUE_BYTES / 2 + 1]);
        let strings = &SharedStrings::default();
        let mut converter = Converter { input: Decoder::new(&cbor), strings, text: BoundedText::default() };
        assert_eq!(converter.value(0), Err(Unreadable::TooLarge));
        assert_eq!(converter.text.room_bytes(), MAX_VALUE_BYTES);
    }
}
