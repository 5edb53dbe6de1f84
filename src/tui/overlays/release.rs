//! Starts a release, or rolls it back: the list of snapshots, and the options that the cluster
//! calls for.

use std::cmp::Reverse;
use std::sync::Arc;

use ratatui::Frame;
use ratatui::layout::Rect;
use tui_input::InputRequest;

use super::{Confirm, List, ListEntry, Question};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::next::Situation;
use crate::control::scaling::{Change, Deployment, Operation};
use crate::control::worker::{ClusterState, Command};
use crate::model::cluster::{Image, Observation, ReleaseState, elapsed};
use crate::model::findings::Level;
use crate::model::policy::Refusal;
use crate::tui::format::age;
use crate::tui::view::{Context, Effect, Hint, Target, View};

/// Asks whether to roll back to the previous version.
pub fn roll_back(context: &Context) -> Vec<Effect> {
    // Cancelling a release that waits for its snapshot changes nothing in the cloud, so it needs no
    // confirmation.
    if let Some(mut waiting) = context.cluster.release_after_snapshot().cloned() {
        waiting.release.state = ReleaseState::Rejected;
        let operation = Operation::requested(Change::Deploy(waiting));
        return vec![Command::Run { cluster: context.settings.cluster, operation }.into()];
    }
    match context.cluster.observation().and_then(Deployment::undo) {
        Some(rollback) => choose_options(rollback, &Arc::new(context.cluster.clone())),
        None => vec![Effect::info("There is no release to roll back")],
    }
}

fn confirm(deployment: Deployment) -> Vec<Effect> {
    vec![Effect::overlay(Confirm::new(Question::Operate(Change::Deploy(deployment))))]
}

/// Offers what `--extra` and `--retire-base` do where that makes a difference, and then asks for
/// confirmation.
fn choose_options(deployment: Deployment, cluster: &Arc<ClusterState>) -> Vec<Effect> {
    let Some(at_start) = cluster.at_start_of(&Change::Deploy(deployment.clone())) else {
        return confirm(deployment);
    };
    let Situation { observation, spec, policy } = at_start.situation();

    let is_possible = |deployment: &Deployment| deployment.check(observation, spec, policy).is_ok();
    let allows_extra = true;
    let with_extra = deployment.clone().with_options(allows_extra, None);
    if !is_possible(&deployment) && is_possible(&with_extra) {
        let cluster = Arc::clone(cluster);
        let allow = ListEntry::new("Allow one more droplet during the release", "", move || {
            choose_options(with_extra.clone(), &cluster)
        });
        return vec![Effect::overlay(List::new("The maximum is reached", vec![allow]))];
    }

    let Some(choice) = deployment.retirement_choice(observation, spec, policy) else {
        return offer_extra(deployment, cluster);
    };
    let title = if choice.is_base_bad {
        "The base droplet runs the bad version"
    } else {
        "The base droplet runs another version"
    };
    let retires_by_default = choice.retires_by_default();
    let serve = option_entry("Let it go on serving", choice.keeping, cluster);
    let retire = option_entry("Let a clone take its place", choice.retiring, cluster);
    let entries = if retires_by_default { vec![retire, serve] } else { vec![serve, retire] };
    let list = List::new(title, entries);
    vec![Effect::overlay(list)]
}

fn option_entry(label: &str, deployment: Deployment, cluster: &Arc<ClusterState>) -> ListEntry {
    let cluster = Arc::clone(cluster);
    ListEntry::new(label, "", move || offer_extra(deployment.clone(), &cluster))
}

