//! The command line of `sim`. The options that reduce a seed's world are in `params::overrides`.

use crate::endurance::cases::{CASES, Case};
use crate::endurance::{DEFAULT_OUTAGE_NS, Endurance, OUTAGES_NS};
use crate::params::aims::Aim;
use crate::params::overrides::{OverrideArguments, Overrides, parse_span};
use crate::runner::Options;
#[cfg(feature = "planted")]
use crate::runner::targets::Target;
use crate::trace::Filter;
use crate::world::schedule::SECOND;
use clap::builder::PossibleValue;
use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, ValueEnum};
#[cfg(feature = "planted")]
use instruments::Planted;
use std::ffi::OsString;
use std::path::PathBuf;

const EXIT_CODES: &str = "\
Exit codes:
   0  success
   2  usage error
  10  crash
  11  safety violation
  12  liveness failure
  13  two runs of one seed differ
  14  a batch missed the expected coverage
  15  a search did not catch a planted bug within its budget
If several seeds fail, 11 takes precedence over 10, and 10 over 12.";

/// Runs Quartet in a deterministic simulation with random faults
///
/// Give exactly one of --seeds, --minutes and --seed. With --case, the default is --seeds 1.
#[derive(Parser)]
#[command(name = "sim", args_override_self = true, after_help = EXIT_CODES)]
struct Arguments {
    /// Run a batch of N seeds; in a large one, missing coverage is a failure
    #[arg(long, value_name = "N", value_parser = number)]
    seeds: Option<u64>,
    /// Run a batch of seeds for M minutes
    #[arg(long, value_name = "M", value_parser = number)]
    minutes: Option<u64>,
    /// Run one seed twice and compare the runs
    #[arg(long, value_name = "S", value_parser = number)]
    seed: Option<u64>,
    /// The first seed of a batch (default: 1); with --seed, the start of the trace, such as 12s
    #[arg(long, value_name = "SEED|TIME")]
    from: Option<String>,
    /// Run this many seeds in parallel (1 to 64)
    #[arg(long, value_name = "T", value_parser = number, default_value_t = 2)]
    threads: u64,
    /// Continue a batch after a failure
    #[arg(long)]
    keep_going: bool,
    /// Record each seed's result in this file, and skip the seeds that have passed according to it
    #[arg(long, value_name = "FILE", conflicts_with = "seed")]
    progress: Option<PathBuf>,
    /// Run worlds of this kind, instead of the seed's choice
    #[arg(long)]
    aim: Option<Aim>,
    /// Skip the seeds whose worlds have the usual budget for bookkeeping; --seeds counts them too
    #[arg(long, conflicts_with_all = ["seed", "case"])]
    small_budgets: bool,
    /// Run this endurance case, or "all" one after another, instead of random worlds
    #[arg(long, value_name = "NAME", value_parser = cases)]
    #[arg(conflicts_with_all = ["aim", "cores", "shrink", "progress"])]
    case: Option<&'static [Case]>,
    /// The length of a case's outage, from 15s to 30m (default: 3m)
    #[arg(long, value_name = "TIME", value_parser = outage, requires = "case")]
    outage: Option<u64>,
    /// Give each node up to N cores, instead of the seed's choice
    #[arg(long, value_name = "N", value_parser = number)]
    cores: Option<u64>,
    /// Run the seed once and print one line per event
    #[arg(long, requires = "seed")]
    trace: bool,
    /// Run the seed once and print a log for ShiViz
    #[arg(long)]
    shiviz: bool,
    /// Trace only this node, numbered from 1
    #[arg(long, value_name = "N", value_parser = node_index)]
    node: Option<usize>,
    /// Trace only the messages of this group
    #[arg(long, value_name = "G", value_parser = number)]
    group: Option<u64>,
    /// The end of the trace, such as 14.5s
    #[arg(long, value_name = "TIME", value_parser = parse_span)]
    to: Option<u64>,
    /// Search for a smaller world that fails in the same way as the seed
    #[arg(long)]
    shrink: bool,
    /// The time limit for shrinking
    #[arg(long, value_name = "N", value_parser = number, default_value_t = 120)]
    seconds: u64,
    /// Plant this bug in every node
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "BUG", value_parser = planted)]
    planted: Option<Planted>,
    /// Search for seeds that catch these planted bugs (comma-separated, or "all"); --aim and
    /// --seeds replace each bug's kind of world and budget
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "BUGS", value_parser = targets)]
    #[arg(conflicts_with_all = ["seed", "minutes", "from", "planted", "progress", "case"])]
    search: Option<Box<[Target]>>,
    /// The seeds at which the searches start
    #[cfg(feature = "planted")]
    #[arg(long, value_name = "LIST", value_parser = number, value_delimiter = ',')]
    #[arg(default_value = "1", requires = "search")]
    starts: Vec<u64>,
    #[command(flatten)]
    overrides: OverrideArguments,
}

