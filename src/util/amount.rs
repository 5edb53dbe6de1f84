//! Formats counts and prices.

/// Formats a count with its noun: `1 droplet`, `3 droplets`.
pub fn plural(count: usize, noun: &str) -> String {
    if count == 1 { format!("1 {noun}") } else { format!("{count} {noun}s") }
}

/// Formats dollars: `$6`, `$6.50`, `$1344`.
pub fn dollars(amount: f64) -> String {
    let has_cents = amount < 1000.0 && (amount - amount.round()).abs() >= 0.005;
    if has_cents { format!("${amount:.2}") } else { format!("${amount:.0}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_is_singular() {
        assert_eq!(
            [0, 1, 3].map(|count| plural(count, "droplet")),
            ["0 droplets", "1 droplet", "3 droplets"]
        );
    }

    #[test]
    fn money_is_short() {
        assert_eq!([6.0, 6.5, 1344.4].map(dollars), ["$6", "$6.50", "$1344"]);
    }
}
