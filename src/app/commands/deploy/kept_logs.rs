//! What `--keep-logs` prints after a release.

use std::time::Duration;

use crate::app::program::console::{Console, safe};
use crate::app::program::session::Session;
use crate::io::logs::Severity;
use crate::model::cluster::last;

/// The errors that are printed of each failed clone.
const MAX_ERROR_LINES: usize = 10;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(2);

const NONE_READ: &str = "no log lines were kept, because this command has removed no failed \
                         clone. If autoscaling on another machine did, that keeps them with \
                         `record = true`";

/// Prints the errors among the final logs, and says whether those were kept.
pub fn report(are_expected: bool, session: &Session, console: Console) {
    let all = session.final_logs.take();
    if all.is_empty() && are_expected {
        console.warn(NONE_READ);
    }
    let problem = session.recorder.as_ref().map_or(
        Some("`journal = false` turns the recording off".to_owned()),
        |recorder| {
            recorder.flush(FLUSH_TIMEOUT);
            recorder.problem()
        },
    );
    for words in all {
        let summary = match problem.as_ref().filter(|_| words.lines().next().is_some()) {
            Some(why) => format!("The final logs of {} cannot be kept: {why}", words.name),
            None => words.summary(),
        };
        let errors: Vec<&str> =
            words.lines().filter(|line| Severity::of_text(line) == Severity::Error).collect();
        let lines = last(&errors, MAX_ERROR_LINES)
            .iter()
            .map(|line| format!("\n  {}", safe(line, console.style)));
        console.warn(&(safe(&summary, console.style) + &lines.collect::<String>()));
    }
}
