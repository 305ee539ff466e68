//! Decides whether a user may run a command. Every path asks [`Rights::check`]: Redis commands,
//! `WITH`, `MULTI`, scripts, relayed commands and HTTP routes.
//!
//! It sees keys as the client names them, without the tag of their database. Beyond the rules of
//! Redis, commands that affect or reveal keys without naming them need access to all those keys.

use super::selector::{Access, Selector};
use crate::commands::number::parse_i64;
use crate::commands::{Categories, Family, Row, inner_command, resolve, sort_patterns};
use crate::peer::subscribers::Subscription;
use crate::values::database::{Database, plain};
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const IN_SCRIPT: &str = "ERR ACL failure in script: ";
/// Names in a [`Denial`] are truncated to this length.
const MAX_NAME_BYTES: usize = 256;

/// The permissions of a user. Scripts carry them to the node that runs them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rights {
    pub(super) user: String,
    /// The user's own rules, then the selectors in parentheses.
    pub(super) selectors: Vec<Selector>,
}

/// What a user lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Denial {
    /// This command.
    Command(String),
    /// This database.
    Database(u8),
    /// This key.
    Key(String),
    /// This channel or pattern.
    Channel(String),
    /// All keys, which this option of SORT can read.
    SortOption(&'static str),
}

/// A denial, and how much of the command the selector allowed. The one that got furthest is
/// reported.
type Failed = (usize, Denial);

impl Rights {
    /// The user's name.
    pub fn user(&self) -> &str {
        &self.user
    }

    /// The user's own permissions, and its further selectors.
    pub fn selectors(&self) -> (&Selector, &[Selector]) {
        self.selectors.split_first().expect("a user has its own selector")
    }

    /// Whether everything is allowed, so that callers can skip all checks.
    pub fn is_unrestricted(&self) -> bool {
        self.selectors.iter().any(Selector::is_unrestricted)
    }

    /// The approximate size on the wire.
    pub fn weight_bytes(&self) -> usize {
        self.user.len() + self.selectors.iter().map(Selector::weight_bytes).sum::<usize>()
    }

    /// Checks a command in the selected database. `row` is what [`resolve`] returned for `argv`.
    ///
    /// # Errors
    /// The user may not run it.
    pub fn check(&self, row: &Row, argv: &[Bytes], database: Database) -> Result<(), Denial> {
        // WITH only sets options, so it needs no permission of its own.
        let inner = match row.family {
            Family::Wrapper => inner_command(argv),
            _ => {
                self.check_one(row, argv, database)?;
                if row.name == "quartet|relay" { argv.get(3..) } else { None }
            }
        };
        // An inner command that does not resolve is rejected when it is parsed.
        match inner.and_then(|inner| Some((resolve(inner).ok()?, inner))) {
            Some((row, inner)) => self.check_one(row, inner, database),
            None => Ok(()),
        }
    }

    fn check_one(&self, row: &Row, argv: &[Bytes], database: Database) -> Result<(), Denial> {
        let mut best: Option<Failed> = None;
        for selector in &self.selectors {
            match check_selector(selector, row, argv, database) {
                Ok(()) => return Ok(()),
                Err(failed) => best = best.filter(|best| best.0 >= failed.0).or(Some(failed)),
            }
        }
        if row.flags.contains(&"no_auth") {
            return Ok(());
        }
        Err(best.map_or_else(|| Denial::Command(row.name.to_owned()), |(_, denial)| denial))
    }

    /// Whether a client may keep this subscription.
    pub fn allows_subscription(&self, subscription: &Subscription) -> bool {
        self.selectors.iter().any(|selector| match subscription {
            Subscription::Channel(name) | Subscription::ShardChannel(name) => selector.allows_channel(name),
            Subscription::Pattern(pattern) => selector.allows_channel_pattern(pattern),
        })
    }

    /// Whether a client may keep receiving the invalidations for a prefix.
    pub fn allows_tracking(&self, prefix: &[u8]) -> bool {
        self.selectors.iter().any(|selector| check_prefix(selector, prefix).is_ok())
    }
}

fn check_selector(selector: &Selector, row: &Row, argv: &[Bytes], database: Database) -> Result<(), Failed> {
    if !selector.allows_command(row, argv) {
        return Err((0, Denial::Command(row.name.to_owned())));
    }
    if let Some(denied) =
        databases_of(row, argv, database).find(|database| !selector.allows_database(*database))
    {
        return Err((1, Denial::Database(denied.number())));
    }
    for (nth, at) in row.key_positions(argv).into_iter().enumerate() {
        let usage = row.usage_of_key(argv, nth);
        let wanted = Access {
            reads: usage.contains("access"),
            writes: ["insert", "update", "delete"].iter().any(|flag| usage.contains(flag)),
        };
        if usage != "not_key" && !selector.allows_key(&argv[at], wanted) {
            return Err((2 + at, Denial::Key(shown(&argv[at]))));
        }
    }
    let is_allowed = |channel: &Bytes| match row.name {
        "psubscribe" => selector.allows_channel_pattern(channel),
        _ => selector.allows_channel(channel),
    };
    if let Some((at, channel)) = channels_of(row, argv).iter().enumerate().find(|(_, name)| !is_allowed(name))
    {
        return Err((2 + at, Denial::Channel(shown(channel))));
    }
    check_unnamed_keys(selector, row, argv).map_err(|denial| (usize::MAX, denial))
}

