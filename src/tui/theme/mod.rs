//! The theme, which assigns a colour to each meaning, such as a warning. `colors` has the built-in
//! ones, and `appearance` fits them to the terminal.

pub(super) mod appearance;
pub(super) mod colors;
mod style;

use std::path::Path;

use ratatui::style::{Color, Style};
use ratatui::text::Span;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::model::cluster::{Busy, Metric};
use crate::model::findings::Level;
use crate::model::policy::Policy;
use crate::util::suggest::did_you_mean;
use crate::util::token::hide_tokens;
use colors::{BOLD, COLOUR_BLIND, DEFAULT, DIM, HIGH_CONTRAST, PLAIN};

/// The number of colours that a terminal supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Colors {
    /// Only bold, dim and reversed text.
    None,
    /// The eight colours that every terminal with colours has.
    Basic,
    /// The 256-colour palette.
    Indexed,
}

impl Colors {
    /// Parses the setting `colors`. Returns `None` for `auto`.
    pub fn parse(setting: &str) -> Option<Self> {
        match setting {
            "none" => Some(Self::None),
            "16" => Some(Self::Basic),
            "256" => Some(Self::Indexed),
            _ => None,
        }
    }

    /// Detects the supported colours from the environment, and respects `NO_COLOR`.
    pub fn detect(variable: impl Fn(&str) -> Option<String>) -> Self {
        let is_forbidden = variable("NO_COLOR").is_some_and(|value| !value.is_empty());
        if is_forbidden { Self::None } else { Self::of_terminal(variable) }
    }

    /// Detects the supported colours from the environment, and ignores `NO_COLOR`.
    pub(crate) fn of_terminal(variable: impl Fn(&str) -> Option<String>) -> Self {
        const NONE: [&str; 6] = ["dumb", "vt52", "vt100", "vt102", "vt220", "wy60"];

        let term = variable("TERM").unwrap_or_default();
        if NONE.contains(&term.as_str()) || term.ends_with("-mono") || term.ends_with("-m") {
            return Self::None;
        }

        // `COLORTERM` may be left over from the terminal that a text console was started in.
        let is_console =
            ["linux", "cons25", "vt", "ansi"].iter().any(|name| term.starts_with(name));
        let has_true_color =
            matches!(variable("COLORTERM").as_deref(), Some("truecolor" | "24bit"));
        // xterm and PuTTY have the palette, although their names promise only eight colours.
        let has_unnamed_palette = matches!(term.as_str(), "xterm" | "putty");
        let is_indexed = has_true_color || has_unnamed_palette || names_palette(&term);
        if is_indexed && !is_console { Self::Indexed } else { Self::Basic }
    }
}

/// Returns true if this `TERM` promises 256 colours.
pub(super) fn names_palette(term: &str) -> bool {
    const NAMES: [&str; 9] = [
        "256",
        "direct",
        "truecolor",
        "alacritty",
        "foot",
        "wezterm",
        "kitty",
        "ghostty",
        "contour",
    ];
    NAMES.iter().any(|name| term.contains(name))
}

/// The styles of the screen. Colour is never the only sign. A theme file has the same fields.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Theme {
    /// Everything that has no other style.
    #[serde(deserialize_with = "style::deserialize")]
    pub text: Style,
    /// Labels, units, thresholds, and everything else that matters less.
    #[serde(deserialize_with = "style::deserialize")]
    pub label: Style,
    #[serde(deserialize_with = "style::deserialize")]
    pub border: Style,
    /// Healthy or completed.
    #[serde(deserialize_with = "style::deserialize")]
    pub ok: Style,
    /// Something to look at.
    #[serde(deserialize_with = "style::deserialize")]
    pub warning: Style,
    /// Something failed.
    #[serde(deserialize_with = "style::deserialize")]
    pub error: Style,
    /// Values that need nothing to be done, and their charts.
    #[serde(deserialize_with = "style::deserialize")]
    pub calm: Style,
    /// Values beyond the threshold, and their charts. They are no errors, because dropscale adds
    /// droplets then.
    #[serde(deserialize_with = "style::deserialize")]
    pub busy: Style,
    /// The number of droplets, and scaling.
    #[serde(deserialize_with = "style::deserialize")]
    pub capacity: Style,
    /// The selected row and the selected button.
    #[serde(deserialize_with = "style::deserialize")]
    pub selected: Style,
}

const THEMES: [(&str, Theme); 5] = [
    ("default", DEFAULT.unknown),
    ("dark", DEFAULT.dark),
    ("light", DEFAULT.light),
    ("colour-blind", COLOUR_BLIND.unknown),
    ("high-contrast", HIGH_CONTRAST),
];

/// A theme that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ThemeError {
    /// There is no such theme.
    #[error("there is no theme {name:?}{}", did_you_mean(name, THEMES.map(|(name, _)| name)))]
    Unknown { name: String },
    /// The file cannot be read.
    #[error("cannot read the theme {path}: {error}")]
    Unreadable { path: String, error: std::io::Error },
    #[error("invalid theme {path}: {}", hide_tokens(&error.to_string()))]
    Invalid {
        path: String,
        /// The error, with its place in the file.
        error: toml::de::Error,
    },
}

