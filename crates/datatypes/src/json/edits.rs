//! What each write makes of a document, and its reply. These functions store nothing.
//!
//! A path with `$` has a result for each match, which is nil for a value of the wrong type. A
//! legacy path changes the same values, and returns the last result, or an error if there is none.

use super::budget::Budget;
use super::errors;
use super::merge::merged;
use super::node::{Kind, Node};
use super::selection::select;
use super::splices::{Splices, outermost};
use crate::collection::{bulk, count, too_large};
use proto::commands::SizeLimit;
use proto::limits::{MAX_JSON_DEPTH, MAX_POPPED_BYTES, MAX_VALUE_BYTES};
use proto::ops::{JsonChange, JsonEdit, Presence};
use proto::scaling::Limit;
use proto::values::json::{Number, Path, PathStep, Segment, unescape};
use proto::values::reply::Reply;

/// The reply, and the new text if the document has changed.
pub(super) type Edited<R = Reply> = (R, Option<Vec<u8>>);

/// Applies an edit, other than a deletion of the root, to a document that may be absent.
pub(super) fn edit(text: Option<&[u8]>, edit: &JsonEdit, budget: &mut Budget) -> Result<Edited, Reply> {
    let path = &edit.path;
    let values = edit.change.values();
    let editor = |budget| {
        let root = Node::root(text.ok_or_else(errors::missing_key)?);
        Editor::new(root, edit, budget)
    };
    match &edit.change {
        JsonChange::Set(value, presence) => match set(text, path, value, *presence, budget)? {
            (_, None) if edit.needs_match => Err(errors::missing_path(path)),
            edited => Ok(edited),
        },
        JsonChange::Merge(patch) => merge(text, path, patch, budget),
        JsonChange::Delete if text.is_none() => Ok((Reply::Int(0), None)),
        JsonChange::Delete => editor(budget)?.delete(),
        JsonChange::Clear => editor(budget)?.clear(),
        JsonChange::Toggle => editor(budget)?.toggle(),
        JsonChange::Increment(operand) => editor(budget)?.calculate(operand, Number::plus),
        JsonChange::Multiply(operand) => editor(budget)?.calculate(operand, Number::times),
        JsonChange::Concatenate(string) => editor(budget)?.concatenate(Node::root(string).inside()),
        JsonChange::Append(_) => editor(budget)?.insert(None, values),
        JsonChange::Insert(index, _) => editor(budget)?.insert(Some(*index), values),
        JsonChange::Pop(index) => editor(budget)?.pop(*index),
        JsonChange::Trim(start, stop) => editor(budget)?.trim(*start, *stop),
    }
}

/// Checks that a value of this height fits where this many containers surround it.
fn check_depth(depth: usize, height: usize) -> Result<(), Reply> {
    if depth + height > Limit::DocumentDepth.of(MAX_JSON_DEPTH) {
        Err(SizeLimit::DocumentDepth.error())
    } else {
        Ok(())
    }
}

/// The reply of SET and MERGE.
fn stored(text: Option<Vec<u8>>) -> Edited {
    (if text.is_some() { Reply::OK } else { Reply::Nil }, text)
}

/// Replaces the matches. If there are none, it adds the member that the path names.
pub(super) fn set(
    text: Option<&[u8]>,
    path: &Path,
    value: &[u8],
    presence: Presence,
    budget: &mut Budget,
) -> Result<Edited, Reply> {
    let root = match text {
        _ if path.is_root() => return Ok(stored(presence.allows(text.is_some()).then(|| value.to_vec()))),
        None if presence == Presence::Present => return Ok(stored(None)),
        None => return Err(errors::not_at_root()),
        Some(text) => Node::root(text),
    };
    let matches = select(root, &path.segments(), budget)?;
    if !presence.allows(!matches.is_empty()) {
        return Ok(stored(None));
    }
    if matches.is_empty() {
        return add_member(root, path, value, budget).map(stored);
    }
    let mut splices = Splices::default();
    let height = Node::root(value).height();
    for node in outermost(matches) {
        check_depth(node.depth(), height)?;
        splices.replace(node, value);
    }
    splices.apply(root.text()).map(stored)
}

/// Adds the last name of a path to the objects that its other segments select.
fn add_member(root: Node, path: &Path, value: &[u8], budget: &mut Budget) -> Result<Option<Vec<u8>>, Reply> {
    let segments = path.segments();
    let Some((last, others)) = segments.split_last() else { return Ok(None) };
    let parents = select(root, others, budget)?;
    let name = match Segment::step(last) {
        Some(PathStep::Name(name)) => name,
        Some(PathStep::Index(_)) if parents.iter().any(|parent| parent.kind() == Kind::Array) => {
            return Err(errors::out_of_bounds());
        }
        Some(PathStep::Index(_)) | None => return Ok(None),
    };
    let entry = [b",\"", &name[..], b"\":", value].concat();
    let mut splices = Splices::default();
    let height = Node::root(value).height();
    for parent in parents.into_iter().filter(|parent| parent.kind() == Kind::Object) {
        check_depth(parent.depth() + 1, height)?;
        splices.append(parent, &entry);
    }
    splices.apply(root.text())
}

