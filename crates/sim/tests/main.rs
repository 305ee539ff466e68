//! The integration tests of the simulator. They are one program, which links faster than many.

mod story_runner;

mod fast_paths;
mod fixed_seeds;
mod partitions;
mod planted_stories;
mod same_seed;
mod shiviz;
mod stories;
