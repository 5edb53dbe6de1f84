//! Starts a release, or rolls it back: the list of snapshots, and the way to the dialog.

use std::cmp::Reverse;
use std::sync::Arc;

use ratatui::Frame;
use ratatui::layout::Rect;
use tui_input::InputRequest;

use super::dialog::BoxKind;
use super::{Confirm, List, ListEntry, Question};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, Deployment, Operation};
use crate::control::worker::Command;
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
        // Requests may be failing, so the rollback starts with its fastest way.
        Some(rollback) => vec![Effect::overlay(ask(rollback).with_tick(BoxKind::ExtraDroplet))],
        None => vec![Effect::info("There is no release to roll back")],
    }
}

fn ask(deployment: Deployment) -> Confirm {
    Confirm::new(Question::Operate(Change::Deploy(deployment)))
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
        let cluster = context.cluster;
        let mut entries = Vec::new();
        let mut first_usable = 0;
        if let Some(observation) = cluster.observation() {
            let snapshots = describe_snapshots(observation);
            let is_rejected = |image: &Image| observation.rejection(image.id).is_some();
            first_usable = snapshots.iter().take_while(|(image, _)| is_rejected(image)).count();
            for (image, details) in snapshots {
                let deployment = Deployment::of(image, None, observation, &cluster.spec);
                entries.push(release_entry(&image.name, &details, deployment, context));
            }

            let base =
                observation.base_member().map_or("the base droplet", |base| &base.droplet.name);
            let label = format!("Take a new snapshot of {base}");
            let deployment = Deployment::of_new_snapshot(None, observation, &cluster.spec);
            entries.push(release_entry(&label, "", deployment, context));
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
    context: &Context,
) -> ListEntry {
    let deployment = deployment.map_err(|refusal| context.complete(&refusal));
    ListEntry::new(label, details, move || match &deployment {
        Ok(deployment) => vec![Effect::overlay(ask(deployment.clone()))],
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
