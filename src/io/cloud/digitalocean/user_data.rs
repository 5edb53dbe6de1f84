//! Hides what an error message quotes from a request's `user_data`, which often contains secrets.
//! Such messages end up in tags and notifications.

use crate::io::cloud::ApiRequest;

/// A shorter match is taken for chance. Plain words need a longer one or a whole line, because any
/// script's comments share some with DigitalOcean's own sentences.
const MIN_QUOTE_CHARS: usize = 6;
const MIN_PROSE_CHARS: usize = 24;

/// Replaces each quote with `[user data]`. A quote can be any part of a line, since messages get
/// shortened. The message must be on one line, with single spaces.
pub(super) fn hide_quotes(message: &str, request: &ApiRequest) -> String {
    let user_data = request.body.as_ref().and_then(|body| body["user_data"].as_str());
    let Some(user_data) = user_data else { return message.to_owned() };
    let with_single_spaces = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let lines: Vec<String> = user_data.lines().map(with_single_spaces).collect();
    let user_data = with_single_spaces(user_data);

    let mut hidden = String::new();
    let mut rest = message;
    while let Some(first) = rest.chars().next() {
        let shared = shared_start(rest, &user_data).trim_end();
        if first != ' ' && is_quote(shared, &lines) {
            hidden.push_str("[user data]");
            rest = &rest[shared.len()..];
        } else {
            hidden.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    hidden
}

/// Returns the longest start of `text` that the user data contains.
fn shared_start<'a>(text: &'a str, user_data: &str) -> &'a str {
    let starts = text.char_indices().map(|(index, c)| &text[..index + c.len_utf8()]);
    starts.take_while(|start| user_data.contains(start)).last().unwrap_or_default()
}

fn is_quote(shared: &str, lines: &[String]) -> bool {
    let is_prose = shared.chars().all(|c| c.is_alphabetic() || " .,'-".contains(c));
    let is_line = lines.iter().any(|line| line == shared);
    shared.chars().count() >= if is_prose && !is_line { MIN_PROSE_CHARS } else { MIN_QUOTE_CHARS }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::NewDroplet;

    fn hidden(message: &str) -> String {
        let script = "#!/bin/sh\n# Start the monitoring agent\nexport  DB_PASSWORD=grün-horse\n\
                      login hunter2\n  open-sesame\n";
        let new = NewDroplet { user_data: Some(script.to_owned()), ..NewDroplet::default() };
        hide_quotes(message, &ApiRequest::create_droplet(&new))
    }

    #[test]
    fn whole_and_partial_quotes_are_hidden() {
        for (message, expected) in [
            ("bad line `export DB_PASSWORD=grün-horse`", "bad line `[user data]`"),
            ("near \"DB_PASSWORD=grün-ho…", "near \"[user data]…"),
            ("cannot parse open-sesame", "cannot parse [user data]"),
            ("unknown key hunter2 (422)", "unknown key [user data] (422)"),
        ] {
            assert_eq!(hidden(message), expected);
        }
    }

    #[test]
    fn words_that_a_message_shares_by_chance_stay() {
        let message = "This image does not support the monitoring agent.";
        assert_eq!(hidden(message), message);
    }
}
