//! `migrate check`: reports what a migration would not carry over. It changes nothing.
//!
//! It looks at the type and size of every key, and reads large keys and streams in full. The memory
//! for the others is estimated from a sample. Some keys of each encoding (`samples`) also pass
//! through the decoder of the copy.

use super::arguments::Check;
use super::reader::Reader;
use super::samples::{Sample, Samples};
use super::source::{Info, Source, items, setting};
use super::translate::{Filter, selectable};
use crate::import::collector::KeyInfo;
use crate::import::connection::{Connection, RequestError};
use crate::import::item::{ImportItem, Subject};
use crate::import::{commands, rdb};
use crate::limits::{MAX_MIGRATION_DIFFERENCES, MAX_MIGRATION_SAMPLE_BYTES};
use crate::parts::{Content, Kind, Part, field, words};
use console::connect::{self, access::Access, reply::text_of};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use console::terminal::progress::{Progress, keys};
use console::terminal::values::size;
use proto::commands::{alternative_to, lookup};
use proto::hlc::Timestamp;
use proto::limits::{MAX_KEY_BYTES, MAX_LARGE_VALUE_BYTES};
use proto::ops::Step;
use quartet_client::{Bytes, Reply};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use storage::state::ShardState;

/// A key with more elements than `MEMORY USAGE` examines here is larger than this.
const LARGE_BYTES: i64 = 128 * 1024;
const SIZE: &str = "MEMORY USAGE KEY SAMPLES 8192";
const SAMPLED_KEYS: u64 = 5_000;
const FIELD_EXPIRY_BYTES: u64 = 64;
const ADVISED_BACKLOG_BYTES: u64 = 64 * 1024 * 1024;
/// Operators, replicas and this check send these, and applications do not depend on them.
const OPERATIONAL: &str = "acl cluster config failover latency lolwut memory migrate module psync replicaof restore-asking shutdown slaveof spexpiretime";
/// The settings that mean the same in Quartet, with their defaults. `maxmemory` does not: the data
/// has another size, and may come from several primaries.
const SETTINGS: [(&str, &str); 4] = [
    ("maxmemory-policy", "noeviction"),
    ("notify-keyspace-events", ""),
    ("timeout", "0"),
    ("slowlog-log-slower-than", "10000"),
];

#[derive(Default)]
struct Report {
    problems: BTreeSet<String>,
    /// Those about keys that are not listed.
    more_problems: u64,
    has_key_problems: bool,
    advice: BTreeSet<String>,
    keys: u64,
    /// For each database: the cluster's memory for the keys that were read in full, and the
    /// source's memory for the others.
    database_bytes: BTreeMap<u64, (u64, u64)>,
    /// The memory for a sample of those, on the source and in the cluster.
    sample_bytes: (u64, u64),
    /// The keys of the current primary that are to be decoded.
    samples: Samples,
}

pub(super) fn run(Check { skip, psync_command, sides }: &Check) -> Result<Exit, Failure> {
    let mut source = Source::open(sides)?;
    let mut report = Report::default();
    let mut progress = Progress::new(false);
    let primaries = source.primaries()?;
    for primary in &primaries {
        let mut reader = Reader::open(&source.address(&primary.at), source.timeout)?;
        let replication = Info::of(reader.server(), "replication")?;
        replication.require_current(&primary.at)?;
        if replication.is_replica() {
            report.advice.insert(
                "note: the source is a replica; its primary may have other settings, users and commands, and `finish` needs the primary's URL"
                    .to_owned(),
            );
        }
        if psync_command.is_none() {
            report.problems.extend(source.psync_obstacle(&primary.at)?);
        }
        report.inspect_commands(reader.server(), !skip.is_empty())?;
        report.inspect_server(reader.server())?;
        let total: u64 = Info::of(reader.server(), "keyspace")?.counts("db").map(|(_, keys)| keys).sum();
        let mut scan = reader.scan()?;
        while let Some((database, mut names)) = reader.next_page(&mut scan)? {
            names.retain(|name| !Filter::new(skip, None).skips(name));
            report.inspect_keys(&mut reader, database, names, total / SAMPLED_KEYS + 1)?;
            progress.show(format_args!("{} checked", keys(report.keys)));
        }
        report.decode_samples(&mut reader)?;
        if primary.slots.is_some() {
            report
                .advice
                .insert("carry over: CONFIG SET cluster-node-scope yes, for cluster clients".to_owned());
        }
    }
    drop(progress);
    let ratio = report.sample_bytes.1.max(1) as f64 / report.sample_bytes.0.max(1) as f64;
    let estimate = |(measured, other): (u64, u64)| measured + (other as f64 * ratio) as u64;
    let sizes: BTreeMap<u64, u64> =
        report.database_bytes.iter().map(|(number, bytes)| (*number, estimate(*bytes))).collect();
    let bytes = sizes.values().sum();
    report.inspect_target(&sides.access, &sizes)?;
    output::print(format_args!("source: {}, with {}", source.name(), keys(report.keys)))?;
    output::print(format_args!(
        "memory: about {} of --memory-limit on a node that has all shards",
        size(bytes)
    ))?;
    report.advice.iter().try_for_each(|line| output::print(format_args!("{line}")))?;
    report.problems.iter().try_for_each(|line| output::print(format_args!("problem: {line}")))?;
    if report.more_problems > 0 {
        output::print(format_args!("problem: {} more like these", report.more_problems))?;
    }
    if !report.problems.is_empty() {
        let skipping = if report.has_key_problems { ", or leave keys out with --skip PATTERN" } else { "" };
        return Err(super::rejected(format!("not everything would work; remove the causes{skipping}")));
    }
    output::print(format_args!("no problems found; next: `quartet migrate follow`"))?;
    Ok(Exit::Done)
}

