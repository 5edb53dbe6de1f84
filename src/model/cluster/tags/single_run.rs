//! The last single run of `auto` on a machine. Its heartbeat looks like that of a service, because
//! a timer may run it again, so this tag tells the two apart. Earlier releases ignore it.

use jiff::Timestamp;

use super::fields::parse_unix_seconds;
use crate::model::cluster::{ClusterSpec, Observation, ScalerHeartbeat, Tag, TagValue};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SingleRun {
    pub at: Timestamp,
    pub host: String,
}

impl SingleRun {
    pub(super) fn from_fields(fields: &str) -> Option<Self> {
        let (time, host) = fields.split_once(":once:")?;
        if host.contains(':') {
            return None;
        }
        Some(Self { at: parse_unix_seconds(time)?, host: host.to_owned() })
    }

    pub fn tag(&self, prefix: &str) -> String {
        format!("dropscale-seen:{prefix}:{}:once:{}", self.at.as_second(), self.host)
    }
}

impl Observation {
    pub(crate) fn single_runs(&self, spec: &ClusterSpec) -> impl Iterator<Item = SingleRun> {
        let tags = self.base_member().into_iter().flat_map(|base| &base.droplet.tags);
        tags.filter_map(|tag| match Tag::of(&spec.clone_prefix, tag)?.value {
            TagValue::SingleRun(run) => Some(run),
            _ => None,
        })
    }

    /// Returns when a machine last ran `auto`, unless it has scaled continuously since.
    pub(crate) fn last_single_run(
        &self,
        scaler: &ScalerHeartbeat,
        spec: &ClusterSpec,
    ) -> Option<Timestamp> {
        let runs = self.single_runs(spec).filter(|run| run.host == scaler.host);
        runs.map(|run| run.at).max().filter(|at| *at >= scaler.at)
    }

    /// Returns the machine that scales the cluster. A service takes precedence over a single run.
    pub(crate) fn main_scaler<'a>(
        &self,
        oldest_first: impl DoubleEndedIterator<Item = &'a ScalerHeartbeat> + Clone,
        spec: &ClusterSpec,
    ) -> Option<&'a ScalerHeartbeat> {
        let services = oldest_first
            .clone()
            .filter(|heartbeat| self.last_single_run(heartbeat, spec).is_none());
        ScalerHeartbeat::last_alive(services, self.at)
            .or_else(|| ScalerHeartbeat::last_alive(oldest_first, self.at))
    }
}
