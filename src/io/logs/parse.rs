//! Turns the output of the script into lines.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use jiff::tz::Offset;
use serde::Deserialize;
use serde_json::Value;
use tokio::time::Instant;

use super::docker::SplitLines;
use super::formats::without_colors;
use super::long_line::{self, LongLine, MAX_LINE_CHARS};
use super::past::Cut;
use super::request::{find_time_after, read_request, read_stock_line, read_timed_record};
use super::script::{JOURNAL_DENIED, MARK};
use super::severity::is_inside_trace;
use super::time::split_time;
use super::{LogLine, LogNotice, LogOrigin, Severity};
use crate::model::cluster::{LogSource, elapsed};
use crate::model::log_summary::StatusGuesses;
use crate::util::text::{contains_ignoring_case, escape, is_plain_ascii, split_at_byte};
use crate::util::zone::split_offset;

/// How long after a line with a time stamp further lines can continue it, as in a stack trace.
const CONTINUATION: Duration = Duration::from_secs(1);

/// How far in the future a time stamp may be and still count as the time of its line.
const MAX_AHEAD: Duration = Duration::from_secs(60);

/// The step by which time zones differ: half an hour.
const ZONE_STEP_S: i64 = 1800;
const WRITE_DELAY_S: i64 = 300;

/// `tail` writes this before the name of a file.
pub const FILE_HEADING: &str = "==> ";

/// What the lines are read for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Lines,
    /// The summary needs the whole path of a file as the source of its lines, to tell the logs apart.
    Summary,
}

/// Parses the output of one droplet.
pub struct LineParser {
    source: LogSource,
    origin: Arc<LogOrigin>,
    /// The time of the connection, by the droplet's clock.
    pub connected_at: Timestamp,
    pub purpose: Purpose,
    /// A text in lower case that must survive when a line is shortened. Empty without a search.
    pub search: String,
    started: Instant,
    zone: Offset,
    /// The path of the file that `tail` is printing.
    file: String,
    /// The files whose programs use another time zone than the droplet.
    zones: BTreeMap<String, Offset>,
    /// While the end of a file is sampled, its last line with a time.
    sample: Option<String>,
    previous: Option<StampedLine>,
    split_lines: SplitLines,
    /// For each file that has had lines, whether any had a time. A command has the empty path.
    has_times: BTreeMap<String, bool>,
    /// For each file or program, what its lines have shown about the numbers that may be statuses.
    guesses: BTreeMap<String, StatusGuesses>,
    /// The log whose older lines the script has left out, until its first line arrives.
    cut_log: Option<String>,
    /// Notices that came up during parsing and have not been taken yet.
    notices: Vec<LogNotice>,
    /// The logs that lack their older lines.
    pub cuts: Vec<Cut>,
}

/// A line with a time stamp, which the next lines may continue.
#[derive(Clone, Copy)]
struct StampedLine {
    at: Timestamp,
    arrival: Instant,
}

#[derive(Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
struct JournalFields<'a> {
    #[serde(rename = "__REALTIME_TIMESTAMP")]
    microseconds: &'a str,
    #[serde(default)]
    message: Value,
    #[serde(default)]
    priority: Value,
    #[serde(default)]
    syslog_identifier: Value,
}

impl LineParser {
    /// Creates a parser from the script's first line: the droplet's seconds, zone and nanoseconds.
    pub fn new(source: LogSource, origin: Arc<LogOrigin>, first_line: &str) -> Option<Self> {
        let (second, rest) = first_line.split_once(' ')?;
        let (zone, nanosecond) = split_offset(rest)?;
        let connected_at =
            Timestamp::new(second.parse().ok()?, nanosecond.trim().parse().unwrap_or(0)).ok()?;

        Some(Self {
            source,
            origin,
            connected_at,
            purpose: Purpose::Lines,
            search: String::new(),
            started: Instant::now(),
            zone,
            file: String::new(),
            zones: BTreeMap::new(),
            sample: None,
            previous: None,
            split_lines: SplitLines::default(),
            has_times: BTreeMap::new(),
            guesses: BTreeMap::new(),
            cut_log: None,
            notices: Vec::new(),
            cuts: Vec::new(),
        })
    }