/// A validated command line.
pub struct Invocation {
    /// The number of seeds in a batch.
    pub seeds: Option<u64>,
    /// The duration of a batch.
    pub minutes: Option<u64>,
    /// The single seed to run, instead of a batch.
    pub seed: Option<u64>,
    /// The first seed of a batch.
    pub from: u64,
    /// The number of parallel runs.
    pub threads: usize,
    /// Whether a batch continues after a failure.
    pub keep_going: bool,
    /// The progress file of a batch.
    pub progress: Option<PathBuf>,
    /// Whether to shrink `seed`.
    pub shrink: bool,
    /// The time limit for shrinking.
    pub seconds: u64,
    /// The overrides for the world of `seed`.
    pub overrides: Overrides,
    /// The endurance cases, each of which gets these seeds.
    pub cases: Vec<Endurance>,
    /// The options of every run.
    pub options: Options,
    /// The planted bugs to search for.
    #[cfg(feature = "planted")]
    pub search: Option<Box<[Target]>>,
    /// The seeds at which the searches start.
    #[cfg(feature = "planted")]
    pub starts: Vec<u64>,
}

impl Invocation {
    /// Parses a command line whose first word is the program name.
    ///
    /// # Errors
    /// The command line is invalid, or requests the help text.
    pub fn parse_from(
        words: impl IntoIterator<Item = impl Into<OsString> + Clone>,
    ) -> Result<Invocation, clap::Error> {
        let arguments = Arguments::try_parse_from(words)?;
        let invalid_from = |why: String| usage_error(&format!("invalid value for '--from': {why}"));
        let (from, from_ns) = match (&arguments.from, arguments.seed) {
            (Some(text), None) => (number(text).map_err(invalid_from)?, None),
            (Some(text), Some(_)) => (1, Some(parse_span(text).map_err(invalid_from)?)),
            (None, _) => (1, None),
        };
        if from_ns.zip(arguments.to).is_some_and(|(from, to)| from > to) {
            return Err(invalid_from("it is later than '--to'".to_owned()));
        }
        if arguments.seeds == Some(0) {
            return Err(usage_error("'--seeds' must be at least 1"));
        }
        let group = arguments.group.map(|group| group as u32);
        let outage_ns = arguments.outage.unwrap_or(DEFAULT_OUTAGE_NS);
        let runs_once = arguments.case.is_some() && arguments.seed.or(arguments.minutes).is_none();
        let invocation = Invocation {
            cases: arguments.case.into_iter().flatten().map(|case| Endurance { case, outage_ns }).collect(),
            seeds: arguments.seeds.or(runs_once.then_some(1)),
            minutes: arguments.minutes,
            seed: arguments.seed,
            from,
            threads: arguments.threads.clamp(1, 64) as usize,
            keep_going: arguments.keep_going,
            progress: arguments.progress,
            shrink: arguments.shrink,
            seconds: arguments.seconds,
            overrides: arguments.overrides.into(),
            options: Options {
                with_lines: arguments.trace,
                with_shiviz: arguments.shiviz,
                filter: Filter { node: arguments.node, group, from_ns, to_ns: arguments.to },
                max_cores: arguments.cores.map(|cores| cores.clamp(1, proto::limits::MAX_CORES.into()) as u8),
                aim: arguments.aim,
                only_small_budgets: arguments.small_budgets,
                endurance: None,
                #[cfg(feature = "planted")]
                planted: arguments.planted.unwrap_or_default(),
            },
            #[cfg(feature = "planted")]
            search: arguments.search,
            #[cfg(feature = "planted")]
            starts: arguments.starts,
        };
        #[cfg(feature = "planted")]
        if invocation.search.is_some() {
            return Ok(invocation);
        }
        if [invocation.seeds, invocation.minutes, invocation.seed].iter().flatten().count() != 1 {
            return Err(usage_error("exactly one of --seeds, --minutes and --seed is required"));
        }
        if !invocation.cases.is_empty() && invocation.overrides != Overrides::default() {
            return Err(usage_error("overrides do not apply to a case; use --outage to shorten it"));
        }
        if invocation.seed.is_none() && invocation.overrides != Overrides::default() {
            return Err(usage_error("overrides apply to a single seed; use --seed"));
        }
        Ok(invocation)
    }
}

impl ValueEnum for Aim {
    fn value_variants<'a>() -> &'a [Aim] {
        Aim::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(PossibleValue::new(self.word()))
    }
}

fn usage_error(message: &str) -> clap::Error {
    Arguments::command().error(ErrorKind::ValueValidation, message)
}

/// Parses a decimal number, or a hexadecimal one with the prefix `0x`.
fn number(text: &str) -> Result<u64, String> {
    let digits = text.strip_prefix("0x").map_or_else(|| text.parse(), |hex| u64::from_str_radix(hex, 16));
    digits.map_err(|_| "expected a non-negative integer".to_owned())
}

