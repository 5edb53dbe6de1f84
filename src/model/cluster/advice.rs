//! A text that keeps its commands, remedies and settings as values, until an output shows it.
//!
//! A command that reaches another cluster than the message meant can delete the wrong droplet. So
//! nothing that can contain a command has `Display`, and `format!` refuses it. Write such a text
//! with `advise!` instead, and call [`Advice::plain`] only where it is shown or stored.

use std::borrow::Cow;
use std::cell::RefCell;
use std::error::Error;
use std::fmt;

use serde::{Serialize, Serializer};

use super::{Instruction, Observation, Remedy, short_list, start_sentence};
use crate::util::advice::{CommandFlags, ShellCommand};
use crate::util::text::{capitalize, clean};

/// Like `format!`, but returns an [`Advice`]. The arguments after the template stay values, and a
/// command gets its backticks.
macro_rules! advise {
    ($template:literal $(, $value:expr)* $(,)?) => {{
        let draft = $crate::model::cluster::Draft::default();
        draft.write(format_args!($template $(, draft.slot(&$value))*));
        draft.finish()
    }};
}
pub(crate) use advise;

/// Words with values between them. It is only turned into text by the output that shows it.
#[derive(Clone, Default)]
pub struct Advice(Vec<Part>);

#[derive(Clone)]
enum Part {
    Words(String),
    /// A command that every output shows as a command, also the interface.
    Command(ShellCommand),
    Setting(Setting),
    /// The names of droplets, which a terminal may shorten.
    Names(Vec<String>),
    Name(Remedy),
    /// A remedy after the verb that fits it.
    Run(Remedy),
    /// Another way to deal with a droplet: ", or replace it with", and the remedy.
    Alternative {
        verb: &'static str,
        remedy: Remedy,
    },
}

/// What `Display` is for other types, for one whose text can contain a command or a setting.
pub trait ToAdvice {
    fn to_advice(&self) -> Advice;
}

impl Advice {
    pub fn new(words: impl Into<String>) -> Self {
        Self::from(words.into())
    }

    /// Returns the names with commas between them.
    pub fn names(names: impl IntoIterator<Item = impl ToString>) -> Self {
        Self(vec![Part::Names(names.into_iter().map(|name| name.to_string()).collect())])
    }

    pub fn join(texts: impl IntoIterator<Item = impl Into<Self>>, separator: &str) -> Self {
        let texts = texts.into_iter().map(Into::into);
        texts.reduce(|all, next| all.then(separator).then(next)).unwrap_or_default()
    }

    /// Appends words, or another advice.
    #[must_use]
    pub fn then(mut self, rest: impl Into<Self>) -> Self {
        self.push(rest);
        self
    }

    pub fn push(&mut self, rest: impl Into<Self>) {
        for part in rest.into().0 {
            match (self.0.last_mut(), part) {
                (Some(Part::Words(last)), Part::Words(words)) => last.push_str(&words),
                (_, part) => self.0.push(part),
            }
        }
    }

    /// Appends another sentence, and ends the previous one if it lacks its full stop.
    #[must_use]
    pub(crate) fn then_sentence(self, sentence: Self) -> Self {
        let has_stop = matches!(self.0.last(), Some(Part::Words(words)) if words.ends_with('.'));
        self.then(if has_stop { " " } else { ". " }).then(sentence)
    }

    /// Appends a remedy: "`dropscale up`".
    #[must_use]
    pub fn name(mut self, remedy: Remedy) -> Self {
        self.0.push(Part::Name(remedy));
        self
    }

    /// Appends a remedy with its verb: "run `dropscale up`".
    #[must_use]
    pub fn run(mut self, remedy: Remedy) -> Self {
        self.0.push(Part::Run(remedy));
        self
    }

    /// Appends another way to deal with a droplet: ", or replace it with `dropscale replace 7`".
    #[must_use]
    pub fn or(mut self, verb: &'static str, remedy: Remedy) -> Self {
        self.0.push(Part::Alternative { verb, remedy });
        self
    }

