//! Evaluates a path on a document. The matches are in the order of RFC 9535, with repetitions.

use super::budget::Budget;
use super::filter::Filter;
use super::node::{Kind, Node};
use proto::values::json::{PathStep, Segment, Selector};
use proto::values::reply::Reply;

/// The values that these segments select.
pub(super) fn select<'a>(
    root: Node<'a>,
    segments: &[Segment],
    budget: &mut Budget,
) -> Result<Vec<Node<'a>>, Reply> {
    let mut parents = vec![root];
    for segment in segments {
        let mut selection = Selection { segment, filter: Filter::new(root), budget, matches: Vec::new() };
        parents.into_iter().try_for_each(|parent| selection.visit(parent))?;
        parents = selection.matches;
    }
    Ok(parents)
}

/// The child that a name or index selects.
pub(super) fn child<'a>(
    parent: Node<'a>,
    step: &PathStep,
    budget: &mut Budget,
) -> Result<Option<Node<'a>>, Reply> {
    let index = match (step, parent.kind()) {
        (PathStep::Name(_), Kind::Object) => 0,
        (&PathStep::Index(index @ 0..), Kind::Array) => index,
        (&PathStep::Index(index), Kind::Array) => index + budget.count(parent)? as i64,
        _ => return Ok(None),
    };
    for (position, child) in (0..).zip(parent.children()) {
        budget.scan(child)?;
        if if let PathStep::Name(name) = step { child.name() == name } else { position == index } {
            return Ok(Some(child));
        }
    }
    Ok(None)
}

/// The evaluation of one segment.
struct Selection<'a, 'b> {
    segment: &'b Segment,
    filter: Filter<'a, 'b>,
    budget: &'b mut Budget,
    matches: Vec<Node<'a>>,
}

impl<'a: 'b, 'b> Selection<'a, 'b> {
    fn visit(&mut self, parent: Node<'a>) -> Result<(), Reply> {
        if !parent.is_container() {
            return Ok(());
        }
        let segment = self.segment;
        segment.selectors.iter().try_for_each(|selector| self.apply(selector, parent))?;
        for child in parent.children().take(if segment.is_recursive { usize::MAX } else { 0 }) {
            self.budget.scan(child)?;
            self.visit(child)?;
        }
        Ok(())
    }

    fn apply(&mut self, selector: &'b Selector, parent: Node<'a>) -> Result<(), Reply> {
        self.budget.charge(0)?;
        match selector {
            Selector::Child(step) => match child(parent, step, self.budget)? {
                Some(child) => self.budget.keep(&mut self.matches, child),
                None => Ok(()),
            },
            Selector::Wildcard => self.keep_children(parent, |_, _, _| Ok(true)),
            Selector::Filter(terms) => {
                self.keep_children(parent, |own, _, child| own.filter.accepts(terms, child, own.budget))
            }
            &Selector::Slice(start, end, step) if step != 0 && parent.kind() == Kind::Array => {
                let len = self.budget.count(parent)? as i64;
                let first = self.matches.len();
                self.keep_children(parent, |_, index, _| Ok(is_in_slice(start, end, step, len, index)))?;
                if step < 0 {
                    self.matches[first..].reverse();
                }
                Ok(())
            }
            Selector::Slice(..) => Ok(()),
        }
    }

    /// Keeps the children that pass a test, which gets the index of each.
    fn keep_children(
        &mut self,
        parent: Node<'a>,
        test: impl Fn(&mut Self, i64, Node<'a>) -> Result<bool, Reply>,
    ) -> Result<(), Reply> {
        for (index, child) in (0..).zip(parent.children()) {
            self.budget.scan(child)?;
            if test(self, index, child)? {
                self.budget.keep(&mut self.matches, child)?;
            }
        }
        Ok(())
    }
}

/// Whether a slice of an array of this length has an index. The step is not 0.
fn is_in_slice(start: Option<i64>, end: Option<i64>, step: i64, len: i64, index: i64) -> bool {
    let absolute = |bound: i64| if bound < 0 { bound + len } else { bound };
    if step > 0 {
        let first = start.map_or(0, absolute).max(0);
        (first..end.map_or(len, absolute)).contains(&index) && (index - first) % step == 0
    } else {
        let first = start.map_or(len, absolute).min(len - 1);
        end.map_or(-1, absolute) < index && index <= first && (first - index) % step == 0
    }
}
