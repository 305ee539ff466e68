//! Decides when a worker asks its siblings to post their figures, and which requests have them.
//!
//! Requests are numbered as they arrive. A question names the newest, and its answer serves all up
//! to that one. Each worker has its own rounds, because the first may be the one that is slow.
//!
//! Invariant: at most one question to each sibling is unanswered, however long that takes. The
//! queues have at most one entry for each connection and relayed command, and one for the driver.

use proto::ids::CoreId;
use std::collections::VecDeque;
use worker::siblings::Layout;

/// What the siblings post.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Detail {
    /// Their figures. Those of a slow worker may be earlier ones.
    Figures,
    /// Their clients too. This waits for a slow worker, because programs act on who is missing.
    Clients,
}

/// A question, which its answer repeats.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    up_to: u64,
    pub(crate) detail: Detail,
}

#[derive(Debug)]
struct Progress {
    sibling: CoreId,
    is_asked: bool,
    /// For each `Detail`, the newest request for which it has posted.
    posted: [u64; 2],
}

/// The requests of one worker.
#[derive(Debug)]
pub(crate) struct Rounds<T> {
    newest: u64,
    /// For each `Detail`.
    waiting: [VecDeque<(u64, T)>; 2],
    siblings: Vec<Progress>,
    has_work: bool,
}

impl<T> Rounds<T> {
    pub(crate) fn new(layout: Layout) -> Rounds<T> {
        let siblings = layout.siblings().map(|sibling| Progress { sibling, is_asked: false, posted: [0; 2] });
        Rounds { newest: 0, waiting: Default::default(), siblings: siblings.collect(), has_work: false }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.waiting[0].is_empty() && self.waiting[1].is_empty()
    }

    /// Whether there is work that no further answer will trigger.
    #[inline]
    pub(crate) fn has_work(&self) -> bool {
        self.has_work
    }

    pub(crate) fn push(&mut self, request: T, detail: Detail) {
        self.newest += 1;
        self.has_work = true;
        self.waiting[detail as usize].push_back((self.newest, request));
    }

    /// The questions to send now.
    pub(crate) fn ask(&mut self) -> impl Iterator<Item = (CoreId, Round)> {
        let wanted = self.waiting.each_ref().map(|queue| queue.back().map_or(0, |(number, _)| *number));
        let up_to = self.newest;
        self.siblings.iter_mut().filter(|it| !it.is_asked).filter_map(move |it| {
            let lacks = |detail: &Detail| it.posted[*detail as usize] < wanted[*detail as usize];
            let detail = [Detail::Clients, Detail::Figures].into_iter().find(lacks)?;
            it.is_asked = true;
            Some((it.sibling, Round { up_to, detail }))
        })
    }

    pub(crate) fn answered(&mut self, by: CoreId, round: Round) {
        for it in self.siblings.iter_mut().filter(|it| it.sibling == by) {
            debug_assert!(it.is_asked && round.up_to <= self.newest, "an answer has no question");
            it.is_asked = false;
            it.posted[..=round.detail as usize].fill(round.up_to);
        }
        self.has_work = !self.is_empty();
    }

    /// Takes the requests that can be served, at most `limit` of each kind. Also returns whether a
    /// slow worker has not posted for some of them.
    pub(crate) fn take_due(&mut self, limit: usize, is_slow: &dyn Fn(CoreId) -> bool) -> (Vec<T>, bool) {
        let mut due = Vec::new();
        let mut newest = 0;
        self.has_work = false;
        for detail in [Detail::Figures, Detail::Clients] {
            let awaited = self.siblings.iter().filter(|it| detail == Detail::Clients || !is_slow(it.sibling));
            let posted = awaited.map(|it| it.posted[detail as usize]).min().unwrap_or(u64::MAX);
            let queue = &mut self.waiting[detail as usize];
            let count = queue.partition_point(|(number, _)| *number <= posted);
            self.has_work |= count > limit;
            for (number, request) in queue.drain(..count.min(limit)) {
                newest = newest.max(number);
                due.push(request);
            }
        }
        (due, self.siblings.iter().any(|it| it.posted[Detail::Figures as usize] < newest))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of_two_workers() -> Rounds<u32> {
        Rounds::new(Layout { me: CoreId(0), last: CoreId(1), shards: 2 })
    }

    #[test]
    fn requests_that_arrive_during_a_round_share_the_next_one() {
        let mut rounds = of_two_workers();
        rounds.push(0, Detail::Figures);
        let (sibling, first) = rounds.ask().next().unwrap();
        for request in 1..=3 {
            rounds.push(request, Detail::Figures);
        }
        assert_eq!((rounds.ask().count(), rounds.take_due(9, &|_| false).0), (0, vec![]));
        rounds.answered(sibling, first);
        assert_eq!(rounds.take_due(9, &|_| false), (vec![0], false));
        let (_, second) = rounds.ask().next().unwrap();
        rounds.answered(sibling, second);
        assert_eq!((rounds.take_due(2, &|_| false).0, rounds.has_work()), (vec![1, 2], true));
        assert_eq!((rounds.take_due(2, &|_| false).0, rounds.has_work()), (vec![3], false));
    }

    #[test]
    fn a_slow_worker_is_asked_once_and_its_late_answer_serves_no_later_request() {
        let mut rounds = of_two_workers();
        rounds.push(0, Detail::Clients);
        let (sibling, late) = rounds.ask().next().unwrap();
        rounds.push(1, Detail::Figures);
        assert_eq!((rounds.ask().count(), rounds.take_due(9, &|_| true)), (0, (vec![1], true)));
        rounds.push(2, Detail::Figures);
        rounds.answered(sibling, late);
        assert_eq!((rounds.ask().count(), rounds.take_due(9, &|_| false)), (1, (vec![0], false)));
    }
}
