//! Finds data on the droplet's own disk: database servers, SQLite files, uploads and sessions.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use super::facts::{Facts, Folder, Process, Section};
use super::report::{Danger, Risk, SurveyReport, Topic};
use super::start::is_application;
use crate::util::amount::plural;

const DATABASE: Risk = Risk {
    topic: Topic::Data,
    consequence: "Each clone would get a copy, and lose what is written to it.",
    remedy: "Move it to a managed database or another droplet",
};
const FILES: Risk = Risk {
    topic: Topic::Data,
    consequence: "New files would be on one droplet only, and go with a clone.",
    remedy: "Move them to Spaces or an NFS share",
};
const SESSIONS: Risk = Risk {
    topic: Topic::Data,
    consequence: "Visitors would be logged out when another droplet answers.",
    remedy: "Keep sessions in a shared database or in cookies",
};
const WRITTEN_ON_CLONE: Risk = Risk {
    topic: Topic::Data,
    consequence: "That data is deleted with the clone.",
    remedy: "Copy it before the cluster scales down, and move it to a shared store",
};

/// How many paths of one kind are listed. Further ones are only counted.
const MAX_PATHS: usize = 4;

/// Folders whose contents can be lost, wherever they are.
const DISPOSABLE_FOLDERS: &str = "log logs backup backups test tests fixtures testdata compiled \
                                  letsencrypt certbot caddy caddy_data caddy_config acme snap";

/// Folders in `/var/lib` and `/opt` in which a machine keeps its own state.
const SYSTEM_FOLDERS: &str = "alloy apache2 apport apt aptitude chrony clamav cloud collectd \
     colord command-not-found containerd crowdsec datadog-agent dbus dhcp dhcpcd digitalocean dnf \
     exim4 fail2ban filebeat fluent-bit fwupd geoip grub haproxy landscape logrotate man-db misc \
     mlocate monit munin netdata networkmanager nginx ntp ntpsec packagekit pam plocate plymouth \
     postfix prometheus promtail rkhunter rpm rsyslog selinux snapd sss sudo systemd tailscale \
     ubuntu-advantage ubuntu-release-upgrader ucf unattended-upgrades update-manager \
     update-notifier varnish vector vnstat wtmpdb lastlog yum zerotier-one";

/// Hidden folders of tools that keep SQLite files.
const TOOL_FOLDERS: &str =
    ".vscode-server .cursor-server .ipython .pki .gnupg .config .svn .docker atuin";

/// Folders that a build fills.
const BUILD_FOLDERS: &str =
    "static staticfiles assets build dist target bin lib venv languages locale";

const UPLOAD_FOLDERS: &str =
    "upload uploads uploaded uploaded_files user_uploads userfiles attachments";

/// Folders in which a framework puts what it has compiled, under the names of the routes.
const COMPILED_FOLDERS: &str = ".next .nuxt .output .svelte-kit .vercel .angular _next _build";

/// Folders in which a part of the application can be called "upload".
const SOURCE_FOLDERS: &str =
    "components pages views templates routes controllers docs locales dist build target";

/// Where Laravel, Ghost, Drupal and Paperclip keep uploads.
const UPLOAD_PATHS: [&str; 4] =
    ["/storage/app/", "/content/images/", "/sites/default/files/", "/public/system/"];

/// What was found at one path.
struct Evidence {
    text: String,
    danger: Option<Danger>,
}

/// The recent files in a folder and its subfolders.
#[derive(Clone, Copy, Default)]
struct Count {
    files: usize,
    danger: Option<Danger>,
}

impl Count {
    fn harmless(files: u32) -> Self {
        Self { files: files as usize, danger: None }
    }

    fn dangerous(files: u32, danger: Danger) -> Self {
        Self { files: files as usize, danger: Some(danger) }
    }
}

pub fn judge_base(facts: &Facts, report: &mut SurveyReport) {
    find_database_servers(facts, report);

    let databases = sqlite_files(facts).map(|path| Evidence {
        text: format!("{} is an SQLite database", place(facts, path)),
        danger: Some(Danger::LocalData),
    });
    add_limited(report, &DATABASE, databases.collect());

    let files = describe_folders(facts, "file", "in 30 days", |folder| {
        count_application_files(facts, folder)
    });
    add_limited(report, &FILES, files);

    let sessions = describe_folders(facts, "session", "in 30 days", count_sessions);
    add_limited(report, &SESSIONS, sessions);

    report.require(Topic::Data, facts, &[Section::Processes, Section::Listeners, Section::Files]);
    report.conclude(Topic::Data, "found no database, uploads or sessions");
}

