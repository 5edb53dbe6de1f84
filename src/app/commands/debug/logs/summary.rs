//! `logs --summary`: prints which droplets, paths and clients have requests and failures.

use std::sync::Arc;

use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::app::commands::find::DropletChoice;
use crate::app::commands::text::{Cell, TextTable, colored, or_unknown, plain};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::subject::Subject;
use crate::control::observe::read_recent_responses;
use crate::io::logs::{
    Caveat, Collector, Digest, LineRules, LogQuery, Notices, ParsedBatch, SummaryReader,
};
use crate::model::cluster::{Observation, Outliers, Responses, format_duration};
use crate::model::findings::Level;
use crate::model::log_summary::{
    Counts, ErrorRow, Expected, LineFacts, Row, RowKey, Sentence, Summary, Suspect, Topic,
    format_share,
};
use crate::util::ink::Ink;
use crate::util::text::{contains_ignoring_case, group_digits, wrap_words};
use futures::future::join;
use std::time::Duration;
use tokio::time::timeout;

/// The maximum number of log lines that a summary reads, for all droplets together.
const MAX_LINES: usize = 200_000;

/// A short timeout for the load balancer's metrics, so that an outage does not delay the summary.
const RESPONSES_TIMEOUT: Duration = Duration::from_secs(5);

/// How many paths, clients and errors are shown, unless the output is wide.
const SHOWN_ROWS: usize = 10;

pub async fn run(
    query: LogQuery,
    is_filtered: bool,
    choice: &DropletChoice,
    observation: &Observation,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let all_lines = LogQuery { max_past_lines: MAX_LINES, ..query.clone() };
    let reader = SummaryReader(subject.config().ssh.clone());
    let mut collector = Collector::new(Arc::new(reader), all_lines);
    let mut members =
        Outliers::of(observation, subject.policy()).sickest_first(&observation.members);
    members.retain(|member| choice.contains(member));
    collector.set_droplets(&members.iter().map(|member| &member.droplet).collect::<Vec<_>>());

    console.progress("Reading the logs …");
    let step = subject.spec().timing.metrics_step;
    let read_responses = async {
        if is_filtered {
            Ok(Vec::new())
        } else {
            read_responses(query.since, observation, subject).await
        }
    };
    let ((mut digest, until), responses) =
        join(read(collector, &query, observation), read_responses).await;

    let is_sticky = observation.has_sticky_sessions();
    let mut expected = Expected::default();
    if query.grep.is_empty() {
        let steps = responses.as_deref().unwrap_or_default();
        expected = digest.expected(observation, steps, step);
        expected.read_until = Some(observation.at);
        expected.has_sticky_sessions = is_sticky;
    }
    let summary = digest.summarise(query.since, until, &[], &expected);

    let mut caveats = Caveat::of_other_sites(&summary, &TimeZone::UTC);
    if is_sticky {
        caveats.extend(Caveat::of_sticky_sessions(&summary));
    }
    if query.grep.is_empty() {
        caveats.extend(Caveat::of_gaps(&summary, &digest.notices, observation, &TimeZone::UTC));
    } else {
        let text = format!("Only lines with {:?} are counted", query.grep);
        caveats.push(Caveat { level: Level::Info, text });
        caveats.extend(Caveat::of_left_out(&summary));
    }
    caveats.extend(digest.notices.caveats());
    caveats.extend(Caveat::of_slowness(&summary));
    if let Err(cause) = &responses {
        let text = format!("The logs were not compared with the load balancer: {cause}");
        caveats.push(Caveat { level: Level::Info, text: safe(&text, console.style) });
    }

    let report = SummaryOutput { summary, caveats, notices: digest.notices };
    console.show(|| report.document(), || report.text(console.style))?;
    let has_failed = report.caveats.iter().any(|caveat| caveat.level == Level::Error);
    Ok(if has_failed { Exit::Failed } else { Exit::Done })
}

/// Returns the responses of the load balancer, or why they are unknown.
async fn read_responses(
    since: Timestamp,
    observation: &Observation,
    subject: Subject<'_>,
) -> Result<Vec<Responses>, String> {
    let step = subject.spec().timing.metrics_step;
    let responses = read_recent_responses(subject.client(), observation, since, step);
    match timeout(RESPONSES_TIMEOUT, responses).await {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(_) => Err(format!("no metrics within {}", format_duration(RESPONSES_TIMEOUT))),
    }
}

