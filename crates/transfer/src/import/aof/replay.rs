//! Applies the commands of an AOF to an in-memory copy of its data, with a node's state machine.
//!
//! Sending the same commands to the cluster would be harmful: FLUSHALL would delete other data,
//! INCR would count twice in a second import, and a key whose expiry a later command extends would
//! already be gone. Here time is frozen, so nothing expires, as when Redis loads an AOF.

use super::rewrite;
use super::streams::{self, Trimming};
use crate::import::collector::KeyInfo;
use crate::import::item::{ImportItem, Sink, Subject};
use crate::import::stream_order::StreamOrder;
use crate::import::{commands, rdb, values};
use crate::limits::MAX_IMPORT_DATABASES;
use crate::parts::{Part, libraries, now_ms, words};
use console::terminal::exit::{Exit, Failure};
use datatypes::apply;
use proto::commands::number::parse_u64;
use proto::hlc::Timestamp;
use proto::ids::Slot;
use proto::limits::SLOT_COUNT;
use proto::ops::{Delivered, NewId, Step, StreamWrite, Write};
use quartet_client::{Bytes, Reply};
use std::collections::{BTreeMap, BTreeSet};
use storage::state::{Collection, Group, ShardState, Stream};

/// The time of every command: in the first millisecond of 1970.
pub(super) const FROZEN: Timestamp = Timestamp(1);

/// The data of an AOF, as far as it has been read.
#[derive(Default)]
pub(in crate::import) struct Replay {
    /// The databases, each as one shard of all slots.
    databases: BTreeMap<u64, ShardState>,
    /// The source code of each function library, by name.
    libraries: BTreeMap<Vec<u8>, Bytes>,
    /// The names of the streams that had records of idempotent producers, in any database.
    with_producers: BTreeSet<Vec<u8>>,
    /// Whether a command has protected a key from eviction.
    has_protected_keys: bool,
    /// The keys whose values could not be read completely, with their databases.
    incomplete: BTreeSet<(u64, Bytes)>,
}

