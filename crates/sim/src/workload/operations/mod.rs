//! Draws the clients' operations and interprets the replies.
//!
//! Each family of keys has its own operations:
//!
//! * registers: get, set, compare-and-set, delete;
//! * counters, and strings to append to;
//! * cold keys, which add bulk to the state;
//! * keys for multi-key commands;
//! * keys that expire;
//! * in worlds with weak levels: numbers that are both set and incremented, numbers that are
//!   sometimes strings, and collections.
//!
//! Replies become history records, except for the last two families and keys that expire. In worlds
//! with wrong clocks, expiry is checked too (`ttl`). Most hot keys are renamed every twenty
//! seconds, so that no key's history grows too long to search.
//!
//! Invariant: every value that is set or appended in a checked family is unique in its run, so a
//! reply identifies the write that produced it. Not here: which client sends, and when
//! (`workload`).

mod ttl;

use crate::clients::call::Call;
use crate::params::WorkloadParams;
use crate::world::random::Random;
use crate::world::schedule::{Instant, SECOND};
use bytes::Bytes;
use checker::{Commitment, Dot, OpName, Record, Status};
use proto::ops::{ListWrite, Write};
use proto::request::command::Command;
use proto::request::level::Level;
use proto::request::outcome::{Achieved, Certificate, State};
use proto::values::reply::Reply;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use ttl::{TtlCheck, TtlKeys};

const EPOCH_NS: u64 = 20 * SECOND;
/// The percentage of operations on keys whose names change. Clients that start after a disaster use
/// only those.
const LATER_FAMILIES: u64 = 65;
/// How many keys every node is asked for at the end.
const SETTLED_KEYS: usize = 32;

/// A family of keys on which a world can concentrate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyFamily {
    /// Strings that are set, swapped and deleted.
    Registers,
    /// Counters.
    Counters,
    /// Numbers that are both set and incremented.
    Numbers,
    /// Hashes, sets, sorted sets and lists.
    Collections,
    /// Keys that add bulk to the state.
    Cold,
    /// Keys whose expiries change.
    Expiring,
}

/// The part of an operation that concerns one key, as the history records it.
#[derive(Clone, Debug)]
struct KeyOperation {
    key: String,
    op: OpName,
    value: Option<String>,
    expect: Option<String>,
}

/// A command, with everything that the history needs of it.
#[derive(Clone, Debug)]
pub struct ClientRequest {
    /// The command, without options.
    pub call: Call,
    /// Its parsed form.
    pub command: Command,
    /// The only level at which it is sent. `None`: the workload draws the levels.
    pub level: Option<Level>,
    /// Whether it is sent after quiescence.
    pub settled: bool,
    checked: Vec<KeyOperation>,
    ttl_check: Option<TtlCheck>,
}

/// The reply to an executed command.
pub struct ClientReply<'a> {
    /// The reply to the command.
    pub reply: Reply,
    /// The certificate of the reply (`docs/internals/writes.md`, *Certificates*).
    pub certificate: Certificate,
    /// The level that was met, and the tentative writes that the reply depends on.
    pub achieved: &'a Achieved,
    /// Whether the write had been sent before. Then this may be the reply to its first application.
    pub is_repeated: bool,
}

/// The meaning of such a reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyMeaning {
    /// The command succeeded.
    Succeeded,
    /// The command returned an error and had no effect.
    Rejected,
}

impl ClientRequest {
    fn of(call: Call) -> ClientRequest {
        ClientRequest {
            command: call.parsed(),
            call,
            level: None,
            settled: false,
            checked: Vec::new(),
            ttl_check: None,
        }
    }

    /// Whether it is `MGET` or `MSET`, whose replies have no version for each key.
    fn is_on_several_keys(&self) -> bool {
        matches!(&self.call.commands()[0][0][..], b"MGET" | b"MSET")
    }

    /// Whether it can have a request ID, which requires a write to one shard.
    pub fn can_be_idempotent(&self) -> bool {
        matches!(self.command, Command::Write { .. })
    }

    /// Whether it may change anything.
    pub fn is_write(&self) -> bool {
        matches!(
            self.command,
            Command::Write { .. } | Command::MSet { .. } | Command::Del { .. } | Command::FlushAll
        )
    }

