//! A global load balancer can send requests straight to droplets. dropscale only adds clones to a
//! regional one, so they would get none.

use super::InitArgs;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::control::setup::{Inventory, Proposal, Wanted};
use crate::model::cluster::LoadBalancer;

/// Refuses a plan whose clones would get no traffic. If a person has named the regional load
/// balancer, it says what is left to do.
pub fn check(
    global: &[LoadBalancer],
    proposal: &Proposal,
    inventory: &Inventory,
    args: &InitArgs,
    console: Console,
) -> Result<(), Failure> {
    let wanted =
        if let Wanted::Missing(new) = &proposal.load_balancer { Some(&new.name) } else { None };
    let is_named = |balancer: &&LoadBalancer| {
        wanted.is_some_and(|name| [&balancer.name, &balancer.id.0].contains(&name))
    };
    let has_base = |balancer: &&LoadBalancer| {
        inventory.members(balancer).iter().any(|it| it.id == proposal.base.id)
    };
    let (base, region) = (&proposal.base.name, &proposal.base.region);
    let problem = match (
        global.iter().find(is_named).filter(|_| args.load_balancer.is_some()),
        global.iter().find(has_base),
    ) {
        (Some(named), _) => {
            format!(
                "{:?} is a global load balancer, and dropscale only adds clones to a regional one",
                named.name
            )
        }
        (None, Some(direct)) if wanted.is_some() && args.load_balancer.is_none() => {
            format!(
                "{base} gets its requests from the global load balancer {:?}, which would send \
                 none to its clones",
                direct.name
            )
        }
        (None, Some(direct)) => {
            let text = format!(
                "the global load balancer {:?} sends its requests straight to {base}, so clones \
                 get none of them. In the control panel, connect it to the cluster's regional \
                 load balancer instead of the droplets",
                direct.name
            );
            console.warn(&safe(&text, console.style));
            return Ok(());
        }
        (None, None) => return Ok(()),
    };
    let advice = format!(
        "The cluster needs a regional load balancer in {region} behind it. To create one for \
         $12/mo, pass --load-balancer with a new name. Then connect the global one to that \
         instead of the droplets, in the control panel"
    );
    Err(Failure::new(Exit::Usage, safe(&format!("{problem}. {advice}"), console.style)))
}