fn cases(name: &str) -> Result<&'static [Case], String> {
    let names = || CASES.iter().map(|case| case.name).collect::<Vec<_>>().join(", ");
    let named = if name == "all" { Some(CASES) } else { Case::named(name).map(std::slice::from_ref) };
    named.ok_or_else(|| format!("use all, or one of {}", names()))
}

fn outage(text: &str) -> Result<u64, String> {
    let span_ns = Some(parse_span(text)?).filter(|ns| OUTAGES_NS.contains(ns) && ns.is_multiple_of(SECOND));
    span_ns.ok_or_else(|| "expected whole seconds from 15s to 30m".to_owned())
}

/// Parses a 1-based node number into an index from 0.
fn node_index(text: &str) -> Result<usize, String> {
    Ok(number(text)?.checked_sub(1).ok_or("nodes are numbered from 1")? as usize)
}

/// Finds a planted bug by name. `Nothing` selects none.
#[cfg(feature = "planted")]
fn planted(name: &str) -> Result<Planted, String> {
    let mut known = Planted::ALL.iter().copied().chain([Planted::Nothing]);
    known.find(|bug| format!("{bug:?}") == name).ok_or_else(|| format!("expected one of {:?}", Planted::ALL))
}

#[cfg(feature = "planted")]
fn targets(text: &str) -> Result<Box<[Target]>, String> {
    if text == "all" {
        return Ok(Target::all().collect());
    }
    let one = |name| {
        Target::of(planted(name)?).ok_or_else(|| format!("no world is listed for {name}; use --planted"))
    };
    text.split(',').map(one).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::world::schedule::MILLISECOND;

    fn parse(line: &str) -> Result<Invocation, clap::Error> {
        Invocation::parse_from(["sim"].into_iter().chain(line.split_whitespace()))
    }

    #[test]
    fn the_clap_definition_is_consistent() {
        Arguments::command().debug_assert();
    }

    #[test]
    fn from_is_a_seed_in_a_batch_and_a_time_in_a_trace() {
        let batch = parse("--from 0x10 --seeds 12").unwrap();
        assert_eq!((batch.from, batch.seeds, batch.threads, batch.seconds), (16, Some(12), 2, 120));
        assert!(batch.options.is_general());
        let one = parse("--seed 17 --trace --group 3 --node 2 --from 12s --to 14.5s").unwrap();
        let Filter { node, group, from_ns, to_ns } = one.options.filter;
        assert_eq!((node, group), (Some(1), Some(3)));
        assert_eq!((from_ns, to_ns), (Some(12 * SECOND), Some(14_500 * MILLISECOND)));
    }

    #[test]
    fn a_printed_reproduction_command_is_accepted() {
        let overrides = " --only-faults 3,7 --calm 250ms --nodes 3 --no loss,slow-disks --variant 2";
        let options = " --cores 4 --aim stale-leaders";
        let invocation = parse(&format!("--seed 5{options}{overrides} --trace")).unwrap();
        assert_eq!(invocation.options.arguments(), options);
        assert_eq!(invocation.overrides.to_string(), overrides);
        let Options { max_cores, aim, with_lines, .. } = invocation.options;
        assert_eq!((max_cores, aim), (Some(4), Some(Aim::StaleLeaders)));
        assert!(with_lines);
    }

    #[test]
    fn the_last_value_of_a_repeated_option_counts_but_no_accumulates() {
        let invocation = parse("--seed 1 --seed 2 --nodes 5 --nodes 3 --no skew --no loss").unwrap();
        assert_eq!(invocation.seed, Some(2));
        assert_eq!(invocation.overrides.to_string(), " --nodes 3 --no loss,skew");
    }

    #[test]
    fn invalid_command_lines_exit_with_code_2() {
        for line in [
            "",
            "--seeds 1 --seed 1",
            "--seeds 1 --nodes 3",
            "--seeds 1 --from 12s",
            "--seed 1 --from 12",
            "--seed 1 --node 0",
            "--seed 1 --aim everything",
            "--seed x",
            "--case nothing",
            "--case all --outage 14s",
            "--case all --seed 1 --nodes 5",
            "--seed 1 --outage 5m",
        ] {
            assert_eq!(parse(line).err().map(|error| error.exit_code()), Some(2), "{line}");
        }
    }

    #[cfg(feature = "planted")]
    #[test]
    fn a_search_needs_no_seeds() {
        let invocation = parse("--search all --starts 1,10001").unwrap();
        assert_eq!(invocation.search.unwrap().len(), Target::all().count());
        assert_eq!(invocation.starts, [1, 10_001]);
        assert_eq!(parse("--seed 1 --planted Nothing").unwrap().options.planted, Planted::Nothing);
    }
}
