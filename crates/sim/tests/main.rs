//! The integration tests of the simulator. They are one program, which links faster than many.

mod teller;

mod partitions;
mod planted;
mod planted_stories;
mod same_seed;
mod seeds_of_old;
mod shiviz;
mod stories;
