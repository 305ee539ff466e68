//! The lifetimes that later changes of the expiry have moved.
//!
//! A cart that is renewed every second must not lose the fields that were added under its first
//! expiry. So EXPIRE and PERSIST move the lifetime of the unresolved writes that they held, back to
//! the last SET or DEL, as long as those are unexpired or of the same value.
//!
//! The log evaluates the condition of `EXPIRE … NX` again, so such a renewal leaves the deadlines
//! in those writes as they are. It only keeps them from expiring.
//!
//! Consecutive moved writes of one key and origin share a *span*. A renewal merges the spans that
//! it covers, so it takes constant time on average.
//!
//! Invariant: spans do not overlap, and each ends at an unresolved write.

use bytes::Bytes;
use proto::log::lifetime::{Lifetime, Renewal};
use proto::log::tentative::{Dot, Operation, Origin};
use std::collections::BTreeMap;

#[derive(Clone, Copy, Debug)]
struct Span {
    /// The number of its first write.
    first: u64,
    lifetime: Lifetime,
    /// The birth of the value that its writes changed.
    born_ms: u64,
    /// Whether its first write replaced the value.
    begins_value: bool,
}

impl Span {
    /// The span of a single write that was not moved here. `None` if it has no lifetime.
    fn of(operation: &Operation) -> Option<Span> {
        (!operation.has_legacy_lifetime()).then(|| Span {
            first: operation.dot.number,
            lifetime: operation.lifetime(),
            born_ms: operation.found().map_or(operation.time.wall_ms(), |found| found.born_ms),
            begins_value: operation.replaces_value(),
        })
    }
}

/// The spans of one shard, by their key and their last write.
#[derive(Debug, Default)]
pub struct Renewals(BTreeMap<(Bytes, Dot), Span>);

impl Renewals {
    fn span_of(&self, key: &Bytes, dot: Dot) -> Option<(Dot, Span)> {
        if self.0.is_empty() {
            return None;
        }
        let ((of, last), span) = self.0.range((key.clone(), dot)..).next()?;
        (of == key && last.origin == dot.origin && span.first <= dot.number).then_some((*last, *span))
    }

    /// The lifetime of a write, if it was moved.
    pub fn moved(&self, key: &Bytes, dot: Dot) -> Option<Lifetime> {
        self.span_of(key, dot).map(|(_, span)| span.lifetime)
    }

    /// Applies a renewal to the writes of one origin. `latest` returns that origin's newest write
    /// of the key up to a number. Returns whether a lifetime was moved.
    pub fn renew<'a>(
        &mut self,
        key: &Bytes,
        renewal: &Operation,
        origin: Origin,
        latest: impl Fn(u64) -> Option<&'a Operation>,
    ) -> bool {
        let Some(found) = renewal.found() else { return false };
        let own = renewal.lifetime();
        let stamp = own.renewed_by.or(Some(renewal.stamp()));
        let is_conditional = renewal.renewal == Renewal::Conditional && own.renewed_by.is_none();
        let mut up_to =
            if origin == renewal.dot.origin { renewal.predecessor } else { renewal.held.of(origin) };
        let mut merged: Option<(Dot, Span)> = None;
        while let Some(write) = latest(up_to) {
            let known = self.span_of(key, write.dot);
            // A write can arrive with this lifetime, after earlier ones have arrived without it.
            let is_moved = |span: &Span| {
                (!span.lifetime.is_over_at(renewal.time.wall_ms()) || span.born_ms == found.born_ms)
                    && span.lifetime.renewed_by <= stamp
            };
            let Some(span) = known.map(|(_, span)| span).or_else(|| Span::of(write)).filter(is_moved) else {
                break;
            };
            match known {
                Some((last, _)) if last == write.dot => drop(self.0.remove(&(key.clone(), last))),
                // The renewal did not hold the span's later writes.
                Some((last, _)) => {
                    let rest = Span { first: write.dot.number + 1, begins_value: false, ..span };
                    self.0.insert((key.clone(), last), rest);
                }
                None => {}
            }
            let lifetime =
                Lifetime { renewed_by: if is_conditional { span.lifetime.renewed_by } else { stamp }, ..own };
            if let Some((last, later)) = merged.take_if(|(_, later)| later.lifetime != lifetime) {
                self.0.insert((key.clone(), last), later);
            }
            let last = merged.map_or(write.dot, |(last, _)| last);
            merged = Some((last, Span { lifetime, born_ms: found.born_ms, ..span }));
            if span.begins_value {
                break;
            }
            up_to = span.first - 1;
        }
        self.0.extend(merged.map(|(last, span)| ((key.clone(), last), span)));
        merged.is_some()
    }

    /// Forgets a resolved write.
    pub(super) fn resolved(&mut self, key: &Bytes, dot: Dot) {
        if !self.0.is_empty() {
            self.0.remove(&(key.clone(), dot));
        }
    }

    /// About how much memory the spans occupy.
    pub(super) fn bytes(&self) -> usize {
        256 * self.0.len()
    }
}

#[cfg(debug_assertions)]
impl Renewals {
    pub(super) fn check_invariants(&self, is_held: impl Fn(Dot) -> bool) {
        let mut previous: Option<&(Bytes, Dot)> = None;
        for (place @ (key, last), span) in &self.0 {
            assert!(is_held(*last) && span.first <= last.number, "a span would never be dropped");
            let before = previous.replace(place).filter(|(of, dot)| of == key && dot.origin == last.origin);
            assert!(before.is_none_or(|(_, dot)| dot.number < span.first), "a write has two lifetimes");
        }
    }
}
