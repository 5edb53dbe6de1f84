//! The requests for one metric of a droplet or load balancer.

use std::cmp::Reverse;

use futures::future;
use jiff::Timestamp;

use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{
    DropletId, DropletSeries, LabelledSeries, LoadBalancerId, LoadBalancerSeries, Metric,
    Observation,
};

/// A request for metrics.
#[derive(Debug, Clone, PartialEq)]
pub enum Job {
    /// The series of a droplet from which these metrics are calculated.
    Droplet {
        id: DropletId,
        metrics: Vec<Metric>,
        series: &'static [DropletSeries],
        window: Window,
        span: Span,
    },
    LoadBalancer {
        id: LoadBalancerId,
        metric: Metric,
        series: LoadBalancerSeries,
        window: Window,
        span: Span,
    },
    Health {
        id: LoadBalancerId,
        window: Window,
        span: Span,
        serving: Vec<DropletId>,
    },
}

/// The part of a series to fetch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Span {
    /// Fine samples, fetched repeatedly.
    Recent,
    /// Older, coarser samples, fetched once.
    Past,
    /// One window of the requests of the last two weeks, for the forecast. All machines use the
    /// same windows.
    Window(Reverse<i64>),
}

impl Span {
    /// The spans of each series, the most important first.
    pub const ALL: [Self; 2] = [Self::Recent, Self::Past];
}

#[derive(Debug, Default)]
pub struct Fetched {
    droplet: Vec<(DropletSeries, Vec<LabelledSeries>)>,
    balancer: Vec<LabelledSeries>,
}

impl Fetched {
    pub fn of_balancer(balancer: Vec<LabelledSeries>) -> Self {
        Self { droplet: Vec::new(), balancer }
    }

    /// Returns a series of a droplet, or nothing if it was not fetched.
    pub fn droplet(&self, kind: DropletSeries) -> &[LabelledSeries] {
        match self.droplet.iter().find(|(fetched, _)| *fetched == kind) {
            Some((_, series)) => series,
            None => &[],
        }
    }

    /// Returns the time of the newest sample.
    pub fn newest(&self) -> Option<Timestamp> {
        let all = self.droplet.iter().flat_map(|(_, series)| series).chain(&self.balancer);
        all.filter_map(|series| series.samples.last()).map(|sample| sample.at).max()
    }

    pub fn balancer(&self) -> &[LabelledSeries] {
        &self.balancer
    }
}

/// Sends the requests of a job. Fails if any of them fails, because a metric needs all its series.
pub async fn fetch(cloud: &dyn Cloud, job: &Job) -> Result<Fetched, CloudError> {
    let mut fetched = Fetched::default();
    match job {
        Job::Droplet { id, series, window, .. } => {
            let parts = series.iter().map(|kind| async move {
                let response = cloud.droplet_series(*id, *kind, *window).await?;
                Ok((*kind, response))
            });
            fetched.droplet = future::try_join_all(parts).await?;
        }
        Job::LoadBalancer { id, series, window, .. } => {
            fetched.balancer = cloud.load_balancer_series(id, *series, *window).await?;
        }
        Job::Health { id, window, .. } => {
            let series = LoadBalancerSeries::HealthChecks;
            fetched.balancer = cloud.load_balancer_series(id, series, *window).await?;
        }
    }
    Ok(fetched)
}

impl Job {
    /// Names the droplet or load balancer that is read.
    pub fn source(&self, observation: &Observation) -> String {
        match self {
            Self::Droplet { id, .. } => observation
                .droplet(*id)
                .map_or_else(|| format!("droplet {id}"), |droplet| droplet.name.clone()),
            Self::LoadBalancer { metric: Metric::Requests, .. } => {
                "the load balancer (requests)".to_owned()
            }
            Self::LoadBalancer { .. } => "the load balancer (responses)".to_owned(),
            Self::Health { .. } => "the load balancer (health checks)".to_owned(),
        }
    }

    pub fn span(&self) -> Span {
        match self {
            Self::Droplet { span, .. }
            | Self::LoadBalancer { span, .. }
            | Self::Health { span, .. } => *span,
        }
    }

    pub fn window_mut(&mut self) -> &mut Window {
        match self {
            Self::Droplet { window, .. }
            | Self::LoadBalancer { window, .. }
            | Self::Health { window, .. } => window,
        }
    }

    pub fn requests(&self) -> f64 {
        match self {
            Self::Droplet { series, .. } => series.len() as f64,
            _ => 1.0,
        }
    }
}
