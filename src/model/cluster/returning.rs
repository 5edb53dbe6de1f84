//! Droplets that return to service after a reboot, a command, `attach` or `power-on`.
//!
//! Health results arrive minutes late. The last one of such a droplet may be from before it left, and
//! the next one from before the load balancer admitted it. So the droplet is *returning* until it has
//! passed a check since its return. Meanwhile it does not count as serving, and is no cover for taking
//! another droplet out. But it is no reason to add one either.

use jiff::Timestamp;

use super::{
    Health, Member, Milestone, Observation, Task, Timing, WorkRecord, WorkResult, elapsed,
};

impl Observation {
    /// Marks the droplets that are returning. `checked_at` gives the time of a droplet's last result.
    pub(crate) fn mark_returning(
        &mut self,
        checked_at: impl Fn(&Member) -> Option<Timestamp>,
        timing: &Timing,
    ) {
        // A load balancer that reports no health at all would never confirm a droplet.
        let are_results_expected =
            self.load_balancer.is_some() && self.members.iter().any(|it| checked_at(it).is_some());

        for index in 0..self.members.len() {
            let member = &self.members[index];
            let is_returning = if !member.is_in_rotation() {
                false
            } else if member.health == Health::Unhealthy {
                self.is_failure_excused(member, timing)
            } else {
                are_results_expected && self.awaits_result(member, checked_at(member), timing)
            };

            let member = &mut self.members[index];
            member.is_returning = is_returning;
            if is_returning && member.health == Health::Healthy {
                member.health = Health::Unknown;
            }
        }
    }

    /// The members that handle requests, or are expected to once they have returned. They share the
    /// load between them.
    pub(crate) fn serving_or_returning(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| member.serves() || member.is_returning)
    }

    /// Returns true if a result from after the droplet's return is still to come.
    fn awaits_result(
        &self,
        member: &Member,
        checked_at: Option<Timestamp>,
        timing: &Timing,
    ) -> bool {
        let Some(returned_at) = self.unconfirmed_return(member, timing) else { return false };
        // A sample can average several checks, so one from just after the return may only have earlier ones.
        let first_check = timing.metrics_step / Timing::CHECKS_PER_STEP;
        let has_result = checked_at.is_some_and(|at| at > returned_at + first_check);
        !has_result && elapsed(returned_at, self.at) <= timing.health_known()
    }

    /// Returns when a droplet has returned from its last work, unless that operation has seen it pass.
    /// No tag has the exact time.
    fn unconfirmed_return(&self, member: &Member, timing: &Timing) -> Option<Timestamp> {
        let record = self.last_work_on(member)?;
        let is_done = record.end.is_some_and(|end| end.result == WorkResult::Done);
        match record.task {
            Task::Attach | Task::PowerOn => (!is_done).then_some(record.at),
            Task::Reboot | Task::PowerCycle | Task::Command | Task::Recover => {
                let waits_for_check = !self.is_recovery_of_command(record, member);
                if self.is_running(record) {
                    // The operation removes the rolling tag once the droplet has passed.
                    return (member.is_rolling() || !waits_for_check).then_some(self.at);
                }

                // The load balancer does not check a droplet that is outside, so a result from after
                // the drain is also from after the return. That has to do if the operation was killed,
                // or if it may have failed long after the return.
                let drained_at = record.at + timing.drain;
                match record.end {
                    _ if is_done && waits_for_check => None,
                    Some(end) if end.result == WorkResult::Failed => Some(end.at.min(drained_at)),
                    Some(end) => Some(end.at),
                    None => Some(drained_at),
                }
            }
            _ => None,
        }
    }

    /// Returns true for the recovery of a command, which accepts a result from before the return.
    fn is_recovery_of_command(&self, record: &WorkRecord, member: &Member) -> bool {
        let is_recovered =
            |it: &&WorkRecord| it.task != Task::Recover && it.droplets.contains(&member.droplet.id);
        let recovered = self.work_records.iter().rfind(is_recovered);
        record.task == Task::Recover && recovered.is_some_and(|it| it.task == Task::Command)
    }

    /// Returns true if a droplet only fails its health check because it has just returned from
    /// planned work. That excuse ends when its operation fails, and after `timing.health_known()`.
    fn is_failure_excused(&self, member: &Member, timing: &Timing) -> bool {
        if self.is_base_just_back(member, timing) {
            return true;
        }
        let Some(record) = self.last_work_on(member) else { return false };
        let failing_since = member.failing_since.unwrap_or(record.at);
        let is_explained = match record.end {
            None => self.is_running(record),
            // The droplet has not passed a health check yet, so its first results can still fail.
            Some(end) if record.may_be_unchecked() => {
                elapsed(end.at, failing_since) <= timing.metrics_step
            }
            // This process can learn of a passed check later than the operation did.
            Some(end) if end.result == WorkResult::Done => failing_since <= end.at,
            Some(_) => false,
        };

        let returned_at = match record.task {
            Task::Attach | Task::Recover | Task::PowerOn => record.at,
            // No tag has the time of the return, but the first result follows it within a step.
            Task::Reboot | Task::PowerCycle | Task::Command => {
                record.at.max(failing_since - timing.metrics_step)
            }
            _ => return false,
        };
        is_explained && elapsed(returned_at, self.at) <= timing.health_known()
    }

    /// Returns true for a base droplet that a release has only just put back.
    fn is_base_just_back(&self, member: &Member, timing: &Timing) -> bool {
        let (true, Some(record)) = (Some(member.droplet.id) == self.base, self.release_record())
        else {
            return false;
        };
        self.reached_at(Milestone::BaseReturned, &record)
            .is_some_and(|at| elapsed(at, self.at) <= timing.health_known())
    }
}
