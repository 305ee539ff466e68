//! The manifest of a multi-part AOF, which Redis writes since 7.0: a line for each file, such as
//! `file appendonly.aof.1.base.rdb seq 1 type b`.

use crate::import::input::{name, read_error};
use bytes::BytesMut;
use console::terminal::exit::Failure;
use proto::resp::RequestDecoder;
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

pub(in crate::import) fn is_manifest(path: &Path) -> bool {
    path.extension() == Some(OsStr::new("manifest"))
}

/// The files that a manifest names.
#[derive(Default)]
pub(in crate::import) struct Listed {
    /// The base file and the incremental files, in the order of their replay.
    pub(in crate::import) current: Vec<PathBuf>,
    /// Files from before the last rewrite.
    history: Vec<PathBuf>,
}

impl Listed {
    /// The incremental files of the same AOF that are not empty, and newer than all listed ones.
    pub(in crate::import) fn omitted(&self) -> Result<Vec<PathBuf>, Failure> {
        let Some(first) = self.current.first() else { return Ok(Vec::new()) };
        let listed = || self.current.iter().chain(&self.history).filter_map(|path| split_name(path));
        let newest = listed().filter(|(_, _, kind)| *kind == "incr").map(|(_, sequence, _)| sequence).max();
        let is_omitted = |path: &PathBuf| {
            split_name(path).is_some_and(|(aof, sequence, kind)| {
                kind == "incr" && Some(sequence) > newest && listed().any(|(other, _, _)| other == aof)
            })
        };
        let dir = parent_dir(first);
        let entries = std::fs::read_dir(dir).map_err(|error| read_error(dir, &error))?;
        let mut omitted: Vec<PathBuf> = entries
            .flatten()
            .map(|entry| entry.path())
            .filter(is_omitted)
            .filter(|path| has_content(path))
            .collect();
        omitted.sort();
        Ok(omitted)
    }
}

/// The AOF's name, the sequence number and the kind in a name such as `appendonly.aof.2.incr.aof`.
fn split_name(path: &Path) -> Option<(&str, u64, &str)> {
    let (rest, kind) = path.file_stem()?.to_str()?.rsplit_once('.')?;
    let (aof, sequence) = rest.rsplit_once('.')?;
    Some((aof, sequence.parse().ok()?, kind))
}

fn parent_dir(file: &Path) -> &Path {
    file.parent().filter(|parent| *parent != Path::new("")).unwrap_or(Path::new("."))
}

fn has_content(path: &Path) -> bool {
    !path.metadata().is_ok_and(|metadata| metadata.len() == 0)
}

/// The files of a manifest, or of the one manifest in a directory.
pub(in crate::import) fn files(path: &Path) -> Result<Listed, Failure> {
    if path.is_dir() {
        return match &manifests(path)?[..] {
            [manifest] if !manifest.is_dir() => files(manifest),
            _ => Err(Failure::bad_input(format!(
                "{} is a directory without exactly one AOF manifest; specify the file to import",
                name(path)
            ))),
        };
    }
    let text = std::fs::read(path).map_err(|error| read_error(path, &error))?;
    let names = parse(&text).map_err(|why| Failure::bad_input(format!("{}: {why}", name(path))))?;
    let beside = |names: Vec<PathBuf>| names.into_iter().map(|file| path.with_file_name(file)).collect();
    Ok(Listed { current: beside(names.current), history: beside(names.history) })
}

fn manifests(dir: &Path) -> Result<Vec<PathBuf>, Failure> {
    let entries = std::fs::read_dir(dir).map_err(|error| read_error(dir, &error))?;
    Ok(entries.flatten().map(|entry| entry.path()).filter(|path| is_manifest(path)).collect())
}

/// The manifest beside this file that lists it together with other files that are not empty.
pub(in crate::import) fn with_other_parts(file: &Path) -> Option<PathBuf> {
    let dir = parent_dir(file);
    let is_it = |path: &PathBuf| path.file_name() == file.file_name();
    manifests(dir).ok()?.into_iter().filter(|manifest| manifest.is_file()).find(|manifest| {
        files(manifest).is_ok_and(|Listed { current: files, .. }| {
            files.iter().any(is_it) && files.iter().any(|path| !is_it(path) && has_content(path))
        })
    })
}

/// The names in the text of a manifest.
pub(in crate::import) fn parse(text: &[u8]) -> Result<Listed, String> {
    let mut files = Listed::default();
    for (line, number) in text.split(|byte| *byte == b'\n').zip(1u64..) {
        if line.trim_ascii().is_empty() || line.starts_with(b"#") {
            continue;
        }
        let malformed = || format!("line {number} is not a line of an AOF manifest");
        // Names are quoted as in an inline command.
        let words = RequestDecoder::default().decode(&mut BytesMut::from(&[line, b"\n"].concat()[..]));
        let words = words.ok().flatten().ok_or_else(malformed)?;
        let value = |name: &str| {
            words.as_chunks::<2>().0.iter().find(|pair| pair[0] == name).map(|pair| &pair[1][..])
        };
        let file = value("file").filter(|file| !file.contains(&b'/')).ok_or_else(malformed)?;
        let file = PathBuf::from(OsStr::from_bytes(file));
        match value("type") {
            Some(b"b") => files.current.insert(0, file),
            Some(b"i") => files.current.push(file),
            Some(b"h") => files.history.push(file),
            _ => return Err(malformed()),
        }
    }
    if files.current.is_empty() { Err("the AOF manifest lists no file".to_owned()) } else { Ok(files) }
}
