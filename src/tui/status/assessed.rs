//! The published assessment, as far as it is still current, and corrected by live metrics.

use super::{is_disconnected, stale_for};
use crate::model::cluster::{DropletId, Metric, ServingChange};
use crate::model::findings::LikelyCause;
use crate::model::policy::{Assessment, CapacityEstimate, Harm};
use crate::tui::view::Context;
use crate::tui::widgets::Value;

impl<'a> Context<'a> {
    /// Returns the assessment, unless its data is outdated.
    fn current_assessment(&self) -> Option<&'a Assessment> {
        if is_disconnected(self.cluster) || stale_for(self.cluster, self.now).is_some() {
            return None;
        }
        self.cluster.assessment()
    }

    /// Returns the capacity, unless its data is outdated.
    pub(crate) fn capacity(&self) -> Option<CapacityEstimate> {
        let mut capacity = self.current_assessment()?.capacity?;
        capacity.do_visitors_suffer |= self.harm().is_some();
        Some(capacity)
    }

    /// Returns the likely cause, unless its data is outdated.
    pub(crate) fn cause(&self) -> Option<&'a LikelyCause> {
        self.current_assessment()?;
        self.cluster.cause()
    }

    /// Returns the droplets that the logs accuse, or else those that the likely cause marks.
    fn suspects(&self) -> Option<(Vec<DropletId>, &'static str)> {
        if let Some(finding) = self.log_finding()
            && finding.is_failure
        {
            return Some((finding.droplets, "failing"));
        }
        let cause = self.cause()?;
        Some((cause.suspects.clone(), cause.kind.mark()?))
    }

    /// Returns the droplet that is marked as the cause, unless several are.
    pub(crate) fn only_suspect(&self) -> Option<DropletId> {
        let [id] = self.suspects()?.0[..] else { return None };
        Some(id)
    }

    /// Returns the words that mark a droplet, if it is a suspect.
    pub(crate) fn mark_of(&self, id: DropletId) -> Option<&'static str> {
        let (suspects, mark) = self.suspects()?;
        suspects.contains(&id).then_some(mark)
    }

    /// Returns the worst harm that current data shows.
    pub(crate) fn harm(&self) -> Option<Harm> {
        let assessment = self.current_assessment()?;
        let harm = match Value::live_mean(self, Metric::Cpu).and_then(|cpu| cpu.get()) {
            Some(percent) => assessment.harm_with_live_cpu(percent)?,
            None => assessment.harm?,
        };

        // The droplets of a watched group may be off on purpose.
        let is_watched = self.cluster.group.is_some();
        if harm == Harm::Down && (is_watched || self.lacks_balancer()) { None } else { Some(harm) }
    }

    /// Returns the change that puts the worst harm into the past tense. Whether droplets serve or are
    /// overloaded is known for the present, and so are failures in the logs.
    pub(crate) fn change_after_harm(&self) -> Option<&'a ServingChange> {
        if matches!(self.harm()?, Harm::Down | Harm::Overloaded { .. }) {
            return None;
        }
        let change = self.cluster.evaluation.as_ref()?.problems.change_after_harm()?;
        let goes_on = self.log_finding().is_some_and(|it| it.shows_failures_after(change.at()));
        if goes_on { None } else { Some(change) }
    }

    /// Returns true if the worst harm is that requests fail. The headline then has their share.
    pub(crate) fn has_errors(&self) -> bool {
        self.harm().and_then(Harm::error_percent).is_some()
    }

    /// Returns true if the load balancer was not found, so it is unknown which droplets serve.
    pub(crate) fn lacks_balancer(&self) -> bool {
        let observation = self.cluster.observation();
        self.cluster.spec.has_load_balancer()
            && observation.is_some_and(|seen| seen.load_balancer.is_none())
    }
}
