//! Large matrices of cases. `cargo test` takes a fixed sample of each, and `.ci/run` then runs the
//! rest.
//!
//! `DROPSCALE_TEST_CASES` can be `sample`, `rest` or `all`. Each test with a matrix adds its name
//! to the file in `DROPSCALE_TEST_SAMPLED`.

use std::fs::OpenOptions;
use std::io::Write;
use std::{env, thread};

/// Returns the cases that this run tries. The sample is the first one and each `step`-th after it,
/// so `step` should share no factor with the length of an inner loop.
pub fn sample<T>(step: usize, cases: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let is_tried = choose(step);
    cases.into_iter().enumerate().filter(move |(index, _)| is_tried(*index)).map(|(_, case)| case)
}

/// Returns a small case for the sample, or the full one for the rest.
pub fn small_or_full<T>(small: T, full: T) -> T {
    if choose(2)(1) { full } else { small }
}

fn choose(step: usize) -> impl Fn(usize) -> bool {
    if let Some(path) = env::var_os("DROPSCALE_TEST_SAMPLED") {
        let name =
            format!("{}\n", thread::current().name().expect("call it on the thread of the test"));
        OpenOptions::new()
            .create(true)
            .append(true)
            .open(path)
            .unwrap()
            .write_all(name.as_bytes())
            .unwrap();
    }
    let (has_sample, has_rest) = match env::var("DROPSCALE_TEST_CASES").as_deref() {
        Err(_) | Ok("sample") => (true, false),
        Ok("rest") => (false, true),
        Ok("all") => (true, true),
        Ok(other) => panic!("DROPSCALE_TEST_CASES must be sample, rest or all, not {other:?}"),
    };
    move |index| if index % step == 0 { has_sample } else { has_rest }
}

/// Returns each combination of the two.
pub fn pairs<A: Clone, B>(
    outer: impl IntoIterator<Item = A>,
    inner: impl IntoIterator<Item = B> + Clone,
) -> impl Iterator<Item = (A, B)> {
    outer.into_iter().flat_map(move |a| inner.clone().into_iter().map(move |b| (a.clone(), b)))
}
