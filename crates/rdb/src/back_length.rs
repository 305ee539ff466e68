//! The back-length that ends each element of a listpack: the element's size, in seven bits per
//! byte, most significant first. All bytes but the first have their high bit set.
//!
//! Servers disagree about the three sizes that exactly fill two, three or four bytes. A server
//! derives the back-length's width from the size, and aborts when it meets the other form. No
//! output suits both: such a text has only one encoding, a stream is always stored in listpacks,
//! and the last byte of the long form is the end marker to a server that expects the short one.

/// The sizes whose back-length has two forms.
const AMBIGUOUS_SIZES: [usize; 3] = [(1 << 14) - 1, (1 << 21) - 1, (1 << 28) - 1];
/// The bytes before a text of 4,096 bytes or more.
const LONG_TEXT_HEADER_BYTES: usize = 5;

/// The form of a back-length.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackLength {
    /// An ambiguous size begins with a zero byte, as in most releases.
    Long,
    /// Every size takes as few bytes as possible, as in the releases that `file` lists.
    Short,
}

impl BackLength {
    /// Whether the forms differ for a text of this length.
    pub fn is_ambiguous(text_bytes: usize) -> bool {
        AMBIGUOUS_SIZES.contains(&(LONG_TEXT_HEADER_BYTES + text_bytes))
    }

    /// The bytes that follow an element of this size, which is never zero.
    pub(crate) fn encode(self, size: usize) -> impl Iterator<Item = u8> {
        let is_padded = self == BackLength::Long && AMBIGUOUS_SIZES.contains(&size);
        let highest = size.ilog2() / 7 + u32::from(is_padded);
        (0..=highest).rev().map(move |group| {
            let flag = if group < highest { 0x80 } else { 0 };
            ((size >> (7 * group)) & 0x7f) as u8 | flag
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::packed::{Encoding, Packed};
    use bytes::Bytes;

    #[test]
    fn the_forms_differ_only_where_a_size_fills_several_bytes() {
        let sizes: [(usize, &[u8], &[u8]); 9] = [
            (1, b"\x01", b"\x01"),
            (127, b"\x7f", b"\x7f"),
            (128, b"\x01\x80", b"\x01\x80"),
            (16_382, b"\x7f\xfe", b"\x7f\xfe"),
            (16_383, b"\x7f\xff", b"\x00\xff\xff"),
            (16_384, b"\x01\x80\x80", b"\x01\x80\x80"),
            (2_097_151, b"\x7f\xff\xff", b"\x00\xff\xff\xff"),
            (268_435_455, b"\x7f\xff\xff\xff", b"\x00\xff\xff\xff\xff"),
            (268_435_456, b"\x01\x80\x80\x80\x80", b"\x01\x80\x80\x80\x80"),
        ];
        for (size, short, long) in sizes {
            assert_eq!(BackLength::Short.encode(size).collect::<Vec<_>>(), short);
            assert_eq!(BackLength::Long.encode(size).collect::<Vec<_>>(), long);
            assert_eq!(BackLength::is_ambiguous(size.saturating_sub(5)), short != long);
        }
    }

    /// The element after a text of this length that ends with these bytes.
    fn neighbour(text_bytes: u32, back_length: &[u8]) -> Result<Option<Bytes>, ()> {
        let text = vec![b'x'; text_bytes as usize];
        let parts: [&[u8]; 6] =
            [&[0; 6], b"\xf0", &text_bytes.to_le_bytes(), &text, back_length, b"\x85order\x06\xff"];
        let bytes = parts.concat();
        let mut packed = Packed::new(Encoding::Listpack, &bytes).expect("it has a header");
        packed.next()?;
        packed.next()
    }

    #[test]
    fn both_forms_are_read_and_any_other_back_length_is_rejected() {
        let order = Ok(Some(Bytes::from("order")));
        assert_eq!(neighbour(16_378, b"\x7f\xff"), order);
        assert_eq!(neighbour(16_378, b"\x00\xff\xff"), order);
        assert_eq!(neighbour(2_097_146, b"\x7f\xff\xff"), order);
        assert_eq!(neighbour(2_097_146, b"\x00\xff\xff\xff"), order);
        assert_eq!(neighbour(16_378, b"\x00\xff\xfe"), Err(()));
        assert_eq!(neighbour(16_377, b"\x7f\xff"), Err(()));
        assert_eq!(neighbour(16_377, b"\x00\xff\xfe"), Err(()));
    }
}