/// Reports data that was written on a clone. Files of any owner count, as no person works there.
pub fn judge_clone(facts: &Facts, report: &mut SurveyReport) {
    let period = "since the clone was created";
    let databases = sqlite_files(facts).map(|path| Evidence {
        text: format!("{} was written {period}", place(facts, path)),
        danger: Some(Danger::WrittenDatabase),
    });
    let mut evidence: Vec<Evidence> = databases.collect();

    evidence.extend(describe_folders(facts, "file", period, |folder| {
        if holds_sessions(folder) || holds_uploads(facts, folder) {
            return Count::harmless(folder.files);
        }
        if is_work_folder(facts, folder) {
            return Count::default();
        }
        if has_written_tables(folder) {
            return Count::dangerous(folder.files, Danger::WrittenDatabase);
        }
        Count::harmless(count_beside_sqlite(facts, folder))
    }));
    add_limited(report, &WRITTEN_ON_CLONE, evidence);

    report.require(Topic::Data, facts, &[Section::Files]);
    report.conclude(Topic::Data, &format!("found none that was written {period}"));
}

/// Returns true if the tables of a user's database have changed in a database server. Such servers
/// write other files whenever they start, even if nothing uses them.
fn has_written_tables(folder: &Folder) -> bool {
    let parts: Vec<&str> = folder.path.split('/').collect();
    match parts[..] {
        // The script only keeps the number of a PostgreSQL database for the tables of its users.
        [.., "base", id] => id.parse::<u32>().is_ok(),
        [.., "lib", "mysql", name] => {
            !name.starts_with('#') && !has_part(name, "mysql sys performance_schema")
        }
        _ => false,
    }
}

/// Returns the product's name if a program is a server that keeps data.
pub(super) fn database_product(process: &Process) -> Option<&'static str> {
    let product = match process.name.as_str() {
        "postgres" | "postmaster" => "PostgreSQL",
        "mysqld" => "MySQL",
        "mariadbd" => "MariaDB",
        "mongod" => "MongoDB",
        "redis-server" => "Redis",
        "valkey-server" => "Valkey",
        "elasticsearch" => "Elasticsearch",
        "rabbitmq" => "RabbitMQ",
        "couchdb" => "CouchDB",
        "clickhouse-serv" => "ClickHouse",
        "cockroach" => "CockroachDB",
        "influxd" => "InfluxDB",
        "meilisearch" => "Meilisearch",
        "typesense-serve" => "Typesense",
        "minio" => "MinIO",
        "sqlservr" => "SQL Server",
        "etcd" => "etcd",
        _ => return None,
    };
    Some(product)
}

fn find_database_servers(facts: &Facts, report: &mut SurveyReport) {
    // A server has many processes, and the script has measured one of them.
    let mut sizes: BTreeMap<String, Option<u64>> = BTreeMap::new();
    for process in facts.processes.values() {
        let Some(server) = describe_database_server(facts, process) else { continue };
        let largest = sizes.entry(server).or_default();
        if let Some(bytes) = process.data_bytes {
            *largest = Some(bytes.max(largest.unwrap_or(0)));
        }
    }

    for (server, size) in sizes {
        let evidence = match size {
            Some(bytes) => format!("{server}, with {}", format_size(bytes)),
            None => server,
        };
        report.add_with_danger(&DATABASE, evidence, Some(Danger::LocalData));
    }
}

/// Describes a process if it is a database server that keeps data.
fn describe_database_server(facts: &Facts, process: &Process) -> Option<String> {
    let product = database_product(process)?;
    let server = match facts.container_of(process) {
        Some(container) => format!("{product} runs in the container {}", container.name),
        None => format!("{product} runs here"),
    };

    let may_be_cache = matches!(process.name.as_str(), "redis-server" | "valkey-server");
    match process.saved_keys {
        // A server that saves nothing is only a cache.
        Some(0) => None,
        Some(keys) => {
            let keys = plural(keys.try_into().unwrap_or(usize::MAX), "key");
            Some(format!("{server}, and saves {keys}"))
        }
        None if may_be_cache && process.data_bytes.is_none() => None,
        None => Some(server),
    }
}

