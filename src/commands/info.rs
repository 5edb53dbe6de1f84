//! `info`: shows the configuration, the origin of each value, and the cloud resources that it refers to.

use super::text;
use crate::cloud::Cloud;
use crate::program::console::Console;
use crate::program::exit::{Exit, Failure};
use crate::program::json;
use crate::program::options::OutputFormat;
use crate::program::session::Session;

/// Shows the configuration, even if the API cannot be reached.
pub async fn run(session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = match session.observer().read().await {
        Ok(observation) => observation,
        Err(error) => {
            if console.format == OutputFormat::Text {
                console.print(&text::configuration(&session.config, &session.token_origin, console.style))?;
            }
            return Err(error.into());
        }
    };
    let origin = &session.token_origin;
    match console.format {
        OutputFormat::Json => {
            let droplets = session.client.droplet_documents(&session.spec().tag).await?;
            console.document(&json::info(&session.config, origin, &observation, &droplets))?;
        }
        OutputFormat::Text => console.print(&text::info(&session.config, origin, &observation, console.style))?,
    }
    Ok(Exit::Done)
}
