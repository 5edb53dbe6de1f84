//! Fetches the details of one droplet that scaling does not need, such as disk space and recent
//! actions. If a request fails, the older data is kept and the problem is shown.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future;

use super::state::{DetailSeries, DropletDetail, Quantity};
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{DropletId, DropletSeries, LabelledSeries, Unit, short_list};
use crate::util::text::clean;

/// The number of requests: one for each source and one for the actions.
pub const REQUESTS: u32 = 8;

/// The key of the label that distinguishes series of the same quantity, such as total and cached
/// memory.
const KIND: &str = "kind";

/// One series that the monitoring API provides for a droplet, and how to display it.
struct DetailSource {
    series: DropletSeries,
    quantity: Quantity,
    /// The value of the series' `KIND` label. It is `None` for file systems, whose series already
    /// have labels from the API.
    label: Option<&'static str>,
    /// The name of the series in messages.
    name: &'static str,
    unit: Unit,
}

const fn disk(series: DropletSeries, quantity: Quantity, name: &'static str) -> DetailSource {
    DetailSource { series, quantity, label: None, name, unit: Unit::Gigabytes }
}

const fn memory(series: DropletSeries, label: &'static str, name: &'static str) -> DetailSource {
    DetailSource {
        series,
        quantity: Quantity::Memory,
        label: Some(label),
        name,
        unit: Unit::Megabytes,
    }
}

const fn inbound(series: DropletSeries, label: &'static str, name: &'static str) -> DetailSource {
    DetailSource {
        series,
        quantity: Quantity::Inbound,
        label: Some(label),
        name,
        unit: Unit::MegabitsPerSecond,
    }
}

const SOURCES: [DetailSource; 7] = [
    disk(DropletSeries::FilesystemFree, Quantity::FreeDisk, "free disk space"),
    disk(DropletSeries::FilesystemSize, Quantity::DiskSize, "disk size"),
    memory(DropletSeries::MemoryTotal, "total", "total memory"),
    memory(DropletSeries::MemoryFree, "unused", "unused memory"),
    memory(DropletSeries::MemoryCached, "cached", "cached memory"),
    inbound(DropletSeries::PublicInbound, "public", "public inbound traffic"),
    inbound(DropletSeries::PrivateInbound, "private", "private inbound traffic"),
];

impl DetailSource {
    /// Converts a value from the API to this source's display unit.
    fn convert(&self, value: f64) -> f64 {
        match self.unit {
            Unit::Megabytes => value / 1e6,
            Unit::Gigabytes => value / f64::from(1 << 30),
            _ => value,
        }
    }

    /// Prepares a fetched series for display.
    fn label(&self, mut series: LabelledSeries) -> LabelledSeries {
        match self.label {
            Some(label) => series.labels = BTreeMap::from([(KIND.to_owned(), label.to_owned())]),
            None => series.labels.retain(|name, _| name != "host_id"),
        }
        for sample in &mut series.samples {
            sample.value = self.convert(sample.value);
        }
        series
    }

    /// Adds the series that were fetched from this source earlier to `groups`.
    fn keep_earlier(&self, before: &DropletDetail, groups: &mut Vec<DetailSeries>) {
        for group in before.series.iter().filter(|group| group.quantity == self.quantity) {
            for series in group.all.iter().filter(|series| self.matches_label(series)) {
                add(groups, self, series.clone(), group.range);
            }
        }
    }

    fn matches_label(&self, series: &LabelledSeries) -> bool {
        let Some(label) = self.label else { return true };
        series.labels.get(KIND).is_some_and(|kind| kind == label)
    }
}

/// Fetches details of a droplet, with series of the last `range`. `before` is what was fetched
/// earlier.
pub async fn fetch(
    cloud: &dyn Cloud,
    droplet: DropletId,
    range: Duration,
    before: Option<&DropletDetail>,
) -> DropletDetail {
    let now = cloud.clock().now();
    let window = Window { start: now.checked_sub(range).unwrap_or(now), end: now };
    let series = SOURCES.map(|source| cloud.droplet_series(droplet, source.series, window));
    let (actions, responses) = future::join(cloud.actions(droplet), future::join_all(series)).await;

    let mut detail = DropletDetail::empty(droplet);
    let mut failures = Vec::new();
    match actions {
        Ok(actions) => {
            detail.actions = actions;
            detail.actions_at = Some(now);
        }
        Err(error) => {
            failures.push(("its actions", error));
            if let Some(before) = before {
                detail.actions.clone_from(&before.actions);
                detail.actions_at = before.actions_at;
            }
        }
    }

    for (source, response) in SOURCES.into_iter().zip(responses) {
        match response {
            Ok(fetched) => {
                for series in fetched.into_iter().filter(|series| !series.samples.is_empty()) {
                    add(&mut detail.series, &source, source.label(series), range);
                }
            }
            Err(error) => {
                failures.push((source.name, error));
                if let Some(before) = before {
                    source.keep_earlier(before, &mut detail.series);
                }
            }
        }
    }

    detail.problems = describe(&failures);
    detail
}

fn add(
    groups: &mut Vec<DetailSeries>,
    source: &DetailSource,
    series: LabelledSeries,
    range: Duration,
) {
    match groups.last_mut() {
        Some(group) if group.quantity == source.quantity => {
            group.all.push(series);
            group.range = group.range.min(range);
        }
        _ => groups.push(DetailSeries {
            quantity: source.quantity,
            unit: source.unit,
            range,
            all: vec![series],
        }),
    }
}

/// Describes failures, one line for each kind of error.
fn describe(failures: &[(&str, CloudError)]) -> Vec<String> {
    let mut kinds: Vec<(&CloudError, Vec<&str>)> = Vec::new();
    for (name, error) in failures {
        match kinds.iter_mut().find(|(other, _)| other.kind.is_same_problem(&error.kind)) {
            Some((_, names)) => names.push(name),
            None => kinds.push((error, vec![name])),
        }
    }

    let mut lines = Vec::new();
    for (error, names) in kinds {
        let line = format!("Cannot read {}: {error}", short_list(&names, |name| *name));
        lines.push(clean(&line).into_owned());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::CloudErrorKind;

    #[test]
    fn the_number_of_requests_is_right() {
        assert_eq!(u32::try_from(SOURCES.len()).unwrap() + 1, REQUESTS);
    }

    #[test]
    fn failures_of_the_same_kind_take_one_line() {
        let error = |kind| CloudError {
            kind,
            request: "GET /v2/x".to_owned(),
            status: None,
            message: "busy".to_owned(),
        };
        let limited = |ms| {
            error(CloudErrorKind::RateLimited { retry_after: Some(Duration::from_millis(ms)) })
        };
        let scope = |scope| error(CloudErrorKind::MissingScope { scope });
        let failures =
            [("a", limited(1)), ("b", scope("x:read")), ("c", limited(2)), ("d", scope("y:read"))];
        let problems = describe(&failures);
        assert_eq!(problems.len(), 3, "{problems:?}");
        assert!(problems[0].starts_with("Cannot read a, c: "), "{problems:?}");
    }
}