fn format_size(bytes: u64) -> String {
    match bytes {
        1_000_000_000.. => format!("{:.1} GB", bytes as f64 / 1e9),
        1_000_000.. => format!("{} MB", bytes / 1_000_000),
        _ => format!("{} kB", bytes.div_ceil(1000)),
    }
}

fn sqlite_files(facts: &Facts) -> impl Iterator<Item = &String> {
    facts
        .sqlite_files
        .iter()
        .filter(|path| !is_disposable(facts, path) && !has_part(path, TOOL_FOLDERS))
}

fn count_sessions(folder: &Folder) -> Count {
    Count::harmless(if holds_sessions(folder) { folder.files } else { 0 })
}

/// Counts uploads, and other files that a running application has probably written. Those others
/// can be anything, so they are no danger.
fn count_application_files(facts: &Facts, folder: &Folder) -> Count {
    if holds_sessions(folder) {
        return Count::default();
    }
    if holds_uploads(facts, folder) {
        return Count::dangerous(folder.files, Danger::LocalData);
    }
    // PostgreSQL and MySQL are reported as running servers, so their files do not count here.
    if is_work_folder(facts, folder) || has_part(&folder.path, "postgresql mysql") {
        return Count::default();
    }
    let has_writer =
        facts.processes.values().any(|process| may_have_written(facts, process, folder));
    Count::harmless(if has_writer { count_beside_sqlite(facts, folder) } else { 0 })
}

/// Counts files that no deployment brought. Folders with SQLite files are reported separately.
fn count_beside_sqlite(facts: &Facts, folder: &Folder) -> u32 {
    let is_in_folder = |file: &String| Path::new(file).parent() == Some(Path::new(&folder.path));
    if facts.sqlite_files.iter().any(is_in_folder) { 0 } else { folder.files_apart }
}

fn may_have_written(facts: &Facts, process: &Process, folder: &Folder) -> bool {
    if process.user != folder.owner || !is_application(facts, process) {
        return false;
    }
    // Linux gives people the user IDs from 1000 to 60000, and root has 0.
    let is_service_account = (1..1000).contains(&process.user) || process.user > 60_000;
    if is_service_account || has_part(&folder.path, "data _data storage media files") {
        return true;
    }
    if process.is_in_container() {
        return inside_container(facts, &folder.path).is_some();
    }

    // People write with this account, too, so only the application's own folder counts.
    let Some(workdir) = process.workdir.as_deref().map(Path::new) else { return false };
    let is_home = workdir == Path::new("/root") || workdir.parent() == Some(Path::new("/home"));
    !is_home && Path::new(&folder.path).starts_with(workdir)
}

fn holds_sessions(folder: &Folder) -> bool {
    let name = folder.path.rsplit('/').next().unwrap_or_default();
    let has_telling_name =
        has_part(name, "session sessions flask_session") && !folder.path.contains("/.");
    folder.has_sessions || (has_telling_name && folder.files_apart > 0)
}

fn holds_uploads(facts: &Facts, folder: &Folder) -> bool {
    let path = format!("{}/", folder.path);
    (has_part(&path, UPLOAD_FOLDERS) && !holds_code(facts, folder))
        || UPLOAD_PATHS.iter().any(|known| path.contains(known))
        || facts
            .django_projects
            .iter()
            .any(|project| path.starts_with(&format!("{project}/media/")))
}

/// Returns true if a folder has the code that handles uploads, or what a build made of that code.
fn holds_code(facts: &Facts, folder: &Folder) -> bool {
    // A standalone build of Next.js is the application's working directory.
    let path = folder.path.rsplit("/.next/standalone").next().unwrap_or_default();
    if has_part(path, COMPILED_FOLDERS) && !has_part(path, "public") {
        return true;
    }
    if facts.code_files.get(&folder.path).is_some_and(|count| *count >= folder.files) {
        return true;
    }
    if folder.files_apart > 0 {
        return false;
    }

    let is_beside_code = facts
        .code_files
        .keys()
        .any(|code| has_part(code, UPLOAD_FOLDERS) && Path::new(&folder.path).starts_with(code));
    is_beside_code || has_part(path, SOURCE_FOLDERS) || path.contains("/src/assets/")
}

