//! The command line of `cargo xtask ci`, and the steps that it selects.

use anyhow::{Context, Result, bail};

use super::step::Step;
use super::{checks, soak};

/// The options. `cargo xtask help` describes them.
#[derive(Debug, Default)]
pub(crate) struct Options {
    pub(super) strict: bool,
    pub(super) list: bool,
    pub(super) soak: bool,
    pub(super) resume: bool,
    only: Vec<String>,
}

impl Options {
    pub(crate) fn parse(arguments: &[String]) -> Result<Options> {
        let mut options = Options::default();
        let mut rest = arguments.iter();
        while let Some(argument) = rest.next() {
            match argument.as_str() {
                "--strict" => options.strict = true,
                "--list" => options.list = true,
                "--soak" => options.soak = true,
                "--resume" => options.resume = true,
                "--only" => {
                    let names = rest.next().context("--only needs the name of a step")?;
                    if names.split(',').any(str::is_empty) {
                        bail!("--only `{names}` contains an empty name");
                    }
                    options.only.extend(names.split(',').map(str::to_owned));
                }
                other => bail!("`ci` has no option `{other}`; see `cargo xtask help`"),
            }
        }
        Ok(options)
    }

    /// The steps to run. A word of `--only` selects the step with that name, or else every step
    /// whose name contains it.
    pub(super) fn steps(&self) -> Result<Vec<Step>> {
        let all = if self.soak { soak::steps() } else { checks::steps() };
        let selects = |word: &str, step: &Step| {
            step.name == word || (step.name.contains(word) && all.iter().all(|other| other.name != word))
        };
        if let Some(word) = self.only.iter().find(|word| !all.iter().any(|step| selects(word, step))) {
            let names: Vec<&str> = all.iter().map(|step| step.name).collect();
            let (tier, other) = if self.soak {
                ("the soak", "omit --soak for CI")
            } else {
                ("CI", "add --soak for the soak")
            };
            bail!("no step of {tier} matches `{word}` ({other}); its steps are: {}", names.join(", "));
        }
        let is_selected =
            |step: &&Step| self.only.is_empty() || self.only.iter().any(|word| selects(word, step));
        Ok(all.iter().filter(is_selected).copied().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(line: &str) -> Result<Vec<&'static str>> {
        let arguments: Vec<String> = line.split_whitespace().map(str::to_owned).collect();
        Ok(Options::parse(&arguments)?.steps()?.iter().map(|step| step.name).collect())
    }

    #[test]
    fn unknown_options_and_steps_are_rejected() {
        for line in ["--fast", "--only", "--only tidy,", "--only tidy,nothing", "--only fresh-seeds"] {
            assert!(selected(line).is_err(), "{line}");
        }
    }

    #[test]
    fn steps_are_selected_by_name_or_by_part_of_it() {
        assert_eq!(selected("--strict --only clippy,tidy").unwrap(), ["tidy", "clippy"]);
        assert_eq!(
            selected("--only lint").unwrap(),
            ["lint-python", "lint-monitoring", "lint-javascript", "lint-shell"]
        );
    }

    #[test]
    fn every_step_can_be_selected_alone_and_does_something() {
        for (flag, steps) in [("", checks::steps()), ("--soak", soak::steps())] {
            for step in steps {
                assert_eq!(selected(&format!("{flag} --only {}", step.name)).unwrap(), [step.name]);
                assert!(step.build.is_some() || !step.commands.is_empty(), "{}", step.name);
            }
        }
    }

    #[test]
    fn no_step_may_change_the_lock_file() {
        for step in checks::steps().into_iter().chain(soak::steps()) {
            for line in step.all_commands().filter(|line| line.starts_with("cargo ")) {
                assert!(line.contains("--locked") || line.starts_with("cargo fmt"), "{line}");
            }
        }
    }
}
