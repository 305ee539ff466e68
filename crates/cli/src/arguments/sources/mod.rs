//! Options of `quartet start` from a configuration file or the environment.
//!
//! The command line overrides the file of `--config`, which overrides the environment. There,
//! `--peer-port` is `QUARTET_PEER_PORT`. Each value is checked here by its option's own parser, so
//! that an error can name the file and line, or the variable.
//!
//! `config_file` has the syntax of the file. Secrets have their own files and variables
//! (`connect::secret`).

#[cfg(test)]
mod tests;

use super::Arguments;
use super::config_file::{self, RawValue, Setting};
use clap::{Arg, ArgAction, CommandFactory};
use metadata::Address;
use proto::values::printable::redact_url;
use std::error::Error;
use std::ffi::OsString;
use std::path::Path;

const START: &str = "start";
const CONFIG: &str = "--config";
const DATA: &str = "data";
const JOIN: &str = "join";
/// Kubernetes and Docker set `NAME_PORT` to such a URL for every service called `NAME`.
const SERVICE_LINKS: [&str; 3] = ["tcp://", "udp://", "sctp://"];

/// A complete command line.
#[derive(Debug)]
pub(super) struct CommandLine {
    pub(super) words: Vec<OsString>,
    pub(super) sources: Sources,
}

/// The sources of the options that were not on the command line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sources {
    /// The name of each option, and its file and line or its variable.
    locations: Vec<(String, String)>,
    /// Warnings about ignored variables.
    pub(crate) warnings: Vec<String>,
}

impl Sources {
    /// Prefixes an error with the source of the option that it begins with.
    pub(crate) fn locate(&self, error: &str) -> String {
        let option = error.strip_prefix("--").and_then(|rest| rest.split([' ', ':', ',']).next());
        match option.and_then(|name| self.location(name)) {
            Some(location) => format!("{location}: {error}"),
            None => error.to_owned(),
        }
    }

    fn location(&self, name: &str) -> Option<&str> {
        self.locations.iter().find(|(known, _)| known == name).map(|(_, location)| location.as_str())
    }
}

/// The process's arguments, completed from the configuration file and the environment.
pub(super) fn all(
    mut args: Vec<OsString>,
    variable: impl Fn(&str) -> Option<OsString>,
) -> Result<CommandLine, String> {
    let mut sources = Sources::default();
    let is_started_by_dev = args.iter().any(|word| word == "--exit-with-parent");
    if args.get(1).is_none_or(|command| command != START) || is_started_by_dev {
        return Ok(CommandLine { words: args, sources });
    }
    let options = StartOption::all();
    let mut added = Vec::new();
    if let Some(file) = config_path(&args) {
        let file = Path::new(&file);
        let bytes = std::fs::read(file).map_err(|error| format!("{}: {error}", file.display()))?;
        let location = |line: usize| format!("{} line {line}", file.display());
        let settings =
            config_file::parse(&bytes).map_err(|(line, why)| format!("{}: {why}", location(line)))?;
        for setting in &settings {
            let name = &setting.name;
            let location = location(setting.line);
            let located = |why: String| format!("{location}: {why}");
            let option = options.iter().find(|option| option.name == *name).ok_or_else(|| {
                located(format!("`quartet start` has no option --{name}; `quartet start --help` lists them"))
            })?;
            if option.is_in(&args) {
                continue;
            }
            if let Some(first) = sources.location(name)
                && !option.is_list()
            {
                return Err(located(format!("{name} is already set in {first}; remove one of the two")));
            }
            for value in option.values(setting, variable("HOME")).map_err(located)? {
                if name == DATA {
                    check_legacy_data(&bytes, &value).map_err(located)?;
                }
                added.extend(option.words(&value).map_err(located)?);
            }
            sources.locations.push((name.clone(), location));
        }
    }
    for option in options.iter().filter(|option| !option.is_in(&args)) {
        let name = environment_variable(&option.name);
        let value =
            variable(&name).filter(|value| !value.is_empty() && sources.location(&option.name).is_none());
        let Some(value) = value else { continue };
        let value = value.into_string().map_err(|_| format!("{name} is not valid UTF-8"))?;
        if name.ends_with("_PORT") && SERVICE_LINKS.iter().any(|scheme| value.starts_with(scheme)) {
            sources.warnings.push(format!(
                "ignoring {name}: it holds the URL of a Kubernetes or Docker service, not a port number"
            ));
            continue;
        }
        added.extend(option.words(&value).map_err(|why| format!("{name}: {why}"))?);
        sources.locations.push((option.name.clone(), name));
    }
    args.splice(2..2, added);
    Ok(CommandLine { words: args, sources })
}

/// The environment variable for an option of `start`, which is named without its leading dashes.
pub fn environment_variable(option: &str) -> String {
    format!("QUARTET_{}", option.to_uppercase().replace('-', "_"))
}
fn config_path(args: &[OsString]) -> Option<OsString> {
    let at = args.iter().position(|word| word == CONFIG);
    let joined = || args.iter().find_map(|word| word.to_str()?.strip_prefix("--config=").map(OsString::from));
    at.and_then(|at| args.get(at + 1).cloned()).or_else(joined)
}

