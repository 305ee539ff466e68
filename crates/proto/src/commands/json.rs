//! Rows and parsers of the `JSON.*` commands.

use super::arguments::{integer, is, of_keys, read, syntax, write, wrong_number};
use super::unsupported::not_supported;
use super::{Family, Levels, Row, ServerCommand, SizeLimit};
use crate::limits::MAX_PARSED_PATH_BYTES;
use crate::ops::{
    JsonChange, JsonEdit, JsonFormat, JsonProperty, JsonRead, JsonWrite, Presence, Read, Step, Write,
};
use crate::request::command::Command;
use crate::scaling::Limit;
use crate::values::json::{Number, Path, normalize};
use crate::values::reply::Reply;
use bytes::Bytes;

type ParseResult = Result<Command, Reply>;

const GROWS: &[&str] = &["write", "denyoom"];
const PATH_OF_NAMES: Levels = Levels::AllFor("a path of names");
const ROOT_OR_MEMBER: Levels = Levels::AllFor("the root or a top-level member");

pub(super) const ROWS: &[Row] = &[
    Row::new("json.arrappend", -4, GROWS, Family::Data(arrappend))
        .docs("json", "8.0.0", "Appends values to the arrays at a path.")
        .syntax("key path value...")
        .keys(1, 1, 1, &["RW access update"])
        .levels(PATH_OF_NAMES),
    Row::new("json.arrindex", -4, &["readonly"], Family::Data(arrindex))
        .docs("json", "8.0.0", "Finds a value in the arrays at a path.")
        .syntax("key path value [start [stop]]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.arrinsert", -5, GROWS, Family::Data(arrinsert))
        .docs("json", "8.0.0", "Inserts values into the arrays at a path.")
        .syntax("key path index value...")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.arrlen", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Counts the elements of the arrays at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.arrpop", -2, &["write"], Family::Data(arrpop))
        .docs("json", "8.0.0", "Removes and returns an element of the arrays at a path.")
        .syntax("key [path [index]]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.arrtrim", 5, &["write"], Family::Data(arrtrim))
        .docs("json", "8.0.0", "Keeps only a range of the arrays at a path.")
        .syntax("key path start stop")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.clear", -2, &["write"], Family::Data(change_in_place))
        .docs("json", "8.0.0", "Empties the arrays and objects at a path, and sets the numbers to 0.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.debug", -2, &[], Family::Server(ServerCommand::Help)).docs(
        "json",
        "8.0.0",
        "Inspects how a document is stored.",
    ),
    Row::new("json.debug|help", 2, &["loading", "stale"], Family::Server(ServerCommand::Help)).docs(
        "json",
        "8.0.0",
        "Lists the subcommands.",
    ),
    Row::new("json.debug|memory", -3, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Returns the size in bytes of the values at a path.")
        .syntax("key [path]")
        .keys(2, 2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.del", -2, &["write"], Family::Data(change_in_place))
        .docs("json", "8.0.0", "Deletes the values at a path, or the whole document.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(ROOT_OR_MEMBER),
    Row::new("json.forget", -2, &["write"], Family::Data(change_in_place))
        .docs("json", "8.0.0", "The same as JSON.DEL.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(ROOT_OR_MEMBER),
    Row::new("json.get", -2, &["readonly"], Family::Data(get))
        .docs("json", "8.0.0", "Returns the values at one or more paths as JSON.")
        .syntax("key [INDENT indent] [NEWLINE newline] [SPACE space] [path...]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.merge", 4, GROWS, Family::Data(merge))
        .docs("json", "8.0.0", "Applies a merge patch (RFC 7396) to the values at a path.")
        .syntax("key path value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.mget", -3, &["readonly"], Family::Data(mget))
        .docs("json", "8.0.0", "Returns the values at a path of several documents.")
        .syntax("key... path")
        .keys(1, -2, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.mset", -4, GROWS, Family::Data(mset))
        .docs("json", "8.0.0", "Sets values in several documents atomically.")
        .syntax("(key path value)...")
        .keys(1, -1, 3, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.numincrby", 4, GROWS, Family::Data(calculate))
        .docs("json", "8.0.0", "Adds to the numbers at a path.")
        .syntax("key path value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(PATH_OF_NAMES),
    Row::new("json.nummultby", 4, GROWS, Family::Data(calculate))
        .docs("json", "8.0.0", "Multiplies the numbers at a path.")
        .syntax("key path value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.objkeys", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Lists the member names of the objects at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.objlen", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Counts the members of the objects at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.resp", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Returns the values at a path as nested replies.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.set", -4, GROWS, Family::Data(set))
        .docs("json", "8.0.0", "Stores a document, or sets the values at a path.")
        .syntax("key path value [NX | XX] [FPHA (BF16 | FP16 | FP32 | FP64)]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::AllFor(
            "the root or a top-level member, without XX, and with NX only for an empty value",
        )),
    Row::new("json.strappend", -3, GROWS, Family::Data(strappend))
        .docs("json", "8.0.0", "Appends to the strings at a path.")
        .syntax("key [path] value")
        .keys(1, 1, 1, &["RW access update"])
        .levels(PATH_OF_NAMES),
    Row::new("json.strlen", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Returns the length in bytes of the strings at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
    Row::new("json.toggle", -2, &["write"], Family::Data(change_in_place))
        .docs("json", "8.0.0", "Inverts the booleans at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RW access update"])
        .levels(Levels::Strong),
    Row::new("json.type", -2, &["readonly"], Family::Data(inspect))
        .docs("json", "8.0.0", "Returns the types of the values at a path.")
        .syntax("key [path]")
        .keys(1, 1, 1, &["RO access"])
        .levels(Levels::All),
];

/// Parses the paths of a command that can have many, within `MAX_PARSED_PATH_BYTES`.
#[derive(Default)]
struct Paths {
    bytes: usize,
}

impl Paths {
    fn parse(&mut self, text: &Bytes) -> Result<Path, Reply> {
        let path = Path::parse(text)?;
        self.bytes += path.allocated_bytes();
        if self.bytes > Limit::ParsedPaths.of(MAX_PARSED_PATH_BYTES) {
            Err(SizeLimit::ParsedPaths.error())
        } else {
            Ok(path)
        }
    }
}

/// A read takes an empty path for the root. A write rejects it, because a program that passes an
/// empty name as the path would otherwise overwrite or delete the whole document.
fn writable(path: Path) -> Result<Path, Reply> {
    if path.text.is_empty() {
        return Err(Reply::error("ERR invalid JSON path: it is empty; use $ for the whole document"));
    }
    Ok(path)
}

/// Rejects Redis's option for other forms of a reply. Without such a form, `FORMAT` is a path.
fn reject_reply_format(command: &str, words: &[Bytes]) -> Result<(), Reply> {
    const FORMS: [&str; 4] = ["STRING", "STRINGS", "EXPAND", "EXPAND1"];
    match words {
        [option, form, ..] if is(option, "FORMAT") && FORMS.iter().any(|known| is(form, known)) => {
            Err(not_supported(&format!("{command} FORMAT"), "omit it, and parse the JSON text of the reply"))
        }
        _ => Ok(()),
    }
}

/// A path that is the last argument, and may be left out.
fn optional_path(row: &Row, arguments: &[Bytes]) -> Result<Path, Reply> {
    match arguments {
        [] => Ok(Path::LEGACY_ROOT),
        [path] => Ok(Path::parse(path)?),
        _ => Err(wrong_number(row.name)),
    }
}

fn values(arguments: &[Bytes]) -> Result<Vec<Bytes>, Reply> {
    Ok(arguments.iter().map(|value| normalize(value)).collect::<Result<_, _>>()?)
}

fn edit(key: &Bytes, path: Path, change: JsonChange) -> ParseResult {
    let edit = Box::new(JsonEdit { path: writable(path)?, change, needs_match: false, is_resp3: false });
    write(key, Write::Json(JsonWrite::Edit { key: key.clone(), edit }))
}

fn set(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut presence = Presence::Any;
    let mut options = argv[4..].iter();
    while let Some(option) = options.next() {
        match &option.to_ascii_uppercase()[..] {
            b"NX" if presence == Presence::Any => presence = Presence::Absent,
            b"XX" if presence == Presence::Any => presence = Presence::Present,
            // Redis then rounds arrays of numbers, to save memory. A document is text here.
            b"FPHA" => {
                let precision = options.next().ok_or_else(syntax)?;
                if !["BF16", "FP16", "FP32", "FP64"].iter().any(|known| is(precision, known)) {
                    return Err(Reply::error("ERR invalid FPHA type"));
                }
            }
            b"FORMAT" => return Err(not_supported("JSON.SET FORMAT", "omit it, and send the value as JSON")),
            _ => return Err(syntax()),
        }
    }
    edit(&argv[1], Path::parse(&argv[2])?, JsonChange::Set(normalize(&argv[3])?, presence))
}

fn mset(row: &Row, argv: &[Bytes]) -> ParseResult {
    let (triples, []) = argv[1..].as_chunks() else { return Err(wrong_number(row.name)) };
    let mut paths = Paths::default();
    let value = |[_, path, value]: &[Bytes; 3]| Ok((writable(paths.parse(path)?)?, normalize(value)?));
    let values = triples.iter().map(value).collect::<Result<_, Reply>>()?;
    let keys = || triples.iter().map(|[key, ..]| key);
    Ok(of_keys(keys(), Step::Write(Write::Json(JsonWrite::MSet { keys: keys().cloned().collect(), values }))))
}

fn merge(_: &Row, argv: &[Bytes]) -> ParseResult {
    edit(&argv[1], Path::parse(&argv[2])?, JsonChange::Merge(normalize(&argv[3])?))
}

/// The writes that have only a key and a path.
fn change_in_place(row: &Row, argv: &[Bytes]) -> ParseResult {
    let change = match row.name {
        "json.clear" => JsonChange::Clear,
        "json.toggle" => JsonChange::Toggle,
        _ => JsonChange::Delete,
    };
    edit(&argv[1], optional_path(row, &argv[2..])?, change)
}

fn calculate(row: &Row, argv: &[Bytes]) -> ParseResult {
    let path = Path::parse(&argv[2])?;
    let operand = normalize(&argv[3])?;
    if Number::parse(&operand).is_none() {
        return Err(Reply::error("ERR the value must be a JSON number"));
    }
    let change = if row.name == "json.numincrby" { JsonChange::Increment } else { JsonChange::Multiply };
    edit(&argv[1], path, change(operand))
}

fn strappend(row: &Row, argv: &[Bytes]) -> ParseResult {
    let last = argv.len() - 1;
    let path = optional_path(row, &argv[2..last])?;
    let value = normalize(&argv[last])?;
    if !value.starts_with(b"\"") {
        return Err(Reply::error("ERR the value must be a JSON string, with its double quotes"));
    }
    edit(&argv[1], path, JsonChange::Concatenate(value))
}

fn arrappend(_: &Row, argv: &[Bytes]) -> ParseResult {
    edit(&argv[1], Path::parse(&argv[2])?, JsonChange::Append(values(&argv[3..])?))
}

fn arrinsert(_: &Row, argv: &[Bytes]) -> ParseResult {
    edit(&argv[1], Path::parse(&argv[2])?, JsonChange::Insert(integer(&argv[3])?, values(&argv[4..])?))
}

fn arrpop(row: &Row, argv: &[Bytes]) -> ParseResult {
    reject_reply_format("JSON.ARRPOP", &argv[2..])?;
    let (path, index) = match &argv[2..] {
        [path, index] => (Path::parse(path)?, integer(index)?),
        rest => (optional_path(row, rest)?, -1),
    };
    edit(&argv[1], path, JsonChange::Pop(index))
}

fn arrtrim(_: &Row, argv: &[Bytes]) -> ParseResult {
    edit(&argv[1], Path::parse(&argv[2])?, JsonChange::Trim(integer(&argv[3])?, integer(&argv[4])?))
}

fn get(_: &Row, argv: &[Bytes]) -> ParseResult {
    let mut parser = Paths::default();
    let mut paths = Vec::new();
    let mut format = JsonFormat::default();
    let mut words = argv[2..].iter();
    loop {
        reject_reply_format("JSON.GET", words.as_slice())?;
        let Some(word) = words.next() else { break };
        let option = match &word.to_ascii_uppercase()[..] {
            b"INDENT" => &mut format.indent,
            b"NEWLINE" => &mut format.newline,
            b"SPACE" => &mut format.space,
            // Clients still send it, but only control characters are ever escaped.
            b"NOESCAPE" => continue,
            _ => {
                paths.push(parser.parse(word)?);
                continue;
            }
        };
        *option = words.next().ok_or_else(syntax)?.clone();
    }
    if paths.is_empty() {
        paths.push(Path::LEGACY_ROOT);
    }
    let format = (format != JsonFormat::default()).then(|| Box::new(format));
    read(&argv[1], Read::Json(JsonRead::Get { key: argv[1].clone(), paths, format }))
}

fn mget(_: &Row, argv: &[Bytes]) -> ParseResult {
    let last = argv.len() - 1;
    let keys = &argv[1..last];
    let path = Box::new(Path::parse(&argv[last])?);
    Ok(of_keys(keys.iter(), Step::Read(Read::Json(JsonRead::MGet { keys: keys.to_vec(), path }))))
}

fn inspection(key: &Bytes, path: Path, property: JsonProperty) -> ParseResult {
    read(key, Read::Json(JsonRead::Inspect { key: key.clone(), path: Box::new(path), property }))
}

/// The reads that have only a key and a path.
fn inspect(row: &Row, argv: &[Bytes]) -> ParseResult {
    let property = match row.name {
        "json.arrlen" => JsonProperty::ArrayLength,
        "json.debug|memory" => JsonProperty::Memory,
        "json.objkeys" => JsonProperty::Names,
        "json.objlen" => JsonProperty::ObjectLength,
        "json.resp" => JsonProperty::Resp,
        "json.strlen" => JsonProperty::StringLength,
        _ => JsonProperty::Type { is_resp3: false },
    };
    let key_at = row.keys.first as usize;
    inspection(&argv[key_at], optional_path(row, &argv[key_at + 1..])?, property)
}

fn arrindex(row: &Row, argv: &[Bytes]) -> ParseResult {
    let (start, stop) = match &argv[4..] {
        [] => (0, 0),
        [start] => (integer(start)?, 0),
        [start, stop] => (integer(start)?, integer(stop)?),
        _ => return Err(wrong_number(row.name)),
    };
    let property = JsonProperty::Position { value: normalize(&argv[3])?, start, stop };
    inspection(&argv[1], Path::parse(&argv[2])?, property)
}
