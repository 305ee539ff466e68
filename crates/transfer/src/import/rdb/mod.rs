//! Reads RDB files of Redis and Valkey.
//!
//! This module handles keys, databases, expiries, function libraries and the checksum. `values`
//! reads each value with the crate `rdb`, `compression` a compressed file, and `inline` the
//! commands that a file may have between its keys.

mod compression;
mod inline;
#[cfg(test)]
mod tests;
mod values;

pub(crate) use inline::Inline;
pub(super) use values::expiring_members;

use super::collector::KeyInfo;
use super::item::{ImportItem, Issue, Sink};
use crate::parts::quoted;
use compression::Source;
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::limits::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use rdb::foreign::{self, KEY_METADATA};
use rdb::{Dialect, Format, Input, Text};
use std::io::BufRead;
use values::Values;

/// The length of the header: a name and the version.
pub(crate) const HEAD_BYTES: usize = 9;

/// Whether a file that begins with these bytes is an RDB file.
pub(crate) fn is_rdb(head: &[u8]) -> bool {
    has_header(head) || compression::is_compressed(head)
}

fn has_header(head: &[u8]) -> bool {
    let head = &head[..head.len().min(HEAD_BYTES)];
    let (name, version) = head.split_at(head.len().min(5));
    let digits = version.strip_prefix(b"Y").unwrap_or(version);
    (name == b"REDIS" || name == b"VALKE") && !digits.is_empty() && digits.iter().all(u8::is_ascii_digit)
}

/// Whether the RDB file that begins with these bytes declares itself the preamble of an AOF.
pub(crate) fn is_preamble(start: &[u8]) -> bool {
    let mut input = Input::new(start.get(HEAD_BYTES..).unwrap_or_default());
    while input.byte() == Ok(AUXILIARY) {
        if let (Ok(Text::Whole(name)), Ok(Text::Whole(value))) =
            (input.string(AUXILIARY_BYTES), input.string(AUXILIARY_BYTES))
            && matches!(&name[..], b"aof-preamble" | b"aof-base")
        {
            return value != "0";
        }
    }
    false
}

/// The opcode of an auxiliary field.
const AUXILIARY: u8 = 0xfa;
/// The longest name or value of an auxiliary field that is interpreted.
const AUXILIARY_BYTES: usize = 64;

/// What is known about a file after it was read.
pub(crate) struct Summary {
    /// Its length, including the checksum.
    pub(crate) bytes: u64,
    /// The database that is selected in the replication stream that follows it.
    pub(crate) stream_database: Option<u64>,
}

/// Why the reading of a file has paused.
pub(crate) enum Stop {
    /// This command applies to the keys so far.
    Command(Inline),
    End(Summary),
}

/// A file that is being read.
pub(crate) struct RdbFile<R: BufRead>(Reader<Source<R>>);

impl<R: BufRead> RdbFile<R> {
    /// Reads the header. Only the keys of `database` will be emitted, if one is given.
    pub(crate) fn open(from: R, database: Option<u64>, sink: &mut Sink<'_>) -> Result<RdbFile<R>, Failure> {
        let mut input = Input::new(Source::open(from)?);
        let head: [u8; HEAD_BYTES] = input.array()?;
        if !has_header(&head) {
            return Err(Failure::bad_input("not an RDB file: it does not begin with REDIS and a version"));
        }
        let dialect = if head.starts_with(b"VALKEY") { Dialect::Valkey } else { Dialect::Redis };
        let digits = head.iter().filter(|byte| byte.is_ascii_digit());
        let version = digits.fold(0, |version, digit| version * 10 + u32::from(digit - b'0'));
        let format = Format { dialect, version };
        if format.is_newer() {
            sink(ImportItem::Issue(Issue::notice(format!(
                "the version of the RDB file ({}) is newer than this release of Quartet; it is read unless it has an unknown type or opcode",
                String::from_utf8_lossy(&head)
            ))))?;
        }
        Ok(RdbFile(Reader::new(Values::new(input, format), database)))
    }

