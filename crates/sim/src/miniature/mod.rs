//! Miniature worlds: one key, three replicas and one log, without a network or disks.
//!
//! They try the rule for weak writes on every command, thousands of times a second. The oracle
//! checks each entry and each overlay (`checkers::oracle`), and each program checks what its user
//! expects.

pub mod commands;
mod expectations;
mod partition;
mod world;

use crate::world::random::Random;
use expectations::PROGRAMS;
use instruments::Planted;
use partition::Run;
use proto::peer::quota::Quota;
use world::Miniature;

/// Runs the world of a seed. A third of them have arbitrary commands, and the others take turns
/// with the programs that expect more. Half of them compact the key's history.
///
/// # Errors
/// What is wrong, and what had happened.
pub fn run(seed: u64, planted: Planted) -> Result<(), String> {
    let number = if seed.is_multiple_of(3) { 0 } else { (seed / 3) as usize % PROGRAMS.len() };
    let (expectation, program) = PROGRAMS[number];
    let mut random = Random::new(seed);
    let mut quota = Quota::of_budget(1 << 20);
    if random.chance(1, 2) {
        quota.history_bytes = *random.pick(&[0, 0, 700, 3_000]);
        // Without room for their times, writes can match falsely. Only the oracle allows for that.
        if number == 0 && random.chance(1, 4) {
            quota.filter_bytes = *random.pick(&[0, 100, 300]);
        }
    }
    let mut run = Run::new(Miniature::new(planted, quota), random);
    let checked = program(&mut run).map_err(|why| format!("{expectation}: {why}"));
    let Miniature { difference, story, .. } = run.world;
    difference.map_or(checked, Err).map_err(|why| format!("seed {seed}: {why}\n  {}", story.join("\n  ")))
}
