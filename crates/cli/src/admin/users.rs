//! `users`: prints the cluster's users as an ACL file, or replaces them by those of a file.

use crate::arguments::{Users, UsersAction};
use console::connect::access::Access;
use console::connect::reply::text_of;
use console::connect::{self, Retry};
use console::terminal::exit::{Exit, Failure};
use console::terminal::{output, text};
use proto::acl::{User, file};
use quartet_client::Reply;
use std::path::Path;

pub(crate) fn run(arguments: &Users) -> Result<Exit, Failure> {
    let lines = match &arguments.action {
        UsersAction::List { access } => {
            lines(connect::send(access, &[b"ACL", b"LIST"], Retry::UntilDeadline)?)?
        }
        UsersAction::Apply { file, dry_run, access } => apply(file, *dry_run, access)?,
    };
    lines.iter().try_for_each(|line| output::print(format_args!("{line}")))?;
    Ok(Exit::Done)
}

/// Returns one line for each user that changes.
fn apply(path: &Path, is_dry_run: bool, access: &Access) -> Result<Vec<String>, Failure> {
    let bytes = text::read_bytes(path)
        .map_err(|error| Failure::bad_input(format!("cannot read {}: {error}", path.display())))?;
    let contents = text::utf8(&bytes);
    let invalid = |why: String| Failure::bad_input(format!("{}: {why}; nothing was changed", path.display()));
    text::reject_nul(&contents).map_err(invalid)?;
    let users = file::parse(&contents).map_err(|error| invalid(error.to_string()))?;
    let removes_password = users.get("default").is_some_and(User::is_open) && has_password(access);
    let mut words: Vec<&[u8]> = vec![b"QUARTET", b"USERS", &contents];
    words.extend(is_dry_run.then_some(&b"DRYRUN"[..]));
    let changes = lines(connect::send(access, &words, Retry::Never)?);
    // A node that can only send leaves the outcome unknown.
    if !is_dry_run {
        warn_of_outdated_nodes(access);
    }
    let changes = changes?;
    if removes_password {
        output::eprint(format_args!(
            "warning: this file removes the last password of `default`, so a node without --requirepass-file needs no login; set one with ACL SETUSER default >PASSWORD"
        ));
    }
    match (changes.is_empty(), is_dry_run) {
        (true, _) => output::eprint(format_args!("the users already match {}", path.display())),
        (false, true) => output::eprint(format_args!("this is a dry run; nothing was changed")),
        (false, false) => {}
    }
    Ok(changes)
}

/// Whether a client needs a login now. It counts as true if the users cannot be read.
fn has_password(access: &Access) -> bool {
    let listed = connect::send(access, &[b"ACL", b"LIST"], Retry::UntilDeadline).and_then(lines);
    let users = listed.ok().and_then(|lines| file::parse(lines.join("\n").as_bytes()).ok());
    !users.is_some_and(|users| users.get("default").is_some_and(User::is_open))
}

/// Prints nothing if the user may not read the status.
fn warn_of_outdated_nodes(access: &Access) {
    let Ok(view) = connect::status(access) else { return };
    for node in view.outdated_users_on {
        output::eprint(format_args!(
            "warning: node {node} is unreachable, and keeps its earlier users until it reconnects; to revoke a user there now, send it QUARTET BLOCK USER"
        ));
    }
}

fn lines(reply: Reply) -> Result<Vec<String>, Failure> {
    match reply {
        Reply::Array(lines) => Ok(lines.iter().filter_map(text_of).collect()),
        Reply::Error(text) => {
            let exit = match text.split(' ').next() {
                Some("UNKNOWN") => Exit::Unknown,
                Some("CLUSTERDOWN" | "TRYAGAIN") => Exit::Unreachable,
                _ => return Err(Failure::bad_input(text)),
            };
            Err(Failure::new(exit, text))
        }
        _ => Err(Failure::bad_input("the node sent an unexpected reply")),
    }
}
