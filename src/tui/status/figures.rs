//! The figures of a frame: which moment it shows, which droplets serve then, their means, and how
//! much more they can take. The headline, the titles of the charts, the table and Why all ask here,
//! so that a quantity has one value on the whole screen.

use jiff::Timestamp;

use crate::io::live::Gauge;
use crate::model::cluster::{Member, Metric, Series};
use crate::model::policy::{CapacityEstimate, Fit};
use crate::tui::view::Context;
use crate::tui::widgets::{Value, value, value_at};

#[derive(Clone, Copy)]
pub struct Figures<'a> {
    context: &'a Context<'a>,
    /// The past moment that the figures describe, or `None` for the present.
    pub moment: Option<Timestamp>,
}

impl<'a> Figures<'a> {
    pub fn now(context: &'a Context<'a>) -> Self {
        Self::at(context, None)
    }

    pub fn at(context: &'a Context<'a>, moment: Option<Timestamp>) -> Self {
        Self { context, moment }
    }

    /// Returns the droplets of the moment. Only live samples know those of the past.
    pub fn members(self) -> Vec<&'a Member> {
        let Some(observation) = self.context.cluster.observation() else {
            return Vec::new();
        };
        let mut members: Vec<&Member> = observation.members.iter().collect();
        if let Some(live) = self.context.past()
            && let Some(at) = self.moment
        {
            members.retain(|member| member.droplet.created_at <= at);
            let sampled = live.timeline.samples().map(|(track, _)| &*track.member);
            members
                .extend(sampled.filter(|member| observation.member(member.droplet.id).is_none()));
        }
        members
    }

    pub fn serving(self) -> Option<usize> {
        let cluster = self.context.cluster;
        let Some(at) = self.moment else {
            return Some(cluster.observation()?.serving().count());
        };
        if let Some(live) = self.context.past()
            && self.members().iter().all(|member| live.timeline.sample(&member.droplet).is_ok())
        {
            return Some(live.timeline.samples().filter(|(_, sample)| sample.is_serving).count());
        }

        #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count")]
        let count = value::serving_at(cluster, at)?.round() as usize;
        Some(count)
    }

    /// Returns the mean of a metric over the serving droplets, or the load balancer's value.
    pub fn mean(self, metric: Metric) -> Value {
        let context = self.context;
        let Some(at) = self.moment else { return Value::of_cluster(context, metric) };
        if let Some(live) = context.past()
            && let Some(gauge) = Gauge::of(metric)
            && let Some(mean) = value::mean_of(live.timeline.serving(gauge, live.timeline.second))
        {
            return Value::measured(metric, Some(mean));
        }

        let recorded = if metric.is_total() { None } else { self.recorded_traffic(metric) };
        let fetched = || value_at(&*value::means(context, metric)?, at);
        Value::measured(metric, recorded.or_else(fetched))
    }

    /// Returns the sum of a metric that the droplets share, such as the requests.
    pub fn total(self, metric: Metric) -> Value {
        let context = self.context;
        let totals = || value::total(context.cluster, metric);
        if let Some(at) = self.moment {
            let total = self.recorded_traffic(metric).or_else(|| value_at(&totals(), at));
            return Value::measured(metric, total);
        }

        // Use the request rate of the capacity estimate, so that the total agrees with the ruler
        // and with the room for more traffic.
        let mean = Value::new(context, metric, None);
        if metric == Metric::Requests
            && let Some(capacity) = context.cluster.assessment().and_then(|it| it.capacity)
        {
            let mut total = Value::measured(metric, Some(capacity.traffic.rate));
            total.is_current = mean.is_current;
            return total;
        }
        mean.replace(totals().last().map(|sample| sample.value))
    }

    fn recorded_traffic(self, metric: Metric) -> Option<f64> {
        let series: &Series = self.context.recorded?.replay.traffic.get(&metric)?;
        value_at(series, self.moment?)
    }

    /// Returns the capacity estimate if its total can be shown. A past moment has no estimate.
    pub fn capacity(self) -> Option<CapacityEstimate> {
        let capacity = self.context.capacity()?;
        if self.moment.is_none() && capacity.is_worth_showing() { Some(capacity) } else { None }
    }

    /// Says how much more traffic fits, unless there is none, or the live CPU usage already rules
    /// that much out. The load balancer's count is older.
    pub fn describe_room(self) -> Option<String> {
        /// A part of the CPU usage does not grow with the traffic.
        const TOLERANCE: f64 = 1.2;

        let capacity = self.capacity()?;
        let factor = capacity.total() / capacity.traffic.rate;
        let live_percent = Value::live_mean(self.context, Metric::Cpu).and_then(|cpu| cpu.get());
        let is_overtaken = live_percent.is_some_and(|percent| percent * factor > 100.0 * TOLERANCE);
        if is_overtaken || self.is_beyond_capacity() {
            return None;
        }
        Some(capacity.describe_spare_room())
    }

    /// Returns true if the requests exceed the estimate. The CPU and the errors show that later.
    pub fn is_beyond_capacity(self) -> bool {
        let Some(capacity) = self.capacity() else { return false };
        capacity.fit(capacity.traffic.rate, capacity.serving) == Fit::Overloaded
    }
}
