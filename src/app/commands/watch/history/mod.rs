//! `history`: shows past operations, from this machine's history files, the records in the tags,
//! and DigitalOcean's list of recent actions.

mod cloud;
mod operations;
mod own;
mod rows;
mod summary;

use std::collections::{BTreeSet, HashSet};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;
use serde_json::{Value, json};
use shell_words::quote;
use tokio::time::sleep;

use crate::app::commands::find::find_start;
use crate::app::commands::text::TextTable;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::{Global, OutputFormat};
use crate::config::{self, Config, Environment, When};
use crate::control::journal::{self, Record, SERVICE_FOLDER, Tail};
use crate::control::recording::{
    FinalLogs, Incident, LEAD_UP_S, Playback, RecordedEvent, RecordedPeriod, find_incidents,
};
use crate::control::worker::PastMetrics;
use crate::io::cloud::DropletAction;
use crate::model::cluster::{ClusterSpec, DropletId, Nonce, advise};
use crate::model::findings::Level;
use crate::model::ledger::{Entry, Ledger, Subject};
use crate::simulator::SimulatedCloud;
use crate::util::amount::plural;
use cloud::CloudHistory;
use own::Identity;

#[derive(Debug, Clone, Default, Args)]
pub struct HistoryArgs {
    /// Only show this period, such as 24h, 7d or 2026-11-28
    #[arg(long, value_name = "TIME", value_parser = When::since, allow_hyphen_values = true)]
    pub since: Option<When>,
    /// Only show the latest entries
    #[arg(long, value_name = "NUMBER")]
    pub limit: Option<usize>,
    /// Show each step of an operation, incidents, and the final logs of failed clones
    #[arg(long)]
    pub details: bool,
    /// Continue with new steps that are recorded on this machine
    #[arg(short, long)]
    pub(crate) follow: bool,
}

const USUAL_WIDTH: usize = 140;

/// How often `--follow` reads the history file.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

enum HistoryEntry {
    /// A line of the history file.
    Step(Box<Record>),
    /// An action on a droplet, the droplet's name, and the operation that has requested it.
    Action(DropletAction, String, Option<Arc<Entry>>),
    /// An operation that the history file does not have, such as a release or one of another machine.
    Recorded(Arc<Entry>),
    /// A problem that was recorded, and the name of its droplet.
    Problem(RecordedEvent, String),
    Incident(Box<Incident>),
    FinalLogs(FinalLogs),
}

pub async fn run(
    args: &HistoryArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let config = load_config(global, environment, console);
    let config = config.as_ref();
    let cluster = match config {
        Some(config) => Some(config.cluster().spec.name.as_str()),
        None => global.flags.cluster.as_deref(),
    };
    let Some(folder) = environment.state_folder() else {
        let text = "there is no folder for the history file: set HOME or XDG_STATE_HOME";
        return Err(Failure::new(Exit::Usage, text));
    };
    let flags = match config {
        Some(config) => ClusterFlags::new(global, config),
        None => ClusterFlags::as_given(global),
    };

    let of_service = read_service_journal(&folder, config, console);
    let cloud = async {
        match config {
            Some(config) => cloud::read(config, global, environment, console).await,
            None => CloudHistory::default(),
        }
    };
    let sources = Sources { folder: &folder, of_service, config, cluster, flags };
    let History { entries, filter, mut printer, tail } =
        read(args, sources, cloud, console).await?;

    if entries.is_empty() && !args.follow && console.format == OutputFormat::Text {
        console.print("No history yet.\n")?;
        return Ok(Exit::Done);
    }
    printer.print(entries, args.limit)?;
    if args.follow {
        return follow(tail, &folder, filter, printer).await;
    }
    Ok(Exit::Done)
}

/// Returns the table that a machine with this state folder would print, for tests in virtual time.
pub async fn table(
    client: &Arc<SimulatedCloud>,
    spec: &Arc<ClusterSpec>,
    folder: &Path,
    console: Console,
) -> Result<String, Failure> {
    let actions = async { Ok(client.all_actions()) };
    let cloud = cloud::read_parts(client.clone(), actions, spec, console).await?;
    let sources = Sources {
        folder,
        of_service: Vec::new(),
        config: None,
        cluster: Some(&spec.name),
        flags: ClusterFlags::default(),
    };
    let mut history = read(&HistoryArgs::default(), sources, async { cloud }, console).await?;
    Ok(history.printer.render(&history.entries, None))
}

/// What `history` reads on this machine.
struct Sources<'a> {
    folder: &'a Path,
    /// The history file of the system's service.
    of_service: Vec<Record>,
    config: Option<&'a Config>,
    /// The name of the cluster to show, or `None` for all clusters.
    cluster: Option<&'a str>,
    flags: ClusterFlags,
}

