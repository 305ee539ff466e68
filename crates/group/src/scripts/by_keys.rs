//! Runs a command of several keys as commands of one key each, so that none needs the value of
//! another (`remote`). The checks of types come first: a command that fails has written nothing.

use super::Run;
use bytes::Bytes;
use proto::ops::{
    JsonRead, KeyRead, KeyWrite, ListRead, ListWrite, Presence, Read, SetExpiry, SetRead, SetWrite,
    SortedSetWrite, Step, StringRead, StringWrite, Write,
};
use proto::values::reply::Reply;

impl Run<'_> {
    /// `None` if the command does not consist of such parts.
    pub(super) fn execute_by_keys(&mut self, step: &Step) -> Option<Reply> {
        let one = |key: &Bytes| vec![key.clone()];
        let write = match step {
            Step::Write(write) => write,
            Step::Read(Read::Key(KeyRead::Exists { keys })) => {
                return Some(Reply::Int(keys.iter().filter(|key| self.exists(key)).count() as i64));
            }
            Step::Read(Read::String(StringRead::MGet { keys })) => {
                return Some(self.read_each(keys, |key| Read::String(StringRead::MGet { keys: one(key) })));
            }
            Step::Read(Read::Key(KeyRead::Items { keys, part })) => {
                return Some(self.read_each(keys, |key| {
                    Read::Key(KeyRead::Items { keys: one(key), part: part.clone() })
                }));
            }
            Step::Read(Read::Json(JsonRead::MGet { keys, path })) => {
                let read = |key: &Bytes| Read::Json(JsonRead::MGet { keys: one(key), path: path.clone() });
                return Some(self.read_each(keys, read));
            }
            Step::Read(_) | Step::Publish(_) | Step::RequestId(_) => return None,
        };
        Some(match write {
            Write::Key(KeyWrite::Del { keys }) => {
                let deletes =
                    |key: &&Bytes| self.change(Write::Key(KeyWrite::Del { keys: one(key) })) == Reply::Int(1);
                Reply::Int(keys.iter().filter(deletes).count() as i64)
            }
            Write::String(StringWrite::MSet { pairs }) => {
                self.set_all(pairs, None, Presence::Any);
                Reply::OK
            }
            Write::String(StringWrite::MSetNx { pairs }) => self.set_all(pairs, None, Presence::Absent),
            Write::String(StringWrite::MSetEx { pairs, expiry, presence }) => {
                self.set_all(pairs, Some(*expiry), *presence)
            }
            &Write::List(ListWrite::Move { ref from, ref to, from_end, to_end }) => {
                let length = |key: &Bytes| Read::List(ListRead::Len { key: key.clone() });
                if let Some(reply) = self.check_target(length(from), length(to), Reply::Nil) {
                    return Some(reply);
                }
                let popped = self.change(Write::List(ListWrite::Pop {
                    key: from.clone(),
                    end: from_end,
                    count: None,
                }));
                if let Reply::Bulk(element) = &popped {
                    let push = ListWrite::Push {
                        key: to.clone(),
                        values: one(element),
                        end: to_end,
                        only_if_present: false,
                    };
                    self.store_for(write, Write::List(push));
                }
                popped
            }
            Write::Set(SetWrite::Move { from, to, member }) => {
                let size = |key: &Bytes| Read::Set(SetRead::Card { key: key.clone() });
                if let Some(reply) = self.check_target(size(from), size(to), Reply::Int(0)) {
                    return Some(reply);
                }
                let removed =
                    self.change(Write::Set(SetWrite::Remove { key: from.clone(), members: one(member) }));
                if removed == Reply::Int(1) {
                    self.store_for(
                        write,
                        Write::Set(SetWrite::Add { key: to.clone(), members: one(member) }),
                    );
                }
                removed
            }
            &Write::List(ListWrite::MultiPop { ref keys, end, count }) => {
                self.pop_first(keys, |key| Write::List(ListWrite::MultiPop { keys: one(key), end, count }))
            }
            &Write::List(ListWrite::PopFirst { ref keys, end }) => {
                self.pop_first(keys, |key| Write::List(ListWrite::PopFirst { keys: one(key), end }))
            }
            &Write::SortedSet(SortedSetWrite::MultiPop { ref keys, end, count }) => self
                .pop_first(keys, |key| {
                    Write::SortedSet(SortedSetWrite::MultiPop { keys: one(key), end, count })
                }),
            &Write::SortedSet(SortedSetWrite::PopFirst { ref keys, end }) => {
                self.pop_first(keys, |key| Write::SortedSet(SortedSetWrite::PopFirst { keys: one(key), end }))
            }
            _ => return None,
        })
    }

    fn exists(&mut self, key: &Bytes) -> bool {
        self.dispatch(Step::Read(Read::Key(KeyRead::Exists { keys: vec![key.clone()] }))) == Reply::Int(1)
    }

    /// Joins the arrays that a read returns for each key.
    fn read_each(&mut self, keys: &[Bytes], read: impl Fn(&Bytes) -> Read) -> Reply {
        let mut all = Vec::with_capacity(keys.len());
        for key in keys {
            match self.dispatch(Step::Read(read(key))) {
                Reply::Array(items) => all.extend(items),
                error => return error,
            }
        }
        Reply::Array(all)
    }

    /// Executes a write that changes nothing if it returns nil or zero, and is then not logged.
    fn change(&mut self, write: Write) -> Reply {
        let before = self.steps.len();
        let reply = self.dispatch(Step::Write(write));
        if matches!(reply, Reply::Nil | Reply::NilArray | Reply::Int(0)) {
            self.steps.truncate(before);
        }
        reply
    }

    /// Executes the write that stores what a command has moved.
    fn store_for(&mut self, command: &Write, write: Write) {
        let before = self.steps.len();
        self.dispatch(Step::Write(write));
        if self.steps.len() > before {
            self.attribute_last_step(command);
        }
    }

    /// The reply of a move whose target has the wrong type. Without a source it is `nothing`.
    fn check_target(&mut self, source_size: Read, target_size: Read, nothing: Reply) -> Option<Reply> {
        let error = Some(self.dispatch(Step::Read(target_size))).filter(Reply::is_error)?;
        Some(if self.dispatch(Step::Read(source_size)) == Reply::Int(0) { nothing } else { error })
    }

    fn set_all(&mut self, pairs: &[(Bytes, Bytes)], expiry: Option<SetExpiry>, presence: Presence) -> Reply {
        // All keys are examined, so that one round trip finds out about them all.
        let obstacles =
            pairs.iter().filter(|(key, _)| presence != Presence::Any && !presence.allows(self.exists(key)));
        if obstacles.count() > 0 {
            return Reply::Int(0);
        }
        for pair in pairs {
            let pairs = vec![pair.clone()];
            self.dispatch(Step::Write(Write::String(match expiry {
                Some(expiry) => StringWrite::MSetEx { pairs, expiry, presence: Presence::Any },
                None => StringWrite::MSet { pairs },
            })));
        }
        Reply::Int(1)
    }

    fn pop_first(&mut self, keys: &[Bytes], pop: impl Fn(&Bytes) -> Write) -> Reply {
        let mut reply = Reply::NilArray;
        for key in keys {
            reply = self.change(pop(key));
            if !matches!(reply, Reply::Nil | Reply::NilArray) {
                break;
            }
        }
        reply
    }
}