fn merge(text: Option<&[u8]>, path: &Path, patch: &[u8], budget: &mut Budget) -> Result<Edited, Reply> {
    let matches = text.map_or(Ok(Vec::new()), |text| select(Node::root(text), &path.segments(), budget))?;
    let text = match text {
        Some(text) if !matches.is_empty() => text,
        _ => return set(text, path, &merged(None, patch, budget)?, Presence::Any, budget),
    };
    let mut splices = Splices::default();
    let height = Node::root(patch).height();
    let mut bytes = 0;
    for node in outermost(matches) {
        check_depth(node.depth(), height)?;
        let result = merged(Some(node), patch, budget)?;
        bytes += result.len();
        if bytes > Limit::Document.of(MAX_VALUE_BYTES) {
            return Err(SizeLimit::Document.error());
        }
        splices.replace(node, result);
    }
    splices.apply(text).map(stored)
}

/// An edit of values that exist.
struct Editor<'a> {
    root: Node<'a>,
    edit: &'a JsonEdit,
    matches: Vec<Node<'a>>,
    budget: &'a mut Budget,
}

impl<'a> Editor<'a> {
    fn new(root: Node<'a>, edit: &'a JsonEdit, budget: &'a mut Budget) -> Result<Editor<'a>, Reply> {
        Ok(Editor { root, edit, matches: select(root, &edit.path.segments(), budget)?, budget })
    }

    fn delete(self) -> Result<Edited, Reply> {
        let deleted = outermost(self.matches);
        let mut splices = Splices::default();
        for node in &deleted {
            splices.remove(*node, *node);
        }
        Ok((count(deleted.len()), splices.apply(self.root.text())?))
    }

    fn clear(mut self) -> Result<Edited, Reply> {
        let cleared = |node: &Node<'_>| match node.kind() {
            Kind::Object if !node.inside().is_empty() => Some(&b"{}"[..]),
            Kind::Array if !node.inside().is_empty() => Some(&b"[]"[..]),
            _ if node.number()?.to_f64() != 0.0 => Some(&b"0"[..]),
            Kind::Object
            | Kind::Array
            | Kind::String
            | Kind::Integer
            | Kind::Float
            | Kind::Boolean
            | Kind::Null => None,
        };
        self.matches.retain(|node| cleared(node).is_some());
        let changed = outermost(self.matches);
        let mut splices = Splices::default();
        for node in &changed {
            splices.replace(*node, cleared(node).unwrap_or_default());
        }
        Ok((count(changed.len()), splices.apply(self.root.text())?))
    }