/// The entries of the chosen period, and what is needed to print them and later ones.
struct History<'a> {
    entries: Vec<HistoryEntry>,
    filter: RecordFilter<'a>,
    printer: HistoryPrinter,
    tail: Tail,
}

async fn read<'a>(
    args: &HistoryArgs,
    sources: Sources<'a>,
    cloud: impl Future<Output = CloudHistory>,
    console: Console,
) -> Result<History<'a>, Failure> {
    let Sources { folder, of_service, config, cluster, flags } = sources;
    let mut records = read_journal(folder, console)?;
    let complete_since = Option::max(
        start_if_full(folder, &records),
        start_if_full(Path::new(SERVICE_FOLDER), &of_service),
    );
    records.extend(of_service);
    records.sort_by_key(|record| record.at);
    let tail = Tail::new(folder);
    records.retain(|record| is_of_cluster(record, cluster));
    let cloud = cloud.await;

    let start = period_start(args, config, console)?;
    if let Some(complete_since) = complete_since
        && start.map_or(args.limit.is_none(), |start| start < complete_since)
    {
        console.note(&format!(
            "The history file is full, so it has dropped anything before {}",
            rows::format_time(complete_since)
        ));
    }
    let mut identity = Identity::new(&cloud, &records, folder, config);
    let mut recording = RecordedPeriod::default();
    let mut incidents = Vec::new();
    if args.details
        && let Some(config) = config
    {
        let read_from = start.map_or(0, |start| start.as_second() - LEAD_UP_S);
        recording = identity.read_recording(folder, config, read_from, console);
        incidents = incidents_in(&recording, config);
    }

    let filter = RecordFilter { cluster, identity, shows_output: args.details };
    let mut entries = merge(filter.select(records), recording, incidents, &cloud);
    if let Some(start) = start {
        entries.retain(|entry| entry.at() >= start);
    }
    let printer = HistoryPrinter::new(args, cloud, flags, console);
    Ok(History { entries, filter, printer, tail })
}

/// An invalid configuration is only a warning, since the history file can be read without one.
fn load_config(global: &Global, environment: &Environment, console: Console) -> Option<Config> {
    let config = config::load(&global.flags, environment);
    if let Err(errors) = &config {
        console.warn(
            &advise!(
                "showing only the history file, because the configuration is invalid: {}",
                errors
            )
            .plain(),
        );
    }
    config.ok()
}

/// Returns the time that `--since` means in the cluster's time zone.
fn period_start(
    args: &HistoryArgs,
    config: Option<&Config>,
    console: Console,
) -> Result<Option<Timestamp>, Failure> {
    let Some(since) = &args.since else { return Ok(None) };
    let schedule = config.map_or_default(|config| config.cluster().policy.schedule.clone());
    find_start(since, Timestamp::now(), &schedule, console).map(Some)
}

fn incidents_in(recording: &RecordedPeriod, config: &Config) -> Vec<Incident> {
    let playback = Playback::new(recording, &PastMetrics::default(), "");
    find_incidents(recording, &playback, &config.cluster().policy, Timestamp::now())
}

/// Prints new steps until the program is stopped.
async fn follow(
    mut tail: Tail,
    folder: &Path,
    filter: RecordFilter<'_>,
    mut printer: HistoryPrinter,
) -> Result<Exit, Failure> {
    loop {
        sleep(FOLLOW_INTERVAL).await;
        let records = tail.read().map_err(|error| cannot_read(folder, &error))?;
        let steps: Vec<HistoryEntry> =
            filter.select(records).into_iter().map(Box::new).map(HistoryEntry::Step).collect();
        printer.print(steps, None)?;
    }
}

/// Chooses the records of the journal that are shown.
struct RecordFilter<'a> {
    /// The name of the cluster to show, or `None` for all clusters.
    cluster: Option<&'a str>,
    identity: Identity,
    /// Whether the output of hooks is shown.
    shows_output: bool,
}

impl RecordFilter<'_> {
    fn select(&self, mut records: Vec<Record>) -> Vec<Record> {
        records
            .retain(|record| is_of_cluster(record, self.cluster) && self.identity.may_show(record));
        if !self.shows_output {
            records.retain(|record| !record.has_output());
        }
        records
    }
}

fn is_of_cluster(record: &Record, cluster: Option<&str>) -> bool {
    cluster.is_none_or(|cluster| record.cluster == cluster)
}

struct HistoryPrinter {
    table: TextTable,
    is_detailed: bool,
    /// The cluster's droplets, if they are known.
    existing: Option<BTreeSet<u64>>,
    ledger: Ledger,
    flags: ClusterFlags,
    console: Console,
}

