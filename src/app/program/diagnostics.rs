//! The log: one line per event, with time, level and cluster, as text or JSON. It goes to a file or
//! to standard error. As text, the log of `auto --watch` goes to standard output.

use std::error::Error;
use std::fmt;
use std::fs::OpenOptions;
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use jiff::Timestamp;
use serde_json::{Map, Value};
use tracing::field::{Field, Visit};
use tracing::{Event, Subscriber};
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

use super::cluster_flags::LogFlags;
use super::console::Console;
use super::exit::Failure;
use super::printer::{Printer, Stream};
use crate::app::program::options::{Global, OutputFormat};
use crate::model::cluster::{Advice, LoggedAdvice};
use crate::util::text::clean;

/// Starts the log of a command to standard error, if `-v` asks for it.
pub fn start(global: &Global, console: Console) {
    if global.verbose > 0 {
        start_to(
            LogWriter { console, stream: Stream::Err },
            global.verbose,
            Lines::on(Stream::Err, console.format),
        );
    }
}

/// Starts the log of a service. It goes to standard output, unless documents are printed there.
pub fn start_service(global: &Global, flags: LogFlags, console: Console) {
    let stream = if console.format == OutputFormat::Json { Stream::Err } else { Stream::Out };
    let lines = Lines { flags: Some(flags), ..Lines::on(stream, console.format) };
    start_to(LogWriter { console, stream }, global.verbose, lines);
}

/// Starts a log that is appended to a file. The file is opened for each line, so that it can be
/// renamed at any time. Only its owner can read a new file, because errors of commands can quote keys.
pub fn start_file(
    path: &Path,
    global: &Global,
    flags: LogFlags,
    console: Console,
) -> Result<LogFile, Failure> {
    let path = path.to_owned();
    let open = move || OpenOptions::new().create(true).append(true).mode(0o600).open(&path);
    // A full or read-only disk must not stop a service.
    let failure = Arc::new(WriteFailure::default());
    if let Err(error) = open() {
        failure.record(&error);
        failure.report(console, WHILE_RUNNING);
    }

    let failure_of_lines = Arc::clone(&failure);
    let printer = Printer::start(move |_, text| {
        let written = open().and_then(|mut file| file.write_all(text.as_bytes()));
        if let Err(error) = &written {
            failure_of_lines.record(error);
            // Other commands warn when they end, because the interface may be using the terminal.
            if console.is_of_service() {
                failure_of_lines.report(console, WHILE_RUNNING);
            }
        }
        written
    })?;
    let file_console = console.with_printer(printer);
    let format = if global.output.is_some() { console.format } else { OutputFormat::Text };
    start_to(
        LogWriter { console: file_console, stream: Stream::Out },
        global.verbose,
        Lines { format, journal: None, flags: Some(flags) },
    );
    Ok(LogFile { file_console, console, failure })
}

pub struct LogFile {
    file_console: Console,
    console: Console,
    failure: Arc<WriteFailure>,
}

impl LogFile {
    /// Waits briefly until everything is written, and warns if lines were lost.
    pub fn drain(&self) {
        self.file_console.drain();
        self.failure.report(self.console, AT_EXIT);
    }
}

/// What a failure of the log file means, depending on when it is reported.
const WHILE_RUNNING: &str = "Trying again for each line";
const AT_EXIT: &str = "Lines of this run are missing from it";

/// The first error in writing the log file. A full disk fails for every line, but gets one warning.
#[derive(Default)]
struct WriteFailure {
    cause: OnceLock<String>,
    is_reported: AtomicBool,
}

impl WriteFailure {
    fn record(&self, error: &io::Error) {
        self.cause.get_or_init(|| error.to_string());
    }

    fn report(&self, console: Console, consequence: &str) {
        if let Some(cause) = self.cause.get()
            && !self.is_reported.swap(true, Ordering::Relaxed)
        {
            console.warn(&format!("cannot write the log file: {cause}. {consequence}"));
        }
    }
}

