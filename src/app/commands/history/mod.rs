//! `history`: shows past operations, from the journals of this machine, the scaling records, and
//! DigitalOcean's list of recent actions.

mod own;
mod rows;
mod summary;
mod workers;

use std::collections::{BTreeSet, HashMap};
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use futures::future;
use jiff::Timestamp;
use serde_json::{Value, json};
use shell_words::quote;
use tokio::time::{sleep, timeout};

use self::own::Identity;
use self::workers::LaterDeletions;
use super::find::find_start;
use super::text::TextTable;
use crate::app::program::console::{Console, Style};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::{Global, OutputFormat};
use crate::config::{self, Config, Environment, When};
use crate::control::journal::{self, Record, RecordKind, SERVICE_FOLDER, Tail};
use crate::control::observe::{ClusterObserver, MetricSelection};
use crate::control::recording::{
    Incident, LastWords, Playback, RecordedEvent, RecordedPeriod, STORY_BEFORE_S, find_incidents,
};
use crate::control::worker::PastMetrics;
use crate::io::cloud::digitalocean::{Client, ClientOptions};
use crate::io::cloud::{CloudError, CloudErrorKind, DropletAction, DynCloud};
use crate::io::hook::Processes;
use crate::model::cluster::{DropletId, ReleaseRecord, ScalingRecord, format_duration, plural};
use crate::model::findings::Level;
use crate::model::release::PastRelease;
use crate::util::sort::Sort;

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
    pub follow: bool,
}

/// The timeout for each part that is read from the cloud.
const CLOUD_TIMEOUT: Duration = Duration::from_secs(15);

const USUAL_WIDTH: usize = 140;

/// How often `--follow` reads the journal.
const FOLLOW_INTERVAL: Duration = Duration::from_secs(1);

/// The part of the history that DigitalOcean keeps.
#[derive(Default)]
struct CloudHistory {
    /// The id of the account, if the token may read it.
    account: Option<String>,
    /// The names of the cluster's droplets, if they could be read.
    droplets: Option<HashMap<DropletId, String>>,
    actions: Vec<DropletAction>,
    scalings: Vec<ScalingRecord>,
    releases: Vec<PastRelease>,
}

enum HistoryEntry {
    /// A line of the journal.
    Step(Box<Record>),
    /// An action on a droplet, and the droplet's name.
    Action(DropletAction, String),
    /// A scaling that the journal does not know.
    Scaling(ScalingRecord),
    Release(Box<PastRelease>),
    /// A problem that was recorded, and the name of its droplet.
    Problem(RecordedEvent, String),
    Incident(Box<Incident>),
    LastWords(LastWords),
}

pub async fn run(
    args: &HistoryArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let flags = global.flags.clone();
    let config = config::load_ignoring_hooks(&flags, environment).inspect_err(|errors| {
        console.warn(&format!(
            "showing only the history file, because the configuration is invalid: {errors}"
        ));
    });
    let cluster =
        config.as_ref().map(|config| config.cluster().spec.name.clone()).ok().or(flags.cluster);
    let folder = environment.state_folder().ok_or_else(|| {
        Failure::new(
            Exit::Usage,
            "there is no folder for the history file: set HOME or XDG_STATE_HOME",
        )
    })?;
    let is_wanted =
        |record: &Record| cluster.as_ref().is_none_or(|cluster| record.cluster == *cluster);
    let mut records = read_journal(&folder, console)?;
    records.extend(read_service_journal(&folder, config.as_ref().ok(), console));
    records.stable_sort_by_key(|record| record.at);
    let mut tail = Tail::new(&folder);
    records.retain(is_wanted);
    let cloud = match &config {
        Ok(config) => or_nothing(
            Box::pin(read_cloud(config, global, environment, console)).await,
            "only the history file",
            console,
        ),
        Err(_) => CloudHistory::default(),
    };
    let schedule =
        config.as_ref().map(|config| config.cluster().policy.schedule.clone()).unwrap_or_default();
    let start = args
        .since
        .as_ref()
        .map(|since| find_start(since, Timestamp::now(), &schedule, console))
        .transpose()?;
    let mut identity = Identity::new(&cloud, &records, &folder, config.as_ref().ok());
    let read_from = start.map_or(0, |start| start.as_second() - STORY_BEFORE_S);
    let recorded = config.as_ref().ok().filter(|_| args.details);
    let recorded = recorded.map(|it| identity.read_recording(&folder, it, read_from, console));
    let incidents = recorded.as_ref().zip(config.as_ref().ok()).map(|(recording, config)| {
        let playback = Playback::new(recording, &PastMetrics::default(), "");
        find_incidents(recording, &playback, &config.cluster().policy, Timestamp::now())
    });
    let mut later_deletions = LaterDeletions::default();
    let mut select = |mut records: Vec<Record>| {
        records.retain(|it| {
            is_wanted(it) && identity.may_show(it) && (args.details || !it.has_output())
        });
        later_deletions.rename(&mut records);
        records
    };
    let mut printer = HistoryPrinter {
        table: TextTable::new(&["TIME", "WHAT", "DROPLET", "RESULT", "REASON", "BY"])
            .wrapped("REASON", &["BY"]),
        is_detailed: args.details || args.follow,
        existing: cloud.droplets.as_ref().map(|droplets| droplets.keys().map(|id| id.0).collect()),
        console,
    };
    let mut entries =
        merge(select(records), recorded.unwrap_or_default(), incidents.unwrap_or_default(), cloud);
    entries.retain(|entry| Some(entry.at()) >= start);
    if entries.is_empty() && !args.follow && console.format == OutputFormat::Text {
        console.print("No history yet.\n")?;
        return Ok(Exit::Done);
    }
    printer.print(&entries, args.limit)?;
    if !args.follow {
        return Ok(Exit::Done);
    }
    loop {
        sleep(FOLLOW_INTERVAL).await;
        let records = select(tail.read().map_err(|error| cannot_read(&folder, &error))?);
        printer.print(
            &records.into_iter().map(Box::new).map(HistoryEntry::Step).collect::<Vec<_>>(),
            None,
        )?;
    }
}

