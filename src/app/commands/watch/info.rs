//! `info`: shows the configuration, the origin of each value, and the cloud resources that it
//! refers to.

use clap::Args;
use serde_json::json;

use crate::app::commands::{Global, text};
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json;
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::app::service::find_config_in_use;
use crate::config::{self, Environment, Flags};
use crate::io::cloud::Cloud;

#[derive(Debug, Clone, Default, Args)]
pub struct InfoArgs {
    /// Only check the configuration. Needs no token, and sends no request
    #[arg(long)]
    pub check: bool,
}

/// Fails if the service would not start with the configuration.
pub fn check(
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    let file = find_config_in_use(environment).or_else(|| global.flags.config.clone());
    let flags = Flags { any_cluster: true, config: file, ..global.flags.clone() };
    let config = config::load(&flags, environment)?;
    for warning in &config.warnings {
        console.warn(warning);
    }

    let text = "The configuration is valid";
    console.show(|| json!({ "success": true, "msg": text }), || format!("{text}\n"))?;
    Ok(Exit::Done)
}

/// Shows the configuration, even if the API cannot be reached.
pub async fn run(session: &Session, console: Console) -> Result<Exit, Failure> {
    let observation = match session.observer().read().await {
        Ok(observation) => observation,
        Err(error) => {
            if console.format == OutputFormat::Text {
                console.print(&text::configuration(
                    &session.config,
                    &session.token_origin,
                    console.style,
                ))?;
            }
            return Err(error.into());
        }
    };

    let origin = &session.token_origin;
    let flags = &session.command_flags;
    match console.format {
        OutputFormat::Json => {
            let droplets = session.client.droplet_documents(&session.spec().tag).await?;
            console.document(&json::info(
                &session.config,
                origin,
                &observation,
                &droplets,
                flags,
            ))?;
        }
        OutputFormat::Text => {
            console.print(&text::info(
                &session.config,
                origin,
                &observation,
                flags,
                console.style,
            ))?;
        }
    }
    Ok(Exit::Done)
}
