//! Opens the file, directory or pipe of an import, and recognizes its format by its first bytes.
//!
//! A regular file is read once to check it, also if it is stdin. For an RDB file, that also shows
//! whether it is the preamble of an AOF. For a pipe the preamble's own declaration decides.

use super::aof::{self, manifest};
use super::item::{ImportItem, Issue, Sink};
use super::report::Report;
use super::{lines, rdb};
use console::terminal::exit::Failure;
use console::terminal::progress::{self, Progress};
use proto::values::printable::redact_url;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Cursor, Read, Seek, SeekFrom};
use std::os::fd::AsFd;
use std::path::Path;

/// Its name in messages.
const STDIN: &str = "stdin";
const BUFFER_BYTES: usize = 256 * 1024;
/// A preamble declares itself within this many bytes.
const DECLARATION_BYTES: usize = 1024;
/// `redis-cli --rdb -` leaves the transfer's end mark, this many hex digits, after the file.
const MARK_BYTES: usize = 40;
/// The first bytes that these programs write.
const COMPRESSORS: [(&[u8], &str); 4] =
    [(b"\x1f\x8b", "gzip"), (b"\x28\xb5\x2f\xfd", "zstd"), (b"\xfd7zXZ", "xz"), (b"BZh", "bzip2")];

/// An input whose format is known.
pub(super) enum Input {
    Lines(Box<dyn BufRead>),
    Rdb(Box<dyn BufRead>),
    /// The files of an AOF in their order, each with its name.
    Aof(Vec<(String, Box<dyn BufRead>)>),
}

/// What follows the checksum of an RDB file.
#[derive(Debug, PartialEq, Eq)]
enum Trailer {
    Nothing,
    Commands,
    Unknown,
}

impl Input {
    /// Opens a path; stdin if there is none, or if it is `-`.
    pub(super) fn open(
        path: Option<&Path>,
        progress: &mut Progress,
        report: &mut Report,
    ) -> Result<Input, Failure> {
        let Some(path) = path.filter(|path| *path != Path::new("-")) else {
            let stdin = io::stdin().as_fd().try_clone_to_owned();
            let stdin = stdin.map_err(|error| read_error(Path::new(STDIN), &error))?;
            return Input::of_file(stdin.into(), Path::new(STDIN), progress);
        };
        if path.is_dir() || manifest::is_manifest(path) {
            let files = manifest::files(path)?;
            for omitted in files.omitted()? {
                report.add(Issue::unsupported(format!(
                    "{} was not imported: it is newer than the files that the manifest lists; stop the server and copy the AOF directory again",
                    name(&omitted)
                )));
            }
            let open = |path: &Path| {
                Ok((name(path), buffered(File::open(path).map_err(|error| read_error(path, &error))?)))
            };
            return files.current.iter().map(|path| open(path)).collect::<Result<_, _>>().map(Input::Aof);
        }
        if let Some(manifest) = manifest::with_other_parts(path) {
            report.add(Issue::unsupported(format!(
                "{} is only one file of an AOF, and the others were not read; import {} instead",
                name(path),
                name(&manifest)
            )));
        }
        Input::of_file(File::open(path).map_err(|error| read_error(path, &error))?, path, progress)
    }

    /// Checks a file from its position on, unless it is a pipe.
    fn of_file(file: File, path: &Path, progress: &mut Progress) -> Result<Input, Failure> {
        let read_error = |error| read_error(path, &error);
        if !file.metadata().map_err(read_error)?.is_file() {
            return Input::of_pipe(buffered(file));
        }
        let mut from = BufReader::with_capacity(BUFFER_BYTES, file);
        let start = SeekFrom::Start(from.stream_position().map_err(read_error)?);
        let mut head = Vec::new();
        read_up_to(&mut from, rdb::HEAD_BYTES, &mut head)?;
        from.seek(start).map_err(read_error)?;
        reject_compressed(&head)?;
        if !rdb::is_rdb(&head) {
            if !aof::is_commands(&head) {
                lines::check(&mut from).map_err(|failure| nothing_imported(&name(path), failure))?;
                from.seek(start).map_err(read_error)?;
            }
            return Input::of_pipe(from);
        }
        let mut count = 0;
        let has_commands = rdb::check(&mut from, &mut |found| {
            count += u64::from(matches!(found, ImportItem::Part(part) if part.number == 1));
            progress.show(format_args!("{} checked", progress::keys(count)));
            Ok(())
        })
        .map_err(|failure| nothing_imported(&name(path), failure))?;
        let trailer = trailer(&mut from)?;
        from.seek(start).map_err(read_error)?;
        Ok(if has_commands || trailer == Trailer::Commands {
            Input::Aof(vec![(name(path), Box::new(from))])
        } else {
            Input::Rdb(Box::new(from))
        })
    }

