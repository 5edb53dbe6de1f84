//! Reads the output of one connection: first the past, limited to a number of lines, and then new
//! lines, limited to a rate.

use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, timeout_at};

use super::parse::{FILE_HEADING, LineParser, message};
use super::past::PastLines;
use super::script::PAST_ENDS;
use super::{LogEnd, LogLine, LogNotice, LogQuery, LogReport, LogSink, MAX_LINES_PER_SECOND};
use crate::io::ssh::{LineReader, MAX_LINE_KIB, SshError};
use crate::model::cluster::{LogSource, short_list};
use crate::util::text::contains_ignoring_case;

const SECOND: Duration = Duration::from_secs(1);

/// The longest time for reading the past.
pub const PAST_TIMEOUT: Duration = Duration::from_secs(30);

/// How long an endless output may take to start.
const FIRST_LINE_TIMEOUT: Duration = Duration::from_secs(10);

/// The reason why reading has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamEnd {
    /// The output has ended.
    Closed,
    /// The output is still open, but a deadline or the end of the requested lines was reached.
    Open,
}

/// When to stop waiting for more lines of the past.
struct PastDeadline {
    current: Instant,
    /// The end of [`PAST_TIMEOUT`].
    limit: Instant,
    /// The pause that ends the past. `None` if the output ends by itself.
    longest_pause: Option<Duration>,
}

impl PastDeadline {
    fn new(longest_pause: Option<Duration>) -> Self {
        let limit = Instant::now() + PAST_TIMEOUT;
        let current = match longest_pause {
            Some(_) => Instant::now() + FIRST_LINE_TIMEOUT,
            None => limit,
        };
        Self { current, limit, longest_pause }
    }

    fn restart_pause(&mut self) {
        if let Some(pause) = self.longest_pause {
            self.current = self.limit.min(Instant::now() + pause);
        }
    }

    fn is_at_limit(&self) -> bool {
        Instant::now() >= self.limit
    }
}

/// The output of one connection.
pub struct LogStream<'a> {
    pub output: &'a mut LineReader,
    pub parser: LineParser,
    pub query: &'a LogQuery,
    pub sink: &'a LogSink,
    /// The time of the newest line that was read.
    pub newest: Option<Timestamp>,
}

