//! Quotes words for the user's shell on a droplet, which may also be fish or tcsh.

/// Returns the line that runs a program with these arguments.
pub fn join_for_any_shell(words: &[impl AsRef<str>]) -> String {
    if words.iter().any(|word| word.as_ref().contains('\n')) {
        // The shells have no common way to quote the end of a line.
        let escaped = shell_words::join(words).replace('\\', r"\\").replace('\n', r"\n");
        let unescape_and_run = r#"eval "exec $(printf %b "$1")""#;
        return join_for_any_shell(&["sh", "-c", unescape_and_run, "sh", &escaped]);
    }
    words.iter().map(|word| quote(word.as_ref())).collect::<Vec<_>>().join(" ")
}

/// Quotes one word. `\` and `!` are escaped, as fish and tcsh interpret them even in single quotes.
fn quote(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "_-./:,+".contains(c))
    {
        return word.to_owned();
    }
    let escape = |c: char| if r"'\!".contains(c) { format!(r"'\{c}'") } else { c.to_string() };
    format!("'{}'", word.chars().map(escape).collect::<String>())
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::process::Command;

    use super::*;

    #[test]
    fn each_installed_shell_gets_the_same_words() {
        let others = ["/bin/bash", "/usr/bin/fish", "/usr/bin/tcsh"]
            .into_iter()
            .filter(|shell| Path::new(shell).exists());
        for shell in others.chain(["/bin/sh"]) {
            for word in ["", r"a\\b\", "it's !ok", "{a,b}", "~ $HOME * \"é\" `id`", "a\\n\nb!x'\n"]
            {
                let output = Command::new(shell)
                    .args(["-c", &join_for_any_shell(&["printf", "[%s]", word])])
                    .output()
                    .unwrap();
                assert_eq!(String::from_utf8_lossy(&output.stdout), format!("[{word}]"), "{shell}");
            }
        }
    }
}
