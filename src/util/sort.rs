//! A stable sort that is compiled once. The standard one is compiled again for each call, and was a
//! twelfth of our machine code.

use std::cmp::Ordering;

/// Stable sorts for slices, named after those of the standard library.
pub trait Sort<T> {
    fn stable_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts by a key, which is calculated only once for each item.
    fn stable_sort_by_key<K: Ord>(&mut self, key: impl FnMut(&T) -> K);

    fn stable_sort(&mut self)
    where
        T: Ord,
    {
        self.stable_sort_by(T::cmp);
    }
}

impl<T> Sort<T> for [T] {
    fn stable_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order =
            sorted_places(self.len(), &mut |left, right| compare(&self[left], &self[right]));
        rearrange(order, &mut |left, right| self.swap(left, right));
    }

    fn stable_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        let mut keys = Vec::with_capacity(self.len());
        for item in &*self {
            keys.push(key(item));
        }
        let order = sorted_places(keys.len(), &mut |left, right| keys[left].cmp(&keys[right]));
        rearrange(order, &mut |left, right| self.swap(left, right));
    }
}

/// Returns the current indices of the items, in the order in which they should end up.
fn sorted_places(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut places: Vec<usize> = (0..count).collect();
    places.sort_by(|left, right| compare(*left, *right));
    places
}

/// Moves each item to its place, one cycle of the permutation after another.
fn rearrange(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut place = start;
        while sources[place] != start {
            let source = std::mem::replace(&mut sources[place], place);
            swap(place, source);
            place = source;
        }
        sources[place] = place;
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_result_is_that_of_the_standard_sort(keys in prop::collection::vec(0..8_u8, 0..60)) {
            let mut expected: Vec<(usize, u8)> = keys.into_iter().enumerate().collect();
            let mut by_key = expected.clone();
            let mut by_order = expected.clone();
            expected.sort_by_key(|(_, key)| *key);
            by_key.stable_sort_by_key(|(_, key)| *key);
            by_order.stable_sort_by(|(_, left), (_, right)| left.cmp(right));
            prop_assert_eq!((&by_key, &by_order), (&expected, &expected));
        }
    }
}
