//! Checks that one order explains the strong operations of all connections, on keys in any shards.
//!
//! The keys are counters, so each reply shows the place of its operation among those of its keys.
//! The operations with a known outcome are the vertices of a graph, and a transaction is one
//! vertex. The edges are the order of sending, and for each key: a write, its reads, and the next
//! write. There must be no cycle in either of two such graphs:
//!
//! * The writes and the linearizable reads, with further edges for real time.
//! * All operations, without real time. A linearizable read advances its session, but has no place
//!   in the order of commit times, so here it need not precede the next write.

use crate::world::schedule::Instant;
use std::collections::{BTreeMap, VecDeque};

/// Older operations are not checked any more. A cycle among the others is one of the whole graph.
const MAX_KEPT: usize = 200;

/// The guarantee that an operation has asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A write in the session of its connection.
    Write,
    /// A write in a session of its own.
    WriteWithToken,
    LinearizableRead,
    SequentialRead,
}

/// What an operation has done to one counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Access {
    pub(crate) key: usize,
    /// The value that it has left or read.
    pub(crate) count: i64,
    pub(crate) is_read: bool,
}

/// An operation that has succeeded.
#[derive(Clone, Debug)]
pub(crate) struct Operation {
    pub(crate) kind: Kind,
    pub(crate) connection: u64,
    /// Whether its connection keeps the order only within each slot.
    pub(crate) is_by_slot: bool,
    pub(crate) accesses: Vec<Access>,
    pub(crate) sent: Instant,
    pub(crate) answered: Instant,
}

/// The latest operations. Those of one connection are in the order of sending.
#[derive(Default)]
pub(crate) struct ConnectionOrder(VecDeque<Operation>);

impl ConnectionOrder {
    pub(crate) fn record(&mut self, operation: Operation) {
        if self.0.len() == MAX_KEPT {
            self.0.pop_front();
        }
        self.0.push_back(operation);
    }

    /// Returns the operations of a cycle as the error.
    pub(crate) fn check(&self) -> Result<(), String> {
        let linearizable: Vec<_> = self.0.iter().filter(|it| it.kind != Kind::SequentialRead).collect();
        let mut graph = Graph::of(&linearizable);
        graph.add_sending_order(|_| true);
        graph.add_versions(|_| true);
        graph.add_real_time();
        graph.check("in real time")?;

        let all: Vec<_> = self.0.iter().collect();
        let mut graph = Graph::of(&all);
        graph.add_sending_order(|kind| kind != Kind::WriteWithToken);
        graph.add_versions(|kind| kind != Kind::LinearizableRead);
        graph.check("by commit times")
    }
}

/// The first vertices are the operations. The others are moments, which save edges.
struct Graph<'a> {
    operations: &'a [&'a Operation],
    /// For each vertex, those that precede it.
    earlier: Vec<Vec<usize>>,
}