    /// Returns the words before the alternative, and the remedy of that alternative.
    pub(crate) fn split_alternative(&self) -> Option<(Self, &Remedy)> {
        for (index, part) in self.0.iter().enumerate() {
            if let Part::Alternative { remedy, .. } = part {
                return Some((Self(self.0[..index].to_vec()), remedy));
            }
        }
        None
    }

    /// Capitalizes the first word. The advice must not start with a remedy, whose verb is unknown.
    #[must_use]
    pub(crate) fn capitalized(self) -> Self {
        self.map_start(capitalize)
    }

    /// Starts a sentence. A name at its beginning stays as it is.
    #[must_use]
    pub(crate) fn into_sentence(self, observation: Option<&Observation>) -> Self {
        self.map_start(|start| start_sentence(start, observation))
    }

    fn map_start(mut self, change: impl Fn(&str) -> String) -> Self {
        let start = match self.0.first_mut() {
            Some(Part::Words(words)) => Some(words),
            Some(Part::Names(names)) => names.first_mut(),
            _ => None,
        };
        if let Some(start) = start {
            *start = change(start);
        }
        self
    }

    /// Removes control and invisible characters.
    #[must_use]
    pub(crate) fn cleaned(self) -> Self {
        self.map_words(|words| clean(words).into_owned())
    }

    /// Changes all text that may come from elsewhere. The remedies become commands.
    #[must_use]
    pub(crate) fn map_words(self, change: impl Fn(&str) -> String) -> Self {
        self.in_shell().map(|mut part| {
            match &mut part {
                Part::Words(words) => *words = change(words),
                Part::Command(command) => command.map_words(&change),
                Part::Setting(setting) => setting.value = setting.value.as_deref().map(&change),
                Part::Names(names) => *names = names.iter().map(|name| change(name)).collect(),
                Part::Name(_) | Part::Run(_) | Part::Alternative { .. } => {}
            }
            part
        })
    }

    fn map(self, change: impl Fn(Part) -> Part) -> Self {
        Self(self.0.into_iter().map(change).collect())
    }

    pub(crate) fn first_remedy(&self) -> Option<&Remedy> {
        self.0.iter().find_map(|part| match part {
            Part::Name(remedy) | Part::Run(remedy) | Part::Alternative { remedy, .. } => {
                Some(remedy)
            }
            _ => None,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Turns the remedies into commands, so that the interface shows no keys for them.
    #[must_use]
    pub(crate) fn in_shell(self) -> Self {
        self.instruct(|_| None)
    }

    /// Words each remedy with its instruction. One that has none becomes a command.
    #[must_use]
    pub(crate) fn instruct(self, instruct: impl Fn(&Remedy) -> Option<Instruction>) -> Self {
        let mut text = Self::default();
        for part in self.0 {
            let (Part::Name(remedy) | Part::Run(remedy) | Part::Alternative { remedy, .. }) = &part
            else {
                text.push(Self(vec![part]));
                continue;
            };
            let (verb, input) = match instruct(remedy) {
                Some(Instruction { verb, input, remark }) => (verb, advise!("`{input}`{remark}")),
                None => ("run", remedy.in_shell().into()),
            };
            match part {
                Part::Run(_) => text.push(format!("{verb} ")),
                Part::Alternative { verb, .. } => text.push(format!(", or {verb} it with ")),
                _ => {}
            }
            text.push(input);
        }
        text
    }

    /// Replaces each command and remedy for which `reword` returns other words.
    #[must_use]
    pub(crate) fn reword_commands(self, reword: impl Fn(&ShellCommand) -> Option<String>) -> Self {
        self.in_shell().map(|part| {
            let Part::Command(command) = &part else { return part };
            reword(command).map_or(part, Part::Words)
        })
    }

    /// Gives each command and remedy the flags that it lacks.
    #[must_use]
    pub(crate) fn with_flags(self, flags: &CommandFlags) -> Self {
        self.in_shell().map(|part| match part {
            Part::Command(command) => Part::Command(command.with_flags(flags)),
            other => other,
        })
    }

    /// Names a variable in place of each setting for which `variable_of` returns one.
    #[must_use]
    pub(crate) fn with_variables<'a>(
        self,
        variable_of: impl Fn(&Setting) -> Option<&'a str>,
    ) -> Self {
        self.map(|part| {
            let Part::Setting(setting) = &part else { return part };
            match (variable_of(setting), &setting.value) {
                (Some(name), Some(value)) => Part::Words(format!("the variable {name} to {value}")),
                (Some(name), None) => Part::Words(format!("the variable {name}")),
                (None, _) => part,
            }
        })
    }

    /// Shortens each list of exactly these names.
    #[must_use]
    pub(crate) fn with_short_list_of(self, all: &[&str]) -> Self {
        self.map(|part| match part {
            Part::Names(names) if names == all => Part::Words(short_list(all, |name| *name)),
            other => other,
        })
    }

    /// Returns the text as it is shown or stored. After this, a command can get no further flags.
    pub fn plain(&self) -> String {
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Words(words) => text += words,
                Part::Command(command) => text.extend(["`", &command.plain(), "`"]),
                Part::Setting(setting) => text += &setting.plain(),
                Part::Names(names) => text += &names.join(", "),
                Part::Name(_) | Part::Run(_) | Part::Alternative { .. } => {
                    text += &Self(vec![part.clone()]).in_shell().plain();
                }
            }
        }
        text
    }

