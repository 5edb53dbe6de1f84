//! Keeps the newest lines of a droplet's past, and says from when on they are complete.

use std::collections::BTreeMap;
use std::vec::Drain;

use super::parse::message;
use super::script::past_lines_to_read;
use super::{LogEnd, LogLine, LogNotice, LogQuery, LogReport, LogSink};
use crate::model::cluster::LogSource;
use crate::util::text::contains_ignoring_case;

const ERRORS_ARE_CUT: &str = "only the newest lines of the error logs were read";

/// A log that lacks its older lines, because it is too long or its rotated file was not read.
pub struct Cut {
    /// The end of the log's path.
    pub log: String,
    pub complete_since_s: i64,
    /// Whether no older file was found, so that the log may simply be new. Such a cut only adds a
    /// note, because a new clone would otherwise shorten the period for all droplets.
    pub is_beginning: bool,
}

impl Cut {
    /// Returns true if the log has at least a third of the droplet's requests. A cut in a small
    /// site's log must not shorten the period, which could hide an outage of the main site.
    fn is_of_main_log(&self, lines: &[LogLine]) -> bool {
        let mut own = 0;
        let mut of_files = 0;
        for run in runs_of_one_log(lines) {
            let source = &run[0].source;
            if source.contains('/') && !is_error_log(source) {
                let earlier = run.partition_point(|it| it.at.as_second() < self.complete_since_s);
                let later = run.len() - earlier;
                of_files += later;
                own += if source.ends_with(&self.log) { later } else { 0 };
            }
        }
        !is_error_log(&self.log) && own * 3 >= of_files
    }

    /// Returns true if the older lines were read as a log of their own, such as `access.1.log` or
    /// `old/access.log.1`. Such a log starts with the same word, and ends where this one begins.
    fn has_predecessor(&self, lines: &[LogLine]) -> bool {
        /// How long a server may still write to a rotated file after it has opened the new one.
        const OVERLAP_S: i64 = 5;

        let mut last_seconds = BTreeMap::new();
        for line in runs_of_one_log(lines).filter_map(<[_]>::last) {
            last_seconds.insert(line.source.as_str(), line.at.as_second());
        }
        last_seconds.into_iter().any(|(log, last_s)| {
            !log.ends_with(&self.log)
                && first_word_of_name(log) == first_word_of_name(&self.log)
                && last_s <= self.complete_since_s + OVERLAP_S
        })
    }
}

/// Groups neighbours from the same log, so that its name need not be examined for each line.
fn runs_of_one_log(lines: &[LogLine]) -> impl Iterator<Item = &[LogLine]> {
    lines.chunk_by(|line, next| line.source == next.source)
}

fn first_word_of_name(path: &str) -> Option<&str> {
    path.rsplit('/').next()?.split(['.', '-', '_']).next()
}

fn is_error_log(path: &str) -> bool {
    path.rsplit_once('/')
        .is_some_and(|(_, name)| name.contains("error") && !name.contains("access"))
}

/// The newest lines of the past that match a query.
#[derive(Default)]
pub struct PastLines {
    lines: Vec<LogLine>,
    has_web_logs: bool,
    /// Older lines of the journal, which those of a busy web server must not push out.
    spared: Vec<LogLine>,
    /// The lines of the web servers' error logs. In an outage, they must not push out the requests.
    errors: Vec<LogLine>,
    are_errors_cut: bool,
    searched: usize,
    matching: usize,
}

impl PastLines {
    pub fn new(has_web_logs: bool) -> Self {
        Self { has_web_logs, ..Self::default() }
    }

    pub fn add(&mut self, line: LogLine, query: &LogQuery) {
        if line.at < query.since {
            return;
        }
        let is_after_end = matches!(query.end, LogEnd::At(end) if line.at > end);
        // Only the lines of other logs are in `lines`, and a comparison is quicker than a search.
        let continues_log = self.lines.last().is_some_and(|last| last.source == line.source);
        if self.has_web_logs && !continues_log && is_error_log(&line.source) {
            if !is_after_end {
                self.add_error(line, query);
            }
            return;
        }

        self.searched += 1;
        if !is_after_end && contains_ignoring_case(&line.text, &query.grep) {
            self.matching += 1;
            self.lines.push(line);
        }

        // Trimming sorts the lines, so it waits until there are twice as many as needed.
        if self.lines.len() > query.max_past_lines * 2 {
            self.keep_newest(query.max_past_lines);
        }
    }

    fn add_error(&mut self, line: LogLine, query: &LogQuery) {
        self.errors.push(line);
        if self.errors.len() > max_error_lines(query) * 2 {
            self.keep_newest_errors(query);
        }
    }

    fn keep_newest_errors(&mut self, query: &LogQuery) {
        self.are_errors_cut |= drain_oldest(&mut self.errors, max_error_lines(query)).len() > 0;
    }

    /// Keeps the newest lines by time stamp. Files arrive one by one, so arrival order won't do.
    fn keep_newest(&mut self, count: usize) {
        let dropped = drain_oldest(&mut self.lines, count);
        if self.has_web_logs {
            self.spared.extend(dropped.filter(|line| !line.is_of_web_server()));
            drain_oldest(&mut self.spared, count);
        }
    }

