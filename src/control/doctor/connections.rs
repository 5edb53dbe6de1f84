//! How close the load balancer has come to its limits on connections. The visitors that it refuses
//! appear in no other metric, so a warning only helps before the rush.
//!
//! Little is known about these series. So they only ever give a note, and none if they look strange.

use std::time::Duration;

use futures::future;
use strum::VariantArray;
use tokio::time::timeout;

use super::{Diagnosis, Topic};
use crate::io::cloud::Window;
use crate::io::cloud::digitalocean::{Client, ConnectionKind};
use crate::model::cluster::{LabelledSeries, LoadBalancer, Observation, Sample};
use crate::model::findings::Level;

const WEEK: Duration = Duration::from_hours(7 * 24);
const READ_TIMEOUT: Duration = Duration::from_secs(10);

const NOTED_SHARE_OF_LIMIT: f64 = 0.7;

/// A series that exceeds its limit this many times must have another unit, such as a running total.
const STRANGE_TIMES_THE_LIMIT: f64 = 10.0;

/// The highest value of a period, and the limit of all nodes at its end.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct ConnectionPeak {
    highest: f64,
    limit: f64,
    /// Whether the series had the limit of only one of several nodes.
    pub was_limit_of_one_node: bool,
}

impl ConnectionPeak {
    /// Returns `None` unless both series have the expected form.
    pub fn of(
        kind: ConnectionKind,
        current: &[LabelledSeries],
        limits: &[LabelledSeries],
        nodes: u32,
    ) -> Option<Self> {
        let highest = only_samples(current)?.iter().map(|sample| sample.value).reduce(f64::max)?;
        let reported_limit = only_samples(limits)?.last()?.value;

        // DigitalOcean does not say whether the limit is that of one node or of all.
        let nodes = f64::from(nodes);
        let is_documented = |limit| kind.limits_of_node().contains(&limit);
        let was_limit_of_one_node =
            is_documented(reported_limit) && !is_documented(reported_limit / nodes);
        let limit = if was_limit_of_one_node { reported_limit * nodes } else { reported_limit };

        if limit < 1.0 || highest > limit * STRANGE_TIMES_THE_LIMIT {
            return None;
        }
        Some(Self { highest, limit, was_limit_of_one_node })
    }

    fn note(self, kind: ConnectionKind, balancer: &LoadBalancer) -> Option<Diagnosis> {
        let Self { highest, limit, .. } = self;
        let share = highest / limit;
        if share < NOTED_SHARE_OF_LIMIT {
            return None;
        }

        let unit = match kind {
            ConnectionKind::Open => "open connections",
            ConnectionKind::NewTls => "new TLS connections a second",
        };
        let problem = format!(
            "in the last 7 days, the load balancer {:?} had up to {highest:.0} {unit}, which is \
             {:.0}% of its limit of {limit:.0}",
            balancer.name,
            share * 100.0
        );
        let consequence = "Beyond the limit, visitors may be unable to connect while everything \
                           looks healthy, and more droplets do not help.";
        // An update with doctl would reset every setting that it does not name.
        let solution =
            format!("Add a node: resize the load balancer at {}/settings", balancer.page());
        Some(Diagnosis::new(Level::Info, Topic::LoadBalancer, problem, consequence, solution))
    }
}

/// Returns the samples if there is exactly one series, and none of its values is negative.
fn only_samples(all: &[LabelledSeries]) -> Option<&[Sample]> {
    let [series] = all else { return None };
    if series.samples.iter().any(|sample| sample.value < 0.0) {
        return None;
    }
    Some(&series.samples)
}

/// Returns true if a load balancer has this limit. Connections that it passes through encrypted do not
/// count, and network and global load balancers have other limits.
pub(super) fn has_limit(balancer: &LoadBalancer, kind: ConnectionKind) -> bool {
    if balancer.is_global() || balancer.is_network {
        return false;
    }
    kind == ConnectionKind::Open || balancer.forwards_http || !balancer.certificate_ids.is_empty()
}

pub(crate) async fn check_connections(
    client: &Client,
    observation: &Observation,
) -> Vec<Diagnosis> {
    let Some(balancer) = &observation.load_balancer else { return Vec::new() };
    let end = observation.at;
    let window = Window { start: end.checked_sub(WEEK).unwrap_or(end), end };

    let checks = ConnectionKind::VARIANTS.iter().map(|&kind| check(client, balancer, kind, window));
    let notes = timeout(READ_TIMEOUT, future::join_all(checks)).await.unwrap_or_default();
    notes.into_iter().flatten().collect()
}

async fn check(
    client: &Client,
    balancer: &LoadBalancer,
    kind: ConnectionKind,
    window: Window,
) -> Option<Diagnosis> {
    if !has_limit(balancer, kind) {
        return None;
    }
    let read = |name| client.balancer_series_named(&balancer.id, name, window);
    let reads = future::try_join(read(kind.current_series()), read(kind.limit_series()));
    let (current, limits) = reads.await.ok()?;
    ConnectionPeak::of(kind, &current, &limits, balancer.nodes)?.note(kind, balancer)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::model::cluster::Membership;

    fn series(values: &[f64]) -> LabelledSeries {
        let samples = values.iter().map(|&value| Sample { at: Timestamp::UNIX_EPOCH, value });
        LabelledSeries { samples: samples.collect(), ..LabelledSeries::default() }
    }

    fn has_note(current: &[LabelledSeries], limits: &[f64], nodes: u32) -> bool {
        let kind = ConnectionKind::NewTls;
        let peak = ConnectionPeak::of(kind, current, &[series(limits)], nodes);
        peak.and_then(|peak| peak.note(kind, &LoadBalancer::example(Membership::ById))).is_some()
    }

    #[test]
    fn the_peak_is_compared_with_the_present_limit_of_all_nodes() {
        for (highest, limits, nodes, expected) in [
            (174.0, &[250.0][..], 1, false),
            (175.0, &[250.0], 1, true),
            (35.0, &[50.0], 1, true),
            (300.0, &[250.0], 1, true),
            (200.0, &[250.0, 500.0], 2, false),
            (200.0, &[250.0], 2, false),
            (400.0, &[250.0], 2, true),
            (400.0, &[500.0], 2, true),
            (200.0, &[250.0], 5, true),
        ] {
            let current = [series(&[1.0, highest, 2.0])];
            assert_eq!(has_note(&current, limits, nodes), expected, "{highest} of {limits:?}");
        }
    }

    #[test]
    fn an_empty_or_strange_series_gives_no_note() {
        let full = series(&[240.0]);
        for current in [
            vec![],
            vec![series(&[])],
            vec![series(&[-1.0, 240.0])],
            vec![series(&[1e6, 2e6])],
            vec![full.clone(), full.clone()],
        ] {
            assert!(!has_note(&current, &[250.0], 1), "{current:?}");
        }
        for limits in [&[][..], &[0.0], &[-250.0]] {
            assert!(!has_note(std::slice::from_ref(&full), limits, 1), "{limits:?}");
        }
    }
}
