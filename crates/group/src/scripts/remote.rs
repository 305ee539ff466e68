//! Executes the commands whose keys are remote (`originals`), so that their cost follows their work
//! and not the size of the values.
//!
//! * A command on one key is shipped to its value.
//! * One that consists of commands on single keys runs as those (`by_keys`).
//! * Any other is shipped to its largest input, with copies of the other inputs. A key that it only
//!   overwrites is no input.
//!
//! If a reply is not known yet, the program continues with a *placeholder*, to reveal its further
//! calls. Such a run is void.

use super::steps::with_assigned_id;
use super::{Originals, Run, Sandbox};
use bytes::Bytes;
use instruments::marks::{Mark, reached};
use proto::hlc::Timestamp;
use proto::ops::{
    BitmapWrite, Condition, KeyWrite, Read, SelectionRead, SetExpiry, SetWrite, SortedSetWrite, Step,
    StringWrite, Write,
};
use proto::peer::shipped::{Call, CallResult};
use proto::values::reply::Reply;
use shard::arbitration::keys_of;
use shard::split::Cause;
use storage::state::{Item, Value, encode_item};

impl Run<'_> {
    fn originals(&mut self) -> &mut dyn Originals {
        self.source.originals_mut().expect("only the sequencer has remote keys")
    }

    pub(super) fn is_remote(&self, key: &Bytes) -> bool {
        self.source.originals().is_some_and(|originals| originals.is_remote(key))
    }

    /// Executes a step with these keys, of which some are remote.
    pub(super) fn execute_remote(&mut self, step: Step, mut keys: Vec<Bytes>) -> Reply {
        keys.sort_unstable();
        keys.dedup();
        if keys.len() > 1
            && let Some(reply) = self.execute_by_keys(&step)
        {
            return reply;
        }
        let target = step.as_write().and_then(overwritten_key).cloned();
        let (mut remote, local): (Vec<_>, Vec<_>) =
            keys.into_iter().filter(|key| Some(key) != target.as_ref()).partition(|key| self.is_remote(key));
        if let (Some(target), true) = (&target, remote.is_empty()) {
            return self.execute_over(target, step);
        }
        if needs_whole_values(&step) {
            return self.copy_first(&remote, &step);
        }
        if let ([key], [], None) = (&remote[..], &local[..], &target) {
            return self.ship(key, Call::of(step), false);
        }
        let sizes: Vec<Option<u64>> = remote.iter().map(|key| self.originals().size_of(key)).collect();
        let Some(sizes) = sizes.into_iter().collect::<Option<Vec<u64>>>() else {
            return self.placeholder(&step);
        };
        let (at, size) =
            sizes.into_iter().enumerate().max_by_key(|(_, size)| *size).expect("an input is remote");
        let largest = remote.swap_remove(at);
        if !remote.is_empty() {
            return self.copy_first(&remote, &step);
        }
        let operand_bytes: u64 = local.iter().filter_map(|key| self.sandbox.state.bytes_of(key)).sum();
        let most = size.max(MIN_OPERAND_BYTES).min(proto::limits::VALUE_CHUNK_BYTES as u64);
        if operand_bytes > most {
            return self.copy_first(&[largest], &step);
        }
        let state = &self.sandbox.state;
        let operand =
            |key: Bytes| state.get(&key).map(|item| encode_item(&key, item)).map(|item| (key, item));
        let mut operands: Vec<_> = local.into_iter().filter_map(operand).collect();
        let existing = target.filter(|key| self.is_remote(key) || state.get(key).is_some());
        operands.extend(existing.map(|key| (encode_item(&key, &stub()), key)).map(|(item, key)| (key, item)));
        self.ship(&largest, Call { step, operands }, true)
    }

    /// Executes a write whose only remote key is one that it overwrites, unless it fails.
    fn execute_over(&mut self, target: &Bytes, step: Step) -> Reply {
        self.sandbox.state.load(target, stub());
        let reply = self.execute_here(step);
        if self.sandbox.state.get(target).is_some_and(|item| item.version == stub().version) {
            self.sandbox.state.discard(target);
        } else {
            self.originals().overwrite(target);
        }
        reply
    }

    fn copy_first(&mut self, keys: &[Bytes], step: &Step) -> Reply {
        for key in keys {
            self.originals().require_copy(key);
        }
        self.placeholder(step)
    }

    /// The reply that a step has for absent keys.
    fn placeholder(&mut self, step: &Step) -> Reply {
        reached(Mark::PlaceholderUsed);
        self.lacks_reply = true;
        let mut empty = Sandbox::empty(self.sandbox.at, self.sandbox.protocol)
            .holding_expiry(self.sandbox.state.holds_expiry());
        empty.call(None, &Call::of(step.clone()), usize::MAX).map_or(Reply::Nil, |result| result.reply)
    }

    fn ship(&mut self, key: &Bytes, call: Call, has_several_keys: bool) -> Reply {
        let step = call.step.clone();
        let Some(result) = self.originals().ship(key, call) else { return self.placeholder(&step) };
        self.charge_for(&result);
        let CallResult { reply, effects, .. } = result;
        let Step::Write(write) = step else { return reply };
        if !has_several_keys {
            self.steps.extend((!reply.is_error()).then(|| Step::Write(with_assigned_id(write, &reply))));
            return reply;
        }
        for (effect, is_caused) in effects {
            if let Some(other) = keys_of(&effect).first().copied().filter(|other| *other != key) {
                self.originals().overwrite(other);
                let before = self.sandbox.state.bytes();
                self.sandbox.write(&effect);
                self.grown_bytes += self.sandbox.state.bytes() as i64 - before as i64;
            }
            self.split_bytes += effect.weight_bytes();
            self.steps.push(Step::Write(effect));
            if is_caused {
                self.attribute_last_step(&write);
            }
        }
        self.check_split_bytes().unwrap_or(reply)
    }

    /// Records that the newest step stores data for this command.
    pub(super) fn attribute_last_step(&mut self, command: &Write) {
        self.causes
            .push((self.steps.len() - 1, Cause { command: Box::new(command.clone()), large_item: None }));
    }

    pub(super) fn charge_for(&mut self, result: &CallResult) {
        self.work = self.work.saturating_add(result.work);
        self.shipped_units = self.shipped_units.saturating_add(result.units);
        self.grown_bytes = self.grown_bytes.saturating_add(result.grown_bytes);
    }
}

