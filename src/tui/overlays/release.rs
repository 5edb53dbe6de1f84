//! Starts a release, or takes it back: the list of snapshots, and the options that the cluster
//! calls for.

use std::cmp::Reverse;
use std::sync::Arc;

use ratatui::Frame;
use ratatui::layout::Rect;
use tui_input::InputRequest;

use super::{Confirm, List, ListEntry, Question};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, Deployment, Operation};
use crate::control::worker::{ClusterState, Command};
use crate::model::cluster::{Image, Observation, ReleaseState, elapsed};
use crate::model::findings::Level;
use crate::model::policy::Refusal;
use crate::tui::format::age;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::util::sort::Sort;

/// Asks whether to go back to the previous version.
pub fn take_back(context: &Context) -> Vec<Effect> {
    // This changes nothing in the cloud, so it needs no confirmation.
    if let Some(mut waiting) = context.cluster.release_after_snapshot().cloned() {
        waiting.release.state = ReleaseState::Rejected;
        let operation = Operation::requested(Change::Deploy(waiting));
        return vec![Command::Run { cluster: context.settings.cluster, operation }.into()];
    }
    match context.cluster.observation.as_deref().and_then(Deployment::undo) {
        Some(undo) => choose_options(undo, context.cluster),
        None => vec![Effect::Toast(Level::Info, "There is no release to roll back".to_owned())],
    }
}

fn confirm(deployment: Deployment) -> Vec<Effect> {
    vec![Effect::Show(Box::new(Confirm::new(Question::Operate(Change::Deploy(deployment)))))]
}

/// Offers what `--extra` and `--retire-base` do where that makes a difference, and then asks for
/// confirmation.
fn choose_options(deployment: Deployment, cluster: &ClusterState) -> Vec<Effect> {
    let ClusterState { observation: Some(observation), spec, policy, .. } = cluster else {
        return confirm(deployment);
    };
    let entry = |label, deployment: Deployment| {
        ListEntry::new(label, "", move || confirm(deployment.clone()))
    };
    let is_possible = |deployment: &Deployment| deployment.check(observation, spec, policy).is_ok();
    let extra = deployment.clone().with_options(true, None);
    let list = if !is_possible(&deployment) && is_possible(&extra) {
        List::new(
            "The maximum is reached",
            vec![entry("Allow one more droplet during the release", extra)],
        )
    } else if let Some(retiring) = deployment.with_retirement(observation, spec, policy) {
        let is_urgent = deployment.leaves_rejected_base(observation, spec, policy);
        let [serve, retire] = [
            entry("Let it go on serving", deployment),
            entry("Let a clone take its place", retiring),
        ];
        if is_urgent {
            List::new("The base droplet runs the bad version", vec![retire, serve])
        } else {
            List::new("The base droplet runs another version", vec![serve, retire])
        }
    } else {
        return confirm(deployment);
    };
    vec![Effect::Show(Box::new(list))]
}

/// Returns the account's snapshots, the newest first, each with what matters for a release.
pub fn describe_snapshots(observation: &Observation) -> Vec<(&Image, String)> {
    let mut images: Vec<&Image> = observation.snapshots.iter().collect();
    images.stable_sort_by_key(|image| Reverse((image.created_at, image.id)));
    let describe = |image: &Image| {
        if let Some(rejection) = observation.rejection(image.id) {
            return rejection.to_string();
        }
        let details = [
            (observation.snapshot.as_ref() == Some(image)).then(|| "in use".to_owned()),
            (!observation.is_of_base(image)).then(|| "built elsewhere".to_owned()),
            image.created_at.map(|at| format!("{} old", age(elapsed(at, observation.at)))),
        ];
        details.into_iter().flatten().collect::<Vec<_>>().join(", ")
    };
    images.into_iter().map(|image| (image, describe(image))).collect()
}

/// The list from which a snapshot is released.
pub struct SnapshotList {
    snapshots: Option<Arc<[Image]>>,
    list: List,
}

impl SnapshotList {
    pub fn new(context: &Context) -> Self {
        let (mut entries, cluster) = (Vec::new(), Arc::new(context.cluster.clone()));
        let mut first = 0;
        if let Some(observation) = &context.cluster.observation {
            let snapshots = describe_snapshots(observation);
            first = snapshots
                .iter()
                .take_while(|(image, _)| observation.rejection(image.id).is_some())
                .count();
            entries.extend(snapshots.into_iter().map(|(image, details)| {
                let (deployment, cluster) =
                    (Deployment::of(image, None, observation, &cluster.spec), Arc::clone(&cluster));
                ListEntry::new(&image.name, details, move || release(&deployment, &cluster))
            }));
            let (deployment, cluster) = (
                Deployment::of_new_snapshot(None, observation, &cluster.spec),
                Arc::clone(&cluster),
            );
            let base =
                observation.base_member().map_or("the base droplet", |base| &base.droplet.name);
            entries.push(ListEntry::new(format!("Take a new snapshot of {base}"), "", move || {
                release(&deployment, &cluster)
            }));
        }
        Self {
            snapshots: snapshots(context),
            list: List::new("Release a snapshot", entries).with_filter().select(first),
        }
    }
}

fn release(deployment: &Result<Deployment, Refusal>, cluster: &ClusterState) -> Vec<Effect> {
    match deployment {
        Ok(deployment) => choose_options(deployment.clone(), cluster),
        Err(refusal) => vec![Effect::Toast(Level::Warning, refusal.to_string())],
    }
}

fn snapshots(context: &Context) -> Option<Arc<[Image]>> {
    context.cluster.observation.as_ref().map(|observation| Arc::clone(&observation.snapshots))
}

impl View for SnapshotList {
    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        // They are read again when the list opens.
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

    fn edit(&mut self, request: InputRequest, context: &Context) -> Vec<Effect> {
        self.list.edit(request, context)
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        self.list.click(target, context)
    }
}
