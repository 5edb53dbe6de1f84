//! Sets `DROPSCALE_VERSION`, the text of `--version`: `0.8.0 (abc1234)`.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Debug builds leave the commit out, or each commit would recompile the crate and its tests.
    let optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let detail = if optimised { read_commit() } else { Some("debug build".to_owned()) };
    let suffix = detail.map_or_default(|detail| format!(" ({detail})"));
    println!("cargo::rustc-env=DROPSCALE_VERSION={}{suffix}", env!("CARGO_PKG_VERSION"));
}

/// Returns the short hash of `HEAD`, and asks cargo to run this script again when it changes.
fn read_commit() -> Option<String> {
    // A copy of the sources inside another repository must not report that repository's commit.
    if !Path::new(".git").exists() || !git(&["rev-parse", "--show-prefix"])?.is_empty() {
        return None;
    }
    watch("HEAD");
    watch("reftable");
    if let Some(branch) = git(&["symbolic-ref", "--quiet", "HEAD"])
        && !watch(&branch)
    {
        // The branch is packed. Its next commit creates a file for it.
        watch("packed-refs");
        watch("refs/heads");
    }
    git(&["rev-parse", "--short=7", "HEAD"])
}

/// Watches one of git's files. Returns false if it is missing: cargo would treat it as changed in
/// every build.
fn watch(name: &str) -> bool {
    let Some(path) = git(&["rev-parse", "--git-path", name]) else { return false };
    if !Path::new(&path).exists() {
        return false;
    }
    println!("cargo::rerun-if-changed={path}");
    true
}

fn git(arguments: &[&str]) -> Option<String> {
    // Inside a git hook, these variables may point to another repository.
    let output = Command::new("git")
        .args(arguments)
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .output()
        .ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