struct HistoryPrinter {
    table: TextTable,
    is_detailed: bool,
    /// The cluster's droplets, if they are known.
    existing: Option<BTreeSet<u64>>,
    console: Console,
}

impl HistoryPrinter {
    /// Prints the last entries. Text continues the table that was printed before.
    fn print(&mut self, entries: &[HistoryEntry], limit: Option<usize>) -> Result<(), Failure> {
        let (console, style) = (self.console, self.console.style);
        if console.format == OutputFormat::Json {
            return last(entries, limit)
                .iter()
                .try_for_each(|entry| console.document_line(&entry.document()));
        }
        let existing = self.existing.as_ref();
        let rows = if self.is_detailed {
            rows::steps(entries, style)
        } else {
            rows::summary(entries, existing, style)
        };
        for row in last(&rows, limit) {
            self.table.row(row.clone());
        }
        // A pipe has no width, but whoever reads it has.
        let style = Style { width: style.width.or(Some(USUAL_WIDTH)), ..style };
        let since = last(entries, limit).first().map(HistoryEntry::at).filter(|_| limit.is_some());
        let shown = entries.iter().filter(|entry| Some(entry.at()) >= since && limit != Some(0));
        console.print_next(
            &(self.table.render_new(style) + &summary::incidents_and_logs(shown, style)),
        )
    }
}

fn last<T>(items: &[T], limit: Option<usize>) -> &[T] {
    &items[items.len().saturating_sub(limit.unwrap_or(usize::MAX))..]
}

/// Reads the journal of all clusters.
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
                let file = config.and_then(|config| config.file.as_ref());
                let flag = file.map_or_else(String::new, |file| {
                    format!(" --config {}", quote(&file.to_string_lossy()))
                });
                console.note(&format!(
                    "For the steps of the service, run `sudo dropscale history{flag}`"
                ));
            }
            Vec::new()
        }
    }
}

fn cannot_read(folder: &Path, error: &io::Error) -> Failure {
    let text =
        format!("cannot read the history file in {}: {error}. Check who owns it", folder.display());
    Failure::new(Exit::Failed, text)
}

