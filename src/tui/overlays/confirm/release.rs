//! The dialog of a release or a rollback. Its boxes do what `--retire-base` and `--extra` do, and
//! appear only where that makes a difference.

use super::question::{Dialog, Ticks};
use super::series::describe_rest;
use super::text::explain_operation;
use crate::control::next::Situation;
use crate::control::scaling::{Change, Deployment};
use crate::tui::overlays::dialog::{BoxKind, Checkbox};
use crate::tui::view::Context;

/// A release with the user's choice about the base droplet, and the box for that choice.
struct Variant {
    deployment: Deployment,
    base_box: Option<Checkbox>,
    can_retire_bad_base: bool,
}

impl Variant {
    fn is_possible(&self, Situation { observation, spec, policy }: Situation<'_>) -> bool {
        self.deployment.check(observation, spec, policy).is_ok()
    }
}

pub(super) fn explain_release(context: &Context, requested: &Deployment, ticks: &Ticks) -> Dialog {
    let (deployment, boxes) = match context.cluster.at_start_of(&Change::Deploy(requested.clone()))
    {
        Some(at_start) => choose_options(requested, at_start.situation(), ticks),
        None => (requested.clone(), Vec::new()),
    };

    let mut dialog = explain_operation(context, &Change::Deploy(deployment));
    dialog.boxes = boxes;
    if dialog.button.is_some() && requested.is_rollback() {
        dialog.button = Some("roll back");
    }
    if dialog.button.is_some()
        && let Some(running) = context.cluster.running_series()
    {
        dialog.warnings.insert(0, format!("This stops the series {}", describe_rest(running)));
    }
    dialog
}

/// Returns the release as its boxes define it, and those boxes.
fn choose_options(
    requested: &Deployment,
    situation: Situation<'_>,
    ticks: &Ticks,
) -> (Deployment, Vec<Checkbox>) {
    // A default is no decision, so it gets a box.
    let requested = Deployment { prefers_retirement: false, ..requested.clone() };
    let allows_extra = true;
    let with_extra = requested.clone().with_options(allows_extra, requested.retires_base);
    let usual = choose_base(requested, situation, ticks);
    let extended = choose_base(with_extra, situation, ticks);

    let extra_box = offer_extra(&usual, &extended, situation, ticks);
    let has_extra = extra_box.as_ref().is_some_and(|it| it.is_required || it.is_ticked);
    // If the release is refused either way, the refusal without `--extra` would only advise that flag.
    let is_refused = !usual.is_possible(situation) && !extended.is_possible(situation);
    let chosen = if has_extra || is_refused { extended } else { usual };

    let mut boxes = Vec::from_iter(chosen.base_box);
    boxes.extend(extra_box);
    boxes.sort_by_key(|checkbox| !checkbox.is_required);
    (chosen.deployment, boxes)
}

fn choose_base(deployment: Deployment, situation: Situation<'_>, ticks: &Ticks) -> Variant {
    let Situation { observation, spec, policy } = situation;
    let Some(choice) = deployment.retirement_choice(observation, spec, policy) else {
        return Variant { deployment, base_box: None, can_retire_bad_base: false };
    };

    let retires = ticks.get(&BoxKind::RetireBase).copied().unwrap_or(choice.retires_by_default());
    let name = observation.base_member().map_or("the base droplet", |base| &base.droplet.name);
    let version = if choice.is_base_bad { "the bad version" } else { "another version" };
    let future = if retires { "stops serving it" } else { "goes on serving it" };
    let label = format!("Let a clone take the place of {name}");
    let checkbox = Checkbox::option(BoxKind::RetireBase, label, retires);
    Variant {
        base_box: Some(checkbox.with_consequence(format!("It runs {version}, and {future}."))),
        can_retire_bad_base: choice.is_base_bad,
        deployment: if retires { choice.retiring } else { choice.keeping },
    }
}

/// Offers one droplet beyond the limits if the release needs it, or if a rollback gains from it.
fn offer_extra(
    usual: &Variant,
    extended: &Variant,
    situation: Situation<'_>,
    ticks: &Ticks,
) -> Option<Checkbox> {
    let Situation { observation, spec, policy } = situation;
    if !extended.is_possible(situation) {
        return None;
    }
    if !usual.is_possible(situation)
        || usual.deployment.needs_extra_to_continue(observation, spec, policy)
    {
        let label = "allow one droplet beyond the limits meanwhile";
        let checkbox = Checkbox::required(BoxKind::ExtraDroplet, label);
        return Some(checkbox.with_consequence("The limits leave no room for a new droplet."));
    }

    let gain = if extended.can_retire_bad_base && !usual.can_retire_bad_base {
        "Only then can a clone take the place of the base droplet.".to_owned()
    } else {
        let faster = usual.deployment.faster_with_extra(observation, spec, policy)?;
        format!("With it, the rollback is {}.", faster.describe_gain())
    };
    let is_ticked = ticks.get(&BoxKind::ExtraDroplet) == Some(&true);
    let label = "Allow one droplet beyond the limits meanwhile";
    Some(Checkbox::option(BoxKind::ExtraDroplet, label, is_ticked).with_consequence(gain))
}