    /// Returns true if the script says where the past ends, as it does for the logs of web servers.
    pub fn is_past_marked(&self) -> bool {
        self.purpose == Purpose::Summary
            && matches!(&self.source, LogSource::Journal(units) if units.is_empty())
    }

    pub fn take_notice(&mut self) -> Option<LogNotice> {
        self.notices.pop()
    }

    /// Returns the lines in one line of output: a message in the journal can have several.
    pub fn parse(&mut self, text: &str) -> Result<Vec<LogLine>, LogNotice> {
        if let Some(rest) = text.strip_prefix(MARK)
            && let Some((word, value)) = split_at_byte(rest, b' ')
        {
            return self.parse_mark(word, value);
        }
        // Sampled lines are not shown. The last one with a time reveals the file's time zone.
        if let Some(sample) = &mut self.sample {
            if split_time(text, self.connected_at, self.zone).is_some() {
                text.clone_into(sample);
            }
            return Ok(Vec::new());
        }
        if text.is_empty() {
            return Ok(Vec::new());
        }

        match &self.source {
            LogSource::Journal(_) if text == JOURNAL_DENIED => Err(LogNotice::JournalDenied),
            LogSource::Journal(_) => self.parse_journal(text).ok_or_else(|| parse_complaint(text)),
            LogSource::Files(_) => self.parse_tail_output(text),
            LogSource::Command(_) => Ok(Vec::from_iter(self.parse_part(None, text))),
        }
    }

    /// Returns the lines that still lack their last part, because no more output is read.
    pub fn finish(&mut self) -> Vec<LogLine> {
        let unfinished = self.split_lines.take_unfinished();
        unfinished.iter().map(|(path, text)| self.parse_text(Some(path), text)).collect()
    }

    /// Returns the paths of the files in which no line has had a time so far.
    pub fn sources_without_times(&self) -> impl Iterator<Item = &str> {
        self.has_times.iter().filter(|(_, has_time)| !**has_time).map(|(path, _)| path.as_str())
    }

    fn parse_tail_output(&mut self, text: &str) -> Result<Vec<LogLine>, LogNotice> {
        if text.starts_with("tail: ") {
            return Err(parse_complaint(text));
        }
        if let Some(heading) = text.strip_prefix(FILE_HEADING)
            && let Some(path) = heading.strip_suffix(" <==")
        {
            path.clone_into(&mut self.file);
            self.previous = None;
            return Ok(Vec::new());
        }
        Ok(Vec::from_iter(self.parse_part(None, text)))
    }

    /// Handles a line of the script itself.
    fn parse_mark(&mut self, word: &str, value: &str) -> Result<Vec<LogLine>, LogNotice> {
        let is_before_first_file =
            self.file.is_empty() && matches!(self.source, LogSource::Files(_));
        let is_for_summary = self.purpose == Purpose::Summary;
        match word {
            "exit" => return Err(LogNotice::Exited(value.parse().unwrap_or(1))),
            "compressed" => return Err(message(&format!("skipping {value}, which is compressed"))),
            "line" => {
                if let Some((path, text)) = value.split_once('\t')
                    && !text.is_empty()
                {
                    return Ok(Vec::from_iter(self.parse_part(Some(path), text)));
                }
            }
            "note" if is_for_summary || is_before_first_file => return Err(parse_complaint(value)),
            "cut" if is_for_summary => self.cut_log = Some(value.to_owned()),
            "complete" | "begins" if is_for_summary => {
                if let Some((second, log)) = value.split_once(' ')
                    && let Ok(complete_since_s) = second.parse()
                {
                    let is_beginning = word == "begins";
                    self.cuts.push(Cut { log: log.to_owned(), complete_since_s, is_beginning });
                }
            }
            "web" => return Ok(Vec::from_iter(self.parse_web_line(value))),
            "sample" if is_before_first_file => self.sample = Some(String::new()),
            "changed" => {
                if let Some(notice) = self.finish_sample(value) {
                    return Err(notice);
                }
            }
            _ => {}
        }
        Ok(Vec::new())
    }