    /// Emits keys and function libraries up to the next command, or up to the checksum.
    pub(crate) fn read(&mut self, sink: &mut Sink<'_>) -> Result<Stop, Failure> {
        let RdbFile(reader) = self;
        if let Some(command) = reader.entries(sink)? {
            return Ok(Stop::Command(command));
        }
        let has_checksum = reader.values.format().version >= 5;
        let input = &mut reader.values.input;
        let computed = input.checksum();
        let written = if has_checksum { u64::from_le_bytes(input.array()?) } else { 0 };
        // Redis writes 0 if checksums are disabled.
        if written != 0 && written != computed {
            return Err(input.damaged("checksum mismatch; copy the file again").into());
        }
        let bytes = input.rest().finish()?.unwrap_or(input.position());
        if reader.has_protected_keys {
            sink(ImportItem::Issue(protected_keys()))?;
        }
        Ok(Stop::End(Summary { bytes, stream_database: reader.stream_database }))
    }
}

/// Reads a file without commands up to its checksum, and emits its function libraries and the keys
/// of one or all databases.
pub(crate) fn read(
    from: impl BufRead,
    database: Option<u64>,
    sink: &mut Sink<'_>,
) -> Result<Summary, Failure> {
    match RdbFile::open(from, database, sink)?.read(sink)? {
        Stop::End(summary) => Ok(summary),
        Stop::Command(Inline { at, database, words }) => Err(Failure::bad_input(format!(
            "the RDB file has the command {} for database {database} at byte {at}, which cannot be applied from a pipe; give the file's path, or {}",
            quoted(&words[0]),
            inline::ADVICE
        ))),
    }
}

/// Reads a file like [`read`], and returns whether it has commands. Those are not applied.
pub(super) fn check(from: impl BufRead, sink: &mut Sink<'_>) -> Result<bool, Failure> {
    let mut file = RdbFile::open(from, None, sink)?;
    let mut has_commands = false;
    while let Stop::Command(_) = file.read(sink)? {
        has_commands = true;
    }
    Ok(has_commands)
}

/// The notice for keys that `BLESS` protects from eviction. Their data is complete.
pub(crate) fn protected_keys() -> Issue {
    Issue::notice(
        "some keys have the flag NO-EVICT of BLESS, which is not copied; Quartet evicts keys only if its maxmemory-policy allows that"
            .to_owned(),
    )
}

fn open_payload(payload: &[u8]) -> Result<(Format, &[u8]), Failure> {
    rdb::open_payload(payload).ok_or_else(|| Failure::bad_input("the checksum of the payload is wrong"))
}

/// Reads a `DUMP` payload, and emits it as the value of this key.
pub(crate) fn read_payload(payload: &[u8], owner: KeyInfo, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let (format, value) = open_payload(payload)?;
    let mut values = Values::new(Input::new(value), format);
    let mut byte = values.input.byte()?;
    if (format.dialect, byte) == (Dialect::Redis, KEY_METADATA) {
        foreign::skip_key_metadata(&mut values.input)?;
        sink(without_metadata(&owner))?;
        byte = values.input.byte()?;
    }
    values.read(byte, Some(owner), sink)
}

fn without_metadata(owner: &KeyInfo) -> ImportItem {
    owner.subject().skipped("imported without the metadata that a module has attached")
}

/// Reads a `FUNCTION DUMP` payload, and emits its libraries.
pub(super) fn read_libraries(payload: &[u8], sink: &mut Sink<'_>) -> Result<(), Failure> {
    let (format, entries) = open_payload(payload)?;
    // They are the entries of a file, without its end marker.
    let input = Input::new(std::io::Read::chain(entries, &[0xff][..]));
    match Reader::new(Values::new(input, format), None).entries(sink)? {
        None => Ok(()),
        Some(_) => Err(Failure::bad_input("the payload is not from FUNCTION DUMP")),
    }
}

/// Reads the entries of a file.
struct Reader<R> {
    values: Values<R>,
    wanted: Option<u64>,
    /// The database that the next keys are in.
    current: u64,
    /// The field `repl-stream-db`.
    stream_database: Option<u64>,
    has_protected_keys: bool,
}

/// What the entries before a key say about it.
#[derive(Default)]
struct Attributes {
    expires_at_ms: Option<u64>,
    /// Whether a module has attached metadata.
    has_metadata: bool,
    /// Whether it must not be evicted.
    is_protected: bool,
}

impl<R: BufRead> Reader<R> {
    fn new(values: Values<R>, wanted: Option<u64>) -> Reader<R> {
        Reader { values, wanted, current: 0, stream_database: None, has_protected_keys: false }
    }

