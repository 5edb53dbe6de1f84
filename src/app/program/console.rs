//! Prints results to standard output, and everything else to standard error, so that scripts get
//! only the result. [`Console::output`] makes all text safe, so that no message can control the
//! terminal.

use std::future::pending;
use std::io::{self, BufRead, IsTerminal};
use std::time::Duration;

use serde::Serialize;
use serde_json::ser::{PrettyFormatter, Serializer};
use serde_json::{Value, json};
use strum::VariantArray;
use tracing::Level;

use super::capture::Capture;
use super::exit::{Exit, Failure};
use super::printable::{escape_controls, escape_except};
use super::printer::{Printer, Stream};
use super::screen::{Activity, Board, PendingRequest, Screen, StepEnd};
use super::signals;
use super::yaml::to_yaml;
use crate::app::program::options::{ColorChoice, Global, Output, OutputFormat};
use crate::config::Environment;
use crate::io::multiplexer::OuterTerminal;
use crate::model::cluster::Message;
use crate::util::ink::{END_OF_INK, Ink};
use crate::util::text::{clean, is_utf8, to_ascii, visible_width, wrap_prose};

/// The standard streams and their settings.
#[derive(Debug, Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Console {
    pub(crate) format: OutputFormat,
    /// Writes documents as YAML instead of JSON.
    is_yaml: bool,
    pub(crate) style: Style,
    /// Whether there is a terminal to ask for confirmation on.
    pub(crate) can_ask: bool,
    messages: Messages,
    out_is_terminal: bool,
    err_is_terminal: bool,
    /// Writes on another thread, so that a blocked output does not stop scaling.
    printer: Option<&'static Printer>,
    /// The screen that writes output to a terminal, and shows the progress of long work below it.
    screen: Option<&'static Screen>,
    /// Takes the place of both streams, for the pane of the interface.
    capture: Option<&'static Capture>,
}

/// The messages that are printed to standard error.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd)]
enum Messages {
    Errors,
    /// Also notes and warnings.
    Notes,
    /// Also the progress of operations.
    Progress,
}

/// The colours and characters of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Style {
    /// Whether a person reads the text on a terminal, or in the pane of the interface.
    pub(crate) is_terminal: bool,
    /// Whether colours are used.
    pub(crate) color: bool,
    /// Whether only ASCII characters are used.
    pub ascii: bool,
    /// Whether tables have more columns.
    pub(crate) wide: bool,
    /// The width of the terminal, if tables have to fit into it.
    pub width: Option<usize>,
}

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

impl Style {
    fn detect(
        global: &Global,
        environment: &Environment,
        output: Output,
        is_terminal: bool,
    ) -> Self {
        let color = match global.color {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto => is_terminal && environment.variable("NO_COLOR").is_none(),
        };
        let variable = |name: &str| environment.variable(name).map(str::to_owned);
        let shows_utf8 = if is_terminal {
            OuterTerminal::ask(variable).shows_utf8(variable)
        } else {
            is_utf8(variable)
        };
        let ascii = global.ascii || !shows_utf8;

        // Wide tables are always complete.
        let wide = output == Output::Wide;
        let width = if is_terminal && !wide { terminal_width() } else { None };
        Self { is_terminal, color, ascii, wide, width }
    }

    pub(crate) fn paint(self, ink: Ink, text: &str) -> String {
        if self.color { ink.paint(text) } else { text.to_owned() }
    }

    /// Escapes everything that could control a terminal, except for the colours of this style.
    fn escape(self, text: &str) -> String {
        if !self.color {
            return escape_controls(text);
        }
        let codes: Vec<&str> =
            Ink::VARIANTS.iter().copied().map(Ink::code).chain([END_OF_INK]).collect();
        escape_except(text, &codes)
    }

    /// Breaks the lines of a text between words, if it goes to a terminal. Each line keeps its
    /// indentation, and that of its bullet.
    pub(crate) fn wrap(self, text: &str) -> String {
        let wrap_line = |line: &str| {
            let content = line.trim_start_matches(' ');
            let content = content.strip_prefix("- ").unwrap_or(content);
            self.wrap_after(&line[..line.len() - content.len()], content)
        };
        text.split('\n').map(wrap_line).collect::<Vec<_>>().join("\n")
    }

    /// Like [`Self::wrap`], for one line that goes on below the end of its label.
    pub(crate) fn wrap_after(self, label: &str, line: &str) -> String {
        let Some(width) = self.width else { return format!("{label}{line}") };
        let indent = visible_width(label);
        let parts = wrap_prose(line, width.saturating_sub(indent));
        format!("{label}{}", parts.join(&format!("\n{}", " ".repeat(indent))))
    }
}