    /// Returns the value for the field `message` of a line of the log, which adds the flags.
    pub(crate) fn for_log(&self) -> Box<dyn Error> {
        Box::new(LoggedAdvice(self.clone()))
    }
}

/// An advice on its way to the log. `tracing` hands on no other value than an error with its type.
#[derive(Debug, thiserror::Error)]
#[error("{}", .0.plain())]
pub(crate) struct LoggedAdvice(pub Advice);

/// A setting that the person should change, and where it is.
#[derive(Debug, Clone)]
pub struct Setting {
    pub key: String,
    /// The value that it should get, in TOML.
    value: Option<String>,
    /// The cluster whose table is named. Without one, the text says "in the configuration".
    pub cluster: Option<String>,
}

impl Setting {
    pub fn new(key: &str) -> Self {
        Self { key: key.to_owned(), value: None, cluster: None }
    }

    #[must_use]
    pub(crate) fn with_value(self, value: impl fmt::Display) -> Self {
        Self { value: Some(value.to_string()), ..self }
    }

    #[must_use]
    pub(crate) fn with_text(self, value: impl fmt::Display) -> Self {
        self.with_value(format_args!("\"{value}\""))
    }

    #[must_use]
    pub(crate) fn of_cluster(self, cluster: &str) -> Self {
        Self { cluster: Some(cluster.to_owned()), ..self }
    }

    fn plain(&self) -> String {
        let value = self.value.as_ref().map_or_default(|value| format!(" = {value}"));
        match &self.cluster {
            Some(cluster) => format!("`{}{value}` in [clusters.{cluster}]", self.key),
            None => format!("`{}{value}` in the configuration", self.key),
        }
    }
}

/// The advice that `advise!` is writing. The template's words and its values arrive in order.
#[derive(Default)]
pub(crate) struct Draft(RefCell<Advice>);

impl Draft {
    pub fn write(mut self: &Self, template: fmt::Arguments<'_>) {
        // Appending cannot fail.
        let _ = fmt::write(&mut self, template);
    }

    /// Returns an argument for the template that appends the value instead of its text.
    pub fn slot<'a>(&'a self, value: &'a impl ToAdvice) -> impl fmt::Display + 'a {
        Slot { draft: self, value }
    }

    pub fn finish(self) -> Advice {
        self.0.into_inner()
    }
}

impl fmt::Write for &Draft {
    fn write_str(&mut self, words: &str) -> fmt::Result {
        self.0.borrow_mut().push(words);
        Ok(())
    }
}

struct Slot<'a> {
    draft: &'a Draft,
    value: &'a dyn ToAdvice,
}

impl fmt::Display for Slot<'_> {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.draft.0.borrow_mut().push(self.value.to_advice());
        Ok(())
    }
}

impl ToAdvice for Advice {
    fn to_advice(&self) -> Advice {
        self.clone()
    }
}

