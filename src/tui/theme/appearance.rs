//! Fits the chosen theme to the terminal: to its number of colours, to tmux and screen, and to its
//! background once that is known.

use std::path::Path;

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::colors::{Background, COLOUR_BLIND, DEFAULT, Palettes, REDUCED, color};
use super::{names_palette, read_theme_file};
use crate::io::multiplexer::{OuterTerminal, is_multiplexed};
use crate::tui::{Colors, Theme, ThemeError};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThemeChoice {
    /// Built-in colours. Unless the user has named a background, they follow the terminal's.
    BuiltIn(&'static Palettes, Option<Background>),
    Own(Theme, WrittenGreys),
}

/// Which greys a theme file sets itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WrittenGreys {
    label: bool,
    border: bool,
}

impl Default for ThemeChoice {
    fn default() -> Self {
        Self::BuiltIn(&DEFAULT, None)
    }
}

impl ThemeChoice {
    /// Recognises the themes of [`Theme::named`].
    pub fn of(theme: Theme) -> Self {
        for palettes in [&DEFAULT, &COLOUR_BLIND] {
            for background in [None, Some(Background::Dark), Some(Background::Light)] {
                if palettes.on(background) == theme {
                    return Self::BuiltIn(palettes, background);
                }
            }
        }
        Self::Own(theme, WrittenGreys { label: true, border: true })
    }

    pub fn load(path: &Path) -> Result<Self, ThemeError> {
        #[derive(Deserialize)]
        struct Greys {
            label: Option<IgnoredAny>,
            border: Option<IgnoredAny>,
        }

        let theme = Theme::load(path)?;
        let Greys { label, border } = read_theme_file(path)?;
        Ok(Self::Own(theme, WrittenGreys { label: label.is_some(), border: border.is_some() }))
    }
}

/// A theme in a certain terminal.
#[derive(Debug, Clone, Copy)]
pub struct Appearance {
    choice: ThemeChoice,
    colors: Colors,
    is_multiplexed: bool,
    /// Whether tmux or screen passes on only the basic colours.
    is_reduced: bool,
}

impl Appearance {
    /// `setting` overrides the detected colours.
    pub fn detect(
        choice: ThemeChoice,
        setting: Option<Colors>,
        outer: &OuterTerminal,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let colors = setting.unwrap_or_else(|| Colors::detect(&variable));
        let is_multiplexed = is_multiplexed(&variable);
        let lacks_palette = match colors {
            Colors::None => false,
            Colors::Basic => true,
            Colors::Indexed => {
                outer.limiting_term.as_deref().is_some_and(|term| !names_palette(term))
            }
        };
        let is_reduced = is_multiplexed && lacks_palette && setting.is_none();
        Self { choice, colors, is_multiplexed, is_reduced }
    }

    /// Returns true if it is worth asking the terminal for its background.
    pub(crate) fn follows_background(&self) -> bool {
        self.theme(Some(Background::Dark)) != self.theme(Some(Background::Light))
    }

    /// Returns the theme as this terminal can show it. `reported` is its answer, if it gave one.
    pub(crate) fn theme(&self, reported: Option<Background>) -> Theme {
        match self.choice {
            ThemeChoice::BuiltIn(_, named) if self.is_reduced => REDUCED.on(named.or(reported)),
            ThemeChoice::BuiltIn(palettes, named) => {
                let background = named.or(reported);
                // On a light background, a grey that turns black is still readable.
                let may_vanish = background != Some(Background::Light);
                self.fit(palettes.on(background), background.is_none(), may_vanish)
            }
            ThemeChoice::Own(theme, written) => self.fit(theme, !written.label, !written.border),
        }
    }

    /// A terminal with eight colours can attach to tmux at any time, and dark greys are black there.
    fn fit(&self, mut theme: Theme, lightens_label: bool, lightens_border: bool) -> Theme {
        const DARKEST_SAFE_GREY: u8 = 244;

        if self.is_multiplexed && lightens_label {
            theme.label = color(DARKEST_SAFE_GREY);
        }
        if self.is_multiplexed && lightens_border {
            theme.border = color(DARKEST_SAFE_GREY);
        }
        theme.with_colors(self.colors)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_terminal(choice: ThemeChoice, term: &str) -> Appearance {
        let variable = |name: &str| (name == "TERM").then(|| term.to_owned());
        Appearance::detect(choice, None, &OuterTerminal::default(), variable)
    }

    fn named(name: &str) -> ThemeChoice {
        ThemeChoice::of(Theme::named(name).unwrap())
    }

    fn own(text: &str) -> ThemeChoice {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        ThemeChoice::load(file.path()).unwrap()
    }

    #[test]
    fn the_terminal_is_only_asked_if_its_answer_matters() {
        for (choice, term, is_asked) in [
            (named("default"), "xterm", true),
            (named("default"), "tmux-256color", true),
            (named("default"), "screen", true),
            (named("colour-blind"), "xterm", true),
            (named("default"), "linux", false),
            (named("default"), "vt100", false),
            (named("dark"), "xterm", false),
            (named("light"), "screen", false),
            (named("high-contrast"), "xterm", false),
            (own(""), "xterm", false),
        ] {
            assert_eq!(in_terminal(choice, term).follows_background(), is_asked, "{choice:?}");
        }
    }

    #[test]
    fn the_answer_chooses_the_palette() {
        let appearance = in_terminal(named("default"), "xterm");
        assert_eq!(appearance.theme(None), Theme::default());
        assert_eq!(appearance.theme(Some(Background::Dark)), Theme::named("dark").unwrap());
        assert_eq!(appearance.theme(Some(Background::Light)), Theme::named("light").unwrap());
    }

    #[test]
    fn behind_tmux_only_the_greys_that_a_file_leaves_out_are_lightened() {
        for (text, expected) in [
            ("label = 243\nborder = 241", [243, 241]),
            ("label = 243", [243, 244]),
            ("ok = 34", [244, 244]),
        ] {
            let theme = in_terminal(own(text), "tmux-256color").theme(None);
            assert_eq!([theme.label, theme.border], expected.map(color), "{text}");
        }
    }
}
