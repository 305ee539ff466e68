//! The reads of documents.
//!
//! A path with `$` has a result for each match, which is nil for a value of the wrong type. A
//! legacy path has only the result of its first match. Where that is missing, each command returns
//! nil or an error, as it does in Redis.

use super::budget::Budget;
use super::edits::{nearest_index, number_reply};
use super::filter::{Numbers, are_equal};
use super::node::{Kind, Node};
use super::printing::Printer;
use super::selection::select;
use super::{errors, look};
use crate::collection::{bulk, count, too_large};
use bytes::Bytes;
use proto::limits::MAX_COLLECTION_REPLY_BYTES;
use proto::ops::{JsonFormat, JsonProperty, JsonRead};
use proto::scaling::Limit;
use proto::values::json::{Path, unescape};
use proto::values::reply::Reply;
use std::collections::BTreeSet;
use storage::state::{DocumentRef, ShardState};

pub(crate) fn read(state: &ShardState, read: &JsonRead) -> Reply {
    let mut reader = Reader { budget: Budget::new(), reply_bytes: 0 };
    let reply = match read {
        JsonRead::Get { key, paths, format } => look(state, key).and_then(|document| {
            document.map_or(Ok(Reply::Nil), |document| reader.get(document, paths, format.as_deref()))
        }),
        JsonRead::MGet { keys, path } => keys
            .iter()
            .map(|key| reader.get_if_there(state, key, path))
            .collect::<Result<_, _>>()
            .map(Reply::Array),
        JsonRead::Inspect { key, path, property } => look(state, key).and_then(|document| {
            let reply = reader.inspect(document.map(DocumentRef::text), path, property)?;
            Ok(if let JsonProperty::Type { is_resp3: true } = property {
                Reply::Array(vec![reply])
            } else {
                reply
            })
        }),
    };
    reply.unwrap_or_else(|error| error)
}

/// One read, with its limits.
struct Reader {
    budget: Budget,
    reply_bytes: usize,
}

impl Reader {
    /// Counts a part of the reply, without its elements.
    fn counted(&mut self, reply: Reply) -> Result<Reply, Reply> {
        self.reply_bytes += if let Reply::Array(_) = reply { &Reply::Nil } else { &reply }.weight_bytes();
        if self.reply_bytes > Limit::CollectionReply.of(MAX_COLLECTION_REPLY_BYTES) {
            Err(too_large(Limit::CollectionReply, MAX_COLLECTION_REPLY_BYTES))
        } else {
            Ok(reply)
        }
    }

    /// Several paths give an object, with a member for each. Its values are arrays of matches,
    /// unless all paths are legacy ones.
    fn get(
        &mut self,
        document: DocumentRef,
        paths: &[Path],
        format: Option<&JsonFormat>,
    ) -> Result<Reply, Reply> {
        let is_legacy = paths.iter().all(|path| path.is_legacy);
        let root = Node::root(document.text());
        let mut out = Printer::default();
        let mut put_matches = |out: &mut Printer, path: &Path| {
            let matches = select(root, &path.segments(), &mut self.budget)?;
            if is_legacy {
                out.put(matches.first().ok_or_else(|| errors::missing_path(path))?.text())
            } else {
                out.put_array(&matches)
            }
        };
        match paths {
            [path] if is_legacy && path.is_root() && format.is_none() => {
                return Ok(Reply::Bulk(document.to_bytes()));
            }
            [path] => put_matches(&mut out, path)?,
            _ => {
                let mut seen = BTreeSet::new();
                for (index, path) in paths.iter().filter(|path| seen.insert(&path.text)).enumerate() {
                    out.put(if index == 0 { b"{" } else { b"," })?;
                    out.put_string(&path.text)?;
                    out.put(b":")?;
                    put_matches(&mut out, path)?;
                }
                out.put(b"}")?;
            }
        }
        out.finish(format)
    }

    /// One element of JSON.MGET, for which another type or a missing path is no error.
    fn get_if_there(&mut self, state: &ShardState, key: &Bytes, path: &Path) -> Result<Reply, Reply> {
        let Ok(Some(document)) = look(state, key) else { return Ok(Reply::Nil) };
        let matches = select(Node::root(document.text()), &path.segments(), &mut self.budget)?;
        if path.is_legacy {
            return self.counted(matches.first().map_or(Reply::Nil, |node| bulk(node.text())));
        }
        let mut out = Printer::default();
        out.put_array(&matches)?;
        self.counted(out.finish(None)?)
    }

