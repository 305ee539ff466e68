//! Administrators who change the cluster's users during the safety phase.
//!
//! Each runs one command at a time at a random node and core, and drives its [`Proposal`] as the
//! server does: it polls after every step of the node, repeats a pending change, and acknowledges
//! the command once all reachable nodes have it. A command ends with its process. Administrators
//! also send old changes again, as if the network had delayed them for a long time.
//!
//! Invariant: every rule is a *tag*, a key pattern that no other command uses. Not here: the checks
//! (`checkers::users`).

use crate::checkers::excuses::Excuse;
use crate::checkers::users::{Effect, tag_rule};
use crate::runner::verdict::Failure;
use crate::world::random::Random;
use crate::world::schedule::{Instant, MILLISECOND, SECOND};
use crate::world::{Event, World, id_of, number_of};
use metadata::state::Change;
use metadata::users::{Edit, Progress, Proposal};
use proto::acl::{DEFAULT_USER, User};
use proto::ids::NodeId;
use worker::io::Input;

/// How often the server proposes a pending change again, and when it replies UNKNOWN.
const REPEAT_INTERVAL_NS: u64 = 500 * MILLISECOND;
const TIMEOUT_NS: u64 = 5 * SECOND;
/// About how often an administrator acts during the safety phase.
const TURNS: u64 = 100;
/// There are few users, so that commands conflict.
const NAMES: [&str; 3] = ["ann", "bob", "eve"];

/// The administrators of a world.
pub(crate) struct Administrators {
    random: Random,
    /// The command that each one is running.
    running: Vec<Option<RunningCommand>>,
    /// Every change that was proposed.
    proposed: Vec<Change>,
}

struct RunningCommand {
    id: u64,
    proposal: Proposal,
    node: usize,
    process: u64,
    core: usize,
    /// The number of the world's newest process when the command began.
    newest_process: u64,
    begun: Instant,
    proposed: Instant,
}

impl Administrators {
    /// This many idle administrators.
    pub(crate) fn new(count: usize, random: Random) -> Administrators {
        Administrators { random, running: (0..count).map(|_| None).collect(), proposed: Vec::new() }
    }

    /// Whether no command is running.
    pub(crate) fn are_idle(&self) -> bool {
        self.running.iter().all(Option::is_none)
    }

    fn draw_effect(&mut self) -> Effect {
        let name = *self.random.pick(&NAMES);
        match self.random.below(16) {
            0 => {
                let mut names = Vec::new();
                for name in NAMES {
                    if self.random.chance(1, 2) {
                        names.push(name);
                    }
                }
                Effect::Replace(names)
            }
            1..=4 => Effect::Delete(name),
            _ => Effect::Tag(name),
        }
    }
}

/// The command that has this effect. Its ID is its tag.
fn edit_of(effect: &Effect, id: u64) -> Edit {
    let tagged = |name: &str| User::new(name).with_rules(&[tag_rule(id)]).expect("a tag is a valid rule");
    match effect {
        Effect::Tag(name) => Edit::Set((*name).to_owned(), vec![tag_rule(id).into()]),
        Effect::Delete(name) => Edit::Delete(vec![(*name).to_owned()]),
        Effect::Replace(names) => {
            Edit::Replace(names.iter().map(|name| ((*name).to_owned(), tagged(name))).collect())
        }
    }
}

impl World {
    /// Starts the administrators, if the world has some.
    pub(crate) fn begin_administrators(&mut self) {
        for number in 0..self.administrators.running.len() {
            self.schedule_administrator(number);
        }
    }

    fn schedule_administrator(&mut self, number: usize) {
        let delay = self.administrators.random.span(self.params.safety_ns / TURNS);
        self.schedule.after(delay, Event::AdministratorActs { number });
    }

