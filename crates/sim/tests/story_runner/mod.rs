//! The adapter between `goldenscript`, which reads stories and compares, and `sim::stories`, which
//! runs them.

use goldenscript::{Argument, Command, Context};
use sim::stories::{Line, Story};
use std::error::Error;

/// Runs one story.
#[derive(Default)]
pub(crate) struct StoryRunner(pub(crate) Story);

impl goldenscript::Runner for StoryRunner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let words = command.args.iter().map(|argument| match argument {
            Argument::Positional(value) => value.clone(),
            Argument::KeyValue(key, value) => format!("{key}={value}"),
            other => other.to_string(),
        });
        let words: Vec<String> = std::iter::once(command.name.clone()).chain(words).collect();
        let tags: Vec<&str> = context.tags.iter().map(String::as_str).collect();
        let line = Line { who: context.prefix.as_deref(), words: &words, tags: &tags };
        Ok(self.0.execute(line)?)
    }

    fn end_script(&mut self) -> Result<(), Box<dyn Error>> {
        self.0.check_invariants();
        Ok(())
    }
}
