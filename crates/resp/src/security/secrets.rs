//! Decides which arguments of a command may be a password, or the hash of one.
//!
//! Everything that shows a client's arguments to others asks here. The slow logs and `MONITOR` omit
//! a command that may have a secret, and the audit log redacts its arguments from the first one on.
//!
//! A command can *carry* another one in its arguments, as `WITH` does. A mistake can put a password
//! anywhere, so what is not understood counts as secret: an unknown or malformed command, an
//! unknown option of `WITH`, an invalid user name or node, and an unknown setting.

use crate::commands::{cluster_settings, with_multi};
use crate::state::settings;
use bytes::Bytes;
use proto::acl::check_name;
use proto::commands::consistency::ladder;
use proto::commands::number::parse_u64;
use proto::commands::{AclCommand, Family, Row, ServerCommand, inner_command, resolve};

/// The options of `WITH`, each with its number of words.
const WITH_OPTIONS: [(&str, usize); 9] = [
    ("ACKS", 2),
    ("AFTER", 2),
    ("CHANGES", 1),
    ("DEADLINE", 2),
    ("ID", 2),
    ("LINE", 1),
    ("MAXSTALE", 2),
    ("META", 1),
    ("TEXT", 1),
];

/// Whether these words are a command without secrets.
pub(crate) fn is_public(argv: &[Bytes]) -> bool {
    row_of(argv).is_some_and(|row| first_secret(row, argv).is_none())
}

/// The position from which on the words of a command may be secret, or `None` if it has no secrets.
/// A command that exists to send secrets always has a position, which may be past its last word.
/// `row` is what `resolve` has returned for the words.
pub(crate) fn first_secret(row: &Row, argv: &[Bytes]) -> Option<usize> {
    match (row.family, carried_position(row)) {
        (Family::Wrapper, _) => (!is_public_with(argv)).then_some(1),
        (Family::Server(ServerCommand::QuartetRelay), _) if parse_u64(&argv[2]).is_none() => Some(2),
        // Its arguments are examples, which can be anything.
        (Family::Acl(AclCommand::DryRun), Some(at)) => Some(at + usize::from(row_of(&argv[at..]).is_some())),
        (_, Some(at)) => first_carried_secret(&argv[at..]).map(|secret| at + secret),
        (_, None) => first_own_secret(row, argv),
    }
}

fn row_of(argv: &[Bytes]) -> Option<&'static Row> {
    if argv.is_empty() { None } else { resolve(argv).ok() }
}

/// Where the carried command begins, if that position is fixed.
fn carried_position(row: &Row) -> Option<usize> {
    match row.family {
        Family::Server(ServerCommand::CommandGetKeys | ServerCommand::CommandGetKeysAndFlags) => Some(2),
        Family::Server(ServerCommand::QuartetRelay) | Family::Acl(AclCommand::DryRun) => Some(3),
        _ => None,
    }
}

/// What a carried command carries in turn is not examined, which bounds the work.
fn first_carried_secret(argv: &[Bytes]) -> Option<usize> {
    match row_of(argv) {
        None => Some(0),
        Some(row) if matches!(row.family, Family::Wrapper) || carried_position(row).is_some() => Some(1),
        Some(row) => first_own_secret(row, argv),
    }
}

fn first_own_secret(row: &Row, argv: &[Bytes]) -> Option<usize> {
    let first_invalid_user = || (2..argv.len()).find(|at| check_name(&argv[*at]).is_err());
    match row.family {
        Family::Connection(_) if row.flags.contains(&"no_auth") => Some(1),
        Family::Acl(AclCommand::Apply) => Some(2),
        Family::Acl(AclCommand::SetUser) => Some(if check_name(&argv[2]).is_ok() { 3 } else { 2 }),
        Family::Acl(AclCommand::DelUser | AclCommand::GetUser) => first_invalid_user(),
        Family::Server(ServerCommand::ConfigSet) => Some(first_secret_of_settings(argv)),
        _ => None,
    }
}

/// Of `CONFIG SET`. No setting that can be changed is a secret, but those of Redis may be tried.
fn first_secret_of_settings(argv: &[Bytes]) -> usize {
    let is_known = |name: &[u8]| settings::is_public(name) || cluster_settings::setting_named(name).is_some();
    match (2..argv.len()).step_by(2).find(|at| !is_known(&argv[*at])) {
        Some(at) if argv[at].eq_ignore_ascii_case(b"requirepass") => at + 1,
        Some(at) => at,
        None => argv.len(),
    }
}

