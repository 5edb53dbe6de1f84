//! The result of a rehearsal, as text and as JSON. People can publish it, so it has no names,
//! addresses or IDs, and no text from the API.

use std::fmt::Write;
use std::time::Duration;

use serde_json::{Value, json};

use super::{Rehearsal, last_phase};
use crate::app::commands::scaling::scale::is_done;
use crate::app::commands::text::{TextTable, plain};
use crate::app::program::console::Style;
use crate::app::program::session::Session;
use crate::control::doctor::rehearse::{
    Durations, Findings, RefusalSummary, RemovalErrors, Step, TagRoom, Timeout, compare,
};
use crate::control::scaling::{Phase, ServerErrors};
use crate::control::worker::Evaluation;
use crate::model::cluster::format_duration;

const HEALTH_IS_LATE: &str = "`health` needs less time than the first healthy result took, because \
                              dropscale adds two samples to that timeout for late results.\n";

pub(super) struct RehearsalReport<'a> {
    is_done: bool,
    is_clone_suspected: bool,
    server_errors: ServerErrors,
    failed_in: Option<Phase>,
    /// The smallest disk that the snapshot fits on: a large one takes longer to restore.
    snapshot_gib: u64,
    durations: Durations,
    timeouts: Vec<Timeout>,
    findings: &'a Findings,
}

impl<'a> RehearsalReport<'a> {
    pub fn new(
        rehearsal: &Rehearsal,
        findings: &'a Findings,
        durations: Durations,
        evaluation: &Evaluation,
        session: &Session,
    ) -> Self {
        let failed = rehearsal.failed_operation();
        let failed_in = match failed {
            Some(operation) if !is_done(operation) => last_phase(operation),
            _ => None,
        };
        let snapshot = evaluation.observation.snapshot.as_ref();
        Self {
            is_done: failed.is_none(),
            is_clone_suspected: rehearsal.suspicion.is_some(),
            server_errors: rehearsal.server_errors.clone(),
            failed_in,
            snapshot_gib: snapshot.map_or(0, |snapshot| snapshot.min_disk_gib),
            timeouts: compare(&durations, &session.spec().timing),
            durations,
            findings,
        }
    }

    pub fn document(&self) -> Value {
        let steps: Vec<Value> = self
            .durations
            .iter()
            .map(|(step, duration)| json!({ "step": step, "seconds": seconds(*duration) }))
            .collect();
        let Findings { tag_room, removal_errors, refusals, .. } = self.findings;
        json!({
            "success": self.is_done && !self.is_clone_suspected && !self.findings.has_obstacle(),
            "server_errors": self.server_errors.word(),
            "version": env!("CARGO_PKG_VERSION"),
            "failed_in": self.failed_in,
            "snapshot_gib": self.snapshot_gib,
            "steps": steps,
            "timeouts": self.timeouts.iter().map(timeout_document).collect::<Vec<_>>(),
            "tags": tag_room.as_ref().map(tags_document),
            "refused_writes": refusals.iter().map(refusal_document).collect::<Vec<_>>(),
            "removal_errors": removal_errors.unwrap_or(RemovalErrors::Unknown).word(),
        })
    }

    pub fn text(&self, style: Style) -> String {
        let version = env!("CARGO_PKG_VERSION");
        let result = if self.is_done && self.is_clone_suspected {
            "added a clone and removed it again, but new clones may not work".to_owned()
        } else if self.is_done && self.findings.has_obstacle() {
            "added a clone and removed it again, but later scaling may fail".to_owned()
        } else if self.is_done {
            "added a clone and removed it again".to_owned()
        } else if let Some(phase) = self.failed_in {
            format!("failed to add a clone and remove it again ({})", phase.describe())
        } else {
            "failed to add a clone and remove it again".to_owned()
        };
        // The remark itself can quote the API.
        let errors =
            if self.server_errors.remark().is_some() { " Server errors are unknown." } else { "" };
        let mut summary = format!(
            "dropscale {version} {result}.{errors} The snapshot needs a disk of {} GiB.\n",
            self.snapshot_gib
        );
        if let Some(room) = &self.findings.tag_room {
            summary += &style.wrap(&describe_tag_room(room));
        }
        if let Some(errors) = self.findings.removal_errors {
            summary += &style.wrap(describe_removal(errors));
        }

        let mut parts = vec![summary];
        if !self.findings.refusals.is_empty() {
            parts.push(self.refusal_table(style));
        }
        parts.extend([self.tables(style), self.proposals()]);
        parts.join("\n")
    }

    fn refusal_table(&self, style: Style) -> String {
        let mut table = TextTable::new(&["REFUSED WRITE", "STATUS", "RESULT"]);
        for RefusalSummary { write, end, error } in &self.findings.refusals {
            let status = error.status.map_or_default(|status| status.to_string());
            table.row(vec![plain(*write), plain(status), plain(end.describe())]);
        }
        table.render(style)
    }

    fn proposals(&self) -> String {
        let mut settings = String::new();
        for Timeout { setting, proposed, .. } in &self.timeouts {
            if let Some(proposed) = proposed {
                let _ = writeln!(settings, "{setting} = \"{}\"", format_duration(*proposed));
            }
        }
        if settings.is_empty() {
            return "The configured timeouts fit this account.\n".to_owned();
        }
        format!("Better timeouts for the section [clusters.NAME.timing]:\n{settings}")
    }

    fn tables(&self, style: Style) -> String {
        let mut steps = TextTable::new(&["STEP", "TIME"]);
        for (step, duration) in &self.durations {
            steps.row(vec![plain(step.describe()), plain(format_duration(*duration))]);
        }

        let mut timeouts = TextTable::new(&["TIMEOUT", "CONFIGURED", "NEEDED"]);
        for timeout in &self.timeouts {
            timeouts.row(vec![
                plain(timeout.setting),
                plain(format_duration(timeout.configured)),
                plain(format_duration(timeout.needed)),
            ]);
        }

        let mut parts = vec![steps.render(style), timeouts.render(style)];
        if self.durations.contains_key(&Step::Health) {
            parts.push(style.wrap(HEALTH_IS_LATE));
        }
        parts.join("\n")
    }
}

fn describe_tag_room(room: &TagRoom) -> String {
    let TagRoom { needed, reached, .. } = room;
    if room.is_enough() {
        return format!("A droplet can have the {needed} tags that scaling may need.\n");
    }
    format!("The clone only got {reached} of the {needed} tags that scaling may need.\n")
}

fn describe_removal(errors: RemovalErrors) -> &'static str {
    match errors {
        RemovalErrors::NotRisen => "Server errors did not rise during the removal.\n",
        RemovalErrors::Risen => "Server errors rose during the removal.\n",
        RemovalErrors::TooFewRequests => {
            "There were too few requests to tell whether the removal caused server errors.\n"
        }
        RemovalErrors::Unknown => "It is unknown whether the removal caused server errors.\n",
    }
}

fn tags_document(room: &TagRoom) -> Value {
    json!({ "needed": room.needed, "reached": room.reached })
}

fn refusal_document(refusal: &RefusalSummary) -> Value {
    json!({ "write": refusal.write, "status": refusal.error.status, "result": refusal.end.word() })
}

fn timeout_document(timeout: &Timeout) -> Value {
    json!({
        "setting": timeout.setting,
        "configured": seconds(timeout.configured),
        "needed": seconds(timeout.needed),
        "proposed": timeout.proposed.map(format_duration),
    })
}

/// Returns a duration in seconds, rounded to milliseconds.
fn seconds(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1000.0).round() / 1000.0
}