/// Reads the history that DigitalOcean keeps. The number of requests does not depend on the number
/// of droplets.
async fn read_cloud(
    config: &Config,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<CloudHistory, Failure> {
    config.warnings.iter().for_each(|warning| console.warn(warning));
    let token = config::token(&global.flags, environment)?;
    token.warnings.iter().for_each(|warning| console.warn(warning));
    let client = Arc::new(Client::new(ClientOptions::new(config.api_url.clone(), token.secret))?);
    let spec = &config.cluster().spec;
    let actions = async {
        match client.recent_actions().await {
            // Nothing else needs this scope.
            Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => {
                Ok(Vec::new())
            }
            actions => actions,
        }
    };
    let (droplets, account, actions, tags) = future::join4(
        in_time(client.droplets(&spec.tag)),
        in_time(client.account()),
        in_time(actions),
        in_time(client.tags()),
    )
    .await;
    let tags = if droplets.is_err() {
        tags?
    } else {
        or_nothing(tags, "no scalings of other machines", console)
    };
    let mut releases = Ok(Vec::new());
    if tags.iter().any(|tag| ReleaseRecord::parse(&spec.clone_prefix, &tag.name).is_some()) {
        let mut observer = ClusterObserver::new(
            client,
            Arc::new(Processes),
            Arc::clone(spec),
            MetricSelection::default(),
        );
        releases = in_time(observer.read()).await.map(|observation| PastRelease::all(&observation));
    }
    Ok(CloudHistory {
        account: account.ok().and_then(|account| account.id),
        droplets: or_nothing(droplets.map(Some), "no current droplets", console).map(|droplets| {
            droplets.into_iter().map(|droplet| (droplet.id, droplet.name)).collect()
        }),
        actions: or_nothing(actions, "no actions on droplets", console),
        scalings: ScalingRecord::parse_all(
            &spec.clone_prefix,
            tags.iter().map(|tag| tag.name.as_str()),
        ),
        releases: or_nothing(releases, "no releases", console),
    })
}

async fn in_time<T>(read: impl Future<Output = Result<T, CloudError>>) -> Result<T, Failure> {
    let late = |_| {
        Failure::new(Exit::Failed, format!("no response within {}", format_duration(CLOUD_TIMEOUT)))
    };
    Ok(timeout(CLOUD_TIMEOUT, read).await.map_err(late)??)
}

/// A part that cannot be read is left out with a warning.
fn or_nothing<T: Default>(part: Result<T, Failure>, shown: &str, console: Console) -> T {
    part.map_err(|failure| {
        console.warn(&format!("showing {shown}: {}", failure.message.unwrap_or_default()))
    })
    .unwrap_or_default()
}

/// Merges records and the actions on the cluster's droplets, oldest first.
fn merge(
    records: Vec<Record>,
    recording: RecordedPeriod,
    incidents: Vec<Incident>,
    cloud: CloudHistory,
) -> Vec<HistoryEntry> {
    let mut names = cloud.droplets.unwrap_or_default();
    // The journal also knows droplets that were deleted.
    names.extend(
        records.iter().filter_map(|r| Some((DropletId(r.droplet?), r.droplet_name.clone()?))),
    );
    names.extend(
        recording.droplets.values().map(|droplet| (DropletId(droplet.id), droplet.name.clone())),
    );
    let action = |action: DropletAction| {
        let name = names.get(&action.droplet?)?.clone();
        Some(HistoryEntry::Action(action, name))
    };
    let mut entries: Vec<HistoryEntry> = cloud.actions.into_iter().filter_map(action).collect();
    let is_recorded = |entry: &ScalingRecord| {
        let started = records.iter().rfind(|record| record.at.as_second() <= entry.at.as_second());
        // An operation can end in the second of its start.
        let is_running = |record: &Record| {
            record.event != RecordKind::Ended || record.at.as_second() == entry.at.as_second()
        };
        started.is_some_and(|record| record.operation.is_some() && is_running(record))
    };
    entries.extend(
        cloud.scalings.into_iter().filter(|entry| !is_recorded(entry)).map(HistoryEntry::Scaling),
    );
    entries.extend(records.into_iter().map(|record| HistoryEntry::Step(Box::new(record))));
    entries.extend(cloud.releases.into_iter().map(Box::new).map(HistoryEntry::Release));
    for event in
        recording.events_without("").into_iter().filter(|event| event.level >= Level::Warning)
    {
        let name =
            event.droplet.and_then(|id| names.get(&DropletId(id))).cloned().unwrap_or_default();
        entries.push(HistoryEntry::Problem(event, name));
    }
    entries.extend(incidents.into_iter().map(Box::new).map(HistoryEntry::Incident));
    entries.extend(recording.last_words.into_iter().map(HistoryEntry::LastWords));
    entries.stable_sort_by_key(HistoryEntry::at);
    entries
}

impl HistoryEntry {
    fn at(&self) -> Timestamp {
        match self {
            Self::Step(record) => record.at,
            Self::Action(action, _) => action.started_at,
            Self::Scaling(entry) => entry.at,
            Self::Release(release) => release.record.at,
            Self::Incident(incident) => incident.at,
            Self::Problem(RecordedEvent { at, .. }, _) | Self::LastWords(LastWords { at, .. }) => {
                Timestamp::from_second(*at).unwrap_or_default()
            }
        }
    }

    fn release(&self) -> Option<&PastRelease> {
        if let Self::Release(release) = self { Some(release) } else { None }
    }

    fn document(&self) -> Value {
        match self {
            Self::Step(record) => {
                let mut document = json!({ "source": "journal" });
                if let (Value::Object(all), Ok(Value::Object(own))) =
                    (&mut document, serde_json::to_value(record))
                {
                    all.extend(own);
                }
                document
            }
            Self::Action(action, name) => json!({
                "source": "cloud",
                "at": action.started_at,
                "droplet": action.droplet,
                "droplet_name": name,
                "action": action,
            }),
            Self::Problem(RecordedEvent { level, text, droplet, .. }, name) => {
                json!({ "source": "recording", "at": self.at(), "droplet": droplet, "droplet_name": name, "level": level, "text": text })
            }
            Self::LastWords(words) => json!({
                "source": "recording", "at": self.at(), "droplet": words.droplet, "droplet_name": words.name, "text": words.summary(),
                "log": words.log, "cloud_init": words.cloud_init,
            }),
            Self::Incident(incident) => json!({
                "source": "incident", "at": incident.at, "level": incident.level, "text": incident.headline(), "droplets": incident.droplets,
                "is_ongoing": incident.is_ongoing,
            }),
            Self::Scaling(entry) => json!({ "source": "log", "at": entry.at, "scaling": entry }),
            Self::Release(release) => {
                json!({ "source": "release", "at": release.record.at, "release": release })
            }
        }
    }
}
