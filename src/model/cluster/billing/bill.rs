//! What a cluster costs in the current month: from the invoice as far as that is known, and
//! otherwise from the lifetimes of its droplets.

use std::time::Duration;

use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{Timestamp, ToSpan};
use serde::Serialize;

use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, LoadBalancer, Observation, Price, clone_number, elapsed,
};

/// The prices of each node of a regional load balancer. The API does not tell them.
const HTTP_NODE: Price = Price { hourly: 12.0 / 672.0, monthly: 12.0 };
const NETWORK_NODE: Price = Price { hourly: 15.0 / 672.0, monthly: 15.0 };

impl LoadBalancer {
    pub(crate) fn price(&self) -> Option<Price> {
        if self.is_global() {
            return None;
        }
        let node = if self.is_network { NETWORK_NODE } else { HTTP_NODE };
        let nodes = f64::from(self.nodes);
        Some(Price { hourly: node.hourly * nodes, monthly: node.monthly * nodes })
    }
}

/// An item of the invoice for the current month. DigitalOcean updates it once a day.
#[derive(Debug, Clone, PartialEq)]
pub struct InvoiceItem {
    /// The droplet, if it is one. It may be deleted by now.
    pub droplet: Option<DropletId>,
    /// The UUID of another resource, such as a load balancer.
    pub(crate) uuid: Option<String>,
    /// The resource's description, such as `web001 (s-1vcpu-2gb)`.
    pub(crate) description: String,
    /// The price in US dollars, if known.
    pub(crate) amount: Option<f64>,
    /// The end of the period that the amount covers, if known.
    pub until: Option<Timestamp>,
}

impl InvoiceItem {
    /// Returns true if it has the name of a clone of the cluster. Only the name is left of a
    /// deleted droplet.
    pub(crate) fn was_member(&self, spec: &ClusterSpec) -> bool {
        clone_number(&spec.clone_prefix, self.name()).is_some()
    }

    fn is_for(&self, balancer: &LoadBalancer) -> bool {
        self.uuid.as_ref() == Some(&balancer.id.0)
    }

    pub(crate) fn name(&self) -> &str {
        self.description.split(' ').next().unwrap_or_default()
    }
}

/// The bill of a cluster for one month, in US dollars.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Bill {
    /// The first day of the month.
    pub(crate) month: Date,
    /// The cost so far this month.
    pub(crate) so_far: f64,
    /// The cost at the end of the month if nothing changes.
    pub forecast: f64,
    /// False if deleted droplets or prices are unknown, so that the real cost may be higher.
    pub(crate) is_complete: bool,
    /// The part for the droplets that exist.
    pub droplets: BillPart,
    /// The part for clones that were deleted, if known.
    pub(crate) deleted_droplets: Option<BillPart>,
    /// The part for the load balancer, if it was found and its cost is known.
    pub load_balancer: Option<BillPart>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct BillPart {
    /// The cost so far this month.
    pub(crate) so_far: f64,
    /// The expected cost at the end of the month.
    pub forecast: f64,
}

impl BillPart {
    /// An amount that no longer grows.
    fn fixed(amount: f64) -> Self {
        Self { so_far: amount, forecast: amount }
    }

    /// Adds up the parts that are known.
    fn sum(parts: &[Option<Self>]) -> Self {
        let mut total = Self::fixed(0.0);
        for part in parts.iter().flatten() {
            total.so_far += part.so_far;
            total.forecast += part.forecast;
        }
        total
    }
}

/// A month, and what the invoice says about it.
struct Month<'a> {
    first_day: Date,
    start: Timestamp,
    now: Timestamp,
    end: Timestamp,
    invoice: &'a [InvoiceItem],
}

impl<'a> Month<'a> {
    fn containing(now: Timestamp, invoice: &'a [InvoiceItem]) -> Self {
        let first_day = now.to_zoned_datetime(TimeZone::UTC).date().first_of_month();
        let midnight =
            |date: Date| date.to_zoned_datetime(TimeZone::UTC).map_or(now, |time| time.timestamp());
        let end = first_day.checked_add(1.month()).map_or(now, midnight);
        Self { first_day, start: midnight(first_day), now, end, invoice }
    }

    fn charge_droplet(&self, droplet: &Droplet) -> Option<BillPart> {
        let price = droplet.size.price?;
        self.charge(|item| item.droplet == Some(droplet.id), Some(droplet.created_at), price)
    }

    fn charge_balancer(&self, balancer: &LoadBalancer) -> Option<BillPart> {
        let price = balancer.price()?;
        self.charge(|item| item.is_for(balancer), balancer.created_at, price)
    }

