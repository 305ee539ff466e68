//! The large values that coordinators have uploaded to a shard, until a write uses them
//! (`proto::log::upload`).
//!
//! Uploads are replicated state, so they survive a failover. No read sees them, and no backup has
//! them. An upload ends with the write that uses it, when its coordinator discards it, or when it
//! has had no chunk for `UPLOAD_RETENTION_MS`.
//!
//! Invariant: a write gets all its values or none.

use crate::limits::{MAX_UPLOADS, UPLOAD_RETENTION_MS};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::limit_scale::LimitScale;
use proto::limits::MAX_LARGE_VALUE_BYTES;
use proto::log::entry::{ChannelPosition, EntryAction, LogEntry};
use proto::log::upload::{UploadId, UploadStep};
use proto::ops::{Step, Write};
use proto::peer::chunks::ChunkBuffer;
use proto::request::error::{ErrorKind, Failure};
use proto::values::stored_errors::{TOO_MANY_UPLOADS, UPLOAD_LOST};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The uploads of one shard.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Uploads(BTreeMap<UploadId, Upload>);

#[derive(Debug, Serialize, Deserialize)]
struct Upload {
    total_bytes: u32,
    /// When it is dropped, unless another chunk arrives.
    expires_at_ms: u64,
    content: Content,
}

#[derive(Debug, Serialize, Deserialize)]
enum Content {
    Partial(ChunkBuffer),
    Whole(Bytes),
}

impl Upload {
    fn len(&self) -> usize {
        match &self.content {
            Content::Partial(buffer) => buffer.received_bytes(),
            Content::Whole(bytes) => bytes.len(),
        }
    }

    fn is_valid(&self) -> bool {
        let total_bytes = self.total_bytes as usize;
        let is_whole = matches!(self.content, Content::Whole(_));
        self.len() <= total_bytes
            && total_bytes <= MAX_LARGE_VALUE_BYTES
            && is_whole == (self.len() == total_bytes)
    }

    /// Adds a chunk, if it is the next one.
    fn add(&mut self, offset: usize, chunk: &[u8]) -> Option<()> {
        let total_bytes = self.total_bytes as usize;
        let Content::Partial(content) = &mut self.content else { return None };
        if let Some(whole) = content.add(offset, chunk, total_bytes, MAX_LARGE_VALUE_BYTES).ok()? {
            self.content = Content::Whole(whole);
        }
        Some(())
    }
}

/// The error for a write or a chunk whose upload is missing.
pub fn lost() -> Failure {
    Failure::new(ErrorKind::Retry, UPLOAD_LOST)
}

impl Uploads {
    /// Whether there is none.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The bytes that have arrived.
    #[inline]
    pub fn bytes(&self) -> u64 {
        self.0.values().map(|upload| upload.len() as u64).sum()
    }

    /// The bytes that have yet to arrive.
    pub(crate) fn missing_bytes(&self) -> u64 {
        self.0.values().map(|upload| u64::from(upload.total_bytes) - upload.len() as u64).sum()
    }

    /// Their IDs.
    pub fn ids(&self) -> impl Iterator<Item = UploadId> {
        self.0.keys().copied()
    }

    /// When the first of them is dropped.
    pub fn next_expiry_ms(&self) -> Option<u64> {
        self.0.values().map(|upload| upload.expires_at_ms).min()
    }

    /// Applies a step of the coordinator that has this position. An upload that fails is dropped.
    pub(crate) fn step(
        &mut self,
        at: Timestamp,
        from: &ChannelPosition,
        step: &UploadStep,
        scale: LimitScale,
    ) -> Result<(), Failure> {
        let id = |number| UploadId { coordinator: from.coordinator, incarnation: from.incarnation, number };
        match *step {
            UploadStep::Chunk { number, total_bytes, offset, ref bytes } => {
                let expires_at_ms = at.wall_ms() + UPLOAD_RETENTION_MS;
                let content = match self.0.remove(&id(number)) {
                    Some(known) if known.total_bytes == total_bytes => known.content,
                    _ if self.0.len() >= scale.times(MAX_UPLOADS) => {
                        return Err(Failure::new(ErrorKind::Retry, TOO_MANY_UPLOADS));
                    }
                    _ => Content::Partial(ChunkBuffer::default()),
                };
                let mut upload = Upload { total_bytes, expires_at_ms, content };
                upload.add(offset as usize, bytes).ok_or_else(lost)?;
                self.0.insert(id(number), upload);
            }
            UploadStep::Discard(number) => {
                if self.0.remove(&id(number)).is_some() {
                    reached(Mark::UploadDiscarded);
                }
            }
        }
        Ok(())
    }