impl HistoryPrinter {
    fn new(args: &HistoryArgs, cloud: CloudHistory, flags: ClusterFlags, console: Console) -> Self {
        let table = TextTable::new(&["TIME", "WHAT", "DROPLET", "RESULT", "REASON", "BY"]);
        Self {
            table: table.wrapped("REASON").or_stacked("DROPLET"),
            is_detailed: args.details || args.follow,
            existing: cloud.droplets.as_ref().map(|names| names.keys().map(|id| id.0).collect()),
            ledger: cloud.ledger,
            flags,
            console,
        }
    }

    /// Prints the last entries. Text continues the table that was printed before.
    fn print(
        &mut self,
        mut entries: Vec<HistoryEntry>,
        limit: Option<usize>,
    ) -> Result<(), Failure> {
        for entry in &mut entries {
            entry.add_flags(&self.flags);
        }

        let console = self.console;
        if console.format == OutputFormat::Json {
            let newest = last(&entries, limit).iter();
            let documents: Vec<Value> = newest.flat_map(HistoryEntry::documents).collect();
            for document in last(&documents, limit) {
                console.document_line(document)?;
            }
            return Ok(());
        }

        let text = self.render(&entries, limit);
        console.print_next(&text)
    }

    /// Adds the entries to the table, and returns the text that has not been printed yet.
    fn render(&mut self, entries: &[HistoryEntry], limit: Option<usize>) -> String {
        let style = self.console.style;
        let existing = self.existing.as_ref();
        let rows = if self.is_detailed {
            rows::steps(entries, style)
        } else {
            operations::rows(entries, &self.ledger, existing, style)
        };
        for row in last(&rows, limit) {
            self.table.row(row.clone());
        }

        // A pipe has no width, but its output is still read in a terminal.
        let width = style.width.unwrap_or(USUAL_WIDTH);
        let style = Style { width: Some(width), ..style };
        let mut text = self.table.render_new(style);

        // Incidents and final logs follow the table, for the period that the limit leaves.
        if let Some(oldest_shown) = last(entries, limit).first() {
            let shown =
                entries.iter().filter(|entry| limit.is_none() || entry.at() >= oldest_shown.at());
            text += &summary::incidents_and_logs(shown, style);
        }
        text
    }
}

fn last<T>(items: &[T], limit: Option<usize>) -> &[T] {
    &items[items.len().saturating_sub(limit.unwrap_or(usize::MAX))..]
}

fn read_journal(folder: &Path, console: Console) -> Result<Vec<Record>, Failure> {
    let journal = journal::read(folder).map_err(|error| cannot_read(folder, &error))?;
    if journal.damaged > 0 {
        console.warn(&format!(
            "skipping {} of the history file",
            plural(journal.damaged, "damaged line")
        ));
    }
    Ok(journal.records)
}

/// Reads the journal of the system's service, unless `folder` is its folder.
fn read_service_journal(folder: &Path, config: Option<&Config>, console: Console) -> Vec<Record> {
    let service = Path::new(SERVICE_FOLDER);
    if folder == service {
        return Vec::new();
    }

    match journal::read(service) {
        Ok(journal) => journal.records,
        Err(error) => {
            if error.kind() == io::ErrorKind::PermissionDenied {
                let flag = match config.and_then(|config| config.file.as_ref()) {
                    Some(file) => format!(" --config {}", quote(&file.to_string_lossy())),
                    None => String::new(),
                };
                let cluster = config.map_or_default(ClusterFlags::for_other_machine).flags;
                console.note(&format!(
                    "For the steps of the service, run `sudo dropscale history{flag}{cluster}`"
                ));
            }
            Vec::new()
        }
    }
}

/// Returns the time of the oldest record of a journal that no longer keeps all of them.
fn start_if_full(folder: &Path, records: &[Record]) -> Option<Timestamp> {
    let oldest = records.first()?;
    if journal::is_full(folder) { Some(oldest.at) } else { None }
}

fn cannot_read(folder: &Path, error: &io::Error) -> Failure {
    let text =
        format!("cannot read the history file in {}: {error}. Check who owns it", folder.display());
    Failure::new(Exit::Failed, text)
}