/// Earlier releases kept quotes, comments and `~` in the path. If a node has its data there, it
/// must not start as a new node somewhere else.
fn check_legacy_data(file: &[u8], data: &str) -> Result<(), String> {
    let Some(legacy) = config_file::legacy_value(file, DATA).map(Path::new) else { return Ok(()) };
    let has_data = ["identity", "founding"].iter().any(|name| legacy.join(name).exists());
    if !has_data || legacy.canonicalize().ok() == Path::new(data).canonicalize().ok() {
        return Ok(());
    }
    let absolute = |path: &Path| std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    Err(format!(
        "this line means the data directory `{}`, but earlier releases read it as `{}`, which holds a node's data. Move that directory to the first path, or set data to its absolute path in single quotes",
        absolute(Path::new(data)).display(),
        absolute(legacy).display()
    ))
}

/// An option of `start`.
struct StartOption {
    /// Without the leading dashes.
    name: String,
    arg: Arg,
}

impl StartOption {
    fn all() -> Vec<StartOption> {
        let command = Arguments::command();
        let start = command.find_subcommand(START).expect("the start command exists");
        let visible = start.get_arguments().filter(|arg| !arg.is_hide_set());
        let named = visible
            .filter_map(|arg| Some(StartOption { name: arg.get_long()?.to_owned(), arg: arg.clone() }));
        named.filter(|option| option.name != "config" && option.name != "help").collect()
    }

    fn is_in(&self, words: &[OsString]) -> bool {
        let option = format!("--{}", self.name);
        let mut rests =
            words.iter().filter_map(|word| word.as_encoded_bytes().strip_prefix(option.as_bytes()));
        rests.any(|rest| rest.is_empty() || rest.starts_with(b"="))
    }

    fn is_list(&self) -> bool {
        matches!(self.arg.get_action(), ArgAction::Append)
    }

    fn takes(&self, kinds: &[&str]) -> bool {
        self.arg.get_value_names().unwrap_or_default().iter().any(|name| kinds.contains(&name.as_str()))
    }

    /// The values of a setting, without quotes and comments, and with `~` expanded in a path.
    fn values(&self, setting: &Setting, home: Option<OsString>) -> Result<Vec<String>, String> {
        let is_path = self.takes(&["DIR", "FILE"]);
        let value = match &setting.value {
            RawValue::List(items) if self.is_list() => return Ok(items.clone()),
            RawValue::List(_) => return Err(format!("{} takes one value, not an array", self.name)),
            RawValue::Quoted(text) | RawValue::Literal(text) => text.clone(),
            RawValue::Bare(rest) if is_path || self.takes(&["NAME"]) => config_file::bare_text(rest)?,
            RawValue::Bare(rest) => config_file::bare_value(rest),
        };
        if value.contains(char::REPLACEMENT_CHARACTER) {
            return Err("the value is not valid UTF-8; save the file in that encoding".to_owned());
        }
        if value.contains(|c: char| c.is_control() && c != '\t') {
            return Err(
                "the value contains a control character; to keep a backslash, use single quotes".to_owned()
            );
        }
        let has_variable = value.starts_with('$') || value.contains("${");
        if is_path && has_variable && !matches!(setting.value, RawValue::Literal(_)) {
            return Err(
                "variables are not expanded; write the full path, or use single quotes to keep the `$`"
                    .to_owned(),
            );
        }
        Ok(vec![if is_path { expand_home(value, home)? } else { value }])
    }

    /// The command-line arguments that set this option to `value`.
    fn words(&self, value: &str) -> Result<Vec<OsString>, String> {
        let name = &self.name;
        let invalid = |why: String| match redact_url(value) {
            // The reason may quote a part of the password.
            shown if shown != value => format!("invalid value '{shown}' for {name}"),
            _ => format!("invalid value '{value}' for {name}: {why}"),
        };
        if matches!(self.arg.get_action(), ArgAction::SetTrue) {
            return match value.to_ascii_lowercase().as_str() {
                "true" | "yes" | "on" | "1" => Ok(vec![format!("--{name}").into()]),
                "false" | "no" | "off" | "0" => Ok(Vec::new()),
                _ => Err(invalid("expected true or false".to_owned())),
            };
        }
        if name == JOIN {
            let items = value.split(|c: char| c == ',' || c.is_whitespace()).filter(|item| !item.is_empty());
            let word = |item: &str| match item.parse::<Address>() {
                Ok(_) => Ok(format!("--{name}={item}").into()),
                Err(error) => Err(invalid(error.to_string())),
            };
            let words: Vec<OsString> = items.map(word).collect::<Result<_, _>>()?;
            // An unset template variable must not turn a member into a cluster of its own.
            return if words.is_empty() {
                Err(invalid("specify at least one address".to_owned()))
            } else {
                Ok(words)
            };
        }
        let word = format!("--{name}={value}");
        let alone = clap::Command::new(START).no_binary_name(true).arg(self.arg.clone().env(None));
        match alone.try_get_matches_from([&word]) {
            Ok(_) => Ok(vec![word.into()]),
            Err(_) if value.is_empty() => Err(format!("{name} needs a value")),
            Err(error) => Err(invalid(error.source().map_or(error.kind().to_string(), ToString::to_string))),
        }
    }
}

fn expand_home(path: String, home: Option<OsString>) -> Result<String, String> {
    let Some(rest) = path.strip_prefix('~') else { return Ok(path) };
    if !rest.is_empty() && !rest.starts_with('/') {
        return Err("`~NAME` is not expanded; write the full path, or begin it with `./`".to_owned());
    }
    match home.as_ref().and_then(|home| home.to_str()).filter(|home| !home.is_empty()) {
        Some(home) => Ok(format!("{home}{rest}")),
        None => Err("cannot expand `~`, because HOME is not set; write the full path".to_owned()),
    }
}
