//! JSON Merge Patch (RFC 7396). Members keep their positions, and new ones follow them.

use super::budget::Budget;
use super::node::{Kind, Node};
use proto::values::reply::Reply;
use std::collections::BTreeMap;

/// The result of a patch on a value, which may be missing.
pub(super) fn merged(target: Option<Node<'_>>, patch: &[u8], budget: &mut Budget) -> Result<Vec<u8>, Reply> {
    let mut out = Vec::new();
    merge(target, Node::root(patch), &mut out, budget)?;
    Ok(out)
}

fn merge(target: Option<Node>, patch: Node, out: &mut Vec<u8>, budget: &mut Budget) -> Result<(), Reply> {
    if budget.scan(patch)?.kind() != Kind::Object {
        out.extend_from_slice(patch.text());
        return Ok(());
    }
    let mut changes = BTreeMap::new();
    for change in patch.children() {
        changes.insert(budget.scan(change)?.name(), change);
    }
    out.push(b'{');
    for member in target.and_then(|target| target.of(Kind::Object)).into_iter().flat_map(Node::children) {
        match changes.remove(budget.scan(member)?.name()) {
            Some(change) => merge_member(Some(member), change, out, budget)?,
            None => {
                begin_member(member, out);
                out.extend_from_slice(member.text());
            }
        }
    }
    for change in patch.children().filter(|change| changes.contains_key(change.name())) {
        merge_member(None, change, out, budget)?;
    }
    out.push(b'}');
    Ok(())
}

fn merge_member(
    member: Option<Node<'_>>,
    change: Node<'_>,
    out: &mut Vec<u8>,
    budget: &mut Budget,
) -> Result<(), Reply> {
    if change.kind() == Kind::Null {
        return Ok(());
    }
    begin_member(change, out);
    merge(member, change, out, budget)
}

fn begin_member(member: Node<'_>, out: &mut Vec<u8>) {
    let opening: &[u8] = if out.ends_with(b"{") { b"\"" } else { b",\"" };
    for piece in [opening, member.name(), b"\":"] {
        out.extend_from_slice(piece);
    }
}
