//! Encodes the elements of a collection straight into the client's protocol
//! (`proto::ops::Listing`).
//!
//! Only the common case is encoded. An absent key, a wrong type and a collection with large
//! elements get the usual reply, which shares those elements instead of copying them.

use crate::collection::{look, too_large};
use crate::reply_limits::ReplyLimits;
use crate::{compact, lists, sorted_sets};
use bytes::Bytes;
use proto::limits::{MAX_COLLECTION_REPLY_BYTES, MAX_SMALL_BYTES};
use proto::ops::Listing;
use proto::resp::{ListingEncoder, Version};
use proto::scaling::Limit;
use proto::values::reply::Reply;
use storage::state::{Collection, Hash, List, LiveFields, Piece, Set, ShardState, SortedSet};

/// The reply to such a read.
pub(crate) fn read(
    state: &ShardState,
    now_ms: u64,
    key: &Bytes,
    listing: &Listing,
    version: Version,
) -> Reply {
    encoded(state, key, listing, version).unwrap_or_else(|| crate::read(state, now_ms, &listing.as_read(key)))
}

/// What follows the first string of an item.
enum Second<'a> {
    Nothing,
    Text(Piece<'a>),
    Score(f64),
}

fn encoded(state: &ShardState, key: &Bytes, listing: &Listing, version: Version) -> Option<Reply> {
    let output = Output {
        encoder: ListingEncoder::new(listing.container(), version),
        limit: Limit::CollectionReply,
        max_bytes: MAX_COLLECTION_REPLY_BYTES,
    };
    let alone = |text| (text, Second::Nothing);
    match listing {
        Listing::Elements { start, stop } => {
            let list = found::<List>(state, key)?;
            let elements = list.range(lists::between(*start, *stop, list.len()));
            output.finish(elements.map(alone))
        }
        Listing::Members => {
            let set = found::<Set>(state, key)?;
            match compact::intset(&set) {
                Some(ascending) => output.finish(ascending.into_iter().map(alone)),
                None => output.finish(set.iter().map(alone)),
            }
        }
        Listing::Fields | Listing::Names | Listing::Values => {
            let hash = found::<Hash>(state, key)?;
            let fields = LiveFields::of(&hash, state.hides_fields_by_ms()).iter();
            let max_bytes = ReplyLimits::of(state).hash;
            let output = Output { limit: Limit::HashReply, max_bytes, ..output };
            if *listing == Listing::Fields {
                output.finish(fields.map(|field| (field.name, Second::Text(field.value))))
            } else {
                let has_names = *listing == Listing::Names;
                output.finish(fields.map(|it| alone(if has_names { it.name } else { it.value })))
            }
        }
        Listing::Ranked { query, with_scores } => {
            let sorted = found::<SortedSet>(state, key)?;
            let selected = sorted_sets::selected(&sorted, query);
            if *with_scores {
                output.finish(selected.map(|it| (it.name, Second::Score(it.score.get()))))
            } else {
                output.finish(selected.map(|ranked| alone(ranked.name)))
            }
        }
    }
}

fn found<'a, C: Collection + 'a>(state: &'a ShardState, key: &[u8]) -> Option<std::borrow::Cow<'a, C>> {
    look(state, key).ok()?
}

/// A listing, and the limit that its usual reply has.
struct Output {
    encoder: ListingEncoder,
    limit: Limit,
    max_bytes: usize,
}

impl Output {
    /// `None` if an element is large.
    fn finish<'a>(mut self, items: impl Iterator<Item = (Piece<'a>, Second<'a>)>) -> Option<Reply> {
        let max_bytes = self.limit.of(self.max_bytes);
        let empty_bytes = Reply::Nil.weight_bytes();
        let mut weight_bytes = 0;
        for (first, second) in items {
            weight_bytes += empty_bytes + small(&first)?.len();
            self.encoder.item(first.as_slice());
            match second {
                Second::Nothing => {}
                Second::Text(text) => {
                    weight_bytes += empty_bytes + small(&text)?.len();
                    self.encoder.value(text.as_slice());
                }
                Second::Score(score) => {
                    weight_bytes += empty_bytes;
                    self.encoder.score(score);
                }
            }
            if weight_bytes > max_bytes {
                return Some(too_large(self.limit, max_bytes));
            }
        }
        Some(Reply::Bulk(self.encoder.finish()))
    }
}

fn small<'a>(piece: &'a Piece<'_>) -> Option<&'a [u8]> {
    Some(piece.as_slice()).filter(|text| text.len() < MAX_SMALL_BYTES)
}
