//! `export`: protects the output file, and chooses its format. JSON lines come from `transfer`, and
//! an RDB file from a backup.

use crate::arguments::Export;
use crate::backup::rdb_export;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use std::fs::{File, Permissions};
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::PermissionsExt;

pub(crate) fn run(arguments: &Export) -> Result<Exit, Failure> {
    if let Err(error) = restrict_new_file() {
        output::eprint(format_args!("quartet: cannot make the file readable by its owner only: {error}"));
    }
    match arguments.rdb {
        true => rdb_export::run(arguments),
        false => transfer::export::run(&arguments.access, &arguments.prefixes, arguments.db),
    }
}

/// If stdout is an empty file, as after `> FILE`, removes the permissions of group and others. A
/// non-empty file is being appended to, and keeps the mode that its owner chose.
fn restrict_new_file() -> io::Result<()> {
    let file = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let metadata = file.metadata()?;
    let mode = metadata.permissions().mode();
    if metadata.is_file() && metadata.len() == 0 && mode & 0o077 != 0 {
        file.set_permissions(Permissions::from_mode(mode & 0o700))?;
    }
    Ok(())
}
