//! No text makes the parser of the configuration panic.

use dropscale::config::parse_str;
use proptest::prelude::*;

/// Complete and broken lines in any order.
fn lines() -> impl Strategy<Value = String> {
    let words = [
        "[clusters.web]",
        "[clusters.web.scale_up]",
        "[",
        "]",
        "tag = ",
        "max = ",
        "load = ",
        "\"web\"",
        "\"\"\"",
        "5",
        "-1",
    ];
    let words = [
        &words[..],
        &[
            "nan",
            "1e999",
            "0x",
            "true",
            "{}",
            "[1, 'a']",
            "1979-05-27",
            "=",
            "\n",
            "\r\n",
            "#",
            "\u{feff}",
            "ä",
        ],
    ]
    .concat();
    proptest::collection::vec(proptest::sample::select(words), 0..40)
        .prop_map(|words| words.concat())
}

proptest! {
    #[test]
    fn any_text_is_a_configuration_or_causes_problems(text in prop_oneof![".{0,200}", lines()]) {
        match parse_str(&text, "any.toml") {
            Ok(config) => prop_assert!(!config.clusters.is_empty()),
            Err(errors) => prop_assert!(!errors.errors().is_empty()),
        }
    }
}