/// The databases that a command accesses or selects.
fn databases_of(row: &Row, argv: &[Bytes], selected: Database) -> impl Iterator<Item = Database> + use<> {
    let categories = row.categories();
    let accesses_data =
        categories.intersects(Categories::DATA) && !categories.intersects(Categories::SCRIPTING);
    let one = match row.name {
        "flushall" => None,
        "select" => parse_i64(&argv[1]).and_then(Database::selected),
        "quartet|where" | "quartet|replica" => argv.get(2).map(|key| Database::of(key)),
        "cluster|countkeysinslot" | "cluster|getkeysinslot" => Some(Database::MAIN),
        _ if accesses_data || row.key_usage.iter().any(|usage| *usage != "not_key") => Some(selected),
        _ => None,
    };
    let all = (row.name == "flushall").then(|| (0..).map_while(Database::selected));
    one.into_iter().chain(row.target_database(argv)).chain(all.into_iter().flatten())
}

fn channels_of<'a>(row: &Row, argv: &'a [Bytes]) -> &'a [Bytes] {
    match row.name {
        "publish" | "spublish" => &argv[1..2],
        "subscribe" | "ssubscribe" | "psubscribe" => &argv[1..],
        _ => &[],
    }
}

/// Checks the keys that a command affects or reveals without naming them.
fn check_unnamed_keys(selector: &Selector, row: &Row, argv: &[Bytes]) -> Result<(), Denial> {
    match row.name {
        "flushall" | "flushdb" if !selector.allows_prefix(b"", Access::WRITE) => {
            Err(Denial::Key("*".to_owned()))
        }
        "sort" | "sort_ro" if !selector.allows_prefix(b"", Access::READ) => {
            let lookup = sort_patterns(argv).find(|(_, pattern)| pattern.contains(&b'*'));
            lookup.map_or(Ok(()), |(option, _)| Err(Denial::SortOption(option)))
        }
        "quartet|where" | "quartet|replica" => match argv.get(2).map(|key| plain(key)) {
            Some(key) if !selector.allows_key(key, Access::READ) => Err(Denial::Key(shown(key))),
            _ => Ok(()),
        },
        "client|tracking" => {
            broadcast_prefixes(argv).into_iter().try_for_each(|prefix| check_prefix(selector, prefix))
        }
        _ => Ok(()),
    }
}

/// The prefixes of `CLIENT TRACKING ON BCAST`.
fn broadcast_prefixes(argv: &[Bytes]) -> Vec<&[u8]> {
    let mut prefixes = Vec::new();
    let mut is_broadcast = false;
    let mut words = argv[3..].iter();
    while let Some(word) = words.next() {
        match &word.to_ascii_uppercase()[..] {
            b"PREFIX" => prefixes.extend(words.next().map(|prefix| &prefix[..])),
            b"BCAST" => is_broadcast = true,
            _ => {}
        }
    }
    if is_broadcast && prefixes.is_empty() { vec![b""] } else { prefixes }
}

/// Invalidations name the changed keys of all databases.
fn check_prefix(selector: &Selector, prefix: &[u8]) -> Result<(), Denial> {
    if selector.has_all_databases() && selector.allows_prefix(prefix, Access::READ) {
        Ok(())
    } else {
        Err(Denial::Key(format!("{}*", shown(prefix))))
    }
}

fn shown(name: &[u8]) -> String {
    String::from_utf8_lossy(&name[..name.len().min(MAX_NAME_BYTES)]).into_owned()
}

impl Denial {
    /// The error for a client. As in Redis, it names no key or channel.
    pub fn reply(&self, user: &str) -> Reply {
        Reply::error(match self {
            Denial::Command(_) => format!("NOPERM {}", self.message(user)),
            Denial::Database(number) => format!("NOPERM No permissions to access database {number}"),
            Denial::Key(_) => "NOPERM No permissions to access a key".to_owned(),
            Denial::Channel(_) => "NOPERM No permissions to access a channel".to_owned(),
            Denial::SortOption(_) => format!("ERR {}", self.message(user)),
        })
    }

    /// The error of `redis.call`.
    pub fn script_reply(&self, user: &str) -> Reply {
        Reply::error(format!("{IN_SCRIPT}{}", self.message(user)))
    }

    /// The denial in an error that ended a script.
    pub fn in_script_error(error: &str) -> Option<Denial> {
        let (_, rest) = error.strip_prefix(IN_SCRIPT)?.split_once(" the '")?;
        type Make = fn(String) -> Option<Denial>;
        let kinds: [(&str, Make); 4] = [
            ("' command", |name| Some(Denial::Command(name))),
            ("' key", |name| Some(Denial::Key(name))),
            ("' channel", |name| Some(Denial::Channel(name))),
            ("' database", |number| number.parse().ok().map(Denial::Database)),
        ];
        kinds.into_iter().find_map(|(end, denial)| denial(shown(rest.split_once(end)?.0.as_bytes())))
    }

    /// The reason and the object, as `ACL LOG` shows them.
    pub fn reason_and_object(&self) -> (&'static str, String) {
        match self {
            Denial::Command(name) => ("command", name.clone()),
            Denial::Database(number) => ("database", number.to_string()),
            Denial::Key(name) => ("key", name.clone()),
            Denial::Channel(name) => ("channel", name.clone()),
            Denial::SortOption(_) => ("key", "*".to_owned()),
        }
    }

    /// The reply of `ACL DRYRUN`.
    pub fn message(&self, user: &str) -> String {
        let (reason, object) = self.reason_and_object();
        match self {
            Denial::SortOption(option) => {
                format!("{option} option of SORT denied due to insufficient ACL permissions.")
            }
            Denial::Command(_) => format!("User {user} has no permissions to run the '{object}' command"),
            _ => format!("User {user} has no permissions to access the '{object}' {reason}"),
        }
    }
}