fn terminal_width() -> Option<usize> {
    match crossterm::terminal::size() {
        Ok((columns, _)) if columns > 0 => Some(columns.into()),
        _ => None,
    }
}

/// Makes text from elsewhere safe to print; with `--ascii`, other characters become `?`.
pub fn safe(text: &str, style: Style) -> String {
    let text = clean(text);
    if style.ascii { text_to_ascii(&text) } else { text.into_owned() }
}

fn text_to_ascii(text: &str) -> String {
    let text = text.replace('→', "->").replace('±', "+-").replace('…', "...");
    text.chars().map(|c| if c.is_ascii() { c } else { to_ascii(c) }).collect()
}

/// Escapes the characters of a document that are not ASCII. They can only be in quoted strings.
fn document_to_ascii(document: &str) -> String {
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    document.encode_utf16().map(escape).collect()
}

impl Console {
    /// The console of this process, set up by flags and environment.
    pub fn new(global: &Global, environment: &Environment) -> Self {
        let out_is_terminal = io::stdout().is_terminal();
        let err_is_terminal = io::stderr().is_terminal();

        let default_output = if out_is_terminal { Output::Text } else { Output::Json };
        let output = global.output.unwrap_or(default_output);
        let format = match output {
            Output::Text | Output::Wide => OutputFormat::Text,
            Output::Json | Output::Yaml => OutputFormat::Json,
        };
        let messages = if global.quiet {
            Messages::Errors
        } else if err_is_terminal {
            Messages::Progress
        } else {
            Messages::Notes
        };

        Self {
            format,
            is_yaml: output == Output::Yaml,
            style: Style::detect(global, environment, output, out_is_terminal),
            can_ask: format == OutputFormat::Text && io::stdin().is_terminal() && err_is_terminal,
            messages,
            out_is_terminal,
            err_is_terminal,
            printer: None,
            screen: None,
            capture: None,
        }
    }

    /// Returns a console that prints what a terminal would get, and never asks.
    pub(crate) fn captured(capture: &'static Capture, style: Style) -> Self {
        Self {
            format: OutputFormat::Text,
            is_yaml: false,
            style,
            can_ask: false,
            messages: Messages::Progress,
            out_is_terminal: true,
            err_is_terminal: true,
            printer: None,
            screen: None,
            capture: Some(capture),
        }
    }

    /// Says when the API is slow, and keeps a frozen terminal from blocking an operation. If
    /// `may_draw` is set and a person watches, progress is changed in place.
    #[must_use]
    pub(crate) fn with_screen(self, may_draw: bool, environment: &Environment) -> Self {
        // Some CI systems give jobs a terminal, and keep every frame in their logs.
        let is_for_person =
            environment.variable("CI").is_none() && environment.variable("TERM") != Some("dumb");
        let is_live = may_draw
            && is_for_person
            && self.is_interactive()
            && self.messages == Messages::Progress;
        Self { screen: Some(Screen::new(self.style, is_live)), ..self }
    }

