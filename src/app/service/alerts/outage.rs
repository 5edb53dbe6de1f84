//! Outages can outlast the evidence that started their alert. Such an alert stays open until visitors
//! are served again. After a day it expires without `recovered`, because the new state may be meant.

use jiff::Timestamp;

use super::current::CurrentAlert;
use super::{AlertKey, Alerts, DAY};
use crate::config::AlertEvent;
use crate::control::worker::Evaluation;
use crate::model::cluster::elapsed;
use crate::model::findings::Notice;
use crate::model::policy::LostTraffic;

const TRAFFIC_LOST: AlertKey = AlertKey::of(AlertEvent::TrafficLost);

#[derive(Clone, Copy)]
pub(super) struct Fall {
    traffic: LostTraffic,
    noticed_at: Timestamp,
}

impl Alerts {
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
