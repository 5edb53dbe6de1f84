//! Tries `clone.check` on droplets that serve, to find a hook that no new clone could pass either.

use super::{Diagnosis, Topic};
use crate::io::hook::{Hooks, check_any};
use crate::model::cluster::{ClusterSpec, Droplet, Observation, short_list};
use crate::model::findings::Level;

/// Runs the hook once for each reference droplet. One success is enough, because the others may be
/// overloaded.
pub(crate) async fn try_clone_check(
    hooks: &dyn Hooks,
    observation: &Observation,
    spec: &ClusterSpec,
) -> Option<Diagnosis> {
    let command = spec.clone.check.as_ref()?;
    let reference_droplets = observation.reference_droplets(spec);
    let droplets: Vec<&Droplet> =
        reference_droplets.iter().map(|reference| &reference.droplet).collect();
    let error = check_any(hooks, command, droplets).await?.err()?;

    let names = short_list(&reference_droplets, |reference| reference.droplet.name.clone());
    Some(Diagnosis::new(
        Level::Warning,
        Topic::Configuration,
        format!("`clone.check` fails for {names} ({error})"),
        "If new clones fail it too, autoscaling lets them join unchecked, and `up`, `replace` and \
         releases fail.",
        "Make the hook pass for droplets that serve, and let their firewalls admit this machine",
    ))
}
