//! Says what the first refresh of a cluster is waiting for.

use crate::tui::format::clock;
use crate::tui::view::Context;

pub fn describe_wait(context: &Context) -> String {
    match context.state.usage.paused_until {
        Some(until) if until > context.now => {
            let time = clock(until, &context.options.zone);
            format!("The token's API requests are used up. Waiting until {time}")
        }
        _ if context.state.demo => "Simulating the cluster's past …".to_owned(),
        _ => "Waiting for droplets and metrics from DigitalOcean's API …".to_owned(),
    }
}
