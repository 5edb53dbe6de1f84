//! `top` without a terminal: prints one sample of all droplets, or one every second.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;

use clap::Args;
use futures::StreamExt;
use jiff::Timestamp;
use serde_json::{Value, json};
use strum::VariantArray;

use crate::app::commands::find::{DropletChoice, refreshes};
use crate::app::commands::text::{Cell, TextTable, plain};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::Lookup;
use crate::app::program::options::OutputFormat;
use crate::app::program::subject::Subject;
use crate::io::cloud::SystemClock;
use crate::io::live::{
    Anomaly, Gauge, LiveSample, ProgramUsage, Sampler, Silence, Timeline, find_anomalies,
};
use crate::io::ssh::{MAX_STREAMS, SshError};
use crate::model::cluster::{DropletId, Member, Observation, Outliers};

#[derive(Debug, Clone, Default, Args)]
pub struct TopArgs {
    /// Without a terminal, print a sample every second until stopped
    #[arg(short, long)]
    pub watch: bool,
    /// Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]
    pub name: Option<String>,
}

impl TopArgs {
    pub fn target(&self) -> Lookup<'_> {
        Lookup::named(self.name.as_deref(), &[])
    }
}

const MAX_PROGRAMS: usize = 10;

/// What is printed about a droplet.
struct TopRow<'a> {
    member: &'a Member,
    sample: Result<LiveSample, Silence>,
    anomalies: Vec<Anomaly>,
}

pub async fn run(args: &TopArgs, subject: Subject<'_>, console: Console) -> Result<Exit, Failure> {
    let observation = DropletChoice::read_cluster(&[], subject).await?;
    let mut sampler = Sampler::new(Arc::new(subject.config().ssh.clone()), Arc::new(SystemClock));
    if args.watch {
        return watch(sampler, observation, subject, console).await;
    }

    let mut timeline = Timeline::default();
    let mut finished = BTreeMap::<DropletId, TopRow>::new();
    let outliers = Outliers::of(&observation, subject.policy());
    console.progress("Connecting …");
    // In a large cluster, each finished droplet makes room for another one.
    while finished.len() < observation.count() {
        let unread =
            observation.members.iter().filter(|member| !finished.contains_key(&member.droplet.id));
        sampler.set_members(unread, &[], &outliers);
        timeline.add(sampler.next().await);
        for row in rows(&timeline, &observation, subject) {
            if matches!(row.sample, Ok(_) | Err(Silence::Failed(_))) {
                finished.entry(row.member.droplet.id).or_insert(row);
            }
        }
    }

    let rows: Vec<TopRow> = finished.into_values().collect();
    console.show(|| document(&rows, timeline.second), || table(&rows, console.style))?;
    // A droplet that is too new for a login is no failure.
    let is_read = |row: &TopRow| matches!(row.sample, Ok(_) | Err(Silence::Failed(SshError::New)));
    Ok(if rows.iter().all(is_read) { Exit::Done } else { Exit::Failed })
}

async fn watch(
    mut sampler: Sampler,
    mut observation: Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    if observation.count() > MAX_STREAMS {
        console.warn(&format!(
            "reading {MAX_STREAMS} of {} droplets, the least healthy first",
            observation.count()
        ));
        observation = subject.observe_symptoms().await?;
    }
    let outliers = Outliers::of(&observation, subject.policy());

    let mut timeline = Timeline::default();
    let mut later = pin!(refreshes(subject, &observation, console));
    loop {
        sampler.set_members(&observation.members, &[], &outliers);
        tokio::select! {
            Some(next) = later.next() => observation = next,
            batch = sampler.next() => {
                timeline.add(batch);
                let rows = rows(&timeline, &observation, subject);
                match console.format {
                    OutputFormat::Json => console.document_line(&document(&rows, timeline.second))?,
                    OutputFormat::Text => console.redraw(&table(&rows, console.style))?,
                }
            }
        }
    }
}

fn rows<'a>(
    timeline: &Timeline,
    observation: &'a Observation,
    subject: Subject<'_>,
) -> Vec<TopRow<'a>> {
    let anomalies =
        find_anomalies(timeline, subject.spec().timing.boot, subject.policy().warn_disk);

    let mut rows = Vec::new();
    for member in &observation.members {
        let of_droplet = anomalies.iter().filter(|(id, _)| *id == member.droplet.id);
        rows.push(TopRow {
            member,
            sample: timeline.sample(&member.droplet).cloned(),
            anomalies: of_droplet.map(|(_, anomaly)| anomaly.clone()).collect(),
        });
    }
    rows
}

fn document(rows: &[TopRow], second: i64) -> Value {
    let droplets: Vec<Value> = rows.iter().map(droplet_document).collect();
    json!({ "at": Timestamp::from_second(second).ok(), "droplets": droplets })
}

fn droplet_document(row: &TopRow) -> Value {
    let droplet = &row.member.droplet;
    let sample = row.sample.as_ref().ok();
    let mut document = json!({
        "name": droplet.name,
        "id": droplet.id,
        "at": sample.and_then(|sample| Timestamp::from_second(sample.second).ok()),
        "error": row.sample.as_ref().err().map(Silence::to_string),
        "odd": row.anomalies.iter().map(Anomaly::to_string).collect::<Vec<_>>(),
    });

    for &gauge in Gauge::VARIANTS {
        document[gauge.key()] =
            json!(sample.and_then(|sample| sample.get(gauge)).map(two_decimals));
    }
    document["disks"] = json!(sample.map(|sample| &*sample.disks));
    document["programs"] = match sample {
        Some(sample) if sample.scan.is_some() => {
            sample.programs().take(MAX_PROGRAMS).map(program_document).collect()
        }
        _ => Value::Null,
    };
    document
}

fn program_document(program: &ProgramUsage) -> Value {
    json!({
        "name": *program.name,
        "cpu_percent": two_decimals(program.cpu_percent),
        "memory_bytes": u64::from(program.memory_kib) * 1024,
        "processes": program.processes,
        "pid": (program.processes > 0).then_some(program.pid),
    })
}

fn two_decimals(value: f64) -> f64 {
    (value * 100.0).round() / 100.0
}

fn table(rows: &[TopRow], style: Style) -> String {
    let mut table = TextTable::new(&["DROPLET", "CPU", "MEM", "DISK", "OUT", "BUSIEST", "NOTE"]);
    for row in rows {
        table.row(cells(row, style));
    }
    table.render(style)
}

fn cells(row: &TopRow, style: Style) -> Vec<Cell> {
    let measurement = |text: Option<String>| plain(safe(text.as_deref().unwrap_or("?"), style));
    let sample = row.sample.as_ref().ok();

    let mut cells = vec![plain(safe(&row.member.droplet.name, style))];
    for gauge in [Gauge::Cpu, Gauge::Memory, Gauge::Disk, Gauge::Outbound] {
        let value = sample.and_then(|sample| sample.get(gauge));
        cells.push(measurement(value.map(|value| gauge.format(value))));
    }
    let busiest = sample.and_then(|sample| sample.programs().next());
    cells.push(measurement(busiest.map(ProgramUsage::summary)));

    let note = match &row.sample {
        Ok(_) => row.anomalies.first().map_or_default(Anomaly::to_string),
        Err(silence) => silence.to_string(),
    };
    cells.push(plain(safe(&note, style)));
    cells
}