/// Offers one more droplet if that makes a rollback faster, and then asks for confirmation.
fn offer_extra(deployment: Deployment, cluster: &ClusterState) -> Vec<Effect> {
    let Some(at_start) = cluster.at_start_of(&Change::Deploy(deployment.clone())) else {
        return confirm(deployment);
    };
    let Situation { observation, spec, policy } = at_start.situation();
    let Some(faster) = deployment.faster_with_extra(observation, spec, policy) else {
        return confirm(deployment);
    };

    let gain = faster.describe_gain();
    let allow = ListEntry::new("Allow one more droplet meanwhile", &gain, move || {
        confirm(faster.deployment.clone())
    });
    let stay = ListEntry::new("Stay within the maximum", "", move || confirm(deployment.clone()));
    vec![Effect::overlay(List::new("The maximum slows the rollback down", vec![allow, stay]))]
}

/// Returns the account's snapshots, the newest first, each with what matters for a release.
pub fn describe_snapshots(observation: &Observation) -> Vec<(&Image, String)> {
    let mut images: Vec<&Image> = observation.snapshots.iter().collect();
    images.sort_by_key(|image| Reverse((image.created_at, image.id)));
    images.into_iter().map(|image| (image, describe_snapshot(image, observation))).collect()
}

fn describe_snapshot(image: &Image, observation: &Observation) -> String {
    if let Some(rejection) = observation.rejection(image.id) {
        return rejection.to_string();
    }

    let mut details = Vec::new();
    if observation.snapshot.as_ref() == Some(image) {
        details.push("in use".to_owned());
    }
    if !observation.is_of_base(image) {
        details.push("built elsewhere".to_owned());
    }
    if let Some(created_at) = image.created_at {
        details.push(format!("{} old", age(elapsed(created_at, observation.at))));
    }
    details.join(", ")
}

/// The list from which a snapshot is released.
pub struct SnapshotList {
    snapshots: Option<Arc<[Image]>>,
    list: List,
}

impl SnapshotList {
    pub fn new(context: &Context) -> Self {
        let cluster = Arc::new(context.cluster.clone());
        let mut entries = Vec::new();
        let mut first_usable = 0;
        if let Some(observation) = cluster.observation() {
            let snapshots = describe_snapshots(observation);
            let is_rejected = |image: &Image| observation.rejection(image.id).is_some();
            first_usable = snapshots.iter().take_while(|(image, _)| is_rejected(image)).count();
            for (image, details) in snapshots {
                let deployment = Deployment::of(image, None, observation, &cluster.spec);
                entries.push(release_entry(&image.name, &details, deployment, &cluster, context));
            }

            let base =
                observation.base_member().map_or("the base droplet", |base| &base.droplet.name);
            let label = format!("Take a new snapshot of {base}");
            let deployment = Deployment::of_new_snapshot(None, observation, &cluster.spec);
            entries.push(release_entry(&label, "", deployment, &cluster, context));
        }

        let list =
            List::new(KeyAction::NewRelease.title(), entries).with_filter().select(first_usable);
        Self { snapshots: snapshots(context), list }
    }
}

fn release_entry(
    label: &str,
    details: &str,
    deployment: Result<Deployment, Refusal>,
    cluster: &Arc<ClusterState>,
    context: &Context,
) -> ListEntry {
    let cluster = Arc::clone(cluster);
    let deployment = deployment.map_err(|refusal| context.complete(&refusal));
    ListEntry::new(label, details, move || match &deployment {
        Ok(deployment) => choose_options(deployment.clone(), &cluster),
        Err(refusal) => vec![Effect::Toast(Level::Warning, refusal.clone())],
    })
}

fn snapshots(context: &Context) -> Option<Arc<[Image]>> {
    context.cluster.observation().map(|observation| Arc::clone(&observation.snapshots))
}

impl View for SnapshotList {
    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        // The snapshots are read again when the list opens.
        if self.snapshots != snapshots(context) {
            *self = Self::new(context);
        }
        self.list.draw(frame, area, context);
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        self.list.hints(context)
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        self.list.handle_key(action, context)
    }

    fn key_context(&self) -> KeyContext {
        self.list.key_context()
    }

    fn edit(&mut self, requests: &[InputRequest], context: &Context) -> Vec<Effect> {
        self.list.edit(requests, context)
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        self.list.click(target, context)
    }
}
