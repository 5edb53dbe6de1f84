//! Joins the files in `assets/survey` into the one script that a droplet gets.

use std::fmt::Write;

struct File {
    name: &'static str,
    text: &'static str,
}

macro_rules! asset {
    ($name:literal) => {
        File { name: $name, text: include_str!(concat!("../../../assets/survey/", $name)) }
    };
}

const AWK_PROGRAMS: &[File] = &[
    asset!("awk/access.awk"),
    asset!("awk/addresses.awk"),
    asset!("awk/apache.awk"),
    asset!("awk/apache_access.awk"),
    asset!("awk/apache_rewrite.awk"),
    asset!("awk/apache_sections.awk"),
    asset!("awk/caddy.awk"),
    asset!("awk/configuration.awk"),
    asset!("awk/connections.awk"),
    asset!("awk/count_files.awk"),
    asset!("awk/jails.awk"),
    asset!("awk/labels.awk"),
    asset!("awk/listeners.awk"),
    asset!("awk/mounts.awk"),
    asset!("awk/nginx.awk"),
    asset!("awk/nginx_rules.awk"),
    asset!("awk/pm2_compare.awk"),
    asset!("awk/pm2_dump.awk"),
    asset!("awk/processes.awk"),
    asset!("awk/redis.awk"),
    asset!("awk/response.awk"),
    asset!("awk/sqlite.awk"),
    asset!("awk/ufw.awk"),
    asset!("awk/units.awk"),
];

const SHELL_FUNCTIONS: &[File] = &[
    asset!("bans.sh"),
    asset!("boot.sh"),
    asset!("common.sh"),
    asset!("connections.sh"),
    asset!("databases.sh"),
    asset!("files.sh"),
    asset!("jobs.sh"),
    asset!("network.sh"),
    asset!("pm2.sh"),
    asset!("processes.sh"),
    asset!("requests.sh"),
    asset!("sites.sh"),
];

const MAIN: File = asset!("main.sh");

/// Returns the whole script. Only its last line starts anything, so one that arrives in part does
/// nothing.
pub(super) fn script() -> String {
    definitions() + MAIN.text
}

/// Returns the shell functions, and a variable such as `NGINX_AWK` for each awk program.
pub(super) fn definitions() -> String {
    let mut script = String::new();
    for program in AWK_PROGRAMS {
        let variable = program.name.trim_start_matches("awk/").replace('.', "_").to_uppercase();
        let _ = writeln!(script, "{variable}={}", shell_words::quote(program.text));
    }
    for functions in SHELL_FUNCTIONS {
        script.push_str(functions.text);
    }
    script
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn every_file_of_the_folder_is_sent() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("assets/survey");
        let sent: Vec<&File> = AWK_PROGRAMS.iter().chain(SHELL_FUNCTIONS).chain([&MAIN]).collect();

        for entry in fs::read_dir(&folder).unwrap().chain(folder.join("awk").read_dir().unwrap()) {
            let path = entry.unwrap().path();
            if path.extension().is_some_and(|extension| extension == "sh" || extension == "awk") {
                assert!(sent.iter().any(|file| path.ends_with(file.name)), "{}", path.display());
            }
        }
    }
}
