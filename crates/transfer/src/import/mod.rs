//! `import`: writes keys and function libraries to the cluster, from the output of `export`, an RDB
//! file, an AOF, or a running Redis or Valkey server.
//!
//! * Sources: `lines`, `rdb`, `aof`, and `live` with `connection` and `address`. `input` detects
//!   the file format. Each source emits an `item` at a time; `collector` builds the parts.
//! * `databases` chooses the target of each key, and `stream_order` reorders the parts of streams.
//! * `writers` write the keys in parallel, with `commands`. `report` counts them, and lists the
//!   data that could not be imported.
//!
//! Invariants: an RDB file or AOF is read completely before its first key is written, unless it is
//! an RDB file in a pipe. Data that cannot be imported is reported, and the import continues. An
//! import can be repeated, because it replaces every key.

pub(crate) mod address;
pub(crate) mod aof;
mod arguments;
pub(crate) mod collector;
pub(crate) mod commands;
pub(crate) mod connection;
mod databases;
mod input;
pub(crate) mod item;
mod lines;
pub(crate) mod live;
pub(crate) mod rdb;
mod report;
pub(crate) mod stream_order;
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
use live::LiveSource;
use quartet_client::Bytes;
use quartet_client::blocking::Client;
use quartet_client::core::{Access, Command};
use report::Report;
use stream_order::StreamOrder;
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
    let mut order = StreamOrder::default();
    let mut count = 0;
    let mut sink = |found: ImportItem| {
        let part: Part = match found {
            ImportItem::Part(part) => part,
            ImportItem::Library(source) => {
                return load(&client, source, arguments.keep_existing, &mut report);
            }
            ImportItem::Issue(issue) => {
                report.add(issue);
                return Ok(());
            }
        };
        let Some(database) = databases.target(&part, &mut report) else { return Ok(()) };
        let is_first = part.number == 1;
        if part.expires_at_ms.is_some_and(|at| at <= now_ms()) {
            report.expired += u64::from(is_first);
            return Ok(());
        }
        count += u64::from(is_first);
        progress.show(format_args!("{} read", progress::keys(count)));
        order.add(Part { database: u64::from(database), ..part }, &mut |part| writers.write(part))
    };
    let read = match source {
        Source::Input(input) => input.read(only, &mut sink),
        Source::Live(mut live) => live.read(&mut sink),
    };
    let read = read.and_then(|()| order.finish(&mut |part| writers.write(part)));
    databases.finish(&mut report);
    let (written, end) = writers.end();
    report.join(written);
    report.print(&mut progress, read.and(end))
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
        Err(error) if writers::is_fatal(&error) => return Err(error.into()),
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
