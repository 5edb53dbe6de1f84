//! Reads `.env` files and single values as people paste them: with quotes, comments and references
//! to other variables.

use std::collections::BTreeMap;

use crate::util::input::unify_line_ends;

/// How much text all references of a file may add. Lines that each double a variable would otherwise
/// use up the memory.
const MAX_ADDED_MIB: usize = 4;

/// The variables that the lines so far have set.
#[derive(Default)]
struct Variables {
    values: BTreeMap<String, String>,
    /// How much text the references have added.
    added_bytes: usize,
}

impl Variables {
    /// Returns the text that replaces a reference.
    fn look_up(&mut self, name: &str) -> Result<&str, String> {
        let Some(value) = self.values.get(name) else {
            return Err(format!(
                "refers to ${{{name}}}, which no line before sets. Write its value instead"
            ));
        };
        if self.added_bytes + value.len() > MAX_ADDED_MIB << 20 {
            return Err(format!(
                "refers to ${{{name}}}, but references may only add {MAX_ADDED_MIB} MiB to a file"
            ));
        }
        self.added_bytes += value.len();
        Ok(value)
    }
}

/// Reads the variables of an `.env` file. `is_used` tells which ones matter: mistakes in the others
/// are ignored.
pub fn parse_env_file(
    text: &str,
    is_used: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, String>, String> {
    let mut variables = Variables::default();
    for (number, line) in (1..).zip(unify_line_ends(text).lines()) {
        let Some((name, value)) = split_assignment(line) else { continue };
        match parse_value(value, &mut variables) {
            Ok(value) => {
                variables.values.insert(name.to_owned(), value);
            }
            Err(mistake) if is_used(name) => {
                return Err(format!("line {number}: {name} {mistake}"));
            }
            Err(_) => {}
        }
    }
    Ok(variables.values)
}

const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// Splits `NAME=value`, with or without `export`.
fn split_assignment(line: &str) -> Option<(&str, &str)> {
    let (before, value) = line.split_once('=')?;
    let words: Vec<&str> = before.split_whitespace().collect();
    let ([name] | ["export", name]) = words[..] else { return None };
    let is_name = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then(|| (name, value.trim()))
}

/// Removes quotes around a value. Docker leaves them there.
pub fn unquote(value: &str) -> &str {
    let inside = |(open, close)| value.strip_prefix(open)?.strip_suffix(close);
    QUOTES.into_iter().find_map(inside).unwrap_or(value)
}

fn parse_value(value: &str, variables: &mut Variables) -> Result<String, String> {
    let Some((open, close)) = QUOTES.into_iter().find(|(open, _)| value.starts_with(*open)) else {
        return expand(strip_comment(value).trim(), variables);
    };

    let after_quote = &value[open.len_utf8()..];
    let (quoted, _) =
        after_quote.split_once(close).ok_or("has an opening quote but no closing one")?;
    if open == '\'' { Ok(quoted.to_owned()) } else { expand(quoted, variables) }
}

/// Removes a comment. A `#` in the middle of a word is part of the value.
fn strip_comment(value: &str) -> &str {
    for (index, _) in value.match_indices('#') {
        let before = &value[..index];
        if before.is_empty() || before.ends_with(char::is_whitespace) {
            return before;
        }
    }
    value
}

/// Replaces `$NAME` and `${NAME}` by the values of earlier lines.
fn expand(value: &str, variables: &mut Variables) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, reference)) = rest.split_once('$') {
        let (name, after) = split_variable_name(reference)?;
        expanded.push_str(before);
        if name.is_empty() {
            expanded.push('$');
        } else {
            expanded.push_str(variables.look_up(name)?);
        }
        rest = after;
    }
    Ok(expanded + rest)
}

/// Splits the text after a `$` into the variable's name and the rest.
fn split_variable_name(text: &str) -> Result<(&str, &str), &'static str> {
    if let Some(braced) = text.strip_prefix('{') {
        return braced.split_once('}').ok_or("has an opening brace but no closing one");
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    Ok(text.split_at(end.unwrap_or(text.len())))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn value(text: &str, name: &str) -> Option<String> {
        parse_env_file(text, |_| true).unwrap().remove(name)
    }

    #[test]
    fn values_are_read_as_shells_and_docker_read_them() {
        for (line, expected) in [
            ("A=1", "1"),
            ("export A=1", "1"),
            (" A = \"two # 2\" # two", "two # 2"),
            ("A='$3'", "$3"),
            ("A=4 # four", "4"),
            ("A=4#4\t# four", "4#4"),
            ("A=a=b", "a=b"),
            ("A=", ""),
            ("A= # later", ""),
            ("A=my snapshot\r", "my snapshot"),
            ("# old Mac\rB=2\rA=1\rC=3\r", "1"),
            ("export\u{a0}A\u{a0}=\u{a0}1", "1"),
            ("A=US$", "US$"),
            ("A=“web”", "web"),
            ("B=web\nA=${B}-lb", "web-lb"),
            ("B=web\nA=\"$B/$B\"", "web/web"),
        ] {
            assert_eq!(value(line, "A").as_deref(), Some(expected), "{line:?}");
        }
        assert_eq!(value("# A=1\nno line\n", "A"), None);
    }

    #[test]
    fn a_mistake_is_explained_if_the_variable_is_used() {
        for (line, mistake) in [
            ("A=\"web", "line 2: A has an opening quote but no closing one"),
            ("A=${B", "line 2: A has an opening brace but no closing one"),
            ("A=${B}-lb", "line 2: A refers to ${B}, which no line before sets"),
        ] {
            let text = format!("C=1\n{line}\n");
            let error = parse_env_file(&text, |_| true).unwrap_err();
            assert!(error.starts_with(mistake), "{error}");
            assert_eq!(
                parse_env_file(&text, |name| name == "C").map(|variables| variables.len()),
                Ok(1)
            );
        }
    }

    #[test]
    fn references_cannot_use_up_the_memory() {
        let doubled = format!("A=x\n{}TAG=web\n", "A=$A$A\n".repeat(99));
        let error = parse_env_file(&doubled, |_| true).unwrap_err();
        assert_eq!(error, "line 23: A refers to ${A}, but references may only add 4 MiB to a file");

        let lines: Vec<String> = (0..999).map(|number| format!("B{number}=$A\n")).collect();
        let copied = format!("A={}\n{}TAG=web\n", "x".repeat(50_000), lines.concat());
        for text in [doubled, copied] {
            let variables = parse_env_file(&text, |name| name == "TAG").unwrap();
            let bytes: usize = variables.values().map(String::len).sum();
            assert!(variables["TAG"] == "web" && bytes <= text.len() + (MAX_ADDED_MIB << 20));
        }
    }

    proptest! {
        #[test]
        fn written_values_are_read(value in "[ -~&&[^'$\"]]{0,20}", other in "\\PC{0,20}") {
            let text = format!("{other}\nA='{value}'\nB=\"{value}\"\n");
            let variables = parse_env_file(&text, |name| name == "A" || name == "B").unwrap();
            prop_assert_eq!((&variables["A"], &variables["B"]), (&value, &value));
        }
    }
}