    /// Parses a line of a web server's log, which starts with a path such as `nginx/error.log`.
    fn parse_web_line(&mut self, path_and_text: &str) -> Option<LogLine> {
        let (path, text) = split_at_byte(path_and_text, b'\t')?;
        // `grep` adds a colon.
        let text = text.get(1..)?;
        let line = self.parse_part(Some(path), text)?;

        // The script can start in the middle of an old entry, whose rest would look new.
        let has_no_time = self.has_times.get(path) == Some(&false);
        if text.is_empty() || (has_no_time && path.contains("error")) {
            return None;
        }
        if self.cut_log.as_deref() == Some(path) && !has_no_time {
            self.cut_log = None;
            // The cut can be in the middle of a second.
            let complete_since_s = line.at.as_second() + 1;
            self.cuts.push(Cut { log: path.to_owned(), complete_since_s, is_beginning: false });
        }
        Some(line)
    }

    /// Ends the sample of a file. Returns a notice if the file has its own time zone.
    fn finish_sample(&mut self, change_time_and_path: &str) -> Option<LogNotice> {
        let (changed_s, path) = change_time_and_path.split_once(' ')?;
        let last_line = self.sample.take()?;
        if !last_line.is_empty() {
            self.has_times.insert(path.to_owned(), true);
        }
        let zone = self.other_zone(&last_line, changed_s.parse().ok()?)?;

        self.zones.insert(path.to_owned(), zone);
        let text = format!("reading the times in {path} as UTC{zone}, which fits its last change");
        Some(message(&text))
    }

    /// Infers a file's time zone by comparing its last line with its modification time. Returns
    /// `None` if the droplet's own zone fits, or if no real zone does.
    fn other_zone(&self, line: &str, changed_s: i64) -> Option<Offset> {
        let ahead_s = self.second_in(line, self.zone)?.checked_sub(changed_s)?;
        let steps = ahead_s.checked_add(WRITE_DELAY_S)?.div_euclid(ZONE_STEP_S);
        if steps == 0 {
            return None;
        }

        let shift_s = i32::try_from(steps.checked_mul(ZONE_STEP_S)?).ok()?;
        let zone = Offset::from_seconds(self.zone.seconds().checked_add(shift_s)?).ok()?;
        let remaining_s = self.second_in(line, zone)?.checked_sub(changed_s)?;
        let fits = is_real_zone(zone) && remaining_s.abs() <= WRITE_DELAY_S;
        fits.then_some(zone)
    }

    /// Returns the time of a line in seconds since 1970, if it was written in this zone.
    fn second_in(&self, line: &str, zone: Offset) -> Option<i64> {
        split_time(line, self.connected_at, zone).map(|(at, _)| at.as_second())
    }

    fn parse_journal(&mut self, text: &str) -> Option<Vec<LogLine>> {
        let fields: JournalFields = serde_json::from_str(text).ok()?;
        let at = Timestamp::from_microsecond(fields.microseconds.parse().ok()?).ok()?;
        let colored_message = field_text(&fields.message);
        let message = without_colors(&colored_message);
        let program = field_text(&fields.syslog_identifier);

        // All output of a service has the same priority, so the text counts as well.
        let mut severity = Severity::of_priority(&field_text(&fields.priority));
        if !is_inside_trace(&message) {
            let guesses = self.guesses.entry(program.to_string()).or_default();
            severity = severity.max(Severity::of_any_format(&message, guesses));
        }

        let mut lines = Vec::new();
        for text in message.lines() {
            let text = self.shorten(text);
            lines.push(self.line(at, &program, severity, text));
        }
        Some(lines)
    }

    /// Parses a line of a file or a command. Returns `None` if its end is still to follow.
    fn parse_part(&mut self, path: Option<&str>, text: &str) -> Option<LogLine> {
        let whole = self.split_lines.join(path.unwrap_or(&self.file), text)?;
        Some(self.parse_text(path, &whole))
    }

