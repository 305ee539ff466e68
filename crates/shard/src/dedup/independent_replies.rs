//! Remembers which stored replies depended on no tentative write.
//!
//! The dedup table does not store a reply's dots, so a repeated reply must otherwise carry every
//! dot of the shard. Its session would then wait for writes that it never saw, such as the backlog
//! of a returning node. Most replies have no dots, so this keeps spans of their commit timestamps.
//!
//! It is not replicated state: a replica that has started from a snapshot only knows less.
//!
//! Invariant: no reply with dots was stored at a time within a span.

use crate::limits::MAX_INDEPENDENT_REPLY_SPANS;
use proto::hlc::Timestamp;
use std::collections::VecDeque;

/// The recent spans of one shard.
#[derive(Debug, Default)]
pub(crate) struct IndependentReplies {
    /// The first and the last timestamp of each, in ascending order.
    spans: VecDeque<(Timestamp, Timestamp)>,
    /// Whether the last span may be extended.
    is_open: bool,
}

impl IndependentReplies {
    /// Records a reply that was stored at this time.
    #[inline]
    pub(crate) fn record(&mut self, at: Timestamp, is_independent: bool) {
        let was_open = std::mem::replace(&mut self.is_open, is_independent);
        match self.spans.back_mut() {
            _ if !is_independent => {}
            Some((_, last)) if was_open => *last = at,
            _ => {
                if self.spans.len() == MAX_INDEPENDENT_REPLY_SPANS {
                    self.spans.pop_front();
                }
                self.spans.push_back((at, at));
            }
        }
    }

    /// The number of spans.
    pub(crate) fn len(&self) -> usize {
        self.spans.len()
    }

    /// Whether the reply that was stored at this time is known to have had no dots.
    pub(crate) fn contains(&self, at: Timestamp) -> bool {
        self.spans
            .get(self.spans.partition_point(|(_, last)| *last < at))
            .is_some_and(|(first, _)| *first <= at)
    }
}

#[cfg(debug_assertions)]
impl IndependentReplies {
    pub(crate) fn check_invariants(&self) {
        assert!(self.spans.len() <= MAX_INDEPENDENT_REPLY_SPANS, "too many spans of replies are kept");
        let mut previous = Timestamp::ZERO;
        for (first, last) in &self.spans {
            assert!(previous < *first && first <= last, "spans of replies overlap");
            previous = *last;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_replies_without_dots_are_known() {
        let mut replies = IndependentReplies::default();
        for at in 1..=9 {
            replies.record(Timestamp(at), at % 4 != 0);
        }
        assert_eq!(
            (0..=10).filter(|at| replies.contains(Timestamp(*at))).collect::<Vec<_>>(),
            [1, 2, 3, 5, 6, 7, 9]
        );
        for at in 10..10_000 {
            replies.record(Timestamp(at), at % 4 != 0);
        }
        assert!(!replies.contains(Timestamp(9)) && replies.contains(Timestamp(9_999)));
    }
}
