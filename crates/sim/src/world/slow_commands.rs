//! Commands that take virtual time.
//!
//! A real slow command needs millions of elements, and as much CPU time in the simulator as in
//! production. So here its key says how long it takes: a write of `slow:3s` or `slow:3s:anything`
//! occupies every worker that applies it for three seconds. A script that declares such a key
//! occupies the worker that runs it.
//!
//! In the same way, a script's call `EXISTS work:5000` does nothing but use 5,000 units of its
//! budget.
//!
//! As in production, the outputs of that turn wait for its end, and a watchdog reports the worker
//! as busy meanwhile.

use super::host::SimHost;
use bytes::Bytes;
use proto::commands::number::parse_u64;
use proto::limits::MAX_BUSY_MS;
use proto::request::level::milliseconds;
use proto::request::script::{Budget, Data, Interpreter, Script};
use proto::resp::Version;
use proto::time::Mono;
use proto::values::reply::Reply;
use std::sync::Arc;
use std::time::Duration;
use worker::io::Output;

/// The interval of the watchdog. Its first notice follows its second check.
const NOTICE_INTERVAL: Duration = Duration::from_millis(40);

/// How long a command on these keys takes.
pub(super) fn time_for<'a>(keys: impl Iterator<Item = &'a Bytes>) -> Duration {
    let spans =
        keys.filter_map(|key| milliseconds(key.strip_prefix(b"slow:")?.split(|byte| *byte == b':').next()?));
    Duration::from_millis(spans.sum())
}

/// An interpreter whose scripts take the time that their keys name.
pub(super) struct Timed(pub(super) Box<dyn Interpreter>, pub(super) Arc<SimHost>);

impl Interpreter for Timed {
    fn run(&mut self, script: &Script, data: &mut dyn Data) -> Result<Reply, Reply> {
        self.1.spend(time_for(script.keys.iter()));
        self.0.run(script, &mut Charged(data))
    }

    fn budget_units(&self) -> u64 {
        self.0.budget_units()
    }
}

/// Data whose `work:` keys use up a script's budget.
struct Charged<'a>(&'a mut dyn Data);

impl Data for Charged<'_> {
    fn call(&mut self, argv: &[Bytes], version: Version) -> Reply {
        match argv.get(1).and_then(|key| parse_u64(key.strip_prefix(b"work:")?)) {
            Some(units) if argv[0] == "EXISTS" => {
                self.0.budget().spend(units);
                self.0.budget().error().unwrap_or(Reply::Int(0))
            }
            _ => self.0.call(argv, version),
        }
    }

    fn time_ms(&self) -> u64 {
        self.0.time_ms()
    }

    fn budget(&mut self) -> &mut Budget {
        self.0.budget()
    }
}

/// A turn of a worker that has not ended yet.
pub(super) struct LongTurn {
    outputs: Vec<Output>,
    ends: Mono,
    next_notice: Mono,
    /// From then on the worker counts as stuck, and the watchdog is silent.
    stuck_at: Mono,
    is_noticed: bool,
}

impl LongTurn {
    pub(super) fn new(outputs: Vec<Output>, now: Mono, span: Duration) -> LongTurn {
        let stuck_at = now + Duration::from_millis(MAX_BUSY_MS);
        LongTurn {
            outputs,
            ends: now + span,
            next_notice: now + 2 * NOTICE_INTERVAL,
            stuck_at,
            is_noticed: false,
        }
    }

    pub(super) fn next_deadline(&self) -> Mono {
        self.ends.min(self.next_notice)
    }

    /// Whether the watchdog reports the worker now.
    pub(super) fn poll_notice(&mut self, now: Mono) -> bool {
        if now < self.next_notice {
            return false;
        }
        self.next_notice = now + NOTICE_INTERVAL;
        self.is_noticed = true;
        now < self.stuck_at
    }

    /// Whether the watchdog has found it.
    pub(super) fn is_noticed(&self) -> bool {
        self.is_noticed
    }

    pub(super) fn has_ended(&self, now: Mono) -> bool {
        now >= self.ends
    }

    pub(super) fn into_outputs(self) -> Vec<Output> {
        self.outputs
    }
}