    pub async fn report(mut self, cuts: &[Cut], query: &LogQuery, sink: &LogSink) {
        self.keep_newest(query.max_past_lines);
        if self.matching > query.max_past_lines {
            sink.notify(LogNotice::Truncated(query.max_past_lines)).await;
        } else if self.searched > past_lines_to_read(query)
            && !matches!(query.source, LogSource::Command(_))
        {
            sink.notify(LogNotice::Truncated(past_lines_to_read(query))).await;
        }

        // Older lines of the journal or of an error log hide where the requests were cut.
        let has_others = !self.spared.is_empty() || !self.errors.is_empty();
        if self.matching > query.max_past_lines
            && has_others
            && let Some(first) = self.lines.first()
        {
            // The cut can be in the middle of a second.
            sink.notify(LogNotice::CompleteSince(first.at.as_second() + 1)).await;
            self.lines.append(&mut self.spared);
        }
        for cut in cuts.iter().filter(|cut| cut.is_of_main_log(&self.lines)) {
            if !cut.is_beginning {
                sink.notify(LogNotice::CompleteSince(cut.complete_since_s)).await;
            } else if !cut.has_predecessor(&self.lines) {
                sink.notify(LogNotice::BeginsAt(cut.complete_since_s)).await;
            }
        }

        self.keep_newest_errors(query);
        if self.are_errors_cut {
            sink.notify(message(ERRORS_ARE_CUT)).await;
        }
        self.lines.append(&mut self.errors);
        self.lines.sort_by_key(|line| line.at);
        sink.send(LogReport::Past(self.lines)).await;
    }
}

fn max_error_lines(query: &LogQuery) -> usize {
    query.max_past_lines / 4
}

fn drain_oldest(lines: &mut Vec<LogLine>, kept: usize) -> Drain<'_, LogLine> {
    lines.sort_by_key(|line| line.at);
    lines.drain(..lines.len().saturating_sub(kept))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use jiff::Timestamp;
    use tokio::sync::mpsc;

    use super::*;
    use crate::io::logs::{LogOrigin, Severity};
    use crate::model::cluster::Droplet;

    /// Reads one line a second from these sources. Returns the notices, and the seconds that are kept.
    async fn read(
        sources: &[&str],
        cuts: &[Cut],
        max_past_lines: usize,
    ) -> (Vec<LogNotice>, Vec<i64>) {
        let (reports, mut received) = mpsc::channel(10);
        let origin = LogOrigin::new(&Droplet::example(1, "web"));
        let sink = &LogSink { origin, reports, without_times: Arc::default() };
        let query = &LogQuery {
            source: LogSource::default(),
            since: Timestamp::UNIX_EPOCH,
            end: LogEnd::Now,
            grep: String::new(),
            max_past_lines,
        };

        let mut past = PastLines::new(true);
        for (second, source) in (1..).zip(sources) {
            let line = LogLine {
                at: Timestamp::from_second(second).unwrap(),
                origin: sink.origin.clone(),
                source: (*source).to_owned(),
                severity: Severity::Error,
                text: String::new(),
            };
            past.add(line, query);
        }
        past.report(cuts, query, sink).await;

        let mut notices = Vec::new();
        loop {
            match received.try_recv().unwrap() {
                (_, LogReport::Notice(notice)) => notices.push(notice),
                (_, LogReport::Past(lines)) => {
                    return (notices, lines.iter().map(|line| line.at.as_second()).collect());
                }
                (_, LogReport::Line(_)) => {}
            }
        }
    }

    #[tokio::test]
    async fn a_busy_web_server_shortens_the_period_but_not_the_journal() {
        let mut sources = ["nginx/access.log"; 9];
        sources[0] = "shop";
        let notices = vec![LogNotice::Truncated(2), LogNotice::CompleteSince(9)];
        assert_eq!(read(&sources, &[], 2).await, (notices, vec![1, 8, 9]));
    }

    #[tokio::test]
    async fn a_flood_of_errors_pushes_out_no_request() {
        let mut sources = ["nginx/error.log"; 9];
        sources[0] = "nginx/access.log";
        assert_eq!(read(&sources, &[], 4).await, (vec![message(ERRORS_ARE_CUT)], vec![1, 9]));
    }

    #[tokio::test]
    async fn only_the_cut_of_a_main_log_shortens_the_period() {
        let mut sources = ["nginx/shop.log"; 9];
        sources[8] = "nginx/blog.log";
        for (log, count) in [("nginx/shop.log", 1), ("nginx/blog.log", 0), ("nginx/error.log", 0)] {
            let cut = Cut { log: log.to_owned(), complete_since_s: 3, is_beginning: false };
            assert_eq!(
                read(&sources, &[cut], 100).await.0,
                vec![LogNotice::CompleteSince(3); count]
            );
        }
    }

    #[tokio::test]
    async fn a_log_only_begins_late_if_no_other_file_has_its_older_lines() {
        for (earlier, count) in
            [("nginx/blog.log", 1), ("nginx/access.1.log", 0), ("nginx/old/access.log.1", 0)]
        {
            let sources = [earlier, "nginx/access.log", "nginx/access.log"];
            let cut = Cut { log: sources[1].to_owned(), complete_since_s: 2, is_beginning: true };
            assert_eq!(read(&sources, &[cut], 100).await.0, vec![LogNotice::BeginsAt(2); count]);
        }
    }
}
