//! The effect of a rejected command on later ones, and the detection of HTTP requests.
//!
//! `SELECT` changes what later commands do, and clients pipeline those without waiting for its
//! reply. If it fails, commands meant for the other database are rejected too. They never run as if
//! `SELECT` had not been sent.
//!
//! `CONSISTENCY` and `SESSION RESUME` change the level or session of later commands. If one fails,
//! the node also rejects the commands that it received before it sent the error, because the client
//! could not have known. A client that reads the error and continues keeps its previous settings.
//!
//! Other rejected commands have no lasting effect. `SUBSCRIBE`, `MONITOR` and `CLIENT TRACKING`
//! only request messages; other commands behave the same without them.

use bytes::Bytes;
use proto::commands::{Family, Row};
use proto::values::reply::Reply;

/// A setting that a client's next commands rely on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Setting {
    /// CONSISTENCY.
    Consistency,
    /// SESSION RESUME.
    Session,
}

impl Setting {
    /// The setting that a command changes. Matches the arguments, because `SESSION RESUME` without
    /// a token resolves to no row of the command table.
    pub(crate) fn of(argv: &[Bytes]) -> Option<Setting> {
        let is = |at: usize, word: &str| {
            argv.get(at).is_some_and(|found| found.eq_ignore_ascii_case(word.as_bytes()))
        };
        if is(0, "CONSISTENCY") && argv.len() > 1 {
            Some(Setting::Consistency)
        } else {
            (is(0, "SESSION") && is(1, "RESUME")).then_some(Setting::Session)
        }
    }
}

/// The commands that a client sent before it could see that a setting was rejected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct AffectedRange {
    /// They end at or before this offset of the client's stream.
    until: u64,
    /// The error has not been sent yet, so `until` is unknown and set to its maximum.
    is_unsent: bool,
}

/// The rejected commands of a connection that still have an effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Rejections {
    /// SELECT, until another one or RESET.
    database: bool,
    consistency: AffectedRange,
    session: AffectedRange,
}

impl Rejections {
    /// Records whether a SELECT was rejected.
    pub(crate) fn database(&mut self, is_rejected: bool) {
        self.database = is_rejected;
    }

    /// Whether none has an effect.
    #[inline]
    pub(crate) fn are_none(&self) -> bool {
        *self == Rejections::default()
    }

    /// Whether the last SELECT was rejected.
    pub(crate) fn rejects_database(&self) -> bool {
        self.database
    }

    /// The error for a command that was meant for another database, level or session. `end` is the
    /// offset in the client's stream at which the command ends.
    pub(crate) fn command(&self, row: &Row, end: u64) -> Option<Reply> {
        self.in_database(row).or_else(|| self.relies(row, end))
    }

    fn in_database(&self, row: &Row) -> Option<Reply> {
        (self.database && is_on_keys(row)).then(|| {
            Reply::error(
                "ERR nothing was applied: this command follows a SELECT that failed; select a database from 0 to 15 first",
            )
        })
    }

    /// Records whether a setting was rejected. `sends_reply`: the client receives the reply;
    /// otherwise a rejection has its effect until the setting is sent again.
    pub(crate) fn setting(&mut self, setting: Setting, is_rejected: bool, sends_reply: bool) {
        let affected = if is_rejected {
            AffectedRange { until: u64::MAX, is_unsent: sends_reply }
        } else {
            AffectedRange::default()
        };
        match setting {
            Setting::Consistency => self.consistency = affected,
            Setting::Session => self.session = affected,
        }
    }

    /// Whether the error for a setting has not been sent yet.
    pub(crate) fn is_unsent(&self) -> bool {
        self.consistency.is_unsent || self.session.is_unsent
    }

    /// Records that all replies were sent, and that `received` bytes had arrived before that.
    pub(crate) fn sent(&mut self, received: u64) {
        for affected in [&mut self.consistency, &mut self.session] {
            if affected.is_unsent {
                *affected = AffectedRange { until: received, is_unsent: false };
            }
        }
    }

