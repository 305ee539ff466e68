//! Checks a shard's replicated state. This visits all of it.

use super::ShardMachine;

impl ShardMachine {
    pub fn check_invariants(&self) {
        self.state.check_invariants();
        self.dedup.check_invariants();
        self.independent_replies.check_invariants();
        self.arbitration.check_invariants();
        self.check_bookkeeping();
        self.batches.check_invariants(&self.state);
        if let Some(history) = &self.history {
            history.check_invariants(self.state.last());
        }
        self.images.iter().for_each(|images| images.check_invariants());
        assert!(self.safe_time() <= self.state.last(), "the safe time is ahead of the log");
        assert!(
            self.two_phase.prepared().is_none() || self.batches.prepared().is_none(),
            "a shard holds two prepared parts"
        );
    }
}
