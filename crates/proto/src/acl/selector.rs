//! A selector: the commands, keys, channels and databases that go together. A command is allowed if
//! one selector of its user allows all of it.
//!
//! Command rules are kept in order, and the last one that matches decides. So a category also
//! covers the commands that a later release adds to it.

use super::rule::SYNTAX;
use crate::commands::{Categories, Row, alternative_to, lookup};
use crate::limits::MAX_PATTERN_BYTES;
use crate::values::database::Database;
use crate::values::glob::Pattern;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const UNKNOWN_NAME: &str = "Unknown command or category name in ACL";
/// Categories of Redis that have only commands which Quartet lacks. A rule for one has no effect.
const EMPTY_CATEGORIES: [&str; 8] =
    ["@array", "@bloom", "@cms", "@cuckoo", "@search", "@tdigest", "@timeseries", "@topk"];
/// A bit for each database that clients can select.
const ALL_DATABASES: u16 = u16::MAX;

/// One set of permissions. The default allows no command, key or channel, in all databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selector {
    /// The result for a command that no rule matches.
    all_commands: bool,
    commands: Vec<(Target, bool)>,
    keys: Vec<(Glob, Access)>,
    channels: Vec<Glob>,
    databases: u16,
}

/// The commands that a rule allows or denies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Target {
    Category(Categories),
    /// A command with all its subcommands, or one subcommand.
    Command(String),
    /// A command with this first argument.
    FirstArgument(String, String),
}

/// What a command does to a key, or what a pattern allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Access {
    pub(super) reads: bool,
    pub(super) writes: bool,
}

impl Access {
    pub(super) const READ: Access = Access { reads: true, writes: false };
    pub(super) const WRITE: Access = Access { reads: false, writes: true };
    const BOTH: Access = Access { reads: true, writes: true };

    fn covers(self, wanted: Access) -> bool {
        (self.reads || !wanted.reads) && (self.writes || !wanted.writes)
    }
}

/// A glob pattern with its text.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
struct Glob {
    text: String,
    pattern: Pattern,
}

impl From<String> for Glob {
    fn from(text: String) -> Glob {
        Glob { pattern: Pattern::new(text.as_bytes()), text }
    }
}

impl From<Glob> for String {
    fn from(glob: Glob) -> String {
        glob.text
    }
}

impl PartialEq for Glob {
    fn eq(&self, other: &Glob) -> bool {
        self.text == other.text
    }
}

impl Eq for Glob {}

impl Glob {
    fn parse(text: &str) -> Result<Glob, String> {
        if text.len() > MAX_PATTERN_BYTES {
            return Err(format!("The pattern is longer than {MAX_PATTERN_BYTES} bytes"));
        }
        if text.contains(|letter: char| letter.is_ascii_whitespace() || letter == '\0') {
            return Err(SYNTAX.to_owned());
        }
        Ok(Glob::from(text.to_owned()))
    }

    fn is_all(&self) -> bool {
        self.text == "*"
    }

    /// Whether it matches every name that starts with `prefix`.
    fn covers_prefix(&self, prefix: &[u8]) -> bool {
        let start = self.text.strip_suffix('*').filter(|start| !start.contains(['*', '?', '[', '\\']));
        start.is_some_and(|start| prefix.starts_with(start.as_bytes()))
    }
}

impl Default for Selector {
    fn default() -> Selector {
        Selector {
            all_commands: false,
            commands: Vec::new(),
            keys: Vec::new(),
            channels: Vec::new(),
            databases: ALL_DATABASES,
        }
    }
}

/// How a rule's command name is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Names {
    /// It must be a command of Quartet or Redis.
    Known,
    /// Any name is accepted, because a newer release may have stored it.
    Any,
}

impl Selector {
    /// Applies one rule. The error is the reason.
    pub(super) fn apply(&mut self, rule: &str, names: Names) -> Result<(), String> {
        let lower = rule.to_ascii_lowercase();
        match lower.as_str() {
            "allcommands" | "+@all" => {
                self.all_commands = true;
                self.commands = Vec::new();
            }
            "nocommands" | "-@all" => {
                self.all_commands = false;
                self.commands = Vec::new();
            }
            "allkeys" => self.add_keys("*", Access::BOTH)?,
            "resetkeys" => self.keys.clear(),
            "allchannels" => self.add_channels("*")?,
            "resetchannels" => self.channels.clear(),
            "alldbs" => self.databases = ALL_DATABASES,
            "resetdbs" => self.databases = 0,
            _ => match (rule.as_bytes().first(), lower.strip_prefix("db=")) {
                (_, Some(numbers)) => self.databases = parse_databases(numbers)?,
                (Some(b'~'), _) => self.add_keys(&rule[1..], Access::BOTH)?,
                (Some(b'%'), _) => {
                    let (letters, pattern) = rule[1..].split_once('~').unwrap_or((&rule[1..], ""));
                    self.add_keys(pattern, parse_access(letters)?)?;
                }
                (Some(b'&'), _) => self.add_channels(&rule[1..])?,
                (Some(sign @ (b'+' | b'-')), _) => self.add_commands(&lower[1..], *sign == b'+', names)?,
                _ => return Err(SYNTAX.to_owned()),
            },
        }
        Ok(())
    }

