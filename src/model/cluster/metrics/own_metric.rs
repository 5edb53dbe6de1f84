//! Metrics that the user defines, such as the length of a queue.

use std::path::PathBuf;

use crate::model::cluster::Metric;

/// How a metric relates to the number of droplets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum OwnKind {
    /// A total that the droplets divide among them. It is shown per droplet.
    Total,
    /// A mean over the droplets, like `cpu`.
    Average,
    /// A time that more droplets may not improve, like `response_time`.
    Latency,
}

/// The name and the kind of a user's metric.
#[derive(Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct OwnMetric {
    pub(super) name: String,
    pub(super) title: String,
    pub(super) kind: OwnKind,
}

/// Where the values of a user's metric come from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MetricOrigin {
    /// A program that prints a number, and its arguments.
    Command(Vec<String>),
    Prometheus(PrometheusQuery),
}

/// A query that returns one value, and the server that answers it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PrometheusQuery {
    /// The address of the server, without credentials.
    pub url: String,
    pub(crate) expression: String,
    /// A file with `USER:PASSWORD` or a bearer token.
    pub(crate) credentials_file: Option<PathBuf>,
    /// The value of the header `X-Scope-OrgID`.
    pub(crate) tenant: Option<String>,
    /// The only authorities that are trusted.
    pub(crate) ca_file: Option<PathBuf>,
}

impl Metric {
    /// Returns a user's metric. Its name is never freed, so that metrics can be copied. Only
    /// reading a configuration calls this.
    pub(crate) fn own(name: &str, kind: OwnKind) -> Self {
        let title =
            if kind == OwnKind::Total { format!("{name}/droplet") } else { name.to_owned() };
        Self::Own(Box::leak(Box::new(OwnMetric { name: name.to_owned(), title, kind })))
    }

    pub(crate) fn own_kind(self) -> Option<OwnKind> {
        if let Self::Own(own) = self { Some(own.kind) } else { None }
    }

    /// Returns true if it is measured as a total, and divided by the serving droplets.
    pub(crate) fn is_total(self) -> bool {
        self == Self::Requests || self.own_kind() == Some(OwnKind::Total)
    }
}
