//! What the coordinator, the sequencer and the weak path share to mix consistency levels.

pub(crate) mod heard;
pub(crate) mod stable_cut;
pub(crate) mod watermarks;
pub(crate) mod weak_action;

pub use heard::HeardTimes;
pub use stable_cut::{
    Cut, Publication, RestartCause, ShardsReport, StableMessage, StableReport, StableStatus, are_within, meet,
};
pub use watermarks::Watermarks;
pub use weak_action::{WeakAction, needs_strong_level};
