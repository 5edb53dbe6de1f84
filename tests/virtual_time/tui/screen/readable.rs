//! Colours and characters are readable without a setting, on black and on white.

use dropscale::io::multiplexer::OuterTerminal;
use ratatui::style::{Modifier, Style};

use super::*;

const XTERM: (&str, &str) = ("TERM", "xterm");
const TMUX: (&str, &str) = ("TERM", "tmux-256color");
const SCREEN: (&str, &str) = ("TERM", "screen");
const UTF8: (&str, &str) = ("LANG", "en_US.UTF-8");

/// What tmux answers in these terminals.
const PUTTY_ANSWER: &str = "1|xterm|bpaste,ccolour,clipboard,cstyle,focus,title\n";
const XTERM_ANSWER: &str = "1|xterm|256,bpaste,RGB,title\n";

fn detect(theme: Theme, colors: Option<Colors>, set: &[(&str, &str)], answer: &str) -> Options {
    let variable =
        |name: &str| set.iter().find(|(key, _)| *key == name).map(|(_, value)| (*value).to_owned());
    Options::detect_behind(&OuterTerminal::from_tmux(answer), theme, colors, false, variable)
}

fn theme_in(set: &[(&str, &str)], answer: &str) -> Theme {
    detect(Theme::default(), None, set, answer).theme
}

/// Returns the red, green and blue that xterm shows.
fn rgb(color: Color) -> [u8; 3] {
    match color {
        Color::Indexed(index @ 232..) => [8 + (index - 232) * 10; 3],
        Color::Indexed(index @ 16..) => {
            let steps = [(index - 16) / 36, (index - 16) / 6 % 6, (index - 16) % 6];
            steps.map(|step| if step == 0 { 0 } else { 55 + step * 40 })
        }
        Color::LightRed => [255, 0, 0],
        Color::LightBlue => [92, 92, 255],
        Color::Magenta => [205, 0, 205],
        other => panic!("{other} depends on the background"),
    }
}

fn luminance(rgb: [u8; 3]) -> f64 {
    let [red, green, blue] = rgb.map(|part| {
        let part = f64::from(part) / 255.0;
        if part <= 0.04045 { part / 12.92 } else { ((part + 0.055) / 1.055).powf(2.4) }
    });
    0.2126 * red + 0.7152 * green + 0.0722 * blue
}

/// Returns the contrast as WCAG defines it.
fn contrast_on(color: Color, background: [u8; 3]) -> f64 {
    let ratio = (luminance(rgb(color)) + 0.05) / (luminance(background) + 0.05);
    ratio.max(ratio.recip())
}

/// Returns the lower of the contrasts on black and on white.
fn contrast(color: Color) -> f64 {
    contrast_on(color, [0; 3]).min(contrast_on(color, [255; 3]))
}

fn assert_contrast(style: Style, least: f64) {
    let Some(color) = style.fg else { return };
    assert!(contrast(color) >= least, "{color} has {:.2}", contrast(color));
}

fn chart_cells(theme: Theme) -> Vec<ratatui::buffer::Cell> {
    let options = Options { theme, ..fixtures::options() };
    let screen = Screen::with(Fixture::new(4).load(0.9).build(), options, (120, 36));
    let is_braille = |symbol: &str| symbol.chars().all(|dots| ('⠁'..='⣿').contains(&dots));
    screen.buffer().content.iter().filter(|cell| is_braille(cell.symbol())).cloned().collect()
}

#[test]
fn text_and_lines_stand_out_from_black_and_white() {
    let theme = theme_in(&[XTERM], "");
    for style in [theme.label, theme.ok, theme.capacity] {
        assert_contrast(style, 4.5);
    }
    assert_contrast(theme.warning, 4.4);

    // The palette has no clear red, orange or light blue that reaches 4.5 on both.
    let colour_blind = Theme::named("colour-blind").unwrap();
    for theme in [theme, colour_blind, theme_in(&[TMUX], ""), theme_in(&[SCREEN], "")] {
        for style in [theme.label, theme.ok, theme.warning, theme.error, theme.calm, theme.capacity]
        {
            assert_contrast(style, 3.75);
        }
        assert_contrast(theme.busy, 3.75);
        assert_contrast(theme.border, 3.0);
    }
}

