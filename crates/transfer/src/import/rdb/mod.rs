//! Reads RDB files of Redis and Valkey.
//!
//! The crate `rdb` decodes the values, and `collector` splits their elements into parts. This
//! module handles keys, databases, expiries, function libraries and the checksum.

#[cfg(test)]
mod tests;

use super::collector::{Collector, KeyInfo};
use super::item::{ImportItem, Issue, Sink};
use crate::parts::{Content, Kind};
use console::terminal::exit::Failure;
use proto::commands::number::parse_u64;
use proto::limits::{MAX_KEY_BYTES, MAX_STRING_BYTES, MAX_VALUE_BYTES};
use rdb::{Dialect, Input, SUPPORTED, Text, document, foreign};
use std::io::BufRead;

/// The length of the header: a name and the version.
pub(crate) const HEAD_BYTES: usize = 9;

/// Whether a file that begins with these bytes is an RDB file.
pub(crate) fn is_rdb(head: &[u8]) -> bool {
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

/// Reads a file up to its checksum, and emits its function libraries and the keys of one or all
/// databases.
pub(crate) fn read(
    from: impl BufRead,
    database: Option<u64>,
    sink: &mut Sink<'_>,
) -> Result<Summary, Failure> {
    let mut input = Input::new(from);
    let head: [u8; HEAD_BYTES] = input.array()?;
    if !is_rdb(&head) {
        return Err(Failure::bad_input("not an RDB file: it does not begin with REDIS and a version"));
    }
    let is_valkey = head.starts_with(b"VALKEY");
    let digits = head.iter().filter(|byte| byte.is_ascii_digit());
    let version = digits.fold(0, |version, digit| version * 10 + u32::from(digit - b'0'));
    let Some(dialect) = Dialect::of(version).filter(|dialect| (*dialect == Dialect::Valkey) == is_valkey)
    else {
        return Err(Failure::bad_input(format!(
            "the version of the RDB file ({}) is not supported, only those of {SUPPORTED}; import from the running server instead, with --from-redis",
            String::from_utf8_lossy(&head)
        )));
    };
    let mut reader = Reader { input, dialect, sink, wanted: database, current: 0, has_metadata: false };
    let stream_database = reader.entries()?;
    let computed = reader.input.checksum();
    if version >= 5 {
        let written = u64::from_le_bytes(reader.input.array()?);
        // Redis writes 0 if checksums are disabled.
        if written != 0 && written != computed {
            return Err(reader.input.damaged("checksum mismatch; copy the file again").into());
        }
    }
    Ok(Summary { bytes: reader.input.position(), stream_database })
}

fn open_payload(payload: &[u8]) -> Result<(Dialect, &[u8]), Failure> {
    rdb::open_payload(payload).ok_or_else(|| match rdb::payload_version(payload) {
        Some(version) if Dialect::of(version).is_none() => Failure::bad_input(format!(
            "the RDB version of the payload ({version}) is not supported, only those of {SUPPORTED}; copy from the running server instead, with `quartet import --from-redis`"
        )),
        _ => Failure::bad_input("the checksum of the payload is wrong"),
    })
}

/// Reads a `DUMP` payload, and emits it as the value of this key.
pub(crate) fn read_payload(payload: &[u8], owner: KeyInfo, sink: &mut Sink<'_>) -> Result<(), Failure> {
    let (dialect, value) = open_payload(payload)?;
    let input = Input::new(value);
    let mut reader = Reader { input, dialect, sink, wanted: None, current: 0, has_metadata: false };
    let kind = reader.input.byte()?;
    reader.value(kind, Some(owner))
}

/// Reads a `FUNCTION DUMP` payload, and emits its libraries.
pub(super) fn read_libraries(payload: &[u8], sink: &mut Sink<'_>) -> Result<(), Failure> {
    let (dialect, entries) = open_payload(payload)?;
    // They are the entries of a file, without its end marker.
    let input = Input::new(std::io::Read::chain(entries, &[0xff][..]));
    Reader { input, dialect, sink, wanted: None, current: 0, has_metadata: false }.entries().map(drop)
}

struct Reader<'a, 'b, R> {
    input: Input<R>,
    dialect: Dialect,
    sink: &'a mut Sink<'b>,
    wanted: Option<u64>,
    /// The database that the next keys are in.
    current: u64,
    /// Whether a module has attached metadata to the next key.
    has_metadata: bool,
}

impl<R: BufRead> Reader<'_, '_, R> {
    /// Reads up to the end marker, and returns the field `repl-stream-db`.
    fn entries(&mut self) -> Result<Option<u64>, Failure> {
        let mut stream_database = None;
        let mut expires_at_ms = None;
        loop {
            match self.input.byte()? {
                // End of file.
                0xff => return Ok(stream_database),
                0xfe => self.current = self.input.number()?,
                0xfd => {
                    let seconds = i64::from(i32::from_le_bytes(self.input.array()?));
                    expires_at_ms = Some(u64::try_from(seconds * 1_000).unwrap_or(0));
                }
                0xfc => {
                    let ms = i64::from_le_bytes(self.input.array()?);
                    expires_at_ms = Some(u64::try_from(ms).unwrap_or(0));
                }
                // Hash table size hints.
                0xfb => self.numbers(2)?,
                AUXILIARY => {
                    let name = self.input.string(AUXILIARY_BYTES)?;
                    if let (Text::Whole(name), Text::Whole(value)) =
                        (name, self.input.string(AUXILIARY_BYTES)?)
                        && name == "repl-stream-db"
                    {
                        stream_database = parse_u64(&value);
                    }
                }
                // LFU frequency and LRU idle time of the next key.
                0xf9 => self.input.skip(1)?,
                0xf8 => self.numbers(1)?,
                // The same for Redis Enterprise, among the keys in its memory.
                0x6b => self.numbers(1)?,
                // Auxiliary module data.
                0xf7 => {
                    let module = foreign::module_type(self.input.number()?);
                    self.numbers(2)?;
                    foreign::skip_module(&mut self.input)?;
                    let issue = Issue::unsupported(format!(
                        "skipped data of module {module}: Quartet does not support that module"
                    ));
                    (self.sink)(ImportItem::Issue(Issue { name: Some(module.into()), ..issue }))?;
                }
                0xf5 => match self.input.string(MAX_VALUE_BYTES)? {
                    Text::Whole(source) => (self.sink)(ImportItem::Library(source))?,
                    Text::TooLong(length) => self.unsupported(format!(
                        "skipped a function library of {length} bytes (the limit is {MAX_VALUE_BYTES})"
                    ))?,
                },
                // A slot and the size of its tables.
                0xf4 => self.numbers(3)?,
                0xf3 if self.dialect == Dialect::Redis => {
                    foreign::skip_key_metadata(&mut self.input)?;
                    self.has_metadata = true;
                }
                0xf3 => self.slot_import()?,
                kind => self.key(kind, expires_at_ms.take())?,
            }
        }
    }

    fn numbers(&mut self, count: usize) -> Result<(), Failure> {
        Ok((0..count).try_for_each(|_| self.input.number().map(drop))?)
    }

    fn unsupported(&mut self, text: String) -> Result<(), Failure> {
        (self.sink)(ImportItem::Issue(Issue::unsupported(text)))
    }

    /// A slot migration into this Valkey node: its name and ranges of slots.
    fn slot_import(&mut self) -> Result<(), Failure> {
        self.input.skip_string()?;
        for _ in 0..self.input.number()? {
            let first = self.input.number()?;
            let last = self.input.number()?;
            self.unsupported(format!(
                "slots {first} to {last} were migrating when the file was saved, so their keys may be incomplete; save it again after the migration"
            ))?;
        }
        Ok(())
    }

    fn key(&mut self, kind: u8, expires_at_ms: Option<u64>) -> Result<(), Failure> {
        let database = self.current;
        let has_metadata = std::mem::take(&mut self.has_metadata);
        let owner = match self.input.string(MAX_KEY_BYTES)? {
            _ if self.wanted.is_some_and(|wanted| wanted != database) => None,
            Text::Whole(key) => Some(KeyInfo { database, key, expires_at_ms }),
            Text::TooLong(length) => {
                self.unsupported(format!("skipped a key of {length} bytes (the limit is {MAX_KEY_BYTES})"))?;
                None
            }
        };
        if let Some(owner) = owner.as_ref().filter(|_| has_metadata) {
            (self.sink)(owner.subject().skipped("imported without the metadata that a module has attached"))?;
        }
        self.value(kind, owner)
    }

    fn value(&mut self, byte: u8, owner: Option<KeyInfo>) -> Result<(), Failure> {
        let kind = match self.dialect.kind_of(byte) {
            Some(rdb::Kind::List) => Kind::List,
            Some(rdb::Kind::Set) => Kind::Set,
            Some(rdb::Kind::Hash) => Kind::Hash,
            Some(rdb::Kind::SortedSet) => Kind::SortedSet,
            Some(rdb::Kind::Stream) => Kind::Stream,
            Some(rdb::Kind::String) => return self.string(owner),
            Some(rdb::Kind::Module) => {
                let id = self.input.number()?;
                if document::is_document(id) {
                    return self.document(id, owner);
                }
                self.foreign(owner, &foreign::describe(id))?;
                return Ok(foreign::skip_module(&mut self.input)?);
            }
            Some(rdb::Kind::Array) => {
                self.foreign(owner, "array")?;
                return Ok(foreign::skip_array(&mut self.input)?);
            }
            None => {
                return Err(Failure::bad_input(format!(
                    "unknown value type {byte} before byte {}: the server has an encoding that Quartet cannot read, or the data is damaged; copy from the running server instead, with `quartet import --from-redis`",
                    self.input.position()
                )));
            }
        };
        let mut collector = Collector::new(owner, kind, &mut *self.sink);
        rdb::read(&mut self.input, self.dialect, byte, &mut collector)?;
        collector.end()
    }

    fn string(&mut self, owner: Option<KeyInfo>) -> Result<(), Failure> {
        let max_bytes = if owner.is_some() { MAX_STRING_BYTES } else { 0 };
        let value = self.input.string(max_bytes)?;
        let Some(owner) = owner else { return Ok(()) };
        (self.sink)(match value {
            Text::Whole(value) if value.len() > MAX_VALUE_BYTES => {
                return owner.emit_long(value.len(), [(0, &value[..])].into_iter(), self.sink);
            }
            Text::Whole(value) => owner.part(1, Content::String(value)),
            Text::TooLong(length) => owner
                .subject()
                .skipped(&format!("skipped: its value has {length} bytes (the limit is {MAX_STRING_BYTES})")),
        })
    }

    fn document(&mut self, id: u64, owner: Option<KeyInfo>) -> Result<(), Failure> {
        let Some(owner) = owner else { return Ok(foreign::skip_module(&mut self.input)?) };
        let text = document::read(&mut self.input, id)?.map_err(|why| why.to_string());
        let content = text.and_then(|text| Content::of_document(&text));
        (self.sink)(match content {
            Ok(content) => owner.part(1, content),
            Err(why) => owner.subject().skipped(&format!("skipped: {why}")),
        })
    }

    fn foreign(&mut self, owner: Option<KeyInfo>, kind: &str) -> Result<(), Failure> {
        let Some(owner) = owner else { return Ok(()) };
        (self.sink)(owner.subject().unsupported_type(kind))
    }
}
