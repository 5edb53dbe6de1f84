//! Outages can outlast the evidence that started their alert. Such an alert stays open until visitors
//! are served again. After a day it expires without `recovered`, because the new state may be meant.

use std::time::Duration;

use jiff::Timestamp;

use super::current::CurrentAlert;
use super::{AlertKey, Alerts, CANNOT_SCALE, DAY};
use crate::config::AlertEvent;
use crate::control::worker::Evaluation;
use crate::model::cluster::elapsed;
use crate::model::findings::Notice;
use crate::model::policy::{Diagnosis, LostTraffic};

const TRAFFIC_LOST: AlertKey = AlertKey::of(AlertEvent::TrafficLost);

/// These end whenever autoscaling tries something else or gives up, which resolves nothing.
const ALERTS_OF_COLLAPSE: [AlertKey; 2] = [CANNOT_SCALE, AlertKey::of(AlertEvent::AtMaximum)];

/// No trouble becomes usual sooner. A shorter one has really ended, on a site where bots always fail.
const USUAL_AFTER: Duration = Duration::from_secs(6 * 3600);

#[derive(Clone, Copy)]
pub(super) struct Fall {
    traffic: LostTraffic,
    noticed_at: Timestamp,
}

impl Alerts {
    pub(super) fn follow_collapse(&mut self, diagnosis: &Diagnosis, now: Timestamp) {
        let earlier_start = self.collapsed_since.take();
        if !diagnosis.do_most_requests_fail() {
            return;
        }

        self.collapsed_since = diagnosis.troubled_since();
        let was_long = earlier_start.is_some_and(|start| elapsed(start, now) >= USUAL_AFTER);
        for key in ALERTS_OF_COLLAPSE {
            let Some(alert) = self.known.get_mut(&key) else { continue };
            if alert.is_open && self.collapsed_since.is_some() {
                alert.last_seen = now;
            } else if alert.is_open && was_long {
                alert.owes_recovery = false;
            }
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
        let text = Notice::from(diagnosis.report_lost_traffic(&traffic)).text();
        self.mark_seen(TRAFFIC_LOST, CurrentAlert { text, has_lasted: true }, now);
    }
}
