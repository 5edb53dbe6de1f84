//! Finds out whether the base droplet was rebuilt since its snapshot was released. Its image alone
//! cannot tell, because it may also have been built from that image first and updated later.

use jiff::Timestamp;

use crate::control::observe::resources::resolve::CACHE_DURATION;
use crate::io::cloud::{ActionStatus, Cloud, DropletAction};
use crate::model::cluster::{DropletId, Image, Observation, elapsed};

/// Remembers the last answer, so that the base droplet's actions are rarely read.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct RebuildCheck {
    last: Option<Answer>,
}

#[derive(Debug, Clone, Copy)]
struct Answer {
    question: Question,
    at: Timestamp,
    is_rebuilt: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Question {
    base: DropletId,
    built_from: u64,
    released: u64,
}

impl RebuildCheck {
    /// Corrects the version of the base droplet in the record of the last release. The next release
    /// stores that.
    pub async fn correct(&mut self, cloud: &dyn Cloud, observation: &mut Observation) {
        let Some((question, released)) = find_question(observation) else { return };

        let is_known = self.last.is_some_and(|last| {
            last.question == question && elapsed(last.at, observation.at) < CACHE_DURATION
        });
        if !is_known && let Ok(actions) = cloud.actions(question.base).await {
            let is_rebuilt = is_rebuilt_since(released, &actions);
            self.last = Some(Answer { question, at: observation.at, is_rebuilt });
        }

        if self.last.is_some_and(|last| last.question == question && last.is_rebuilt)
            && let Some(record) = observation.release_records.last_mut()
        {
            record.base_image = Some(question.built_from);
        }
    }
}

/// Returns what to check and the released snapshot, if the base droplet may have been rebuilt.
fn find_question(observation: &Observation) -> Option<(Question, &Image)> {
    let base = &observation.base_member()?.droplet;
    let built_from = observation.image(base.image.as_ref()?.id)?;
    let released = observation.image(observation.release_records.last()?.base_image?)?;

    // A release has already decided what happens to the base droplet.
    if observation.releasing.is_some() || observation.base_image() == Some(built_from.id) {
        return None;
    }
    let question = Question { base: base.id, built_from: built_from.id, released: released.id };
    Some((question, released))
}

fn is_rebuilt_since(snapshot: &Image, actions: &[DropletAction]) -> bool {
    let is_rebuild = |action: &&DropletAction| {
        ["rebuild", "restore"].contains(&action.kind.as_str())
            && action.status == ActionStatus::Completed
    };
    match actions.iter().filter(is_rebuild).map(|action| action.started_at).max() {
        Some(rebuilt_at) => snapshot.created_at.is_some_and(|taken_at| rebuilt_at >= taken_at),
        None => false,
    }
}
