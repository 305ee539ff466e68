//! `export`: opens and protects the output, and chooses its format.
//!
//! With `--output`, the export is written beside its file, and replaces that only when it is
//! complete and durable.

use crate::arguments::Export;
use crate::backup::{line_export, rdb_export};
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use server::backup::exported_keys::Selection;
use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

pub(crate) fn run(arguments: &Export) -> Result<Exit, Failure> {
    match &arguments.output {
        Some(path) if path != Path::new("-") => replace_file(arguments, path),
        _ => write_to_stdout(arguments),
    }
}

impl Export {
    /// What the options select.
    pub(crate) fn selection(&self) -> Selection {
        let Export { prefixes, db, slots, .. } = self;
        let has_libraries = prefixes.is_empty() && (db.is_none() || slots.is_some());
        let mut selection =
            Selection { database: *db, slots: slots.clone(), has_libraries, ..Selection::default() };
        if !prefixes.is_empty() {
            selection.prefixes = prefixes.iter().map(|prefix| prefix.as_bytes().to_vec()).collect();
        }
        selection
    }
}

fn write_to_stdout(arguments: &Export) -> Result<Exit, Failure> {
    let stdout = io::stdout().as_fd().try_clone_to_owned().map_err(|error| cannot_write("stdout", &error))?;
    let file = File::from(stdout);
    if let Err(error) = restrict_new_file(&file) {
        output::eprint(format_args!("quartet: cannot make the file readable by its owner only: {error}"));
    }
    write(arguments, &file, "stdout")
}

fn replace_file(arguments: &Export, path: &Path) -> Result<Exit, Failure> {
    let name = path.display().to_string();
    let failed = |error: io::Error| cannot_write(&name, &error);
    // A symbolic link stays, and its target is replaced.
    let path = path.canonicalize().or_else(|_| std::path::absolute(path)).map_err(failed)?;
    let is_replaceable = path.is_file() || path.symlink_metadata().is_err();
    let (Some(dir), true) = (path.parent(), is_replaceable) else {
        return Err(Failure::bad_input(format!(
            "cannot replace {name}: it is not a regular file; name a file, or omit --output to use stdout"
        )));
    };
    let partial = tempfile::Builder::new().prefix(".quartet-export-").tempfile_in(dir).map_err(failed)?;
    let exit = write(arguments, partial.as_file(), &name)?;
    partial.persist(&path).map_err(|error| failed(error.error))?;
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(failed)?;
    Ok(exit)
}

/// Unless this fails, the file is complete.
fn write(arguments: &Export, mut file: &File, name: &str) -> Result<Exit, Failure> {
    let exit = if arguments.rdb {
        rdb_export::run(arguments, file)?
    } else if file.is_terminal() {
        line_export::run(arguments, &mut output::print_json_lines)?
    } else {
        line_export::run(arguments, &mut |lines| match file.write_all(lines) {
            // The reader wants no more, as `head` does.
            Err(error) if error.kind() == ErrorKind::BrokenPipe => {
                Err(Failure { exit: Exit::Done, message: None })
            }
            written => written.map_err(|error| cannot_write(name, &error)),
        })?
    };
    // Some file systems report a full disk only now.
    if file.metadata().is_ok_and(|metadata| metadata.is_file()) {
        file.sync_all().map_err(|error| cannot_write(name, &error))?;
    }
    Ok(exit)
}

fn cannot_write(name: &str, error: &io::Error) -> Failure {
    Failure::bad_input(format!("cannot write to {name}: {error}"))
}

/// If stdout is an empty file, as after `> FILE`, removes the permissions of group and others. A
/// non-empty file is being appended to, and keeps the mode that its owner chose.
fn restrict_new_file(file: &File) -> io::Result<()> {
    let metadata = file.metadata()?;
    let mode = metadata.permissions().mode();
    if metadata.is_file() && metadata.len() == 0 && mode & 0o077 != 0 {
        file.set_permissions(Permissions::from_mode(mode & 0o700))?;
    }
    Ok(())
}
