//! The conditions of filters, and the equality of values.
//!
//! Only two numbers or two strings have an order. `Term::CompareQueries` describes how a comparison
//! of two queries differs from RFC 9535.

use super::budget::Budget;
use super::node::{Kind, Node};
use super::selection::child;
use proto::values::json::{Comparison, Operand, Origin, PathStep, Term};
use proto::values::reply::Reply;
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// Tests the values of one document.
pub(super) struct Filter<'a, 'b> {
    root: Node<'a>,
    /// The operands that begin at the root, which are the same for every child.
    constants: Vec<(&'b [PathStep], Option<Node<'a>>)>,
    /// The results of the terms so far.
    stack: Vec<bool>,
}

impl<'a: 'b, 'b> Filter<'a, 'b> {
    pub(super) fn new(root: Node<'a>) -> Filter<'a, 'b> {
        Filter { root, constants: Vec::new(), stack: Vec::new() }
    }

    /// Whether a value meets a condition.
    pub(super) fn accepts(
        &mut self,
        terms: &'b [Term],
        current: Node<'a>,
        budget: &mut Budget,
    ) -> Result<bool, Reply> {
        for term in terms {
            budget.charge(0)?;
            let holds = match term {
                Term::Exists(operand) => self.value_of(operand, current, budget)?.is_some(),
                Term::Compare(left, comparison, right) => {
                    let left = self.value_of(left, current, budget)?;
                    is_met(*comparison, order(left, self.value_of(right, current, budget)?, budget)?)
                }
                Term::CompareQueries(left, comparison, right) => {
                    let left = self.value_of(left, current, budget)?;
                    let right = self.value_of(right, current, budget)?;
                    let tests_equality = matches!(comparison, Comparison::Equal | Comparison::NotEqual);
                    let is_comparable = left.is_some_and(|left| tests_equality || !left.is_container());
                    is_met(*comparison, if is_comparable { order(left, right, budget)? } else { None })
                }
                Term::And => self.pop() & self.pop(),
                Term::Or => self.pop() | self.pop(),
                Term::Not => !self.pop(),
            };
            self.stack.push(holds);
        }
        let result = self.pop();
        self.stack.clear();
        Ok(result)
    }

    fn pop(&mut self) -> bool {
        self.stack.pop() == Some(true)
    }

    fn value_of(
        &mut self,
        operand: &'b Operand,
        current: Node<'a>,
        budget: &mut Budget,
    ) -> Result<Option<Node<'b>>, Reply> {
        match operand {
            Operand::Literal(text) => Ok(Some(Node::root(text))),
            Operand::Query(Origin::Current, steps) => follow(current, steps, budget),
            Operand::Query(Origin::Root, steps) => {
                budget.charge(self.constants.len())?;
                if let Some((_, value)) = self.constants.iter().find(|(known, _)| known == steps) {
                    return Ok(*value);
                }
                let value = follow(self.root, steps, budget)?;
                self.constants.push((steps, value));
                Ok(value)
            }
        }
    }
}

pub(super) fn follow<'a>(
    mut node: Node<'a>,
    steps: &[PathStep],
    budget: &mut Budget,
) -> Result<Option<Node<'a>>, Reply> {
    for step in steps {
        let Some(next) = child(node, step, budget)? else { return Ok(None) };
        node = next;
    }
    Ok(Some(node))
}

fn is_met(comparison: Comparison, order: Option<Ordering>) -> bool {
    match comparison {
        Comparison::Equal => order.is_some_and(Ordering::is_eq),
        Comparison::NotEqual => order.is_none_or(Ordering::is_ne),
        Comparison::Less => order.is_some_and(Ordering::is_lt),
        Comparison::LessOrEqual => order.is_some_and(Ordering::is_le),
        Comparison::Greater => order.is_some_and(Ordering::is_gt),
        Comparison::GreaterOrEqual => order.is_some_and(Ordering::is_ge),
    }
}

/// `None` if the values differ and have no order.
fn order(left: Option<Node>, right: Option<Node>, budget: &mut Budget) -> Result<Option<Ordering>, Reply> {
    let (Some(left), Some(right)) = (left, right) else {
        return Ok((left.is_none() && right.is_none()).then_some(Ordering::Equal));
    };
    Ok(match (left.kind(), right.kind()) {
        (Kind::String, Kind::String) => Some(budget.scan(left)?.string().cmp(&budget.scan(right)?.string())),
        (Kind::Integer | Kind::Float, _) => numeric_order(left, right),
        _ => are_equal(left, right, Numbers::ByValue, budget)?.then_some(Ordering::Equal),
    })
}

fn numeric_order(left: Node<'_>, right: Node<'_>) -> Option<Ordering> {
    left.number()?.compare(right.number()?)
}

/// Whether `1` equals `1.0`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Numbers {
    ByValue,
    ByTypeAndValue,
}

/// Whether two values are equal. The order of members does not matter.
pub(super) fn are_equal(
    left: Node<'_>,
    right: Node<'_>,
    numbers: Numbers,
    budget: &mut Budget,
) -> Result<bool, Reply> {
    budget.charge(left.text().len().min(right.text().len()))?;
    if left.text() == right.text() {
        return Ok(true);
    }
    if !left.is_container() || left.kind() != right.kind() {
        let may_be_equal = numbers == Numbers::ByValue || left.kind() == right.kind();
        return Ok(may_be_equal && numeric_order(left, right) == Some(Ordering::Equal));
    }
    if budget.count(left)? != budget.count(right)? {
        return Ok(false);
    }
    let by_name: Option<BTreeMap<_, _>> =
        right.of(Kind::Object).map(|object| object.children().map(|it| (it.name(), it)).collect());
    for (own, same_position) in left.children().zip(right.children()) {
        let other = by_name.as_ref().map_or(Some(&same_position), |members| members.get(own.name()));
        if !other.map_or(Ok(false), |other| are_equal(own, *other, numbers, budget))? {
            return Ok(false);
        }
    }
    Ok(true)
}
