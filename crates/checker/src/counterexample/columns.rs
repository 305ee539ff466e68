//! Horizontal layout of the timeline: instants in time order, as close together as the labels
//! allow.
//!
//! A drawing to scale would be unreadable, because operations take microseconds and may be minutes
//! apart. Only the order of invocations and replies is preserved; the axis shows the actual times.

use std::collections::BTreeMap;

/// One bar, from invocation to reply (`None`: no reply), with its minimum width.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    pub(super) from_ns: u64,
    pub(super) to_ns: Option<u64>,
    pub(super) width: usize,
}

/// The position of each instant, and the width of the whole. Instants are at least `gap` apart, and
/// each bar has its width.
pub(super) fn columns(spans: &[Span], gap: usize) -> (BTreeMap<u64, usize>, usize) {
    let mut places: BTreeMap<u64, usize> = BTreeMap::new();
    for span in spans {
        places.insert(span.from_ns, 0);
        places.extend(span.to_ns.map(|ns| (ns, 0)));
    }
    let mut next = 0;
    let mut end = 0;
    for ns in places.keys().copied().collect::<Vec<u64>>() {
        let ending = spans.iter().filter(|span| span.to_ns == Some(ns) && span.from_ns < ns);
        let needed = ending.map(|span| places[&span.from_ns] + span.width).max().unwrap_or(0);
        let at = next.max(needed);
        places.insert(ns, at);
        next = at + gap;
    }
    for span in spans {
        let from = places[&span.from_ns];
        let to = span.to_ns.map_or(next, |ns| places[&ns]);
        end = end.max(to).max(from + span.width);
    }
    (places, end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn instants_are_in_order_and_bars_fit_their_labels() {
        let span = |from_ns, to_ns, width| Span { from_ns, to_ns, width };
        let (places, end) =
            columns(&[span(10, Some(20), 8), span(15, Some(1_000_000), 3), span(30, None, 9)], 2);
        assert_eq!(places, BTreeMap::from([(10, 0), (15, 2), (20, 8), (30, 10), (1_000_000, 12)]));
        assert_eq!(end, 19);
        assert_eq!(columns(&[], 2), (BTreeMap::new(), 0));
    }
}
