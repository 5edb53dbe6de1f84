//! The built-in colours. They come from the fixed part of the 256-colour palette, which looks the
//! same in every terminal: vivid ones for a dark background, deep ones for a light background, and
//! mid-tones, which are readable on both, while the background is unknown.

use ratatui::style::{Color, Modifier, Style};

use crate::tui::Theme;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Background {
    Dark,
    Light,
}

/// The variants of a theme for each background.
#[derive(Debug, PartialEq, Eq)]
pub struct Palettes {
    pub unknown: Theme,
    pub(crate) dark: Theme,
    pub light: Theme,
}

impl Palettes {
    pub fn on(&self, background: Option<Background>) -> Theme {
        match background {
            None => self.unknown,
            Some(Background::Dark) => self.dark,
            Some(Background::Light) => self.light,
        }
    }
}

pub const fn color(index: u8) -> Style {
    Style::new().fg(Color::Indexed(index))
}

pub const PLAIN: Style = Style::new();
pub const BOLD: Style = PLAIN.add_modifier(Modifier::BOLD);
pub const DIM: Style = PLAIN.add_modifier(Modifier::DIM);
const REVERSED: Style = PLAIN.fg(Color::Reset).bg(Color::Reset).add_modifier(Modifier::REVERSED);

const MID_TONES: Theme = Theme {
    text: PLAIN,
    label: color(243),
    border: color(241),
    ok: color(29),
    warning: color(130),
    error: color(196),
    calm: color(31),
    busy: color(166),
    capacity: color(98),
    selected: color(255).bg(Color::Indexed(24)),
};

const VIVID: Theme = Theme {
    label: color(247),
    border: color(240),
    ok: color(78),
    warning: color(221),
    error: color(203),
    calm: color(81),
    busy: color(215),
    capacity: color(141),
    selected: color(231).bg(Color::Indexed(25)),
    ..MID_TONES
};

const DEEP: Theme = Theme {
    label: color(241),
    border: color(248),
    ok: color(22),
    warning: color(94),
    error: color(160),
    calm: color(25),
    busy: color(130),
    capacity: color(55),
    selected: color(231).bg(Color::Indexed(25)),
    ..MID_TONES
};

pub const DEFAULT: Palettes = Palettes { unknown: MID_TONES, dark: VIVID, light: DEEP };

/// Blue and orange, which remain distinguishable with every common kind of colour blindness.
pub const COLOUR_BLIND: Palettes = Palettes {
    unknown: Theme { ok: color(31), error: color(166), capacity: color(96), ..MID_TONES },
    dark: Theme { ok: VIVID.calm, error: VIVID.busy, capacity: color(182), ..VIVID },
    light: Theme { ok: DEEP.calm, error: DEEP.busy, capacity: color(53), ..DEEP },
};

/// Of the basic colours, only these are readable both on xterm's white and on `PuTTY`'s black.
const BASIC_ON_BOTH: Theme = Theme {
    text: PLAIN,
    label: DIM,
    border: DIM,
    ok: PLAIN,
    warning: PLAIN.fg(Color::Magenta),
    error: BOLD.fg(Color::LightRed),
    calm: PLAIN.fg(Color::LightBlue),
    busy: PLAIN.fg(Color::LightRed),
    capacity: PLAIN.fg(Color::LightBlue),
    selected: PLAIN.fg(Color::White).bg(Color::Blue).remove_modifier(Modifier::DIM),
};

/// For tmux and screen without the palette.
pub const REDUCED: Palettes = Palettes {
    unknown: BASIC_ON_BOTH,
    dark: Theme {
        ok: PLAIN.fg(Color::Green),
        warning: PLAIN.fg(Color::Yellow),
        calm: PLAIN.fg(Color::Cyan),
        capacity: PLAIN.fg(Color::LightMagenta),
        ..BASIC_ON_BOTH
    },
    light: Theme {
        // xterm brightens bold magenta.
        warning: BOLD,
        error: BOLD.fg(Color::Red),
        calm: PLAIN.fg(Color::Blue),
        busy: PLAIN.fg(Color::Red),
        capacity: PLAIN.fg(Color::Blue),
        ..BASIC_ON_BOTH
    },
};

/// The high-contrast theme, which uses neither colours nor dimmed text.
pub const HIGH_CONTRAST: Theme = Theme {
    text: PLAIN,
    label: PLAIN,
    border: PLAIN,
    ok: PLAIN,
    warning: BOLD,
    error: BOLD.add_modifier(Modifier::UNDERLINED),
    calm: PLAIN,
    busy: BOLD,
    capacity: PLAIN,
    selected: REVERSED,
};

/// The variants of a colour of text.
#[derive(Clone, Copy)]
pub struct Shade {
    text: Color,
    /// The upper edge of a chart.
    pub edge: Color,
    /// The area below that edge. Dimming would leave it a contrast of about 2 to 1.
    pub area: Color,
    /// Text in the selected row.
    pub on_row: Color,
}

const fn shade(text: u8, edge: u8, area: u8, on_row: u8) -> Shade {
    Shade {
        text: Color::Indexed(text),
        edge: Color::Indexed(edge),
        area: Color::Indexed(area),
        on_row: Color::Indexed(on_row),
    }
}

const fn without_variants(text: Color) -> Shade {
    Shade { text, edge: text, area: text, on_row: text }
}

/// What a palette has besides the styles that a theme file can set.
#[derive(Clone, Copy)]
pub struct Shades {
    shades: &'static [Shade],
    /// A background for the selected row on which its colours stay readable, if there is one.
    pub row: Option<Color>,
}

const MID_TONE_SHADES: Shades = Shades {
    shades: &[
        shade(31, 33, 31, 31),
        shade(96, 103, 96, 96),
        shade(98, 135, 98, 98),
        shade(130, 136, 130, 130),
        shade(166, 202, 166, 166),
        without_variants(Color::LightBlue),
        without_variants(Color::LightRed),
        without_variants(Color::Magenta),
    ],
    row: None,
};

const VIVID_SHADES: Shades = Shades {
    shades: &[
        shade(81, 81, 32, 81),
        shade(141, 183, 99, 183),
        shade(182, 182, 139, 182),
        shade(203, 203, 167, 210),
        shade(215, 215, 208, 215),
        shade(221, 221, 178, 221),
        shade(247, 247, 244, 250),
    ],
    row: Some(Color::Indexed(237)),
};

const DEEP_SHADES: Shades = Shades {
    shades: &[
        shade(25, 25, 32, 25),
        shade(53, 53, 96, 53),
        shade(55, 55, 98, 55),
        shade(94, 94, 136, 94),
        shade(130, 166, 166, 124),
        shade(160, 160, 167, 124),
        shade(241, 241, 244, 240),
    ],
    row: Some(Color::Indexed(254)),
};

impl Shades {
    pub fn of(theme: &Theme) -> Self {
        // Behind tmux, a palette may have another border.
        let is = |palette: Theme| *theme == Theme { border: theme.border, ..palette };
        if is(DEFAULT.dark) || is(COLOUR_BLIND.dark) {
            VIVID_SHADES
        } else if is(DEFAULT.light) || is(COLOUR_BLIND.light) {
            DEEP_SHADES
        } else {
            MID_TONE_SHADES
        }
    }

    /// Returns `None` for a colour of the user's own theme.
    pub fn find(self, text: Color) -> Option<Shade> {
        self.shades.iter().find(|shade| shade.text == text).copied()
    }
}