    fn live_screen(self) -> Option<&'static Screen> {
        self.screen.filter(|screen| screen.is_live)
    }

    /// Returns true if progress is changed in place, instead of being printed line by line.
    pub(crate) fn is_live(self) -> bool {
        self.live_screen().is_some()
    }

    /// From now on, printing to a terminal never waits.
    pub(crate) fn stop_blocking(self) {
        if let Some(screen) = self.screen {
            screen.detach();
        }
    }

    /// Shows or changes the steps of the command, if progress is changed in place.
    pub(crate) fn board(self, change: impl FnOnce(&mut Board)) {
        if let Some(screen) = self.live_screen() {
            screen.update_board(change);
        }
    }

    pub(crate) fn has_board(self) -> bool {
        self.screen.is_some_and(Screen::has_board)
    }

    /// Replaces the live steps by their final lines. A step that is still running gets `end`.
    pub(crate) fn close_board(self, end: StepEnd) {
        if let Some(screen) = self.screen {
            screen.close_board(end);
        }
    }

    /// Shows a line until the returned guard is dropped, if progress is changed in place.
    pub(crate) fn activity(self, text: &str, expected: Option<Duration>) -> Activity {
        match (self.live_screen(), self.capture) {
            (Some(screen), _) => screen.start_activity(text, expected),
            (None, Some(capture)) => Activity::captured(capture, text),
            (None, None) => Activity::hidden(),
        }
    }

    /// Like [`Self::activity`], but otherwise prints the text as progress.
    pub(crate) fn working_on(self, text: &str, expected: Option<Duration>) -> Activity {
        if !self.is_live() {
            self.progress(text);
        }
        self.activity(text, expected)
    }

    /// Like [`Self::activity`], but otherwise prints the text as a note, which logs get too.
    pub(crate) fn announce_wait(self, text: &str) -> Activity {
        if !self.is_live() {
            self.note(text);
        }
        self.activity(text, None)
    }

    /// Reports a pending API request to the screen, until the returned guard is dropped.
    pub(crate) fn track_request(self) -> Option<PendingRequest> {
        if self.messages == Messages::Errors {
            return None;
        }
        Some(self.screen?.start_request())
    }

    /// Says what the command does right now: beside its running step, or as a note.
    pub(crate) fn status(self, text: &str) {
        if self.has_board() {
            self.board(|board| board.set_status(text));
        } else if let Some(capture) = self.capture {
            capture.set_progress(Some(text));
        } else {
            self.note(text);
        }
    }

    /// Ends the record of the steps with the result, whose headline stands out, and further lines.
    pub(crate) fn conclude(
        self,
        end: StepEnd,
        result: &Message,
        lines: &[String],
    ) -> Result<(), Failure> {
        self.close_board(end);
        let ink = match end {
            StepEnd::Done => Ink::Good,
            StepEnd::Incomplete => Ink::Warning,
            StepEnd::Failed => Ink::Bad,
        };

        let headline = safe(&result.headline.plain(), self.style) + ".";
        let headline = self.style.paint(Ink::Strong, &self.style.paint(ink, &headline));
        let rest = safe(&result.after_headline(), self.style);
        let further: String = lines.iter().map(|line| safe(line, self.style) + ".\n").collect();
        self.print(&self.style.wrap(&format!("{headline}{rest}\n{further}")))
    }

    /// Returns true if the terminal interface can take the place of the output.
    pub(crate) fn is_interactive(self) -> bool {
        self.out_is_terminal && self.format == OutputFormat::Text
    }

    /// Returns a console that prints on another thread, so that the caller never blocks.
    #[must_use]
    pub(crate) fn non_blocking(self) -> Self {
        Self { printer: Printer::start(Stream::write).ok(), ..self }
    }

    #[must_use]
    pub(crate) fn with_printer(self, printer: &'static Printer) -> Self {
        Self { printer: Some(printer), ..self }
    }

    /// Returns true for the console of `auto --watch`, which never blocks.
    pub(crate) fn is_of_service(self) -> bool {
        self.printer.is_some()
    }

    /// Resolves when the reader of non-blocking output has closed it.
    pub(crate) async fn closed(self) {
        match self.printer {
            Some(printer) => printer.closed.notified().await,
            None => pending().await,
        }
    }

    /// Waits until everything is written. For a service, that wait is brief.
    pub fn drain(self) {
        if let Some(printer) = self.printer {
            printer.drain();
        }
        if let Some(written) = self.screen.and_then(Screen::finish) {
            signals::wait_unless_stopped(written);
        }
    }

    /// Prints text, in which nothing but our own colours can control a terminal.
    pub fn output(self, stream: Stream, text: &str) -> io::Result<()> {
        self.send(stream, self.printable(stream, text))
    }

    fn printable(self, stream: Stream, text: &str) -> String {
        // Results in a pipe or a file are data, which another program expects unchanged.
        let is_data = stream == Stream::Out && !self.out_is_terminal;
        let text = if is_data { text.to_owned() } else { self.style.escape(text) };
        if self.style.ascii { text_to_ascii(&text) } else { text }
    }

    fn send(self, stream: Stream, text: String) -> io::Result<()> {
        if let Some(capture) = self.capture {
            capture.print(&text);
            return Ok(());
        }
        let is_terminal = match stream {
            Stream::Out => self.out_is_terminal,
            Stream::Err => self.err_is_terminal,
        };
        match (self.printer, self.screen) {
            (Some(printer), _) => printer.print(stream, text),
            (None, Some(screen)) if is_terminal => screen.print(stream, text)?,
            (None, _) => stream.write(&text)?,
        }
        Ok(())
    }

    /// Prints text. A closed output (`| head`) is no error, since it must neither prevent a change
    /// nor hide that it failed.
    pub fn print(self, text: &str) -> Result<(), Failure> {
        self.print_to(Stream::Out, text)
    }

    pub(crate) fn print_to(self, stream: Stream, text: &str) -> Result<(), Failure> {
        match self.output(stream, text) {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Prints a part of a longer output. A closed output is an error, which ends the command.
    pub(crate) fn print_next(self, text: &str) -> Result<(), Failure> {
        Ok(self.output(Stream::Out, text)?)
    }

    pub fn document(self, document: &Value) -> Result<(), Failure> {
        self.print(&self.render(document)?)
    }

    fn render(self, document: &Value) -> Result<String, Failure> {
        Ok(self.encode(if self.is_yaml { to_yaml(document)? } else { pretty(document) }))
    }

    /// Prints one of several documents: JSON on one line, YAML after a line that separates them.
    pub(crate) fn document_line(self, document: &Value) -> Result<(), Failure> {
        let text = if self.is_yaml {
            format!("---\n{}", to_yaml(document)?)
        } else {
            format!("{document}\n")
        };
        self.print_next(&self.encode(text))
    }

    fn encode(self, document: String) -> String {
        if self.style.ascii { document_to_ascii(&document) } else { document }
    }

    /// Prints a document or its text, depending on the format.
    pub fn show(
        self,
        document: impl FnOnce() -> Value,
        text: impl FnOnce() -> String,
    ) -> Result<(), Failure> {
        match self.format {
            OutputFormat::Json => self.document(&document()),
            OutputFormat::Text => self.print(&text()),
        }
    }

    /// Like [`Self::show`], for a result with lines that a person must not miss. If the output is
    /// closed, these go to standard error, because Ctrl-C also ends a reader such as `tee`.
    pub(crate) fn show_with_essentials(
        self,
        document: impl FnOnce() -> Value,
        text: impl FnOnce() -> String,
        essentials: &[String],
    ) -> Result<(), Failure> {
        let result = match self.format {
            OutputFormat::Json => self.render(&document())?,
            OutputFormat::Text => text(),
        };
        let Err(error) = self.output(Stream::Out, &result) else { return Ok(()) };
        for line in essentials {
            self.error(line);
        }
        if error.kind() == io::ErrorKind::BrokenPipe { Ok(()) } else { Err(error.into()) }
    }

    /// Replaces the contents of the terminal. Without a terminal, prints the text below the last
    /// one.
    pub(crate) fn redraw(self, text: &str) -> Result<(), Failure> {
        let clear = if self.out_is_terminal { CLEAR_SCREEN } else { "" };
        let text = self.printable(Stream::Out, text);
        Ok(self.send(Stream::Out, format!("{clear}{text}\n"))?)
    }

    /// Prints a message to standard error, also if the program should be quiet.
    pub fn error(self, text: &str) {
        let mut text = format!("{text}\n");
        if self.is_live() {
            text = self.style.wrap(&text);
        }
        // A closed standard error must not end the command.
        let _ = self.output(Stream::Err, &text);
    }

    /// Prints a message to standard error, unless the program should be quiet.
    pub fn note(self, text: &str) {
        if self.messages >= Messages::Notes {
            self.error(text);
        }
    }

    /// Prints progress, if standard error is a terminal.
    pub(crate) fn progress(self, text: &str) {
        if self.shows_progress() {
            self.status(text);
        }
    }

    pub(crate) fn shows_progress(self) -> bool {
        self.messages == Messages::Progress
    }

    pub(crate) fn warn(self, text: &str) {
        self.note(&self.labelled(Level::WARN, text));
    }

    /// Starts a message with the word for its level.
    fn labelled(self, level: Level, text: &str) -> String {
        let (word, ink) =
            if level == Level::ERROR { ("error", Ink::Bad) } else { ("warning", Ink::Warning) };
        // A name in the message must not even bring one of our own colours.
        let text = &escape_controls(text);
        if !self.is_live() && self.capture.is_none() {
            // The journal needs the priority on each line.
            let priority = Stream::Err.priority(level);
            return format!("{priority}{word}: {}", text.replace('\n', &format!("\n{priority}")));
        }

        let label = format!("{}: ", self.style.paint(ink, word));
        match text.split_once('\n') {
            Some((first, rest)) => format!("{}\n{rest}", self.style.wrap_after(&label, first)),
            None => self.style.wrap_after(&label, text),
        }
    }

    /// Prints a failure, in JSON also to standard output. Returns its exit code.
    pub fn fail(self, failure: &Failure) -> Exit {
        self.close_board(if signals::is_stopping() || failure.exit == Exit::Refused {
            StepEnd::Incomplete
        } else {
            StepEnd::Failed
        });
        let Some(message) = &failure.message else { return failure.exit };
        let message = &message.plain();
        if self.format == OutputFormat::Json {
            let printed = self.document_line(&json!({ "error": message }));
            // A terminal would show the message twice.
            if self.out_is_terminal && printed.is_ok() {
                return failure.exit;
            }
        }

        self.error(&self.labelled(Level::ERROR, message));
        failure.exit
    }

    fn prompt(self, text: &str) -> io::Result<()> {
        self.output(Stream::Err, &format!("{} ", self.style.wrap(text)))
    }

    /// Asks a question. Anything but yes is a no.
    pub fn confirm(self, question: &str) -> Result<(), Failure> {
        let mut answer = String::new();
        let asked = self.prompt(&format!("{question} [y/N]"));
        let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
        match (read, answer.trim().to_lowercase().as_str()) {
            (Ok(_), "y" | "yes") => Ok(()),
            _ => Err(Failure::new(Exit::Refused, "not confirmed, so nothing was changed")),
        }
    }

    /// Asks a question to which an empty answer is a yes. The end of the input is a no.
    pub(crate) fn recommend(self, question: &str) -> bool {
        let mut answer = String::new();
        let asked = self.prompt(&format!("{question} [Y/n]"));
        let read = asked.and_then(|()| io::stdin().lock().read_line(&mut answer));
        matches!((read, answer.trim().to_lowercase().as_str()), (Ok(1..), "" | "y" | "yes"))
    }

    /// Asks for a value. An empty answer means the default.
    pub fn ask(self, question: &str, default: &str) -> Result<String, Failure> {
        self.prompt(&format!("{question} [{default}]:"))?;
        let mut answer = String::new();
        if io::stdin().lock().read_line(&mut answer)? == 0 {
            return Err(Failure::new(Exit::Refused, "not confirmed, so nothing was changed"));
        }
        let answer = answer.trim();
        Ok(if answer.is_empty() { default } else { answer }.to_owned())
    }
}

/// Formats a document with one space of indentation, like `scale.go`.
pub fn pretty(document: &Value) -> String {
    let mut bytes = Vec::new();
    let mut serializer = Serializer::with_formatter(&mut bytes, PrettyFormatter::with_indent(b" "));
    match document.serialize(&mut serializer) {
        Ok(()) => format!("{}\n", String::from_utf8_lossy(&bytes)),
        Err(_) => format!("{document}\n"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn documents_are_indented_by_one_space_and_keep_the_order_of_their_keys() {
        let document = json!({ "b": { "a": [1] }, "a": true });
        assert_eq!(
            pretty(&document),
            "{\n \"b\": {\n  \"a\": [\n   1\n  ]\n },\n \"a\": true\n}\n"
        );
    }

    #[test]
    fn names_cannot_control_the_terminal() {
        let style = Style { color: true, ..Style::default() };
        assert_eq!(safe("we\u{1b}[2Jb\n\u{202e}x\u{9b}", style), "we[2Jb x");
        assert_eq!(safe("wäb · → x", Style { ascii: true, ..style }), "w?b - -> x");
        assert_eq!(Style::default().paint(Ink::Bad, "x"), "x");
    }

    #[test]
    fn only_our_own_colours_reach_a_terminal_and_piped_data_is_unchanged() {
        let global = Global { color: ColorChoice::Always, ..Global::default() };
        let console = Console::new(&global, &Environment::default());
        let terminal = Console { out_is_terminal: true, ..console };
        let pipe = Console { out_is_terminal: false, ..console };

        let text = console.style.paint(Ink::Good, "a\x1b[2J\x1b[8m");
        let shown = console.style.paint(Ink::Good, r"a\u001b[2J\u001b[8m");
        assert_eq!(terminal.printable(Stream::Out, &text), shown);
        assert_eq!(pipe.printable(Stream::Err, &text), shown);
        assert_eq!(pipe.printable(Stream::Out, &text), text);

        let without_colours = Console { style: Style::default(), ..terminal };
        assert!(!without_colours.printable(Stream::Out, &text).contains('\x1b'));
    }

    #[test]
    fn a_document_in_ascii_has_the_same_content() {
        let document = json!({ "name": "wäb 🦀", "n": 1 });
        let text = document_to_ascii(&pretty(&document));
        assert!(text.is_ascii(), "{text}");
        assert_eq!(serde_json::from_str::<Value>(&text).unwrap(), document);
    }
}
