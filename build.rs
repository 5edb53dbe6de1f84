//! Sets `DROPSCALE_VERSION`, the text of `--version`: `0.8.0 (abc1234)`. For tests, it also looks
//! for the servers that they start.

use std::env;
use std::path::Path;
use std::process::Command;

/// What some tests need. They are ignored without the `cfg`, which is set if all of its programs
/// are installed.
const SERVERS: [(&str, &[&str]); 7] = [
    ("has_sshd", &["sshd", "/usr/bin/ssh"]),
    ("has_haproxy", &["haproxy"]),
    (
        "has_web_servers",
        &["sshd", "/usr/bin/ssh", "haproxy", "nginx", "apache2", "caddy", "logrotate"],
    ),
    ("has_queue", &["redis-server", "redis-cli", "prometheus"]),
    ("has_curl", &["curl"]),
    ("has_promtool", &["promtool"]),
    ("has_awks", &["/usr/bin/gawk", "/usr/bin/mawk", "/usr/bin/busybox", "/usr/bin/free"]),
];

/// Makes a missing server an error.
const REQUIRE_SERVERS: &str = "DROPSCALE_TEST_SERVERS";

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Debug builds leave the commit out, or each commit would recompile the crate and its tests.
    let optimised = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let detail = if optimised { read_commit() } else { Some("debug build".to_owned()) };
    let suffix = detail.map(|detail| format!(" ({detail})")).unwrap_or_default();
    println!("cargo::rustc-env=DROPSCALE_VERSION={}{suffix}", env!("CARGO_PKG_VERSION"));
    // A script cannot tell whether tests are built. Programs that use the library have none of
    // them.
    if option_env!("CARGO_PRIMARY_PACKAGE").is_some() {
        find_servers(optimised);
    }
}

fn find_servers(optimised: bool) {
    let mut missing = Vec::new();
    for (cfg, programs) in SERVERS {
        println!("cargo::rustc-check-cfg=cfg({cfg})");
        let before = missing.len();
        missing.extend(programs.iter().copied().filter(|program| !find_program(program)));
        if missing.len() == before {
            println!("cargo::rustc-cfg={cfg}");
        }
    }

    if missing.is_empty() || optimised {
        return;
    }

    // Neither `PATH` nor its folders are watched, or every new package would recompile the crate.
    // `.ci/run` sets this variable after it has installed the servers.
    println!("cargo::rerun-if-env-changed={REQUIRE_SERVERS}");
    if env::var_os(REQUIRE_SERVERS).is_some() {
        println!(
            "cargo::error={REQUIRE_SERVERS} is set, but these programs are missing: {}",
            missing.join(", ")
        );
    }
}

/// Passes the path of a program to the tests, and watches it. Returns false if it is missing.
fn find_program(name: &str) -> bool {
    // Often only root has the `sbin` beside each `bin` in its path.
    let folders = env::var_os("PATH").unwrap_or_default();
    let folders =
        env::split_paths(&folders).flat_map(|folder| [folder.with_file_name("sbin"), folder]);
    // The droplets behind `sshd` are this machine, and need its `/proc`.
    let is_usable = name != "sshd" || cfg!(target_os = "linux");
    let path = folders
        .map(|folder| folder.join(name))
        .find(|path| is_usable && path.is_absolute() && path.is_file());
    println!(
        "cargo::rustc-env=DROPSCALE_PATH_{name}={}",
        path.as_deref().unwrap_or(Path::new(name)).display()
    );

    let Some(path) = path else { return false };
    println!("cargo::rerun-if-changed={}", path.display());
    true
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
