//! `logs`: prints the logs of all droplets, merged into one stream.

mod summary;

use std::collections::BTreeSet;
use std::pin::pin;
use std::sync::Arc;

use clap::Args;
use futures::stream::{self, StreamExt};
use jiff::Timestamp;
use serde_json::json;

use crate::app::commands::find::{DropletChoice, find_start, refreshes};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::Lookup;
use crate::app::program::options::OutputFormat;
use crate::app::program::subject::Subject;
use crate::config::When;
use crate::io::logs::{
    Collector, LogBatch, LogEnd, LogLine, LogNotice, LogQuery, MAX_DROPLETS, Severity,
};
use crate::model::cluster::{Droplet, DropletId, LogSource, Observation, Outliers};
use crate::model::policy::Refusal;
use crate::util::ink::Ink;

#[derive(Debug, Clone, Args)]
pub struct LogsArgs {
    /// Continue with new lines and new droplets
    #[arg(short, long)]
    pub(crate) follow: bool,
    /// Show which droplets, paths and clients fail, and the most frequent errors
    #[arg(long, conflicts_with = "follow")]
    pub(crate) summary: bool,
    /// How far to go back, such as 2h, 18:00 or "yesterday 6pm"
    #[arg(long, value_name = "TIME", default_value = "10m")]
    #[arg(value_parser = When::since, allow_hyphen_values = true)]
    pub since: When,
    /// Only show lines with this text, in upper or lower case
    #[arg(long, value_name = "TEXT")]
    pub(crate) grep: Option<String>,
    /// Names or IDs of droplets, or "unhealthy", separated by commas [default: all]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) on: Vec<String>,
    /// Read this unit of the systemd journal. Can be repeated [default: the setting logs]
    #[arg(short, long, group = "source", value_delimiter = ',')]
    pub unit: Vec<String>,
    /// Read this file. Can be repeated, and contain *
    #[arg(long, group = "source")]
    pub file: Vec<String>,
    /// Read the output of this command, such as "docker logs -f -t app"
    #[arg(long, group = "source")]
    pub command: Option<String>,
    /// Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]
    pub name: Option<String>,
}

impl LogsArgs {
    pub fn target(&self) -> Lookup<'_> {
        Lookup::named(self.name.as_deref(), &self.on)
    }
}

/// The maximum number of past lines that are read, for all droplets together.
const MAX_PAST_LINES: usize = 100_000;
const MAX_PAST_LINES_WHEN_FOLLOWING: usize = 10_000;

const REMOVED: &str = "The logs of removed droplets are gone";

pub async fn run(
    args: &LogsArgs,
    subject: Subject<'_>,
    is_dry_run: bool,
    console: Console,
) -> Result<Exit, Failure> {
    // `--command` can change a droplet, so it is restricted like `run`.
    if args.command.is_some()
        && let Some(refusal) = Refusal::from_flags(subject.config().read_only, is_dry_run)
    {
        return Err(refusal.into());
    }

    let mut observation = DropletChoice::read_cluster(&args.on, subject).await?;
    // If not all droplets can be read, their symptoms decide which ones are.
    if observation.count() > MAX_DROPLETS && args.on.is_empty() {
        observation = subject.observe_symptoms().await?;
    }
    let choice = choose_droplets(args, &observation, subject, console)?;

    let since = find_start(&args.since, observation.at, &subject.policy().schedule, console)?;
    if args.on.is_empty() && observation.last_scaled_at().is_some_and(|at| at > since) {
        console.note(&format!("The cluster was scaled in this period. {REMOVED}"));
    }

    let query = query(args, subject, since);
    if args.summary {
        // Filtered logs lack requests, so they cannot be compared with the load balancer.
        let is_filtered = args.grep.is_some() || !args.unit.is_empty();
        return summary::run(query, is_filtered, &choice, &observation, subject, console).await;
    }
    print_logs(query, choice, observation, subject, console).await
}

