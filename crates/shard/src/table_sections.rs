//! Encodes the tables of a shard, for a snapshot or for a digest.
//!
//! The tables end with the last section that is needed, so that they equal those of the releases
//! that lack the later ones. They can hold a large value, such as that of a prepared batch. A
//! digest does not copy it, because that would stall the worker.

use bytes::Bytes;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::convert::Infallible;
use xxhash_rust::xxh3::Xxh3;

/// A string of this length goes straight into a digest.
const UNCOPIED_BYTES: usize = 64 * 1024;

/// Lists the sections in their order, each with the type that is encoded and the one that is
/// decoded. It defines `Written`, in which each says whether it is needed, and `Read`, in which
/// the omitted ones are `None`.
macro_rules! sections {
    ($($(#[$doc:meta])+ $name:ident: $written:ty => $read:ty,)*) => {
        struct Written<'a> {
            $($(#[$doc])+ $name: ($written, bool),)*
        }

        impl Written<'_> {
            fn encode(&self, mut sections: Sections<'_>) -> Bytes {
                $(sections.push(&self.$name.0, self.$name.1);)*
                sections.finish()
            }
        }

        struct Read {
            $($(#[$doc])+ $name: Option<$read>,)*
        }

        impl Read {
            /// `None` if a section is malformed.
            fn decode(mut bytes: &[u8]) -> Option<Read> {
                Some(Read { $($name: $crate::table_sections::take(&mut bytes).ok()?,)* })
            }
        }
    };
}
pub(crate) use sections;

/// Decodes the next section, unless the tables end before it.
pub(crate) fn take<T: DeserializeOwned>(bytes: &mut &[u8]) -> Result<Option<T>, ()> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let (section, rest) = postcard::take_from_bytes(bytes).map_err(drop)?;
    *bytes = rest;
    Ok(Some(section))
}

/// The sections so far.
#[derive(Default)]
pub(crate) struct Sections<'a> {
    bytes: Vec<u8>,
    needed: usize,
    /// If present, it has everything before `bytes`.
    digest: Option<&'a mut Xxh3>,
}

impl<'a> Sections<'a> {
    /// Sections whose beginning may be added to this digest instead of being kept.
    pub(crate) fn for_digest(digest: &'a mut Xxh3) -> Sections<'a> {
        Sections { digest: Some(digest), ..Sections::default() }
    }

    pub(crate) fn push(&mut self, section: &impl Serialize, is_needed: bool) {
        let digest = if is_needed { self.digest.as_deref_mut() } else { None };
        postcard::serialize_with_flavor(section, Output { bytes: &mut self.bytes, digest })
            .expect("encoding to memory cannot fail");
        if is_needed {
            self.needed = self.bytes.len();
        }
    }

    /// The encoding, apart from what the digest already has.
    pub(crate) fn finish(self) -> Bytes {
        Bytes::from(self.bytes).slice(..self.needed)
    }
}

struct Output<'a> {
    bytes: &'a mut Vec<u8>,
    digest: Option<&'a mut Xxh3>,
}

impl Flavor for Output<'_> {
    type Output = ();
    type PushError = Infallible;
    type FinalizeError = Infallible;

    #[inline]
    fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
        self.bytes.push(byte);
        Ok(())
    }

    #[inline]
    fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
        match &mut self.digest {
            Some(digest) if bytes.len() >= UNCOPIED_BYTES => {
                digest.update(self.bytes);
                digest.update(bytes);
                self.bytes.clear();
            }
            _ => self.bytes.extend_from_slice(bytes),
        }
        Ok(())
    }

    fn finalize(self) -> Result<(), Infallible> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_that_of_the_encoding_without_a_copy_of_long_strings() {
        let long = Bytes::from(vec![7; UNCOPIED_BYTES]);
        let encode = |mut sections: Sections<'_>| {
            sections.push(&1u8, true);
            sections.push(&2u8, false);
            sections.push(&(&long, 3u8), true);
            sections.push(&long, false);
            sections.finish()
        };
        let mut digest = Xxh3::new();
        let rest = encode(Sections::for_digest(&mut digest));
        assert_eq!(rest, [3].as_slice());
        digest.update(&rest);
        assert_eq!(digest.digest128(), xxhash_rust::xxh3::xxh3_128(&encode(Sections::default())));
    }
}
