//! What both test binaries use.

use std::fs;
use std::path::{Path, PathBuf};

use dropscale::simulator::Scenario;

/// Returns the files with this extension in a folder and its subfolders, sorted. That leaves out
/// what Finder and editors put beside them, such as `.DS_Store`, `.#main.rs` or `setup.md~`.
pub fn files_in(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let entry = entry.unwrap();
        if entry.file_name().to_string_lossy().starts_with('.') {
            continue;
        }

        let path = entry.path();
        if path.is_dir() {
            files.extend(files_in(&path, extension));
        } else if path.extension().is_some_and(|found| found == extension) {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// The configuration of the cluster in [`scenario`].
pub const NAMES: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                         'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\nscale_up = { load = \
                         90.0 }\n";

/// A base droplet `base` and clones `web001`, `web002`, … with this load per vCPU on each. Droplets
/// boot immediately.
pub fn scenario(clones: u32, load: f64) -> Scenario {
    // A request per second is a load of 0.01; an idle droplet has 0.02.
    let requests_per_second = (load - 0.02) * 100.0 * f64::from(clones + 1);
    let text = format!(
        r#"
        description = "a test"
        history = "1m"
        cluster = {{ base = "base", snapshot = "snap", size = "s-1vcpu-2gb", clones = {clones} }}
        load_balancer = {{ name = "lb", healthy_after = "0s" }}
        boot = {{ time = "0s", ready_after = "0s", shutdown = "0s" }}
        metrics = {{ step = "1s", lag = "0s", load_smoothing = "1s" }}
        limits = {{ hour = 1000000, minute = 50000 }}
        workload = {{ base = {requests_per_second:?} }}
        "#
    );
    Scenario::parse(&text, "test").unwrap()
}

/// A configuration of workers with these settings.
pub fn workers_configuration(settings: &str) -> String {
    format!(
        "[clusters.jobs]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = \
         'web'\nload_balancer = false\n{settings}\n"
    )
}

/// Returns the requests that change something, such as `DELETE /v2/droplets/5`, except for those
/// that tell who scales the cluster.
pub fn changes(requests: Vec<String>) -> Vec<String> {
    let mut changes: Vec<String> = Vec::new();
    for request in requests.into_iter().filter(|request| !request.starts_with("GET ")) {
        if !request.contains("dropscale-seen:") {
            changes.push(request);
        } else if request.starts_with("POST ") {
            // The tag is created right before.
            let created = changes.iter().rposition(|request| request == "POST /v2/tags");
            created.map(|index| changes.remove(index));
        }
    }
    changes
}
