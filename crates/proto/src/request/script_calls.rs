//! The commands that a request's scripts have called, for the statistics and `MONITOR` at the
//! client's node.
//!
//! A script may run several times, at any node, before one run takes effect. So the report is part
//! of that run's reply: the two are wrapped in a `Reply::Push`, which no script can return.

use crate::limits::{
    MAX_ERROR_CODE_BYTES, MAX_MONITORED_ARGUMENT_BYTES, MAX_MONITORED_ARGUMENTS, MAX_MONITORED_SCRIPT_BYTES,
};
use crate::values::database::Database;
use crate::values::reply::Reply;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// How much a client's node wants to know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Detail {
    /// The numbers of calls and errors.
    Counts,
    /// The arguments too.
    Arguments,
}

/// What has become of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    /// It ran.
    Succeeded,
    /// It ran and returned an error.
    Failed,
    /// It was not allowed to run.
    Rejected,
}

impl Ending {
    /// That of a command that ran and has this reply.
    pub fn of(reply: &Reply) -> Ending {
        if reply.is_error() { Ending::Failed } else { Ending::Succeeded }
    }
}

/// One call, as `MONITOR` shows it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ListedCall {
    /// How many scripts of the request ran before its own.
    pub script: u32,
    /// The database that the script had selected.
    pub database: Database,
    /// Its [`abridged`] arguments.
    pub words: Vec<Bytes>,
}

/// The report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScriptCalls<'a> {
    /// The number of calls by command and ending.
    #[serde(borrow)]
    pub counts: Vec<(&'a str, Ending, u64)>,
    /// The number of errors by code, except those with which a script has ended.
    pub errors: Vec<(String, u64)>,
    /// The first calls, for [`Detail::Arguments`].
    pub listed: Vec<ListedCall>,
    /// How many more there were.
    pub unlisted: u64,
}

impl ScriptCalls<'_> {
    /// Removes the encoded report from a reply, if it has one.
    #[inline]
    pub fn detach(reply: &mut Reply) -> Option<Bytes> {
        let Reply::Push(both) = reply else { return None };
        let Some(Reply::Bulk(report)) = both.pop() else { return None };
        *reply = both.pop()?;
        Some(report)
    }

    /// Decodes it.
    pub fn decode(report: &[u8]) -> Option<ScriptCalls<'_>> {
        postcard::from_bytes(report).ok()
    }

    /// The reply beside the report, if there is one.
    pub fn inner(reply: &mut Reply) -> &mut Reply {
        match reply {
            Reply::Push(both) if both.is_empty() => reply,
            Reply::Push(both) => &mut both[0],
            other => other,
        }
    }
}

/// Builds the report while a program runs.
#[derive(Debug)]
pub struct Recorder {
    detail: Detail,
    calls: ScriptCalls<'static>,
    listed_bytes: usize,
    scripts: u32,
    /// The newest error of the current script, which is not counted yet.
    last_error: Option<String>,
}

impl Recorder {
    /// Begins an empty report.
    pub fn new(detail: Detail) -> Recorder {
        Recorder { detail, calls: ScriptCalls::default(), listed_bytes: 0, scripts: 0, last_error: None }
    }

    /// Records a call of the command with this name.
    pub fn call(
        &mut self,
        name: &'static str,
        argv: &[Bytes],
        database: Database,
        ending: Ending,
        reply: &Reply,
    ) {
        match self.calls.counts.iter_mut().find(|known| (known.0, known.1) == (name, ending)) {
            Some((.., count)) => *count += 1,
            None => self.calls.counts.push((name, ending, 1)),
        }
        if let Reply::Error(text) | Reply::Abort(text) = reply {
            self.count_last_error();
            self.last_error = Some(text.clone());
        }
        if self.detail == Detail::Counts || ending == Ending::Rejected {
            return;
        }
        if self.listed_bytes >= MAX_MONITORED_SCRIPT_BYTES {
            return self.calls.unlisted += 1;
        }
        let words: Vec<Bytes> = abridged(argv).map(|word| word.into_owned().into()).collect();
        self.listed_bytes += words.iter().map(|word| word.len() + 2).sum::<usize>();
        self.calls.listed.push(ListedCall { script: self.scripts, database, words });
    }

    /// Records the end of a script. An error that it has passed on counts only as its reply.
    pub fn end_script(&mut self, reply: &Reply) {
        self.last_error.take_if(|last| matches!(reply, Reply::Error(text) if text.starts_with(&**last)));
        self.count_last_error();
        self.scripts += 1;
    }

    fn count_last_error(&mut self) {
        let Some(text) = self.last_error.take() else { return };
        match self.calls.errors.iter_mut().find(|(code, _)| code == error_code(&text)) {
            Some((_, count)) => *count += 1,
            None => self.calls.errors.push((error_code(&text).to_owned(), 1)),
        }
    }

    /// The size of the arguments in the report.
    pub fn listed_bytes(&self) -> usize {
        self.listed_bytes
    }

    /// Adds the report to the program's reply, unless it is empty.
    pub fn attach(self, reply: Reply) -> Reply {
        if self.calls.counts.is_empty() {
            return reply;
        }
        let mut report = Vec::with_capacity(16 * self.calls.counts.len());
        crate::wire::put_derived(&self.calls, &mut report);
        Reply::Push(vec![reply, Reply::bulk(report)])
    }
}

/// The code under which an error is counted.
pub fn error_code(error: &str) -> &str {
    let is_code = |word: &&str| {
        (1..=MAX_ERROR_CODE_BYTES).contains(&word.len())
            && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
    };
    error.split(' ').next().filter(is_code).unwrap_or("ERR")
}

/// The arguments that `MONITOR` shows. Long ones and long lists end with a note.
pub fn abridged(argv: &[Bytes]) -> impl Iterator<Item = Cow<'_, [u8]>> {
    let (shown, rest) = argv.split_at(argv.len().min(MAX_MONITORED_ARGUMENTS));
    let shown = shown.iter().map(|word| match word.split_at_checked(MAX_MONITORED_ARGUMENT_BYTES) {
        Some((first, rest @ [_, ..])) => {
            [first, format!("... ({} more bytes)", rest.len()).as_bytes()].concat().into()
        }
        _ => Cow::Borrowed(&word[..]),
    });
    shown
        .chain((!rest.is_empty()).then(|| format!("... ({} more arguments)", rest.len()).into_bytes().into()))
}
