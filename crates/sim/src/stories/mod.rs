//! Hand-written stories: some real cores in a world where nothing is drawn.
//!
//! The simulator's seeds look for what nobody thought of. A story is the opposite: its author has
//! listed what happens to which node, in which order, and what every client must receive. It is
//! read from top to bottom, commands above, recorded output below
//! (`crates/sim/tests/stories/*/*.story`; `docs/internals/simulator.md` explains how to write one).
//!
//! * `cluster`: the world: virtual time, and a driver for the cores.
//! * `links`: which nodes reach each other, and which messages are held back, lost or doubled.
//! * `damage`: faults of processes, disks and clocks.
//! * `members`: the operator, who adds, replaces and drains nodes.
//! * `clients`: which client sends what through which node, in which session.
//! * `commands`, `words`: the language. `looks`, `show`: views from outside, and their text.
//!
//! Words in capitals are clients' commands and go through the real parser. Words in small letters
//! are the world's.
//!
//! Invariant: the same story gives the same text, byte for byte. The text has no times, indexes or
//! absolute terms, so that it changes only when its subject does. Not here: reading files and
//! comparing (`crates/sim/tests/stories.rs`, with `goldenscript`).

mod clients;
mod cluster;
mod commands;
mod damage;
mod links;
mod looks;
mod members;
mod show;
mod words;

use cluster::Cluster;

/// One line of a story.
#[derive(Clone, Copy, Debug)]
pub struct Line<'a> {
    /// The client that sends it, by its place (`1`, `1.b`, `ann@2`, `all`). `None`: a command of
    /// the world.
    pub who: Option<&'a str>,
    /// The command and its arguments.
    pub words: &'a [String],
    /// The words in brackets: how the answer is printed.
    pub tags: &'a [&'a str],
}

/// A story under way.
#[derive(Default)]
pub struct Story {
    cluster: Option<Cluster>,
    #[cfg(feature = "planted")]
    planted: node::planted::Planted,
}

impl Story {
    /// A story of nodes that have this bug. Its output must differ from the recorded one.
    #[cfg(feature = "planted")]
    pub fn with(planted: node::planted::Planted) -> Story {
        Story { cluster: None, planted }
    }

    /// Carries out a line, and returns the output.
    ///
    /// # Errors
    /// A sentence, if the line makes no sense here.
    pub fn tell(&mut self, line: Line<'_>) -> Result<String, String> {
        let (name, arguments) = line.words.split_first().ok_or("an empty line")?;
        if name == "nodes" {
            let mut cluster = Cluster::found(arguments)?;
            #[cfg(feature = "planted")]
            {
                cluster.planted = self.planted;
            }
            cluster.come_up()?;
            self.cluster = Some(cluster);
            return Ok(String::new());
        }
        let cluster = self.cluster.as_mut().ok_or("a story begins with 'nodes'")?;
        match line.who {
            Some(who) => cluster.ask(who, line.words, line.tags),
            None => {
                let told = cluster.command(name, arguments)?;
                Ok(cluster.take_said() + &told)
            }
        }
    }
}
