//! Rows and parsers of the commands on keys of any type and on the keyspace.

use super::arguments::{integer, invalid_expire, is, of_keys, one_slot, read, syntax, write};
use super::number::parse_u64;
use super::strings::LAST_WALL_MS;
use super::{Family, Levels, PayloadCommand, Row, ServerCommand};
use crate::ids::Slot;
use crate::limits::{MAX_PATTERN_BYTES, MAX_SCAN_COUNT, SLOT_COUNT};
use crate::ops::{ExpireCondition, ItemPart, KeyRead, KeyWrite, Read, Step, TtlUnit, TypeFilter, Write};
use crate::request::command::Command;
use crate::scaling::Limit;
use crate::values::database::{Database, plain};
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

pub(super) const ROWS: &[Row] = &[
    Row::new("cluster|countkeysinslot", 3, &["stale"], Family::Data(count_in_slot))
        .docs("cluster", "3.0.0", "Counts the keys in a hash slot.")
        .syntax("slot")
        .levels(Levels::AllButCausal),
    Row::new("cluster|getkeysinslot", 4, &["stale"], Family::Data(keys_in_slot))
        .docs("cluster", "3.0.0", "Lists keys in a hash slot.")
        .syntax("slot count")
        .levels(Levels::AllButCausal),
    Row::new("conflicts", 2, &["readonly"], Family::Data(conflicts))
        .docs("quartet", "quartet", "Lists a key's recent superseded writes.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All)
        .acl(&["@keyspace"]),
    Row::new("copy", -3, &["write", "denyoom"], Family::Data(copy))
        .docs("generic", "6.2.0", "Duplicates a value under another key.")
        .syntax("source destination [DB destination-db] [REPLACE]")
        .keys(1, 2, 1, &["RO access", "OW update"])
        .levels(Levels::Strong),
    Row::new("dbsize", 1, &["readonly", "fast"], Family::Data(dbsize))
        .docs("server", "1.0.0", "Counts the keys in the selected database.")
        .levels(Levels::AllButCausal)
        .acl(&["@keyspace"]),
    Row::new("del", -2, &["write"], Family::Data(del))
        .docs("generic", "1.0.0", "Deletes keys.")
        .syntax("key...")
        .keys(1, -1, 1, &["RM delete"])
        .levels(Levels::All),
    Row::new("dump", 2, &["readonly"], Family::Payload(PayloadCommand::Dump))
        .docs("generic", "2.6.0", "Serializes a value in RDB format.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"]),
    Row::new("describe", -2, &["readonly"], Family::Data(describe))
        .docs("quartet", "quartet", "Returns the type, version, expiry and short value of each key.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO access"])
        .levels(Levels::Strong)
        .acl(&["@keyspace"]),
    Row::new("exists", -2, &["readonly", "fast"], Family::Data(exists))
        .docs("generic", "1.0.0", "Counts how many of the given keys exist.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("expire", -3, &["write", "fast"], Family::Data(expire))
        .docs("generic", "1.0.0", "Sets a key's TTL in seconds.")
        .syntax("key seconds [NX | XX | GT | LT]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["XX", "GT", "LT"])),
    Row::new("expireat", -3, &["write", "fast"], Family::Data(expireat))
        .docs("generic", "1.2.0", "Sets a key's expiry as Unix time in seconds.")
        .syntax("key unix-time-seconds [NX | XX | GT | LT]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["XX", "GT", "LT"])),
    Row::new("expiretime", 2, &["readonly", "fast"], Family::Data(expiretime))
        .docs("generic", "7.0.0", "Returns a key's expiry as Unix time in seconds.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("flushall", -1, &["write"], Family::Data(flush))
        .docs("server", "1.0.0", "Deletes all keys in all databases.")
        .syntax("[ASYNC | SYNC]")
        .levels(Levels::Strong)
        .acl(&["@keyspace", "@dangerous"]),
    Row::new("flushdb", -1, &["write"], Family::Data(flush))
        .docs("server", "1.0.0", "Deletes all keys in the selected database.")
        .syntax("[ASYNC | SYNC]")
        .levels(Levels::Strong)
        .acl(&["@keyspace", "@dangerous"]),
    Row::new("keys", 2, &["readonly"], Family::Data(keys))
        .docs("generic", "1.0.0", "Lists all keys that match a glob pattern.")
        .syntax("pattern")
        .levels(Levels::AllButCausal)
        .acl(&["@keyspace", "@dangerous"]),
    Row::new("memory|usage", -3, &["readonly"], Family::Data(memory_usage))
        .docs("server", "4.0.0", "Estimates the bytes that a key and its value use.")
        .syntax("key [SAMPLES count]")
        .keys(2, 2, 1, &["RO"])
        .levels(Levels::All)
        .acl(&[]),
    Row::new("move", 3, &["write", "fast"], Family::Data(move_key))
        .docs("generic", "1.0.0", "Moves a key to another database, unless it exists there.")
        .syntax("key db")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("object", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "generic",
        "2.2.3",
        "Inspects how a value is stored.",
    ),
    Row::new("object|encoding", 3, &["readonly"], Family::Data(object))
        .docs("generic", "2.2.3", "Returns the name of a value's encoding.")
        .syntax("key")
        .keys(2, 2, 1, &["RO"])
        .levels(Levels::All),
    Row::new("object|freq", 3, &["readonly"], Family::Data(object))
        .docs("generic", "4.0.0", "Returns how often a key was recently used, under an LFU policy.")
        .syntax("key")
        .keys(2, 2, 1, &["RO"])
        .levels(Levels::All),
    Row::new("object|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help)).docs(
        "generic",
        "6.2.0",
        "Lists the subcommands.",
    ),
    Row::new("object|idletime", 3, &["readonly"], Family::Data(object))
        .docs("generic", "2.2.3", "Returns the seconds since a key was used, or 0 under noeviction.")
        .syntax("key")
        .keys(2, 2, 1, &["RO"])
        .levels(Levels::All),
    Row::new("object|refcount", 3, &["readonly"], Family::Data(object))
        .docs("generic", "2.2.3", "Returns the count that Redis would report.")
        .syntax("key")
        .keys(2, 2, 1, &["RO"])
        .levels(Levels::All),
    Row::new("persist", 2, &["write", "fast"], Family::Data(persist))
        .docs("generic", "2.2.0", "Clears a key's TTL.")
        .syntax("key")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::All),
    Row::new("pexpire", -3, &["write", "fast"], Family::Data(pexpire))
        .docs("generic", "2.6.0", "Like EXPIRE, in milliseconds.")
        .syntax("key milliseconds [NX | XX | GT | LT]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["XX", "GT", "LT"])),
    Row::new("pexpireat", -3, &["write", "fast"], Family::Data(pexpireat))
        .docs("generic", "2.6.0", "Like EXPIREAT, in milliseconds.")
        .syntax("key unix-time-milliseconds [NX | XX | GT | LT]")
        .keys(1, 1, 1, &["RW update"])
        .levels(Levels::AllWithout(&["XX", "GT", "LT"])),
    Row::new("pexpiretime", 2, &["readonly", "fast"], Family::Data(pexpiretime))
        .docs("generic", "7.0.0", "Like EXPIRETIME, in milliseconds.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("pttl", 2, &["readonly", "fast"], Family::Data(pttl))
        .docs("generic", "2.6.0", "Like TTL, in milliseconds.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("randomkey", 1, &["readonly"], Family::Data(randomkey))
        .docs("generic", "1.0.0", "Picks a random key.")
        .levels(Levels::AllButCausal),
    Row::new("rename", 3, &["write"], Family::Data(rename))
        .docs("generic", "1.0.0", "Renames a key, replacing any key with the new name.")
        .syntax("key newkey")
        .keys(1, 2, 1, &["RW access delete", "OW update"])
        .levels(Levels::Strong),
    Row::new("renamenx", 3, &["write", "fast"], Family::Data(renamenx))
        .docs("generic", "1.0.0", "Renames a key unless the new name exists.")
        .syntax("key newkey")
        .keys(1, 2, 1, &["RW access delete", "OW insert"])
        .levels(Levels::Strong),
    Row::new("restore", -4, &["write", "denyoom"], Family::Payload(PayloadCommand::Restore))
        .docs("generic", "2.6.0", "Writes a value serialized by DUMP.")
        .syntax("key ttl value [REPLACE | ABSTTL | IDLETIME seconds | FREQ frequency]...")
        .keys(1, 1, 1, &["OW update"])
        .acl(&["@keyspace", "@dangerous"]),
    Row::new("scan", -2, &["readonly"], Family::Data(scan))
        .docs("generic", "2.8.0", "Pages through the keys with a cursor.")
        .syntax("cursor [MATCH pattern] [COUNT count] [TYPE type]")
        .levels(Levels::AllButCausal),
    Row::new("touch", -2, &["readonly", "fast"], Family::Data(exists))
        .docs("generic", "3.2.1", "Marks keys as used, and returns how many exist.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("ttl", 2, &["readonly", "fast"], Family::Data(ttl))
        .docs("generic", "1.0.0", "Returns a key's TTL in seconds.")
        .syntax("key")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("type", 2, &["readonly", "fast"], Family::Data(key_type))
        .docs("generic", "1.0.0", "Returns a key's data type.")
        .syntax("key")
        .keys(1, 1, 1, &["RO"])
        .levels(Levels::All),
    Row::new("unlink", -2, &["write", "fast"], Family::Data(del))
        .docs("generic", "4.0.0", "Same as DEL.")
        .syntax("key...")
        .keys(1, -1, 1, &["RM delete"])
        .levels(Levels::All),
    Row::new("watch", -2, &["noscript", "loading", "stale", "fast", "allow_busy"], Family::Data(watch))
        .docs("transactions", "2.2.0", "Aborts the next EXEC if one of the keys changes first.")
        .syntax("key...")
        .keys(1, -1, 1, &["RO"]),
];

fn del(_: &Row, argv: &[Bytes]) -> ParseResult {
    let keys = argv[1..].to_vec();
    Ok(match one_slot(keys.iter()) {
        Some(slot) => Command::Write { slot, write: Write::Key(KeyWrite::Del { keys }) },
        None => Command::Del { keys },
    })
}

fn exists(_: &Row, argv: &[Bytes]) -> ParseResult {
    let keys = argv[1..].to_vec();
    Ok(match one_slot(keys.iter()) {
        Some(slot) => Command::Read { slot, read: Read::Key(KeyRead::Exists { keys }) },
        None => Command::Exists { keys },
    })
}

fn describe(_: &Row, argv: &[Bytes]) -> ParseResult {
    Ok(Command::Items { keys: argv[1..].to_vec(), part: ItemPart::Summary })
}

/// `CONFLICTS key`
fn conflicts(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Key(KeyRead::Conflicts { key: argv[1].clone() }))
}

fn key_type(_: &Row, argv: &[Bytes]) -> ParseResult {
    read(&argv[1], Read::Key(KeyRead::Type { key: argv[1].clone() }))
}

fn expire_condition(options: &[Bytes]) -> Result<ExpireCondition, Reply> {
    let mut condition = ExpireCondition::default();
    for word in options {
        if is(word, "NX") {
            condition.nx = true;
        } else if is(word, "XX") {
            condition.xx = true;
        } else if is(word, "GT") {
            condition.gt = true;
        } else if is(word, "LT") {
            condition.lt = true;
        } else {
            return Err(Reply::error(format!("ERR Unsupported option {}", String::from_utf8_lossy(word))));
        }
    }
    if condition.nx && (condition.xx || condition.gt || condition.lt) {
        return Err(Reply::error("ERR NX and XX, GT or LT options at the same time are not compatible"));
    }
    if condition.gt && condition.lt {
        return Err(Reply::error("ERR GT and LT options at the same time are not compatible"));
    }
    Ok(condition)
}

fn expire_after(row: &Row, argv: &[Bytes], unit_ms: i64) -> ParseResult {
    let condition = expire_condition(&argv[3..])?;
    match integer(&argv[2])?.checked_mul(unit_ms) {
        Some(after_ms) if after_ms <= i64::MAX - LAST_WALL_MS => {
            write(&argv[1], Write::Key(KeyWrite::ExpireAfter { key: argv[1].clone(), after_ms, condition }))
        }
        _ => Err(invalid_expire(row.name)),
    }
}

fn expire_at(row: &Row, argv: &[Bytes], unit_ms: i64) -> ParseResult {
    let condition = expire_condition(&argv[3..])?;
    let at_ms = integer(&argv[2])?.checked_mul(unit_ms).ok_or_else(|| invalid_expire(row.name))?;
    write(&argv[1], Write::Key(KeyWrite::ExpireAt { key: argv[1].clone(), at_ms, condition }))
}

fn expire(row: &Row, argv: &[Bytes]) -> ParseResult {
    expire_after(row, argv, 1000)
}

fn pexpire(row: &Row, argv: &[Bytes]) -> ParseResult {
    expire_after(row, argv, 1)
}

fn expireat(row: &Row, argv: &[Bytes]) -> ParseResult {
    expire_at(row, argv, 1000)
}

fn pexpireat(row: &Row, argv: &[Bytes]) -> ParseResult {
    expire_at(row, argv, 1)
}

fn time_to_live(argv: &[Bytes], unit: TtlUnit) -> ParseResult {
    read(&argv[1], Read::Key(KeyRead::Ttl { key: argv[1].clone(), unit }))
}

fn ttl(_: &Row, argv: &[Bytes]) -> ParseResult {
    time_to_live(argv, TtlUnit::Seconds)
}

fn pttl(_: &Row, argv: &[Bytes]) -> ParseResult {
    time_to_live(argv, TtlUnit::Milliseconds)
}

fn expiretime(_: &Row, argv: &[Bytes]) -> ParseResult {
    time_to_live(argv, TtlUnit::UnixSeconds)
}

fn pexpiretime(_: &Row, argv: &[Bytes]) -> ParseResult {
    time_to_live(argv, TtlUnit::UnixMilliseconds)
}

fn persist(_: &Row, argv: &[Bytes]) -> ParseResult {
    write(&argv[1], Write::Key(KeyWrite::Persist { key: argv[1].clone() }))
}

fn rename_to(argv: &[Bytes], only_if_absent: bool) -> ParseResult {
    let from = argv[1].clone();
    let to = argv[2].clone();
    Ok(of_keys(argv[1..3].iter(), Step::Write(Write::Key(KeyWrite::Rename { from, to, only_if_absent }))))
}

fn rename(_: &Row, argv: &[Bytes]) -> ParseResult {
    rename_to(argv, false)
}

fn renamenx(_: &Row, argv: &[Bytes]) -> ParseResult {
    rename_to(argv, true)
}

fn database(argument: &[u8]) -> Result<Database, Reply> {
    let number = integer(argument)?;
    if i32::try_from(number).is_err() {
        return Err(super::arguments::not_between(i32::MIN, i32::MAX));
    }
    Database::selected(number).ok_or_else(|| Reply::error("ERR DB index is out of range"))
}

/// The DB and REPLACE options of COPY.
fn copy_options(argv: &[Bytes]) -> Result<(Option<Database>, bool), Reply> {
    let mut target = None;
    let mut replace = false;
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        if is(word, "REPLACE") {
            replace = true;
        } else if is(word, "DB") {
            target = Some(database(rest.next().ok_or_else(syntax)?)?);
        } else {
            return Err(syntax());
        }
    }
    Ok((target, replace))
}

impl Row {
    /// The database that a valid MOVE or COPY names.
    pub(crate) fn target_database(&self, argv: &[Bytes]) -> Option<Database> {
        match self.name {
            "move" => database(&argv[2]).ok(),
            "copy" => copy_options(argv).ok()?.0,
            _ => None,
        }
    }
}

/// The stored name that `key` has in `target`. It must differ from `source`.
fn destination(source: &Bytes, key: &Bytes, target: Database) -> Result<Bytes, Reply> {
    let key = key.slice_ref(plain(key));
    super::check_key(&key, target)?;
    let stored = target.stored(&key);
    if stored == source {
        return Err(Reply::error("ERR source and destination objects are the same"));
    }
    Ok(stored)
}

fn copy(_: &Row, argv: &[Bytes]) -> ParseResult {
    let from = argv[1].clone();
    let (target, replace) = copy_options(argv)?;
    let to = destination(&from, &argv[2], target.unwrap_or(Database::of(&from)))?;
    let keys = vec![from.clone(), to.clone()];
    Ok(Command::of_keys(keys, Step::Write(Write::Key(KeyWrite::Copy { from, to, replace }))))
}

fn move_key(_: &Row, argv: &[Bytes]) -> ParseResult {
    let from = argv[1].clone();
    let to = destination(&from, &from, database(&argv[2])?)?;
    let keys = vec![from.clone(), to.clone()];
    Ok(Command::of_keys(keys, Step::Write(Write::Key(KeyWrite::Move { from, to }))))
}

fn bounded_pattern(argument: &Bytes) -> Result<Bytes, Reply> {
    if argument.len() > Limit::Pattern.of(MAX_PATTERN_BYTES) {
        return Err(super::SizeLimit::Pattern.error());
    }
    Ok(argument.clone())
}

fn keys(_: &Row, argv: &[Bytes]) -> ParseResult {
    Ok(Command::Keys { pattern: bounded_pattern(&argv[1])? })
}

fn scan(_: &Row, argv: &[Bytes]) -> ParseResult {
    let cursor = parse_u64(&argv[1]).ok_or_else(|| Reply::error("ERR invalid cursor"))?;
    let mut count = 10;
    let mut pattern = None;
    let mut type_filter = None;
    let mut rest = argv[2..].iter();
    while let Some(word) = rest.next() {
        let argument = rest.next().ok_or_else(syntax)?;
        if is(word, "COUNT") {
            count = match integer(argument)? {
                ..1 => return Err(syntax()),
                count => u32::try_from(count).unwrap_or(u32::MAX).min(MAX_SCAN_COUNT),
            };
        } else if is(word, "MATCH") {
            pattern = Some(bounded_pattern(argument)?);
        } else if is(word, "TYPE") {
            type_filter = Some(TypeFilter(argument.clone()));
        } else {
            return Err(syntax());
        }
    }
    Ok(Command::Scan { cursor, count, pattern, type_filter })
}

fn randomkey(_: &Row, _: &[Bytes]) -> ParseResult {
    Ok(Command::RandomKey)
}

fn dbsize(_: &Row, _: &[Bytes]) -> ParseResult {
    Ok(Command::DbSize)
}

fn flush(row: &Row, argv: &[Bytes]) -> ParseResult {
    match &argv[1..] {
        [] => {}
        [word] if is(word, "SYNC") || is(word, "ASYNC") => {}
        _ => return Err(syntax()),
    }
    Ok(if row.name == "flushall" { Command::FlushAll } else { Command::FlushMain })
}

fn watch(_: &Row, argv: &[Bytes]) -> ParseResult {
    Ok(Command::Watch { keys: argv[1..].to_vec() })
}

fn object(row: &Row, argv: &[Bytes]) -> ParseResult {
    let subcommand = row.name.rsplit('|').next().expect("rsplit yields at least one part");
    let key = argv[2].clone();
    let object = match subcommand {
        "encoding" => KeyRead::Encoding { key },
        _ => KeyRead::Object { key, subcommand: Bytes::from_static(subcommand.as_bytes()) },
    };
    read(&argv[2], Read::Key(object))
}

fn memory_usage(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut rest = argv[3..].iter();
    while let Some(word) = rest.next() {
        if !is(word, "SAMPLES") || integer(rest.next().ok_or_else(syntax)?)? < 0 {
            return Err(syntax());
        }
    }
    read(&argv[2], Read::Key(KeyRead::MemoryUsage { key: argv[2].clone() }))
}

fn slot(argument: &[u8]) -> Result<Slot, Reply> {
    match integer(argument)?.try_into() {
        Ok(slot) if slot < SLOT_COUNT => Ok(Slot(slot)),
        _ => Err(Reply::error("ERR Invalid slot")),
    }
}

fn count_in_slot(_: &Row, argv: &[Bytes]) -> ParseResult {
    let slot = slot(&argv[2])?;
    Ok(Command::Read { slot, read: Read::Key(KeyRead::CountInSlot { slot }) })
}

fn keys_in_slot(_: &Row, argv: &[Bytes]) -> ParseResult {
    let slot = slot(&argv[2])?;
    let count = integer(&argv[3])?;
    if count < 0 {
        return Err(Reply::error("ERR Invalid number of keys"));
    }
    let count = u32::try_from(count).unwrap_or(u32::MAX);
    Ok(Command::Read { slot, read: Read::Key(KeyRead::KeysInSlot { slot, count }) })
}
