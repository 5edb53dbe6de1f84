//! The tags that dropscale writes. They say which droplets are ours, and record unfinished work before it starts, so that
//! any machine can finish it after a crash. Tags may contain letters, digits, `_`, `-` and `:`, at most 255 characters.
//! A prefix may contain `-`, but no `:`, and only digits follow the last `-` of a marker. So a tag belongs to one prefix only.
//!
//! `docs/tags.md` lists them all.
//!
//! Versions can manage a cluster together as long as they understand each other's tags. A version changes nothing while it sees a
//! `dropscale:` tag that it cannot read. So a later version that locks or operates differently must use new forms of tags,
//! and must still respect the existing ones. [`super::legacy`] has the tags that only version `2f7c62e` wrote.

use super::legacy::LEAVING;
use super::limits::TemporaryLimits;
use super::operation::LAST_CHECK;
use super::presence::SEEN;
use super::scalings::LOG;
use crate::cluster::releases::record::RECORD;
use crate::cluster::releases::release::{REPLACES, RETIRED_TAG, parse_releasing};
use crate::cluster::{Backoff, DropletId, Lock, OperationTag, Pause};

/// The start of the tag by which a load balancer from `init` selects droplets. The cluster's tag follows.
pub(crate) const SERVING: &str = "dropscale-serving:";

/// A droplet with this tag is outside the load balancer for a command, and has to be put back.
pub(crate) const ROLLING_TAG: &str = "dropscale-rolling";

/// The drain command of this clone failed when it last ran.
pub(crate) const DRAIN_FAILED_TAG: &str = "dropscale-drain-failed";

/// The clone of a rehearsal gets it, to measure how soon it appears.
pub(crate) const REHEARSAL_TAG: &str = "dropscale-rehearsal";

/// A droplet with this tag is never removed.
pub const PROTECT_TAG: &str = "dropscale:protect";

/// A clone with this tag was taken out of the load balancer by a person, and is protected until it is put back. Earlier releases ignore it.
pub const DETACHED_TAG: &str = "dropscale-detached";

/// Returns true for the tags in which dropscale and `scale.go` store their state. Users must not choose them for a cluster.
#[must_use]
pub fn is_reserved_tag(tag: &str) -> bool {
    let starts = ["dropscale:", "dropscale-release:", RECORD, REPLACES, SERVING, SEEN, LOG, LAST_CHECK, "scaling-"];
    starts.iter().any(|start| tag.starts_with(start))
        || [DETACHED_TAG, DRAIN_FAILED_TAG, REHEARSAL_TAG, RETIRED_TAG, ROLLING_TAG].contains(&tag)
}

/// The tag of the clones that dropscale created for a cluster. It is set in the create request and never removed.
#[must_use]
pub fn ownership_tag(cluster_tag: &str, clone_prefix: &str) -> String {
    format!("dropscale:clone:{cluster_tag}:{clone_prefix}")
}

/// Returns the tag of the cluster to which a droplet with this ownership tag belongs.
#[must_use]
pub fn owning_cluster(tag: &str) -> Option<&str> {
    Some(tag.strip_prefix("dropscale:clone:")?.rsplit_once(':')?.0)
}

/// The tag of a droplet that `init` has powered off and must power on again.
#[must_use]
pub fn power_on_tag(droplet: DropletId) -> String {
    format!("dropscale:power-on:{droplet}")
}