fn choose_droplets(
    args: &LogsArgs,
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<DropletChoice, Failure> {
    let choice = match DropletChoice::new(&args.on, observation, subject) {
        Ok(choice) => choice,
        Err(failure) => {
            console.note(REMOVED);
            return Err(failure);
        }
    };

    let is_one_droplet =
        matches!(subject, Subject::Group(watched) if watched.group.id.is_droplet());
    if args.command.is_some() && !is_one_droplet {
        return Ok(choice.without_unmanaged(observation, console));
    }
    Ok(choice)
}

/// Prints lines until all logs have ended. With `--follow`, each refresh updates the droplets.
async fn print_logs(
    query: LogQuery,
    mut choice: DropletChoice,
    observation: Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let follows = matches!(query.end, LogEnd::Never);
    let outliers = Outliers::of(&observation, subject.policy());
    let mut collector = Collector::new(Arc::new(subject.config().ssh.clone()), query);
    let mut printer = LogPrinter {
        console,
        name_width: 0,
        failing: BTreeSet::new(),
        left_out: 0,
        is_empty: true,
    };

    // Without `--follow`, the first observation is the only one.
    let max_refreshes = if follows { usize::MAX } else { 0 };
    let later = refreshes(subject, &observation, console).take(max_refreshes);
    let mut observations = pin!(stream::iter([observation]).chain(later).fuse());
    loop {
        tokio::select! {
            biased;
            Some(observation) = observations.next() => {
                choice.add_unhealthy(&observation);
                let mut members = outliers.sickest_first(&observation.members);
                members.retain(|member| choice.contains(member));
                let droplets: Vec<_> = members.iter().map(|member| &member.droplet).collect();
                printer.make_room_for_names(&droplets);
                collector.set_droplets(&droplets);
            }
            batch = collector.next() => match batch {
                Some(batch) => printer.print(&batch)?,
                None => return Ok(printer.finish()),
            },
        }
    }
}

fn query(args: &LogsArgs, subject: Subject<'_>, since: Timestamp) -> LogQuery {
    let source = if let Some(command) = &args.command {
        LogSource::Command(command.clone())
    } else if !args.file.is_empty() {
        LogSource::Files(args.file.clone())
    } else if !args.unit.is_empty() {
        LogSource::Journal(args.unit.clone())
    } else {
        subject.spec().logs.clone()
    };
    LogQuery {
        source,
        since,
        end: if args.follow { LogEnd::Never } else { LogEnd::Now },
        grep: args.grep.as_deref().unwrap_or_default().to_lowercase(),
        max_past_lines: if args.follow { MAX_PAST_LINES_WHEN_FOLLOWING } else { MAX_PAST_LINES },
    }
}

/// Prints lines to standard output, and notices to standard error.
struct LogPrinter {
    console: Console,
    name_width: usize,
    failing: BTreeSet<DropletId>,
    left_out: usize,
    is_empty: bool,
}

impl LogPrinter {
    fn make_room_for_names(&mut self, droplets: &[&Droplet]) {
        for droplet in droplets {
            self.name_width = self.name_width.max(droplet.name.len());
        }
    }

    fn print(&mut self, batch: &LogBatch) -> Result<(), Failure> {
        let has_warned = self.left_out > 0;
        if batch.left_out > 0 && !has_warned {
            let all = MAX_DROPLETS + batch.left_out;
            self.console.warn(&format!(
                "reading {MAX_DROPLETS} of {all} droplets, the least healthy first. Choose others \
                 with --on"
            ));
        }
        self.left_out = batch.left_out;

        for line in &batch.lines {
            self.is_empty = false;
            self.print_line(line)?;
        }

        for (origin, notice) in &batch.notices {
            let text = format!("{}: {notice}", origin.name);
            if notice.is_failure() {
                self.failing.insert(origin.id);
                self.console.error(&text);
            } else if *notice == LogNotice::Connected {
                let has_recovered = self.failing.remove(&origin.id);
                if has_recovered {
                    self.console.note(&text);
                }
            } else {
                self.console.note(&text);
            }
        }
        Ok(())
    }

    fn print_line(&self, line: &LogLine) -> Result<(), Failure> {
        let LogLine { at, origin, source, severity, text } = line;
        let style = self.console.style;
        if self.console.format == OutputFormat::Json {
            return self.console.document_line(&json!({
                "at": at,
                "droplet": origin.name,
                "id": origin.id,
                "source": source,
                "level": severity,
                "text": text,
            }));
        }

        let decimals = if style.wide { 6 } else { 0 };
        let time = style.paint(Ink::Faint, &format!("{at:.decimals$}"));
        let name_width = self.name_width;
        let name = style.paint(Ink::Strong, &format!("{:name_width$}", origin.name));
        let source = if source.is_empty() {
            String::new()
        } else {
            style.paint(Ink::Faint, &format!("{source}: "))
        };
        let text = match severity {
            Severity::Info => text.clone(),
            Severity::Warning => style.paint(Ink::Warning, text),
            Severity::Error => style.paint(Ink::Bad, text),
        };
        self.console.print_next(&format!("{time} {name} {source}{text}\n"))
    }

    fn finish(&self) -> Exit {
        if !self.failing.is_empty() {
            return Exit::Failed;
        }
        if self.is_empty {
            self.console.note("No lines found. Choose a longer period with --since");
        }
        Exit::Done
    }
}
