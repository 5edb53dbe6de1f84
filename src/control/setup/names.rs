//! Names for what `init` creates, derived from the name of the base droplet.

use crate::model::cluster::{check_prefix, clone_number};

/// Returns the name of a droplet without its number: `web-1` and `web-base` are both `web`.
pub fn stem(droplet: &str) -> String {
    let name = droplet.split('.').next().unwrap_or_default();
    let name = name.trim_end_matches(|c: char| c.is_ascii_digit()).trim_end_matches('-');
    let name = name.strip_suffix("-base").unwrap_or(name);
    if name.is_empty() { "cluster".to_owned() } else { name.to_owned() }
}

/// Returns the name of a resource for a cluster. It has no characters that are only valid in tags.
pub fn resource_name(tag: &str, kind: &str) -> String {
    format!("{}-{kind}", tag.replace([':', '_'], "-"))
}

/// Returns the name for a cluster's new load balancer.
pub fn balancer_name(tag: &str) -> String {
    resource_name(tag, "lb").trim_start_matches('-').to_owned()
}

/// Returns true if a load balancer can have this name, by the rule that DigitalOcean's controller
/// for Kubernetes documents.
pub fn is_balancer_name(name: &str) -> bool {
    name.len() <= 255
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '.' || c == '-')
}

/// Returns the name, with a number if it is taken.
pub fn unused(name: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..).map(|number| format!("{name}-{number}"));
    std::iter::once(name.to_owned())
        .chain(numbered)
        .find(|name| !is_taken(name))
        .unwrap_or_default()
}

/// Returns a prefix for the names of clones. The base droplet must not look like one of them.
pub fn clone_prefix(tag: &str, base: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let is_valid =
        |prefix: &str| check_prefix(prefix).is_ok() && clone_number(prefix, base).is_none();
    let plain: String = tag.chars().filter(char::is_ascii_alphanumeric).take(30).collect();
    let candidates = [tag.to_owned(), plain.clone(), format!("{plain}auto")];
    candidates
        .into_iter()
        .find(|prefix| is_valid(prefix) && !is_taken(prefix))
        .unwrap_or_else(|| "auto".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_derived_from_the_base_droplet() {
        for (droplet, name) in [
            ("web-1", "web"),
            ("web-base", "web"),
            ("shop.example.com", "shop"),
            ("web", "web"),
            ("42", "cluster"),
        ] {
            assert_eq!(stem(droplet), name);
        }
        assert_eq!(unused("web", |name| name == "web" || name == "web-2"), "web-3");
    }

    proptest::proptest! {
        #[test]
        fn every_tag_gives_a_valid_name_for_a_load_balancer(tag in "[a-bA-B0-1_:-]{1,8}") {
            proptest::prop_assert!(is_balancer_name(&balancer_name(&tag)));
        }
    }

    #[test]
    fn the_base_droplet_is_not_named_like_a_clone() {
        assert_eq!(clone_prefix("web", "web-1", |_| false), "web");
        assert_eq!(clone_prefix("web", "web1", |_| false), "webauto");
        assert_eq!(clone_prefix("web", "web-1", |prefix| prefix == "web"), "webauto");
        assert_eq!(clone_prefix("env:web", "web-1", |_| false), "envweb");
    }
}