    /// Returns what a resource costs until now and until the end of the month.
    fn charge(
        &self,
        is_for_resource: impl Fn(&InvoiceItem) -> bool,
        created_at: Option<Timestamp>,
        price: Price,
    ) -> Option<BillPart> {
        let items: Vec<&InvoiceItem> = self
            .invoice
            .iter()
            .filter(|item| is_for_resource(item) && item.amount.is_some() && item.until.is_some())
            .collect();
        let billed: f64 = items.iter().filter_map(|item| item.amount).sum();
        let billed_until = items.iter().filter_map(|item| item.until).max();
        let unbilled_since = billed_until.or(created_at)?.max(self.start);

        // A cap that the invoice exceeds does not apply. The invoice rounds to cents.
        let cap = match price.cap() {
            Some(cap) if billed <= cap + 0.01 => cap,
            _ => f64::INFINITY,
        };
        let cost_until = |until| {
            let hours = elapsed(unbilled_since, until).as_secs_f64() / 3600.0;
            (billed + price.hourly * hours).min(cap).max(billed)
        };
        Some(BillPart { so_far: cost_until(self.now), forecast: cost_until(self.end) })
    }
}

impl Bill {
    /// Returns the bill for the month of the observation. Without an invoice, deleted droplets are
    /// missing.
    pub fn new(
        observation: &Observation,
        spec: &ClusterSpec,
        invoice: Option<&[InvoiceItem]>,
    ) -> Self {
        let was_member = |item: &InvoiceItem| item.was_member(spec);
        Self::of_resources(observation, observation.load_balancer.as_slice(), invoice, was_member)
    }

    /// Returns the bill for all droplets and load balancers of an account. Other products are
    /// missing, so it is never complete.
    pub(crate) fn of_account(
        observation: &Observation,
        balancers: &[LoadBalancer],
        invoice: Option<&[InvoiceItem]>,
    ) -> Self {
        let bill =
            Self::of_resources(observation, balancers, invoice, |item| item.droplet.is_some());
        Self { is_complete: false, ..bill }
    }

    /// Returns the bill of a month that has ended. Its forecast is what it has cost.
    pub(crate) fn of_invoice(
        month: Date,
        invoice: &[InvoiceItem],
        observation: &Observation,
        balancers: &[LoadBalancer],
        was_member: impl Fn(&InvoiceItem) -> bool,
    ) -> Self {
        let mut existing = Vec::new();
        let mut balancer_costs = Vec::new();
        for item in invoice {
            let cost = item.amount.map(BillPart::fixed);
            if item.droplet.is_some_and(|id| observation.member(id).is_some()) {
                existing.push(cost);
            }
            if balancers.iter().any(|balancer| item.is_for(balancer)) {
                balancer_costs.push(cost);
            }
        }
        let deleted = deleted(invoice, observation, was_member);

        // A load balancer that is not on the invoice may have had a predecessor.
        let has_balancer = !balancer_costs.is_empty();
        let are_all_known =
            existing.iter().chain(&deleted).chain(&balancer_costs).all(Option::is_some);
        let is_complete = are_all_known && (has_balancer || balancers.is_empty());

        let droplets = BillPart::sum(&existing);
        let deleted_droplets = Some(BillPart::sum(&deleted));
        let load_balancer = has_balancer.then(|| BillPart::sum(&balancer_costs));
        let BillPart { so_far, forecast } =
            BillPart::sum(&[Some(droplets), deleted_droplets, load_balancer]);
        Self { month, so_far, forecast, is_complete, droplets, deleted_droplets, load_balancer }
    }

    fn of_resources(
        observation: &Observation,
        balancers: &[LoadBalancer],
        invoice: Option<&[InvoiceItem]>,
        was_member: impl Fn(&InvoiceItem) -> bool,
    ) -> Self {
        let month = Month::containing(observation.at, invoice.unwrap_or_default());
        let existing: Vec<_> = observation
            .members
            .iter()
            .map(|member| month.charge_droplet(&member.droplet))
            .collect();
        let deleted = deleted(month.invoice, observation, was_member);
        let balancer_costs: Vec<_> =
            balancers.iter().map(|balancer| month.charge_balancer(balancer)).collect();

        let has_invoice = invoice.is_some();
        let has_balancer = balancer_costs.iter().any(Option::is_some);
        let are_all_known =
            existing.iter().chain(&deleted).chain(&balancer_costs).all(Option::is_some);

        let droplets = BillPart::sum(&existing);
        let deleted_droplets = has_invoice.then(|| BillPart::sum(&deleted));
        let load_balancer = has_balancer.then(|| BillPart::sum(&balancer_costs));
        let total = BillPart::sum(&[Some(droplets), deleted_droplets, load_balancer]);
        Self {
            month: month.first_day,
            so_far: total.so_far,
            forecast: total.forecast,
            is_complete: has_invoice && are_all_known,
            droplets,
            deleted_droplets,
            load_balancer,
        }
    }
}

