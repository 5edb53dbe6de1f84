//! What a person can do about a problem, as a value. The interface shows a [`Remedy`] as a key, and
//! every other output as a command. An [`Advice`] is a sentence that names some of them.

use std::fmt;

use super::DropletId;
use crate::util::text::capitalize;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Remedy {
    SummarizeLogs,
    ShowPrograms,
    AddDroplet,
    ChangeLimits,
    RaiseMaximum,
    /// `Detach`, `Replace` and `Remove` name a clone by its ID, because a later clone can get its name.
    Detach(DropletId),
    Replace(DropletId),
    Remove(DropletId),
    /// `line` names the droplet as a shell needs it, and uses `doctl` for one that dropscale does not manage.
    PowerOn {
        droplet: DropletId,
        line: String,
    },
    Attach {
        droplet: DropletId,
        line: String,
    },
    LogIn {
        droplet: DropletId,
        line: String,
    },
    /// Logs in to the droplet that looks worst.
    LogInAnywhere,
    Release,
    /// Rolls back whatever was released last.
    RollBack {
        line: String,
    },
    /// Only rolls back the version that `line` names.
    RollBackFrom {
        line: String,
    },
    /// A command line for which the interface has no key.
    Command(String),
}

impl Remedy {
    pub fn command(line: impl Into<String>) -> Self {
        Self::Command(line.into())
    }

    /// Returns the rollback of one version if there is a command for that, and else a plain one.
    pub(crate) fn rollback(lasting_line: Option<&str>) -> Self {
        match lasting_line {
            Some(line) => Self::RollBackFrom { line: line.to_owned() },
            None => Self::RollBack { line: "dropscale rollback".to_owned() },
        }
    }
}

impl fmt::Display for Remedy {
    /// Writes the command for a shell.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SummarizeLogs => f.write_str("dropscale logs --summary"),
            Self::ShowPrograms => f.write_str("dropscale top"),
            Self::AddDroplet => f.write_str("dropscale up"),
            Self::ChangeLimits => f.write_str("dropscale limits"),
            // A number could lower the maximum if the advice is followed later.
            Self::RaiseMaximum => f.write_str("dropscale limits --max NUMBER --until 4h"),
            Self::Detach(id) => write!(f, "dropscale detach {id}"),
            Self::Replace(id) => write!(f, "dropscale replace {id}"),
            Self::Remove(id) => write!(f, "dropscale down {id}"),
            Self::LogInAnywhere => f.write_str("dropscale ssh"),
            Self::Release => f.write_str("dropscale deploy"),
            Self::PowerOn { line, .. }
            | Self::Attach { line, .. }
            | Self::LogIn { line, .. }
            | Self::RollBack { line }
            | Self::RollBackFrom { line }
            | Self::Command(line) => f.write_str(line),
        }
    }
}

/// Words with remedies between them. It is only turned into text by the output that shows it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advice(Vec<Part>);

#[derive(Debug, Clone, PartialEq, Eq)]
enum Part {
    Words(String),
    Name(Remedy),
    /// A remedy after the verb that fits it.
    Run(Remedy),
    /// Another way to deal with a droplet: ", or replace it with", and the remedy.
    Alternative {
        verb: &'static str,
        remedy: Remedy,
    },
}

/// How an output lets a person carry out a remedy: "press" and "u", or "run" and "dropscale up".
pub struct Instruction {
    pub verb: &'static str,
    pub input: String,
    /// What follows the input, such as the droplet that has to be selected.
    pub remark: String,
}

impl Instruction {
    pub fn in_shell(remedy: &Remedy) -> Self {
        Self { verb: "run", input: remedy.to_string(), remark: String::new() }
    }
}

impl Advice {
    pub fn new(words: impl Into<String>) -> Self {
        Self::from(words.into())
    }

    /// Appends words, or another advice.
    #[must_use]
    pub fn then(mut self, rest: impl Into<Self>) -> Self {
        self.0.extend(rest.into().0);
        self
    }

    /// Appends another sentence, and ends the previous one if it lacks its full stop.
    #[must_use]
    pub fn then_sentence(self, sentence: Self) -> Self {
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
    pub fn split_alternative(&self) -> Option<(Self, &Remedy)> {
        for (index, part) in self.0.iter().enumerate() {
            if let Part::Alternative { remedy, .. } = part {
                return Some((Self(self.0[..index].to_vec()), remedy));
            }
        }
        None
    }

    /// Capitalizes the first word. The advice must not start with a remedy, whose verb is unknown.
    #[must_use]
    pub fn capitalized(mut self) -> Self {
        if let Some(Part::Words(words)) = self.0.first_mut() {
            *words = capitalize(words);
        }
        self
    }

    pub fn first_remedy(&self) -> Option<&Remedy> {
        self.0.iter().find_map(|part| match part {
            Part::Name(remedy) | Part::Run(remedy) | Part::Alternative { remedy, .. } => {
                Some(remedy)
            }
            Part::Words(_) => None,
        })
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Turns the remedies into commands, for an output that only handles text.
    pub fn as_text_mut(&mut self) -> Option<&mut String> {
        self.0 = vec![Part::Words(self.to_string())];
        match self.0.first_mut() {
            Some(Part::Words(words)) => Some(words),
            _ => None,
        }
    }

    /// Writes the sentence, with each instruction in backticks.
    pub fn render(&self, instruct: impl Fn(&Remedy) -> Instruction) -> String {
        let mut text = String::new();
        for part in &self.0 {
            match part {
                Part::Words(words) => text.push_str(words),
                Part::Name(remedy) | Part::Run(remedy) | Part::Alternative { remedy, .. } => {
                    let Instruction { verb, input, remark } = instruct(remedy);
                    match part {
                        Part::Run(_) => text.extend([verb, " "]),
                        Part::Alternative { verb, .. } => text.extend([", or ", verb, " it with "]),
                        Part::Words(_) | Part::Name(_) => {}
                    }
                    text.extend(["`", &input, "`", &remark]);
                }
            }
        }
        text
    }
}

impl From<String> for Advice {
    fn from(words: String) -> Self {
        if words.is_empty() { Self::default() } else { Self(vec![Part::Words(words)]) }
    }
}

impl From<&str> for Advice {
    fn from(words: &str) -> Self {
        Self::new(words)
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.render(Instruction::in_shell))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_output_names_a_remedy_in_its_own_way() {
        let advice = Advice::new("take it out with ")
            .name(Remedy::Detach(DropletId(7)))
            .then(", and ")
            .run(Remedy::AddDroplet)
            .capitalized();
        assert_eq!(
            advice.to_string(),
            "Take it out with `dropscale detach 7`, and run `dropscale up`"
        );

        let key = |_: &Remedy| Instruction { verb: "press", input: "K".into(), remark: "!".into() };
        assert_eq!(advice.render(key), "Take it out with `K`!, and press `K`!");
        assert!(Advice::new("").then("").is_empty());
    }
}
