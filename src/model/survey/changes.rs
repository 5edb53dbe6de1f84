//! Finds code on the base droplet that is newer than the snapshot, and so is missing from clones.

use std::collections::BTreeSet;
use std::path::Path;

use super::data::has_part;
use super::facts::{Facts, Section};
use super::report::{Finding, SurveyReport, Topic};
use super::sites;
use super::start::is_application;
use crate::model::cluster::{advise, short_list};
use crate::util::advice::dropscale;
use crate::util::amount::plural;

/// Where applications usually are, if neither a process nor the web server names a folder.
const USUAL_FOLDERS: [&str; 2] = ["/srv", "/var/www"];

/// Folders that hold no application, or that the survey script does not search.
const SYSTEM_FOLDERS: [&str; 7] =
    ["/etc", "/run", "/snap", "/tmp", "/usr/lib", "/var/lib", "/var/spool"];

/// Names of the subfolder that a web server serves. The rest of the application is in its parent.
const PUBLIC_FOLDERS: &str = "public web webroot";

/// Folders into which a running application writes files that look like code.
const GENERATED_FOLDERS: &str = "backup backups compiled data files generated languages log logs \
     media sessions storage temp templates_c tmp upgrade upload uploads wflogs";

pub fn judge_changes(facts: &Facts, report: &mut SurveyReport) {
    let folders = application_folders(facts);
    let searched =
        if folders.is_empty() { USUAL_FOLDERS.map(Path::new).to_vec() } else { folders.clone() };

    let mut has_changed = false;
    for folder in searched {
        let files = count_changed_files(facts, folder);
        if files > 0 {
            let files = plural(files, "file");
            report.add_finding(Finding {
                topic: Topic::Snapshot,
                evidence: format!(
                    "{files} of code in {} changed after the snapshot",
                    folder.display()
                ),
                consequence: "New clones would still run the old code.".to_owned(),
                remedy: advise!("Release the change with {}", dropscale("deploy")),
                danger: None,
            });
            has_changed = true;
        }
    }
    if has_changed {
        return;
    }

    if folders.is_empty() && facts.is_root() {
        report.add_gap(
            Topic::Snapshot,
            "the folder of your application is unknown",
            advise!("If it has changed since the snapshot, run {}", dropscale("deploy")),
        );
    }
    report.require(Topic::Snapshot, facts, &[Section::Changes]);
    let names = short_list(&folders, |folder| folder.display().to_string());
    report.conclude(Topic::Snapshot, &format!("found no newer code in {names}"));
}

/// Returns the topmost folders in which the application works, or from which it is served.
fn application_folders(facts: &Facts) -> Vec<&Path> {
    let mut paths: Vec<&String> = Vec::new();
    for process in facts.processes.values() {
        if is_application(facts, process) && !process.is_in_container() {
            paths.extend(&process.workdir);
        }
    }
    for site in sites::visited(facts) {
        paths.extend(&site.folders);
    }

    // Sorting puts subfolders right after their parent, so that `dedup_by` can drop them.
    let sorted: BTreeSet<&Path> = paths.into_iter().filter_map(|path| project_of(path)).collect();
    let mut folders: Vec<&Path> = sorted.into_iter().collect();
    folders.dedup_by(|folder, previous| folder.starts_with(*previous));
    folders
}

/// Returns the folder that has all of an application's code, given a folder that it uses.
fn project_of(used: &str) -> Option<&Path> {
    // The script leaves hidden folders out.
    let is_hidden = used.contains("/.");
    let used = Path::new(used);
    if is_hidden || holds_other_things(used) {
        return None;
    }

    let name = used.file_name()?.to_str()?;
    let parent = used.parent()?;
    let has_many_projects = USUAL_FOLDERS.iter().any(|usual| parent == Path::new(usual));
    if has_part(name, PUBLIC_FOLDERS) && !has_many_projects && !holds_other_things(parent) {
        return Some(parent);
    }
    Some(used)
}

fn holds_other_things(folder: &Path) -> bool {
    let is_home = folder == Path::new("/root") || folder.parent() == Some(Path::new("/home"));
    let is_system = SYSTEM_FOLDERS.iter().any(|system| folder.starts_with(system));
    is_home || is_system || folder.parent().is_none()
}

fn count_changed_files(facts: &Facts, project: &Path) -> usize {
    let mut total = 0;
    for (folder, files) in &facts.changed_code {
        let Ok(inside) = Path::new(folder).strip_prefix(project) else { continue };
        let inside = inside.to_string_lossy().to_lowercase();
        if !inside.contains("cache") && !has_part(&inside, GENERATED_FOLDERS) {
            total += *files as usize;
        }
    }
    total
}
