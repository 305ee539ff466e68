//! Remembers the writes that stepped down a ladder on this node, until they are resolved.
//!
//! When a partition heals, a quorum is back before the node's backlog is resolved. A strong read
//! would then miss a write that the application has just made with the same ladder, on another
//! connection of its pool. So a read whose ladder ends at a weak level waits for these writes at
//! its strong steps. If that takes too long, it steps down and sees them there.
//!
//! Invariant: there is at most one dot for each shard and reachable origin.

use maps::SmallMap;
use proto::ids::{GroupId, NodeId};
use proto::limits::MAX_SESSION_DOTS;
use proto::log::tentative::{Dot, Dots, Watermark};

/// The newest such writes, by shard.
#[derive(Debug, Default)]
pub(crate) struct SteppedDown(SmallMap<GroupId, Dots>);

impl SteppedDown {
    /// Records a write of any worker.
    pub(crate) fn note(&mut self, group: GroupId, dot: Dot) {
        debug_assert!(!dot.origin.is_hints(), "no read can wait for a hint");
        let dots = self.0.entry(group).or_default();
        dots.retain(|known| known.origin.node != dot.origin.node || known.origin == dot.origin);
        dots.add(dot);
    }

    /// Forgets the writes that are resolved.
    pub(super) fn folded(&mut self, watermark: &Watermark) {
        self.forget(|dot| dot.origin == watermark.origin && dot.number <= watermark.number);
    }

    /// Forgets the writes that an unreachable node has accepted, because they may be stranded.
    pub(crate) fn link_down(&mut self, node: NodeId) {
        self.forget(|dot| dot.origin.node == node);
    }

    fn forget(&mut self, is_obsolete: impl Fn(&Dot) -> bool) {
        self.0.retain(|_, dots| {
            dots.retain(|dot| !is_obsolete(dot));
            !dots.is_empty()
        });
    }

    /// Whether a read of this shard may have to wait.
    pub(crate) fn has(&self, group: GroupId) -> bool {
        self.0.contains_key(&group)
    }

    /// Adds a shard's writes to those that a read waits for, as far as they fit in a message.
    pub(super) fn add_to(&self, group: GroupId, awaited: &mut Dots) {
        let Some(dots) = self.0.get(&group) else { return };
        let room = MAX_SESSION_DOTS.saturating_sub(awaited.len());
        for dot in dots.iter().take(room) {
            awaited.add(dot);
        }
    }
}