    fn parse_text(&mut self, path: Option<&str>, text: &str) -> LogLine {
        let text: &str = &without_colors(text);
        let zone = self.zones.get(path.unwrap_or(&self.file)).copied().unwrap_or(self.zone);
        let arrival = Instant::now();
        let now =
            self.connected_at.checked_add(arrival - self.started).unwrap_or(self.connected_at);

        // Most lines are a web server's, so one reading gives both their time and their severity.
        let stock = read_stock_line(text);
        let record = if stock.is_none() { read_timed_record(text) } else { None };
        let stamp = match (stock, &record) {
            (Some((at, _)), _) | (_, &Some((at, _))) => Some((at, text)),
            _ => split_time(text, now, zone).or_else(|| Some((request_time(text)?, text))),
        };
        let (at, content) = match stamp {
            Some((at, without_stamp)) if elapsed(now, at) <= MAX_AHEAD => {
                self.previous = Some(StampedLine { at, arrival });
                (at, without_stamp)
            }
            _ => (self.time_of_continued_line(arrival).unwrap_or(now), text),
        };
        let severity = match stock {
            Some((_, status)) => Severity::of_stock_line(text, status),
            // Docker and syslog add a time to each line of a trace, so that is left out here.
            None if record.is_none() && is_inside_trace(content) => Severity::Info,
            None => {
                let guesses =
                    self.guesses.entry(path.unwrap_or(&self.file).to_owned()).or_default();
                match &record {
                    Some((_, Some(request))) => Severity::of_request(request, text, guesses),
                    _ => Severity::of_any_format(text, guesses),
                }
            }
        };

        let content = self.shorten(content);
        let path = path.unwrap_or(&self.file);
        match self.has_times.get_mut(path) {
            Some(has_times) => *has_times |= stamp.is_some(),
            None => _ = self.has_times.insert(path.to_owned(), stamp.is_some()),
        }
        let source = match self.purpose {
            Purpose::Lines => path.rsplit('/').next().unwrap_or(path),
            Purpose::Summary => path,
        };
        self.line(at, source, severity, content)
    }

    /// Returns what is kept of a line, safe to print. It matches the search if the whole line does.
    fn shorten(&mut self, text: &str) -> String {
        let kept = printable(&self.keep_status(text));
        if self.search.is_empty() || kept == text || contains_ignoring_case(&kept, &self.search) {
            return kept;
        }
        match long_line::excerpt(&escape(text), &self.search) {
            Some(excerpt) => format!("{} … {excerpt}", kept.trim_end_matches('…')),
            None => kept,
        }
    }

    /// Shortens a long request so that its status survives, or adds a notice if that is impossible.
    fn keep_status<'a>(&mut self, text: &'a str) -> Cow<'a, str> {
        if self.purpose != Purpose::Summary || text.len() <= MAX_LINE_CHARS {
            return text.into();
        }
        let LongLine { text, loses_request } = long_line::shorten(text);
        if loses_request {
            self.notices.push(message("some requests are too long, and are not counted"));
        }
        text.into()
    }

    /// Returns the time of the last line that had one, if this line arrived soon enough after it.
    fn time_of_continued_line(&mut self, arrival: Instant) -> Option<Timestamp> {
        let previous = self.previous?;
        if arrival - previous.arrival >= CONTINUATION {
            self.previous = None;
            return None;
        }
        Some(previous.at)
    }

    fn line(&self, at: Timestamp, source: &str, severity: Severity, text: String) -> LogLine {
        LogLine { at, origin: Arc::clone(&self.origin), source: printable(source), severity, text }
    }
}

/// Finds the time anywhere in a custom access log format, so that old requests don't look new.
fn request_time(line: &str) -> Option<Timestamp> {
    let at = find_time_after('[', line)?;
    let request = read_request(line)?;
    (request.has_server_format || request.has_custom_format).then_some(at)
}

/// Parses what a program on the droplet has printed instead of a line of the log.
fn parse_complaint(text: &str) -> LogNotice {
    let text = printable(text);
    if text.ends_with(": Permission denied") {
        return LogNotice::FileDenied(text);
    }
    LogNotice::Message(text)
}

pub fn message(text: &str) -> LogNotice {
    LogNotice::Message(printable(text))
}

/// Returns true if some country uses this offset.
fn is_real_zone(zone: Offset) -> bool {
    let hours = zone.seconds() / 3600;
    let minutes = zone.seconds() / 60 % 60;
    if minutes == 0 {
        (-11..=14).contains(&hours)
    } else {
        matches!(hours, -3 | -2 | 3..=6 | 9 | 10)
    }
}

/// Returns a field of the systemd journal as text. The journal writes a text with control
/// characters as a list of bytes, and a repeated field as a list of values.
fn field_text(value: &Value) -> Cow<'_, str> {
    match value.as_array().map(Vec::as_slice) {
        Some(bytes @ [Value::Number(_), ..]) => {
            let bytes: Vec<u8> =
                bytes.iter().filter_map(|byte| u8::try_from(byte.as_u64()?).ok()).collect();
            String::from_utf8_lossy(&bytes).into_owned().into()
        }
        Some([first, ..]) => field_text(first),
        _ => value.as_str().unwrap_or_default().into(),
    }
}

