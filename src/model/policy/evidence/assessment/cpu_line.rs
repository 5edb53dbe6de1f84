//! How the CPU usage of a droplet grows with its load. The capacity and backtests both extend this
//! line to where the processors are full.

use crate::model::cluster::quantile;

/// The smallest ratio between busy and quiet loads from which a slope can be measured.
const LEAST_GROWTH: f64 = 1.3;

/// At most this share of the usage is taken to be independent of the load. A flatter line is more
/// likely to be noise or a change of the application, and would promise too much.
const MAX_IDLE_SHARE: f64 = 0.6;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct CpuPoint {
    pub load: f64,
    pub percent: f64,
}

impl CpuPoint {
    pub(super) fn median(points: &[Self]) -> Option<Self> {
        Some(Self {
            load: quantile(points.iter().map(|point| point.load), 50)?,
            percent: quantile(points.iter().map(|point| point.percent), 50)?,
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct CpuLine {
    /// The point at which the line was measured.
    pub busy: CpuPoint,
    /// The usage without load. `None` if the load has varied too little to tell.
    pub idle_percent: Option<f64>,
}

impl CpuLine {
    /// Draws a line through the medians of the quietest and the busiest quarter.
    pub fn fit(mut points: Vec<CpuPoint>) -> Option<Self> {
        points.sort_by(|left, right| left.load.total_cmp(&right.load));
        let quarter = points.len().div_ceil(4);
        let quiet = CpuPoint::median(&points[..quarter])?;
        let busy = CpuPoint::median(&points[points.len() - quarter..])?;
        if busy.load <= 0.0 || busy.percent <= 0.0 {
            return None;
        }

        let mut line = Self { busy, idle_percent: None };
        if busy.load >= quiet.load * LEAST_GROWTH {
            let slope = (busy.percent - quiet.percent) / (busy.load - quiet.load);
            let idle_percent = busy.percent - slope * busy.load;
            if idle_percent <= busy.percent * MAX_IDLE_SHARE {
                line.idle_percent = Some(idle_percent.max(0.0));
            }
        }
        Some(line)
    }

    /// Returns the CPU usage per unit of load. Unknown idle usage counts as 0, to be safe.
    pub fn slope(self) -> f64 {
        (self.busy.percent - self.idle_percent.unwrap_or(0.0)) / self.busy.load
    }

    pub fn percent_at(self, load: f64) -> f64 {
        self.busy.percent + (load - self.busy.load) * self.slope()
    }

    pub fn load_at(self, percent: f64) -> f64 {
        self.busy.load + (percent - self.busy.percent) / self.slope()
    }
}
