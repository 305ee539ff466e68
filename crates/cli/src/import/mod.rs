//! `import`: writes keys into the cluster, from lines of `export`, an RDB file, or a running Redis.
//!
//! * Sources: `lines`, `rdb`, and `running` with `server` and `address`. Each passes on what it has
//!   `found`.
//! * `writers` write the keys, several at once. `report` counts them, and lists what could not be
//!   taken.
//!
//! Invariants: an RDB file is read to its end, with its checksum, before the first key of it is
//! written. What cannot be taken is named, and the rest goes on. An import can be made again: every
//! key is written anew.

mod address;
mod arguments;
mod found;
mod lines;
mod rdb;
mod report;
mod running;
mod server;
mod writers;

pub(crate) use arguments::Import;

use crate::exit::{Exit, Failure};
use crate::reach::{self, Kind};
use crate::transfer::progress::{self, Progress};
use crate::transfer::{Part, now_ms};
use crate::view::View;
use found::{Found, Take};
use report::Report;
use running::Running;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek};
use std::path::Path;
use writers::Writers;

const BUFFER_BYTES: usize = 256 * 1024;

/// Where keys come from.
enum Source {
    Lines(Box<dyn BufRead>),
    Rdb(Box<dyn BufRead>),
    Running(Running),
}

pub(crate) fn run(arguments: &Import) -> Result<Exit, Failure> {
    let mut progress = Progress::new(false);
    let client = reach::client(&arguments.access)?;
    // Whoever has no cluster learns it before a long file is read.
    client.execute(&["PING"])?;
    let source = open(arguments, &mut progress)?;
    let writers = Writers::start(&client, arguments.keep_existing);
    let (mut report, mut count) = (Report::default(), 0);
    let mut take = |found: Found| {
        let part: Part = match found {
            Found::Part(part) => part,
            Found::Left(remark) => {
                report.add(remark);
                return Ok(());
            }
        };
        let is_first = part.number == 1;
        if part.expires_at_ms.is_some_and(|at| at <= now_ms()) {
            report.expired += u64::from(is_first);
            return Ok(());
        }
        count += u64::from(is_first);
        progress.show(format_args!("{} read", progress::keys(count)));
        writers.write(part)
    };
    let read = match source {
        Source::Lines(from) => lines::read(from, &mut take),
        Source::Rdb(from) => rdb::read(from, arguments.db, &mut take),
        Source::Running(mut running) => running.read(&mut take),
    };
    let (written, end) = writers.end();
    report.join(written);
    report.tell(&mut progress, read.and(end))
}

fn open(arguments: &Import, progress: &mut Progress) -> Result<Source, Failure> {
    if let Some(address) = &arguments.from_redis {
        let mut running = Running::open(address, arguments.access.deadline)?;
        if let Some(cluster) = running.cluster()? {
            let reply = reach::ask(&arguments.access, &[b"QUARTET", b"STATUS"], Kind::Question)?;
            if View::from_reply(&reply).is_ok_and(|view| view.cluster == cluster) {
                return Err(Failure::bad_input(format!(
                    "{} is a node of the cluster that --at names, and a cluster cannot be imported into itself",
                    address.at
                )));
            }
        }
        return Ok(Source::Running(running));
    }
    let file = arguments.file.as_deref().filter(|file| *file != Path::new("-"));
    let Some(file) = file else { return recognized(BufReader::with_capacity(BUFFER_BYTES, io::stdin())) };
    // The name may be a URL that was meant for --from-redis.
    let name = file.to_string_lossy();
    let unread =
        |error| Failure::bad_input(format!("cannot read {}: {error}", proto::printable::redact_url(&name)));
    let mut opened = File::open(file).map_err(unread)?;
    let source = recognized(BufReader::with_capacity(BUFFER_BYTES, opened.try_clone().map_err(unread)?))?;
    let Source::Rdb(from) = source else { return Ok(source) };
    // A pipe can be read only once.
    if !opened.metadata().map_err(unread)?.is_file() {
        return Ok(Source::Rdb(from));
    }
    let mut count = 0;
    rdb::read(from, arguments.db, &mut |found| {
        count += u64::from(matches!(found, Found::Part(part) if part.number == 1));
        progress.show(format_args!("{} checked", progress::keys(count)));
        Ok(())
    })
    .map_err(|failure| Failure {
        sentence: failure.sentence.map(|why| format!("{}: {why}; nothing was imported", file.display())),
        ..failure
    })?;
    opened.rewind().map_err(unread)?;
    Ok(Source::Rdb(Box::new(BufReader::with_capacity(BUFFER_BYTES, opened))))
}

/// Knows an RDB file by its first bytes. Everything else is lines.
fn recognized(mut from: impl BufRead + 'static) -> Result<Source, Failure> {
    let mut head = Vec::new();
    let read = from.by_ref().take(rdb::HEAD_BYTES as u64).read_to_end(&mut head);
    read.map_err(|error| Failure::bad_input(format!("cannot read the input: {error}")))?;
    let is_rdb = rdb::is_rdb(&head);
    let all = Box::new(Cursor::new(head).chain(from));
    Ok(if is_rdb { Source::Rdb(all) } else { Source::Lines(all) })
}

/// Reads a file of either kind, for the fuzz targets. Whatever is found is the same once it was
/// exported.
pub(crate) fn read_all(bytes: &[u8]) {
    let take: &mut Take<'_> = &mut |found| {
        if let Found::Part(part) = found {
            let mut line = Vec::new();
            crate::transfer::line::write(&part, &mut line);
            let again = crate::transfer::line::read(&line).expect("what we write we read");
            assert_eq!(again, Part { line: None, ..part });
        }
        Ok(())
    };
    let _refused = match rdb::is_rdb(bytes) {
        true => rdb::read(bytes, None, take),
        false => lines::read(bytes, take),
    };
}
