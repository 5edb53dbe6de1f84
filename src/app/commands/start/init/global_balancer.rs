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
    let is_chosen_by_user = args.load_balancer.is_some();
    if is_chosen_by_user
        && let Wanted::Missing(wanted) = &proposal.load_balancer
        && let Some(named) = global.iter().find(|balancer| is_called(balancer, &wanted.name))
    {
        let problem = format!(
            "{:?} is a global load balancer, and dropscale only adds clones to a regional one",
            named.name
        );
        return Err(refuse(&problem, proposal, console));
    }

    let base = &proposal.base;
    let in_front_of_base = global
        .iter()
        .find(|balancer| inventory.members(balancer).iter().any(|member| member.id == base.id));
    let Some(balancer) = in_front_of_base else { return Ok(()) };

    if !is_chosen_by_user && matches!(proposal.load_balancer, Wanted::Missing(_)) {
        let problem = format!(
            "{} gets its requests from the global load balancer {:?}, which would send none to \
             its clones",
            base.name, balancer.name
        );
        return Err(refuse(&problem, proposal, console));
    }

    let text = format!(
        "the global load balancer {:?} sends its requests straight to {}, so clones get none of \
         them. In the control panel, connect it to the cluster's regional load balancer instead \
         of the droplets",
        balancer.name, base.name
    );
    console.warn(&safe(&text, console.style));
    Ok(())
}

fn is_called(balancer: &LoadBalancer, name_or_id: &str) -> bool {
    balancer.name == name_or_id || balancer.id.0 == name_or_id
}

fn refuse(problem: &str, proposal: &Proposal, console: Console) -> Failure {
    let region = &proposal.base.region;
    let advice = format!(
        "The cluster needs a regional load balancer in {region} behind it. To create one for \
         $12/mo, pass --load-balancer with a new name. Then connect the global one to that \
         instead of the droplets, in the control panel"
    );
    Failure::new(Exit::Usage, safe(&format!("{problem}. {advice}"), console.style))
}