/// Starts the log without the HTTP libraries, which could log headers with the token.
fn start_to(writer: LogWriter, verbose: u8, lines: Lines) {
    let level = match verbose {
        0 => LevelFilter::INFO,
        1 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    let layer = tracing_subscriber::fmt::layer().event_format(lines).with_writer(move || writer);
    let subscriber = tracing_subscriber::registry()
        .with(layer)
        .with(Targets::new().with_target("dropscale", level));
    // Fails if a log has already been started, such as the one to a file.
    let _ = subscriber.try_init();
}

#[derive(Clone, Copy)]
struct LogWriter {
    console: Console,
    stream: Stream,
}

impl Write for LogWriter {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.console.output(self.stream, &String::from_utf8_lossy(line)).map(|()| line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Formats each event as one line.
struct Lines {
    format: OutputFormat,
    /// The stream, if it leads to the journal of systemd.
    journal: Option<Stream>,
    /// The flags for suggested commands. `None` if the command's own output has the advice.
    flags: Option<LogFlags>,
}

impl Lines {
    fn on(stream: Stream, format: OutputFormat) -> Self {
        Self { format, journal: stream.is_journal().then_some(stream), flags: None }
    }
}

impl<S, N> FormatEvent<S, N> for Lines
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        _: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let mut fields = Fields::default();
        event.record(&mut fields);
        if let Some(flags) = &self.flags {
            fields.complete_advice(flags);
        }

        let level = *event.metadata().level();
        let priority = self.journal.map_or("", |stream| stream.priority(level));
        // The journal shows its own time.
        let needs_time = self.journal.is_none() || self.format == OutputFormat::Json;
        let now = needs_time.then(Timestamp::now);
        writeln!(writer, "{priority}{}", line(self.format, now, level.as_str(), fields.values))
    }
}

fn line(
    format: OutputFormat,
    now: Option<Timestamp>,
    level: &str,
    fields: Map<String, Value>,
) -> String {
    match format {
        OutputFormat::Json => json_line(now, level, fields),
        OutputFormat::Text => text_line(now, level, fields),
    }
}

fn json_line(now: Option<Timestamp>, level: &str, mut fields: Map<String, Value>) -> String {
    let mut line = Map::new();
    if let Some(now) = now {
        line.insert("time".to_owned(), format!("{now:.3}").into());
    }
    line.insert("level".to_owned(), level.to_lowercase().into());

    // These two fields come before all others.
    for name in ["cluster", "message"] {
        if let Some(value) = fields.shift_remove(name) {
            line.insert(name.to_owned(), value);
        }
    }
    line.extend(fields);
    Value::Object(line).to_string()
}

fn text_line(now: Option<Timestamp>, level: &str, mut fields: Map<String, Value>) -> String {
    let mut parts = Vec::new();
    if let Some(now) = now {
        parts.push(format!("{now:.0}"));
    }
    parts.push(format!("{level:<5}"));
    if let Some(cluster) = fields.shift_remove("cluster") {
        parts.push(format!("{}:", unquoted(cluster)));
    }
    parts.push(fields.shift_remove("message").map_or_default(unquoted));

    for (name, value) in fields {
        parts.push(format!("{name}={}", unquoted(value)));
    }
    clean(&parts.join(" ")).into_owned()
}

fn unquoted(value: Value) -> String {
    match value {
        Value::String(text) => text,
        other => other.to_string(),
    }
}

/// Collects the fields of an event.
#[derive(Default)]
struct Fields {
    values: Map<String, Value>,
    /// The message, if it can contain commands.
    advice: Option<Advice>,
}

impl Fields {
    fn complete_advice(&mut self, flags: &LogFlags) {
        let Some(advice) = &self.advice else { return };
        let completed = flags.complete(advice, self.values.get("cluster").and_then(Value::as_str));
        self.values.insert("message".to_owned(), completed.into());
    }
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.values.insert(field.name().to_owned(), format!("{value:?}").into());
    }

    fn record_error(&mut self, field: &Field, value: &(dyn Error + 'static)) {
        if let Some(LoggedAdvice(advice)) = value.downcast_ref() {
            self.advice = Some(advice.clone());
        }
        self.record_str(field, &value.to_string());
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.values.insert(field.name().to_owned(), value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.values.insert(field.name().to_owned(), value.into());
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_line_has_time_level_and_cluster() {
        let now = Timestamp::from_second(1_763_985_600).unwrap();
        let fields = json!({ "message": "Cannot\nread it", "cluster": "web", "status": 503 });
        let line = |format| line(format, Some(now), "WARN", fields.as_object().unwrap().clone());
        assert_eq!(
            line(OutputFormat::Text),
            "2025-11-24T12:00:00Z WARN  web: Cannot read it status=503"
        );
        let json = r#"{"time":"2025-11-24T12:00:00.000Z","level":"warn","cluster":"web","message":"Cannot\nread it","status":503}"#;
        assert_eq!(line(OutputFormat::Json), json);
    }
}
