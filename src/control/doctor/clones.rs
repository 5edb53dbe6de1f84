//! What clones lack or repeat, compared with the base droplet. That can be intended, so these are
//! notes.

use super::{Diagnosis, Facts};
use crate::model::cluster::{Droplet, Tag, short_list};

pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let Facts { observation, spec, .. } = facts;
    // The load balancer and the firewalls have checks of their own.
    let is_covered = |tag: &String| {
        *tag == spec.tag
            || spec.clone.extra_tags.contains(tag)
            || observation.load_balancer.as_ref().is_some_and(|balancer| balancer.selects(tag))
            || observation.firewalls.iter().any(|firewall| firewall.tags.contains(tag))
    };
    observation
        .base_member()
        .map(|base| clone_differences(&base.droplet, is_covered))
        .unwrap_or_default()
}

/// Explains the differences, except for the tags that are covered.
pub fn clone_differences(base: &Droplet, is_covered: impl Fn(&String) -> bool) -> Vec<Diagnosis> {
    let tags: Vec<&String> =
        base.tags.iter().filter(|tag| !Tag::looks_like_ours(tag) && !is_covered(tag)).collect();
    let note = |problem: &str, consequence, solution| {
        Diagnosis::of_base_droplet(base, problem, consequence, solution)
    };
    let notes = [
        base.has_volumes.then(|| {
            note(
                "has a volume, which clones do not get",
                "A snapshot contains only the droplet's own disk.",
                "Move the files that clones need to that disk, or to a shared store",
            )
        }),
        (!tags.is_empty()).then(|| {
            note(
                &format!(
                    "has tags that clones do not get: {}",
                    short_list(&tags, |tag| (*tag).clone())
                ),
                "A database that trusts such a tag refuses clones.",
                "Add the ones that they need to the setting `clone.extra_tags`",
            )
        }),
        base.is_from_marketplace.then(|| {
            note(
                "comes from a Marketplace image",
                "Each clone runs its first-boot script again, which can reset passwords and the \
                 web server.",
                "Before a snapshot, remove /var/lib/cloud/scripts/per-instance/001_onboot",
            )
        }),
    ];
    notes.into_iter().flatten().collect()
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
            (notes.len(), notes[1].problem.as_str()),
            (3, "base has tags that clones do not get: db-access")
        );
        assert!(clone_differences(&Droplet::example(1, "base"), |_| true).is_empty());
    }
}
