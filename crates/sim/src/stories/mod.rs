//! Stories: scripted scenarios on a world without randomness (`world::scripted`).
//!
//! Seeds search for unforeseen bugs. A story instead lists what happens to which node, in which
//! order, and what every client must receive. Each block has commands followed by their recorded
//! output (`crates/sim/tests/stories/*/*.story`; `docs/internals/simulator.md` explains how to
//! write one).
//!
//! * `setup`: creates the world. `happenings`: runs it, and prints what happens in it.
//! * `links`: rates, latencies and partitions.
//! * `faults`: process, disk and clock faults.
//! * `members`: the operator, who adds, replaces and drains nodes.
//! * `clients`: connections, sessions and requests. `writers`: writes in bulk.
//! * `bounds`: limits on bytes, elections and time.
//! * `commands`, `syntax`: the language. `inspect`, `output`: inspection commands and their text.
//!
//! Uppercase commands are client commands and go through the real frontend. Lowercase commands
//! control the world.
//!
//! Invariant: a story always produces the same output, byte for byte. The output has no times,
//! indexes or absolute terms, so unrelated changes do not affect it. Not here: reading and
//! comparing files (`crates/sim/tests/stories.rs`, with `goldenscript`).

mod bounds;
mod clients;
mod commands;
mod faults;
mod happenings;
mod inspect;
mod links;
mod members;
mod output;
mod setup;
mod syntax;
mod writers;

use crate::world::World;
use proto::ids::{GroupId, Term};
use std::collections::BTreeMap;

/// The world of a story, with the story's clients and pending output.
struct Cluster {
    world: World,
    clients: clients::Clients,
    writers: writers::Writers,
    /// The counts at the last `mark`.
    mark: Option<bounds::Mark>,
    /// For each group, the term that the story prints as the first.
    first_terms: BTreeMap<GroupId, Term>,
    /// Everything that happened since the last output, as text.
    happened: String,
}

/// One line of a story.
#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    /// The client that sends it (`1`, `1.b`, `ann@2`, `all`). `None` for a command that controls
    /// the world.
    pub who: Option<&'a str>,
    /// The command and its arguments.
    pub words: &'a [String],
    /// The words in brackets: how the reply is printed.
    pub tags: &'a [&'a str],
}

/// A running story.
#[derive(Default)]
pub struct Story {
    cluster: Option<Cluster>,
    #[cfg(feature = "planted")]
    planted: instruments::Planted,
}

impl Story {
    /// A story of nodes that have this bug. It must fail, or differ from its recording.
    #[cfg(feature = "planted")]
    pub fn with(planted: instruments::Planted) -> Story {
        Story { cluster: None, planted }
    }

    /// Executes a line and returns its output.
    ///
    /// # Errors
    /// The line is invalid, or cannot be executed in the current state, or a checker has failed.
    pub fn execute(&mut self, line: Line<'_>) -> Result<String, String> {
        let (name, arguments) = line.words.split_first().ok_or("missing command")?;
        if name == "nodes" {
            let mut cluster = Cluster::new(arguments)?;
            #[cfg(feature = "planted")]
            {
                cluster.world.planted = self.planted;
            }
            cluster.start_all()?;
            self.cluster = Some(cluster);
            return Ok(String::new());
        }
        let cluster = self.cluster.as_mut().ok_or("a story must begin with 'nodes'")?;
        match line.who {
            Some(who) => cluster.ask(who, line.words, line.tags),
            None => {
                let printed = cluster.command(name, arguments)?;
                Ok(cluster.take_output() + &printed)
            }
        }
    }

    /// Checks the invariants of the running nodes, at the end of a story.
    ///
    /// # Panics
    /// If one is violated.
    pub fn check_invariants(&self) {
        for machine in self.cluster.iter().flat_map(|cluster| &cluster.world.machines) {
            machine.check_invariants();
        }
    }
}
