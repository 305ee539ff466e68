//! Splits a command by shard and combines the replies of the legs.
//!
//! These functions are pure. An operation is at most one log entry of one shard, so the legs of a
//! command are atomic only through `transactions` or `atomic_reads`.

use crate::limits::MAX_SCAN_SHARDS;
use crate::transactions::cross_shard::StepReplies;
use crate::{invalid, scanning, stream_reads, transactions};
use bytes::Bytes;
use maps::SmallMap;
use metadata::routing::Routing;
use proto::ids::{GroupId, Slot};
use proto::log::entry::EntryAction;
use proto::ops::{JsonRead, KeyRead, KeyWrite, Read, Step, StringRead, StringWrite, Transaction, Write};
use proto::peer::versions::UPGRADE_INCOMPLETE;
use proto::request::command::Command;
use proto::request::error::{ErrorKind, Failure};
use proto::request::outcome::{Certificate, Outcome};
use proto::values::database::Database;
use proto::values::reply::Reply;
use proto::values::slots::{slot_of, slot_of_pattern};
use std::collections::BTreeSet;
use storage::state::Cursor;
use worker::combine::{self, elements};
use worker::outcomes::plain;

/// A leg of a command, for one group.
#[derive(Clone, Debug, PartialEq)]
pub enum Operation {
    /// Changes nothing.
    Read(Read),
    /// May change the state.
    Write(Write),
    /// Several operations that are applied atomically, or a script.
    Atomic(EntryAction),
}

/// How the replies of the legs are combined.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Gather {
    /// The reply of the only leg is the reply of the command.
    #[default]
    Single,
    /// Each leg returns an array, whose elements go to these indexes.
    Places(Vec<Vec<usize>>),
    /// The sum of all integers.
    Sum,
    /// OK, if all legs returned OK.
    AllOk,
    /// All arrays, one after the other.
    Concatenate,
    /// Each leg returns the entries of some streams (`stream_reads`).
    Streams(Box<stream_reads::Merge>),
    /// Each leg returns its key count and one key. The seed selects a leg, weighted by the
    /// counts.
    Draw(u64),
    /// The sequencer returns the replies of the steps of one or more commands.
    Steps(Box<StepReplies>),
    /// The coordinator sends the first leg, then more legs until `count` keys have been examined
    /// (`scanning`).
    Scan {
        /// The COUNT of the command.
        count: u32,
    },
}

