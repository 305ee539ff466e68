//! `import`: writes keys and function libraries to the cluster, from the output of `export`, an RDB
//! file, an AOF, or a running Redis or Valkey server.
//!
//! * Sources: `lines` with their `completeness`, `rdb`, `aof` with its `values`, and `live` with
//!   `connection` and `address`. `input` detects the file format. Each source emits an `item` at a
//!   time; `collector` builds the parts.
//! * `databases` chooses the target of each key. `keys` joins its parts, and `stream_order`
//!   reorders those of streams.
//! * `writers` write the keys in parallel. Each `lane` turns them into `commands`, and sends those
//!   to the `target` in a `batch`, or for a `staged` key. `report` counts the keys, and lists the
//!   data that could not be imported.
//!
//! Invariants: a regular file is checked to its end before its first key is written, and an AOF is
//! read completely. A key is written whole or not at all, apart from elements that are too long.
//! Data that cannot be imported is reported, and the import continues. An import can be repeated.

pub(crate) mod address;
pub(crate) mod aof;
mod arguments;
mod batch;
pub(crate) mod collector;
pub(crate) mod commands;
mod completeness;
pub(crate) mod connection;
mod databases;
mod input;
pub(crate) mod item;
mod keys;
mod lane;
mod lines;
pub(crate) mod live;
pub(crate) mod rdb;
mod report;
mod staged;
pub(crate) mod stream_order;
mod target;
pub(crate) mod values;
mod writers;

pub use arguments::Import;

use crate::parts::line::{self, Line};
use crate::parts::{Part, libraries, now_ms, quoted, words};
use address::Address;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::progress::{self, Progress};
use databases::Databases;
use input::Input;
use item::{ImportItem, Issue, Sink};
use keys::OpenKey;
use live::LiveSource;
use proto::commands::number::parse_u64;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use quartet_client::{Bytes, Reply};
use report::Report;
use writers::Writers;

/// The source of the keys.
enum Source {
    Input(Input),
    Live(Box<LiveSource>),
}

/// Runs the command.
pub fn run(arguments: &Import) -> Result<Exit, Failure> {
    let mut progress = Progress::new(false);
    let client = connect::client_for_large_values(&arguments.access)?;
    // Reports an unreachable cluster before a large file is read.
    client.execute(&["PING"])?;
    let mut report = Report::default();
    let (source, only) = match &arguments.from_redis {
        Some(address) => (Source::Live(Box::new(connect(address, arguments)?)), address.database),
        None => {
            (Source::Input(Input::open(arguments.file.as_deref(), &mut progress, &mut report)?), arguments.db)
        }
    };
    let writers = Writers::start(&client, arguments.keep_existing);
    let mut databases = Databases::new(only, arguments.into_db);
    let clock_offset_ms = clock_offset_ms(&client);
    let mut send = |key: &_, job| writers.send(key, job);
    let mut open: Option<OpenKey> = None;
    let mut count = 0;
    let mut sink = |found: ImportItem| {
        let part: Part = match found {
            ImportItem::Part(part) => part,
            ImportItem::Library(source) => {
                return load(&client, source, arguments.keep_existing, &mut report);
            }
            ImportItem::Issue(issue) => {
                let is_void =
                    |key: &mut OpenKey| issue.incomplete_key().is_some_and(|(db, name)| key.is(db, name));
                let void = open.take_if(is_void);
                report.add(issue);
                return void.map_or(Ok(()), |key| key.abandon(&mut send));
            }
        };
        if part.number == 1 {
            if let Some(previous) = open.take() {
                previous.complete(&mut send)?;
            }
            let Some(database) = databases.target(&part, &mut report) else { return Ok(()) };
            if part.expires_at_ms.is_some_and(|at| at <= now_ms().saturating_add_signed(clock_offset_ms)) {
                report.expired += 1;
                return Ok(());
            }
            count += 1;
            progress.show(format_args!("{} read", progress::keys(count)));
            open = Some(OpenKey::new(&part, database));
        }
        open.as_mut().map_or(Ok(()), |key| key.add(part, &mut send))
    };
    let read = match source {
        Source::Input(input) => input.read(only, &mut sink),
        Source::Live(mut live) => live.read(&mut sink),
    };
    // After an error, the last key may lack parts. Its lane then discards it.
    let read = read.and_then(|()| open.map_or(Ok(()), |key| key.complete(&mut send)));
    databases.finish(&mut report);
    let (written, end) = writers.end();
    report.join(written);
    report.print(&mut progress, read.and(end))
}

/// How far the time by which the cluster's keys expire is ahead of this machine's clock. It is 0
/// if the user may not run `TIME`.
fn clock_offset_ms(client: &Client) -> i64 {
    let Ok(Reply::Array(time)) = client.execute(&["TIME"]) else { return 0 };
    let [Reply::Bulk(seconds), Reply::Bulk(micros)] = &time[..] else { return 0 };
    let Some((seconds, micros)) = parse_u64(seconds).zip(parse_u64(micros)) else { return 0 };
    (seconds * 1_000 + micros / 1_000).cast_signed() - now_ms().cast_signed()
}

fn connect(address: &Address, arguments: &Import) -> Result<LiveSource, Failure> {
    let address = &arguments.source_tls.apply_to(address)?;
    let mut live = LiveSource::open(address, arguments.access.deadline)?;
    if let Some(cluster) = live.cluster()? {
        let reply = connect::send(&arguments.access, &[b"QUARTET", b"STATUS"], Retry::UntilDeadline)?;
        if connect::parse_status(&reply).is_ok_and(|view| view.cluster == cluster) {
            return Err(Failure::bad_input(format!(
                "{} is a node of the target cluster, and a cluster cannot be imported into itself",
                address.at
            )));
        }
    }
    Ok(live)
}

/// Loads a function library into the cluster.
fn load(client: &Client, source: Bytes, keeps_existing: bool, report: &mut Report) -> Result<(), Failure> {
    let name = quoted(libraries::name(&source));
    let mut load = words(&[b"FUNCTION", b"LOAD"]);
    load.extend((!keeps_existing).then(|| Bytes::from_static(b"REPLACE")));
    load.push(source);
    // Loading the same library twice changes nothing, so it may be sent again like a read.
    match Command::without_key(load, Access::Read).and_then(|load| client.perform(load)) {
        Ok(_) => report.libraries += 1,
        Err(error)
            if error.message.starts_with("ERR Library '") && error.message.ends_with("already exists") =>
        {
            report.kept += 1;
        }
        Err(error) if target::is_fatal(&error) => return Err(error.into()),
        Err(error) => {
            report.add(Issue::unsupported(format!("skipped function library {name}: {}", error.message)))
        }
    }
    Ok(())
}

/// Reads a file of any format, for the fuzz targets. Checks that every item round-trips through the
/// export format and can be converted to commands.
#[doc(hidden)]
pub fn read_all(bytes: &[u8]) {
    let sink: &mut Sink<'_> = &mut |found| {
        let mut text = Vec::new();
        let written = match found {
            ImportItem::Part(part) => {
                commands::of(&part.key, part.content.clone(), part.number == 1);
                line::write(&part, &mut text);
                Line::Part(Part { line: None, ..part })
            }
            ImportItem::Library(source) => {
                line::write_library(&source, &mut text);
                Line::Library(source)
            }
            ImportItem::Issue(_) => return Ok(()),
        };
        assert_eq!(line::read(&text), Ok(written));
        Ok(())
    };
    let _rejected =
        Input::of_pipe(std::io::Cursor::new(bytes.to_vec())).and_then(|input| input.read(None, sink));
    let _rejected = aof::manifest::parse(bytes);
}
