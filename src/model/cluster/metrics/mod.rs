//! What is measured: the catalogue of metrics, their time series, and what stands out in them.

pub(super) mod load;
pub(super) mod metric;
pub(super) mod next_sample;
pub(super) mod outliers;
pub(super) mod own_metric;
pub(super) mod responses;
pub(super) mod series;
pub(super) mod statistics;
