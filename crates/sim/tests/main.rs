//! The integration tests of the simulator. They are one program, which links faster than many.

mod story_runner;

mod endurance;
mod excuses;
mod fast_paths;
mod frontend;
mod local_reads;
mod miniature;
mod partitions;
mod planted_stories;
mod same_seed;
mod search;
mod shiviz;
mod slow_commands;
mod stories;
mod worlds;