impl Default for Theme {
    fn default() -> Self {
        DEFAULT.unknown
    }
}

impl Theme {
    pub fn named(name: &str) -> Result<Self, ThemeError> {
        let theme = THEMES.iter().find(|(known, _)| *known == name).map(|(_, theme)| *theme);
        theme.ok_or_else(|| ThemeError::Unknown { name: name.to_owned() })
    }

    pub fn load(path: &Path) -> Result<Self, ThemeError> {
        read_theme_file(path)
    }

    /// Returns the theme for a terminal with this number of colours.
    #[must_use]
    pub fn with_colors(self, colors: Colors) -> Self {
        match colors {
            Colors::Indexed => self,
            _ if self == HIGH_CONTRAST => self,
            // Yellow is unreadable on white, and blue on black.
            Colors::Basic => Self {
                label: DIM,
                border: DIM,
                ok: PLAIN.fg(Color::Green),
                warning: PLAIN.fg(Color::Magenta),
                error: BOLD.fg(Color::Red),
                calm: PLAIN.fg(Color::Cyan),
                busy: BOLD.fg(Color::Red),
                capacity: PLAIN.fg(Color::Green),
                ..HIGH_CONTRAST
            },
            Colors::None => Self { label: DIM, border: DIM, ..HIGH_CONTRAST },
        }
    }

    /// Returns the style and the symbol of a message.
    pub fn level(&self, level: Level) -> (&'static str, Style) {
        match level {
            Level::Info => ("·", self.label),
            Level::Done => ("✓", self.ok),
            Level::Warning => ("!", self.warning),
            Level::Error => ("✗", self.error),
        }
    }

    /// Returns the symbol of a message with the space after it.
    pub(crate) fn mark(&self, level: Level) -> Span<'static> {
        let (symbol, style) = self.level(level);
        Span::styled(format!("{symbol} "), style)
    }

    /// Returns the style of a number.
    pub(crate) fn zone(&self, zone: Zone) -> Style {
        match zone {
            Zone::Calm => self.calm,
            Zone::Near => self.warning,
            Zone::Busy => self.busy,
        }
    }
}

pub(super) fn read_theme_file<T: DeserializeOwned>(path: &Path) -> Result<T, ThemeError> {
    let name = || path.display().to_string();
    let text = crate::util::input::read_small_file(path)
        .map_err(|error| ThemeError::Unreadable { path: name(), error })?;
    toml::from_str(&text).map_err(|error| ThemeError::Invalid { path: name(), error })
}

/// The highest value in a chart, as a multiple of the limit.
const MAX_TOP: f64 = 3.0;

/// How close a value is to scaling up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Zone {
    /// The value is far from its limit, or the metric has none.
    Calm,
    /// The value is close to its limit.
    Near,
    /// The value is beyond its limit.
    Busy,
}

/// The target or the thresholds of a metric.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct MetricLimits {
    pub metric: Metric,
    pub target: Option<f64>,
    /// The scale-up threshold, or the value that is a problem.
    pub up: Option<f64>,
    /// The scale-down threshold.
    pub down: Option<f64>,
}

impl MetricLimits {
    /// How far a value may be from its target before it counts as busy.
    pub const TOLERANCE: f64 = 1.1;

    /// The percentages from which on a droplet is nearly full, and full.
    const FULL: [f64; 2] = [85.0, 95.0];

    /// The response times that visitors notice, and that make them leave.
    const SLOW_MS: [f64; 2] = [1000.0, 3000.0];

    /// Returns the limits that the policy sets. Thresholds are ignored if there are targets.
    pub fn new(metric: Metric, policy: &Policy) -> Self {
        let target = policy.targets.get(&metric).copied();
        let threshold = |all: &crate::model::policy::Thresholds| {
            if policy.targets.is_empty() { all.get(&metric).copied() } else { None }
        };
        let up = match metric {
            Metric::Errors => policy.warn_errors,
            Metric::Disk => policy.warn_disk,
            _ => threshold(&policy.scale_up),
        };
        Self { metric, target, up, down: threshold(&policy.scale_down) }
    }

    /// Returns the value beyond which the cluster scales up.
    pub fn limit(&self) -> Option<f64> {
        self.up.or(self.target)
    }

    /// Returns the values from which on the metric is near its limit, and busy.
    fn boundaries(&self) -> Option<[f64; 2]> {
        if let Some(target) = self.target {
            return Some([target, target * Self::TOLERANCE]);
        }
        let Some(up) = self.up else {
            if self.metric == Metric::ResponseTime {
                return Some(Self::SLOW_MS);
            }
            let can_be_full = matches!(self.metric, Metric::Cpu | Metric::Memory | Metric::Disk);
            return can_be_full.then_some(Self::FULL);
        };

        // "Near" is the last 30% of the way between two thresholds, or within 15% of a single one.
        let near = match self.down {
            Some(down) => down + 0.7 * (up - down),
            None if self.metric.busy() == Busy::High => up * 0.85,
            None => up * 1.15,
        };
        Some([near, up])
    }

