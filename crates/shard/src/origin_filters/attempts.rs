//! When the first attempts of requests were committed, after their replies and histories are gone.
//!
//! A write that follows a retry also follows the first attempt (`arbitration::retries`), however
//! long its origin holds both. So the summary keeps two kinds of times, until the promises pass
//! them: that of a request ID whose reply was dropped, and that of a key's retried attempt whose
//! history was compacted. Neither says that anything was written, so neither enters a filter.

use super::OriginFilters;
use super::summary::Fact;
use crate::filter::{Author, Name, Subject};
use crate::limits::SILENCE_MARGIN_MS;
use proto::hlc::Timestamp;
use proto::log::entry::ClientRequestId;
use proto::log::tentative::Origin;

/// The `Name::kind` of these subjects. Keys and elements have the lower ones.
const OF_REQUEST: u8 = 2;
const OF_RETRIED_KEY: u8 = 3;
/// A fact that is dropped, and not moved to the filters, when it loses its time.
const FACT: Fact = Fact::Deletion;

impl OriginFilters {
    fn subject_of_request(&self, id: &ClientRequestId) -> Subject {
        self.subject_named(Name { bytes: &id.client, number: id.number, kind: OF_REQUEST })
    }

    fn subject_of_retries(&self, key: &[u8]) -> Subject {
        self.subject_named(Name { bytes: key, number: 0, kind: OF_RETRIED_KEY })
    }

    /// Records when a request was committed whose reply is dropped `now`, if an origin that is away
    /// may hold a retry. Its reply was then lost as that origin left, so later commits are omitted.
    pub(crate) fn note_attempt(&mut self, id: &ClientRequestId, at: Timestamp, now: Timestamp) {
        let may_be_retried = self.promises_and_silence().any(|(_, promise, silent_since)| {
            promise < at
                && match silent_since {
                    Some(since) => at.wall_ms() <= since.wall_ms() + SILENCE_MARGIN_MS,
                    None => promise.wall_ms() + SILENCE_MARGIN_MS < now.wall_ms(),
                }
        });
        if may_be_retried {
            self.note(self.subject_of_request(id), FACT, Author::Strong, at);
        }
    }

    /// The time that [`OriginFilters::note_attempt`] has recorded.
    pub(crate) fn attempt_time(&self, id: &ClientRequestId) -> Option<Timestamp> {
        self.facts_of(self.subject_of_request(id)).map(|dated| dated.at).max()
    }

    /// Records that the log has resolved this origin's retry of an attempt with this commit time.
    pub(crate) fn note_retried(&mut self, key: &[u8], origin: Origin, first: Timestamp) {
        self.note(self.subject_of_retries(key), FACT, Author::Origin(origin), first);
    }

    /// The latest time that [`OriginFilters::note_retried`] has recorded for a key and an origin.
    pub(crate) fn retried_time(&self, key: &[u8], origin: Origin) -> Option<Timestamp> {
        let mut facts = self.facts_of(self.subject_of_retries(key));
        facts.find(|dated| dated.author == Author::Origin(origin)).map(|dated| dated.at)
    }
}
