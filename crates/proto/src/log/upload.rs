//! Large values on their way into a shard (`docs/internals/large-values.md`).
//!
//! A coordinator first *uploads* such a value: it writes it in chunks through its write channel,
//! between the writes of other clients. The write itself then only refers to the upload, and each
//! replica puts the value back before it applies that write.

use crate::ids::{CoordinatorId, Incarnation};
use crate::limits::MAX_VALUE_BYTES;
use crate::ops::{Content, Creation, HashWrite, KeyWrite, StringWrite, Write, keys_of_step, keys_of_write};
use crate::request::script::{Part, Program};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use smallvec::SmallVec;
use std::collections::BTreeSet;

/// Which values and replies travel in chunks. Only tests use other sizes than the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Chunking {
    /// The longest that travels whole.
    pub whole_bytes: usize,
    /// The size of a chunk.
    pub chunk_bytes: usize,
}

impl Default for Chunking {
    fn default() -> Chunking {
        // On a link of 100 Mbit/s, a chunk holds up other messages for 5 ms.
        Chunking { whole_bytes: MAX_VALUE_BYTES, chunk_bytes: 64 * 1024 }
    }
}

/// Identifies an upload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UploadId {
    /// The worker that holds the client's connection.
    pub coordinator: CoordinatorId,
    /// The incarnation of its node.
    pub incarnation: Incarnation,
    /// Counts that worker's uploads.
    pub number: u64,
}

/// What an entry of a write channel does to one of its coordinator's uploads.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum UploadStep {
    /// Adds the next chunk. The first one begins the upload.
    Chunk {
        /// The number of the upload.
        number: u64,
        /// The length of the whole value.
        total_bytes: u32,
        /// The position of the chunk in the value.
        offset: u32,
        /// Its content.
        bytes: Bytes,
    },
    /// Drops the upload with this number, if the shard still has it.
    Discard(u64),
}

impl UploadStep {
    /// The bytes that it adds to the shard.
    pub fn added_bytes(&self) -> usize {
        match self {
            UploadStep::Chunk { bytes, .. } => bytes.len(),
            UploadStep::Discard(_) => 0,
        }
    }
}

/// A write whose large values were uploaded.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct UploadedWrite {
    /// The write, with empty strings in their places.
    #[serde(with = "with_values")]
    pub write: Write,
    /// The position of each among [`Write::values`], and its upload.
    pub values: Vec<(u32, UploadId)>,
}

/// The encoding of a write that can have values. It cannot nest, so decoding needs little stack.
mod with_values {
    use super::{Creation, HashWrite, KeyWrite, StringWrite, Write};
    use serde::{Deserialize, Deserializer, Serialize, Serializer, ser::Error};

    #[derive(Serialize, Deserialize)]
    enum Encoded<String, Hash, Creation> {
        String(String),
        Hash(Hash),
        Create(Creation),
    }

    pub(super) fn serialize<S: Serializer>(write: &Write, to: S) -> Result<S::Ok, S::Error> {
        let encoded = match write {
            Write::String(write) => Encoded::String(write),
            Write::Hash(write) => Encoded::Hash(write),
            Write::Key(KeyWrite::Create(creation)) => Encoded::Create(creation),
            _ => return Err(S::Error::custom("this write has no values")),
        };
        encoded.serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Write, D::Error> {
        Ok(match Encoded::<StringWrite, HashWrite, Box<Creation>>::deserialize(from)? {
            Encoded::String(write) => Write::String(write),
            Encoded::Hash(write) => Write::Hash(write),
            Encoded::Create(creation) => Write::Key(KeyWrite::Create(creation)),
        })
    }
}

/// Lists the values of a write, by shared or by mutable reference. Log entries depend on the order.
macro_rules! values_of {
    ($write:expr, $iter:ident $(, $mutable:tt)?) => {
        match $write {
            Write::String(
                StringWrite::Set { value, .. }
                | StringWrite::Put { value, .. }
                | StringWrite::Append { value, .. }
                | StringWrite::SetRange { value, .. },
            )
            | Write::Hash(HashWrite::SetNx { value, .. }) => SmallVec::from([value]),
            Write::String(
                StringWrite::MSet { pairs }
                | StringWrite::MSetNx { pairs }
                | StringWrite::MSetEx { pairs, .. },
            )
            | Write::Hash(
                HashWrite::Set { fields: pairs, .. }
                | HashWrite::SetEx { fields: pairs, .. }
                | HashWrite::SetExIf { fields: pairs, .. },
            ) => pairs.$iter().map(|(_, value)| value).collect(),
            Write::Key(KeyWrite::Create(creation)) => match &$($mutable)? creation.content {
                Content::String(value) => SmallVec::from([value]),
                Content::Hash(writes) => writes
                    .$iter()
                    .filter_map(|it| if let HashWrite::Set { fields, .. } = it { Some(fields) } else { None })
                    .flat_map(|fields| fields.$iter().map(|(_, value)| value))
                    .collect(),
            },
            _ => SmallVec::new(),
        }
    };
}

impl Write {
    /// The strings and the values of fields that it stores. Only these may be large.
    pub fn values(&self) -> SmallVec<&Bytes, 2> {
        values_of!(self, iter)
    }

    fn values_mut(&mut self) -> SmallVec<&mut Bytes, 2> {
        values_of!(self, iter_mut, mut)
    }

