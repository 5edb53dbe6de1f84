//! A program that prints a number.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::layout::find_value;
use super::{SampleSource, SourceError, SourceValue, TIMEOUT, parse_value, quote};
use crate::io::hook::{HookCall, HookError, Hooks, program_name};

pub struct CommandSource {
    pub words: Vec<String>,
    pub hooks: Arc<dyn Hooks>,
}

impl SampleSource for CommandSource {
    fn current(&self) -> BoxFuture<'_, Result<SourceValue, SourceError>> {
        let call = HookCall {
            words: self.words.clone(),
            variables: Vec::new(),
            limit: TIMEOUT,
            has_output: true,
        };

        Box::pin(async move {
            let output = self.hooks.run(call).await.map_err(|error| self.explain(&error))?;
            if let Some(text) = find_value(&output, &self.words)
                && let Ok(value) = parse_value(text)
            {
                return Ok(SourceValue { value, warning: None });
            }

            if output.trim().is_empty() {
                return Err(SourceError::Empty);
            }
            let problem = SourceError::NotANumber(quote(&output));
            Err(SourceError::Failed(format!("{problem}. {}", advise(&output))))
        })
    }
}

impl CommandSource {
    fn explain(&self, error: &HookError) -> SourceError {
        // Exit code 1 without an error message may only mean that the command found nothing.
        let is_silent = matches!(error, HookError::Failed { code: Some(1), is_silent: true, .. });
        let advice = if is_silent { format!(". {AT_ZERO}") } else { String::new() };
        SourceError::Failed(format!("{}: {error}{advice}", program_name(&self.words)))
    }
}

const AT_ZERO: &str =
    "`grep -c` and `pgrep -c` fail when they count 0: in a script, append `|| [ $? = 1 ]`";

fn advise(output: &str) -> &'static str {
    let has_blank_row =
        output.lines().any(|line| line.trim().is_empty()) && output.contains("(1 row)");
    if has_blank_row || ["(0 rows)", "NULL", "(nil)"].iter().any(|nothing| output.contains(nothing))
    {
        "If that means none, print 0, for example with count(*) or coalesce(…, 0)"
    } else {
        "Print only the number, such as 1234 or 0.5"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::hook::Processes;

    async fn read(words: &[&str]) -> Result<f64, String> {
        let source = CommandSource {
            words: words.iter().map(ToString::to_string).collect(),
            hooks: Arc::new(Processes),
        };
        source.current().await.map(|it| it.value).map_err(|error| error.to_string())
    }

    #[tokio::test]
    async fn a_failure_is_no_value_and_the_error_says_what_to_do() {
        assert_eq!(read(&["wc", "-l", "/dev/null"]).await, Ok(0.0));
        assert!(read(&["grep", "-c", "x", "/dev/null"]).await.unwrap_err().ends_with(AT_ZERO));
        assert_eq!(read(&["sh", "-c", "grep -c x /dev/null || [ $? = 1 ]"]).await, Ok(0.0));
        let error = read(&["sh", "-c", "echo errno: 1 >&2; exit 1"]).await.unwrap_err();
        assert!(!error.contains(AT_ZERO), "{error}");
        assert!(read(&["echo", "NULL"]).await.unwrap_err().contains("print 0"));
        assert!(
            read(&["echo", "1,234"])
                .await
                .unwrap_err()
                .ends_with("Print only the number, such as 1234 or 0.5")
        );
        let error = read(&["echo secret; echo 1"]).await.unwrap_err();
        assert!(error.contains("No shell reads") && !error.contains("secret"), "{error}");
        assert!(read(&["cat", "~/count"]).await.unwrap_err().contains("not expanded in arguments"));
    }
}
