//! Large matrices of cases. `cargo test` takes a fixed sample of each, and `.ci/nightly cases` tries them all.
//!
//! `DROPSCALE_TEST_CASES` can be `sample` or `all`.

use std::env;

/// Returns the cases that this run tries. The sample is the first one and each `step`-th after it,
/// so `step` should share no factor with the length of an inner loop.
pub fn sample<T>(step: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    cases.into_iter().step_by(small_or_full(step, 1))
}

/// Returns a small case for the sample, or the full one if all cases are tried.
pub fn small_or_full<T>(small: T, full: T) -> T {
    match env::var("DROPSCALE_TEST_CASES").as_deref() {
        Err(_) | Ok("sample") => small,
        Ok("all") => full,
        Ok(other) => panic!("DROPSCALE_TEST_CASES must be sample or all, not {other:?}"),
    }
}

/// Returns each combination of the two.
pub fn pairs<A: Clone, B>(
    outer: impl IntoIterator<Item = A>,
    inner: impl IntoIterator<Item = B> + Clone,
) -> impl Iterator<Item = (A, B)> {
    outer.into_iter().flat_map(move |a| inner.clone().into_iter().map(move |b| (a.clone(), b)))
}