/// This does not parse the request, because the wait log sees every one under overload.
fn is_public_with(argv: &[Bytes]) -> bool {
    let Some(inner) = inner_command(argv) else { return false };
    let options = &argv[3..argv.len() - inner.len() - 1];
    if ladder(&argv[2]).is_err() || !are_with_options(options) {
        return false;
    }
    let is_public = |command: &[Bytes]| first_carried_secret(command).is_none();
    match with_multi::queued_words(argv) {
        Some(words) => with_multi::split(words).is_ok_and(|commands| commands.into_iter().all(is_public)),
        None => is_public(inner),
    }
}

fn are_with_options(mut words: &[Bytes]) -> bool {
    while let Some(word) = words.first() {
        let option = WITH_OPTIONS.iter().find(|(name, _)| word.eq_ignore_ascii_case(name.as_bytes()));
        let Some(rest) = option.and_then(|(_, length)| words.get(*length..)) else { return false };
        words = rest;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::commands::{lookup, table};

    fn argv(line: &str) -> Vec<Bytes> {
        line.split(' ').map(|word| word.to_owned().into()).collect()
    }

    /// The words before the first secret.
    fn shown(line: &str) -> String {
        let argv = argv(line);
        let count = first_secret(resolve(&argv).expect(line), &argv).unwrap_or(argv.len());
        line.split(' ').take(count).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn the_words_before_a_secret_are_shown() {
        for (public, secret) in [
            ("CONFIG SET timeout 5 maxmemory 1 appendonly no", ""),
            ("CONFIG SET timeout 5 requirepass", " two words"),
            ("CONFIG SET timeout requirepass", " sesame"),
            ("CONFIG SET", " requirpass sesame"),
            ("ACL SETUSER ann", " on >sesame"),
            ("ACL DELUSER ann", " >sesame"),
            ("ACL DRYRUN ann SET", " k v"),
            ("QUARTET RELAY 1 QUARTET STATUS", ""),
            ("QUARTET RELAY", " CONFIG SET requirepass sesame"),
            ("QUARTET RELAY 1 AUTH", " sesame"),
            ("QUARTET RELAY 1 QUARTET", " RELAY 1 AUTH sesame"),
        ] {
            assert_eq!(shown(&format!("{public}{secret}")), public);
        }
    }

    #[test]
    fn data_is_public_whatever_its_name() {
        for line in [
            "SET auth password",
            "GET@causal auth",
            "WITH auth causal DO SET auth password",
            "WITH auth causal ID auth:1 META DO MULTI 2 INCR auth 3 EXPIRE auth 5",
            "COMMAND GETKEYS SET auth password",
        ] {
            assert!(is_public(&argv(line)), "{line}");
        }
    }

    #[test]
    fn every_option_of_with_is_known() {
        let syntax = lookup(b"with").expect("it is in the table").syntax;
        let words = syntax.split([' ', '[', ']']).filter(|word| word.starts_with(char::is_uppercase));
        let mut options: Vec<&str> = words.filter(|word| *word != "DO").collect();
        options.sort_unstable();
        assert_eq!(options, WITH_OPTIONS.map(|(name, _)| name));
    }

    /// A new command that takes a password or carries a command fails here until it is handled.
    #[test]
    fn every_command_whose_syntax_has_a_password_or_a_command_is_handled() {
        for row in table() {
            let mut arguments = row.syntax.split([' ', '[', ']', '.']);
            let is_suspect = arguments.any(|name| ["password", "secret", "rule", "command"].contains(&name));
            let line = format!("{} 1 AUTH ann sesame", row.name.replace('|', " "));
            // The arguments of this one are only names.
            if is_suspect && row.name != "latency|histogram" {
                assert!(first_secret(row, &argv(&line)).is_some(), "{line}");
            }
        }
    }

    #[test]
    fn deeply_nested_commands_are_not_followed() {
        assert!(!is_public(&argv(&("COMMAND GETKEYS ".repeat(100_000) + "GET k"))));
    }
}
