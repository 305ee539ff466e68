//! Checks that the tentative writes, their journal and this origin's numbers agree.

use super::Tentative;

impl Tentative {
    /// Checks everything except the unresolved writes themselves.
    pub fn check_invariants(&self) {
        assert!(self.durable <= self.newest, "a number is durable before it is used");
        let mut previous = self.journal.durable();
        for (at, _) in &self.pending {
            assert!(self.journal.durable() < *at, "an effect waits for an entry that is already durable");
            assert!(
                previous <= *at && *at <= self.journal.newest(),
                "effects are not in the journal's order"
            );
            previous = *at;
        }
        assert!(
            self.pending_replies.iter().is_sorted_by_key(|it| it.at),
            "replies are not in the journal's order"
        );
        self.check_shared_origin();
        self.streams.check_invariants();
        self.to_complete.check_invariants();
    }

    /// Each unresolved write is live in the journal, and holds back the watermark if it is this
    /// origin's.
    pub fn check_held_writes(&self) {
        self.journal.check_invariants(self.held());
        self.hints.check_invariants(&self.journal);
        let mut own = Vec::new();
        for (id, shard) in self.shards.iter() {
            shard.holdings.check_invariants(*id, &self.journal);
            shard.kept.check_invariants(&shard.holdings);
            shard.overlays.check_invariants();
            shard.stable_views.check_invariants();
            let mut number = 0;
            while let Some(held) = shard.holdings.next(self.origin, number) {
                number = held.operation.dot.number;
                assert!(number <= self.newest, "the number of a held write could be used again");
                own.push(number);
            }
        }
        self.own.check_invariants(&own);
    }
}
