//! What a causal or eventual write request asks for: one command, or a transaction on one key.

use bytes::Bytes;
use datatypes::grows;
use proto::log::entry::EntryAction;
use proto::ops::{ReadScope, Step, Transaction, Write, scope_of, single_key};
use proto::request::error::{ErrorKind, Failure};

/// A command or a transaction.
#[derive(Clone, Debug)]
pub enum WeakAction {
    /// A command. It may have several keys.
    Command(Write),
    /// The commands of a transaction.
    Transaction(Vec<Step>),
}

impl TryFrom<EntryAction> for WeakAction {
    type Error = EntryAction;

    fn try_from(action: EntryAction) -> Result<WeakAction, EntryAction> {
        match action {
            EntryAction::Apply(write) => Ok(WeakAction::Command(write)),
            EntryAction::Atomic(transaction) if transaction.watches.is_empty() => {
                Ok(WeakAction::Transaction(transaction.steps))
            }
            other => Err(other),
        }
    }
}

impl From<WeakAction> for EntryAction {
    fn from(action: WeakAction) -> EntryAction {
        match action {
            WeakAction::Command(write) => EntryAction::Apply(write),
            WeakAction::Transaction(steps) => {
                EntryAction::Atomic(Box::new(Transaction { steps, ..Transaction::default() }))
            }
        }
    }
}

impl WeakAction {
    /// Whether only a node that has the value can accept it.
    pub fn reads_at_origin(&self) -> bool {
        matches!(self, WeakAction::Transaction(steps) if steps.iter().any(|step| step.as_write().is_none()))
            || self.writes().any(Write::reads_at_origin)
    }

    /// Its writes, in order.
    pub fn writes(&self) -> impl Iterator<Item = &Write> {
        let (write, steps) = match self {
            WeakAction::Command(write) => (Some(write), &[][..]),
            WeakAction::Transaction(steps) => (None, &steps[..]),
        };
        write.into_iter().chain(steps.iter().filter_map(Step::as_write))
    }

    /// The key, if there is only one.
    pub fn key(&self) -> Option<&Bytes> {
        match self {
            WeakAction::Command(write) => single_key(write),
            WeakAction::Transaction(steps) => {
                let key = key_of(steps.first()?)?;
                steps.iter().all(|step| key_of(step) == Some(key)).then_some(key)
            }
        }
    }

    /// The bytes by which it may grow the data. `None` if it cannot.
    pub fn growth_bytes(&self) -> Option<u64> {
        self.writes()
            .filter(|write| grows(write))
            .map(|write| write.weight_bytes() as u64)
            .reduce(|sum, more| sum + more)
    }

    /// Whether its reply depends on the previous state.
    pub fn reply_depends_on_state(&self) -> bool {
        !matches!(self, WeakAction::Command(write) if !write.reply_depends_on_state())
    }

    /// Whether it depends on the current time. Its origin converts a time to live into an absolute
    /// time.
    pub fn depends_on_clock(&self) -> bool {
        self.writes().any(|write| write.clone().into_tentative(0) != write.clone().into_tentative(1))
    }

    /// Splits it into actions of one key each, with absolute times that count from `now_ms`.
    pub fn split(&self, now_ms: u64, has_id: bool) -> Result<Vec<WeakAction>, Failure> {
        let absolute = |step: &Step| match step {
            Step::Write(write) => write.clone().into_tentative(now_ms)?.pop().map(Step::Write),
            other => Some(other.clone()),
        };
        let parts: Option<Vec<WeakAction>> = match self {
            WeakAction::Command(write) => write
                .clone()
                .into_tentative(now_ms)
                .map(|all| all.into_iter().map(WeakAction::Command).collect()),
            WeakAction::Transaction(steps) => self.key().and_then(|_| {
                Some(vec![WeakAction::Transaction(steps.iter().map(absolute).collect::<Option<_>>()?)])
            }),
        };
        match parts.ok_or_else(needs_strong_level)? {
            parts if has_id && parts.len() > 1 => Err(request_id_needs_one_key()),
            parts => Ok(parts),
        }
    }
}

fn key_of(step: &Step) -> Option<&Bytes> {
    match step {
        Step::Write(write) => single_key(write),
        Step::Read(read) if let ReadScope::Keys([key]) = scope_of(read) => Some(key),
        _ => None,
    }
}

/// If several writes shared a request ID, all but the first would count as duplicates.
fn request_id_needs_one_key() -> Failure {
    let why = "a causal or eventual write with a request ID must have a single key; nothing was applied: write the keys separately";
    Failure::new(ErrorKind::Invalid, why)
}

/// The error for a command that has no weak form.
pub fn needs_strong_level() -> Failure {
    let why = "this command's result must be determined by the shard's Raft log; nothing was applied: use linearizable or sequential";
    Failure::new(ErrorKind::Level, why)
}
