//! The cooldown tag, which keeps all machines from scaling again too soon.

use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{Run, lock};
use crate::model::cluster::CooldownTag;
use crate::model::policy::Refusal;

/// Writes the cooldown tag. The predecessor of dropscale, `scale.go`, knows only this tag and no
/// lock, so it may have started to scale meanwhile. An automatic operation is therefore refused if
/// another cooldown tag has appeared.
pub async fn start_cooldown(run: &Run) -> Result<(), OperationError> {
    let start = run.start();
    let Some(base) = run.lock.base() else { return Ok(()) };
    let cooldown_tag =
        *run.records.cooldown_tag.get_or_init(|| CooldownTag { at: run.cloud.clock().now() });
    start.tag(&cooldown_tag.tag(&run.spec.clone_prefix), base).await?;
    if run.options.is_confirmed {
        return Ok(());
    }

    let tags = start.read_droplet(base).await?.map_or_default(|droplet| droplet.tags);
    lock::check_pause(run, &tags)?;
    Ok(check_other_cooldowns(run, cooldown_tag, &tags)?)
}

/// Refuses during the cooldown of any tag but the operation's own.
fn check_other_cooldowns(
    run: &Run,
    cooldown_tag: CooldownTag,
    tags: &[String],
) -> Result<(), Refusal> {
    let now = run.cloud.clock().now();
    let cooldown_tags =
        tags.iter().filter_map(|tag| CooldownTag::parse(&run.spec.clone_prefix, tag));
    let others = cooldown_tags.filter(|other| other.at.as_second() != cooldown_tag.at.as_second());
    match others.filter_map(|other| other.remaining(now, run.policy.scaling_interval)).max() {
        None => Ok(()),
        Some(remaining) => Err(Refusal::Cooldown { remaining }),
    }
}