/// Splits a command.
pub fn plan(
    command: &Command,
    routing: &Routing,
    seed: u64,
) -> Result<(Gather, Vec<(GroupId, Operation)>), Failure> {
    if command.protocol() > routing.protocol() {
        return Err(Failure::new(ErrorKind::Retry, UPGRADE_INCOMPLETE));
    }
    let group_of = |slot: Slot| routing.shard_of(slot).group();
    let everywhere = |operation: Operation| -> Vec<(GroupId, Operation)> {
        routing.map().shards.iter().map(|placement| (placement.shard.group(), operation.clone())).collect()
    };
    let by_group = |keys: &[Bytes]| {
        let mut groups: SmallMap<GroupId, (Vec<usize>, Vec<Bytes>)> = SmallMap::new();
        for (place, key) in keys.iter().enumerate() {
            let (places, leg) = groups.entry(group_of(slot_of(key))).or_default();
            places.push(place);
            leg.push(key.clone());
        }
        groups
    };
    let in_places = |keys: &[Bytes], read: &dyn Fn(Vec<Bytes>) -> Read| {
        let leg = |(group, (places, keys))| (places, (group, Operation::Read(read(keys))));
        let (places, legs) = by_group(keys).into_iter().map(leg).unzip();
        (Gather::Places(places), legs)
    };
    Ok(match command {
        Command::Read { slot, read } => {
            (Gather::Single, vec![(group_of(*slot), Operation::Read(read.clone().seeded(seed)))])
        }
        Command::Write { slot, write } => {
            (Gather::Single, vec![(group_of(*slot), Operation::Write(write.clone().seeded(seed)))])
        }
        Command::MGet { keys } => in_places(keys, &|keys| Read::String(StringRead::MGet { keys })),
        Command::MSet { pairs } => {
            let mut groups: SmallMap<GroupId, Vec<(Bytes, Bytes)>> = SmallMap::new();
            for (key, value) in pairs {
                groups.entry(group_of(slot_of(key))).or_default().push((key.clone(), value.clone()));
            }
            let legs = groups
                .into_iter()
                .map(|(group, pairs)| (group, Operation::Write(Write::String(StringWrite::MSet { pairs }))));
            (Gather::AllOk, legs.collect())
        }
        Command::Del { keys } => {
            let legs = by_group(keys)
                .into_iter()
                .map(|(group, (_, keys))| (group, Operation::Write(Write::Key(KeyWrite::Del { keys }))));
            (Gather::Sum, legs.collect())
        }
        Command::Exists { keys } => {
            let legs = by_group(keys)
                .into_iter()
                .map(|(group, (_, keys))| (group, Operation::Read(Read::Key(KeyRead::Exists { keys }))));
            (Gather::Sum, legs.collect())
        }
        Command::DbSize => (Gather::Sum, everywhere(Operation::Read(Read::Key(KeyRead::Count)))),
        Command::Keys { pattern } => {
            let read = Read::Key(KeyRead::Keys { pattern: pattern.clone() });
            match slot_of_pattern(pattern) {
                Some(slot) => (Gather::Concatenate, vec![(group_of(slot), Operation::Read(read))]),
                None => (Gather::Concatenate, everywhere(Operation::Read(read))),
            }
        }
        Command::Scan { cursor, count, pattern, type_filter } => {
            let Some(from) = Cursor::from_number(*cursor) else {
                return Err(invalid("invalid cursor"));
            };
            let skipped = pattern.as_deref().and_then(slot_of_pattern).map(|slot| from.skip_to(slot));
            let from = skipped.unwrap_or(from);
            let read = KeyRead::Scan {
                cursor: skipped.map_or(*cursor, Cursor::number),
                count: *count,
                pattern: pattern.clone(),
                type_filter: type_filter.clone(),
            };
            let first = routing.shard_of(from.slot()).0 as usize;
            let shards = routing.map().shards.iter().skip(first).take(MAX_SCAN_SHARDS);
            let operation = Operation::Read(Read::Key(read));
            let legs = shards.map(|placement| (placement.shard.group(), operation.clone())).collect();
            (Gather::Scan { count: *count }, legs)
        }
        Command::RandomKey => {
            (Gather::Draw(seed), everywhere(Operation::Read(Read::Key(KeyRead::RandomKey { seed }))))
        }
        // The coordinator serves these itself.
        Command::SessionToken
        | Command::SessionResume { .. }
        | Command::Wait { .. }
        | Command::Changes(_)
        | Command::ToSubscribers(_) => (Gather::Single, Vec::new()),
        Command::FlushAll => {
            let mut legs = everywhere(Operation::Write(Write::Key(KeyWrite::Flush)));
            keep_scripts(&mut legs, group_of);
            (Gather::AllOk, legs)
        }
        Command::FlushMain => {
            let write = KeyWrite::FlushDatabase { database: Database::MAIN };
            (Gather::AllOk, everywhere(Operation::Write(Write::Key(write))))
        }
        Command::Watch { keys } => in_places(keys, &|keys| Read::Key(KeyRead::Versions { keys })),
        Command::Items { keys, part } => {
            in_places(keys, &|keys| Read::Key(KeyRead::Items { keys, part: part.clone() }))
        }
        Command::Across(across) if across.reads_streams() => stream_reads::split(across, routing),
        Command::Across(across) if let Some((keys, path)) = across.step.as_json_mget() => {
            in_places(keys, &|keys| Read::Json(JsonRead::MGet { keys, path: Box::new(path.clone()) }))
        }
        Command::Across(across) => {
            // With several groups it runs on copies of its keys, and only the groups matter here.
            let mut groups: BTreeSet<GroupId> =
                across.keys.iter().map(|key| group_of(slot_of(key))).collect();
            if across.reads_any_key() {
                groups.extend(routing.map().shards.iter().take(2).map(|placement| placement.shard.group()));
            }
            let operation = match across.step.clone().seeded(seed) {
                Step::Read(read) => Operation::Read(read),
                Step::Write(write) => Operation::Write(write),
                Step::Publish(_) | Step::RequestId(_) => Operation::Atomic(EntryAction::Nothing),
            };
            (Gather::Single, groups.into_iter().map(|group| (group, operation.clone())).collect())
        }
        Command::Blocking(blocking) => {
            // `blocking` tries them one at a time; only their shards matter here.
            let one = |(slot, step): &(Slot, Step)| {
                let operation = match step {
                    Step::Write(write) => Operation::Write(write.clone()),
                    Step::Read(read) => Operation::Read(read.clone()),
                    Step::Publish(_) | Step::RequestId(_) => Operation::Atomic(EntryAction::Nothing),
                };
                (group_of(*slot), operation)
            };
            (Gather::Single, blocking.tries.iter().map(one).collect())
        }
        Command::Transaction { .. } | Command::Script(_) => transactions::plan::plan(command, routing, seed)?,
    })
}

