//! `backup --follow`: runs the archiver until a signal stops it, or it cannot continue.

use super::archiver::Archiver;
use super::cluster::Cluster;
use super::host::Process;
use super::log_reader::LogReader;
use super::retention::MIN_KEEP_FOR;
use crate::arguments::Backup;
use crate::backup::repository::Repository;
use crate::backup::{rejected, store};
use console::terminal::exit::{Exit, Failure};
use console::terminal::{output, time};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGUSR1, SIGUSR2};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

/// The default of `--ready-file`. Unlike the option, earlier releases ignore it.
const READY_FILE: &str = "QUARTET_READY_FILE";
/// As in a node. Operators send them to reload files, and they would end the process in a way that
/// a supervisor takes for a clean exit.
const IGNORED_SIGNALS: [i32; 3] = [SIGHUP, SIGUSR1, SIGUSR2];

pub(in crate::backup) fn follow(arguments: &Backup) -> Result<Exit, Failure> {
    let Backup { location, keep_for, ready_file, rate, access, .. } = arguments;
    if keep_for.is_some_and(|keep_for| keep_for < MIN_KEEP_FOR) {
        return Err(Failure::bad_input("--keep-for must be at least 1h; give it a unit, as in 7d"));
    }
    let ready_file =
        ready_file.clone().or(std::env::var_os(READY_FILE).filter(|it| !it.is_empty()).map(Into::into));
    let mut ready_file = ready_file.as_deref().map(ReadyFile::new).transpose()?;
    let has_ignored = Arc::new(AtomicBool::new(false));
    for signal in IGNORED_SIGNALS {
        signal_hook::flag::register(signal, has_ignored.clone()).map_err(rejected)?;
    }
    // A wrong location or address fails now, instead of being taken for an outage.
    let store = store::open(location)?;
    Repository::open(store.clone())?.names()?;
    let is_stopping = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, is_stopping.clone()).map_err(rejected)?;
    }
    let reader = LogReader::connect(access, *rate)?;
    output::eprint(format_args!("archiving cluster {} to {}", reader.id(), location.display()));
    let mut archiver = Archiver::new(Arc::new(Process(Instant::now())), store, reader, *keep_for)?;
    while !is_stopping.load(Ordering::Relaxed) {
        if has_ignored.swap(false, Ordering::Relaxed) {
            output::eprint(format_args!("ignoring a signal; use SIGTERM to stop the archiver"));
        }
        match archiver.step() {
            Ok(pause) => std::thread::sleep(pause),
            Err(fault) => {
                archiver.close();
                return Err(fault.during("the archiver cannot continue").into());
            }
        }
        if let Some(ready_file) = &mut ready_file
            && archiver.has_archived()
        {
            ready_file.create();
        }
    }
    let until = time::exact(archiver.stop()?);
    output::eprint(format_args!("stopped; the archive can be restored up to {until}"));
    Ok(Exit::Done)
}

/// A file that exists from this run's first restorable time until its end.
struct ReadyFile<'a> {
    path: &'a Path,
    is_created: bool,
}

impl ReadyFile<'_> {
    /// Checks that the file can be created, and removes that of a killed run.
    fn new(path: &Path) -> Result<ReadyFile<'_>, Failure> {
        if path.symlink_metadata().is_ok_and(|found| !found.is_file() || found.len() > 0) {
            let path = path.display();
            return Err(Failure::bad_input(format!(
                "--ready-file would remove {path}, which is not an empty file"
            )));
        }
        let probe = tempfile::tempfile_in(
            path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new(".")),
        );
        probe.map_err(|error| {
            Failure::bad_input(format!("cannot create --ready-file {}: {error}", path.display()))
        })?;
        let _may_not_exist = std::fs::remove_file(path);
        Ok(ReadyFile { path, is_created: false })
    }

    /// A failure is tried again at the next step. The probe reports it meanwhile.
    fn create(&mut self) {
        self.is_created = self.is_created || std::fs::write(self.path, "").is_ok();
    }
}

impl Drop for ReadyFile<'_> {
    fn drop(&mut self) {
        let _may_not_exist = std::fs::remove_file(self.path);
    }
}