    /// Calls `change` for each match that has one of these types. Returns a result for each match,
    /// and the new text.
    fn change_each<'b, T>(
        &mut self,
        kinds: &[Kind],
        mut change: impl FnMut(Node<'a>, &mut Splices<'b>, &mut Budget) -> Result<T, Reply>,
    ) -> Result<Edited<Vec<Option<T>>>, Reply> {
        let mut splices = Splices::default();
        let mut results = Vec::with_capacity(self.matches.len());
        for &node in &self.matches {
            let changed = kinds.contains(&node.kind()).then(|| change(node, &mut splices, self.budget));
            results.push(changed.transpose()?);
        }
        if (self.edit.path.is_legacy || self.edit.needs_match) && results.iter().all(Option::is_none) {
            return Err(errors::mismatch(&self.edit.path, self.matches.first(), kinds[0].name()));
        }
        Ok((results, splices.apply(self.root.text())?))
    }

    /// Like `change_each`, for results that are replies.
    fn reply_for_each<'b>(
        mut self,
        kind: Kind,
        change: impl FnMut(Node<'a>, &mut Splices<'b>, &mut Budget) -> Result<Reply, Reply>,
    ) -> Result<Edited, Reply> {
        let (results, text) = self.change_each(&[kind], change)?;
        let reply = if self.edit.path.is_legacy {
            results.into_iter().flatten().next_back().unwrap_or(Reply::Nil)
        } else {
            Reply::Array(results.into_iter().map(|result| result.unwrap_or(Reply::Nil)).collect())
        };
        Ok((reply, text))
    }

    fn toggle(self) -> Result<Edited, Reply> {
        let is_legacy = self.edit.path.is_legacy;
        self.reply_for_each(Kind::Boolean, |node, splices, _| {
            let is_true = node.text() == b"false";
            let text: &[u8] = if is_true { b"true" } else { b"false" };
            splices.replace(node, text);
            Ok(if is_legacy { bulk(text) } else { Reply::Int(is_true.into()) })
        })
    }

    fn calculate(
        mut self,
        operand: &[u8],
        operation: fn(Number, Number) -> Option<Number>,
    ) -> Result<Edited, Reply> {
        let operand = Number::parse(operand);
        let (results, text) = self.change_each(&[Kind::Float, Kind::Integer], |node, splices, _| {
            let result = node.number().zip(operand).and_then(|(own, operand)| operation(own, operand));
            let result = result.ok_or_else(errors::out_of_range)?;
            splices.replace(node, result.to_string().into_bytes());
            Ok(result)
        })?;
        let shown = |result: &Option<Number>| result.map_or_else(|| "null".to_owned(), |it| it.to_string());
        let reply = if self.edit.is_resp3 {
            Reply::Array(results.into_iter().map(|result| result.map_or(Reply::Nil, number_reply)).collect())
        } else if self.edit.path.is_legacy {
            Reply::bulk(shown(&results.into_iter().flatten().next_back()))
        } else {
            Reply::bulk(format!("[{}]", results.iter().map(shown).collect::<Vec<_>>().join(",")))
        };
        Ok((reply, text))
    }

    fn concatenate(self, suffix: &[u8]) -> Result<Edited, Reply> {
        let suffix_bytes = unescape(suffix).len();
        self.reply_for_each(Kind::String, |node, splices, budget| {
            splices.insert(node.close(), suffix);
            Ok(count(unescape(budget.scan(node)?.inside()).len() + suffix_bytes))
        })
    }

    /// Inserts values before an index, or at the end.
    fn insert(self, index: Option<i64>, values: &[bytes::Bytes]) -> Result<Edited, Reply> {
        let height = values.iter().map(|value| Node::root(value).height()).max().unwrap_or(0);
        // The values, with a comma on both sides.
        let joined = [b",", &values.join(&b',')[..], b","].concat();
        self.reply_for_each(Kind::Array, |array, splices, budget| {
            check_depth(array.depth() + 1, height)?;
            let len = budget.count(array)?;
            let index = index.map_or(len as i64, |index| if index < 0 { index + len as i64 } else { index });
            let index = usize::try_from(index)
                .ok()
                .filter(|index| *index <= len)
                .ok_or_else(errors::out_of_bounds)?;
            match (index < len).then(|| array.children().nth(index)).flatten() {
                Some(next) => splices.insert(next.range().start, &joined[1..]),
                None => splices.append(array, &joined[..joined.len() - 1]),
            }
            Ok(count(len + values.len()))
        })
    }

    fn pop(self, index: i64) -> Result<Edited, Reply> {
        let mut popped_bytes = 0;
        self.reply_for_each(Kind::Array, |array, splices, budget| {
            let index = nearest_index(index, budget.count(array)?);
            let Some(element) = array.children().nth(index) else { return Ok(Reply::Nil) };
            popped_bytes += element.text().len();
            if popped_bytes > Limit::Popped.of(MAX_POPPED_BYTES) {
                return Err(too_large(Limit::Popped, MAX_POPPED_BYTES));
            }
            splices.remove(element, element);
            Ok(bulk(element.text()))
        })
    }

    fn trim(self, start: i64, stop: i64) -> Result<Edited, Reply> {
        self.reply_for_each(Kind::Array, |array, splices, budget| {
            let len = budget.count(array)?;
            let first = if start < 0 { nearest_index(start, len) } else { start as usize };
            let kept = len.min(nearest_index(stop, len) + 1).saturating_sub(first);
            let mut elements = array.children();
            let mut remove = |elements: &mut dyn Iterator<Item = Node<'a>>| {
                if let Some(first) = elements.next() {
                    splices.remove(first, elements.last().unwrap_or(first));
                }
            };
            remove(&mut elements.by_ref().take(first));
            remove(&mut elements.skip(kept));
            Ok(count(kept))
        })
    }
}

/// The element that is nearest to an index, which counts from the end if it is negative.
pub(super) fn nearest_index(index: i64, len: usize) -> usize {
    let absolute = if index < 0 { index + len as i64 } else { index };
    absolute.min(len as i64 - 1).max(0) as usize
}

/// A number as a reply of its own. RESP has no integers above `i64::MAX`.
pub(super) fn number_reply(number: Number) -> Reply {
    match number {
        Number::Integer(integer) if let Ok(integer) = i64::try_from(integer) => Reply::Int(integer),
        Number::Integer(_) | Number::Float(_) => Reply::Double(number.to_f64()),
    }
}