/// Returns true if a later version may have written this tag, because this one cannot read it.
#[must_use]
pub fn is_unknown_tag(tag: &str) -> bool {
    let prefix = tag.split(':').nth(2).unwrap_or_default();
    let is_known = tag == PROTECT_TAG
        || owning_cluster(tag).is_some()
        || tag.starts_with(LEAVING)
        || OperationTag::parse_pending(tag).is_some()
        || OperationTag::parse_draining(tag).is_some()
        || OperationTag::parse_finishing(tag).is_some()
        || Lock::parse(prefix, tag).is_some()
        || Backoff::parse(prefix, tag).is_some()
        || Pause::parse(prefix, tag).is_some()
        || TemporaryLimits::parse(prefix, tag).is_some()
        || parse_releasing(prefix, tag).is_some()
        || prefix.parse().is_ok_and(|id| tag == power_on_tag(DropletId(id)));
    tag.starts_with("dropscale:") && !is_known
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use proptest::prelude::*;

    use super::*;
    use crate::cluster::{FailureClass, Marker, Nonce};

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn every_tag_is_valid_and_can_be_parsed() {
        let nonce = Nonce::new(0xdead_beef);
        let lock = Lock::new(at(1_763_935_200), nonce.clone());
        let operation = OperationTag { at: at(1_763_935_200), nonce };
        let marker = Marker { at: at(1_763_935_200) };
        assert_eq!(Marker::parse("web", &marker.tag("web")), Some(marker));
        assert_eq!(Lock::parse("web", &lock.tag("web")), Some(lock.clone()));
        assert_eq!(OperationTag::parse_pending(&operation.pending()), Some(operation.clone()));
        assert_eq!(OperationTag::parse_pending(&operation.adding()), Some(operation.clone()));
        assert_eq!(OperationTag::parse_draining(&operation.draining()), Some(operation.clone()));
        let pause = Pause { until: at(1_763_935_200) };
        assert_eq!(Pause::parse("web", &pause.tag("web")), Some(pause));
        let operations = [operation.pending(), operation.adding(), operation.draining()];
        for tag in operations.into_iter().chain([marker.tag("web"), lock.tag("web"), pause.tag("web")]) {
            assert!(tag.len() <= 255);
            assert!(tag.bytes().all(|b| b.is_ascii_alphanumeric() || b"_-:".contains(&b)), "{tag}");
            assert!(!is_unknown_tag(&tag), "{tag}");
        }
    }

    #[test]
    fn only_tags_that_this_version_cannot_read_are_unknown() {
        let backoff = Backoff { until: at(5), failures: 1, class: FailureClass::Api };
        for known in [
            PROTECT_TAG,
            &power_on_tag(DropletId(7)),
            &ownership_tag("a:b", "web-"),
            &backoff.tag("web"),
            "dropscale:leaving:web",
            "web",
            "scaling-web-soon",
        ] {
            assert!(!is_unknown_tag(known), "{known}");
        }
        for unknown in
            ["protect:1763935200", "claim:web:1763935200:00:host:shared", "pending:soon", "replace:5:00", "x"]
        {
            assert!(is_unknown_tag(&format!("dropscale:{unknown}")), "{unknown}");
        }
    }

    #[test]
    fn tags_of_another_prefix_are_ignored() {
        assert_eq!(Marker::parse("web", "scaling-web2-1763935200"), None);
        assert_eq!(Marker::parse("web", "scaling-web-"), None);
        assert_eq!(Marker::parse("web", "scaling-web-soon"), None);
        assert_eq!(Marker::parse("web", "scaling-web--5"), None);
        assert_eq!(Lock::parse("web", "dropscale:claim:web2:1763935200:00"), None);
    }

    proptest! {
        /// The prefixes are short and similar, so that one is often the start of the other.
        #[test]
        fn a_tag_belongs_to_one_prefix_only(
            own in "[a1][a1-]{0,3}",
            other in "[a1][a1-]{0,3}",
            second in prop_oneof![0..12_i64, 1_111_111_111..1_111_111_122_i64],
        ) {
            prop_assume!(own != other);
            let (at, nonce) = (at(second), Nonce::new(0x1111));
            let lock = Lock::new(at, nonce).with_host(&other);
            let backoff = Backoff { until: at, failures: 1, class: FailureClass::Api };
            prop_assert_eq!(Marker::parse(&own, &Marker { at }.tag(&own)), Some(Marker { at }));
            prop_assert_eq!(Marker::parse(&other, &Marker { at }.tag(&own)), None);
            prop_assert_eq!(Lock::parse(&own, &lock.tag(&own)), Some(lock.clone()));
            prop_assert_eq!(Lock::parse(&other, &lock.tag(&own)), None);
            prop_assert_eq!(Backoff::parse(&own, &backoff.tag(&own)), Some(backoff));
            prop_assert_eq!(Backoff::parse(&other, &backoff.tag(&own)), None);
            prop_assert_eq!(Pause::parse(&own, &Pause { until: at }.tag(&own)), Some(Pause { until: at }));
            prop_assert_eq!(Pause::parse(&other, &Pause { until: at }.tag(&own)), None);
        }

        #[test]
        fn an_ownership_tag_belongs_to_one_cluster_only(
            own in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
            other in ("[a1:-]{1,4}", "[a1][a1-]{0,3}"),
        ) {
            prop_assume!(own != other);
            let tag = ownership_tag(&own.0, &own.1);
            prop_assert_eq!(owning_cluster(&tag), Some(own.0.as_str()));
            prop_assert_ne!(tag, ownership_tag(&other.0, &other.1));
        }
    }
}
