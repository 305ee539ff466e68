//! Decides whether the sequencer assumes that an undeclared key of another worker is absent.
//!
//! It always assumes so for the keys of other nodes. Borrowing a key within the node is cheap, but
//! voids a run. A wrong guess costs more: another round of votes. So guessing begins only after
//! many borrowed keys were absent, as those of new jobs are, and ends at the first error.

/// So many borrowed keys in a row must be absent. This bounds the share of wrong guesses.
const MIN_ABSENT_KEYS: u32 = 64;

/// See the module documentation.
#[derive(Debug, Default)]
pub(super) struct Guesses {
    absent_in_a_row: u32,
}

impl Guesses {
    /// Records whether an undeclared key of another worker has turned out to exist.
    pub(super) fn record(&mut self, exists: bool) {
        self.absent_in_a_row = if exists { 0 } else { self.absent_in_a_row.saturating_add(1) };
    }

    /// Whether the next such key counts as absent until its vote.
    pub(super) fn expect_absence(&self) -> bool {
        self.absent_in_a_row >= MIN_ABSENT_KEYS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_existing_key_ends_the_guessing_until_many_were_absent_again() {
        let mut guesses = Guesses::default();
        for _ in 0..2 {
            for _ in 0..MIN_ABSENT_KEYS {
                assert!(!guesses.expect_absence());
                guesses.record(false);
            }
            assert!(guesses.expect_absence());
            guesses.record(true);
        }
    }
}