/// Returns true for the folders of builds, tools and temporary files.
fn is_work_folder(facts: &Facts, folder: &Folder) -> bool {
    let path = inside_container(facts, &folder.path).unwrap_or(&folder.path);
    let path = path.strip_prefix("/var/lib").unwrap_or(path);
    path.contains("/.") || has_part(path, BUILD_FOLDERS) || has_part(path, "tmp temp run etc")
}

/// Returns true for caches, logs, and the state of the machine itself.
fn is_disposable(facts: &Facts, path: &str) -> bool {
    let path = inside_container(facts, path).unwrap_or(path).to_lowercase();
    if path.contains("cache") || has_part(&path, DISPOSABLE_FOLDERS) {
        return true;
    }
    let parts: Vec<&str> = path.split('/').skip(1).collect();
    match parts[..] {
        // Compose puts the project's name before that of a volume.
        ["var", "lib", "docker", "volumes", volume, ..] => has_part(
            &volume.replace(['_', '-'], "/"),
            "log logs caddy certs certbot letsencrypt acme",
        ),
        []
        | ["var", "lib"]
        | ["var", "lib", "php", "modules", ..]
        | ["var", "spool" | "mail" | "crash", ..] => true,
        ["var", "lib", program, ..] | ["opt", program, ..] => has_part(program, SYSTEM_FOLDERS),
        _ => false,
    }
}

/// Returns true if a part of the path is among the space-separated names.
pub(super) fn has_part(path: &str, names: &str) -> bool {
    path.split('/').any(|part| names.split(' ').any(|name| name.eq_ignore_ascii_case(part)))
}

fn inside_container<'a>(facts: &Facts, path: &'a str) -> Option<&'a str> {
    facts.container_layers.iter().find_map(|layer| path.strip_prefix(layer))
}

/// Describes a path for the user, relative to its container or Docker volume if it is in one.
fn place(facts: &Facts, path: &str) -> String {
    if let Some(inside) = inside_container(facts, path) {
        return format!("{inside} in a container");
    }
    match path.strip_prefix("/var/lib/docker/volumes/").and_then(|rest| rest.split_once("/_data")) {
        Some((volume, "")) => format!("the volume {volume}"),
        Some((volume, inside)) => {
            format!("{} in the volume {volume}", inside.trim_start_matches('/'))
        }
        None => path.to_owned(),
    }
}

/// Describes the folders in which files count, the fullest first. Each includes its subfolders.
fn describe_folders(
    facts: &Facts,
    noun: &str,
    period: &str,
    count: impl Fn(&Folder) -> Count,
) -> Vec<Evidence> {
    let mut totals = count_with_subfolders(facts, count);
    totals.sort_by_key(|(_, total)| Reverse(total.files));
    let at_least = if facts.finished.contains(&Section::Files) { "" } else { "at least " };
    let describe = |(path, Count { files, danger })| Evidence {
        text: format!("{} got {at_least}{} {period}", place(facts, path), plural(files, noun)),
        danger,
    };
    totals.into_iter().map(describe).collect()
}

/// Returns the topmost folders in which files count, each with the files in and below it.
fn count_with_subfolders(facts: &Facts, count: impl Fn(&Folder) -> Count) -> Vec<(&str, Count)> {
    // Sorting puts subfolders right after their parent, so that they can be added to its total.
    let mut folders: Vec<&Folder> = facts.folders.iter().collect();
    folders.sort_by_key(|folder| Path::new(&folder.path));

    let mut totals: Vec<(&str, Count)> = Vec::new();
    for folder in folders {
        let own = count(folder);
        if own.files == 0 || is_disposable(facts, &folder.path) {
            continue;
        }
        match totals.last_mut() {
            Some((parent, total)) if Path::new(&folder.path).starts_with(*parent) => {
                total.files += own.files;
                total.danger = total.danger.or(own.danger);
            }
            _ => totals.push((&folder.path, own)),
        }
    }
    totals
}

/// Adds the first few paths, dangerous ones before the others, and counts the rest.
fn add_limited(report: &mut SurveyReport, risk: &Risk, mut evidence: Vec<Evidence>) {
    evidence.sort_by_key(|found| found.danger.is_none());
    let omitted = evidence.len().saturating_sub(MAX_PATHS);
    for Evidence { text, danger } in evidence.into_iter().take(MAX_PATHS) {
        report.add_with_danger(risk, text, danger);
    }
    if omitted > 0 {
        report.add(risk, format!("the same goes for {}", plural(omitted, "more path")));
    }
}