    fn relies(&self, row: &Row, end: u64) -> Option<Reply> {
        // SESSION TOKEN and WAIT are about the session too.
        let is_in_session = match row.family {
            Family::Data(_) => row.name != "session|resume",
            _ => is_on_keys(row),
        };
        let word = if end <= self.consistency.until && is_on_keys(row) {
            "CONSISTENCY"
        } else if end <= self.session.until && is_in_session {
            "SESSION RESUME"
        } else {
            return None;
        };
        Some(Reply::error(format!(
            "ERR nothing was applied: this command follows a {word} that failed; send a valid {word}, or RESET"
        )))
    }
}

fn is_on_keys(row: &Row) -> bool {
    match row.family {
        Family::Data(_) => !row.is_connection_scoped() || row.name == "watch",
        Family::Wrapper | Family::Scripts(_) | Family::Payload(_) => true,
        Family::Acl(_)
        | Family::Connection(_)
        | Family::Server(_)
        | Family::Cluster(_)
        | Family::Transaction(_)
        | Family::Subscription(_) => false,
    }
}

/// Whether this is a line of an HTTP request. A web page can make a browser send one here, with
/// commands in its body.
pub(crate) fn is_http(argv: &[Bytes]) -> bool {
    argv[0].eq_ignore_ascii_case(b"POST") || argv[0].eq_ignore_ascii_case(b"Host:")
}

#[cfg(test)]
mod tests {
    use super::*;
    use proto::commands::resolve;

    fn argv(line: &str) -> Vec<Bytes> {
        line.split(' ').map(|word| Bytes::copy_from_slice(word.as_bytes())).collect()
    }

    #[test]
    fn commands_after_a_failed_select_are_rejected() {
        let mut rejections = Rejections::default();
        rejections.database(true);
        for line in ["SET k v", "FLUSHDB", "GET@causal k", "WITH k causal DO GET k", "WATCH k", "EVAL x 0"] {
            assert!(relies(&rejections, line, 1), "{line}");
        }
        for line in ["PING", "CLIENT ID", "INFO", "SELECT 0", "MULTI"] {
            assert!(!relies(&rejections, line, 1), "{line}");
        }
        rejections.database(false);
        assert!(!relies(&rejections, "SET k v", 1));
    }

    /// Whether a command that ends at offset `end` is rejected because of a setting.
    fn relies(rejections: &Rejections, line: &str, end: u64) -> bool {
        rejections.command(resolve(&argv(line)).expect("a command"), end).is_some()
    }

    #[test]
    fn commands_pipelined_after_a_failed_setting_are_rejected() {
        let of = |line| Setting::of(&argv(line));
        assert_eq!(of("consistency causal"), Some(Setting::Consistency));
        assert_eq!(of("session resume"), Some(Setting::Session), "the token is missing");
        assert_eq!((of("CONSISTENCY"), of("SESSION TOKEN"), of("GET session")), (None, None, None));

        let mut rejections = Rejections::default();
        assert!(!rejections.is_unsent() && !relies(&rejections, "GET k", 1));
        rejections.setting(Setting::Consistency, true, true);
        assert!(rejections.is_unsent() && relies(&rejections, "GET k", 1_000));
        rejections.sent(100);
        assert!(!rejections.is_unsent());
        for line in ["SET k v", "GET@causal k", "WITH k causal DO GET k", "DBSIZE"] {
            assert!(relies(&rejections, line, 100), "{line}");
            assert!(!relies(&rejections, line, 101), "{line} came later");
        }
        for line in ["PING", "SESSION TOKEN", "SESSION RESUME t", "WAIT 1 1", "RESET", "INFO"] {
            assert!(!relies(&rejections, line, 100), "{line}");
        }
        rejections.setting(Setting::Session, true, true);
        rejections.setting(Setting::Consistency, false, true);
        rejections.sent(200);
        for line in ["GET k", "SESSION TOKEN", "WAIT 1 1"] {
            assert!(relies(&rejections, line, 200) && !relies(&rejections, line, 201), "{line}");
        }
        assert!(!relies(&rejections, "SESSION RESUME t", 200), "it replaces the rejected setting");
        rejections.setting(Setting::Session, false, true);
        assert!(!relies(&rejections, "GET k", 200));
    }

    #[test]
    fn a_failed_setting_persists_while_replies_are_off() {
        let mut rejections = Rejections::default();
        rejections.setting(Setting::Consistency, true, false);
        assert!(!rejections.is_unsent());
        rejections.sent(10);
        assert!(relies(&rejections, "SET k v", 1_000_000));
    }
}
