//! The invoices. Like the real one, that of the current month is updated once a day.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::World;
use crate::simulator::droplet::Droplet;
use crate::simulator::size::Size;

const DAY_MS: i64 = 86_400_000;

fn month_start_ms(now_ms: i64) -> i64 {
    let now =
        Timestamp::from_millisecond(now_ms).unwrap_or_default().to_zoned_datetime(TimeZone::UTC);
    let start = now.date().first_of_month().to_zoned_datetime(TimeZone::UTC);
    start.map_or(now_ms, |start| start.timestamp().as_millisecond())
}

/// A droplet that no longer exists.
#[derive(Debug, Clone)]
pub struct FormerDroplet {
    id: u64,
    name: String,
    size: Size,
    created_at_ms: i64,
    deleted_at_ms: i64,
}

impl FormerDroplet {
    pub fn new(droplet: &Droplet, deleted_at_ms: i64) -> Self {
        let Droplet { id, name, size, created_at_ms, .. } = droplet;
        Self {
            id: *id,
            name: name.clone(),
            size: *size,
            created_at_ms: *created_at_ms,
            deleted_at_ms,
        }
    }
}

/// What a resource has cost this month.
#[derive(Debug, Clone)]
pub struct Charge {
    pub droplet: Option<u64>,
    /// The UUID of a load balancer.
    pub uuid: Option<String>,
    pub description: String,
    /// The price in US dollars.
    pub amount: f64,
    /// How many hours it existed.
    pub hours: f64,
    /// Since when it is charged, in milliseconds since 1970.
    pub from_ms: i64,
    /// Until when it is charged, in milliseconds since 1970.
    pub until_ms: i64,
}

impl World {
    /// Returns the invoice for the current month.
    pub fn invoice(&self) -> Vec<Charge> {
        let month_start_ms = month_start_ms(self.now_ms);
        self.charges(month_start_ms, (self.now_ms.div_euclid(DAY_MS) * DAY_MS).max(month_start_ms))
    }

    /// Returns the invoices of the months that have ended, the newest first, each with its start.
    pub(in crate::simulator) fn past_invoices(&self) -> Vec<(i64, Vec<Charge>)> {
        let ends = std::iter::successors(Some(month_start_ms(self.now_ms)), |end_ms| {
            Some(month_start_ms(end_ms - 1))
        });
        let invoices = ends.map(|end_ms| {
            (month_start_ms(end_ms - 1), self.charges(month_start_ms(end_ms - 1), end_ms))
        });
        invoices.take(12).filter(|(_, charges)| !charges.is_empty()).collect()
    }

    fn charges(&self, month_start_ms: i64, updated_ms: i64) -> Vec<Charge> {
        let charge = |droplet,
                      uuid,
                      description,
                      (from_ms, until_ms): (i64, i64),
                      hourly: f64,
                      monthly: f64| {
            let (from_ms, until_ms) = (from_ms.max(month_start_ms), until_ms.min(updated_ms));
            let hours = (until_ms - from_ms) as f64 / 3_600_000.0;
            let amount = (hours * hourly).min(monthly);
            (hours > 0.0).then_some(Charge {
                droplet,
                uuid,
                description,
                amount,
                hours,
                from_ms,
                until_ms,
            })
        };
        let existing =
            self.droplets.values().map(|droplet| FormerDroplet::new(droplet, self.now_ms));
        let droplets = existing.chain(self.former_droplets.iter().cloned()).filter_map(|droplet| {
            let (size, time) = (droplet.size, (droplet.created_at_ms, droplet.deleted_at_ms));
            let description = format!("{} ({})", droplet.name, size.slug);
            charge(Some(droplet.id), None, description, time, size.price_hourly, size.price_monthly)
        });
        let balancers = self.balancers.iter().filter_map(|balancer| {
            let (uuid, time) = (Some(balancer.id.clone()), (balancer.created_at_ms, self.now_ms));
            let monthly = if balancer.is_network { 15.0 } else { 12.0 };
            charge(None, uuid, balancer.name.clone(), time, monthly / 672.0, monthly)
        });
        droplets.chain(balancers).collect()
    }
}
