//! Records the requests of tests, so that `diff -r` shows whether a change of the code has changed
//! them.
//!
//! Set `DROPSCALE_TEST_CASES=all` and `DROPSCALE_TEST_RECORD=FOLDER`, and run
//!
//! ```text
//! cargo test -- --include-ignored actors:: commands::
//! ```

use std::path::PathBuf;
use std::{env, fs};

/// Returns the folder in `DROPSCALE_TEST_RECORD`, if requests are to be recorded.
pub fn folder() -> Option<PathBuf> {
    env::var_os("DROPSCALE_TEST_RECORD").map(PathBuf::from)
}

/// Writes the requests to a file of this name, one in each line.
pub fn record(name: &str, requests: impl Iterator<Item = String>) {
    if let Some(folder) = folder() {
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(name), requests.map(|request| request + "\n").collect::<String>())
            .unwrap();
    }
}
