//! The encoding of peer messages and log entries: `postcard`, with hand-written code for the types
//! that every request passes through.
//!
//! The derived `serde` implementations define the format. This code produces the same bytes in a
//! fraction of the instructions, and lets large fields share the memory that they were read from.
//! Whatever it does not know, it leaves to `serde`. `tests/wire.rs` compares the two.

mod entries;
mod messages;
mod request_ids;
mod shared_headers;
mod shared_operation;
mod values;

pub use entries::put_tentative;
pub use shared_operation::SharedOperation;

pub(crate) use entries::{is_set, likely_keys, put_write_header, skip_write_header};
pub(crate) use messages::put_consensus;
pub(crate) use shared_headers::SharedHeaders;

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::convert::Infallible;

/// A type with a hand-written encoding.
pub trait Wire: Sized {
    /// Appends the encoded value.
    fn put(&self, out: &mut Vec<u8>);
    /// Decodes the next value. `None` if the input is invalid.
    fn take(input: &mut Reader<'_>) -> Option<Self>;
}

/// The unread part of a buffer.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a> {
    rest: &'a [u8],
    /// The buffer, if values may share its memory.
    source: Option<&'a Bytes>,
}

impl<'a> Reader<'a> {
    /// Reads values that have their own memory.
    pub fn copying(bytes: &'a [u8]) -> Reader<'a> {
        Reader { rest: bytes, source: None }
    }

    /// Reads `part` of a buffer. Log entries and the arguments of a plain SET or MSET are slices
    /// of the buffer, so code that keeps them for long must copy them.
    pub fn sharing(source: &'a Bytes, part: &'a [u8]) -> Reader<'a> {
        Reader { rest: part, source: Some(source) }
    }

    /// Whether everything is read.
    pub fn is_empty(&self) -> bool {
        self.rest.is_empty()
    }

    /// Decodes the next value.
    #[inline(always)]
    pub fn take<T: Wire>(&mut self) -> Option<T> {
        T::take(self)
    }

    /// Skips this byte if it is next.
    #[inline(always)]
    fn skip(&mut self, expected: u8) -> bool {
        match self.rest {
            [first, rest @ ..] if *first == expected => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Skips these bytes if they are next.
    #[inline(always)]
    fn skip_all<const N: usize>(&mut self, expected: [u8; N]) -> bool {
        match self.rest.split_first_chunk() {
            Some((first, rest)) if *first == expected => {
                self.rest = rest;
                true
            }
            _ => false,
        }
    }

    /// Reads a byte string with its length.
    #[inline(always)]
    fn slice(&mut self) -> Option<&'a [u8]> {
        let len = usize::try_from(self.take::<u64>()?).ok()?;
        self.rest.split_off(..len)
    }

    #[inline(always)]
    fn share(&self, slice: &[u8]) -> Bytes {
        match self.source {
            Some(source) => source.slice_ref(slice),
            None => Bytes::copy_from_slice(slice),
        }
    }

    /// Decodes the next value with `serde`.
    #[inline(never)]
    fn derived<T: DeserializeOwned>(&mut self) -> Option<T> {
        let (value, rest) = postcard::take_from_bytes(self.rest).ok()?;
        self.rest = rest;
        Some(value)
    }
}

/// Appends a byte string with its length.
#[inline(always)]
fn put_slice(bytes: &[u8], out: &mut Vec<u8>) {
    (bytes.len() as u64).put(out);
    out.extend_from_slice(bytes);
}

/// Appends the value as `serde` encodes it.
#[inline(never)]
pub fn put_derived(value: &impl Serialize, out: &mut Vec<u8>) {
    postcard::serialize_with_flavor(value, Appending(out)).expect("encoding to memory cannot fail");
}

/// Most numbers take one byte, which the library would copy as a slice of unknown length.
struct Appending<'a>(&'a mut Vec<u8>);

impl Flavor for Appending<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline(always)]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.0.push(byte);
        Ok(())
    }

    #[inline(always)]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match bytes {
            [] => {}
            [byte] => self.0.push(*byte),
            _ => self.0.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

/// Implements `Wire` for a struct whose fields all have it. They are listed in declaration order.
macro_rules! wire_struct {
    ($name:ty { $($field:tt),* $(; skipped $skipped:tt)? }) => {
        impl Wire for $name {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)*
            }

            #[inline]
            fn take(input: &mut Reader<'_>) -> Option<Self> {
                Some(Self { $($field: input.take()?,)* $($skipped: Default::default())? })
            }
        }
    };
}
use wire_struct;