/// Operands of this size are sent along even to a smaller value.
const MIN_OPERAND_BYTES: u64 = 1024;

/// Stands for the old value of a key that a write overwrites. No real item has its version.
fn stub() -> Item {
    Item::new(Value::string(&[]), Timestamp::ZERO, None)
}

/// The key whose old value has no bearing on a write's reply or result.
fn overwritten_key(write: &Write) -> Option<&Bytes> {
    let key = match write {
        Write::String(StringWrite::Set { key, expiry, condition: Condition::Always, get: false, .. }) => {
            return (*expiry != SetExpiry::Keep).then_some(key);
        }
        Write::String(StringWrite::MSet { pairs }) if let [(key, _)] = &pairs[..] => return Some(key),
        Write::Key(KeyWrite::Restore { key, .. }) => return Some(key),
        Write::Key(
            KeyWrite::Rename { to, only_if_absent: false, .. } | KeyWrite::Copy { to, replace: true, .. },
        )
        | Write::Set(SetWrite::Store { to, .. })
        | Write::SortedSet(SortedSetWrite::Store { to, .. } | SortedSetWrite::StoreRange { to, .. })
        | Write::Bitmap(BitmapWrite::Combine { to, .. }) => to,
        Write::Selection(write) => write.keys().0,
        _ => return None,
    };
    Some(key).filter(|key| keys_of(write).iter().filter(|other| *other == key).count() == 1)
}

/// Whether a step moves whole values, or a script's rules for it depend on the value's type.
fn needs_whole_values(step: &Step) -> bool {
    match step {
        Step::Write(write) => {
            matches!(
                write,
                Write::Key(KeyWrite::Rename { .. } | KeyWrite::Copy { .. } | KeyWrite::Move { .. })
            )
        }
        Step::Read(Read::Selection(SelectionRead::Sorted { query, .. })) => query.by.is_some(),
        Step::Read(_) | Step::Publish(_) | Step::RequestId(_) => false,
    }
}