    fn add_keys(&mut self, pattern: &str, access: Access) -> Result<(), String> {
        let glob = Glob::parse(pattern)?;
        let known = self.keys.iter().position(|(known, _)| *known == glob);
        let before = known.map_or(access, |at| self.keys[at].1);
        let access = Access { reads: before.reads || access.reads, writes: before.writes || access.writes };
        match known {
            _ if glob.is_all() && access == Access::BOTH => self.keys = vec![(glob, access)],
            _ if self.has_all_keys() => return Err(after_all("allkeys", "resetkeys")),
            Some(at) => self.keys[at].1 = access,
            None => self.keys.push((glob, access)),
        }
        Ok(())
    }

    fn add_channels(&mut self, pattern: &str) -> Result<(), String> {
        let glob = Glob::parse(pattern)?;
        if glob.is_all() {
            self.channels = vec![glob];
        } else if self.has_all_channels() {
            return Err(after_all("allchannels", "resetchannels"));
        } else if !self.channels.contains(&glob) {
            self.channels.push(glob);
        }
        Ok(())
    }

    fn add_commands(&mut self, name: &str, allows: bool, names: Names) -> Result<(), String> {
        if EMPTY_CATEGORIES.contains(&name) {
            return Ok(());
        }
        let target = Target::parse(name, allows, names)?;
        self.commands.retain(|(earlier, _)| !target.replaces(earlier));
        self.commands.push((target, allows));
        Ok(())
    }

    fn has_all_keys(&self) -> bool {
        self.keys.iter().any(|(glob, access)| glob.is_all() && *access == Access::BOTH)
    }

    fn has_all_channels(&self) -> bool {
        self.channels.first().is_some_and(Glob::is_all)
    }

    pub(super) fn has_all_databases(&self) -> bool {
        self.databases == ALL_DATABASES
    }

    pub(super) fn is_unrestricted(&self) -> bool {
        self.all_commands
            && self.commands.iter().all(|(_, allows)| *allows)
            && self.has_all_keys()
            && self.has_all_channels()
            && self.has_all_databases()
    }

    pub(super) fn allows_command(&self, row: &Row, argv: &[Bytes]) -> bool {
        let last = self.commands.iter().rev().find(|(target, _)| target.matches(row, argv));
        last.map_or(self.all_commands, |(_, allows)| *allows)
    }

    /// No selector allows the database of stored scripts.
    pub(super) fn allows_database(&self, database: Database) -> bool {
        self.databases.checked_shr(database.number().into()).is_some_and(|bits| bits & 1 == 1)
    }

    pub(super) fn allows_key(&self, key: &[u8], wanted: Access) -> bool {
        self.keys.iter().any(|(glob, access)| access.covers(wanted) && glob.pattern.matches(key))
    }

    /// Whether it allows every key that starts with `prefix`.
    pub(super) fn allows_prefix(&self, prefix: &[u8], wanted: Access) -> bool {
        self.keys.iter().any(|(glob, access)| access.covers(wanted) && glob.covers_prefix(prefix))
    }

    pub(super) fn allows_channel(&self, channel: &[u8]) -> bool {
        self.channels.iter().any(|glob| glob.pattern.matches(channel))
    }

    /// A subscription to a pattern needs exactly that pattern, as in Redis.
    pub(super) fn allows_channel_pattern(&self, pattern: &[u8]) -> bool {
        self.channels.iter().any(|glob| glob.is_all() || glob.text.as_bytes() == pattern)
    }

    /// The command rules, starting with `+@all` or `-@all`.
    pub fn command_rules(&self) -> Vec<String> {
        let sign = |allows: bool| if allows { '+' } else { '-' };
        let rules = self.commands.iter().map(|(target, allows)| match target {
            Target::Category(category) => format!("{}{}", sign(*allows), String::from_iter(category.names())),
            Target::Command(name) => format!("{}{name}", sign(*allows)),
            Target::FirstArgument(name, argument) => format!("+{name}|{argument}"),
        });
        std::iter::once(format!("{}@all", sign(self.all_commands))).chain(rules).collect()
    }

    /// The key patterns.
    pub fn key_rules(&self) -> Vec<String> {
        let rule = |(glob, access): &(Glob, Access)| match *access {
            Access::READ => format!("%R~{}", glob.text),
            Access::WRITE => format!("%W~{}", glob.text),
            _ => format!("~{}", glob.text),
        };
        self.keys.iter().map(rule).collect()
    }