impl LogStream<'_> {
    /// Reports the requested lines.
    pub async fn read(&mut self) -> StreamEnd {
        if self.read_past().await == StreamEnd::Closed {
            return StreamEnd::Closed;
        }
        report_missing_times(&self.parser, &self.query.source, self.sink).await;
        if self.query.end == LogEnd::Never { self.follow().await } else { StreamEnd::Open }
    }

    /// Returns the pause after which the existing lines count as complete. An output that never
    /// ends needs one, unless the script marks where they end.
    fn longest_pause(&self) -> Option<Duration> {
        match (self.query.end, &self.query.source) {
            _ if self.parser.is_past_marked() => None,
            (LogEnd::Never, _) => Some(SECOND / 2),
            (_, LogSource::Command(_)) => Some(SECOND * 2),
            _ => None,
        }
    }

    async fn read_past(&mut self) -> StreamEnd {
        let mut deadline = PastDeadline::new(self.longest_pause());
        let mut past = PastLines::new(self.parser.is_past_marked());
        let mut is_first_line = true;

        let end = loop {
            let text = match self.next_before(deadline.current).await {
                Ok(text) => text,
                Err(end) => break end,
            };
            if self.parser.is_past_marked() && text == PAST_ENDS {
                break StreamEnd::Open;
            }
            for line in self.parse(&text).await {
                // In an endless output, the past lasts for as long as old lines keep coming.
                let is_old = line.at.as_second() < self.parser.connected_at.as_second();
                if is_first_line || is_old {
                    deadline.restart_pause();
                }
                is_first_line = false;
                past.add(line, self.query);
            }
        };

        if self.query.end != LogEnd::Never {
            for line in self.parser.finish() {
                past.add(line, self.query);
            }
        }

        let has_timed_out = end == StreamEnd::Open && deadline.is_at_limit();
        if has_timed_out && (self.query.end != LogEnd::Never || self.parser.is_past_marked()) {
            self.sink.notify(LogNotice::Unreachable(SshError::NoResponse(PAST_TIMEOUT))).await;
        }
        past.report(&self.parser.cuts, self.query, self.sink).await;
        end
    }

    async fn follow(&mut self) -> StreamEnd {
        while self.follow_for_a_second().await == StreamEnd::Open {}
        StreamEnd::Closed
    }

    async fn follow_for_a_second(&mut self) -> StreamEnd {
        let deadline = Instant::now() + SECOND;
        let grep = &self.query.grep;
        let mut count = 0;

        let end = loop {
            let text = match self.next_before(deadline).await {
                Ok(text) => text,
                Err(end) => break end,
            };

            // Counting a flood costs much less than parsing it.
            let needs_parsing =
                count < MAX_LINES_PER_SECOND || !grep.is_empty() || text.starts_with(FILE_HEADING);
            if needs_parsing {
                let room = MAX_LINES_PER_SECOND.saturating_sub(count);
                count += self.send_matching(&text, room).await;
            } else if !text.is_empty() {
                count += 1;
            }
        };

        if count > MAX_LINES_PER_SECOND {
            self.sink.notify(LogNotice::Skipped(count - MAX_LINES_PER_SECOND)).await;
        }
        end
    }

    /// Sends at most `room` of the lines that match the query. Returns how many match.
    async fn send_matching(&mut self, text: &str, room: usize) -> usize {
        let mut lines = self.parse(text).await;
        lines.retain(|line| contains_ignoring_case(&line.text, &self.query.grep));

        let matching = lines.len();
        for line in lines.into_iter().take(room) {
            self.sink.send(LogReport::Line(line)).await;
        }
        matching
    }

    async fn next_before(&mut self, deadline: Instant) -> Result<String, StreamEnd> {
        if let Some(text) = self.output.next_buffered() {
            return Ok(text);
        }
        // `timeout_at` ignores its deadline while a line is ready.
        if Instant::now() >= deadline {
            return Err(StreamEnd::Open);
        }
        match timeout_at(deadline, self.output.next()).await {
            Ok(Some(text)) => Ok(text),
            Ok(None) => Err(StreamEnd::Closed),
            Err(_) => Err(StreamEnd::Open),
        }
    }

    async fn parse(&mut self, text: &str) -> Vec<LogLine> {
        let parsed = self.parser.parse(text);
        while let Some(notice) = self.parser.take_notice() {
            self.sink.notify(notice).await;
        }

        match parsed {
            Ok(lines) => {
                if let Some(last) = lines.last()
                    && self.newest.is_none_or(|newest| newest < last.at)
                {
                    self.newest = Some(last.at);
                }
                self.report_unsearched(&lines).await;
                lines
            }
            // An entry of the systemd journal is no valid JSON without its end.
            Err(_) if self.output.was_cut() => {
                let text = format!("skipping entries that are larger than {MAX_LINE_KIB} KiB");
                self.sink.notify(message(&text)).await;
                Vec::new()
            }
            Err(notice) => {
                self.sink.notify(notice).await;
                Vec::new()
            }
        }
    }

    /// Says if the line that was just read may have matched the search in the part that it has lost.
    async fn report_unsearched(&mut self, lines: &[LogLine]) {
        let may_be_missed = |line: &LogLine| {
            line.at >= self.query.since && !contains_ignoring_case(&line.text, &self.parser.search)
        };
        if self.output.was_cut() && lines.iter().any(may_be_missed) {
            let text = format!("only the first {MAX_LINE_KIB} KiB of some lines were searched");
            self.sink.notify(message(&text)).await;
        }
    }
}

