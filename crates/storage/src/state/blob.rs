//! The byte string type of the state: compact, shared, and never a slice of another buffer.
//!
//! A key or value arrives as a slice of a network or log buffer that may be megabytes long. The
//! state copies it once, here, so that a small value does not keep that buffer alive. Up to
//! `INLINE_BYTES` are stored inline (counters, flags, most keys). Longer content is one exact-size,
//! reference-counted allocation, so cloning a slot or serving a read does not copy it.
//!
//! A large value is the exception. It has a buffer of its own, and a copy would stall the worker.

use super::allocation::block_bytes;
use super::compaction::Effort;
use super::weight;
use bytes::Bytes;
use std::fmt;
use std::sync::Arc;

/// The longest content that needs no allocation of its own.
const INLINE_BYTES: usize = 22;

/// Replies share content of at least this length. Shorter content is copied, because sharing also
/// costs an allocation.
const SHARED_REPLY_BYTES: usize = 1024;

/// Immutable bytes.
#[derive(Clone)]
pub struct Blob(Form);

#[derive(Clone)]
enum Form {
    /// The mark is the highest bit of `length`.
    Inline {
        length: u8,
        bytes: [u8; INLINE_BYTES],
    },
    Shared {
        bytes: Arc<[u8]>,
        marked: bool,
    },
    /// A large value in the buffer in which it has arrived.
    Adopted {
        bytes: Arc<Bytes>,
        marked: bool,
    },
}

const MARK: u8 = 0x80;

impl Blob {
    /// A large value, without a copy.
    pub(super) fn adopt(content: Bytes) -> Blob {
        Blob(Form::Adopted { bytes: Arc::new(content), marked: false })
    }

    /// The content.
    pub fn as_slice(&self) -> &[u8] {
        match &self.0 {
            Form::Inline { length, bytes } => &bytes[..usize::from(*length & !MARK)],
            Form::Shared { bytes, .. } => bytes,
            Form::Adopted { bytes, .. } => bytes,
        }
    }

    /// Moves the content to a new allocation, unless it is shared (`compaction`).
    pub(super) fn relocate(&mut self, effort: &mut Effort) {
        if let Form::Shared { bytes, .. } = &mut self.0
            && Arc::strong_count(bytes) == 1
        {
            effort.relocate(bytes, |bytes| &**bytes, |bytes| *bytes = Arc::from(&bytes[..]));
        }
    }

    /// A flag bit that the owner of the blob can use, to save space in its own type.
    pub(super) fn marked(&self) -> bool {
        match &self.0 {
            Form::Inline { length, .. } => length & MARK != 0,
            Form::Shared { marked, .. } | Form::Adopted { marked, .. } => *marked,
        }
    }

    /// This blob with the bit of `marked` set.
    pub(super) fn mark(mut self) -> Blob {
        match &mut self.0 {
            Form::Inline { length, .. } => *length |= MARK,
            Form::Shared { marked, .. } | Form::Adopted { marked, .. } => *marked = true,
        }
        self
    }

    /// The content for a reply. Long content is shared with the state, and stays in memory as long
    /// as one of them needs it.
    pub fn to_bytes(&self) -> Bytes {
        match &self.0 {
            Form::Shared { bytes, .. } if bytes.len() >= SHARED_REPLY_BYTES => {
                Bytes::from_owner(Owner(bytes.clone()))
            }
            Form::Adopted { bytes, .. } => Bytes::clone(bytes),
            _ => Bytes::copy_from_slice(self.as_slice()),
        }
    }

    /// What the content adds to the weight of its key or element.
    pub(super) fn weight(&self) -> u64 {
        weight::of_content(self.as_slice().len())
    }

    /// The memory that the content occupies outside of the blob.
    pub(super) fn allocated_bytes(&self) -> u64 {
        Blob::allocated_bytes_for(self.as_slice().len())
    }

    /// The memory that content of this length occupies outside of a blob.
    pub(super) fn allocated_bytes_for(length: usize) -> u64 {
        if length <= INLINE_BYTES { 0 } else { block_bytes(length + 16) as u64 }
    }
}

/// Lets [`Bytes`] share the content.
struct Owner(Arc<[u8]>);

impl AsRef<[u8]> for Owner {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl From<&[u8]> for Blob {
    fn from(content: &[u8]) -> Blob {
        if content.len() > INLINE_BYTES {
            return Blob(Form::Shared { bytes: Arc::from(content), marked: false });
        }
        let mut bytes = [0; INLINE_BYTES];
        bytes[..content.len()].copy_from_slice(content);
        Blob(Form::Inline { length: content.len() as u8, bytes })
    }
}

impl From<Vec<u8>> for Blob {
    fn from(content: Vec<u8>) -> Blob {
        Blob::from(content.as_slice())
    }
}

impl PartialEq for Blob {
    fn eq(&self, other: &Blob) -> bool {
        self.as_slice() == other.as_slice() && self.marked() == other.marked()
    }
}

impl Eq for Blob {}

impl PartialOrd for Blob {
    fn partial_cmp(&self, other: &Blob) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Blob {
    fn cmp(&self, other: &Blob) -> std::cmp::Ordering {
        self.as_slice().cmp(other.as_slice()).then(self.marked().cmp(&other.marked()))
    }
}

impl fmt::Debug for Blob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.as_slice().escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_survives_at_every_length_around_the_boundaries() {
        for length in [0, 1, INLINE_BYTES, INLINE_BYTES + 1, SHARED_REPLY_BYTES - 1, SHARED_REPLY_BYTES, 5000]
        {
            let content: Vec<u8> = (0..length).map(|at| at as u8).collect();
            let blob = Blob::from(&content[..]);
            assert_eq!(blob.as_slice(), content);
            assert_eq!(blob.to_bytes(), content);
            assert_eq!(blob.clone(), blob);
            let marked = blob.clone().mark();
            assert!(marked.marked() && !blob.marked() && marked != blob && marked.as_slice() == content);
        }
    }

    #[test]
    fn a_blob_is_three_words() {
        assert_eq!(size_of::<Blob>(), 24);
    }

    #[test]
    fn long_replies_share_the_bytes_of_the_state() {
        let blob = Blob::from(vec![7; 5000]);
        assert_eq!(blob.to_bytes().as_ptr(), blob.as_slice().as_ptr());
    }
}
