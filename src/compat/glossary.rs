//! The basic terms of dropscale. The manual's `docs/interface.md` has the whole glossary.

pub const TITLE: &str = "Terms";

/// Each term with its explanation, in alphabetical order.
pub const TERMS: [(&str, &str); 12] = [
    ("agent", "the program on a droplet that sends metrics to DigitalOcean"),
    ("autoscaling", "adding and removing clones without confirmation, according to the metrics"),
    (
        "backoff",
        "the pause of autoscaling after a failed operation; it doubles with each further failure",
    ),
    ("base droplet", "the droplet from which the snapshot was taken; it is never removed"),
    (
        "clone",
        "a droplet that dropscale created from the snapshot, or that you gave it with `adopt`",
    ),
    ("cooldown", "the time after an operation in which autoscaling starts no other one"),
    ("drain", "let open connections finish before a droplet is removed"),
    ("lock", "a tag on the base droplet that allows only one operation at a time"),
    ("serving", "active, behind the load balancer, and not failing the health check"),
    ("threshold", "the value of a metric at which dropscale scales up or down"),
    (
        "unmanaged",
        "any other droplet with the cluster's tag (role `guest`); it is counted but never changed",
    ),
    ("vote", "what one metric recommends; one vote is enough to scale up, scaling down needs all"),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_sorted() {
        assert!(TERMS.is_sorted());
    }
}