/// Warns once about each log without time stamps, whose old lines are shown as new.
pub async fn report_missing_times(parser: &LineParser, source: &LogSource, sink: &LogSink) {
    let paths: Vec<&str> =
        parser.sources_without_times().filter(|path| sink.note_missing_times(path)).collect();
    if paths.is_empty() {
        return;
    }

    let place = match source {
        LogSource::Command(_) => "the output of the log command".to_owned(),
        _ => short_list(&paths, |path| *path),
    };
    let text = format!("cannot read the times in {place}, so old lines are shown as new");
    sink.notify(message(&text)).await;
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tokio::io::{AsyncWriteExt, duplex};
    use tokio::sync::mpsc;
    use tokio::time::sleep;

    use super::*;
    use crate::io::logs::LogOrigin;
    use crate::model::cluster::Droplet;

    /// Reads a command that writes three old lines, and `later` after five seconds.
    async fn read(end: LogEnd, grep: &str, later: String) -> (StreamEnd, Vec<String>) {
        let (mut writer, reader) = duplex(1 << 20);
        tokio::spawn(async move {
            writer
                .write_all(b"1970-01-01 00:00:03 c\n1970-01-01 00:00:01 a\n1970-01-01 00:00:02 b\n")
                .await?;
            sleep(SECOND * 5).await;
            writer.write_all(later.as_bytes()).await
        });
        let (reports, mut received) = mpsc::channel(10_000);
        let origin = LogOrigin::new(&Droplet::example(1, "web"));
        let sink = &LogSink { origin, reports, without_times: Arc::default() };
        let source = LogSource::Command(String::new());
        let mut parser =
            LineParser::new(source.clone(), sink.origin.clone(), "600 +0000 0").unwrap();
        grep.clone_into(&mut parser.search);
        let query = &LogQuery {
            source,
            since: Timestamp::UNIX_EPOCH,
            end,
            grep: grep.to_owned(),
            max_past_lines: 2,
        };
        let end =
            LogStream { output: &mut LineReader::new(reader), parser, query, sink, newest: None }
                .read()
                .await;
        let texts =
            std::iter::from_fn(|| received.try_recv().ok()).map(|(_, report)| match report {
                LogReport::Past(lines) => lines.into_iter().map(|line| line.text).collect(),
                LogReport::Line(line) => line.text,
                LogReport::Notice(notice) => format!("{notice:?}"),
            });
        (end, texts.collect())
    }

    #[tokio::test(start_paused = true)]
    async fn an_endless_command_is_read_until_its_past_ends() {
        let (end, texts) = read(LogEnd::Now, "", "new\n".to_owned()).await;
        assert_eq!((end, texts.join(" ").as_str()), (StreamEnd::Open, "Truncated(2) bc"));
        assert_eq!(
            read(LogEnd::At(Timestamp::from_second(2).unwrap()), "", String::new()).await.1,
            ["ab"]
        );
    }

    /// Returns the notices about two droplets that write this output, and then stay silent.
    async fn notices(source: LogSource, output: &str) -> Vec<String> {
        let (reports, mut received) = mpsc::channel(100);
        let origin = LogOrigin::new(&Droplet::example(1, "web"));
        let sink = &LogSink { origin, reports, without_times: Arc::default() };
        let query = &LogQuery {
            source: source.clone(),
            since: Timestamp::UNIX_EPOCH,
            end: LogEnd::Never,
            grep: String::new(),
            max_past_lines: 100,
        };

        for _ in 0..2 {
            let (mut writer, reader) = duplex(1 << 20);
            writer.write_all(output.as_bytes()).await.unwrap();
            let output = &mut LineReader::new(reader);
            let parser =
                LineParser::new(source.clone(), sink.origin.clone(), "600 +0000 0").unwrap();
            let mut stream = LogStream { output, parser, query, sink, newest: None };
            timeout_at(Instant::now() + PAST_TIMEOUT, stream.read()).await.unwrap_err();
        }

        let mut notices = Vec::new();
        while let Ok((_, report)) = received.try_recv() {
            if let LogReport::Notice(notice) = report {
                notices.push(notice.to_string());
            }
        }
        notices
    }

    #[tokio::test(start_paused = true)]
    async fn a_source_without_times_is_reported_once() {
        let files = "==> /a <==\n1970-01-01 00:00:01 a\n==> /b <==\nb\nc\n";
        assert_eq!(
            notices(LogSource::Files(Vec::new()), files).await,
            ["cannot read the times in /b, so old lines are shown as new"]
        );
        assert_eq!(
            notices(LogSource::Command(String::new()), "a\nb\n").await,
            [
                "cannot read the times in the output of the log command, so old lines are shown as new"
            ]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn stack_traces_and_empty_files_are_not_reported() {
        let earlier_time = "dropscale-says sample starts\n1970-01-01 00:00:01 failed\n  at a\n\
                            dropscale-says changed 1 /a\n==> /a <==\n  at a\n";
        for output in ["==> /a <==\n", "==> /a <==\n  at a\n1970-01-01 00:00:01 b\n", earlier_time]
        {
            assert_eq!(notices(LogSource::Files(Vec::new()), output).await, [""; 0], "{output}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn every_line_of_a_flood_is_reported_or_counted() {
        let (_, texts) = read(LogEnd::Never, "", "x\n".repeat(5000)).await;
        assert_eq!(texts.iter().filter(|text| *text == "x").count(), 1000);
        assert_eq!(texts.last().unwrap(), "Skipped(4000)");
    }

    #[tokio::test(start_paused = true)]
    async fn a_search_finds_its_line_in_a_flood() {
        assert_eq!(
            read(LogEnd::Never, "needle", "x\n".repeat(5000) + "Needle\n").await.1,
            ["", "Needle"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_search_says_when_a_line_is_too_long_for_it() {
        let line = format!("{} needle\n", "x".repeat(MAX_LINE_KIB * 1024));
        let notice = r#"Message("only the first 256 KiB of some lines were searched")"#;
        assert_eq!(read(LogEnd::Never, "needle", line).await.1, ["", notice]);
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_of_the_journal_that_is_too_large_is_reported() {
        let message = "x".repeat(MAX_LINE_KIB * 1024);
        let entry = format!("{{\"__REALTIME_TIMESTAMP\":\"7\",\"MESSAGE\":\"{message}\"}}\n");
        let notices = notices(LogSource::default(), &entry).await;
        assert_eq!(notices, ["skipping entries that are larger than 256 KiB"; 2]);
    }
}