    /// Drops the uploads whose time is over at this entry.
    pub(crate) fn expire(&mut self, at: Timestamp) {
        for _ in self.0.extract_if(.., |_, upload| upload.expires_at_ms <= at.wall_ms()) {
            reached(Mark::UploadAbandoned);
        }
    }

    /// Puts the values back into the writes of the entry at this time, unless one is missing.
    /// Returns the uploads that it has used.
    pub fn complete(&self, at: Timestamp, entry: &mut LogEntry) -> Vec<UploadId> {
        let mut writes: Vec<&mut Write> = match entry {
            LogEntry::Write { action: EntryAction::Apply(write), .. } => vec![write],
            LogEntry::Write { action: EntryAction::Atomic(transaction), .. } => {
                transaction.steps.iter_mut().filter_map(Step::as_write_mut).collect()
            }
            LogEntry::BatchPrepare { sub_batch, .. } => {
                let effects = sub_batch.effects.iter_mut().map(|effect| &mut effect.write);
                effects.chain(sub_batch.steps.iter_mut().filter_map(Step::as_write_mut)).collect()
            }
            _ => return Vec::new(),
        };
        writes.retain(|write| write.as_uploaded().is_some());
        let content = |id| match self.0.get(&id).filter(|upload| upload.expires_at_ms > at.wall_ms())? {
            Upload { content: Content::Whole(bytes), .. } => Some(bytes.clone()),
            Upload { content: Content::Partial(_), .. } => None,
        };
        let uploaded = || writes.iter().filter_map(|write| write.as_uploaded());
        let Some(whole) = uploaded().map(|it| it.complete(content)).collect::<Option<Vec<Write>>>() else {
            return Vec::new();
        };
        let used = uploaded().flat_map(|it| &it.values).map(|(_, id)| *id).collect();
        for (write, whole) in writes.into_iter().zip(whole) {
            reached(Mark::UploadUsed);
            *write = whole;
        }
        used
    }

    /// Drops the uploads of a write that has taken its place in its channel.
    pub(crate) fn remove(&mut self, used: &[UploadId]) {
        self.0.retain(|id, _| !used.contains(id));
    }

    /// What a digest covers. The content is covered once a write has stored it.
    pub(crate) fn summary(&self) -> Vec<(UploadId, u64, usize)> {
        self.0.iter().map(|(id, upload)| (*id, upload.expires_at_ms, upload.len())).collect()
    }

    /// Whether entries can have built them. A snapshot is checked for this.
    pub(crate) fn are_valid(&self) -> bool {
        self.0.len() <= LimitScale::MAX.times(MAX_UPLOADS) && self.0.values().all(Upload::is_valid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::ids::{CoordinatorId, Incarnation};

    const FROM: ChannelPosition = ChannelPosition {
        coordinator: CoordinatorId(1),
        incarnation: Incarnation(1),
        number: 1,
        previous: 0,
        acknowledged: 0,
    };

    fn add(uploads: &mut Uploads, number: u64, offset: u32, text: &'static str) -> Result<(), Failure> {
        uploads.step(
            Timestamp::ZERO,
            &FROM,
            &UploadStep::Chunk { number, total_bytes: 4, offset, bytes: text.into() },
            LimitScale::default(),
        )
    }

    #[test]
    fn a_chunk_that_is_not_the_next_ends_its_upload() {
        for (offset, text) in [(0, "ab"), (3, "d"), (2, "cde")] {
            let mut uploads = Uploads::default();
            assert_eq!(add(&mut uploads, 1, 0, "ab"), Ok(()));
            assert_eq!(add(&mut uploads, 1, offset, text), Err(lost()));
            assert_eq!(add(&mut uploads, 1, 2, "cd"), Err(lost()));
            assert!(uploads.is_empty());
        }
    }

    #[test]
    fn a_full_table_lets_its_uploads_finish() {
        let mut uploads = Uploads::default();
        for number in 0..MAX_UPLOADS as u64 {
            add(&mut uploads, number, 0, "ab").unwrap();
        }
        assert_eq!(
            add(&mut uploads, u64::MAX, 0, "ab"),
            Err(Failure::new(ErrorKind::Retry, TOO_MANY_UPLOADS))
        );
        assert_eq!(add(&mut uploads, 0, 2, "cd"), Ok(()));
        assert!(uploads.are_valid());
        uploads.expire(Timestamp::from_wall_ms(UPLOAD_RETENTION_MS));
        assert!(uploads.is_empty());
    }
}