    fn inspect(&mut self, text: Option<&[u8]>, path: &Path, property: &JsonProperty) -> Result<Reply, Reply> {
        let Some(text) = text else { return of_missing_key(path, property) };
        let matches = select(Node::root(text), &path.segments(), &mut self.budget)?;
        let kind = kind_for(property);
        let has_kind = |node: &Node<'_>| kind.is_none_or(|kind| node.kind() == kind);
        if !path.is_legacy {
            let result = |node| if has_kind(&node) { self.result(node, property) } else { Ok(Reply::Nil) };
            return matches.into_iter().map(result).collect::<Result<_, _>>().map(Reply::Array);
        }
        let is_lenient = kind == Some(Kind::Object) || matches!(property, JsonProperty::Type { .. });
        match matches.first() {
            Some(node) if has_kind(node) => self.result(*node, property),
            None if is_lenient => Ok(Reply::Nil),
            found => Err(errors::mismatch(path, found, kind.map_or("", Kind::name))),
        }
    }

    fn result(&mut self, node: Node<'_>, property: &JsonProperty) -> Result<Reply, Reply> {
        let reply = match property {
            JsonProperty::Type { .. } => Reply::bulk(node.kind().name()),
            JsonProperty::StringLength => count(unescape(self.budget.scan(node)?.inside()).len()),
            JsonProperty::ArrayLength | JsonProperty::ObjectLength => count(self.budget.count(node)?),
            JsonProperty::Position { value, start, stop } => self.position(node, value, *start, *stop)?,
            JsonProperty::Names => {
                Reply::Array(node.children().map(|member| self.name_of(member)).collect::<Result<_, _>>()?)
            }
            JsonProperty::Resp => return self.resp(node),
            JsonProperty::Memory => count(node.text().len()),
        };
        self.counted(reply)
    }

    fn name_of(&mut self, member: Node<'_>) -> Result<Reply, Reply> {
        let name = unescape(self.budget.scan(member)?.name());
        self.counted(bulk(&name[..]))
    }

    fn position(&mut self, array: Node<'_>, value: &[u8], start: i64, stop: i64) -> Result<Reply, Reply> {
        let len = self.budget.count(array)?;
        let end = match stop {
            0 => len,
            ..0 => nearest_index(stop, len),
            1.. => stop as usize,
        };
        for (index, element) in array.children().enumerate().take(end).skip(nearest_index(start, len)) {
            if are_equal(element, Node::root(value), Numbers::ByTypeAndValue, &mut self.budget)? {
                return Ok(count(index));
            }
        }
        Ok(Reply::Int(-1))
    }

    /// A container becomes an array that begins with its bracket.
    fn resp(&mut self, node: Node<'_>) -> Result<Reply, Reply> {
        let reply = match self.budget.scan(node)?.kind() {
            kind @ (Kind::Object | Kind::Array) => {
                let mut elements = vec![Reply::Simple(if kind == Kind::Object { "{" } else { "[" })];
                for child in node.children() {
                    if kind == Kind::Object {
                        elements.push(self.name_of(child)?);
                    }
                    elements.push(self.resp(child)?);
                }
                Reply::Array(elements)
            }
            Kind::String => bulk(&unescape(node.inside())[..]),
            Kind::Integer | Kind::Float => node.number().map_or(Reply::Nil, number_reply),
            Kind::Boolean => Reply::Simple(if node.text() == b"true" { "true" } else { "false" }),
            Kind::Null => Reply::Nil,
        };
        self.counted(reply)
    }
}

/// The only type that has this property.
fn kind_for(property: &JsonProperty) -> Option<Kind> {
    match property {
        JsonProperty::StringLength => Some(Kind::String),
        JsonProperty::ArrayLength | JsonProperty::Position { .. } => Some(Kind::Array),
        JsonProperty::ObjectLength | JsonProperty::Names => Some(Kind::Object),
        JsonProperty::Type { .. } | JsonProperty::Resp | JsonProperty::Memory => None,
    }
}

fn of_missing_key(path: &Path, property: &JsonProperty) -> Result<Reply, Reply> {
    match (property, path.is_legacy) {
        (JsonProperty::Memory, true) => Ok(Reply::Int(0)),
        (JsonProperty::Memory, false) => Ok(Reply::Array(Vec::new())),
        (JsonProperty::Position { .. }, _) => Err(errors::missing_key()),
        (JsonProperty::Type { .. } | JsonProperty::Resp, _) | (_, true) => Ok(Reply::Nil),
        (_, false) => Err(errors::missing_key()),
    }
}
