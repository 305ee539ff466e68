//! What the core contains only for its tests: planted bugs, coverage marks, switches for the fast
//! paths, and assertions on impossible states.
//!
//! Invariant: none of them leaves any code in a release binary.

pub mod fast_paths;
mod impossible;
pub mod kinds;
pub mod marks;
mod planted;

pub use impossible::impossible;
pub use planted::Planted;
