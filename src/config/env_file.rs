//! Reads `.env` files and single values as people paste them: with quotes, comments and references
//! to other variables.

use std::collections::BTreeMap;

/// Reads the variables of an `.env` file. `is_used` tells which ones matter: mistakes in the others
/// are ignored.
pub fn parse_env_file(
    text: &str,
    is_used: impl Fn(&str) -> bool,
) -> Result<BTreeMap<String, String>, String> {
    let mut variables = BTreeMap::new();
    for (number, line) in (1..).zip(text.lines()) {
        let Some((name, value)) = split_assignment(line) else { continue };
        match parse_value(value, &variables) {
            Ok(value) => drop(variables.insert(name.to_owned(), value)),
            Err(mistake) if is_used(name) => {
                return Err(format!("line {number}: {name} {mistake}"));
            }
            Err(_) => {}
        }
    }
    Ok(variables)
}

const QUOTES: [(char, char); 4] = [('"', '"'), ('\'', '\''), ('“', '”'), ('‘', '’')];

/// Splits `NAME=value`, with or without `export`.
fn split_assignment(line: &str) -> Option<(&str, &str)> {
    let line = line.trim();
    let (name, value) = line.strip_prefix("export ").unwrap_or(line).split_once('=')?;
    let name = name.trim();
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then(|| (name, value.trim()))
}

/// Removes quotes around a value. Docker leaves them there.
pub fn unquote(value: &str) -> &str {
    let inside = |(open, close)| value.strip_prefix(open)?.strip_suffix(close);
    QUOTES.into_iter().find_map(inside).unwrap_or(value)
}

fn parse_value(value: &str, variables: &BTreeMap<String, String>) -> Result<String, String> {
    let Some((open, close)) = QUOTES.into_iter().find(|(open, _)| value.starts_with(*open)) else {
        let is_comment = |before: &&str| before.is_empty() || before.ends_with(char::is_whitespace);
        let value =
            value.match_indices('#').map(|(at, _)| &value[..at]).find(is_comment).unwrap_or(value);
        return expand(value.trim(), variables);
    };
    let quoted = value.strip_prefix(open).and_then(|rest| rest.split_once(close));
    let (value, _) = quoted.ok_or("has an opening quote but no closing one")?;
    if open == '\'' { Ok(value.to_owned()) } else { expand(value, variables) }
}

/// Replaces `$NAME` and `${NAME}` by the values of earlier lines.
fn expand(value: &str, variables: &BTreeMap<String, String>) -> Result<String, String> {
    let mut expanded = String::new();
    let mut rest = value;
    while let Some((before, after)) = rest.split_once('$') {
        let is_end = |c: char| !c.is_ascii_alphanumeric() && c != '_';
        let (name, after) = match after.strip_prefix('{') {
            Some(name) => name.split_once('}').ok_or("has an opening brace but no closing one")?,
            None => after.split_at(after.find(is_end).unwrap_or(after.len())),
        };
        let value =
            if name.is_empty() { Some("$") } else { variables.get(name).map(String::as_str) };
        let unknown =
            || format!("refers to ${{{name}}}, which no line before sets. Write its value instead");
        expanded = expanded + before + value.ok_or_else(unknown)?;
        rest = after;
    }
    Ok(expanded + rest)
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

    proptest! {
        #[test]
        fn written_values_are_read(value in "[ -~&&[^'$\"]]{0,20}", other in "\\PC{0,20}") {
            let text = format!("{other}\nA='{value}'\nB=\"{value}\"\n");
            let variables = parse_env_file(&text, |name| name == "A" || name == "B").unwrap();
            prop_assert_eq!((&variables["A"], &variables["B"]), (&value, &value));
        }
    }
}
