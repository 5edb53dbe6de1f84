//! What clones lack or repeat, compared with the base droplet. That can be intended, so these are
//! notes.

use super::{Diagnosis, Facts};
use crate::model::cluster::{Droplet, Tag, short_list};

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let Facts { observation, spec, .. } = facts;
    let Some(base) = observation.base_member() else { return Vec::new() };

    // The load balancer and the firewalls have checks of their own.
    let is_covered = |tag: &String| {
        *tag == spec.tag
            || spec.clone.extra_tags.contains(tag)
            || observation.load_balancer.as_ref().is_some_and(|balancer| balancer.selects(tag))
            || observation.firewalls.iter().any(|firewall| firewall.tags.contains(tag))
    };
    clone_differences(&base.droplet, is_covered)
}

/// Explains the differences, except for the tags that are covered.
pub fn clone_differences(base: &Droplet, is_covered: impl Fn(&String) -> bool) -> Vec<Diagnosis> {
    let mut notes = Vec::new();
    if base.has_volumes {
        notes.push(Diagnosis::of_base_droplet(
            base,
            "has a volume, which clones do not get",
            "A snapshot contains only the droplet's own disk.",
            "Move the files that clones need to that disk, or to a shared store",
        ));
    }

    let missing_tags: Vec<&String> =
        base.tags.iter().filter(|tag| !Tag::looks_like_ours(tag) && !is_covered(tag)).collect();
    if !missing_tags.is_empty() {
        let names = short_list(&missing_tags, |tag| (*tag).clone());
        notes.push(Diagnosis::of_base_droplet(
            base,
            &format!("has tags that clones do not get: {names}"),
            "A database that trusts such a tag refuses clones.",
            "Add the ones that they need to the setting `clone.extra_tags`",
        ));
    }

    if base.is_from_marketplace {
        notes.push(Diagnosis::of_base_droplet(
            base,
            "comes from a Marketplace image",
            "Each clone runs its first-boot script again, which can reset passwords and the \
             web server.",
            "Before a snapshot, remove /var/lib/cloud/scripts/per-instance/001_onboot",
        ));
    }
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn volumes_other_tags_and_marketplace_images_are_named() {
        let tags = ["web", "db-access", "dropscale:protect"].map(str::to_owned).into();
        let base = Droplet {
            tags,
            has_volumes: true,
            is_from_marketplace: true,
            ..Droplet::example(1, "base")
        };
        let notes = clone_differences(&base, |tag| tag == "web");
        assert_eq!(
            (notes.len(), notes[1].problem.plain().as_str()),
            (3, "base has tags that clones do not get: db-access")
        );
        assert!(clone_differences(&Droplet::example(1, "base"), |_| true).is_empty());
    }
}