    /// The channel patterns.
    pub fn channel_rules(&self) -> Vec<String> {
        self.channels.iter().map(|glob| format!("&{}", glob.text)).collect()
    }

    /// The rule for the databases, unless all are allowed.
    pub fn database_rule(&self) -> Option<String> {
        let numbers = (0..u16::BITS).filter(|number| self.databases >> number & 1 == 1);
        let numbers: Vec<String> = numbers.map(|number| number.to_string()).collect();
        match self.databases {
            ALL_DATABASES => None,
            0 => Some("resetdbs".to_owned()),
            _ => Some(format!("db={}", numbers.join(","))),
        }
    }

    /// The rules that create it.
    pub(super) fn rules(&self) -> Vec<String> {
        let mut rules = self.key_rules();
        rules.extend((!self.has_all_channels()).then(|| "resetchannels".to_owned()));
        rules.extend(self.channel_rules());
        rules.extend(self.database_rule());
        rules.extend(self.command_rules());
        rules
    }

    /// Its approximate size on the wire.
    pub(super) fn weight_bytes(&self) -> usize {
        let patterns = self.keys.iter().map(|(glob, _)| glob).chain(&self.channels);
        8 + 32 * self.commands.len() + patterns.map(|glob| glob.text.len() + 4).sum::<usize>()
    }
}

impl Target {
    /// `name` is in lower case.
    fn parse(name: &str, allows: bool, names: Names) -> Result<Target, String> {
        if let Some(category) = name.strip_prefix('@') {
            return Ok(Target::Category(Categories::named(category.as_bytes()).ok_or(UNKNOWN_NAME)?));
        }
        // ACL files that were written for Redis name commands that Quartet lacks.
        let is_known = |name: &str| {
            let is_lacking = alternative_to(name).is_some();
            !name.contains('@') && (lookup(name.as_bytes()).is_some() || is_lacking)
        };
        let has_subcommands =
            |name: &str| lookup(name.as_bytes()).is_some_and(|row| !row.subcommands().is_empty());
        match name.rsplit_once('|') {
            _ if is_known(name) => Ok(Target::Command(name.to_owned())),
            _ if matches!(name.split('|').next(), Some("module" | "commandlog")) => {
                Ok(Target::Command(name.to_owned()))
            }
            Some((command, _)) if allows && is_known(command) && command.contains('|') => {
                Err("Allowing first-arg of a subcommand is not supported".to_owned())
            }
            Some((command, argument)) if allows && is_known(command) && !has_subcommands(command) => {
                if argument.is_empty() || !argument.bytes().all(|byte| byte.is_ascii_graphic()) {
                    return Err(SYNTAX.to_owned());
                }
                Ok(Target::FirstArgument(command.to_owned(), argument.to_owned()))
            }
            _ if names == Names::Any => Ok(Target::Command(name.to_owned())),
            _ => Err(UNKNOWN_NAME.to_owned()),
        }
    }

    fn matches(&self, row: &Row, argv: &[Bytes]) -> bool {
        match self {
            Target::Category(category) => row.categories().intersects(*category),
            Target::Command(name) => is_within(row.name, name),
            Target::FirstArgument(name, argument) => {
                row.name == name
                    && argv.get(1).is_some_and(|word| word.eq_ignore_ascii_case(argument.as_bytes()))
            }
        }
    }

    /// Whether a rule for this target makes an earlier one irrelevant.
    fn replaces(&self, earlier: &Target) -> bool {
        match (self, earlier) {
            (Target::Command(name), Target::Command(other) | Target::FirstArgument(other, _)) => {
                is_within(other, name)
            }
            _ => self == earlier,
        }
    }
}

/// Whether `name` is `command` or one of its subcommands.
fn is_within(name: &str, command: &str) -> bool {
    name.strip_prefix(command).is_some_and(|rest| rest.is_empty() || rest.starts_with('|'))
}

fn parse_access(letters: &str) -> Result<Access, String> {
    if letters.is_empty() || !letters.bytes().all(|letter| b"RWrw".contains(&letter)) {
        return Err(SYNTAX.to_owned());
    }
    Ok(Access { reads: letters.contains(['R', 'r']), writes: letters.contains(['W', 'w']) })
}

fn parse_databases(numbers: &str) -> Result<u16, String> {
    let bit = |number: &str| Some(1 << Database::selected(number.parse().ok()?)?.number());
    let bits = numbers.split(',').try_fold(0, |bits, number| Some(bits | bit(number)?));
    bits.ok_or_else(|| "Databases must be numbers from 0 to 15, separated by commas".to_owned())
}

fn after_all(all: &str, reset: &str) -> String {
    format!("Adding a pattern after the * pattern (or '{all}') has no effect; put '{reset}' before it")
}
