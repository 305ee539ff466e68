//! Tests of several founders together.
//!
//! `world` is the simulated network. `storms` are randomized runs in it, `cases` are single
//! situations, `restored` starts restored nodes, and `bytes` feeds damaged input to the decoders.

mod bytes;
mod cases;
mod restored;
mod storms;
mod world;