impl Report {
    /// Adds a problem of a key.
    fn add_problem(&mut self, text: String) {
        self.has_key_problems = true;
        if self.problems.len() < MAX_MIGRATION_DIFFERENCES {
            self.problems.insert(text);
        } else {
            self.more_problems += 1;
        }
    }

    /// The statistics do not tell on which keys a command was used, or when.
    fn inspect_commands(&mut self, server: &mut Connection, skips_keys: bool) -> Result<(), Failure> {
        for (name, calls) in Info::of(server, "commandstats")?.counts("cmdstat_") {
            let is_operational = OPERATIONAL.split(' ').any(|known| name.split('|').next() == Some(known));
            if calls > 0 && !is_operational && lookup(name.as_bytes()).is_none() {
                let alternative = alternative_to(name).map(|text| format!("; {text}")).unwrap_or_default();
                let name = name.to_uppercase().replace('|', " ");
                let used = format!("clients have used {name}, which Quartet lacks{alternative}");
                if skips_keys {
                    self.advice.insert(format!("note: {used}; make sure that only skipped keys need it"));
                } else {
                    self.problems.insert(format!(
                        "{used}; once they have stopped, run CONFIG RESETSTAT on the source"
                    ));
                }
            }
        }
        Ok(())
    }

    fn inspect_server(&mut self, server: &mut Connection) -> Result<(), Failure> {
        if setting(server, "maxmemory")?.is_some_and(|limit| limit != "0") {
            self.advice.insert(
                "note: do not copy the source's maxmemory; choose a limit above the estimate, or keys are evicted".to_owned(),
            );
        }
        for (name, default) in SETTINGS {
            self.advice.extend(match setting(server, name)? {
                None => Some("note: CONFIG is not allowed, so settings were not read, and `finish` needs --writers-stopped".to_owned()),
                Some(value) => (value != default).then(|| format!("carry over: CONFIG SET {name} {value}")),
            });
        }
        if let bytes @ ..ADVISED_BACKLOG_BYTES = Info::of(server, "replication")?.number("repl_backlog_size")
        {
            self.advice.insert(format!(
                "note: `follow` copies everything again if it misses {} of writes; see repl-backlog-size",
                size(bytes)
            ));
        }
        let mut unread = Vec::new();
        let mut list = |command: &[&[u8]], what: &'static str| {
            let reply = server.send(words(command))?;
            unread.extend(reply.is_error().then_some(what));
            Ok::<_, Failure>(items(reply))
        };
        let users: Vec<String> =
            list(&[b"ACL", b"USERS"], "users (ACL USERS)")?.iter().filter_map(text_of).collect();
        let others: Vec<String> = users.into_iter().filter(|name| name != "default").collect();
        if !others.is_empty() {
            self.advice.insert(format!(
                "carry over: the users {}; give their lines of ACL LIST to `quartet users apply`, without that of `default`, which would replace the cluster's password",
                others.join(", ")
            ));
        }
        for name in list(&[b"MODULE", b"LIST"], "modules (MODULE LIST)")?
            .iter()
            .filter_map(|module| field(module, "name"))
            .filter(|name| ![&b"lua"[..], b"vectorset", b"ReJSON", b"json"].contains(&&name[..]))
        {
            self.advice.insert(format!(
                "note: the source has the module {}, which Quartet does not have; if it saves data of its own, `follow` needs --skip for that",
                String::from_utf8_lossy(&name)
            ));
        }
        self.advice.extend(
            unread
                .iter()
                .map(|what| format!("note: the source has not listed its {what}; check them yourself")),
        );
        Ok(())
    }

    /// Inspects a page of keys. Every `interval`-th small one is in the sample.
    fn inspect_keys(
        &mut self,
        reader: &mut Reader,
        database: u64,
        names: Vec<Bytes>,
        interval: u64,
    ) -> Result<(), Failure> {
        if let (Err(why), [_, ..]) = (selectable(database), &names[..]) {
            self.add_problem(format!("database {database} has keys, but {why}"));
        }
        let mut whole = Vec::new();
        let mut sample = Vec::new();
        let replies = reader.each("TYPE KEY", &names)?.into_iter().zip(reader.each(SIZE, &names)?);
        let encodings = reader.each("OBJECT ENCODING KEY", &names)?;
        for ((name, (kind, bytes)), encoding) in names.into_iter().zip(replies).zip(encodings) {
            self.keys += 1;
            let kind = text_of(&kind).as_deref().and_then(Kind::named);
            if let Some(kind) = kind {
                let bytes = if let Reply::Int(bytes) = bytes { bytes.unsigned_abs() } else { u64::MAX };
                let sample = Sample { database, name: name.clone(), bytes };
                self.samples.offer(encoding_name(kind, &encoding), sample);
            }
            match (kind, bytes) {
                _ if name.len() > MAX_KEY_BYTES => self.add_problem(
                    Subject::new(database, &name).issue(Exit::Rejected, "the key is longer than 64 KiB").text,
                ),
                (Some(kind), Reply::Int(bytes @ 0..LARGE_BYTES)) if kind != Kind::Stream => {
                    self.database_bytes.entry(database).or_default().1 += bytes as u64;
                    if self.keys.is_multiple_of(interval) {
                        self.sample_bytes.0 += bytes as u64;
                        sample.push(name);
                    }
                }
                _ => whole.push(name),
            }
        }
        for (name, length) in whole.iter().zip(reader.each("STRLEN KEY", &whole)?) {
            if let Reply::Int(bytes) = length
                && bytes > MAX_LARGE_VALUE_BYTES as i64
            {
                let why = format!(
                    "this string of {} would be copied, but one command can write or read only 64 MiB of it; use SETRANGE and GETRANGE",
                    size(bytes.unsigned_abs())
                );
                // It migrates whole, and is no problem if it is a bitmap or is edited in parts.
                let text = Subject::new(database, name).issue(Exit::Rejected, &why).text;
                self.advice.insert(format!("note: {text}"));
            }
        }
        let measured_bytes = self.measure(reader, &whole)?;
        self.database_bytes.entry(database).or_default().0 += measured_bytes;
        self.sample_bytes.1 += self.measure(reader, &sample)?;
        Ok(())
    }

    /// Reads keys, notes their problems, and returns the memory that they need.
    fn measure(&mut self, reader: &mut Reader, names: &[Bytes]) -> Result<u64, Failure> {
        let mut bytes = 0;
        reader.read(names, &mut |item| {
            bytes += self.inspect_item(item);
            Ok(())
        })?;
        Ok(bytes)
    }

    /// Notes the problems of an item, and returns the memory that it needs.
    fn inspect_item(&mut self, item: ImportItem) -> u64 {
        match item {
            ImportItem::Part(part) => match memory_of(&part) {
                Ok(bytes) => return bytes,
                Err(why) => {
                    self.add_problem(Subject::new(part.database, &part.key).issue(Exit::Rejected, &why).text)
                }
            },
            ImportItem::Issue(issue) => self.add_problem(issue.obstacle()),
            ImportItem::Library(_) => {}
        }
        0
    }

    /// Decodes the sample of each encoding, and notes those of which no key could be read.
    fn decode_samples(&mut self, reader: &mut Reader) -> Result<(), Failure> {
        for (encoding, samples) in std::mem::take(&mut self.samples).chosen() {
            let mut is_tested = false;
            for sample in samples {
                is_tested |= self.decode(reader, sample)?;
            }
            if !is_tested {
                self.advice.insert(format!(
                    "note: the copy's decoder was not tried on type {encoding}; that needs DUMP, MEMORY USAGE and a key of at most {}",
                    size(MAX_MIGRATION_SAMPLE_BYTES)
                ));
            }
        }
        Ok(())
    }

    /// Decodes a key's `DUMP`, and notes its problems. Returns whether the source has sent one.
    fn decode(&mut self, reader: &mut Reader, sample: Sample) -> Result<bool, Failure> {
        let Sample { database, name, .. } = sample;
        let payload = match reader.select(database)?.server().send(words(&[b"DUMP", &name])) {
            Ok(Reply::Bulk(payload)) => payload,
            Ok(_) | Err(RequestError::TooLong) => return Ok(false),
            Err(RequestError::Connection(failure)) => return Err(failure),
        };
        let owner = KeyInfo { database, key: name.clone(), expires_at_ms: None };
        let decoded = rdb::read_payload(&payload, owner, &mut |item| {
            self.inspect_item(item);
            Ok(())
        });
        if let Err(failure) = decoded {
            let why = failure.message.unwrap_or_default();
            self.add_problem(Subject::new(database, &name).issue(Exit::Rejected, &why).text);
        }
        Ok(true)
    }

    /// Checks the cluster, if there already is one.
    fn inspect_target(&mut self, access: &Access, sizes: &BTreeMap<u64, u64>) -> Result<(), Failure> {
        let addresses = connect::addresses(access)?;
        let connector = connect::connector(access)?;
        let Some(view) = addresses
            .iter()
            .find_map(|address| connect::view(address, &connector, Duration::from_secs(1)).ok())
        else {
            self.advice.insert(format!(
                "note: the target was not checked, because {} has not sent its status",
                addresses.join(", ")
            ));
            return Ok(());
        };
        let local = view.shards.iter().filter(|shard| shard.local.is_some()).count();
        let share = needed_bytes(sizes, local as u64, view.shards.len() as u64);
        if let Some(limit) = view.memory_limit_bytes.filter(|limit| *limit < share) {
            self.problems.insert(format!(
                "node {} needs about {}, but its memory limit is {}",
                view.node,
                size(share),
                size(limit)
            ));
        }
        if !view.migration.is_migrating() && super::target::Target::open(access)?.has_keys()? {
            self.problems.insert("the cluster is not empty".to_owned());
        }
        Ok(())
    }
}

