//! The strings that documents share in encoding 5.
//!
//! The first use of such a string has a CBOR tag that defines it, and later ones are a tag with the
//! number of the definition. The first byte of a document's record gives the scope:
//!
//! | byte | definitions | before the CBOR |
//! |---|---|---|
//! | 0 | none | |
//! | 1 | continue those of the file's earlier documents | the count of all earlier definitions |
//! | 2 | replace those, and are numbered from 0 again | the same |
//! | 3 | belong to this document alone | |
//!
//! Invariant: a reference never resolves to a wrong string. Definitions are collected before the
//! document is converted, so they survive one that is too large. If some were missed, the count
//! shows it, and documents are unreadable until the definitions are replaced.

use super::Unreadable;
use super::cbor::convert;
use minicbor::Decoder;
use minicbor::data::Type;

/// The CBOR tag of a string that gets the next number.
pub(super) const DEFINITION: u64 = 6;
/// The CBOR tag of such a number.
pub(super) const REFERENCE: u64 = 7;

/// The memory for the shared strings of one file.
const MAX_SHARED_BYTES: usize = 1024 * 1024 * 1024;

/// The strings that the documents of a file have defined so far.
#[derive(Debug, Default)]
pub struct SharedStrings {
    /// All strings, without separators.
    text: String,
    /// Where each ends in `text`.
    ends: Vec<usize>,
    /// The definitions that were replaced. Records count them too, in 32 bits.
    replaced: u32,
}

/// A record of encoding 5 whose definitions are known.
pub(super) enum Record<'a> {
    /// Its CBOR, which has no shared strings or those of the file.
    OfFile(&'a [u8]),
    /// Its CBOR, and the strings that only it uses.
    Alone(&'a [u8], SharedStrings),
}

impl SharedStrings {
    /// The string with this number.
    pub(super) fn get(&self, number: u64) -> Option<&str> {
        let number = usize::try_from(number).ok()?;
        let end = *self.ends.get(number)?;
        Some(&self.text[number.checked_sub(1).map_or(0, |previous| self.ends[previous])..end])
    }

    /// The normal text of a record.
    pub(super) fn json_of(&mut self, record: &[u8]) -> Result<Vec<u8>, Unreadable> {
        match self.open(record)? {
            Record::OfFile(cbor) => convert(cbor, self),
            Record::Alone(cbor, own) => convert(cbor, &own),
        }
    }

    /// Reads the head of a record, and collects its definitions.
    pub(super) fn open<'a>(&mut self, record: &'a [u8]) -> Result<Record<'a>, Unreadable> {
        match record {
            [0 | 3, cbor @ ..] => {
                let mut own = SharedStrings::default();
                own.collect(cbor)?;
                Ok(Record::Alone(cbor, own))
            }
            [scope @ (1 | 2), rest @ ..] if let Some((count, cbor)) = rest.split_first_chunk() => {
                let count = u32::from_le_bytes(*count);
                if *scope == 2 {
                    *self = SharedStrings { replaced: count, ..SharedStrings::default() };
                }
                if count != self.replaced.wrapping_add(self.ends.len() as u32) {
                    let why = "it shares strings with an earlier document that was not read";
                    return Err(Unreadable::Content(why.to_owned()));
                }
                self.collect(cbor)?;
                Ok(Record::OfFile(cbor))
            }
            _ => Err(Unreadable::Content("its record has an unknown form".to_owned())),
        }
    }

    /// Goes through the items in their order, without regard to their nesting.
    fn collect(&mut self, cbor: &[u8]) -> Result<(), Unreadable> {
        let mut input = Decoder::new(cbor);
        while input.position() < cbor.len() {
            match input.datatype()? {
                Type::Array => drop(input.array()?),
                Type::Map => drop(input.map()?),
                Type::Tag => {
                    if input.tag()?.as_u64() == DEFINITION {
                        self.define(input.str()?)?;
                    }
                }
                _ => input.skip()?,
            }
        }
        Ok(())
    }

    fn define(&mut self, string: &str) -> Result<(), Unreadable> {
        if self.text.len() + string.len() + size_of_val(&self.ends[..]) > MAX_SHARED_BYTES {
            let why = format!("the strings that documents share take more than {MAX_SHARED_BYTES} bytes");
            return Err(Unreadable::Content(why));
        }
        self.text.push_str(string);
        self.ends.push(self.text.len());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(strings: &mut SharedStrings, record: &[u8]) -> Result<String, Unreadable> {
        strings.json_of(record).map(|text| String::from_utf8(text).unwrap())
    }

    #[test]
    fn a_reference_resolves_within_its_scope() {
        let strings = &mut SharedStrings::default();
        assert_eq!(text(strings, b"\0\x81\x01").unwrap(), "[1]");
        assert_eq!(text(strings, b"\x01\0\0\0\0\xa1\xc6\x61a\xc6\x61b").unwrap(), r#"{"a":"b"}"#);
        assert_eq!(text(strings, b"\x03\x82\xc6\x61c\xc7\0").unwrap(), r#"["c","c"]"#);
        assert_eq!(text(strings, b"\x01\x02\0\0\0\xa1\xc7\x01\xc7\0").unwrap(), r#"{"b":"a"}"#);
        assert_eq!(text(strings, b"\x02\x02\0\0\0\x82\xc6\x61d\xc7\0").unwrap(), r#"["d","d"]"#);
        assert_eq!(text(strings, b"\x01\x03\0\0\0\xc7\0").unwrap(), r#""d""#);
        for unknown in
            [&b"\x01\x03\0\0\0\xc7\x01"[..], b"\x03\xc7\0", b"\x04\x01", b"\x01\0", b"", b"\x03\xc6\x01"]
        {
            std::assert_matches!(text(strings, unknown), Err(Unreadable::Content(_)), "{unknown:?}");
        }
    }

    #[test]
    fn the_definitions_of_an_unreadable_document_count() {
        let strings = &mut SharedStrings::default();
        let deep = [&b"\x01\0\0\0\0"[..], &[0x81; 200], b"\x82\xf9\x3c\0\xc6\x61a"].concat();
        assert_eq!(text(strings, &deep), Err(Unreadable::TooDeep));
        assert_eq!(text(strings, b"\x01\x01\0\0\0\xc7\0").unwrap(), r#""a""#);
    }

    #[test]
    fn after_missed_definitions_nothing_resolves_until_all_are_replaced() {
        let strings = &mut SharedStrings::default();
        assert!(text(strings, b"\x01\0\0\0\0\xc6\x61a").is_ok());
        assert!(text(strings, b"\x01\x02\0\0\0\xc7\0").is_err());
        assert_eq!(text(strings, b"\x02\x02\0\0\0\x82\xc6\x61b\xc7\0").unwrap(), r#"["b","b"]"#);
    }
}