    /// Reads up to the next command, or up to the end marker.
    fn entries(&mut self, sink: &mut Sink<'_>) -> Result<Option<Inline>, Failure> {
        let is_redis = self.values.format().dialect == Dialect::Redis;
        let mut next = Attributes::default();
        loop {
            let input = &mut self.values.input;
            match input.byte()? {
                // End of file.
                0xff => return Ok(None),
                0xfe => self.current = input.number()?,
                0xfd => {
                    let seconds = i64::from(i32::from_le_bytes(input.array()?));
                    next.expires_at_ms = Some(u64::try_from(seconds * 1_000).unwrap_or(0));
                }
                0xfc => {
                    let ms = i64::from_le_bytes(input.array()?);
                    next.expires_at_ms = Some(u64::try_from(ms).unwrap_or(0));
                }
                // Hash table size hints.
                0xfb => skip_numbers(input, 2)?,
                AUXILIARY => {
                    let name = input.string(AUXILIARY_BYTES)?;
                    if let (Text::Whole(name), Text::Whole(value)) = (name, input.string(AUXILIARY_BYTES)?)
                        && name == "repl-stream-db"
                    {
                        self.stream_database = parse_u64(&value);
                    }
                }
                // LFU frequency and LRU idle time of the next key.
                0xf9 => input.skip(1)?,
                0xf8 => skip_numbers(input, 1)?,
                // The same for Redis Enterprise, among the keys in its memory.
                0x6b => skip_numbers(input, 1)?,
                // Auxiliary module data.
                0xf7 => {
                    let module = foreign::module_type(input.number()?);
                    skip_numbers(input, 2)?;
                    foreign::skip_module(input)?;
                    let issue = Issue::unsupported(format!(
                        "skipped data of module {module}: Quartet does not support that module"
                    ));
                    sink(ImportItem::Issue(Issue { name: Some(module.into()), ..issue }))?;
                }
                0xf5 => sink(match input.string(MAX_VALUE_BYTES)? {
                    Text::Whole(source) => ImportItem::Library(source),
                    Text::TooLong(length) => unsupported(format!(
                        "skipped a function library of {length} bytes (the limit is {MAX_VALUE_BYTES})"
                    )),
                })?,
                // A slot and the size of its tables.
                0xf4 => skip_numbers(input, 3)?,
                KEY_METADATA if is_redis => {
                    foreign::skip_key_metadata(input)?;
                    next.has_metadata = true;
                }
                0xf3 => slot_import(input, sink)?,
                0xf2 if is_redis => self.values.define_template()?,
                0xf2 => return Inline::read(input, self.current).map(Some),
                0xf1 if is_redis => next.is_protected = true,
                byte => self.key(byte, &std::mem::take(&mut next), sink)?,
            }
        }
    }

    fn key(&mut self, byte: u8, attributes: &Attributes, sink: &mut Sink<'_>) -> Result<(), Failure> {
        // No key follows an unknown opcode.
        self.values.kind_of(byte)?;
        let database = self.current;
        let owner = match self.values.input.string(MAX_KEY_BYTES)? {
            _ if self.wanted.is_some_and(|wanted| wanted != database) => None,
            Text::Whole(key) => Some(KeyInfo { database, key, expires_at_ms: attributes.expires_at_ms }),
            Text::TooLong(length) => {
                sink(unsupported(format!("skipped a key of {length} bytes (the limit is {MAX_KEY_BYTES})")))?;
                None
            }
        };
        if let Some(owner) = &owner {
            self.has_protected_keys |= attributes.is_protected;
            if attributes.has_metadata {
                sink(without_metadata(owner))?;
            }
        }
        self.values.read(byte, owner, sink)
    }
}

fn skip_numbers<R: BufRead>(input: &mut Input<R>, count: usize) -> Result<(), Failure> {
    Ok((0..count).try_for_each(|_| input.number().map(drop))?)
}

fn unsupported(text: String) -> ImportItem {
    ImportItem::Issue(Issue::unsupported(text))
}

/// A slot migration into this Valkey node: its name and ranges of slots.
fn slot_import<R: BufRead>(input: &mut Input<R>, sink: &mut Sink<'_>) -> Result<(), Failure> {
    input.skip_string()?;
    for _ in 0..input.number()? {
        let first = input.number()?;
        let last = input.number()?;
        sink(unsupported(format!(
            "slots {first} to {last} were migrating when the file was saved, so their keys may be incomplete; save it again after the migration"
        )))?;
    }
    Ok(())
}
