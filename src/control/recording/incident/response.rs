//! What was done during an incident. dropscale only gets the credit if one of its operations was recorded at that time.

use super::episode::EpisodeKind;
use super::{Evidence, Group, LONG_STEPS};
use crate::control::recording::Lane;
use crate::control::recording::entry::ReleaseResult;
use crate::control::scaling::OperationKind;

/// The periods in which an operation that adds or removes droplets was running, the earliest first.
pub struct Operations(Vec<[i64; 2]>);

impl Operations {
    pub fn new(evidence: &Evidence) -> Self {
        let scales =
            |key: &str| [OperationKind::UP, OperationKind::DOWN, OperationKind::RECOVER].iter().any(|it| it.key == key);
        let mut all = Vec::<[i64; 2]>::new();
        for event in &evidence.events {
            if event.operation.as_ref().is_some_and(|(key, _)| scales(key)) {
                // The end is missing after a kill, and in the recordings of 0.3.0.
                all.push([event.at, event.at + evidence.join_s()]);
            } else if let Some([_, end]) = all.last_mut()
                && event.ended.as_ref().is_some_and(|(key, _)| scales(key))
            {
                // The next refresh notices a deletion.
                *end = event.at + evidence.step_s;
            }
        }
        Self(all)
    }

    fn contain(&self, at: i64) -> bool {
        // An operation can follow so closely that it starts before the result of the previous one is seen.
        self.0[..self.0.partition_point(|[start, _]| *start <= at + 1)].last().is_some_and(|[_, end]| at <= *end)
    }

    pub fn any_starts_within(&self, [from, to]: [i64; 2]) -> bool {
        self.0.get(self.0.partition_point(|[start, _]| *start < from)).is_some_and(|[start, _]| *start <= to)
    }
}

pub struct Response<'a> {
    /// The droplets that stood out, those with kept log lines first.
    pub suspects: Vec<u64>,
    pub added: Vec<&'a Lane>,
    /// The suspects that dropscale removed.
    pub removed: Vec<&'a Lane>,
    /// The suspects that were deleted without a recorded operation.
    pub gone: Vec<&'a Lane>,
    pub has_scaled: bool,
}

impl<'a> Response<'a> {
    pub fn new(evidence: &Evidence<'a>, operations: &Operations, group: &Group) -> Self {
        let [start, end] = group.period();
        let (words, until) = (&evidence.playback.last_words, end + LONG_STEPS * evidence.step_s);
        let kept =
            words[words.partition_point(|it| it.at < start)..].iter().take_while(|it| it.at <= end + evidence.join_s());
        let mut suspects = Vec::new();
        let failed = group.episodes.iter().filter(|it| it.is_problem(evidence.step_s) && it.start >= start);
        for id in kept.map(|it| it.droplet).chain(failed.chain(&group.episodes).filter_map(|it| it.droplet)) {
            if !suspects.contains(&id) {
                suspects.push(id);
            }
        }
        let is_rolled_back = group
            .episodes
            .iter()
            .any(|it| matches!(&it.kind, EpisodeKind::Release(release) if release.result == ReleaseResult::Rejected));
        let deleted = suspects.iter().filter_map(|id| {
            let lane = *evidence.lanes.get(id)?;
            Some((lane, lane.gone_by?.as_second())).filter(|(_, at)| (start..=until).contains(at))
        });
        let (removed, gone): (Vec<_>, Vec<_>) = deleted.partition(|(_, at)| is_rolled_back || operations.contain(*at));
        let [removed, gone] = [removed, gone].map(|all| all.into_iter().map(|(lane, _)| lane).collect());
        // The lanes of clones are in the order of their creation.
        let lanes = &evidence.playback.lanes;
        let later = &lanes[lanes.partition_point(|it| it.droplet.is_base || it.droplet.created_at < start)..];
        let added = later.iter().take_while(|it| it.droplet.created_at <= end);
        let added = added.filter(|it| operations.contain(it.droplet.created_at)).collect();
        Self { suspects, added, removed, gone, has_scaled: operations.any_starts_within([start, end]) }
    }

    /// Returns when each deleted suspect was first missed.
    pub fn deletions(&self) -> impl Iterator<Item = (i64, Option<u64>)> {
        self.removed.iter().chain(&self.gone).filter_map(|it| Some((it.gone_by?.as_second(), Some(it.droplet.id))))
    }
}