    /// Lets an administrator begin a command or repeat an old change. After healing it only waits
    /// for its last command.
    pub(crate) fn administrator_acts(&mut self, number: usize) {
        let running = &mut self.administrators.running[number];
        running.take_if(|command| self.machines[command.node].process(command.process).is_none());
        let is_idle = running.is_none();
        let is_healed = self.plan.is_none();
        if !is_idle || !is_healed {
            self.schedule_administrator(number);
        }
        let node = self.administrators.random.index(self.machines.len());
        let cores = self.machines[node].core().map_or(&[][..], |cores| &cores.0);
        if is_healed || cores.is_empty() {
            return;
        }
        let Administrators { random, proposed, .. } = &mut self.administrators;
        let core = random.index(cores.len());
        if !proposed.is_empty() && random.chance(1, 4) {
            let change = random.pick(proposed).clone();
            self.note(node, "old-change", || format!("{change:?}"));
            self.enqueue(node, Input::Change { change });
        } else if is_idle {
            self.begin_user_command(number, node, core);
        }
    }

    fn begin_user_command(&mut self, number: usize, node: usize, core: usize) {
        let effect = self.administrators.draw_effect();
        self.note(node, "acl", || format!("administrator {number}, core {core}: {effect:?}"));
        let id = self.checkers.users.begun(effect.clone());
        self.administrators.running[number] = Some(RunningCommand {
            id,
            proposal: Proposal::new(edit_of(&effect, id), id, User::unrestricted(DEFAULT_USER, None)),
            node,
            process: self.machines[node].process.as_ref().expect("it serves").number,
            core,
            newest_process: self.processes,
            begun: self.now(),
            proposed: self.now(),
        });
        self.wake(node);
    }

    /// Advances the commands at a node that has just stepped.
    pub(crate) fn poll_user_commands(&mut self, node: usize) {
        let process = self.machines[node].process.as_ref().map(|process| process.number);
        for number in 0..self.administrators.running.len() {
            let running = &mut self.administrators.running[number];
            if let Some(command) = running.take_if(|command| Some(command.process) == process) {
                self.administrators.running[number] = self.advance_user_command(command);
            }
        }
    }

    /// Returns the command unless it has ended.
    fn advance_user_command(&mut self, mut command: RunningCommand) -> Option<RunningCommand> {
        let now = self.now();
        let node = command.node;
        let id = command.id;
        let core = &self.machines[node].core().expect("it serves").0[command.core];
        let progress = command.proposal.poll(&core.metadata().users);
        match progress {
            Progress::Applied if core.is_metadata_everywhere() => {
                self.acknowledge_user_command(&command);
                return None;
            }
            Progress::Invalid(why) => {
                self.fail(Failure::safety(
                    "valid user commands are accepted",
                    format!("command {id}: {why}"),
                ));
                return None;
            }
            _ if progress == Progress::Unknown || now >= command.begun.after(TIMEOUT_NS) => {
                self.note(node, "acl-unknown", || format!("command {id}"));
                return None;
            }
            Progress::New => self.administrators.proposed.extend(command.proposal.change()),
            Progress::Pending if now >= command.proposed.after(REPEAT_INTERVAL_NS) => {}
            _ => return Some(command),
        }
        command.proposed = now;
        let change = command.proposal.change().expect("a change is pending");
        self.note(node, "acl-change", || format!("{change:?}"));
        self.enqueue(node, Input::Change { change });
        Some(command)
    }

    /// Replies OK, and passes the checker the nodes that must have the change by now.
    fn acknowledge_user_command(&mut self, command: &RunningCommand) {
        self.note(command.node, "acl-ok", || format!("command {}", command.id));
        let machine = &self.machines[command.node];
        let status =
            machine.core().expect("it serves").0[command.core].status(machine.clocks.now(self.now()));
        let reachable = status.nodes.iter().filter(|node| node.responds()).map(|node| NodeId(node.id));
        // A node that has restarted may have lost its copy of the metadata.
        let revisions = reachable.filter_map(|node| {
            let process = self.machines[number_of(node)].process.as_ref()?;
            let cores = process.core()?;
            if Excuse::RestartedNode.applies(process.number > command.newest_process) {
                return None;
            }
            Some((node, cores.first().metadata().users.revision))
        });
        if let Err(failure) = self.checkers.users.acknowledged(command.id, id_of(command.node), revisions) {
            self.fail(failure);
        }
    }
}
