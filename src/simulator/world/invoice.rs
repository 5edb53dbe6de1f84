//! The invoices. Like the real one, that of the current month is updated once a day.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use super::World;
use crate::simulator::Balancer;
use crate::simulator::droplet::Droplet;
use crate::simulator::size::Size;

const DAY_MS: i64 = 86_400_000;
const HOUR_MS: f64 = 3_600_000.0;
/// The monthly price is reached after this many hours.
const BILLED_HOURS_PER_MONTH: f64 = 672.0;
const KEPT_INVOICES: usize = 12;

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
    pub(crate) uuid: Option<String>,
    pub(crate) description: String,
    /// The price in US dollars.
    pub(crate) amount: f64,
    /// How many hours the resource existed in the billed period.
    pub hours: f64,
    /// The start of the charge, in milliseconds since 1970.
    pub(crate) from_ms: i64,
    /// The end of the charge, in milliseconds since 1970.
    pub(crate) until_ms: i64,
}

/// The invoice of a month that has ended.
pub struct PastInvoice {
    pub start_ms: i64,
    pub charges: Vec<Charge>,
}

/// A droplet or a load balancer, with its lifetime and its prices.
struct BilledResource {
    droplet: Option<u64>,
    uuid: Option<String>,
    description: String,
    from_ms: i64,
    until_ms: i64,
    price_hourly: f64,
    price_monthly: f64,
}

impl BilledResource {
    fn from_droplet(droplet: &FormerDroplet) -> Self {
        Self {
            droplet: Some(droplet.id),
            uuid: None,
            description: format!("{} ({})", droplet.name, droplet.size.slug),
            from_ms: droplet.created_at_ms,
            until_ms: droplet.deleted_at_ms,
            price_hourly: droplet.size.price_hourly,
            price_monthly: droplet.size.price_monthly,
        }
    }

    fn from_balancer(balancer: &Balancer, now_ms: i64) -> Self {
        let price_monthly = if balancer.is_network { 15.0 } else { 12.0 };
        Self {
            droplet: None,
            uuid: Some(balancer.id.clone()),
            description: balancer.name.clone(),
            from_ms: balancer.created_at_ms,
            until_ms: now_ms,
            price_hourly: price_monthly / BILLED_HOURS_PER_MONTH,
            price_monthly,
        }
    }

    /// Returns the charge for a period, if the resource existed in it.
    fn charge(self, start_ms: i64, end_ms: i64) -> Option<Charge> {
        let from_ms = self.from_ms.max(start_ms);
        let until_ms = self.until_ms.min(end_ms);
        if until_ms <= from_ms {
            return None;
        }

        let hours = (until_ms - from_ms) as f64 / HOUR_MS;
        Some(Charge {
            droplet: self.droplet,
            uuid: self.uuid,
            description: self.description,
            amount: (hours * self.price_hourly).min(self.price_monthly),
            hours,
            from_ms,
            until_ms,
        })
    }
}

impl World {
    /// Returns the invoice for the current month.
    pub(crate) fn invoice(&self) -> Vec<Charge> {
        let month_start_ms = month_start_ms(self.now_ms);
        self.charges(month_start_ms, (self.now_ms.div_euclid(DAY_MS) * DAY_MS).max(month_start_ms))
    }

    /// Returns the invoices of the months that have ended, the newest first.
    pub(in crate::simulator) fn past_invoices(&self) -> Vec<PastInvoice> {
        let mut invoices = Vec::new();
        let mut end_ms = month_start_ms(self.now_ms);
        for _ in 0..KEPT_INVOICES {
            let start_ms = month_start_ms(end_ms - 1);
            let charges = self.charges(start_ms, end_ms);
            if !charges.is_empty() {
                invoices.push(PastInvoice { start_ms, charges });
            }
            end_ms = start_ms;
        }
        invoices
    }

    fn charges(&self, month_start_ms: i64, updated_ms: i64) -> Vec<Charge> {
        let mut resources = Vec::new();
        for droplet in self.droplets.values() {
            // An existing droplet is billed as if it were deleted now.
            resources.push(BilledResource::from_droplet(&FormerDroplet::new(droplet, self.now_ms)));
        }
        resources.extend(self.former_droplets.iter().map(BilledResource::from_droplet));
        for balancer in &self.balancers {
            resources.push(BilledResource::from_balancer(balancer, self.now_ms));
        }

        resources
            .into_iter()
            .filter_map(|resource| resource.charge(month_start_ms, updated_ms))
            .collect()
    }
}
