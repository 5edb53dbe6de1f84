//! Reads the end of a droplet's log once, within a fixed time and size.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::timeout;

use super::formats::without_colors;
use super::script::{self, CLOUD_INIT_LINES, FINAL_LOG_LINES, LOG_FOLLOWS};
use crate::io::ssh::{Ssh, SshError, check_running};
use crate::model::cluster::{Droplet, LogSource, format_duration};
use crate::util::text::{clean, fit};

const MAX_LINE_WIDTH: usize = 500;

/// The ends of a droplet's log, and of the output of cloud-init.
pub struct FetchedFinalLogs {
    pub log: Vec<String>,
    pub cloud_init: Vec<String>,
    /// Why lines may be missing.
    pub problem: Option<String>,
}

/// Fetches the last lines of a droplet's log and of cloud-init's output. If the log command never
/// ends, the result has what it printed within `limit`.
pub async fn fetch_final_logs(
    ssh: &Ssh,
    droplet: &Droplet,
    source: &LogSource,
    limit: Duration,
) -> FetchedFinalLogs {
    let mut output = FinalOutput::default();
    let end = timeout(limit, output.read(ssh, droplet, source)).await;

    let problem = match end {
        Ok(Err(ssh_error)) => Some(ssh_error.to_string()),
        _ if !output.log.is_empty() => None,
        _ if output.has_log_started => {
            Some("the log is empty, or the SSH user may not read it".to_owned())
        }
        Err(_timed_out) => Some(format!("no answer within {}", format_duration(limit))),
        Ok(Ok(())) => Some("the key may be restricted to another command".to_owned()),
    };
    FetchedFinalLogs {
        log: printable(&output.log),
        cloud_init: printable(&output.cloud_init),
        problem,
    }
}

/// What the script for final logs has printed so far.
#[derive(Default)]
struct FinalOutput {
    cloud_init: VecDeque<String>,
    has_log_started: bool,
    log: VecDeque<String>,
}

impl FinalOutput {
    async fn read(
        &mut self,
        ssh: &Ssh,
        droplet: &Droplet,
        source: &LogSource,
    ) -> Result<(), SshError> {
        check_running(droplet)?;
        let mut process = ssh.start_stream(droplet, &script::final_logs(source)).await?;

        while let Some(line) = process.output.next().await {
            if self.has_log_started {
                keep(&mut self.log, line, FINAL_LOG_LINES);
            } else if line == LOG_FOLLOWS {
                self.has_log_started = true;
            } else {
                keep(&mut self.cloud_init, line, CLOUD_INIT_LINES);
            }
        }
        Ok(())
    }
}

fn printable(lines: &VecDeque<String>) -> Vec<String> {
    lines.iter().map(|line| fit(&clean(&without_colors(line)), MAX_LINE_WIDTH)).collect()
}

fn keep(lines: &mut VecDeque<String>, line: String, most: usize) {
    if line.trim().is_empty() {
        return;
    }
    lines.push_back(line);
    if lines.len() > most {
        lines.pop_front();
    }
}
