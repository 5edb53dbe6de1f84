//! The refusals that real accounts are known to get, and what helps against each. They are
//! recognised by DigitalOcean's message alone, because that is all that a tag passes on to other
//! machines.

/// A refusal whose cause is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum KnownRefusal {
    /// The image cannot get the metrics agent, as with custom images.
    Monitoring,
    /// The account no longer has a key of `clone.ssh_keys`.
    DeletedSshKey,
    /// The image has no root password, so a droplet needs an SSH key.
    NoRootPassword,
    Ipv6,
    /// The size has a smaller disk than the snapshot needs.
    SmallDisk,
    ClosedRegion,
    /// Another load balancer has the name.
    BalancerName,
}

impl KnownRefusal {
    pub fn of(message: &str) -> Option<Self> {
        let message = message.to_lowercase();
        let phrases = [
            ("monitoring is not supported", Self::Monitoring),
            ("invalid key identifier", Self::DeletedSshKey),
            ("invalid ssh key id", Self::DeletedSshKey),
            ("not use root passwords", Self::NoRootPassword),
            ("not compatible with ipv6", Self::Ipv6),
            ("smaller disk than the image", Self::SmallDisk),
            ("already a load balancer with that name", Self::BalancerName),
        ];
        if let Some((_, refusal)) = phrases.iter().find(|(phrase, _)| message.contains(phrase)) {
            return Some(*refusal);
        }

        let (before, _) = message.split_once(" is unavailable")?;
        let subject = before.rsplit(' ').next()?;
        is_region(subject).then_some(Self::ClosedRegion)
    }

    /// Says what to do. The text starts in lower case, and has no full stop.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::Monitoring => {
                "set `clone.monitoring = false` for the cluster, and install the metrics agent \
                 before you take the snapshot"
            }
            Self::DeletedSshKey => {
                "replace the deleted key in `clone.ssh_keys` with an ID from `doctl compute \
                 ssh-key list`"
            }
            Self::NoRootPassword => {
                "set `clone.ssh_keys = [\"ID\"]` for the cluster, with an ID from `doctl compute \
                 ssh-key list`"
            }
            Self::Ipv6 => "set `clone.ipv6 = false` for the cluster",
            Self::SmallDisk => {
                "set `clone.size` to a size whose disk is large enough for the snapshot (`doctl \
                 compute size list` shows the disks)"
            }
            Self::ClosedRegion => {
                "ask DigitalOcean's support when the region will open again, because no setting \
                 is wrong"
            }
            Self::BalancerName => "choose another name with --load-balancer",
        }
    }
}

/// Returns true for the slug of a region, such as `nyc2`.
fn is_region(word: &str) -> bool {
    let city = word.trim_end_matches(|c: char| c.is_ascii_digit());
    city.len() == 3 && city.len() < word.len() && city.bytes().all(|c| c.is_ascii_lowercase())
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// What real accounts have answered, each with the words that the advice needs.
    pub const ANSWERS: [(&str, &str); 8] = [
        ("Monitoring is not supported for this configuration.", "`clone.monitoring = false`"),
        ("289794 are invalid key identifiers for Droplet creation.", "key in `clone.ssh_keys`"),
        ("You specified invalid ssh key ids for Droplet creation.", "key in `clone.ssh_keys`"),
        ("The image does not use root passwords, please use an SSH key.", "`clone.ssh_keys = "),
        ("image is not compatible with ipv6", "`clone.ipv6 = false`"),
        ("Cannot create a droplet with a smaller disk than the image.", "`clone.size`"),
        ("nyc2 is unavailable.", "no setting is wrong"),
        ("There is already a load balancer with that name", "--load-balancer"),
    ];

    #[test]
    fn only_a_region_that_is_unavailable_is_closed() {
        for message in ["This size is unavailable.", "The API is unavailable", "is unavailable"] {
            assert_eq!(KnownRefusal::of(message), None, "{message}");
        }
        let closed = KnownRefusal::of("Sorry, AMS2 is unavailable");
        assert_eq!(closed, Some(KnownRefusal::ClosedRegion));
    }
}
