//! Keeps an alert open until visitors are served again, because an outage can outlast its evidence.
//! After a day the alert expires without `recovered`, since the new state may be intended.

use std::time::Duration;

use jiff::Timestamp;

use super::current::{CurrentAlerts, Fact};
use super::machine::CALM;
use super::{AlertKey, Alerts, DAY, FAILING_CHECKS, NO_HELP, Subject, TRAFFIC_LOST};
use crate::config::AlertEvent;
use crate::control::worker::{ClusterState, Evaluation};
use crate::model::cluster::{Member, Responses, elapsed};
use crate::model::policy::{Harm, LostTraffic};

/// An overloaded droplet passes its check again within this many metric samples.
const LONGEST_TURN_STEPS: u32 = 3;

/// The alerts that stay open while visitors see errors or slow responses. Their events disappear
/// when autoscaling changes course or a droplet briefly recovers, although nothing is resolved.
const VISITOR_ALERTS: [AlertKey; 3] =
    [NO_HELP, FAILING_CHECKS, AlertKey::of(AlertEvent::AtMaximum)];

/// How long trouble must last before the diagnosis could mistake it for normal. If the diagnosis
/// drops it sooner, it has really ended, even if errors remain, such as those of bots.
const USUAL_AFTER: Duration = Duration::from_hours(6);

pub(super) struct Fall {
    traffic: LostTraffic,
    text: String,
    noticed_at: Timestamp,
    /// When this fall was noticed, if it follows an earlier one and so needs another notification.
    further_at: Option<Timestamp>,
}

/// The errors or delays that visitors saw when the diagnosis last found them unusual.
#[derive(Clone, Copy)]
pub(super) struct VisitorImpact {
    since: Timestamp,
    harm: Harm,
}

impl VisitorImpact {
    /// Returns true if the newest responses are still at least half as bad as the recorded harm.
    fn goes_on(self, newest: &Responses) -> bool {
        match self.harm {
            Harm::Errors { percent, .. } | Harm::UnusualErrors { percent, .. } => {
                newest.error_share() * 100.0 >= percent / 2.0
            }
            Harm::Slow { response_ms } => newest.p95_ms.is_some_and(|ms| ms >= response_ms / 2.0),
            Harm::Down => newest.error_share() >= 0.5,
            Harm::Overloaded { .. } => false,
        }
    }
}

impl Alerts {
    /// Once one alert has explained the failing checks, it stands for all droplets until the trouble
    /// ends. Otherwise each would be reported and resolved as they fail in turns.
    pub(super) fn merge_failing_checks(
        &mut self,
        current: &mut CurrentAlerts,
        cluster: &ClusterState,
        now: Timestamp,
    ) {
        let Some(observation) = cluster.observation() else { return };
        let Some(shared) = self.known.get_mut(&FAILING_CHECKS) else { return };
        let is_explained = shared.sent.cause.is_some();
        let stands_for_all = shared.machine.is_firing() && !shared.sent.facts.is_empty();
        if !stands_for_all || (!is_explained && elapsed(shared.confirmed_at, now) < CALM) {
            return;
        }

        let key_of =
            |it: &Member| AlertKey { subject: Subject::Droplet(it.droplet.id), ..FAILING_CHECKS };
        let mut checked = observation.members.iter().filter(|member| member.is_in_rotation());
        if is_explained && self.visitor_impact.is_some() {
            let longest_turn = cluster.spec.timing.metrics_step * LONGEST_TURN_STEPS;
            for member in checked {
                // A droplet that briefly passes its check has not recovered. One that keeps failing
                // for longer than `longest_turn` has a problem of its own, and keeps its alert.
                current.lingering.insert(key_of(member));
                if member.failing_since.is_none_or(|at| elapsed(at, observation.at) < longest_turn)
                {
                    current.alerts.remove(&key_of(member));
                }
            }
        } else if !current.alerts.contains_key(&FAILING_CHECKS)
            && checked.any(|member| current.alerts.contains_key(&key_of(member)))
        {
            // The droplets that still fail get their own alerts, so the next shared failure is news.
            shared.sent.facts.clear();
        }
    }

    pub(super) fn follow_visitor_impact(
        &mut self,
        current: &mut CurrentAlerts,
        evaluation: &Evaluation,
        now: Timestamp,
    ) {
        let Evaluation { observation, diagnosis, assessment, .. } = evaluation;
        let earlier = self.visitor_impact.take();
        let newest = observation.responses.as_ref().and_then(|all| all.last());
        if let (Some(since), Some(harm)) = (diagnosis.troubled_since(), assessment.harm) {
            let since = earlier.map_or(since, |earlier| earlier.since);
            self.visitor_impact = Some(VisitorImpact { since, harm });
        } else if let (Some(earlier), Some(newest)) = (earlier, newest)
            && elapsed(earlier.since, now) >= USUAL_AFTER
            && earlier.goes_on(newest)
        {
            self.visitor_impact = Some(earlier);
        }

        let Some(visitor_impact) = self.visitor_impact else { return };
        if elapsed(visitor_impact.since, now) < DAY {
            current.lingering.extend(VISITOR_ALERTS);
            return;
        }
        for (key, alert) in &mut self.known {
            if VISITOR_ALERTS.contains(key) && !current.alerts.contains_key(key) {
                alert.owes_end = false;
            }
        }
        if !diagnosis.has_harm() {
            self.visitor_impact = None;
        }
    }

    pub(super) fn follow_lost_traffic(
        &mut self,
        current: &mut CurrentAlerts,
        evaluation: &Evaluation,
        now: Timestamp,
    ) {
        let Evaluation { observation, policy, .. } = evaluation;
        self.notice_fall(evaluation, now);
        let Some(fall) = &mut self.fall else { return };

        // The end of a load balancer's error is always reported, however long it has lasted.
        if observation.errored_balancer().is_some() {
            fall.noticed_at = now;
        }
        if elapsed(fall.noticed_at, now) >= DAY {
            self.known.remove(&TRAFFIC_LOST);
            self.fall = None;
        } else if !fall.traffic.has_returned(observation, policy) {
            let alert = current.add(TRAFFIC_LOST, fall.text.clone());
            alert.facts.extend(fall.further_at.map(Fact::FurtherFall));
        } else if !self.known.get(&TRAFFIC_LOST).is_some_and(|alert| alert.machine.is_firing()) {
            self.fall = None;
        }
    }

    fn notice_fall(&mut self, evaluation: &Evaluation, now: Timestamp) {
        let Evaluation { observation, policy, diagnosis, .. } = evaluation;
        let Some(traffic) = diagnosis.lost_traffic else { return };
        // Metrics that cannot be read have an alert of their own.
        let is_unread = traffic.is_silent() && self.unread_since.is_some();
        let is_known = self.fall.as_ref().is_some_and(|it| !traffic.is_further_fall(&it.traffic));
        if is_unread || is_known || traffic.has_returned(observation, policy) {
            return;
        }

        // An error of the load balancer says more than the fall that it causes.
        let is_news = self.fall.is_some() && observation.errored_balancer().is_none();
        let text = evaluation.load_text().lost_traffic(&traffic).text().plain();
        self.fall =
            Some(Fall { traffic, text, noticed_at: now, further_at: is_news.then_some(now) });
    }
}
