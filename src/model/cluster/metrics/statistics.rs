//! Summarises samples in ways that a few extreme ones cannot distort.

/// Returns the value that this percentage of the others does not exceed.
pub(crate) fn quantile(values: impl IntoIterator<Item = f64>, percent: usize) -> Option<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    let index = values.len().checked_sub(1)? * percent / 100;
    select(&mut values, index)
}

/// Returns the value in the middle. Of two such values it returns the higher one, whereas the
/// [`quantile`] of 50 is the lower one.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> Option<f64> {
    let mut values: Vec<f64> = values.into_iter().collect();
    let middle = values.len() / 2;
    select(&mut values, middle)
}

/// Returns the value that a sort would put at this index. It is not generic, so it is compiled once.
fn select(values: &mut [f64], index: usize) -> Option<f64> {
    if index >= values.len() {
        return None;
    }
    // On most days every count of errors is zero, and equal values are slow to partition.
    if values.is_sorted_by(|left, right| left.total_cmp(right).is_le()) {
        return Some(values[index]);
    }
    let (_, value, _) = values.select_nth_unstable_by(index, f64::total_cmp);
    Some(*value)
}

/// Returns the last `count` items, or all of them if there are fewer.
pub(crate) fn last<T>(items: &[T], count: usize) -> &[T] {
    &items[items.len().saturating_sub(count)..]
}