    /// Returns how close a value is to scaling up.
    pub fn zone(&self, value: f64) -> Zone {
        match self.boundaries() {
            Some([_, busy]) if self.metric.is_busier(value, busy) => Zone::Busy,
            Some([near, _]) if self.metric.is_busier(value, near) => Zone::Near,
            _ => Zone::Calm,
        }
    }

    /// Returns the value at the top of a chart that has to show `highest`.
    pub fn top(&self, highest: f64) -> f64 {
        const ABOVE_LIMIT: f64 = 1.35;
        const ABOVE_PEAK: f64 = 1.15;
        const JUST_ABOVE_PEAK: f64 = 1.05;

        let limit = match self.metric.busy() {
            Busy::High => self.limit(),
            Busy::Low => self.down.or(self.limit()),
        };
        let is_percent = self.metric.unit() == crate::model::cluster::Unit::Percent;
        let top = if self.metric == Metric::Errors {
            (highest * ABOVE_PEAK).max(limit.unwrap_or(1.0) * ABOVE_LIMIT)
        } else {
            match limit {
                // A single peak must not flatten the rest.
                Some(limit) => {
                    (highest * JUST_ABOVE_PEAK).clamp(limit * ABOVE_LIMIT, limit * MAX_TOP)
                }
                None if is_percent => 100.0,
                None => highest * ABOVE_PEAK,
            }
        };

        let most = if is_percent { 100.0 } else { f64::INFINITY };
        // A series of zeros must not divide by zero.
        top.min(most).max(f64::EPSILON)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn detect(variables: &[(&str, &str)]) -> Colors {
        Colors::detect(|name| {
            variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
        })
    }

    #[test]
    fn the_environment_tells_the_number_of_colours() {
        for (term, expected) in [
            ("dumb", Colors::None),
            ("vt100", Colors::None),
            ("xterm-mono", Colors::None),
            ("linux", Colors::Basic),
            ("screen", Colors::Basic),
            ("", Colors::Basic),
            ("xterm", Colors::Indexed),
            ("xterm-256color", Colors::Indexed),
            ("xterm-kitty", Colors::Indexed),
        ] {
            assert_eq!(detect(&[("TERM", term)]), expected, "{term}");
        }
        assert_eq!(detect(&[("TERM", "screen"), ("COLORTERM", "truecolor")]), Colors::Indexed);
        assert_eq!(detect(&[("TERM", "linux"), ("COLORTERM", "truecolor")]), Colors::Basic);
        assert_eq!(detect(&[("TERM", "xterm-kitty"), ("NO_COLOR", "1")]), Colors::None);
        assert_eq!(detect(&[("TERM", "xterm-kitty"), ("NO_COLOR", "")]), Colors::Indexed);
    }

    #[test]
    fn values_are_coloured_by_how_close_they_are_to_scaling_up() {
        let limits = |metric, target, up, down| MetricLimits { metric, target, up, down };
        let cpu = limits(Metric::Cpu, None, Some(75.0), Some(40.0));
        assert_eq!(
            [50.0, 70.0, 80.0].map(|value| cpu.zone(value)),
            [Zone::Calm, Zone::Near, Zone::Busy]
        );
        let memory = limits(Metric::FreeMemory, None, Some(200.0), Some(450.0));
        assert_eq!(
            [500.0, 250.0, 100.0].map(|value| memory.zone(value)),
            [Zone::Calm, Zone::Near, Zone::Busy]
        );
        let target = limits(Metric::Cpu, Some(60.0), None, None);
        assert_eq!(
            [60.0, 65.0, 70.0].map(|value| target.zone(value)),
            [Zone::Calm, Zone::Near, Zone::Busy]
        );
        assert_eq!(
            [80.0, 100.0].map(|value| limits(Metric::Cpu, None, None, None).zone(value)),
            [Zone::Calm, Zone::Busy]
        );
    }

    #[test]
    fn errors_in_a_theme_file_name_the_line_and_the_valid_keys() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("own.toml");
        std::fs::write(&path, "ok = 34\nselected = [231, 18]\n").unwrap();
        assert_eq!(Theme::load(&path).unwrap().ok.fg, Some(Color::Indexed(34)));
        std::fs::write(&path, "# pasted\nok\u{a0}= 35\n").unwrap();
        assert!(Theme::load(&path).unwrap_err().to_string().contains("line 2"));
        std::fs::write(&path, "ok = 34\ngod = 1\n").unwrap();
        let error = Theme::load(&path).unwrap_err().to_string();
        assert!(error.contains("line 2") && error.contains("`label`"), "{error}");
    }
}
