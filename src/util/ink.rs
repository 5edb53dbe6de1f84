//! The few colours of printed text. The commands write them, and the interface reads them again.

use strum::VariantArray;

/// A colour by its meaning. The text must say the same without it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub enum Ink {
    /// A heading.
    Strong,
    /// Less important.
    Faint,
    /// A success.
    Good,
    /// Something that needs attention.
    Warning,
    /// An error.
    Bad,
    /// An animated element, such as a spinner or a progress bar.
    Accent,
}

pub const END_OF_INK: &str = "\x1b[0m";

impl Ink {
    pub fn code(self) -> &'static str {
        match self {
            Self::Strong => "\x1b[1m",
            Self::Faint => "\x1b[2m",
            Self::Good => "\x1b[32m",
            Self::Warning => "\x1b[33m",
            Self::Bad => "\x1b[31m",
            Self::Accent => "\x1b[36m",
        }
    }

    pub fn paint(self, text: &str) -> String {
        format!("{}{text}{END_OF_INK}", self.code())
    }
}
