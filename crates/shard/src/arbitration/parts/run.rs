//! Runs the commands of a weak write as Redis would have run them when the write was accepted.
//!
//! Their deadlines may have passed since, and must not end the key between two commands. So the run
//! keeps the deadline apart from the item, and the resolver sets it at the end.

use super::written::{Role, Written, role, written};
use crate::limits::MAX_COMPARED_ELEMENTS;
use bytes::Bytes;
use datatypes::Report;
use datatypes::footprint::{Assertion, footprint};
use proto::hlc::Timestamp;
use proto::ops::{JsonWrite, StringWrite, Write};
use proto::values::reply::Reply;
use smallvec::SmallVec;
use std::borrow::Cow;
use storage::state::ShardState;

/// A command that has written something.
#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) write: &'a Write,
    pub(super) written: Written<'a>,
    pub(super) role: Role,
    /// The elements that it has named, removed or started.
    pub(super) names: SmallVec<Bytes, 1>,
}

impl Step<'_> {
    pub(super) fn assigns_whole(&self) -> bool {
        self.role == Role::Assigns && matches!(self.written, Written::Key | Written::Value)
    }

    pub(super) fn assigns_expiry(&self) -> bool {
        matches!(self.written, Written::Key | Written::Expiry)
    }
}

/// What the commands have done.
#[derive(Debug)]
pub(super) struct Run<'a> {
    pub(super) steps: SmallVec<Step<'a>, 2>,
    /// The commands that have returned an error.
    pub(super) failed: Vec<&'a Write>,
    /// The reply to the last command.
    pub(super) reply: Reply,
    /// Whether they have left a value, and with which expiry.
    pub(super) exists: bool,
    pub(super) deadline: Option<u64>,
    /// Whether a step lacks its names, because they were too many.
    pub(super) is_incomplete: bool,
}

/// The key on which the commands run.
pub(super) struct Stage<'s> {
    pub(super) state: &'s mut ShardState,
    pub(super) report: &'s mut Report,
    pub(super) key: &'s Bytes,
    pub(super) at: Timestamp,
    /// Whether the steps of range removals need their names.
    pub(super) lists_removed: bool,
}

impl Stage<'_> {
    /// Applies a command that writes the value. A SET whose deadline has passed stores a permanent
    /// value.
    pub(super) fn apply(&mut self, write: &Write) -> Reply {
        let is_due = write.deadline_ms().is_some_and(|at_ms| at_ms <= self.state.expired_by_ms(self.at));
        let write = if is_due { write.with_expiry(None) } else { Cow::Borrowed(write) };
        datatypes::apply_reporting(self.state, self.at, &write, self.report).reply
    }
}

impl<'a> Run<'a> {
    /// Runs these commands on a key that has this `deadline`, if it exists.
    pub(super) fn of(
        writes: impl Iterator<Item = &'a Write>,
        stage: &mut Stage<'_>,
        deadline: Option<Option<u64>>,
    ) -> Run<'a> {
        let mut run = Run {
            steps: SmallVec::new(),
            failed: Vec::new(),
            reply: Reply::Nil,
            exists: deadline.is_some(),
            deadline: deadline.flatten(),
            is_incomplete: false,
        };
        for write in writes {
            let written = written(write);
            let mut step = Step { write, written, role: role(write, written), names: SmallVec::new() };
            let has_written = match written {
                Written::Expiry => run.set_expiry(write, stage),
                _ => run.write_value(&mut step, stage),
            };
            if run.reply.is_error() {
                run.failed.push(write);
            } else if has_written {
                run.steps.push(step);
            }
        }
        run
    }

    fn set_expiry(&mut self, write: &Write, stage: &Stage<'_>) -> bool {
        if matches!(write, Write::String(_))
            && stage.state.get(stage.key).is_some_and(|it| !it.value.is_string())
        {
            self.reply = Reply::wrong_type();
            return false;
        }
        let is_met = self.exists && !(write.is_expire_nx() && self.deadline.is_some());
        self.reply = Reply::Int(is_met.into());
        if is_met {
            self.deadline = write.deadline_ms();
        }
        is_met
    }

    fn write_value(&mut self, step: &mut Step<'_>, stage: &mut Stage<'_>) -> bool {
        let changes = stage.report.count();
        let lists_removed = stage.lists_removed && matches!(step.written, Written::Removed);
        if lists_removed {
            stage.report.begin_listing(MAX_COMPARED_ELEMENTS, false);
        }
        self.reply = stage.apply(step.write);
        match (step.written, step.write) {
            (Written::Elements(names, _), _) => names.visit(|name| step.names.push(name.clone())),
            (Written::Nothing, Write::Json(JsonWrite::Edit { edit, .. })) => {
                step.names.extend(edit.path.member().cloned())
            }
            _ if lists_removed => match stage.report.end_listing().removed {
                Some(members) => step.names = members.into(),
                None => self.is_incomplete = true,
            },
            _ => {}
        }
        if self.reply.is_error() {
            return false;
        }
        self.exists = matches!(step.write, Write::String(StringWrite::Set { .. }))
            || stage.state.get(stage.key).is_some();
        if !self.exists || step.assigns_expiry() {
            self.deadline = step.write.deadline_ms();
        }
        step.role == Role::Assigns
            || stage.report.count() > changes
            || matches!(footprint(step.write).asserts, Assertion::Presence)
    }

    pub(super) fn assigns_whole(&self) -> bool {
        self.steps.iter().any(Step::assigns_whole)
    }

    pub(super) fn assigns_expiry(&self) -> bool {
        self.steps.iter().any(Step::assigns_expiry)
    }

    /// Whether it has replaced or deleted the key, as SET and DEL do.
    pub(super) fn replaces_key(&self) -> bool {
        self.steps.iter().any(|step| matches!(step.written, Written::Key))
    }

    /// The names in the steps that have this role.
    pub(super) fn names(&self, role: Role) -> impl Iterator<Item = &Bytes> {
        self.steps.iter().filter(move |step| step.role == role).flat_map(|step| &step.names)
    }
}