    /// Its values, each with its key.
    pub fn values_by_key(&self) -> impl Iterator<Item = (&Bytes, &Bytes)> {
        // A write with values has one key, or one for each value.
        keys_of_write(self).unwrap_or_default().into_iter().cycle().zip(self.values())
    }

    /// Whether it stores a value that is longer than this.
    #[inline]
    pub fn has_value_above(&self, bytes: usize) -> bool {
        self.weight_bytes() > bytes && self.values().iter().any(|value| value.len() > bytes)
    }

    /// Its uploads, if it refers to any.
    #[inline]
    pub fn as_uploaded(&self) -> Option<&UploadedWrite> {
        if let Write::Key(KeyWrite::Uploaded(uploaded)) = self { Some(uploaded) } else { None }
    }

    /// Replaces the values that are longer than `whole_bytes` by the uploads that `next` returns.
    pub fn refer_to_uploads(&mut self, whole_bytes: usize, mut next: impl FnMut() -> UploadId) {
        self.refer_to(|value| (value.len() > whole_bytes).then(&mut next));
    }

    fn refer_to(&mut self, mut upload_of: impl FnMut(&Bytes) -> Option<UploadId>) {
        let mut values = Vec::new();
        for (at, value) in (0..).zip(self.values_mut()) {
            if let Some(id) = upload_of(value) {
                *value = Bytes::new();
                values.push((at, id));
            }
        }
        if !values.is_empty() {
            *self = Write::Key(KeyWrite::Uploaded(Box::new(UploadedWrite { write: self.clone(), values })));
        }
    }
}

impl UploadedWrite {
    /// The original write. `None` if `content` lacks an upload, or the references are invalid.
    pub fn complete(&self, content: impl Fn(UploadId) -> Option<Bytes>) -> Option<Write> {
        let mut write = self.write.clone();
        let mut places = write.values_mut();
        for (at, id) in &self.values {
            **places.get_mut(*at as usize)? = content(*id)?;
        }
        let is_valid = !places.is_empty();
        drop(places);
        is_valid.then_some(write)
    }

    /// Passes its references on to the writes into which a program has turned `self.write`. Those
    /// have the same values, in the same order.
    pub fn pass_on<'a>(&self, writes: impl Iterator<Item = &'a mut Write>) {
        let mut positions = 0..;
        let mut uploads = self.values.iter().peekable();
        for write in writes {
            write.refer_to(|_| {
                let position = positions.next();
                uploads.next_if(|(at, _)| Some(*at) == position).map(|(_, id)| *id)
            });
        }
    }
}

impl Program {
    /// Its writes outside of scripts.
    fn writes(&self) -> impl Iterator<Item = &Write> {
        self.parts.iter().filter_map(|part| if let Part::Step(step) = part { step.as_write() } else { None })
    }

    /// Whether one of its writes refers to an upload.
    pub fn refers_to_upload(&self) -> bool {
        self.writes().any(|write| write.as_uploaded().is_some())
    }

    /// The writes that may refer to uploads. A program runs on copies, which lack the uploaded
    /// values. So neither the write's own reply nor a later part may depend on them.
    pub fn uploadable_writes(&mut self, whole_bytes: usize) -> Vec<&mut Write> {
        let mut writes = Vec::new();
        if !self.writes().any(|write| write.has_value_above(whole_bytes)) {
            return writes;
        }
        let mut later_keys = BTreeSet::new();
        for part in self.parts.iter_mut().rev() {
            let step = match part {
                Part::Step(step) => step,
                Part::ListReads | Part::ListCalls(_) => continue,
                Part::Script(_) => break,
            };
            let Some(keys) = keys_of_step(step) else { break };
            let is_used_later = keys.iter().any(|key| later_keys.contains(*key));
            later_keys.extend(keys.into_iter().cloned());
            writes.extend(step.as_write_mut().filter(|write| {
                let returns_length =
                    matches!(write, Write::String(StringWrite::Append { .. } | StringWrite::SetRange { .. }));
                !is_used_later && !returns_length
            }));
        }
        writes.reverse();
        writes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::commands::parse;

    #[test]
    fn a_write_gets_exactly_its_large_values_back() {
        for (line, large) in [
            ("SET k large EX 5 NX GET", 1),
            ("SETRANGE k 3 large", 1),
            ("MSET {t}long-key v {t}b large {t}c LARGE", 2),
            ("HSET k long-field v f large", 1),
            ("HSETEX k EX 5 FIELDS 1 f large", 1),
            ("SET k v IFEQ compared", 0),
            ("RPUSH k element", 0),
        ] {
            let argv: Vec<Bytes> = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
            let original = parse(&argv).unwrap().into_step().unwrap().as_write().unwrap().clone();
            let uploads: Vec<&Bytes> = original.values().into_iter().filter(|it| it.len() > 4).collect();
            assert_eq!((uploads.len(), original.has_value_above(4)), (large, large > 0), "{line}");
            let mut numbers = 0..;
            let mut write = original.clone();
            write.refer_to_uploads(4, || UploadId {
                coordinator: CoordinatorId(1),
                incarnation: Incarnation(1),
                number: numbers.next().unwrap(),
            });
            assert_eq!(write.scope().keys(), original.scope().keys());
            let Some(uploaded) = write.as_uploaded() else {
                assert_eq!((large, &write), (0, &original));
                continue;
            };
            assert!(!uploaded.write.has_value_above(4));
            assert_eq!(
                uploaded.complete(|id| Some(uploads[id.number as usize].clone())),
                Some(original.clone())
            );
            assert_eq!(uploaded.complete(|_| None), None);
        }
    }
}