/// Merges records and the actions on the cluster's droplets, oldest first.
fn merge(
    records: Vec<Record>,
    recording: RecordedPeriod,
    incidents: Vec<Incident>,
    cloud: &CloudHistory,
) -> Vec<HistoryEntry> {
    let mut names = cloud.droplets.clone().unwrap_or_default();
    names.extend(recorded_names(&records, &recording));

    let mut entries = Vec::new();
    for action in &cloud.actions {
        let Some(id) = action.droplet else { continue };
        if let Some(name) = names.get(&id) {
            let requester = cloud.ledger.requester(id, &action.kind, action.started_at).cloned();
            entries.push(HistoryEntry::Action(action.clone(), name.clone(), requester));
        }
    }

    let own: HashSet<&Nonce> = records.iter().filter_map(|it| it.operation.as_ref()).collect();
    let others = cloud.ledger.entries().iter().filter(|entry| !own.contains(&entry.id));
    entries.extend(others.cloned().map(HistoryEntry::Recorded));
    entries.extend(records.into_iter().map(Box::new).map(HistoryEntry::Step));

    let no_run = "";
    for event in recording.events_without(no_run) {
        if event.level >= Level::Warning {
            let name = event.droplet.and_then(|id| names.get(&DropletId(id)));
            entries.push(HistoryEntry::Problem(event, name.cloned().unwrap_or_default()));
        }
    }
    entries.extend(incidents.into_iter().map(Box::new).map(HistoryEntry::Incident));
    entries.extend(recording.final_logs.into_iter().map(HistoryEntry::FinalLogs));

    entries.sort_by_key(HistoryEntry::at);
    entries
}

/// Returns the droplet names in the journal and the recording, which also know deleted droplets.
fn recorded_names(records: &[Record], recording: &RecordedPeriod) -> Vec<(DropletId, String)> {
    let mut names = Vec::new();
    for record in records {
        if let Some(id) = record.droplet
            && let Some(name) = &record.droplet_name
        {
            names.push((DropletId(id), name.clone()));
        }
    }
    for droplet in recording.droplets.values() {
        names.push((DropletId(droplet.id), droplet.name.clone()));
    }
    names
}

impl HistoryEntry {
    fn at(&self) -> Timestamp {
        match self {
            Self::Step(record) => record.at,
            Self::Action(action, ..) => action.started_at,
            Self::Recorded(entry) => entry.started_at,
            Self::Incident(incident) => incident.at,
            Self::Problem(RecordedEvent { at, .. }, _) | Self::FinalLogs(FinalLogs { at, .. }) => {
                Timestamp::from_second(*at).unwrap_or_default()
            }
        }
    }

    /// Makes the commands in a stored sentence reach the cluster that it is about.
    fn add_flags(&mut self, flags: &ClusterFlags) {
        let texts: Vec<&mut String> = match self {
            Self::Step(record) if !record.has_output() => {
                record.text.iter_mut().chain(&mut record.reason).collect()
            }
            Self::Problem(event, _) => vec![&mut event.text],
            Self::Incident(incident) => vec![&mut incident.title],
            _ => Vec::new(),
        };
        for text in texts {
            *text = flags.complete_stored(text);
        }
    }

    fn documents(&self) -> Vec<Value> {
        let document = match self {
            Self::Recorded(entry) => return record_documents(entry),
            Self::Step(record) => {
                let mut document = json!({ "source": "journal" });
                if let Value::Object(fields) = &mut document
                    && let Ok(Value::Object(record_fields)) = serde_json::to_value(record)
                {
                    fields.extend(record_fields);
                }
                document
            }
            Self::Action(action, name, requester) => json!({
                "source": "cloud",
                "at": action.started_at,
                "droplet": action.droplet,
                "droplet_name": name,
                "action": action,
                "host": requester.as_ref().map(|requester| &requester.host),
                "operation": requester.as_ref().map(|requester| &requester.id),
            }),
            Self::Problem(RecordedEvent { level, text, droplet, .. }, name) => {
                json!({
                    "source": "recording",
                    "at": self.at(),
                    "droplet": droplet,
                    "droplet_name": name,
                    "level": level,
                    "text": text,
                })
            }
            Self::FinalLogs(logs) => json!({
                "source": "recording",
                "at": self.at(),
                "droplet": logs.droplet,
                "droplet_name": logs.name,
                "text": logs.summary(),
                "log": logs.log,
                "cloud_init": logs.cloud_init,
            }),
            Self::Incident(incident) => json!({
                "source": "incident",
                "at": incident.at,
                "level": incident.level,
                "text": incident.headline(),
                "droplets": incident.droplets,
                "is_ongoing": incident.is_ongoing,
            }),
        };
        vec![document]
    }
}

/// Returns a document for each record of an operation. A scaling only shows its work record if it has
/// failed or has no other.
fn record_documents(entry: &Entry) -> Vec<Value> {
    let document = |source: &str, field: &str, record: Value| {
        json!({
            "source": source,
            "at": entry.started_at,
            "operation": entry.id,
            field: record,
        })
    };
    let (record, scaling) = match &entry.subject {
        Subject::Release(release) => return vec![document("release", "release", json!(release))],
        Subject::Work { record, scaling, .. } => (record, scaling),
    };

    let mut documents = Vec::new();
    if scaling.is_none() || entry.has_failed() {
        documents.push(document("work", "work", json!(record)));
    }
    if let Some(scaling) = scaling {
        documents.push(document("log", "scaling", json!(scaling)));
    }
    documents
}
