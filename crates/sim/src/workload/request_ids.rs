//! A client's request IDs. Until all shards have a quota, it changes its name before later writes
//! displace the reply to a weak write that may be resolved again.

use shard::limits::MAX_REPLIES_PER_CLIENT;

#[derive(Debug, Default)]
pub(super) struct RequestIds {
    last: u64,
    /// The last number of the previous name. It also serves as the current name.
    name: u64,
    /// The numbers of weak writes with an attempt of unknown outcome.
    pub(super) unanswered: Vec<u64>,
}

impl RequestIds {
    /// Returns a name and a number. `in_flight` has the numbers of weak writes without a reply.
    pub(super) fn next(&mut self, in_flight: impl Iterator<Item = u64>) -> (u64, u64) {
        let number = self.last + 1;
        let is_displaced = |open: u64| open > self.name && number - open >= MAX_REPLIES_PER_CLIENT as u64;
        if in_flight.chain(self.unanswered.iter().copied()).any(is_displaced) {
            self.name = self.last;
            self.unanswered.clear();
        }
        self.next_of_same_name()
    }

    /// Returns the present name and the next number, whatever that number displaces.
    pub(super) fn next_of_same_name(&mut self) -> (u64, u64) {
        self.last += 1;
        (self.name, self.last)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_changes_before_the_reply_to_a_retried_weak_write_is_displaced() {
        let mut ids = RequestIds::default();
        let (name, retried) = ids.next(std::iter::empty());
        ids.unanswered.push(retried);
        let mut names = std::iter::repeat_with(|| ids.next(std::iter::empty()).0);
        assert!(names.by_ref().take(MAX_REPLIES_PER_CLIENT - 1).all(|later| later == name));
        assert_ne!(names.next(), Some(name));
    }
}
