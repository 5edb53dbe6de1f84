//! A program that prints a number.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{SampleSource, SourceError, SourceValue, TIMEOUT, parse_value};
use crate::hook::{HookCall, Hooks};

pub struct CommandSource {
    pub words: Vec<String>,
    pub hooks: Arc<dyn Hooks>,
}

impl SampleSource for CommandSource {
    fn current(&self) -> BoxFuture<'_, Result<SourceValue, SourceError>> {
        let call = HookCall { words: self.words.clone(), variables: Vec::new(), limit: TIMEOUT, has_output: true };
        Box::pin(async move {
            // The arguments may contain a secret.
            let program = self.words.first().map_or("", String::as_str);
            let output =
                self.hooks.run(call).await.map_err(|error| SourceError::Failed(format!("{program}: {error}")))?;
            Ok(SourceValue { value: parse_value(&output)?, warning: None })
        })
    }
}
