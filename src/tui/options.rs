//! The options of the interface, and what the environment says about the terminal.

use std::sync::Arc;
use std::time::Duration;

use jiff::tz::TimeZone;

use super::demo::DemoVersions;
use super::job::JobRunner;
use super::terminal::Multiplexer;
use super::theme::appearance::{Appearance, ThemeChoice};
use super::{Colors, Theme};
use crate::config::column::Column;
use crate::config::keymap::Keymap;
use crate::config::keymap::PageName;
use crate::io::cloud::{Clock, SystemClock};
use crate::io::live::LiveSource;
use crate::io::logs::LogReader;
use crate::io::multiplexer::OuterTerminal;
use crate::io::ssh::Ssh;
use crate::util::advice::CommandFlags;

#[derive(Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Options {
    pub theme: Theme,
    /// Whether only ASCII characters are written.
    pub ascii: bool,
    /// The program between this one and the terminal's clipboard.
    pub multiplexer: Multiplexer,
    pub keymap: Keymap,
    /// The columns of the droplet table; `None` for the usual ones.
    pub columns: Option<Vec<Column>>,
    /// Whether the mouse is used. Otherwise the terminal uses it to select text.
    pub mouse: bool,
    /// The index of the cluster that is shown first.
    pub cluster: usize,
    /// The page that is opened first, instead of the overview.
    pub first_page: Option<PageName>,
    /// Whether live values are read before their page is opened.
    pub is_live: bool,
    /// Whether charts may use braille.
    pub has_braille: bool,
    /// How far back charts go at first.
    pub range: Duration,
    /// The time zone of displayed times.
    pub zone: TimeZone,
    /// The local clock. The control loop reports how far it differs from the server's.
    pub clock: Arc<dyn Clock>,
    /// How droplets are reached.
    pub ssh: Ssh,
    /// The logs of the demo, whose droplets have no SSH server.
    pub demo_logs: Option<Arc<dyn LogReader>>,
    pub demo_samples: Option<Arc<dyn LiveSource>>,
    /// The snapshots that the demo can release.
    pub demo_versions: DemoVersions,
    /// The flags of this program that suggested commands repeat, each after a space.
    pub command_flags: CommandFlags,
    /// Runs the commands whose text a pane shows.
    pub jobs: Option<Arc<dyn JobRunner>>,
    /// The line that starts the person's editor.
    pub editor: Result<String, NoEditor>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NoEditor {
    NotSet,
    /// A rule of sudo may only allow dropscale, and an editor can start any program.
    UnderSudo,
}

/// Returns the line for the shell that starts the person's editor.
pub(crate) fn find_editor(variable: impl Fn(&str) -> Option<String>) -> Result<String, NoEditor> {
    if variable("SUDO_USER").or_else(|| variable("SUDO_UID")).is_some() {
        return Err(NoEditor::UnderSudo);
    }
    let mut lines = ["VISUAL", "EDITOR"].into_iter().filter_map(variable);
    lines.find(|line| !line.trim().is_empty()).ok_or(NoEditor::NotSet)
}

impl Options {
    /// Returns the options for a terminal with this environment. `colors` overrides the detected
    /// number of colours.
    pub fn detect(
        theme: Theme,
        colors: Option<Colors>,
        ascii: bool,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        Self::detect_behind(&OuterTerminal::default(), theme, colors, ascii, variable)
    }

    /// Like [`Self::detect`], with what tmux or screen passes on.
    pub fn detect_behind(
        outer: &OuterTerminal,
        theme: Theme,
        colors: Option<Colors>,
        ascii: bool,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        let appearance = Appearance::detect(ThemeChoice::of(theme), colors, outer, &variable);
        Self::with_appearance(&appearance, outer, ascii, variable)
    }

    pub(crate) fn with_appearance(
        appearance: &Appearance,
        outer: &OuterTerminal,
        ascii: bool,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Self {
        Self {
            theme: appearance.theme(None),
            ascii: ascii || !outer.shows_utf8(&variable),
            multiplexer: Multiplexer::detect(&variable),
            keymap: Keymap::default(),
            columns: None,
            mouse: false,
            cluster: 0,
            first_page: None,
            is_live: false,
            // The fonts of a text console lack braille.
            has_braille: variable("TERM").is_none_or(|term| term != "linux"),
            range: Duration::from_secs(3600),
            zone: TimeZone::system(),
            clock: Arc::new(SystemClock),
            ssh: Ssh::default(),
            demo_logs: None,
            demo_samples: None,
            demo_versions: DemoVersions::default(),
            command_flags: CommandFlags::default(),
            jobs: None,
            editor: find_editor(&variable),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ascii_is_used_if_the_locale_is_not_utf8() {
        let is_ascii = |variables: &[(&str, &str)]| {
            let get = |name: &str| {
                variables.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned())
            };
            Options::detect(Theme::default(), None, false, get).ascii
        };
        assert!(!is_ascii(&[("LANG", "de_DE.UTF-8")]));
        assert!(!is_ascii(&[("LC_ALL", "C.utf8"), ("LANG", "C")]));
        assert!(is_ascii(&[("LC_CTYPE", "de_DE.ISO-8859-1"), ("LANG", "de_DE.UTF-8")]));
        assert!(is_ascii(&[("LC_ALL", ""), ("LANG", "POSIX")]), "an empty variable is not set");
        assert!(!is_ascii(&[]));
    }
}
