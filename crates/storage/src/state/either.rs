//! An iterator over one of the two forms of some data.

/// One of two iterators with the same items.
pub(super) enum Either<P, U> {
    Packed(P),
    Unpacked(U),
}

impl<P: Iterator, U: Iterator<Item = P::Item>> Iterator for Either<P, U> {
    type Item = P::Item;

    #[inline]
    fn next(&mut self) -> Option<P::Item> {
        match self {
            Either::Packed(items) => items.next(),
            Either::Unpacked(items) => items.next(),
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        match self {
            Either::Packed(items) => items.size_hint(),
            Either::Unpacked(items) => items.size_hint(),
        }
    }
}

impl<P: DoubleEndedIterator, U: DoubleEndedIterator<Item = P::Item>> DoubleEndedIterator for Either<P, U> {
    #[inline]
    fn next_back(&mut self) -> Option<P::Item> {
        match self {
            Either::Packed(items) => items.next_back(),
            Either::Unpacked(items) => items.next_back(),
        }
    }
}
