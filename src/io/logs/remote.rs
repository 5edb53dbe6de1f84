//! Reads a droplet's log over SSH, and connects again if that fails.

use std::sync::Arc;

use futures::future::BoxFuture;
use tokio::time::timeout;

use super::parse::{LineParser, Purpose};
use super::stream::{LogStream, PAST_TIMEOUT, StreamEnd, report_missing_times};
use super::{LogEnd, LogNotice, LogQuery, LogReader, LogSink, script};
use crate::io::ssh::{Reconnect, Ssh, SshError};
use crate::model::cluster::{Droplet, LogSource, owning_cluster};

impl LogReader for Ssh {
    fn read(&self, droplet: Droplet, query: LogQuery, sink: LogSink) -> BoxFuture<'static, ()> {
        Box::pin(read_with_retries(self.clone(), droplet, query, sink, Purpose::Lines))
    }
}

/// A reader for the summary, which adds rotated files and, by default, the logs of web servers. It also
/// reports the lines that don't match the search, because only all lines show where a log was cut.
pub(crate) struct SummaryReader(pub Ssh);

impl LogReader for SummaryReader {
    fn read(&self, droplet: Droplet, query: LogQuery, sink: LogSink) -> BoxFuture<'static, ()> {
        Box::pin(read_with_retries(self.0.clone(), droplet, query, sink, Purpose::Summary))
    }
}

async fn read_with_retries(
    ssh: Ssh,
    droplet: Droplet,
    mut query: LogQuery,
    sink: LogSink,
    purpose: Purpose,
) {
    let is_clone = droplet.tags.iter().any(|tag| owning_cluster(tag).is_some());
    if is_clone {
        // Lines from before the clone's creation were copied with its snapshot.
        query.since = query.since.max(droplet.created_at);
    }

    let search = query.grep.clone();
    if purpose == Purpose::Summary {
        query.grep.clear();
    }

    let mut reconnect = Reconnect::default();
    loop {
        let end = match read(&ssh, &droplet, &mut query, &search, &sink, purpose).await {
            Ok(code) => LogNotice::Exited(code),
            Err(error) => LogNotice::Unreachable(error),
        };

        let has_failed = end.is_failure();

        // A query with an end gets one attempt, whose end is only reported if it has failed.
        if query.end != LogEnd::Never {
            if has_failed {
                sink.notify(end).await;
            }
            return;
        }

        sink.notify(end).await;
        if !has_failed {
            return;
        }
        reconnect.wait().await;
    }
}

/// Connects once, and returns the exit code of the script. Afterwards, the query starts after the
/// last line.
async fn read(
    ssh: &Ssh,
    droplet: &Droplet,
    query: &mut LogQuery,
    search: &str,
    sink: &LogSink,
    purpose: Purpose,
) -> Result<i32, SshError> {
    let command = match purpose {
        Purpose::Lines => script::command(query),
        Purpose::Summary => script::command_for_summary(query),
    };
    let mut process = ssh.start_stream(droplet, &command).await?;
    let first_line = timeout(PAST_TIMEOUT, process.output.next()).await.ok().flatten();
    let parser = first_line
        .and_then(|line| LineParser::new(query.source.clone(), Arc::clone(&sink.origin), &line));
    let Some(mut parser) = parser else {
        return Err(SshError::Connection("cannot run `sh` and `date` there".to_owned()));
    };
    parser.purpose = purpose;
    search.clone_into(&mut parser.search);
    sink.notify(LogNotice::Connected).await;

    let mut stream = LogStream { output: &mut process.output, parser, query, sink, newest: None };
    let end = stream.read().await;
    let LogStream { parser, newest, .. } = stream;
    if let Some(newest) = newest {
        query.continue_after(newest);
    }
    if end == StreamEnd::Open {
        // The script still runs, but no more of its lines are needed.
        return Ok(0);
    }

    let code = process.finish(PAST_TIMEOUT).await.exit?;
    // What a failed command has printed is its error, and no log.
    let is_failed_command = code != 0 && matches!(query.source, LogSource::Command(_));
    if !is_failed_command {
        report_missing_times(&parser, &query.source, sink).await;
    }
    Ok(code)
}
