//! What droplets cost. A droplet without a known price makes the total a lower bound; it never
//! counts as free.

use serde::Serialize;

/// The price of a droplet size, in US dollars.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Price {
    /// Dollars per hour.
    pub hourly: f64,
    /// Dollars per month. For most sizes, DigitalOcean never charges more than this.
    pub monthly: f64,
}

impl Price {
    /// Returns the most that a month can cost, if there is a cap. A monthly price is only known to
    /// be a cap if it equals 672 hours, and not if it equals the hours of an average month.
    pub(crate) fn cap(self) -> Option<f64> {
        // Hourly prices are rounded.
        (self.monthly < self.hourly * 700.0).then_some(self.monthly)
    }
}

/// The cost of several droplets, in US dollars.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize)]
pub struct Cost {
    /// Dollars per hour.
    pub hourly: f64,
    /// Dollars per month.
    pub monthly: f64,
    /// How many droplets have no known price.
    pub unknown: usize,
}

impl Cost {
    /// Adds up the prices of droplets.
    pub fn sum(prices: impl IntoIterator<Item = Option<Price>>) -> Self {
        let mut total = Self::default();
        for price in prices {
            match price {
                Some(price) => {
                    total.hourly += price.hourly;
                    total.monthly += price.monthly;
                }
                None => total.unknown += 1,
            }
        }
        total
    }
}
