//! What the groups of a worker may spend on reads: the time of a lease, and the effort of a flush.

use super::{LeaseTerms, SMALL_EFFORT};
use datatypes::effort::effort;
use proto::ops::Read;
use shard::ShardMachine;
use worker::config::Config;

/// The number of elements that one flush may visit for large reads. The last read may exceed it.
const EFFORT_PER_FLUSH: usize = 16_384;

/// What the groups of a worker may spend on reads.
pub struct ReadAllowance {
    lease: LeaseTerms,
    /// How many more elements this flush may visit for large reads.
    effort: usize,
}

impl ReadAllowance {
    /// An allowance that has no effort until it is renewed.
    pub fn new(config: &Config) -> ReadAllowance {
        ReadAllowance { lease: LeaseTerms::of(config), effort: 0 }
    }

    /// How long a lease lasts.
    #[inline]
    pub fn lease(&self) -> LeaseTerms {
        self.lease
    }

    /// Grants the effort of a new flush.
    #[inline]
    pub fn renew(&mut self) {
        self.effort = EFFORT_PER_FLUSH;
    }

    /// Whether a read may be served in this flush. A small one always may, and a large one while
    /// the flush has effort left. So other work runs between two large reads.
    pub(crate) fn may_answer(&mut self, shard: &ShardMachine, read: &Read) -> bool {
        let effort = effort(shard.state(), read);
        if effort <= SMALL_EFFORT {
            return true;
        }
        let may = self.effort > 0;
        self.effort = self.effort.saturating_sub(effort);
        may
    }
}
