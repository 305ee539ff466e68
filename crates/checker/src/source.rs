//! Finds the tentative write that a reply shows.
//!
//! The dots of a reply list all its dependencies: the writes that it shows, their dependencies, and
//! the writes behind the committed state beneath. A node also omits dots that it has seen resolved.
//! The dots therefore do not identify the write, and the value is used instead. For an absent key,
//! the source is the deletion, if only one is possible.
//!
//! Invariant: a write is returned only if no other is possible. Not here: keys with effects, whose
//! value is a sum.

use std::collections::{BTreeMap, BTreeSet};

use crate::committed::{Fates, Lines};
use crate::history::{OpName, Record, Status};

/// The write that a tentative reply shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The tentative write at this index of the history. It has a dot.
    Write(usize),
    /// No tentative write of the history made it.
    NoWrite,
    /// Several writes are possible, or the value is no single write's.
    Ambiguous,
}

/// The tentative writes of one key.
#[derive(Default)]
struct Key<'a> {
    /// By value, the writes of that value at weak levels. A strong write is never shown as
    /// tentative.
    setters: BTreeMap<&'a str, Vec<usize>>,
    /// The deletions at weak levels.
    erasers: Vec<usize>,
}

/// The tentative writes of a history, by key.
pub(crate) struct Sources<'a> {
    lines: Lines<'a>,
    keys: BTreeMap<&'a str, Key<'a>>,
    /// Keys with an INCR or APPEND, at any level.
    computed: BTreeSet<&'a str>,
}

impl<'a> Sources<'a> {
    pub(crate) fn new(lines: Lines<'a>) -> Sources<'a> {
        let mut makers = Sources { lines, keys: BTreeMap::new(), computed: BTreeSet::new() };
        for (index, (_, record)) in lines.records.iter().enumerate() {
            if record.status == Status::Fail || !record.may_write() {
                continue;
            }
            let key = makers.keys.entry(&record.key).or_default();
            let weak = record.valid_level().is_weak();
            match record.op {
                OpName::Set | OpName::Cas if weak => {
                    key.setters.entry(record.value.as_deref().unwrap_or_default()).or_default().push(index);
                }
                OpName::Del if weak => key.erasers.push(index),
                OpName::Incr | OpName::Append => drop(makers.computed.insert(&record.key)),
                OpName::Set | OpName::Cas | OpName::Del | OpName::Get => {}
            }
        }
        makers
    }

    /// The write that this tentative reply to a get shows.
    pub(crate) fn of(&self, reply: &Record, fates: &Fates<'_>) -> Source {
        if self.computed.contains(&*reply.key) {
            return Source::Ambiguous;
        }
        let key = self.keys.get(&*reply.key);
        let candidates: Vec<usize> = match &reply.value {
            Some(value) => {
                let setters = key.and_then(|key| key.setters.get(&**value));
                let Some(setters) = setters else { return Source::NoWrite };
                setters.clone()
            }
            None => {
                let erasers = key.map(|key| &key.erasers[..]).unwrap_or_default();
                erasers.iter().copied().filter(|index| self.may_be_shown(*index, reply, fates)).collect()
            }
        };
        match candidates[..] {
            [] => Source::NoWrite,
            [only] if !self.lines.records[only].1.dots.is_empty() => Source::Write(only),
            _ => Source::Ambiguous,
        }
    }

    /// Whether a deletion had begun and was still unresolved on the replica that replied.
    fn may_be_shown(&self, index: usize, reply: &Record, fates: &Fates<'_>) -> bool {
        let write = &self.lines.records[index].1;
        let committed =
            write.dots.first().and_then(|dot| fates.of(dot)).and_then(|fate| fate.decided_version);
        reply.return_ns >= Some(write.invoke_ns)
            && committed.is_none_or(|at| reply.as_of.is_none_or(|as_of| at > as_of))
    }
}
