//! Outages can outlast the evidence that started their alert. Such an alert stays open until visitors
//! are served again. After a day it expires without `recovered`, because the new state may be meant.

use std::time::Duration;

use jiff::Timestamp;

use super::current::CurrentAlert;
use super::{AlertKey, Alerts, DAY, FAILING_CHECKS, NO_HELP};
use crate::config::AlertEvent;
use crate::control::worker::Evaluation;
use crate::model::cluster::{Responses, elapsed};
use crate::model::policy::{Harm, LostTraffic};

const TRAFFIC_LOST: AlertKey = AlertKey::of(AlertEvent::TrafficLost);

/// These end whenever autoscaling tries something else or gives up, or a droplet gets a rest, which
/// resolves nothing.
const ALERTS_OF_SUFFERING: [AlertKey; 3] =
    [NO_HELP, FAILING_CHECKS, AlertKey::of(AlertEvent::AtMaximum)];

/// No trouble becomes usual sooner. A shorter one has really ended, on a site where bots always fail.
const USUAL_AFTER: Duration = Duration::from_secs(6 * 3600);

#[derive(Clone, Copy)]
pub(super) struct Fall {
    traffic: LostTraffic,
    noticed_at: Timestamp,
}

/// What visitors suffered when the diagnosis last called that unusual.
#[derive(Clone, Copy)]
pub(super) struct Suffering {
    since: Timestamp,
    harm: Harm,
}

impl Suffering {
    /// Returns true if the newest responses are at least half as bad.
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
    pub(super) fn follow_suffering(&mut self, evaluation: &Evaluation, now: Timestamp) {
        let Evaluation { observation, diagnosis, assessment, .. } = evaluation;
        let earlier = self.suffering.take();
        let newest = observation.responses.as_ref().and_then(|all| all.last());
        if let (Some(since), Some(harm)) = (diagnosis.troubled_since(), assessment.harm) {
            let since = earlier.map_or(since, |earlier| earlier.since);
            self.suffering = Some(Suffering { since, harm });
        } else if let (Some(earlier), Some(newest)) = (earlier, newest)
            && elapsed(earlier.since, now) >= USUAL_AFTER
            && earlier.goes_on(newest)
        {
            self.suffering = Some(earlier);
        }

        let Some(suffering) = self.suffering else { return };
        let has_expired = elapsed(suffering.since, now) >= DAY;
        for key in ALERTS_OF_SUFFERING {
            let Some(alert) = self.known.get_mut(&key) else { continue };
            if alert.is_open && !has_expired {
                alert.last_seen = now;
            } else if alert.is_open && (alert.last_seen < now || alert.is_assumed) {
                alert.owes_recovery = false;
            }
        }
        if has_expired && !diagnosis.has_harm() {
            self.suffering = None;
        }
    }

    pub(super) fn follow_lost_traffic(&mut self, evaluation: &Evaluation, now: Timestamp) {
        let Evaluation { observation, policy, .. } = evaluation;
        self.notice_fall(evaluation, now);
        let Some(fall) = &mut self.fall else { return };

        // The end of a load balancer's error is always reported, however long it has lasted.
        if observation.errored_balancer().is_some() {
            fall.noticed_at = now;
        }
        if elapsed(fall.noticed_at, now) >= DAY {
            self.known.remove(&TRAFFIC_LOST);
        }
        match self.known.get_mut(&TRAFFIC_LOST) {
            Some(alert) if !fall.traffic.has_returned(observation, policy) => alert.last_seen = now,
            Some(alert) if !alert.is_over(now) => {}
            _ => self.fall = None,
        }
    }

    fn notice_fall(&mut self, evaluation: &Evaluation, now: Timestamp) {
        let Evaluation { observation, policy, diagnosis, .. } = evaluation;
        let Some(traffic) = diagnosis.lost_traffic else { return };
        // Metrics that cannot be read have an alert of their own.
        let is_unread = traffic.is_silent() && self.metrics_outage.is_some();
        let is_known = self.fall.is_some_and(|fall| !traffic.is_further_fall(&fall.traffic));
        if is_unread || is_known || traffic.has_returned(observation, policy) {
            return;
        }

        let earlier = self.fall.replace(Fall { traffic, noticed_at: now });
        // An error of the load balancer says more than the fall that it causes.
        if observation.errored_balancer().is_some() {
            return;
        }
        if earlier.is_some()
            && let Some(alert) = self.known.get_mut(&TRAFFIC_LOST)
        {
            alert.is_open = false;
            alert.notified_at = None;
        }
        let text = evaluation.load_text().lost_traffic(&traffic).text();
        self.mark_seen(TRAFFIC_LOST, CurrentAlert { text, cause: None, has_lasted: true }, now);
    }
}
