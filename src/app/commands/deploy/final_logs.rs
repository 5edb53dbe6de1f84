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
    let all_logs = session.final_logs.take();
    if all_logs.is_empty() && are_expected {
        console.warn(NONE_READ);
    }

    let problem = flush_recording(session);
    for logs in all_logs {
        let has_lines = logs.lines().next().is_some();
        let summary = match &problem {
            Some(why) if has_lines => {
                format!("The final logs of {} cannot be kept: {why}", logs.name)
            }
            _ => logs.summary(),
        };

        let errors: Vec<&str> =
            logs.lines().filter(|line| Severity::of_text(line) == Severity::Error).collect();
        let mut lines = vec![safe(&summary, console.style)];
        lines.extend(last(&errors, MAX_ERROR_LINES).iter().map(|line| safe(line, console.style)));
        console.warn(&lines.join("\n  "));
    }
}

/// Writes the recording to disk. Returns the problem if that is impossible.
fn flush_recording(session: &Session) -> Option<String> {
    let Some(recorder) = &session.recorder else {
        return Some("`journal = false` turns the recording off".to_owned());
    };
    recorder.flush(FLUSH_TIMEOUT);
    recorder.problem()
}
