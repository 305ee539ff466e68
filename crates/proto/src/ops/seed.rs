//! Random choices. The state machine has no random source, so the coordinator draws a number for
//! each request and puts it into the operation.

use super::{HashRead, KeyRead, KeySpaceRead, Read, SetRead, SetWrite, SortedSetRead, Write};

impl Write {
    /// This write with this seed, if it selects at random.
    pub fn seeded(mut self, with: u64) -> Write {
        if let Write::Set(SetWrite::Pop { seed, .. }) = &mut self {
            *seed = with;
        }
        self
    }
}

impl Read {
    /// Whether it selects at random, and so needs a seed.
    pub fn needs_seed(&self) -> bool {
        matches!(
            self,
            Read::Set(SetRead::RandomMember { .. })
                | Read::SortedSet(SortedSetRead::RandomMember { .. })
                | Read::Hash(HashRead::RandomField { .. })
                | Read::Key(KeyRead::Database { read: KeySpaceRead::RandomKey { .. }, .. })
        )
    }

    /// This read with this seed, if it selects at random.
    pub fn seeded(mut self, with: u64) -> Read {
        match &mut self {
            Read::Set(SetRead::RandomMember { seed, .. })
            | Read::SortedSet(SortedSetRead::RandomMember { seed, .. })
            | Read::Hash(HashRead::RandomField { seed, .. })
            | Read::Key(KeyRead::Database { read: KeySpaceRead::RandomKey { seed }, .. }) => *seed = with,
            _ => {}
        }
        self
    }
}