    /// Whether it makes sense at a weak level, and the history can record it.
    pub fn can_be_weak(&self) -> bool {
        match &self.command {
            _ if self.is_on_several_keys() => false,
            Command::Read { .. } => true,
            Command::Write { write, .. } => write.clone().into_tentative(0).is_some(),
            _ => false,
        }
    }

    /// The keys by which it is checked.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.checked.iter().map(|checked| checked.key.as_str())
    }

    /// The values that it pushes to lists: key and value.
    pub fn pushes(&self) -> Vec<(Bytes, Bytes)> {
        match &self.command {
            Command::Write { write: Write::List(ListWrite::Push { key, values, .. }), .. } => {
                values.iter().map(|value| (key.clone(), value.clone())).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Restricts the request to this level.
    fn at(self, level: Level) -> ClientRequest {
        ClientRequest { level: Some(level), ..self }
    }

    /// A request that imports another session.
    pub fn resume(token: Bytes) -> ClientRequest {
        ClientRequest::of(Call::new("SESSION RESUME").arg(token)).at(Level::Linearizable)
    }

    /// Its initial history records, one for each checked key.
    pub fn records(&self, client: &str, invoke_ns: u64) -> impl Iterator<Item = Record> {
        self.checked.iter().map(move |checked| {
            let mut record = Record::invoked(client, checked.op, checked.key.clone(), invoke_ns);
            record.value = checked.value.clone();
            record.expect = checked.expect.clone();
            record.settled = self.settled;
            record
        })
    }
}

/// Draws operations and reads replies.
pub struct Chooser {
    params: WorkloadParams,
    random: Random,
    values: u64,
    seen: BTreeMap<String, Option<String>>,
    used: BTreeSet<String>,
    used_weakly: BTreeSet<String>,
    lives: TtlKeys,
}

impl Chooser {
    /// A chooser with its own random stream.
    pub fn new(params: WorkloadParams, random: Random) -> Chooser {
        let lives = TtlKeys::new(random.fork("brief", 0));
        Chooser {
            params,
            random,
            lives,
            values: 0,
            seen: BTreeMap::new(),
            used: BTreeSet::new(),
            used_weakly: BTreeSet::new(),
        }
    }

    /// Draws an operation.
    pub fn choose(&mut self, now: Instant) -> ClientRequest {
        if self.params.checks_expiry && self.lives.has_a_turn() {
            return self.lives.choose(now);
        }
        let epoch = self.epoch(now);
        let reads = self.random.below(100) < self.params.reads_percent;
        let hot = self.random.below(self.params.hot_keys);
        if let Some(family) = self.params.focus
            && self.random.chance(7, 8)
        {
            return self.on_family(family, &epoch, hot, reads);
        }
        let family = self.random.below(100);
        if self.params.weak.is_on() && self.random.chance(1, 6) {
            return match self.random.below(12) {
                which if which < 4 || self.params.starts_after_disaster => {
                    self.on_family(KeyFamily::Numbers, &epoch, hot, reads)
                }
                4 => self.on_odd(&format!("odd-{hot}")),
                _ => self.on_collection(hot, reads),
            };
        }
        match if self.params.starts_after_disaster { family % LATER_FAMILIES } else { family } {
            0..40 => self.on_family(KeyFamily::Registers, &epoch, hot, reads),
            40..55 => self.on_family(KeyFamily::Counters, &epoch, hot, reads),
            55..65 => self.on_list(format!("list-{epoch}-{hot}"), reads),
            65..80 => self.on_family(KeyFamily::Cold, &epoch, hot, reads),
            80..90 => self.on_several(&epoch, reads),
            90..99 => self.on_family(KeyFamily::Expiring, &epoch, hot, reads),
            _ => unchecked(if reads { "DBSIZE" } else { "KEYS counter-*" }),
        }
    }

    fn on_family(&mut self, family: KeyFamily, epoch: &str, hot: u64, reads: bool) -> ClientRequest {
        match family {
            KeyFamily::Registers => self.on_register(format!("register-{epoch}-{hot}"), reads),
            KeyFamily::Counters => self.on_counter(format!("counter-{epoch}-{hot}"), reads),
            KeyFamily::Numbers => self.on_mixed(format!("mixed-{epoch}-{hot}"), reads),
            KeyFamily::Collections => self.on_collection(hot, reads),
            KeyFamily::Expiring => self.on_expiring(format!("expiring-{hot}"), reads),
            KeyFamily::Cold => {
                let cold = self.random.below(self.params.cold_keys);
                self.on_cold(format!("cold-{cold}"), reads)
            }
        }
    }

    /// The part of a hot key's name that changes.
    fn epoch(&self, now: Instant) -> String {
        if self.params.starts_after_disaster { "later".to_owned() } else { (now.0 / EPOCH_NS).to_string() }
    }

    /// Alternating writes and reads of one counter, for a client to pipeline.
    pub fn alternating(&mut self, now: Instant, hot: u64, count: u64) -> VecDeque<ClientRequest> {
        let key = format!("counter-{}-{hot}", self.epoch(now));
        self.used.insert(key.clone());
        let turn = |n| if n % 2 == 0 { increment(key.clone(), 1) } else { get(key.clone()) };
        (0..count).map(|n| turn(n).at(Level::Linearizable)).collect()
    }

    /// A write of one counter, which moves the session past the other shards, and sequential reads
    /// of all counters in turn.
    pub fn burst_of_reads(&mut self, now: Instant, hot: u64, count: u64) -> VecDeque<ClientRequest> {
        let epoch = self.epoch(now);
        let key = |n: u64| format!("counter-{epoch}-{}", (hot + n) % self.params.hot_keys);
        self.used.extend((0..=count).map(key));
        let reads = (1..=count).map(|n| get(key(n)).at(Level::Sequential));
        [increment(key(0), 1).at(Level::Linearizable)].into_iter().chain(reads).collect()
    }

    /// Records that this operation is sent at a weak level: the contents of its keys are compared
    /// at the end.
    pub fn mark_weak(&mut self, asked: &ClientRequest) {
        self.used_weakly.extend(asked.keys().map(str::to_owned));
    }

    /// The reads that every node gets after quiescence: some of the keys that were written or read
    /// at weak levels, at every level.
    pub fn settled(&mut self) -> Vec<ClientRequest> {
        let mut keys: Vec<String> = std::mem::take(&mut self.used_weakly).into_iter().collect();
        self.random.shuffle(&mut keys);
        keys.truncate(SETTLED_KEYS);
        let at_all = |key: String| {
            Level::ALL.map(|level| ClientRequest { settled: true, ..get(key.clone()).at(level) })
        };
        keys.into_iter().flat_map(at_all).collect()
    }

    /// One more write for each client, and a read of every checked key that was ever used.
    pub fn final_requests(&mut self, clients: usize) -> Vec<ClientRequest> {
        let mut words: Vec<ClientRequest> = Vec::new();
        let name = if self.params.starts_after_disaster { "later" } else { "last" };
        for number in 0..clients {
            let value = self.value(0);
            words.push(set(format!("{name}-{number}"), value));
        }
        if self.params.weak.is_on() && clients > 0 {
            // Each client sends these in its own session, at the level that may have to wait for
            // what the session depends on.
            let key = || format!("{name}-counter");
            words.extend((0..clients).map(|_| increment(key(), 1).at(Level::Causal)));
            words.extend((0..clients).map(|_| get(key()).at(Level::Causal)));
            self.used.insert(key());
        }
        let used = std::mem::take(&mut self.used);
        words.extend(used.into_iter().map(get));
        words
    }

    fn value(&mut self, length: u64) -> String {
        self.values += 1;
        let mut value = format!("v{}", self.values);
        if length > value.len() as u64 {
            value.push('-');
            value.extend(std::iter::repeat_n('x', length as usize - value.len()));
        }
        value
    }

    fn on_register(&mut self, key: String, reads: bool) -> ClientRequest {
        self.used.insert(key.clone());
        if reads {
            return get(key);
        }
        let weak = self.params.weak;
        if weak.is_on() && self.random.below(100) < weak.deletes_percent {
            return delete(key);
        }
        let value = self.value(0);
        match self.random.below(10) {
            0..5 => set(key, value),
            5..9 => {
                // Seven times in eight the client expects the value that was seen last, otherwise
                // that the key is absent. So some swaps succeed and some do not.
                let expect = match self.seen.get(&key) {
                    Some(Some(seen)) if self.random.chance(7, 8) => Some(seen.clone()),
                    _ => None,
                };
                let condition = expect.as_ref().map_or("NX".to_owned(), |text| format!("IFEQ {text}"));
                checked(
                    &format!("SET {key} {value} {condition}"),
                    KeyOperation { key, op: OpName::Cas, value: Some(value), expect },
                )
            }
            _ => delete(key),
        }
    }

    /// Assignments and effects on one key: numbers that are set, added to and deleted.
    fn on_mixed(&mut self, key: String, reads: bool) -> ClientRequest {
        self.used.insert(key.clone());
        if reads {
            return get(key);
        }
        match self.random.below(4) {
            0 => {
                self.values += 1;
                let number = self.values * 1_000;
                set(key, number.to_string())
            }
            1 => delete(key),
            _ => {
                let delta = self.random.between(1, 3) as i64;
                increment(key, delta)
            }
        }
    }

    /// A number that is sometimes a string. Increments of the string are rejected, some only when
    /// they are resolved. Only replica equality is checked.
    fn on_odd(&mut self, key: &str) -> ClientRequest {
        unchecked(&match self.random.below(4) {
            0 => format!("SET {key} text"),
            1 => format!("SET {key} 7"),
            _ => format!("INCR {key}"),
        })
    }

    /// Operations on collections. Their contents are checked (`checkers::contents`), but not their
    /// replies. For sorted sets only replica equality is checked.
    fn on_collection(&mut self, hot: u64, reads: bool) -> ClientRequest {
        // Sets are drawn twice as often, because later writes soon mask an error in a set.
        let family = *self.random.pick(&[0, 1, 1, 2, 3]);
        let key = format!("collection-{family}-{hot}");
        let elements = if family == 1 { 2 } else { 4 };
        let element = format!("e{}", self.random.below(elements));
        let value = self.value(0);
        if reads {
            return unchecked(&match family {
                0 => format!("HGETALL {key}"),
                1 => format!("SMEMBERS {key}"),
                3 => format!("LRANGE {key} 0 -1"),
                _ => format!("ZSCORE {key} {element}"),
            });
        }
        unchecked(&match (family, self.random.below(5)) {
            (1, 0) if self.random.chance(3, 4) => format!("SREM {key} {element}"),
            (_, 0) => format!("DEL {key}"),
            (0, 1) => format!("HDEL {key} {element}"),
            (0, 2) => format!("HINCRBY {key} sum 3"),
            (0, _) => match format!("e{}", self.random.below(elements)) {
                other if other == element => format!("HSET {key} {element} {value}"),
                other => format!("HSET {key} {element} {value} {other} {}", self.value(0)),
            },
            (1, 1 | 2) => format!("SREM {key} {element}"),
            (1, _) => format!("SADD {key} {element}"),
            (3, 1) => format!("LPUSH {key} {value}"),
            (3, _) => format!("RPUSH {key} {value}"),
            (_, 1 | 2) => format!("ZREM {key} {element}"),
            (_, _) => {
                let score = self.random.below(100);
                let option = if self.random.chance(1, 3) { " INCR" } else { "" };
                format!("ZADD {key}{option} {score} {element}")
            }
        })
    }

    fn on_counter(&mut self, key: String, reads: bool) -> ClientRequest {
        self.used.insert(key.clone());
        if reads {
            return get(key);
        }
        let delta = self.random.between(1, 5) as i64 - 2;
        increment(key, delta)
    }

    fn on_list(&mut self, key: String, reads: bool) -> ClientRequest {
        self.used.insert(key.clone());
        if reads {
            return get(key);
        }
        let suffix = format!("{}.", self.value(0));
        checked(&format!("APPEND {key} {suffix}"), part(key, OpName::Append, Some(suffix)))
    }

    fn on_cold(&mut self, key: String, reads: bool) -> ClientRequest {
        self.used.insert(key.clone());
        if reads {
            return get(key);
        }
        if self.params.cold_deletes_percent > 0 && self.random.below(100) < self.params.cold_deletes_percent {
            return delete(key);
        }
        let length = self.random.below(self.params.cold_value_bytes);
        let value = self.value(length);
        set(key, value)
    }

    fn on_several(&mut self, epoch: &str, reads: bool) -> ClientRequest {
        let mut numbers: Vec<u64> = (0..6).collect();
        self.random.shuffle(&mut numbers);
        numbers.truncate(self.random.between(1, 4) as usize);
        let keys: Vec<String> = numbers.iter().map(|number| format!("several-{epoch}-{number}")).collect();
        self.used.extend(keys.iter().cloned());
        let (name, op) = if reads { ("MGET", OpName::Get) } else { ("MSET", OpName::Set) };
        let checked: Vec<KeyOperation> =
            keys.into_iter().map(|key| part(key, op, (!reads).then(|| self.value(0)))).collect();
        let arguments = checked.iter().flat_map(|it| [&it.key].into_iter().chain(&it.value));
        let call = arguments.cloned().fold(Call::new(name), Call::arg);
        ClientRequest { checked, ..ClientRequest::of(call) }
    }

    /// Reads a reply and completes the records of its request. An error describes a reply that no
    /// store could give.
    pub fn interpret(
        &mut self,
        asked: &ClientRequest,
        client_reply: ClientReply<'_>,
        now_ns: u64,
        mut records: Vec<&mut Record>,
    ) -> Result<ReplyMeaning, String> {
        let ClientReply { reply, certificate, achieved, is_repeated } = client_reply;
        if reply.is_error() {
            return Ok(ReplyMeaning::Rejected);
        }
        if let Some(ttl_check) = asked.ttl_check {
            self.lives.answered(ttl_check, asked.is_write(), &reply, now_ns)?;
        }
        for record in &mut records {
            record.status = Status::Ok;
            record.return_ns = Some(now_ns);
            record.as_of = Some(certificate.as_of.0);
            record.level = Some(achieved.level.name().to_owned());
            record.node = Some(format!("n{}", certificate.served_by));
            record_dots(record, achieved, is_repeated)?;
        }
        if asked.is_on_several_keys() {
            if let Reply::Array(values) = &reply {
                if values.len() != records.len() {
                    return Err(format!(
                        "requested {} keys, but received {} values",
                        records.len(),
                        values.len()
                    ));
                }
                for (record, value) in records.iter_mut().zip(values) {
                    record.value = text(value).ok_or_else(|| unexpected_reply(asked, &reply))?;
                }
            } else if !matches!(reply, Reply::Simple("OK")) {
                return Err(unexpected_reply(asked, &reply));
            }
            return Ok(ReplyMeaning::Succeeded);
        }
        let Some(record) = records.first_mut() else { return Ok(ReplyMeaning::Succeeded) };
        // What a batch has written is ordered at its commit time (`checkers::commit_times`). It
        // reports an earlier version only for a write with a request ID that has changed nothing.
        let is_earlier = (1..certificate.as_of.0).contains(&certificate.version.0);
        record.version = if achieved.is_batched && !is_earlier {
            asked.is_write().then_some(certificate.as_of.0)
        } else {
            Some(certificate.version.0)
        };
        match (record.op, &reply) {
            (OpName::Get, value) => {
                record.value = text(value).ok_or_else(|| unexpected_reply(asked, value))?
            }
            (OpName::Set, Reply::Simple("OK")) => {}
            (OpName::Cas, Reply::Simple("OK")) => record.swapped = Some(true),
            (OpName::Cas, Reply::Nil) => record.swapped = Some(false),
            (OpName::Del, Reply::Int(count @ 0..=1)) => record.swapped = Some(*count == 1),
            (OpName::Incr | OpName::Append, Reply::Int(result)) => record.result = Some(*result),
            _ => return Err(unexpected_reply(asked, &reply)),
        }
        if matches!(record.op, OpName::Get | OpName::Set) || record.swapped == Some(true) {
            self.seen.insert(record.key.clone(), record.value.clone());
        }
        Ok(ReplyMeaning::Succeeded)
    }
}

/// Records the tentative writes that a reply depends on. An error describes a reply that its level
/// does not allow.
fn record_dots(record: &mut Record, achieved: &Achieved, is_repeated: bool) -> Result<(), String> {
    let level = achieved.level;
    match (level.is_weak(), achieved.state) {
        (false, State::Tentative) => return Err(format!("a reply at {level} shows tentative state")),
        (false, State::Committed) => return Ok(()),
        (true, State::Committed) => {}
        (true, State::Tentative) => record.state = Some(Commitment::Tentative),
    }
    if record.op == OpName::Get {
        record.dots = achieved.dots.iter().map(in_history).collect();
        return Ok(());
    }
    let Some(dot) = achieved.dot else {
        if is_repeated {
            return Ok(());
        }
        return Err(format!("a write at {level} was acknowledged without its dot"));
    };
    if achieved.state == State::Committed {
        return Err(format!("a write at {level}, {dot}, was reported as committed when it was accepted"));
    }
    record.dots = vec![in_history(dot)];
    Ok(())
}

/// Converts a dot to its form in histories.
pub fn in_history(dot: proto::log::tentative::Dot) -> Dot {
    Dot { origin: dot.origin.to_string(), number: dot.number }
}

fn unexpected_reply(asked: &ClientRequest, reply: &Reply) -> String {
    format!("{} received the unexpected reply {reply:?}", asked.call)
}

/// A value of the history from a reply; `None` where the reply is neither bytes nor absent.
fn text(reply: &Reply) -> Option<Option<String>> {
    match reply {
        Reply::Nil => Some(None),
        Reply::Bulk(bytes) => Some(Some(String::from_utf8_lossy(bytes).into_owned())),
        _ => None,
    }
}

fn part(key: String, op: OpName, value: Option<String>) -> KeyOperation {
    KeyOperation { key, op, value, expect: None }
}

fn unchecked(line: &str) -> ClientRequest {
    ClientRequest::of(Call::new(line))
}

fn checked(line: &str, operation: KeyOperation) -> ClientRequest {
    ClientRequest { checked: vec![operation], ..unchecked(line) }
}

fn increment(key: String, delta: i64) -> ClientRequest {
    checked(&format!("INCRBY {key} {delta}"), part(key, OpName::Incr, Some(delta.to_string())))
}

fn delete(key: String) -> ClientRequest {
    checked(&format!("DEL {key}"), part(key, OpName::Del, None))
}

fn set(key: String, value: String) -> ClientRequest {
    checked(&format!("SET {key} {value}"), part(key, OpName::Set, Some(value)))
}

fn get(key: String) -> ClientRequest {
    checked(&format!("GET {key}"), part(key, OpName::Get, None))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::params::Params;

    #[test]
    fn every_written_value_is_unique_and_every_family_appears() {
        let mut params = Params::usual(1).workload;
        params.reads_percent = 30;
        let mut chooser = Chooser::new(params, Random::new(1));
        let mut values = BTreeSet::new();
        let mut families = BTreeSet::new();
        for at in 0..5_000 {
            let asked = chooser.choose(Instant(at * SECOND / 50));
            for checked in &asked.checked {
                families.insert(checked.key.split('-').next().unwrap().to_owned());
                if let (Some(value), true) = (&checked.value, checked.op != OpName::Incr) {
                    assert!(values.insert(value.clone()), "{value} twice");
                }
            }
        }
        assert_eq!(families.len(), 5);
        assert!(chooser.final_requests(3).len() > 50);
    }

    #[test]
    fn an_impossible_reply_is_an_error() {
        let mut chooser = Chooser::new(Params::usual(1).workload, Random::new(1));
        let asked = get("k".into());
        let mut record = Record::invoked("c", OpName::Get, "k", 1);
        let reply = Reply::Int(5);
        let certificate = Certificate::default();
        let achieved = &Achieved::default();
        let client_reply = ClientReply { reply, certificate, achieved, is_repeated: false };
        let answer = chooser.interpret(&asked, client_reply, 2, vec![&mut record]);
        assert!(answer.unwrap_err().contains("unexpected reply"));
    }
}
