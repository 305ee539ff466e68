//! `get`, `put`, `del`, `cas`, `incr` and `append`: one operation for each key.
//!
//! Keys and values are bytes, as the shell passes them.

use crate::arguments::{Append, Cas, Del, Get, Incr, Put};
use crate::data::collections;
use crate::data::executor::Executor;
use crate::data::keys::{self, Format};
use console::connect::scan;
use console::terminal::exit::{Exit, Failure};
use console::terminal::output;
use quartet_client::core::Command;
use quartet_client::{Bytes, SetOptions, operations};
use std::borrow::Cow;
use std::ffi::{OsStr, OsString};
use std::io::Read;
use std::os::unix::ffi::OsStrExt;

pub(crate) fn get(arguments: &Get) -> Result<Exit, Failure> {
    let executor = Executor::of(&arguments.options)?;
    let format = Format::of_stdout(arguments.null);
    if let ([key], false) = (&arguments.keys[..], arguments.prefix) {
        return match executor.get(key.as_bytes()) {
            Ok(Some(value)) => keys::print_value(&value).map(|()| Exit::Done),
            Ok(None) => not_found(key),
            Err(failure)
                if is_wrong_type(&failure) && collections::print(&executor, key.as_bytes(), format)? =>
            {
                Ok(Exit::Done)
            }
            Err(failure) => Err(failure),
        };
    }
    let mut summary = Summary::default();
    for_each_batch(&executor, &arguments.keys, arguments.prefix, |keys, are_named| {
        let mut out = Vec::new();
        for (key, value) in keys.iter().zip(scan::for_each_key(keys, |key| text_of(&executor, key))) {
            match value {
                Ok(Some(value)) => format.add_pair(key, &value, &mut out),
                // The key matched the prefix, but was deleted after the scan.
                Ok(None) if !are_named => continue,
                Ok(None) => {
                    summary.report(Exit::NotFound, format_args!("key {:?} not found", OsStr::from_bytes(key)))
                }
                Err(failure) if is_wrong_type(&failure) => summary.report(
                    Exit::Rejected,
                    format_args!(
                        "{:?}: WRONGTYPE it holds a collection; get this key alone",
                        OsStr::from_bytes(key)
                    ),
                ),
                Err(failure) if failure.exit == Exit::Rejected => summary.report(
                    Exit::Rejected,
                    format_args!("{:?}: {}", OsStr::from_bytes(key), failure.message.unwrap_or_default()),
                ),
                Err(failure) => return Err(failure),
            }
            summary.keys += 1;
        }
        output::print_bytes(&out)
    })?;
    summary.end(&arguments.keys)
}

/// The value of a string, or the text of a JSON document.
fn text_of(executor: &Executor, key: &[u8]) -> Result<Option<Bytes>, Failure> {
    executor.get(key).or_else(|failure| {
        if !is_wrong_type(&failure) {
            return Err(failure);
        }
        let command = Command::from_words(vec![Bytes::from_static(b"JSON.GET"), Bytes::copy_from_slice(key)]);
        // A collection is rejected again.
        executor.perform(command).ok().and_then(|answer| answer.value().ok()).ok_or(failure)
    })
}

fn is_wrong_type(failure: &Failure) -> bool {
    failure.message.iter().any(|text| text.contains("WRONGTYPE"))
}

/// The outcome of an operation on several keys.
#[derive(Default)]
struct Summary {
    keys: u64,
    /// The most severe exit code so far.
    exit: Option<Exit>,
}

impl Summary {
    fn report(&mut self, exit: Exit, message: std::fmt::Arguments<'_>) {
        output::eprint(format_args!("quartet: {message}"));
        self.exit = self.exit.max(Some(exit));
    }

    fn end(self, keys: &[OsString]) -> Result<Exit, Failure> {
        match self.exit {
            Some(exit) => Ok(exit),
            None if self.keys == 0 => {
                let prefixes: Vec<String> = keys.iter().map(|key| format!("{key:?}")).collect();
                Err(Failure::new(
                    Exit::NotFound,
                    format!("no keys found with prefix {}", prefixes.join(" or ")),
                ))
            }
            None => Ok(Exit::Done),
        }
    }
}

