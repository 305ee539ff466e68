//! A doubly linked list of indexes with constant-time removal and reinsertion, in last-out,
//! first-in order.

/// The list. Removing or reinserting an index that was never in it has no effect.
pub(super) struct Order {
    next: Vec<usize>,
    previous: Vec<usize>,
}

impl Order {
    /// The list of `indexes` in their order. Each is below `size`.
    pub(super) fn new(size: usize, indexes: impl IntoIterator<Item = usize>) -> Order {
        // The index `size` is a sentinel that closes the ring.
        let mut order = Order { next: (0..=size).collect(), previous: (0..=size).collect() };
        let mut last = size;
        for index in indexes {
            order.next[last] = index;
            order.previous[index] = last;
            last = index;
        }
        order.next[last] = size;
        order.previous[size] = last;
        order
    }

    fn end(&self) -> usize {
        self.next.len() - 1
    }

    /// The first index of the list.
    pub(super) fn first(&self) -> Option<usize> {
        self.after(self.end())
    }

    /// The index that follows `index` in the list.
    pub(super) fn after(&self, index: usize) -> Option<usize> {
        let next = self.next[index];
        (next != self.end()).then_some(next)
    }

    pub(super) fn take_out(&mut self, index: usize) {
        let before = self.previous[index];
        let behind = self.next[index];
        self.next[before] = behind;
        self.previous[behind] = before;
    }

    pub(super) fn put_back(&mut self, index: usize) {
        let before = self.previous[index];
        let behind = self.next[index];
        self.next[before] = index;
        self.previous[behind] = index;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(order: &Order) -> Vec<usize> {
        std::iter::successors(order.first(), |index| order.after(*index)).collect()
    }

    #[test]
    fn a_removed_index_is_reinserted_at_its_position() {
        let mut order = Order::new(5, [3, 0, 4]);
        assert_eq!(all(&order), [3, 0, 4]);
        for index in [0, 3, 1, 4] {
            order.take_out(index);
        }
        assert!(all(&order).is_empty());
        for index in [4, 1, 3] {
            order.put_back(index);
        }
        assert_eq!(all(&order), [3, 4]);
        order.put_back(0);
        assert_eq!(all(&order), [3, 0, 4]);
    }
}
