//! The causal past of operations, and the versions of a key that it requires.
//!
//! A past is a vector clock: for each session, the number of its operations that are included, in
//! reply order. Each session stores once, as a running maximum, what its operations wrote or read
//! of each key. A past is therefore small, and its requirement on a key takes one lookup per
//! session.
//!
//! An operation adds requirements only for its own key: the version that it committed or read, and
//! the tentative writes that it made or read, if they eventually committed. Everything else comes
//! from its past.
//!
//! *Memory*: pasts are shared, with at most two per operation and one number per session in each.
//! The worst case is operations × sessions, plus requirements × origins.
//!
//! Invariant: of two concurrent operations in one session, one is in the other's past only if the
//! other observed it.
//!
//! Not here: which unmet requirements are violations (`causal`).

use std::collections::BTreeMap;
use std::rc::Rc;

/// For each session, how many of its completed operations belong to the past.
pub(crate) type Past = Rc<BTreeMap<usize, usize>>;

/// Adds one past to another.
pub(crate) fn join(into: &mut Past, other: &Past) {
    if Rc::ptr_eq(into, other) || other.iter().all(|(session, count)| into.get(session) >= Some(count)) {
        return;
    }
    let into = Rc::make_mut(into);
    for (session, count) in other.iter() {
        let known = into.entry(*session).or_insert(0);
        *known = (*known).max(*count);
    }
}

/// The versions of a key that a past requires.
#[derive(Clone, Debug, Default)]
pub(crate) struct Requirement<'a> {
    /// The newest committed version that was made or seen, and the index of the operation that did.
    pub(crate) committed: Option<(u64, usize)>,
    /// By origin, the last tentative write that was made or seen and has been committed.
    pub(crate) tentative: BTreeMap<&'a str, Awaited>,
}

/// A tentative write in a past.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Awaited {
    pub(crate) number: u64,
    /// The version at which it was committed.
    pub(crate) version: u64,
    /// The index of the operation that made or saw it.
    pub(crate) by: usize,
    /// When the first replica had applied it.
    pub(crate) known_ns: Option<u64>,
}

impl<'a> Requirement<'a> {
    pub(crate) fn add(&mut self, other: &Requirement<'a>) {
        self.committed = self.committed.max(other.committed);
        for (origin, awaited) in &other.tentative {
            self.await_also(origin, *awaited);
        }
    }

    /// Adds a tentative write. An origin's last write covers its earlier ones and should commit
    /// last. If it did not, the newest version among them is still required.
    pub(crate) fn await_also(&mut self, origin: &'a str, awaited: Awaited) {
        let known = self.tentative.entry(origin).or_insert(awaited);
        let newest = (known.version, known.by).max((awaited.version, awaited.by));
        *known = (*known).max(awaited);
        (known.version, known.by) = newest;
    }

    /// The newest version that is required, and the index of the operation that requires it.
    pub(crate) fn newest(&self) -> Option<(u64, usize)> {
        let tentative = self.tentative.values().map(|awaited| (awaited.version, awaited.by));
        tentative.chain(self.committed).max()
    }
}

/// One session, up to its newest reply.
#[derive(Debug, Default)]
struct Session<'a> {
    completed: usize,
    /// The past of the session's next operation.
    past: Past,
    /// `(ns, past)` after each reply.
    by_time: Vec<(u64, Past)>,
    /// By key, the number of replies and the running requirement after each.
    keys: BTreeMap<&'a str, Vec<(usize, Requirement<'a>)>>,
}

/// All sessions.
#[derive(Debug, Default)]
pub(crate) struct Sessions<'a> {
    names: BTreeMap<&'a str, usize>,
    sessions: Vec<Session<'a>>,
}

impl<'a> Sessions<'a> {
    pub(crate) fn len(&self) -> usize {
        self.sessions.len()
    }

    fn number(&mut self, name: &'a str) -> usize {
        let next = self.sessions.len();
        let number = *self.names.entry(name).or_insert(next);
        if number == next {
            self.sessions.push(Session::default());
        }
        number
    }

    /// The past of an operation that is sent now.
    pub(crate) fn sent(&mut self, name: &'a str, joins: &'a [(String, u64)]) -> Past {
        let number = self.number(name);
        let mut past = self.sessions[number].past.clone();
        for (other, at_ns) in joins {
            let other = self.number(other);
            let by_time = &self.sessions[other].by_time;
            if let Some(last) = by_time.partition_point(|(ns, _)| ns <= at_ns).checked_sub(1) {
                join(&mut past, &by_time[last].1);
            }
        }
        past
    }

    /// Records a reply. The session's past now includes the operation and its past. `requirement`
    /// is what the operation requires of its key.
    pub(crate) fn completed(
        &mut self,
        name: &'a str,
        now_ns: u64,
        key: &'a str,
        past: &Past,
        requirement: Requirement<'a>,
    ) {
        let number = self.number(name);
        let session = &mut self.sessions[number];
        session.completed += 1;
        let count = session.completed;
        join(&mut session.past, past);
        Rc::make_mut(&mut session.past).insert(number, count);
        session.by_time.push((now_ns, session.past.clone()));
        let requirements = session.keys.entry(key).or_default();
        let mut running = requirements.last().map(|(_, requirement)| requirement.clone()).unwrap_or_default();
        running.add(&requirement);
        requirements.push((count, running));
    }

    /// The versions of a key that a past requires.
    pub(crate) fn requirement(&self, past: &Past, key: &str) -> Requirement<'a> {
        let mut all = Requirement::default();
        for (number, count) in past.iter() {
            let Some(requirements) = self.sessions[*number].keys.get(key) else { continue };
            if let Some(last) =
                requirements.partition_point(|(completed, _)| completed <= count).checked_sub(1)
            {
                all.add(&requirements[last].1);
            }
        }
        all
    }
}