/// Names a type with the reply to `OBJECT ENCODING`, which a source may reject.
fn encoding_name(kind: Kind, encoding: &Reply) -> String {
    match encoding {
        Reply::Bulk(encoding) => format!("{} ({})", kind.name(), String::from_utf8_lossy(encoding)),
        _ => kind.name().to_owned(),
    }
}

/// The memory for these databases on a node with `local` of all `shards`. A numbered database is in
/// one shard, and this node stands for those that get the largest.
fn needed_bytes(sizes: &BTreeMap<u64, u64>, local: u64, shards: u64) -> u64 {
    let largest = if local > 0 { sizes.range(1..).map(|(_, bytes)| *bytes).max().unwrap_or(0) } else { 0 };
    largest + (sizes.values().sum::<u64>() - largest) * local / shards
}

/// The memory of a part in a node's own data structures, or why a node would reject it.
fn memory_of(part: &Part) -> Result<u64, String> {
    if let Content::Expiries(fields) = &part.content {
        return Ok(FIELD_EXPIRY_BYTES * fields.len() as u64);
    }
    let (steps, 0) = commands::of(&part.key, part.content.clone(), part.number == 1) else {
        return Err(format!("it has {}", part.content.kind().oversized_elements()));
    };
    let expiry = part.expires_at_ms.map(|_| words(&[b"PEXPIREAT", &part.key, b"1"]));
    let mut state = ShardState::sparse(Timestamp::ZERO);
    for command in steps.into_iter().flatten().chain(expiry) {
        let parsed = proto::commands::parse(&command).map_err(|error| text_of(&error).unwrap_or_default())?;
        if let Some(Step::Write(write)) = parsed.into_step() {
            datatypes::apply(&mut state, Timestamp(1), &write);
        }
    }
    Ok(state.allocated_bytes())
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_numbered_database_is_not_spread_over_the_nodes() {
        let needed = |sizes: [(u64, u64); 2]| super::needed_bytes(&sizes.into(), 16, 32);
        assert_eq!((needed([(0, 900), (1, 100)]), needed([(0, 100), (1, 900)])), (550, 950));
    }
}