/// Reads all logs to their end. Also returns the time of that end.
async fn read(
    mut collector: Collector,
    query: &LogQuery,
    observation: &Observation,
) -> (Digest, Timestamp) {
    let mut digest = Digest::default();
    let mut until = observation.at;
    while let Some(batch) = collector.next().await {
        for mut part in ParsedBatch::parts(batch, LineRules::new(&query.source, Some(observation)))
        {
            for parsed in &mut part.lines {
                until = until.max(parsed.line.at);
                if !contains_ignoring_case(&parsed.line.text, &query.grep) {
                    parsed.facts = LineFacts::default();
                }
            }
            digest.add(&part);
        }
    }
    (digest, until)
}

struct SummaryOutput {
    summary: Summary,
    caveats: Vec<Caveat>,
    notices: Notices,
}

impl SummaryOutput {
    /// Returns the lines of the summary. The sentence about failures joins the previous line, which
    /// may report a gap in the logs, so that a script that reads only the first line sees it.
    fn sentences(&self, style: Option<Style>) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for Sentence { topic, claim, detail } in self.summary.sentences(&TimeZone::UTC) {
            let ink = match topic {
                Topic::Gap => Ink::Warning,
                Topic::Failures => Ink::Bad,
                Topic::Total | Topic::Traffic => Ink::Strong,
            };
            let text = style.map_or(claim.clone(), |style| style.paint(ink, &claim)) + &detail;
            match lines.last_mut() {
                Some(gap) if topic == Topic::Failures => *gap = format!("{gap}. {text}"),
                _ => lines.push(text),
            }
        }
        lines
    }

    fn document(&self) -> Value {
        let summary = &self.summary;
        let rows = |rows: &[Row]| rows.iter().map(|row| self.row_document(row)).collect::<Value>();
        let mut sentences = self.sentences(None).into_iter();
        let sentence = sentences.next();
        let notes = sentences.chain(self.caveats.iter().map(|caveat| caveat.text.clone()));
        json!({
            "sentence": sentence,
            "suspect": summary.suspect.as_ref().map(suspect_document),
            "since": summary.period.since,
            "until": summary.period.until,
            "shortened": summary.period.is_shortened,
            "notes": notes.collect::<Value>(),
            "total": self.counts_document(summary.total),
            "droplets": rows(&summary.droplets),
            "paths": rows(&summary.paths),
            "clients": rows(&summary.clients),
            "errors": summary.errors.iter().map(error_document).collect::<Value>(),
        })
    }

    fn row_document(&self, row: &Row) -> Value {
        let mut document = json!({ "name": row.key.is_some().then_some(&row.name) });
        match row.key {
            Some(RowKey::Droplet(id)) => {
                document["id"] = json!(id);
                document["complete"] = json!(!self.notices.lacks_lines(id));
            }
            Some(RowKey::Agent(_)) => document["kind"] = json!("agent"),
            Some(RowKey::Address(_)) => document["kind"] = json!("address"),
            _ => {}
        }
        for (name, value) in self.counts_document(row.counts).as_object().into_iter().flatten() {
            document[name] = value.clone();
        }
        document["p95_ms"] = json!(row.p95_ms.map(f32::round));
        document
    }

    /// Returns the counts as JSON. Zero requests become null, because a log may not list requests.
    fn counts_document(&self, counts: Counts) -> Value {
        let requests = (counts.requests > 0).then_some(counts.requests);
        let has_statuses = counts.with_status > 0;
        json!({
            "requests": requests,
            "per_second": requests.map(|count| self.summary.period.per_second(count)),
            "failed": has_statuses.then_some(counts.failed),
            "unanswered": has_statuses.then_some(counts.unanswered),
        })
    }

    fn text(&self, style: Style) -> String {
        let Summary { droplets, paths, clients, errors, total, .. } = &self.summary;
        let limit = if style.wide { usize::MAX } else { SHOWN_ROWS };

        let mut parts = vec![self.introduction(style)];
        for (title, rows) in [
            ("DROPLET", droplets),
            ("PATH", &Row::shorten(paths, limit)),
            ("CLIENT", &Row::shorten(clients, limit)),
        ] {
            if total.requests > 0 && !rows.is_empty() {
                parts.push(self.request_table(title, rows).render(style));
            }
        }
        if !errors.is_empty() {
            parts.push(self.error_table(limit).render(style));
        }
        if errors.len() > limit {
            parts.push("Pass --output wide to see rarer errors\n".to_owned());
        }
        parts.join("\n")
    }

    fn introduction(&self, style: Style) -> String {
        let period = self.summary.period;
        let length = format_duration(period.length());
        let reason = if period.is_shortened { ", shortened to what was read" } else { "" };
        let times = format!("{} to {} ({length}{reason})", period.since, period.until);

        let mut lines = self.sentences(Some(style));
        lines.push(style.paint(Ink::Faint, &times));
        for Caveat { level, text } in &self.caveats {
            let ink = match level {
                Level::Error => Ink::Bad,
                Level::Warning => Ink::Warning,
                Level::Info | Level::Done => Ink::Faint,
            };
            lines.push(style.paint(ink, text));
        }
        let width = style.width.unwrap_or(usize::MAX);
        lines.iter().flat_map(|line| wrap_words(line, width)).map(|line| line + "\n").collect()
    }

    fn request_table(&self, title: &'static str, rows: &[Row]) -> TextTable {
        let titles = [title, "REQUESTS", "RATE", "5XX", "UNANSWERED", "P95"];
        let mut table = TextTable::new(&titles).fitted(title, &["RATE"]);
        for row in rows {
            let counts = row.counts;
            let requests = (counts.requests > 0).then_some(counts.requests);
            table.row(vec![
                plain(row.label()),
                or_unknown(requests.map(group_digits)),
                or_unknown(requests.map(|count| self.summary.period.format_rate(count))),
                share_cell(counts, counts.failed),
                share_cell(counts, counts.unanswered),
                plain(row.format_p95().unwrap_or_default()),
            ]);
        }

        if self.summary.total.unanswered == 0 {
            table = table.without("UNANSWERED");
        }
        if rows.iter().all(|row| row.p95_ms.is_none()) {
            table = table.without("P95");
        }
        table
    }

    fn error_table(&self, limit: usize) -> TextTable {
        let spans_days = self.summary.period.length().as_secs() >= 24 * 3600;
        let time_format = if spans_days { "%F %R" } else { "%T" };
        let mut table =
            TextTable::new(&["COUNT", "SINCE", "ON", "PROGRAM", "ERROR"]).wrapped("ERROR");
        for error in self.summary.errors.iter().take(limit) {
            let since = match error.started_at {
                Some(at) => at.strftime(time_format).to_string(),
                None => "the start".to_owned(),
            };
            table.row(vec![
                plain(group_digits(error.count)),
                plain(since),
                plain(error.place.to_string()),
                plain(&error.program),
                plain(&error.pattern),
            ]);
        }
        if self.summary.errors.iter().all(|error| error.program.is_empty()) {
            table = table.without("PROGRAM");
        }
        table
    }
}

fn share_cell(counts: Counts, failures: usize) -> Cell {
    match counts.share(failures).map(format_share) {
        Some(share) if counts.is_notable(failures) => colored(share, Ink::Bad),
        share => or_unknown(share),
    }
}

fn suspect_document(suspect: &Suspect) -> Value {
    match suspect {
        Suspect::Droplets { names, .. } => json!({ "kind": "droplets", "names": names }),
        Suspect::Path { name, .. } => json!({ "kind": "path", "names": [name] }),
        Suspect::Widespread { place, .. } => json!({ "kind": "widespread", "names": place.names }),
        Suspect::Client(client) => json!({ "kind": "client", "names": [client.name] }),
    }
}

fn error_document(error: &ErrorRow) -> Value {
    json!({
        "pattern": error.pattern,
        "example": error.example,
        "program": (!error.program.is_empty()).then_some(&error.program),
        "count": error.count,
        "droplets": error.place.names,
        "first_at": error.first_at,
        "last_at": error.last_at,
    })
}
