//! Reads one number from what common programs print. The whole output must have a known layout: a
//! number is never searched for.

use std::path::Path;

/// Words that report an error, and so must not be taken for the title of a column.
const COMPLAINTS: [&str; 10] =
    ["err", "error", "errors", "fail", "failed", "fatal", "nil", "null", "timeout", "warning"];

/// Returns the only value in the output of `command`, or `None` if the layout is unknown.
pub fn find_value<'a>(output: &'a str, command: &[String]) -> Option<&'a str> {
    // psql prints NULL as a blank row, so blank lines inside the output must stay.
    let lines: Vec<&str> =
        output.trim_start_matches('\u{feff}').trim().lines().map(str::trim).collect();

    let value = match lines[..] {
        [line] => in_line(line, command),
        // psql, also with `-A` and `-x`.
        [_, rule, value] | [_, rule, value, "(1 row)"] if is_rule(rule) => value,
        [title, value, "(1 row)"] if is_title(title) => value,
        [record, row] if record.starts_with("-[ RECORD 1 ]") => {
            let (_title, value) = row.split_once(" | ")?;
            value
        }
        // mysql in a pipe, and with `--table`.
        [title, value] if is_title(title) => value,
        [top, _, middle, row, bottom] if [top, middle, bottom].into_iter().all(is_frame) => {
            strip_enclosing(row, '|')?.trim()
        }
        _ => return None,
    };

    let unquoted = strip_enclosing(value, '"').unwrap_or(value);
    Some(unquoted.strip_suffix('%').map_or(unquoted, str::trim_end))
}

/// Returns true for a line such as `-----`.
fn is_rule(line: &str) -> bool {
    line.len() >= 3 && line.bytes().all(|c| c == b'-')
}

/// Returns true for a line such as `+-----+`.
fn is_frame(line: &str) -> bool {
    strip_enclosing(line, '+').is_some_and(is_rule)
}

fn strip_enclosing(text: &str, delimiter: char) -> Option<&str> {
    text.strip_prefix(delimiter)?.strip_suffix(delimiter)
}

/// Takes the value out of a line of `redis-cli` or `wc -l FILE`.
fn in_line<'a>(line: &'a str, command: &[String]) -> &'a str {
    match line.split_once(' ') {
        Some(("(integer)" | "(double)", value)) => value,
        Some((count, file))
            if count.bytes().all(|c| c.is_ascii_digit()) && is_file_name(file, command) =>
        {
            count
        }
        _ => line,
    }
}

/// Returns true if the text after a number names a file, unlike in `404 Not Found` or `12 kB`.
fn is_file_name(name: &str, command: &[String]) -> bool {
    if is_argument_of_wc(name, command) {
        return true;
    }

    let has_extension = Path::new(name)
        .extension()
        .is_some_and(|end| end.as_encoded_bytes().iter().all(u8::is_ascii_lowercase));
    let is_path =
        name.starts_with('/') || name.starts_with("./") || (has_extension && !name.ends_with('.'));
    is_path && !name.contains([' ', ':'])
}

fn is_argument_of_wc(name: &str, command: &[String]) -> bool {
    let mut words = Vec::new();
    for argument in command {
        words.push(argument.as_str());
        // The argument may be a line for a shell.
        words.extend(argument.split([' ', ';', '\'', '"']));
    }

    let runs_wc = words.iter().any(|word| *word == "wc" || word.ends_with("/wc"));
    runs_wc && words.contains(&name)
}

/// Returns true for `jobs` or `COUNT(DISTINCT id)`, and false for a sentence or several columns.
fn is_title(line: &str) -> bool {
    let is_arithmetic = |c: char| c.is_ascii_digit() || " +-*/.".contains(c);
    let is_call = line.trim_end_matches(is_arithmetic).ends_with(')');
    let name = match line.split_once('(') {
        Some((function, _)) if is_call => function,
        _ => line,
    };

    let is_identifier = name.starts_with(|c: char| c.is_alphabetic() || "_?@".contains(c))
        && name.chars().all(|c| c.is_alphanumeric() || "_?@%".contains(c));
    let has_several_columns = line.contains(['\t', '|']);
    let is_complaint = COMPLAINTS.iter().any(|word| word.eq_ignore_ascii_case(name));
    is_identifier && !has_several_columns && !is_complaint
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::super::parse_value;
    use super::*;

    fn value(output: &str, command: &str) -> Option<f64> {
        parse_value(find_value(output, &[command.to_owned()])?).ok()
    }

    #[test]
    fn the_layouts_of_common_programs_are_read() {
        for output in [
            " count \n-------\n    33\n(1 row)\n\n",
            " waiting jobs \r\n--------------\r\n 33\r\n",
            "?column?\n33\n(1 row)\n",
            "-[ RECORD 1 ]\ncount | 33\n\n",
            "COUNT(DISTINCT id)\n33\n",
            "+----------+\n| count(*) |\n+----------+\n|       33 |\n+----------+\n",
            "sum(n) / 2\n33\n",
            "(integer) 33\n",
            "\"33\"\n",
            "      33 /var/spool/jobs\n",
            "33 jobs.txt\n",
            "33%\n",
            "Use%\n 33%\n",
        ] {
            assert_eq!(value(output, "count"), Some(33.0), "{output:?}");
        }
        assert_eq!(value("33 jobs\n", "cd /tmp; wc -l jobs"), Some(33.0));
    }

    #[test]
    fn anything_else_is_unknown() {
        for output in [
            " count \n-------\n(0 rows)\n",
            " sum \n-----\n    \n(1 row)\n",
            " n \n---\n 1\n 2\n(2 rows)\n",
            " a | b \n---+---\n 1 | 2\n(1 row)\n",
            "sum(n)\nNULL\n",
            "a\tb\n1\t2\n",
            "n\n1\n2\n",
            "3\n4\n",
            "(nil)\n",
            "1) \"33\"\n",
            "(error) ERR 33\n",
            "(integer) -2\n",
            "1,234\n",
            "1 234\n",
            "404 Not Found\n",
            "12 jobs\n",
            "5 errors.\n",
            "ERROR\n0\n",
            "cannot connect\n0\n",
            "Warning: stale\n0\n",
            " 3 5 20 jobs.txt\n",
            "1 a.txt\n2 b.txt\n3 total\n",
        ] {
            assert_eq!(value(output, "count"), None, "{output:?}");
        }
    }

    proptest! {
        #[test]
        fn a_value_is_never_a_part_of_a_sentence(
            number in 0..1000,
            before in "[a-z]{1,5} [a-z]{1,5}[ \n]",
            after in "[ \n][a-z ]{0,5}[a-z]",
        ) {
            prop_assert_eq!(value(&format!("{before}{number}"), "count"), None);
            prop_assert_eq!(value(&format!("{number}{after}"), "count"), None);
        }

        #[test]
        fn any_output_is_read_or_unknown(output in "([-+|\"% é\n]|[0-9]|\\(1 row\\)|---){0,20}") {
            let _ = value(&output, "wc");
        }
    }
}