impl<'a> Graph<'a> {
    fn of(operations: &'a [&'a Operation]) -> Graph<'a> {
        Graph { operations, earlier: vec![Vec::new(); operations.len()] }
    }

    fn moment_after(&mut self, earlier: impl IntoIterator<Item = usize>) -> usize {
        self.earlier.push(earlier.into_iter().collect());
        self.earlier.len() - 1
    }

    fn add_sending_order(&mut self, is_ordered: impl Fn(Kind) -> bool) {
        let mut last = BTreeMap::new();
        for (at, operation) in self.operations.iter().enumerate().filter(|(_, it)| is_ordered(it.kind)) {
            let keys = operation.accesses.iter().map(|access| Some(access.key));
            for scope in keys.chain((!operation.is_by_slot).then_some(None)) {
                self.earlier[at].extend(last.insert((operation.connection, scope), at));
            }
        }
    }

    fn add_versions(&mut self, precedes_next_write: impl Fn(Kind) -> bool) {
        let mut accesses = Vec::new();
        for (at, operation) in self.operations.iter().enumerate() {
            accesses.extend(operation.accesses.iter().map(|access| (*access, at)));
        }
        accesses.sort_unstable();
        for of_key in accesses.chunk_by(|one, next| one.0.key == next.0.key) {
            let mut previous = self.moment_after([]);
            for equals in of_key.chunk_by(|one, next| one.0 == next.0) {
                let end = self.moment_after([previous]);
                for (access, at) in equals {
                    self.earlier[*at].push(previous);
                    if precedes_next_write(self.operations[*at].kind) {
                        self.earlier[end].push(*at);
                    }
                    // Two increments with one result would each have to come first.
                    if !access.is_read && equals.len() > 1 {
                        self.earlier[*at].push(end);
                    }
                }
                previous = end;
            }
        }
    }

    fn add_real_time(&mut self) {
        let mut answers: Vec<_> = self.operations.iter().map(|it| it.answered).zip(0..).collect();
        answers.sort_unstable();
        let mut moments: Vec<usize> = Vec::new();
        for (_, at) in &answers {
            moments.push(self.moment_after(moments.last().copied().into_iter().chain([*at])));
        }
        for (at, operation) in self.operations.iter().enumerate() {
            let completed = answers.partition_point(|(answered, _)| *answered < operation.sent);
            self.earlier[at].extend(moments[..completed].last());
        }
    }

    fn check(&self, order: &str) -> Result<(), String> {
        let mut is_cleared = vec![false; self.earlier.len()];
        for start in 0..self.operations.len() {
            let mut path = Vec::new();
            if self.finds_cycle(start, &mut path, &mut is_cleared) {
                let cycle: Vec<_> = path.iter().rev().filter_map(|at| self.operations.get(*at)).collect();
                return Err(format!(
                    "{order}, each of these must precede the next, and the last the first: {cycle:?}"
                ));
            }
        }
        Ok(())
    }

    /// Searches backwards from a vertex. If it finds a cycle, that is left in `path`.
    fn finds_cycle(&self, vertex: usize, path: &mut Vec<usize>, is_cleared: &mut [bool]) -> bool {
        if is_cleared[vertex] {
            return false;
        }
        if let Some(start) = path.iter().position(|on_path| *on_path == vertex) {
            path.drain(..start);
            return true;
        }
        path.push(vertex);
        if self.earlier[vertex].iter().any(|earlier| self.finds_cycle(*earlier, path, is_cleared)) {
            return true;
        }
        path.pop();
        is_cleared[vertex] = true;
        false
    }
}

#[cfg(test)]
mod tests {
    use super::Kind::*;
    use super::*;

    const X: usize = 0;
    const Y: usize = 1;

    /// Each operation is its connection, kind, key and count, and the time at which it is sent.
    fn passes(is_by_slot: bool, operations: &[(u64, Kind, usize, i64, u64)]) -> bool {
        let mut order = ConnectionOrder::default();
        for &(connection, kind, key, count, sent) in operations {
            let is_read = matches!(kind, LinearizableRead | SequentialRead);
            let accesses = vec![Access { key, count, is_read }];
            let (sent, answered) = (Instant(sent), Instant(sent + 10));
            order.record(Operation { kind, connection, is_by_slot, accesses, sent, answered });
        }
        order.check().is_ok()
    }

    #[test]
    fn two_pipelines_cannot_both_miss_the_write_of_the_other() {
        for read in [LinearizableRead, SequentialRead] {
            let history =
                |seen| [(1, Write, X, 1, 0), (1, read, Y, 0, 0), (2, Write, Y, 1, 0), (2, read, X, seen, 0)];
            assert!(passes(false, &history(1)));
            assert!(!passes(false, &history(0)));
            assert!(passes(true, &history(0)));
        }
    }

    #[test]
    fn only_a_linearizable_read_must_show_a_write_that_has_completed() {
        assert!(!passes(false, &[(1, Write, X, 1, 0), (2, LinearizableRead, X, 0, 11)]));
        assert!(passes(false, &[(1, Write, X, 1, 0), (2, LinearizableRead, X, 0, 9)]));
        assert!(passes(false, &[(1, Write, X, 1, 0), (2, SequentialRead, X, 0, 11)]));
    }

    #[test]
    fn the_order_of_a_key_holds_across_writes_without_a_reply() {
        assert!(passes(true, &[(1, Write, X, 2, 0), (1, Write, X, 5, 0)]));
        assert!(!passes(true, &[(1, Write, X, 5, 0), (1, Write, X, 2, 0)]));
        assert!(!passes(true, &[(1, Write, X, 2, 0), (2, Write, X, 2, 0)]));
    }
}