fn printable(text: &str) -> String {
    if text.len() <= MAX_LINE_CHARS && is_plain_ascii(text) {
        return text.to_owned();
    }
    let text = escape(text);
    match text.char_indices().nth(MAX_LINE_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;
    use crate::model::cluster::Droplet;
    use crate::util::text::is_safe;

    fn parse(source: LogSource, output: &str) -> Vec<String> {
        let mut parser =
            LineParser::new(source, LogOrigin::new(&Droplet::example(1, "web")), "600 +0000 N")
                .unwrap();
        let lines = output.lines().flat_map(|text| parser.parse(text).unwrap());
        lines
            .map(|line| {
                format!("{} {} {:?} {}", line.at.as_second(), line.source, line.severity, line.text)
            })
            .collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_line_without_a_time_stays_with_the_line_before_it_in_its_file() {
        let output = "==> /a/app <==\n1970-01-01 00:00:07 ERROR x\n  at y\n\n==> /a/other \
                      <==\ndue 1999-01-01 00:00:00";
        let expected =
            ["7 app Error ERROR x", "7 app Info   at y", "600 other Info due 1999-01-01 00:00:00"];
        assert_eq!(parse(LogSource::Files(Vec::new()), output), expected);
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_keeps_its_time_whatever_stands_before_it() {
        for start in [" - - ", "- - ", "shop.example|192.0.2.1|", "unix: "] {
            let line = format!(r#"{start}[01/Jan/1970:00:00:07 +0000] "GET / HTTP/1.0" 500 5"#);
            let parsed = parse(LogSource::Command(String::new()), &line);
            assert!(parsed[0].starts_with("7 "), "{parsed:?}");
        }
    }

    #[test]
    fn a_stock_error_log_starts_with_its_first_whole_entry() {
        let lines = ["old error", "1970/01/01 00:00:07 [error] new"];
        let output = lines.map(|text| format!("{MARK}web nginx/error.log\t:{text}")).join("\n");
        assert_eq!(parse(LogSource::default(), &output), ["7 error.log Error [error] new"]);
    }

    /// Returns the severities in the output of a command, without those that are no problem.
    fn problems(output: &str) -> Vec<String> {
        let lines = parse(LogSource::Command(String::new()), output);
        let severities = lines.iter().filter_map(|line| line.split_whitespace().nth(1));
        severities.filter(|severity| *severity != "Info").map(str::to_owned).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn an_entry_with_a_stack_trace_counts_once() {
        const LARAVEL: &str = "[stacktrace]\n#0 /app/Handler.php(9): Error->report()\n#1 {main}\n\n\
            [previous exception] [object] (PDOException(code: 7): ERROR: no table)\n\
            \"} {\"exception\":\"none\"}";
        const JAVA: &str = "\tat a.Error.raise(Error.java)\nCaused by: a.SQLException";
        const FATAL: &str = "#0 {main}\n  thrown {\"exception\":\"[object] (FatalError)\"}";
        const PHP: &str = "#0 {main}\n  thrown in /app/TypeError.php on line 7";

        for trace in [LARAVEL, JAVA, FATAL, PHP] {
            let entry = format!("[1970-01-01 00:00:07] production.ERROR: no stock\n{trace}\n");
            assert_eq!(problems(&entry.repeat(2)), ["Error"; 2], "{trace}");
        }

        let warning = format!("[1970-01-01 00:00:07] production.WARNING: slow\n{LARAVEL}");
        assert_eq!(problems(&warning), ["Warning"]);
        let from_docker = warning.replace('\n', "\n1970-01-01T00:00:07Z ");
        assert_eq!(problems(&from_docker), ["Warning"]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_problem_without_a_time_still_counts() {
        for (output, errors) in [
            ("1970-01-01 00:00:07 INFO ready\nUncaught TypeError: x\njob 2 failed", 2),
            ("1970-01-01 00:00:07 ERROR x\npanic: no memory\nGET /cart 503", 3),
            ("1970-01-01 00:00:07 ERROR x\n1970-01-01 00:00:07 payment failed", 2),
            ("1970-01-01 00:00:07 ERROR x\nTraceback (most recent call last):\nKeyError: 7", 3),
            ("job 1 failed\njob 2 failed", 2),
        ] {
            assert_eq!(problems(output), vec!["Error"; errors], "{output}");
        }
    }

    #[test]
    fn a_message_of_the_journal_can_have_bytes_and_several_lines() {
        let entry = json!({
            "__REALTIME_TIMESTAMP": "7000000", "PRIORITY": "3",
            "SYSLOG_IDENTIFIER": ["shop", "x"], "MESSAGE": b"a\x1b\nb",
        });
        assert_eq!(
            parse(LogSource::default(), &entry.to_string()),
            ["7 shop Error a\\x1b", "7 shop Error b"]
        );
    }

    #[tokio::test(start_paused = true)]
    async fn colours_are_dropped_and_other_codes_are_escaped() {
        for (output, expected) in [
            ("1970-01-01T00:00:07Z \x1b[1;31mERROR\x1b[m x", "7  Error ERROR x"),
            ("\x1b[2m1970-01-01T00:00:07Z\x1b[0m \x1b[38:5:2mpaid\x1b[0m", "7  Info paid"),
            ("1970-01-01T00:00:07Z #033[33mWARN#033[0m x", "7  Warning WARN x"),
            ("1970-01-01T00:00:07Z \x1b[32ma\x1b[2J [0m", r"7  Info a\x1b[2J [0m"),
        ] {
            assert_eq!(parse(LogSource::Command(String::new()), output), [expected]);
        }

        let entry = json!({ "__REALTIME_TIMESTAMP": "7000000", "MESSAGE": b"\x1b[32mpaid\x1b[0m" });
        assert_eq!(parse(LogSource::default(), &entry.to_string()), ["7  Info paid"]);
    }

    fn search(purpose: Purpose, line: &str, lowercase: &str) -> String {
        let origin = LogOrigin::new(&Droplet::example(1, "web"));
        let parser = LineParser::new(LogSource::Command(String::new()), origin, "600 +0000 N");
        let mut parser = LineParser { purpose, search: lowercase.to_owned(), ..parser.unwrap() };
        parser.parse(line).unwrap().remove(0).text
    }

    #[test]
    fn a_request_keeps_its_status_and_what_is_searched_in_its_query() {
        let target = format!("/?a={0}&id=7F3A&b={0}", "x".repeat(5000));
        let record = json!({ "request": { "method": "GET", "uri": target }, "status": 502 });
        let stock =
            format!(r#"::1 - - [01/Jan/1970:00:00:07 +0000] "GET {target} HTTP/1.1" 502 5"#);
        for line in [record.to_string(), stock] {
            let kept = search(Purpose::Summary, &line, "id=7f3a");
            assert!(kept.contains("id=7F3A"), "{kept}");
            assert_eq!(read_request(&kept).unwrap().status, Some(502), "{kept}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(ProptestConfig::default().cases / 8))]

        #[test]
        fn a_shortened_line_matches_a_search_if_the_whole_line_does(
            filler in "[a İẞé\\x01]{1,4}",
            before in prop_oneof![0..6000_usize, 3990..4010_usize],
            after in 0..300_usize,
        ) {
            let fill = |count| filler.chars().cycle().take(count).collect::<String>();
            let line = format!("{}Trace-Ä7{}", fill(before), fill(after));
            let kept = search(Purpose::Lines, &line, "trace-ä7");
            prop_assert!(kept.contains("Trace-Ä7") && kept.chars().count() < MAX_LINE_CHARS + 300);
            prop_assert_eq!(search(Purpose::Lines, &line, "trace-ä8"), printable(&line));
        }
    }

    proptest! {
        #[test]
        fn no_line_can_control_the_terminal(bytes: Vec<u8>) {
            let entry = json!({
                "__REALTIME_TIMESTAMP": "7", "MESSAGE": bytes, "SYSLOG_IDENTIFIER": bytes,
            });
            let mut lines = parse(LogSource::default(), &entry.to_string());
            let output = String::from_utf8_lossy(&bytes);
            lines.extend(parse(LogSource::Command(String::new()), &output));
            prop_assert!(lines.concat().chars().all(|c| is_safe(c) || c == '\t'));
        }
    }
}
