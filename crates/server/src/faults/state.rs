//! One node's injected faults: whether it allows them, which links are cut or slow, and whether it
//! is about to pause.
//!
//! They are kept in memory only: a restarted node has no faults of its own. The other end of a cut
//! still drops both directions. The other end of a slow link still holds the frames that it sends
//! itself.

use super::cuts::Cuts;
use super::delays::Delays;
use super::{ActiveFaults, Delay, FaultReply, FaultRequest};
use crate::limits::MAX_FAULT_PAUSE_MS;
use proto::ids::NodeId;
use proto::status::{CutDirection, FaultsStatus, LinkDelay};
use std::time::Duration;

/// One node's faults.
#[derive(Debug, Default)]
pub(crate) struct Faults {
    is_allowed: bool,
    cuts: Cuts,
    delays: Delays,
    /// The delays that stand for the distance between the regions of a `dev` cluster. They are no
    /// faults, so healing leaves them.
    distances: Delays,
    pause: Option<Duration>,
    has_changed: bool,
}

impl Faults {
    /// No faults. Unless they are allowed, the node rejects every request.
    pub(crate) fn new(is_allowed: bool) -> Faults {
        Faults {
            is_allowed,
            cuts: Cuts::default(),
            delays: Delays::default(),
            distances: Delays::default(),
            pause: None,
            has_changed: true,
        }
    }

    /// Permanently delays the frames from `me` to these nodes, by milliseconds.
    pub(crate) fn set_distances(&mut self, me: NodeId, distances: &[(u64, u64)]) {
        for &(node, ms) in distances {
            self.distances.delay(&[Delay { nodes: [me, NodeId(node)], ms }]);
        }
    }

    /// Whether the node was started with `--allow-faults`.
    pub(crate) fn is_allowed(&self) -> bool {
        self.is_allowed
    }

    /// Whether everything that `from` sends to `to` is dropped.
    pub(crate) fn is_cut(&self, from: NodeId, to: NodeId) -> bool {
        self.cuts.covers(from, to)
    }

    /// How long frames between these two are held.
    pub(crate) fn delay(&self, a: NodeId, b: NodeId) -> Option<Duration> {
        self.delays
            .between(a, b)
            .into_iter()
            .chain(self.distances.between(a, b))
            .reduce(|one, other| one + other)
    }

    /// Applies the request immediately; a pause begins with [`Faults::take_pause`].
    pub(crate) fn apply(&mut self, request: &FaultRequest, requester: NodeId) -> FaultReply {
        if !self.is_allowed {
            return FaultReply::NotAllowed;
        }
        let before = (self.cuts.clone(), self.delays.clone());
        match request {
            FaultRequest::Cut(directions) => self.cuts.cut(directions),
            FaultRequest::Delay(delays) => self.delays.delay(delays),
            FaultRequest::Heal(directions) => {
                self.cuts.heal(directions);
                self.delays.heal(directions);
            }
            FaultRequest::HealAll => {
                self.cuts.heal_all();
                self.delays.heal_all();
            }
            FaultRequest::Pause(ms) => {
                self.pause = Some(Duration::from_millis((*ms).min(MAX_FAULT_PAUSE_MS)))
            }
            FaultRequest::Query => {}
        }
        let now = ActiveFaults { cuts: self.cuts.list(), delays: self.delays.list() };
        if (&self.cuts, &self.delays) != (&before.0, &before.1) {
            self.has_changed = true;
            let cuts = now.cuts.iter().map(|cut| format!("{}→{} cut", cut.from, cut.to));
            let slow = |delay: &Delay| format!("{}–{} {} ms", delay.nodes[0], delay.nodes[1], delay.ms);
            let shown: Vec<_> = cuts.chain(now.delays.iter().map(slow)).collect();
            let shown = if shown.is_empty() { "none".to_owned() } else { shown.join(", ") };
            tracing::warn!("fault: node {requester} changed the link faults to: {shown}");
        }
        FaultReply::Applied(now)
    }

    /// Takes the requested pause.
    pub(crate) fn take_pause(&mut self) -> Option<Duration> {
        self.pause.take()
    }

    /// The view for the status, if it has changed since the last call.
    pub(crate) fn take_changes(&mut self) -> Option<FaultsStatus> {
        std::mem::take(&mut self.has_changed).then(|| FaultsStatus {
            allowed: self.is_allowed,
            cuts: self.cuts.list().into_iter().map(CutDirection::from).collect(),
            delays: self.delays.list().into_iter().map(LinkDelay::from).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::Direction;

    #[test]
    fn a_node_that_does_not_allow_faults_rejects_every_request() {
        let one = NodeId(1);
        let two = NodeId(2);
        let mut faults = Faults::new(false);
        for request in
            [FaultRequest::Cut(Direction::both(one, two).into()), FaultRequest::Pause(1), FaultRequest::Query]
        {
            assert_eq!(faults.apply(&request, one), FaultReply::NotAllowed);
        }
        assert!(!faults.is_cut(one, two) && faults.take_pause().is_none());
    }

    #[test]
    fn faults_last_until_healed_and_pauses_are_bounded() {
        let one = NodeId(1);
        let two = NodeId(2);
        let mut faults = Faults::new(true);
        assert_eq!(faults.take_changes().map(|view| view.cuts.len()), Some(0));
        faults.apply(&FaultRequest::Cut(vec![Direction { from: one, to: two }]), one);
        assert!(faults.is_cut(one, two) && !faults.is_cut(two, one));
        assert_eq!(faults.take_changes().map(|view| view.cuts.len()), Some(1));
        faults.apply(&FaultRequest::Query, one);
        assert!(faults.take_changes().is_none());
        let delay = Delay { nodes: [one, two], ms: 10 };
        faults.apply(&FaultRequest::Delay(vec![delay]), one);
        assert_eq!(faults.delay(two, one), Some(Duration::from_millis(10)));
        assert_eq!(faults.take_changes().map(|view| view.delays), Some(vec![delay.into()]));
        faults.apply(&FaultRequest::Heal(Direction::both(one, two).into()), one);
        assert!(!faults.is_cut(one, two) && faults.delay(one, two).is_none());
        faults.apply(&FaultRequest::Delay(vec![delay]), one);
        assert_eq!(faults.apply(&FaultRequest::HealAll, two), FaultReply::Applied(ActiveFaults::default()));
        assert!(!faults.is_cut(one, two) && faults.delay(one, two).is_none());
        faults.apply(&FaultRequest::Pause(u64::MAX), one);
        assert_eq!(faults.take_pause(), Some(Duration::from_millis(MAX_FAULT_PAUSE_MS)));
        assert_eq!(faults.take_pause(), None);
    }
}
