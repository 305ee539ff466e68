//! SLOWLOG: the commands of this node's clients that took long lately.
//!
//! A command's time runs from its turn to its answer. So it has the agreement of a majority and
//! their disks in it, and not the wait behind other commands. Commands that wait for an element are
//! left out, and so are settings and passwords. What the front answers itself takes no time; it is
//! only kept when everything is (`slowlog-log-slower-than 0`).

use super::connection::Connection;
use super::settings::Settings;
use crate::clock;
use bytes::Bytes;
use proto::commands::Row;
use proto::commands::number::parse_i64;
use proto::limits::MAX_SLOW_COMMANDS;
use proto::reply::Reply;
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

/// As Redis cuts them.
const MOST_WORDS: usize = 32;
const MOST_WORD_BYTES: usize = 128;
const ANSWERED_AT_ONCE: i64 = 10;

/// The slow commands, newest first, as SLOWLOG GET shows them.
#[derive(Clone, Debug, Default)]
pub(crate) struct SlowLog {
    /// `None`: nothing is kept.
    slower_than: Option<Duration>,
    most: usize,
    /// The next number, which the copies for other cores share.
    ever: Arc<AtomicI64>,
    kept: VecDeque<(i64, Reply)>,
}

impl SlowLog {
    /// An empty one.
    pub(crate) fn new(settings: &Settings) -> SlowLog {
        let mut log = SlowLog::default();
        log.follow(settings);
        log
    }

    /// Follows `slowlog-log-slower-than` and `slowlog-max-len`.
    pub(super) fn follow(&mut self, settings: &Settings) {
        self.slower_than =
            settings.number("slowlog-log-slower-than").try_into().map(Duration::from_micros).ok();
        let most = usize::try_from(settings.number("slowlog-max-len")).unwrap_or(usize::MAX);
        self.most = most.min(MAX_SLOW_COMMANDS);
        self.kept.truncate(self.most);
    }

    /// Whether commands are kept that take no time.
    pub(super) fn keeps_all(&self) -> bool {
        self.slower_than == Some(Duration::ZERO)
    }

    /// A command was answered.
    pub(super) fn answered(&mut self, connection: &Connection, row: &Row, words: &[Bytes], took: Duration) {
        if self.slower_than.is_none_or(|least| took < least) || words.is_empty() {
            return;
        }
        if row.flags.contains(&"no_auth") || row.name == "config|set" {
            return;
        }
        let number = self.ever.fetch_add(1, Ordering::Relaxed);
        let entry = Reply::Array(vec![
            Reply::Int(number),
            Reply::Int((clock::wall_us() / 1_000_000) as i64),
            Reply::Int(took.as_micros() as i64),
            Reply::Array(shown(words)),
            Reply::bulk(connection.remote.to_string()),
            Reply::Bulk(connection.session.name.clone()),
        ]);
        self.kept.push_front((number, entry));
        self.kept.truncate(self.most);
    }

    /// Takes over the entries of another core.
    pub(super) fn collect(&mut self, other: &mut SlowLog) {
        self.kept.append(&mut other.kept);
        self.kept.make_contiguous().sort_by_key(|(number, _)| -number);
        self.kept.truncate(self.most);
    }

    /// SLOWLOG LEN.
    pub(super) fn len(&self) -> Reply {
        Reply::Int(self.kept.len() as i64)
    }

    /// SLOWLOG RESET.
    pub(super) fn reset(&mut self) -> Reply {
        self.kept.clear();
        Reply::OK
    }

    /// SLOWLOG GET [count]
    pub(super) fn get(&self, count: Option<&Bytes>) -> Reply {
        let count = match count.map(|count| parse_i64(count)) {
            None => ANSWERED_AT_ONCE,
            Some(Some(-1)) => i64::MAX,
            Some(Some(count @ 0..)) => count,
            Some(_) => return Reply::error("ERR count should be greater than or equal to -1"),
        };
        Reply::Array(
            self.kept
                .iter()
                .take(usize::try_from(count).unwrap_or(usize::MAX))
                .map(|(_, entry)| entry.clone())
                .collect(),
        )
    }
}

/// The words of a command, cut. They are copies: a slice would keep the whole read buffer in
/// memory.
fn shown(words: &[Bytes]) -> Vec<Reply> {
    let whole = if words.len() > MOST_WORDS { MOST_WORDS - 1 } else { words.len() };
    let mut shown: Vec<Reply> = words[..whole]
        .iter()
        .map(|word| {
            let mut text = word[..word.len().min(MOST_WORD_BYTES)].to_vec();
            if word.len() > MOST_WORD_BYTES {
                text.extend(format!("... ({} more bytes)", word.len() - MOST_WORD_BYTES).bytes());
            }
            Reply::Bulk(text.into())
        })
        .collect();
    if whole < words.len() {
        shown.push(Reply::bulk(format!("... ({} more arguments)", words.len() - whole)));
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_commands_are_cut() {
        let words = |count: usize| vec![Bytes::from_static(b"w"); count];
        assert_eq!(shown(&words(32)).len(), 32);
        assert_eq!(shown(&words(33)).len(), 32);
        assert_eq!(shown(&words(33))[31], Reply::bulk("... (2 more arguments)"));
        let long = Bytes::from(vec![b'x'; 130]);
        assert_eq!(shown(&[long])[0], Reply::bulk(format!("{}... (2 more bytes)", "x".repeat(128))));
    }
}
