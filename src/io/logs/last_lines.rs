//! Reads the end of a droplet's log once, within a fixed time and size.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::timeout;

use super::formats::without_colors;
use super::script::{self, CLOUD_INIT_LINES, LAST_LINES, LOG_FOLLOWS};
use crate::io::ssh::{Ssh, SshError, check_running};
use crate::model::cluster::{Droplet, LogSource, format_duration};
use crate::util::text::{clean, fit};

const MAX_LINE_WIDTH: usize = 500;

/// The ends of a droplet's log, and of the output of cloud-init.
pub struct LastLines {
    pub log: Vec<String>,
    pub cloud_init: Vec<String>,
    /// Why lines may be missing.
    pub problem: Option<String>,
}

/// A command that follows its log never ends. Then the result is what it has printed until the
/// limit.
pub async fn read_last_lines(
    ssh: &Ssh,
    droplet: &Droplet,
    source: &LogSource,
    limit: Duration,
) -> LastLines {
    let (mut cloud_init, mut log) = (VecDeque::new(), None);
    let read = async {
        check_running(droplet)?;
        let mut process = ssh.start_stream(droplet, &script::last_lines(source)).await?;
        while let Some(line) = process.output.next().await {
            match &mut log {
                None if line == LOG_FOLLOWS => log = Some(VecDeque::new()),
                None => keep(&mut cloud_init, line, CLOUD_INIT_LINES),
                Some(log) => keep(log, line, LAST_LINES),
            }
        }
        Ok::<(), SshError>(())
    };
    let end = timeout(limit, read).await;
    let problem = match (end, &log) {
        (Ok(Err(error)), _) => Some(error.to_string()),
        (Err(_), None) => Some(format!("no answer within {}", format_duration(limit))),
        (Ok(Ok(())), None) => Some("the key may be restricted to another command".to_owned()),
        (_, Some(log)) => {
            log.is_empty().then(|| "the log is empty, or the SSH user may not read it".to_owned())
        }
    };
    let printable = |lines: VecDeque<String>| {
        lines.iter().map(|line| fit(&clean(&without_colors(line)), MAX_LINE_WIDTH)).collect()
    };
    LastLines {
        log: printable(log.unwrap_or_default()),
        cloud_init: printable(cloud_init),
        problem,
    }
}

fn keep(lines: &mut VecDeque<String>, line: String, most: usize) {
    if !line.trim().is_empty() {
        lines.drain(..(lines.len() + 1).saturating_sub(most));
        lines.push_back(line);
    }
}