/// Returns the cost of deleted members. Only their names are left, and an item without any ID may
/// be one.
fn deleted(
    invoice: &[InvoiceItem],
    observation: &Observation,
    was_member: impl Fn(&InvoiceItem) -> bool,
) -> Vec<Option<BillPart>> {
    let mut costs = Vec::new();
    for item in invoice.iter().filter(|item| was_member(item)) {
        match item.droplet {
            Some(id) if observation.member(id).is_none() => {
                costs.push(item.amount.map(BillPart::fixed));
            }
            // The item may be a deleted member, so the total is unknown.
            None if item.uuid.is_none() => costs.push(None),
            _ => {}
        }
    }
    costs
}

/// The time after which the invoice may have changed.
pub const INVOICE_INTERVAL: Duration = Duration::from_hours(6);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::tests::spec;
    use crate::model::cluster::{Member, Membership, Role};

    fn at(text: &str) -> Timestamp {
        text.parse().unwrap()
    }

    /// Two droplets for $12 a month. The second one was created on the 16th.
    fn observation(now: &str) -> Observation {
        let droplet = |id, created_at| Droplet {
            created_at: at(created_at),
            ..Droplet::example(id, "web001")
        };
        let droplets = [droplet(1, "2026-01-01T00:00:00Z"), droplet(2, "2026-11-16T00:00:00Z")];
        let members = droplets.map(|droplet| Member::new(droplet, Role::Clone, true)).to_vec();
        Observation { members, ..Observation::empty(at(now)) }
    }

    fn rounded(bill: Bill) -> (f64, f64, bool) {
        let cents = |amount: f64| (amount * 100.0).round() / 100.0;
        (cents(bill.so_far), cents(bill.forecast), bill.is_complete)
    }

    #[test]
    fn without_an_invoice_the_lifetimes_of_the_droplets_count() {
        let bill = Bill::new(&observation("2026-11-16T00:00:00Z"), &spec(), None);
        assert_eq!(bill.month.to_string(), "2026-11-01");
        // 360 hours for $0.01786 each. At most 672 hours are charged.
        assert_eq!(rounded(bill), (6.43, 18.43, false));
    }

    #[test]
    fn a_size_may_have_no_monthly_cap() {
        let mut observation = observation("2026-12-16T00:00:00Z");
        observation.members.truncate(1);
        let until = Some(observation.at);
        let droplet = Some(DropletId(1));
        let beyond = [InvoiceItem {
            droplet,
            uuid: None,
            description: String::new(),
            amount: Some(20.0),
            until,
        }];
        assert_eq!(rounded(Bill::new(&observation, &spec(), Some(&beyond))), (20.0, 26.86, true));
        observation.members[0].droplet.size.price = Some(Price { hourly: 1.0, monthly: 730.0 });
        assert_eq!(rounded(Bill::new(&observation, &spec(), None)), (360.0, 744.0, false));
    }

    #[test]
    fn the_invoice_knows_deleted_clones() {
        let mut observation = observation("2026-11-16T12:00:00Z");
        observation.load_balancer = Some(LoadBalancer {
            created_at: Some(Timestamp::UNIX_EPOCH),
            ..LoadBalancer::example(Membership::ById)
        });
        let item = |droplet: Option<u64>, description: &str, amount| InvoiceItem {
            droplet: droplet.map(DropletId),
            uuid: droplet.is_none().then(|| "lb-1".to_owned()),
            description: description.to_owned(),
            amount: Some(amount),
            until: Some(at("2026-11-16T00:00:00Z")),
        };
        let invoice = [
            item(Some(1), "web-base (s-1vcpu-2gb)", 6.0),
            item(Some(7), "web007 (s-1vcpu-2gb)", 1.5),
            item(Some(8), "database (s-1vcpu-2gb)", 50.0),
            item(None, "web-lb", 6.0),
        ];
        let bill = Bill::new(&observation, &spec(), Some(&invoice));
        // Twelve hours of two droplets and the load balancer are not on the invoice yet.
        assert_eq!(rounded(bill), (14.14, 31.93, true));
        observation.load_balancer.as_mut().unwrap().nodes = 5;
        let odd = [
            InvoiceItem { amount: None, ..invoice[1].clone() },
            InvoiceItem { until: None, ..invoice[3].clone() },
        ];
        let bill = Bill::new(&observation, &spec(), Some(&odd));
        assert_eq!((bill.load_balancer.unwrap().forecast, bill.is_complete), (60.0, false));
    }
}