pub(super) fn is(word: &Bytes, name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

pub(super) fn number(word: &[u8]) -> Result<u64, String> {
    parse_u64(word).ok_or_else(|| "an argument is not a number".to_owned())
}

impl Replay {
    /// Stores the keys and libraries that `read` produces, and forwards its issues.
    pub(super) fn load<T>(
        &mut self,
        sink: &mut Sink<'_>,
        read: impl FnOnce(&mut Sink<'_>) -> Result<T, Failure>,
    ) -> Result<T, Failure> {
        let mut order = StreamOrder::default();
        let result = read(&mut |found| match found {
            ImportItem::Part(part) => order.add(part, &mut |part| self.store(part, sink)),
            ImportItem::Library(source) => {
                self.libraries.insert(libraries::name(&source).to_vec(), source);
                Ok(())
            }
            ImportItem::Issue(issue) => {
                self.incomplete.extend(issue.incomplete_key().map(|(database, key)| (database, key.clone())));
                sink(ImportItem::Issue(issue))
            }
        })?;
        order.finish(&mut |part| self.store(part, sink))?;
        Ok(result)
    }

    fn store(&mut self, part: Part, sink: &mut Sink<'_>) -> Result<(), Failure> {
        let Part { database, key, number, expires_at_ms, content, .. } = part;
        let kind = content.kind();
        let (steps, too_long) = commands::of(&key, content, number == 1);
        let delete = (number == 1).then(|| words(&[b"DEL", &key]));
        // An expiry of 0 would delete the key even now.
        let expire = expires_at_ms.map(|at| words(&[b"PEXPIREAT", &key, at.max(1).to_string().as_bytes()]));
        let mut all = delete.into_iter().chain(steps.into_iter().flatten()).chain(expire);
        let subject = Subject::new(database, &key);
        match all.try_for_each(|command| self.write(database, &command)) {
            Err(why) => sink(ImportItem::Issue(subject.issue(Exit::Rejected, &why))),
            Ok(()) if too_long > 0 => sink(ImportItem::Issue(subject.too_long(kind, too_long))),
            Ok(()) => Ok(()),
        }
    }

    /// Applies a command other than SELECT, MULTI and EXEC, or returns why it was not applied.
    pub(super) fn run(
        &mut self,
        database: u64,
        command: &[Bytes],
        sink: &mut Sink<'_>,
    ) -> Result<(), String> {
        match (&command[0].to_ascii_lowercase()[..], &command[1..]) {
            (b"ping" | b"publish" | b"spublish" | b"script", _) => {}
            // These change only the encoding of a HyperLogLog, and the limits of XADD IDMP.
            (b"pfdebug" | b"xcfgset", _) => {}
            (b"bless", [verb, ..]) => self.has_protected_keys |= is(verb, "set"),
            (b"xidmprecord", [key, ..]) => drop(self.with_producers.insert(key.to_vec())),
            (b"xadd" | b"xtrim", [key, ..]) => self.add_or_trim(database, key, Trimming::of(command))?,
            (b"flushall", _) => self.databases.clear(),
            (b"flushdb", _) => drop(self.databases.remove(&database)),
            (b"swapdb", [one, other]) => {
                let one = number(one)?;
                let other = number(other)?;
                let states = [(other, self.databases.remove(&one)), (one, self.databases.remove(&other))];
                self.databases.extend(states.into_iter().filter_map(|(to, state)| Some((to, state?))));
            }
            (b"move", [key, to]) if number(to)? != database => {
                self.copy((database, key), (number(to)?, key))?;
                self.state(database)?.remove(key, FROZEN);
            }
            // An AOF has only commands that took effect, so options such as REPLACE need no check.
            (b"copy", [from, to, options @ ..]) => {
                let target = options.windows(2).find(|pair| is(&pair[0], "db"));
                self.copy((database, from), (target.map_or(Ok(database), |pair| number(&pair[1]))?, to))?;
            }
            (b"restore" | b"restore-asking", [key, ttl, payload, options @ ..]) => {
                let from_ms = if options.iter().any(|word| is(word, "absttl")) { 0 } else { now_ms() };
                let expires_at_ms =
                    Some(number(ttl)?).filter(|ms| *ms > 0).map(|ms| ms.saturating_add(from_ms));
                let owner = KeyInfo { database, key: key.clone(), expires_at_ms };
                let loaded = self.load(sink, |load| rdb::read_payload(payload, owner, load));
                loaded.map_err(|failure| failure.message.unwrap_or_default())?;
            }
            (b"function", [verb, .., source]) if is(verb, "load") => {
                self.libraries.insert(libraries::name(source).to_vec(), Bytes::copy_from_slice(source));
            }
            (b"function", [verb, name]) if is(verb, "delete") => drop(self.libraries.remove(&name[..])),
            (b"function", [verb, ..]) if is(verb, "flush") => self.libraries.clear(),
            (b"function", [verb, payload, policy @ ..]) if is(verb, "restore") => {
                if policy.iter().any(|word| is(word, "flush")) {
                    self.libraries.clear();
                }
                let loaded = self.load(sink, |load| rdb::read_libraries(payload, load));
                loaded.map_err(|failure| failure.message.unwrap_or_default())?;
            }
            _ => match rewrite::newer_command(command, self.state(database)?) {
                Some(commands) => commands.iter().try_for_each(|command| self.write(database, command))?,
                None => {
                    let Some(mut write) = parse(command)? else { return Ok(()) };
                    self.apply(database, &mut write)?;
                    streams::cap_entries_read(self.state(database)?, &write);
                }
            },
        }
        Ok(())
    }

    fn state(&mut self, database: u64) -> Result<&mut ShardState, String> {
        if !self.databases.contains_key(&database) && self.databases.len() as u64 >= MAX_IMPORT_DATABASES {
            return Err(format!("an AOF may use at most {MAX_IMPORT_DATABASES} databases"));
        }
        Ok(self.databases.entry(database).or_insert_with(|| ShardState::new(Slot(0), SLOT_COUNT)))
    }

    fn copy(&mut self, from: (u64, &Bytes), to: (u64, &Bytes)) -> Result<(), String> {
        let item = self.state(from.0)?.get(from.1).ok_or("the source key is missing")?.to_item();
        // This checks the name of the key too.
        self.write(to.0, &words(&[b"DEL", to.1]))?;
        self.state(to.0)?.put(to.1, item);
        Ok(())
    }

    fn add_or_trim(&mut self, database: u64, key: &[u8], logged: Trimming) -> Result<(), String> {
        let Some(mut write) = parse(&logged.command)? else { return Ok(()) };
        if logged.has_producer {
            self.with_producers.insert(key.to_vec());
        }
        match write {
            Write::Stream(StreamWrite::Add { id: NewId::Next, .. }) if logged.has_producer => Ok(()),
            _ => self.apply(database, &mut write),
        }
    }

    /// Applies a command that Quartet supports.
    fn write(&mut self, database: u64, command: &[Bytes]) -> Result<(), String> {
        parse(command)?.map_or(Ok(()), |mut write| self.apply(database, &mut write))
    }

    fn apply(&mut self, database: u64, write: &mut Write) -> Result<(), String> {
        rewrite::count_from(now_ms(), write);
        let state = self.state(database)?;
        let reply = apply(state, FROZEN, write).reply;
        state.lazy_free().free(usize::MAX);
        if reply.is_error() {
            return Err(text(reply));
        }
        if let Write::Stream(claim) = write {
            correct_delivery_time(state, claim);
        }
        Ok(())
    }

    /// Emits all libraries and keys.
    pub(in crate::import) fn finish(self, sink: &mut Sink<'_>) -> Result<(), Failure> {
        if self.has_protected_keys {
            sink(ImportItem::Issue(rdb::protected_keys()))?;
        }
        self.libraries.into_values().try_for_each(|source| sink(ImportItem::Library(source)))?;
        for (database, state) in self.databases {
            for (_, slot) in state.freeze() {
                for (key, item) in slot.iter() {
                    if !self.incomplete.is_empty()
                        && self.incomplete.contains(&(database, key.to_vec().into()))
                    {
                        continue;
                    }
                    values::emit(database, key, item, sink)?;
                    if Stream::of(&item.value.open()).is_some() && self.with_producers.contains(key) {
                        sink(Subject::new(database, &Bytes::copy_from_slice(key)).has_producers())?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn text(reply: Reply) -> String {
    match reply {
        Reply::Error(text) | Reply::Abort(text) => quartet_client::core::without_arguments(&text).to_owned(),
        other => format!("{other:?}"),
    }
}

/// The write of a command, in the form that behaves like Redis 8. `None` if it changes nothing.
fn parse(command: &[Bytes]) -> Result<Option<Write>, String> {
    // An oversized element matters only if it remains at the end.
    let command = proto::commands::parse_with_any_elements(command).map_err(text)?;
    match command.into_step() {
        // Redis 7.0 may have logged an XSETID that later versions reject.
        Some(Step::Write(write)) => Ok(Some(proto::legacy::forms::with_unchecked_counters(write))),
        Some(Step::Read(_) | Step::Publish(_) | Step::RequestId(_)) => Ok(None),
        None => Err("only commands on keys are replayed, and no scripts".to_owned()),
    }
}

/// XCLAIM does not accept a delivery time in the future, and with frozen time every real time is in
/// the future.
fn correct_delivery_time(state: &mut ShardState, write: &StreamWrite) {
    let StreamWrite::Claim { key, group, consumer, ids, options, .. } = write else {
        return;
    };
    let at_ms = match &options.delivered {
        Delivered::AtMs(at_ms) => u64::try_from(*at_ms).unwrap_or(0),
        Delivered::Now | Delivered::MsAgo(_) => now_ms(),
    };
    let correct = |group: &mut Group| {
        for id in ids {
            let claimed = group
                .pending_entry(*id)
                .filter(|given| given.consumer().is_some_and(|name| name.as_slice() == &consumer[..]));
            if let Some(times) = claimed.map(|given| given.times) {
                group.deliver(*id, consumer, at_ms, times);
            }
        }
    };
    state.edit(key, FROZEN, |value| {
        (Stream::of_mut(value).map(|stream| stream.edit_group(group, correct)), true)
    });
}