impl ToAdvice for ShellCommand {
    fn to_advice(&self) -> Advice {
        self.clone().into()
    }
}

impl ToAdvice for Setting {
    fn to_advice(&self) -> Advice {
        Advice(vec![Part::Setting(self.clone())])
    }
}

impl ToAdvice for str {
    fn to_advice(&self) -> Advice {
        Advice::new(self)
    }
}

impl ToAdvice for String {
    fn to_advice(&self) -> Advice {
        Advice::new(self)
    }
}

impl ToAdvice for Cow<'_, str> {
    fn to_advice(&self) -> Advice {
        Advice::new(&**self)
    }
}

impl ToAdvice for usize {
    fn to_advice(&self) -> Advice {
        self.to_string().into()
    }
}

impl<T: ToAdvice + ?Sized> ToAdvice for &T {
    fn to_advice(&self) -> Advice {
        T::to_advice(self)
    }
}

impl<T: ToAdvice + ?Sized> From<&T> for Advice {
    fn from(value: &T) -> Self {
        value.to_advice()
    }
}

impl From<String> for Advice {
    fn from(words: String) -> Self {
        if words.is_empty() { Self::default() } else { Self(vec![Part::Words(words)]) }
    }
}

impl From<ShellCommand> for Advice {
    fn from(command: ShellCommand) -> Self {
        Self(vec![Part::Command(command)])
    }
}

/// Two texts are the same if they read the same, however they were put together.
impl<T: ToAdvice + ?Sized> PartialEq<T> for Advice {
    fn eq(&self, other: &T) -> bool {
        self.plain() == other.to_advice().plain()
    }
}

impl Eq for Advice {}

impl fmt::Debug for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.plain(), f)
    }
}

thread_local! {
    /// The flags for the document that is being written, because serde cannot pass them to a field.
    static DOCUMENT_FLAGS: RefCell<CommandFlags> = RefCell::default();
}

impl Advice {
    /// Gives these flags to every advice that `write` serializes, however deep in a value it is.
    pub(crate) fn serialize_with<T>(flags: &CommandFlags, write: impl FnOnce() -> T) -> T {
        let outer = DOCUMENT_FLAGS.replace(flags.clone());
        let document = write();
        DOCUMENT_FLAGS.set(outer);
        document
    }
}

impl Serialize for Advice {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = DOCUMENT_FLAGS.with_borrow(|flags| self.clone().with_flags(flags));
        serializer.serialize_str(&text.plain())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::DropletId;
    use crate::util::advice::dropscale;

    #[test]
    fn each_output_names_a_remedy_in_its_own_way() {
        let advice = Advice::new("take it out with ")
            .name(Remedy::Detach(DropletId(7)))
            .then(", and ")
            .run(Remedy::AddDroplet)
            .capitalized();
        assert_eq!(advice, "Take it out with `dropscale detach 7`, and run `dropscale up`");

        let key =
            |_: &Remedy| Some(Instruction { verb: "press", input: "K".into(), remark: "!".into() });
        assert_eq!(advice.instruct(key), "Take it out with `K`!, and press `K`!");
        assert!(Advice::new("").then("").is_empty());
    }

    #[test]
    fn a_command_gets_its_flags_however_deep_it_is_in_a_text() {
        let name = "web001";
        let inner = advise!("{name} is off: see {}", dropscale("status"));
        let outer =
            advise!("giving up ({}). Later, {}", inner, Advice::default().run(Remedy::AddDroplet));
        assert_eq!(
            outer.with_flags(&CommandFlags::one("cluster", "a")),
            "giving up (web001 is off: see `dropscale status --cluster a`). Later, run `dropscale \
             up --cluster a`"
        );
    }

    #[test]
    fn only_the_list_of_all_names_is_shortened() {
        let all = ["a", "b", "c", "d", "e", "f", "g", "h"];
        let text = advise!("{}; {}", Advice::names(all), Advice::names(&all[1..]));
        let short = short_list(&all, |name| *name);
        assert_eq!(text.with_short_list_of(&all), format!("{short}; b, c, d, e, f, g, h"));
    }
}
