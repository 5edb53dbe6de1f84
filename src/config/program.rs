//! Programs in the configuration, and where they are.

use std::path::PathBuf;

use toml::Value;

use crate::io::hook::is_executable;

/// Parses a program, or a list of a program and its arguments.
pub fn parse_program(value: &Value) -> Option<Vec<String>> {
    let words = match value {
        Value::String(program) => vec![program.clone()],
        Value::Array(words) => {
            words.iter().map(|word| word.as_str().map(str::to_owned)).collect::<Option<_>>()?
        }
        _ => return None,
    };
    words.first().is_some_and(|program| !program.is_empty()).then_some(words)
}

/// Finds a program beside the configuration or in the home folder, unless it can be started as it
/// is written. Arguments stay as they are, since they may be meant for another machine.
pub fn locate_program(words: &mut [String], resolve: &dyn Fn(&str) -> PathBuf) {
    let Some(program) = words.first_mut() else { return };
    if is_executable(program) {
        return;
    }

    if let Ok(path) = std::path::absolute(resolve(program))
        && (path.is_file() || program.starts_with("~/"))
        && let Some(located) = path.to_str()
    {
        located.clone_into(program);
    }
}