    /// An input that can be read only once.
    pub(super) fn of_pipe(mut from: impl BufRead + 'static) -> Result<Input, Failure> {
        let mut head = Vec::new();
        read_up_to(&mut from, rdb::HEAD_BYTES, &mut head)?;
        reject_compressed(&head)?;
        let is_rdb = rdb::is_rdb(&head);
        if is_rdb {
            read_up_to(&mut from, DECLARATION_BYTES, &mut head)?;
        }
        let is_aof = if is_rdb { rdb::is_preamble(&head) } else { aof::is_commands(&head) };
        let all: Box<dyn BufRead> = Box::new(Cursor::new(head).chain(from));
        Ok(match (is_aof, is_rdb) {
            (true, _) => Input::Aof(vec![("the AOF".to_owned(), all)]),
            (false, true) => Input::Rdb(all),
            (false, false) => Input::Lines(all),
        })
    }

    /// Reads the whole input. Keys of databases other than `only` may be skipped.
    pub(super) fn read(self, only: Option<u64>, sink: &mut Sink<'_>) -> Result<(), Failure> {
        match self {
            Input::Lines(from) => lines::read(from, sink),
            Input::Rdb(mut from) => {
                let end = rdb::read(&mut from, only, sink)?.bytes;
                let what = match trailer(&mut from)? {
                    Trailer::Nothing => return Ok(()),
                    Trailer::Commands => "commands, which were not applied; import the AOF from a file",
                    Trailer::Unknown => "unknown data, which was not imported",
                };
                sink(ImportItem::Issue(Issue::invalid(format!(
                    "the RDB file ends at byte {end}, and is followed by {what}"
                ))))
            }
            Input::Aof(files) => {
                let mut replay = aof::Replay::default();
                let count = files.len();
                for (index, (name, from)) in files.into_iter().enumerate() {
                    aof::read(&name, from, index + 1 == count, &mut replay, sink)
                        .map_err(|failure| nothing_imported(&name, failure))?;
                }
                replay.finish(sink)
            }
        }
    }
}

fn reject_compressed(head: &[u8]) -> Result<(), Failure> {
    match COMPRESSORS.iter().find(|(magic, _)| head.starts_with(magic)) {
        Some((_, program)) => Err(Failure::bad_input(format!(
            "the input is compressed, and nothing was imported; decompress it with `{program} -d`"
        ))),
        None => Ok(()),
    }
}

fn buffered(file: File) -> Box<dyn BufRead> {
    Box::new(BufReader::with_capacity(BUFFER_BYTES, file))
}

/// Appends up to `count` bytes.
pub(super) fn read_up_to(from: impl Read, count: usize, bytes: &mut Vec<u8>) -> Result<usize, Failure> {
    let read = from.take(count as u64).read_to_end(bytes);
    read.map_err(|error| Failure::bad_input(format!("cannot read the input: {error}")))
}

fn trailer(from: impl Read) -> Result<Trailer, Failure> {
    let mut bytes = Vec::new();
    read_up_to(from, MARK_BYTES + 1, &mut bytes)?;
    Ok(match bytes.len() {
        0 => Trailer::Nothing,
        MARK_BYTES if bytes.iter().all(u8::is_ascii_hexdigit) => Trailer::Nothing,
        _ if aof::is_commands(&bytes) => Trailer::Commands,
        _ => Trailer::Unknown,
    })
}

/// A path for messages. It may be a URL that was meant for --from-redis.
pub(super) fn name(path: &Path) -> String {
    redact_url(&path.to_string_lossy()).to_string()
}

pub(super) fn read_error(path: &Path, error: &io::Error) -> Failure {
    Failure::bad_input(format!("cannot read {}: {error}", name(path)))
}

fn nothing_imported(name: &str, failure: Failure) -> Failure {
    Failure { message: failure.message.map(|why| format!("{name}: {why}; nothing was imported")), ..failure }
}
