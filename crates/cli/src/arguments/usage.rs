//! Keeps passwords and control characters out of usage errors.
//!
//! clap quotes arguments in several parts of an error, whole or split at commas. So the error that
//! is shown comes from parsing the command line again, with every argument redacted and escaped.
//! An option that takes an address or a path rejects a URL with credentials here, before any
//! message can quote a part of it.

use clap::error::{ContextKind, ErrorKind};
use clap::{ArgMatches, Command, Error, Parser};
use console::connect::has_password;
use proto::values::printable::{self, escape, redact_url};
use std::ffi::OsString;
use std::path::PathBuf;

/// Options that take hosts or addresses and have no parser that would reject a URL.
const ADDRESSES: [&str; 4] = ["at", "join", "listen", "advertise"];

/// Parses a command line. The error is safe to print.
pub(super) fn parse<T: Parser>(words: &[OsString]) -> Result<T, Error> {
    let mut matches =
        command::<T>().try_get_matches_from(words).map_err(|error| redacted::<T>(error, words))?;
    if let Some(url) = url_with_credentials(&matches) {
        let why = format!(
            "'{url}' has credentials, which only `import --from-redis` and `migrate` accept in a URL; --at accepts a user without a password"
        );
        return Err(invalid(T::command(), &why));
    }
    T::from_arg_matches_mut(&mut matches)
}

/// A usage error with this message.
pub(super) fn invalid(mut command: Command, why: &str) -> Error {
    command.error(ErrorKind::InvalidValue, printable::message(why))
}

/// The command, whose help names environment variables without their values.
fn command<T: Parser>() -> Command {
    super::groups::apply(T::command()).mut_subcommands(|command| {
        command
            .mut_args(|option| if option.get_env().is_some() { option.hide_env_values(true) } else { option })
    })
}

fn redacted<T: Parser>(error: Error, words: &[OsString]) -> Error {
    if !error.use_stderr() {
        return error;
    }
    let without_environment = super::groups::apply(T::command())
        .mut_subcommands(|command| command.mut_args(|option| option.env(None)));
    match without_environment.try_get_matches_from(words.iter().map(redacted_word)) {
        Err(again) if again.use_stderr() => again,
        // The error is in a redacted part, or in the environment.
        _ => {
            let option =
                error.get(ContextKind::InvalidArg).map_or("an option".to_owned(), ToString::to_string);
            let why = format!(
                "invalid value for {option}; check it for control characters, and percent-encode a password in a URL"
            );
            invalid(T::command(), &why)
        }
    }
}

fn redacted_word(word: &OsString) -> OsString {
    let text = word.to_string_lossy();
    let value_at = text.find('=').filter(|at| text.starts_with("--") && !text[..*at].contains(':'));
    let (option, value) = text.split_at(value_at.map_or(0, |at| at + 1));
    let shown = escape(&format!("{option}{}", redact_url(value))).into_owned();
    // Invalid UTF-8 may be the error, so an argument stays unchanged if possible.
    if shown == text { word.clone() } else { shown.into() }
}

/// The first address or path that contains credentials, redacted.
fn url_with_credentials(matches: &ArgMatches) -> Option<String> {
    let nested = matches.subcommand().and_then(|(_, matches)| url_with_credentials(matches));
    nested.or_else(|| {
        matches.ids().find_map(|id| {
            let values = matches.try_get_raw(id.as_str()).ok()??.map(|value| value.to_string_lossy());
            let values: Vec<_> = values.collect();
            let value = values.join(",");
            let is_path = matches.try_get_one::<PathBuf>(id.as_str()).is_ok();
            let is_checked = ADDRESSES.contains(&id.as_str()) || is_path && value.contains("://");
            let shown = redact_url(&value);
            let names_only_users =
                id == "at" && !value.contains('?') && !values.iter().any(|address| has_password(address));
            (is_checked && shown != value && !names_only_users).then(|| shown.into_owned())
        })
    })
}