#[test]
fn charts_stand_out_from_black_and_white() {
    for theme in [Theme::default(), Theme::named("colour-blind").unwrap(), theme_in(&[SCREEN], "")]
    {
        let cells = chart_cells(theme);
        assert!(cells.len() > 100);
        for cell in cells {
            assert!(contrast(cell.fg) >= 3.0 && !cell.modifier.contains(Modifier::DIM), "{cell:?}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn on_a_known_background_every_letter_has_a_contrast_of_four_and_a_half() {
    // Black, and the backgrounds of Ubuntu, Solarized and One Dark.
    let dark = [[0; 3], [48, 10, 36], [0, 43, 54], [40, 44, 52]].map(|paper| ("dark", paper));
    let light = [[255; 3], [250; 3]].map(|paper| ("light", paper));

    for (name, paper) in dark.into_iter().chain(light) {
        let options = Options { theme: Theme::named(name).unwrap(), ..fixtures::options() };
        let state = Fixture::new(4).load(0.9).findings().build();
        let mut screen = Screen::with(state, options, (120, 36));
        for keys in ["", "j", "j", "j", "e", "w", "u"] {
            screen.keys(keys);
            for cell in screen.buffer().content.iter().filter(|cell| cell.fg != Color::Reset) {
                let least = match cell.symbol().chars().next().unwrap() {
                    letter if letter.is_alphanumeric() => 4.5,
                    '⠁'..='⣿' | '▁'..='█' => 2.4,
                    _ => continue,
                };
                let behind = if cell.bg == Color::Reset { paper } else { rgb(cell.bg) };
                let contrast = contrast_on(cell.fg, behind);
                assert!(contrast >= least, "{contrast:.2} on {paper:?}: {cell:?}");
            }
        }
    }
}

#[test]
fn a_dialog_dims_the_page_but_neither_the_headline_nor_itself() {
    let is_dim = |screen: &Screen, text: &str| {
        let all = screen.text();
        let (y, row) = all.lines().enumerate().find(|(_, row)| row.contains(text)).unwrap();
        let x = row[..row.find(text).unwrap()].chars().count();
        screen.buffer().content[y * 120 + x].modifier.contains(Modifier::DIM)
    };

    let mut screen = Screen::new(Fixture::new(4));
    let before = screen.buffer().clone();
    screen.keys("u");
    let dimmed = ["Healthy", "Requests", "Scale up web?", "cancel"].map(|it| is_dim(&screen, it));
    assert_eq!(dimmed, [false, true, false, false]);
    screen.press(KeyCode::Esc);
    assert_eq!(screen.buffer().content[..120 * 30], before.content[..120 * 30]);

    screen.keys("/web");
    assert!(!is_dim(&screen, "Requests"), "the page is read while a filter is typed");

    let options = Options { theme: Theme::named("high-contrast").unwrap(), ..fixtures::options() };
    let mut screen = Screen::with(Fixture::new(4).build(), options, (120, 36));
    screen.keys("u");
    assert!(!is_dim(&screen, "Requests"));
}

#[test]
fn xterm_and_putty_get_the_palette() {
    for term in ["xterm", "putty"] {
        assert_eq!(theme_in(&[("TERM", term)], ""), Theme::default(), "{term}");
    }
}

#[test]
fn tmux_gets_basic_colours_only_if_it_reduces_the_palette() {
    assert_eq!(theme_in(&[TMUX], PUTTY_ANSWER), theme_in(&[SCREEN], ""));
    for answer in [XTERM_ANSWER, "1|xterm-256color|title", "1|alacritty|", "||", ""] {
        let theme = theme_in(&[TMUX], answer);
        assert_eq!(theme.calm, Theme::default().calm, "{answer}");
        // PuTTY may attach later, and tmux turns darker greys black for it.
        assert_eq!([theme.label.fg, theme.border.fg], [Some(Color::Indexed(244)); 2], "{answer}");
    }
}

#[test]
fn own_themes_and_the_setting_are_kept() {
    let own_colour = Style::new().fg(Color::Indexed(51));
    let own = Theme { calm: own_colour, label: own_colour, ..Theme::default() };
    let shown = detect(own, None, &[TMUX], PUTTY_ANSWER).theme;
    assert_eq!(shown, own);
    let is_dimmed = |cell: &ratatui::buffer::Cell| cell.modifier.contains(Modifier::DIM);
    assert!(chart_cells(own).iter().any(is_dimmed));

    let calm = |colors| detect(Theme::default(), Some(colors), &[TMUX], PUTTY_ANSWER).theme.calm;
    assert_eq!(calm(Colors::Indexed), Theme::default().calm);
    assert_eq!(calm(Colors::Basic).fg, Some(Color::Cyan));
    assert_eq!(theme_in(&[TMUX, ("NO_COLOR", "1")], PUTTY_ANSWER).calm.fg, None);
    assert_eq!(theme_in(&[("TERM", "linux")], "").calm.fg, Some(Color::Cyan));
}

#[test]
fn multiplexers_get_ascii_unless_they_pass_utf8_on() {
    let is_ascii = |set: &[(&str, &str)], answer| detect(Theme::default(), None, set, answer).ascii;
    assert!(is_ascii(&[TMUX], ""));
    assert!(is_ascii(&[SCREEN], ""));
    assert!(is_ascii(&[TMUX, UTF8], "0|xterm|"), "the locale was set after tmux had started");
    assert!(is_ascii(&[TMUX, ("LANG", "C")], XTERM_ANSWER));

    assert!(!is_ascii(&[XTERM], ""));
    assert!(!is_ascii(&[TMUX], XTERM_ANSWER), "tmux -u");
    assert!(!is_ascii(&[TMUX, UTF8], "||"));
    assert!(!is_ascii(&[SCREEN, UTF8], ""));
}