/// Calls `visit` with the named keys, or with each page of keys that have these prefixes. The
/// second argument is true for named keys.
fn for_each_batch(
    executor: &Executor,
    keys: &[OsString],
    are_prefixes: bool,
    mut visit: impl FnMut(&[Bytes], bool) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !are_prefixes {
        let keys: Vec<Bytes> = keys.iter().map(|key| Bytes::copy_from_slice(key.as_bytes())).collect();
        return visit(&keys, true);
    }
    keys.iter().try_for_each(|prefix| {
        let pattern = scan::prefix_pattern(prefix.as_bytes());
        scan::each_page(&executor.client, Some(&pattern), |keys| visit(keys, false))
    })
}

pub(crate) fn put(arguments: &Put) -> Result<Exit, Failure> {
    let mut options = SetOptions::new();
    if let Some(ttl) = arguments.ttl {
        options = options.ttl(ttl);
    }
    let command = operations::set(arguments.key.as_bytes(), &value(&arguments.value)?, &options);
    let executor = Executor::for_write(&arguments.options)?;
    executor.perform(command)?.took_effect()?;
    Ok(Exit::Done)
}

pub(crate) fn del(arguments: &Del) -> Result<Exit, Failure> {
    let executor = Executor::for_write(&arguments.options)?;
    if arguments.prefix && arguments.keys.iter().any(|prefix| prefix.is_empty()) {
        return Err(Failure::bad_input(
            "an empty prefix matches every key; to delete all keys, run FLUSHALL with a Redis client",
        ));
    }
    let mut summary = Summary::default();
    for_each_batch(&executor, &arguments.keys, arguments.prefix, |keys, are_named| {
        for (key, existed) in keys.iter().zip(scan::for_each_key(keys, |key| executor.del(key))) {
            let existed = existed?;
            if !existed && are_named {
                summary.report(Exit::NotFound, format_args!("key {:?} not found", OsStr::from_bytes(key)));
            }
            summary.keys += u64::from(existed);
        }
        Ok(())
    })?;
    if arguments.prefix && summary.keys > 0 {
        output::eprint(format_args!("{} keys deleted", summary.keys));
    }
    summary.end(&arguments.keys)
}

pub(crate) fn cas(arguments: &Cas) -> Result<Exit, Failure> {
    let (expected, new) = match (&arguments.first, &arguments.second, arguments.absent) {
        (old, Some(new), false) => (Some(old.as_bytes()), new),
        (new, None, true) => (None, new),
        (_, None, false) => {
            return Err(Failure::bad_input(
                "missing value; use `quartet cas KEY OLD NEW` or `quartet cas --absent KEY NEW`",
            ));
        }
        (_, Some(_), true) => {
            return Err(Failure::bad_input("too many values; use `quartet cas --absent KEY NEW`"));
        }
    };
    let command = operations::cas(arguments.key.as_bytes(), expected, new.as_bytes());
    let executor = Executor::of(&arguments.options)?;
    if executor.perform(command)?.took_effect()? {
        Ok(Exit::Done)
    } else {
        Err(Failure::new(
            Exit::Rejected,
            format!(
                "key {:?} {}; nothing was changed",
                arguments.key,
                if arguments.absent { "already exists" } else { "does not have the expected value" }
            ),
        ))
    }
}

pub(crate) fn incr(arguments: &Incr) -> Result<Exit, Failure> {
    let command = operations::incr(arguments.key.as_bytes(), arguments.by);
    let executor = Executor::for_write(&arguments.options)?;
    let new = executor.perform(command)?.integer()?;
    output::print(format_args!("{new}")).map(|()| Exit::Done)
}

pub(crate) fn append(arguments: &Append) -> Result<Exit, Failure> {
    let command = operations::append(arguments.key.as_bytes(), &value(&arguments.value)?);
    let executor = Executor::for_write(&arguments.options)?;
    let length = executor.perform(command)?.integer()?;
    output::print(format_args!("{length}")).map(|()| Exit::Done)
}

fn not_found(key: &OsStr) -> Result<Exit, Failure> {
    Err(Failure::new(Exit::NotFound, format!("key {key:?} not found")))
}

/// The bytes of the argument, or those of stdin for `-`.
fn value(argument: &OsStr) -> Result<Cow<'_, [u8]>, Failure> {
    if argument != "-" {
        return Ok(Cow::Borrowed(argument.as_bytes()));
    }
    // One byte over the limit is enough for the client to reject the value.
    let mut bytes = Vec::new();
    std::io::stdin()
        .take(proto::limits::MAX_LARGE_VALUE_BYTES as u64 + 1)
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::bad_input(format!("cannot read stdin: {error}")))?;
    Ok(Cow::Owned(bytes))
}
