//! A view of a name, a value or an element, however its collection stores it.
//!
//! A packed collection stores an integer as a number, so there may be no bytes to borrow. The view
//! then holds the digits itself.

use super::blob::Blob;
use bytes::Bytes;
use std::cmp::Ordering;
use std::fmt;

/// The length of `i64::MIN` as text.
const MAX_DIGITS: usize = 20;

/// Bytes in a collection.
#[derive(Clone, Copy)]
pub struct Piece<'a>(Form<'a>);

#[derive(Clone, Copy)]
enum Form<'a> {
    Slice(&'a [u8]),
    Blob(&'a Blob),
    Digits { start: u8, digits: [u8; MAX_DIGITS] },
}

impl Piece<'_> {
    /// No bytes.
    pub(super) const EMPTY: Piece<'static> = Piece(Form::Slice(&[]));

    /// The decimal text of a number.
    #[inline]
    pub fn of_integer(number: i64) -> Piece<'static> {
        let mut digits = [b'-'; MAX_DIGITS];
        let mut start = MAX_DIGITS;
        let mut rest = number.unsigned_abs();
        loop {
            start -= 1;
            digits[start] = b'0' + (rest % 10) as u8;
            rest /= 10;
            if rest == 0 {
                return Piece(Form::Digits { start: start as u8 - u8::from(number < 0), digits });
            }
        }
    }

    /// The content.
    #[inline]
    pub fn as_slice(&self) -> &[u8] {
        match &self.0 {
            Form::Slice(bytes) => bytes,
            Form::Blob(blob) => blob.as_slice(),
            Form::Digits { start, digits } => &digits[usize::from(*start)..],
        }
    }

    /// The content for a reply. Long content is shared with the state if possible.
    #[inline]
    pub fn to_bytes(self) -> Bytes {
        if let Form::Blob(blob) = self.0 { blob.to_bytes() } else { Bytes::copy_from_slice(self.as_slice()) }
    }

    /// The content, independent of its collection. Long content is shared if possible.
    pub fn to_blob(self) -> Blob {
        if let Form::Blob(blob) = self.0 { blob.clone() } else { Blob::from(self.as_slice()) }
    }
}

impl<'a> From<&'a [u8]> for Piece<'a> {
    fn from(bytes: &'a [u8]) -> Piece<'a> {
        Piece(Form::Slice(bytes))
    }
}

impl<'a> From<&'a Bytes> for Piece<'a> {
    fn from(bytes: &'a Bytes) -> Piece<'a> {
        Piece(Form::Slice(bytes))
    }
}

impl<'a> From<&'a Blob> for Piece<'a> {
    fn from(blob: &'a Blob) -> Piece<'a> {
        Piece(Form::Blob(blob))
    }
}

impl PartialEq for Piece<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.as_slice() == other.as_slice()
    }
}

impl Eq for Piece<'_> {}

impl PartialOrd for Piece<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Piece<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_slice().cmp(other.as_slice())
    }
}

impl fmt::Debug for Piece<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.as_slice().escape_ascii())
    }
}
