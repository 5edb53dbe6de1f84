//! Styles in theme files: a number of the 256-colour palette, two for text and background, or words
//! such as `bold red on white`.

use std::str::FromStr;

use ratatui::style::{Color, Modifier, Style};
use serde::de::{Deserialize, Deserializer, Error};
use toml::Value;

const MODIFIERS: [(&str, Modifier); 5] = [
    ("bold", Modifier::BOLD),
    ("dim", Modifier::DIM),
    ("italic", Modifier::ITALIC),
    ("underlined", Modifier::UNDERLINED),
    ("reversed", Modifier::REVERSED),
];

/// Reads the style of a field.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Style, D::Error> {
    parse(&Value::deserialize(deserializer)?).map_err(D::Error::custom)
}

fn parse(value: &Value) -> Result<Style, String> {
    let style = match value {
        Value::String(words) => return parse_words(words),
        Value::Array(pair) => parse_pair(pair),
        number => parse_index(number).map(|color| Style::new().fg(color)),
    };
    style.ok_or_else(|| {
        format!("{value} is not a number from 0 to 255, or a pair such as [255, 24]")
    })
}

fn parse_pair(pair: &[Value]) -> Option<Style> {
    let [text, background] = pair else { return None };
    Some(Style::new().fg(parse_index(text)?).bg(parse_index(background)?))
}

fn parse_index(value: &Value) -> Option<Color> {
    u8::try_from(value.as_integer()?).ok().map(Color::Indexed)
}

fn parse_words(text: &str) -> Result<Style, String> {
    let (text, background) = text.split_once("on ").unwrap_or((text, ""));
    let mut style = Style::new();
    for word in text.split_whitespace() {
        style = match MODIFIERS.iter().find(|(name, _)| *name == word) {
            Some((_, modifier)) => style.add_modifier(*modifier),
            None => style.fg(parse_color(word)?),
        };
    }
    if background.is_empty() { Ok(style) } else { Ok(style.bg(parse_color(background.trim())?)) }
}

fn parse_color(word: &str) -> Result<Color, String> {
    if word == "default" {
        return Ok(Color::Reset);
    }
    match Color::from_str(word) {
        // Not every terminal has more than the palette.
        Ok(Color::Rgb(red, green, blue)) => Ok(Color::Indexed(nearest_index([red, green, blue]))),
        color => {
            color.map_err(|_| format!("{word:?} is not a colour, such as red, 196 or #ff0000"))
        }
    }
}

/// Returns the nearest colour of the palette's cube, which has 6 steps for each of red, green and
/// blue.
fn nearest_index(color: [u8; 3]) -> u8 {
    let step = |part: u8| match part {
        0..48 => 0,
        48..115 => 1,
        _ => (part - 35) / 40,
    };
    let [red, green, blue] = color.map(step);
    16 + 36 * red + 6 * green + blue
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn numbers_and_words_are_read() {
        let color = |index| Style::new().fg(Color::Indexed(index));
        for (value, expected) in [
            (Value::from(34), color(34)),
            (Value::from(vec![255, 24]), color(255).bg(Color::Indexed(24))),
            ("213".into(), color(213)),
            ("#ff8700".into(), color(208)),
            (
                "bold bright-red".into(),
                Style::new().fg(Color::LightRed).add_modifier(Modifier::BOLD),
            ),
            ("black on white".into(), Style::new().fg(Color::Black).bg(Color::White)),
            ("default".into(), Style::new().fg(Color::Reset)),
        ] {
            assert_eq!(parse(&value), Ok(expected), "{value}");
        }
        for (value, mistake) in [
            (Value::from(300), "300 is not a number"),
            ("bold rde".into(), "\"rde\" is not a colour"),
        ] {
            assert!(parse(&value).unwrap_err().starts_with(mistake), "{value}");
        }
    }

    proptest! {
        #[test]
        fn any_words_are_read_or_rejected(
            words in "(bold |on |red |#[0-9a-f]{6} |\\PC){0,5}",
            color in any::<[u8; 3]>(),
        ) {
            let _ = parse_words(&words);
            prop_assert!(nearest_index(color) >= 16);
        }
    }
}
