//! The users on every core are the result of one sequence of the administrators' commands.
//!
//! The metadata names the command that made each revision. A model applies the commands in that
//! order, each at most once, and every core must match the model at its revision. So a tag stays
//! until a later command deletes or replaces its user, and nothing that was deleted comes back. An
//! acknowledged command is in the sequence, and has reached the nodes that its node can reach.
//!
//! Limits: a node may start with an older revision than it had before. A checker that was given no
//! command checks nothing; that is the case after a disaster, which may undo changes.

use crate::runner::verdict::Failure;
use crate::world::cores::Node;
use crate::world::id_of;
use metadata::users::{StoredUser, Users};
use proto::ids::NodeId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// What a command does. A user that it sets gets the command's tag.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    /// Adds the tag to a user, which is created if necessary.
    Tag(&'static str),
    /// Deletes a user.
    Delete(&'static str),
    /// Replaces all users by these.
    Replace(Vec<&'static str>),
}

/// The rule that gives a user the tag of a command.
pub(crate) fn tag_rule(id: u64) -> String {
    format!("~tag{id}")
}

/// The tag rules of each user.
type Tags = BTreeMap<String, BTreeSet<String>>;

/// The commands and the revisions that they have made.
#[derive(Default)]
pub(crate) struct UserHistory {
    /// The commands by ID, each with the revision that it has made.
    commands: Vec<(Effect, Option<u64>)>,
    /// The model after each change. The first is that of revision 1.
    models: Vec<Tags>,
    /// The first copy that was seen of each revision.
    copies: BTreeMap<u64, Arc<Users>>,
    /// What each core of each running node had when it was last checked.
    seen: BTreeMap<(usize, usize), Arc<Users>>,
    acknowledged: u64,
}

/// The IDs of the latest commands, oldest first. Only the stored form of the users exposes them.
fn recent_commands(users: &Users) -> Vec<u64> {
    let bytes = postcard::to_vec(users).expect("writing to memory cannot fail");
    let (_revision, _by_name, recent): (u64, BTreeMap<String, StoredUser>, Vec<u64>) =
        postcard::from_bytes(&bytes).expect("this is the stored form");
    recent
}

fn tags_of(users: &Users) -> Tags {
    let tags =
        |user: &StoredUser| user.rules.0.iter().filter(|rule| rule.starts_with('~')).cloned().collect();
    users.by_name.iter().map(|(name, user)| (name.clone(), tags(user))).collect()
}

impl UserHistory {
    /// Records a new command, and returns its ID.
    pub(crate) fn begun(&mut self, effect: Effect) -> u64 {
        self.commands.push((effect, None));
        self.commands.len() as u64 - 1
    }

    /// Records that a node has started again.
    pub(super) fn restarted(&mut self, node: usize) {
        self.seen.retain(|(at, _), _| *at != node);
    }

    /// Checks the cores of a node that has just stepped.
    pub(super) fn look(&mut self, node: usize, cores: &Node) -> Result<(), Failure> {
        if self.commands.is_empty() {
            return Ok(());
        }
        let mut cores = cores.cores().enumerate();
        cores.try_for_each(|(number, core)| self.look_at(node, number, &core.metadata().users))
    }

    fn look_at(&mut self, node: usize, core: usize, users: &Arc<Users>) -> Result<(), Failure> {
        let before = self.seen.insert((node, core), users.clone());
        if before.as_ref().is_some_and(|before| Arc::ptr_eq(before, users)) {
            return Ok(());
        }
        let revision = users.revision;
        let wrong = |invariant, what: String| {
            Err(Failure::safety(
                invariant,
                format!("node {}, core {core}, revision {revision}: {what}", id_of(node)),
            ))
        };
        if let Some(before) = before.filter(|before| before.revision > revision) {
            return wrong("the users never go back within a process", format!("it had {}", before.revision));
        }
        let first = self.copies.entry(revision).or_insert_with(|| users.clone());
        if first != users {
            return wrong("a revision has the same users everywhere", format!("{users:?}, not {first:?}"));
        }
        self.extend(users)?;
        let model = revision.checked_sub(1).map(|at| self.models[at as usize].clone()).unwrap_or_default();
        let tags = tags_of(users);
        if tags != model {
            return wrong("the users follow from the commands", format!("{tags:?}, not {model:?}"));
        }
        Ok(())
    }

    /// Applies the commands of the revisions that the model does not have yet.
    fn extend(&mut self, users: &Users) -> Result<(), Failure> {
        let recent = recent_commands(users);
        for revision in self.models.len() as u64 + 1..=users.revision {
            let id = recent.iter().rev().nth((users.revision - revision) as usize);
            let Some((id, (effect, made))) =
                id.and_then(|id| Some((*id, self.commands.get_mut(*id as usize)?)))
            else {
                let explanation = format!("no command has made revision {revision}");
                return Err(Failure::safety("the users follow from the commands", explanation));
            };
            if let Some(earlier) = made.replace(revision) {
                let explanation =
                    format!("command {id}, {effect:?}, made revisions {earlier} and {revision}");
                return Err(Failure::safety("a user command takes effect at most once", explanation));
            }
            let mut model = self.models.last().cloned().unwrap_or_default();
            match effect {
                Effect::Tag(name) => _ = model.entry((*name).to_owned()).or_default().insert(tag_rule(id)),
                Effect::Delete(name) => _ = model.remove(*name),
                Effect::Replace(names) => {
                    model = names.iter().map(|name| ((*name).to_owned(), [tag_rule(id)].into())).collect();
                }
            }
            self.models.push(model);
        }
        Ok(())
    }

    /// Checks a command for which node `by` has replied OK. `reachable` has the revisions of the
    /// nodes that must have it.
    pub(crate) fn acknowledged(
        &mut self,
        id: u64,
        by: NodeId,
        mut reachable: impl Iterator<Item = (NodeId, u64)>,
    ) -> Result<(), Failure> {
        self.acknowledged += 1;
        let (effect, made) = &self.commands[id as usize];
        let command = format!("node {by} acknowledged command {id}, {effect:?}");
        let Some(made) = *made else {
            return Err(Failure::safety("an acknowledged user command has taken effect", command));
        };
        match reachable.find(|(_, revision)| *revision < made) {
            Some((node, revision)) => Err(Failure::safety(
                "an acknowledged user command is on every reachable node",
                format!("{command}, which made revision {made}, but node {node} has revision {revision}"),
            )),
            None => Ok(()),
        }
    }

    /// Checks that all cores of a node have the newest users.
    pub(super) fn converged(&self, node: usize, cores: &Node) -> Result<(), Failure> {
        let newest = self.models.len() as u64;
        match cores.cores().map(|core| core.metadata().users.revision).find(|revision| *revision < newest) {
            Some(revision) => Err(Failure::liveness(
                "all cores have the same users",
                format!("node {} has revision {revision} of {newest}", id_of(node)),
            )),
            None => Ok(()),
        }
    }

    /// How many commands were acknowledged.
    pub(super) fn acknowledged_count(&self) -> u64 {
        self.acknowledged
    }
}
