//! The story commands that bound costs: `mark` starts counting, and `at-most` ends the story with
//! an error if a count is above its bound.
//!
//! Invariant: a bound that holds prints nothing, so the recording does not depend on the figures.

use super::Cluster;
use super::syntax;
use crate::world::cores::Node;
use crate::world::machine::Machine;
use crate::world::schedule::{Instant, MILLISECOND};
use proto::ids::{GroupId, Term};
use std::collections::BTreeMap;

/// The counts at one moment.
#[derive(Debug)]
pub(super) struct Mark {
    at: Instant,
    /// By sender and receiver.
    sent_bytes: BTreeMap<(usize, usize), u64>,
    terms: BTreeMap<GroupId, Term>,
}

impl Cluster {
    /// The newest term of each group.
    pub(super) fn terms(&self) -> BTreeMap<GroupId, Term> {
        let mut terms = BTreeMap::new();
        for (group, view, _) in self.world.machines.iter().filter_map(Machine::core).flat_map(Node::views) {
            let term = terms.entry(group).or_insert(view.term);
            *term = view.term.max(*term);
        }
        terms
    }

    /// The counts at present.
    pub(super) fn counts(&self) -> Mark {
        let sent_bytes = self.world.wires.counts().map(|(from, to, bytes)| ((from, to), bytes)).collect();
        Mark { at: self.world.now(), sent_bytes, terms: self.terms() }
    }

    /// `at-most bytes=8MB elections=0 time=15s`. `from=3` and `to=1` select the links whose bytes
    /// count. An election is a new term of any group, whether or not a node wins it.
    pub(super) fn at_most(&self, words: &[String]) -> Result<(), String> {
        let mark = self.mark.as_ref().ok_or("'at-most' needs an earlier 'mark'")?;
        let now = self.counts();
        let end = |name: &str| {
            let found = words.iter().map(|word| syntax::setting(word)).find(|(key, _)| *key == name);
            found.map(|(_, node)| syntax::node(node, self.world.nodes())).transpose()
        };
        let from = end("from")?;
        let to = end("to")?;
        let links: Vec<((usize, usize), u64)> = (now.sent_bytes.iter())
            .filter(|(link, _)| from.is_none_or(|from| from == link.0) && to.is_none_or(|to| to == link.1))
            .map(|(link, bytes)| (*link, bytes - mark.sent_bytes[link]))
            .filter(|(_, bytes)| *bytes > 0)
            .collect();
        let bytes: u64 = links.iter().map(|(_, bytes)| bytes).sum();
        let rise = |(group, term): (&GroupId, &Term)| Some(term.0.saturating_sub(mark.terms.get(group)?.0));
        let elections: u64 = now.terms.iter().filter_map(rise).sum();
        let span_ns = now.at.0 - mark.at.0;
        let mut bounds = Vec::new();
        for word in words {
            match syntax::setting(word) {
                ("bytes", size) => bounds.push((word, bytes <= syntax::size_bytes(size)?)),
                ("elections", count) => bounds.push((word, elections <= syntax::count(count)?)),
                ("time", span) => bounds.push((word, span_ns <= syntax::span_ns(span)?)),
                ("from" | "to", _) => {}
                (other, _) => return Err(format!("unknown bound '{other}'; use bytes, elections or time")),
            }
        }
        if bounds.is_empty() {
            return Err("'at-most' needs a bound on bytes, elections or time".to_owned());
        }
        let Some((exceeded, _)) = bounds.into_iter().find(|(_, holds)| !holds) else { return Ok(()) };
        let link =
            |((from, to), bytes): &((usize, usize), u64)| format!("{} to {}: {bytes}", from + 1, to + 1);
        Err(format!(
            "{exceeded} is exceeded: {} ms, {elections} elections and {bytes} bytes ({})",
            span_ns / MILLISECOND,
            links.iter().map(link).collect::<Vec<_>>().join(", ")
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(cluster: &mut Cluster, line: &str) -> Result<String, String> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        cluster.command(&words[0], &words[1..])
    }

    #[test]
    fn each_bound_fails_when_it_is_exceeded() {
        let mut cluster = Cluster::new(&["3".to_owned()]).unwrap();
        cluster.start_all().unwrap();
        for line in ["link all rate=8Mbit", "mark", "write 1 bytes=50kB", "elect 2"] {
            run(&mut cluster, line).unwrap();
        }
        run(&mut cluster, "at-most bytes=120kB elections=1 time=100ms").unwrap();
        run(&mut cluster, "at-most bytes=10kB from=3").unwrap();
        for bound in ["bytes=100kB", "bytes=50kB from=1 to=3", "elections=0", "time=50ms"] {
            let error = run(&mut cluster, &format!("at-most {bound}")).unwrap_err();
            assert!(error.contains("is exceeded"), "{error}");
        }
    }
}