/// FLUSHALL keeps stored scripts and functions, so in their shard it flushes the other databases
/// individually.
fn keep_scripts(legs: &mut [(GroupId, Operation)], group_of: impl Fn(Slot) -> GroupId) {
    let home = Database::SCRIPTS.slot().map(&group_of);
    let here = |database: &Database| database.slot().map(&group_of) == home && *database != Database::SCRIPTS;
    let databases = std::iter::once(Database::MAIN).chain(Database::numbered().filter(here));
    let flush = |database| Step::Write(Write::Key(KeyWrite::FlushDatabase { database }));
    let steps: Vec<Step> = databases.map(flush).collect();
    if let Some((_, operation)) = legs.iter_mut().find(|(group, _)| Some(*group) == home) {
        let transaction = Transaction { watches: Vec::new(), steps, script: None };
        *operation = Operation::Atomic(EntryAction::Atomic(Box::new(transaction)));
    }
}

/// Combines the outcomes of the legs. `writes` is whether the legs may have changed data.
pub fn gather(how: Gather, writes: bool, mut outcomes: Vec<Outcome>) -> Outcome {
    if let (Gather::Single, 1) = (&how, outcomes.len()) {
        return outcomes.remove(0);
    }
    if let Gather::Steps(steps) = how {
        return match outcomes.remove(0) {
            Outcome::Done { reply, certificate } => {
                Outcome::Done { reply: steps.combine(reply), certificate }
            }
            failed => failed,
        };
    }
    if matches!(how, Gather::Scan { .. }) {
        outcomes = scanning::until_first_failure(outcomes);
    }
    if let Gather::Streams(merge) = &how {
        merge.keep_delivered(&mut outcomes);
    }
    let mut replies = Vec::with_capacity(outcomes.len());
    let mut failures = Vec::new();
    let mut certificate = Certificate::default();
    for outcome in outcomes {
        match outcome {
            Outcome::Done { reply, certificate: leg } => {
                certificate.as_of = certificate.as_of.max(leg.as_of);
                certificate.served_by = leg.served_by;
                certificate.execution += leg.execution;
                replies.push(reply);
            }
            Outcome::Failed(failure) => failures.push(failure),
        }
    }
    // After `keep_delivered`, a failure that is not *unknown* means that no stream has delivered.
    let some_applied = writes && !replies.is_empty() && !matches!(how, Gather::Streams(_));
    if let Some(failure) = worst(failures, some_applied) {
        return Outcome::Failed(failure);
    }
    if let Some(error) = replies.iter().find(|reply| reply.is_error()) {
        return plain(error.clone());
    }
    let reply = match how {
        Gather::Single | Gather::Steps(_) => Reply::Nil,
        Gather::AllOk => Reply::OK,
        Gather::Sum => combine::sum(&replies),
        Gather::Concatenate => combine::concatenate(replies),
        Gather::Places(places) => {
            let mut all = vec![Reply::Nil; places.iter().map(Vec::len).sum()];
            for (leg, reply) in places.iter().zip(replies) {
                for (place, element) in leg.iter().zip(elements(reply)) {
                    all[*place] = element;
                }
            }
            Reply::Array(all)
        }
        Gather::Streams(merge) => merge.reply(replies),
        Gather::Draw(seed) => combine::draw(seed, replies),
        Gather::Scan { count } => combine::scan(count, replies),
    };
    Outcome::Done { reply, certificate }
}

/// Selects the failure to report. *Unknown* takes precedence, and a partially applied command is
/// *unknown* as a whole.
fn worst(failures: Vec<Failure>, some_applied: bool) -> Option<Failure> {
    let unknown = failures.iter().position(|failure| failure.kind == ErrorKind::Unknown);
    let first = failures.into_iter().nth(unknown.unwrap_or(0))?;
    if some_applied && unknown.is_none() {
        return Some(Failure::new(
            ErrorKind::Unknown,
            format!(
                "the command was applied on only some of its shards; read the keys before retrying; a failed shard reported: {}",
                first.client_message()
            ),
        ));
    }
    Some(first)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn done(reply: Reply) -> Outcome {
        plain(reply)
    }

    #[test]
    fn elements_return_to_their_places() {
        let legs = vec![
            done(Reply::Array(vec![Reply::Int(2), Reply::Int(0)])),
            done(Reply::Array(vec![Reply::Int(1)])),
        ];
        let Outcome::Done { reply, .. } = gather(Gather::Places(vec![vec![2, 0], vec![1]]), false, legs)
        else {
            panic!()
        };
        assert_eq!(reply, Reply::Array(vec![Reply::Int(0), Reply::Int(1), Reply::Int(2)]));
    }

    #[test]
    fn a_command_applied_on_some_shards_only_is_unknown() {
        let failed = Outcome::Failed(Failure::new(ErrorKind::NoQuorum, "no"));
        let outcome = gather(Gather::AllOk, true, vec![done(Reply::OK), failed.clone()]);
        std::assert_matches!(outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::Unknown);
        let outcome = gather(Gather::AllOk, true, vec![failed.clone(), failed]);
        std::assert_matches!(outcome, Outcome::Failed(failure) if failure.kind == ErrorKind::NoQuorum);
    }
}
