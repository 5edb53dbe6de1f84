//! Advises how to make a change when no cluster is configured, in which case dropscale can only
//! read. The usual advice, `init`, does not help with a droplet that is off or with an Autoscale
//! Pool.

use std::time::Duration;

use tokio::time::timeout;

use super::CliCommand;
use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::choose_droplet;
use crate::app::program::options::Global;
use crate::app::program::session::block_on;
use crate::app::program::subject::Unconfigured;
use crate::config::Environment;
use crate::control::observe::read_account;
use crate::model::cluster::{Droplet, Pool, Resources, quote_untrusted};

/// How long listing the account may take. Better advice for a failure is not worth a long wait.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// What a command was meant to change.
struct Wish<'a> {
    /// The names or IDs of the droplets, or none if the command is about the whole cluster.
    names: &'a [String],
    /// The `droplet-action` of doctl that does the same.
    action: Option<&'static str>,
}

impl<'a> Wish<'a> {
    fn of(command: &'a CliCommand) -> Option<Self> {
        use CliCommand as C;
        let (names, action) = match command {
            C::PowerOn(args) => (std::slice::from_ref(&args.name), Some("power-on")),
            C::Reboot(args) if args.power_cycle => (&args.names[..], Some("power-cycle")),
            C::Reboot(args) => (&args.names[..], Some("reboot")),
            C::Down(args) => (args.name.as_slice(), None),
            C::Up(_) | C::Scale(_) | C::Limits(_) | C::Pause(_) | C::Resume => (&[][..], None),
            _ => return None,
        };
        Some(Self { names, action })
    }

    /// Returns advice for the change, or `None` if `init` is the answer. `group` is `--cluster`.
    fn advise(&self, group: Option<&str>, resources: &Resources) -> Option<String> {
        let mut droplets: Vec<&Droplet> = Vec::new();
        for name in self.names {
            droplets.push(choose_droplet(resources.droplets.values(), name).ok()??);
        }

        // doctl would send its own defaults for the pool's template, which replaces every droplet.
        if let Some(pool) = find_pool(&droplets, group, resources) {
            let name = quote_untrusted(&pool.name);
            return Some(format!(
                "Change the Autoscale Pool {name} in DigitalOcean's control panel"
            ));
        }

        // doctl would bypass the lock and the draining of whatever manages such a droplet.
        if droplets.iter().any(|droplet| droplet.has_manager()) {
            return None;
        }

        let action = self.action?;
        let commands: Vec<String> = droplets
            .iter()
            .map(|droplet| format!("`doctl compute droplet-action {action} {}`", droplet.id))
            .collect();
        match &commands[..] {
            [] => None,
            [only] => Some(format!("Run {only}")),
            _ => Some(format!(
                "Run these one at a time, and let each droplet return before the next: {}",
                commands.join(", ")
            )),
        }
    }
}

/// Returns the pool of a named droplet, or else of the named group, or else of the whole account.
fn find_pool(droplets: &[&Droplet], group: Option<&str>, resources: &Resources) -> Option<Pool> {
    if !droplets.is_empty() {
        return droplets.iter().find_map(|droplet| resources.pool_of(droplet.id)).cloned();
    }
    match group {
        Some(name) => resources.find_group(name)?.pool().cloned(),
        None if resources.has_only_pools() => resources.pools.first().cloned(),
        None => None,
    }
}

/// Returns a failure with better advice, if the command has failed for lack of a cluster.
pub fn explain(
    command: &CliCommand,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Option<Failure> {
    let wish = Wish::of(command)?;
    // On the server of the service, the configuration exists, and only has to be named.
    if environment.service_files().is_some() {
        return None;
    }

    let listing = block_on(async {
        let Some(account) = Unconfigured::open(global, environment, console)? else {
            return Ok(None);
        };
        let nothing = Resources::default();
        Ok(timeout(LISTING_TIMEOUT, read_account(&*account.client, &nothing)).await.ok())
    });
    let Ok(Some(Ok((resources, gaps)))) = listing else { return None };
    // If a list is missing, a droplet could belong to a pool that is not known.
    if !gaps.is_empty() {
        return None;
    }

    let advice = wish.advise(global.flags.cluster.as_deref(), &resources)?;
    let text = format!("no cluster is configured, so dropscale only reads. {advice}");
    Some(Failure::new(Exit::Usage, text))
}
