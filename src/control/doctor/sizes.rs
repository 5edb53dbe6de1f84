//! The sizes of new droplets.

use super::{Diagnosis, Facts, Topic};
use crate::model::findings::Level;
use crate::util::suggest::nearest;

/// Finds sizes that DigitalOcean does not sell, or no longer.
pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let clone = &facts.spec.clone;
    if facts.sizes.is_empty() {
        return Vec::new();
    }

    let base_size = facts.observation.base_member().map(|member| &member.droplet.size.slug);
    let main_size = clone.size.as_ref().or(base_size);
    let slugs = main_size.into_iter().chain(&clone.fallback_sizes);
    let is_sold = |slug: &str| facts.sizes.iter().any(|size| size.slug == slug);
    slugs.filter(|slug| !is_sold(slug)).map(|slug| explain(slug, facts)).collect()
}

fn explain(slug: &str, facts: &Facts<'_>) -> Diagnosis {
    let setting = if facts.spec.clone.fallback_sizes.iter().any(|size| size == slug) {
        "fallback_sizes"
    } else {
        "size"
    };
    let similar = nearest(slug, facts.sizes.iter().map(|size| size.slug.as_str()));
    let example = match similar {
        Some(size) => format!(", such as {size:?}"),
        None => String::new(),
    };

    Diagnosis::new(
        Level::Warning,
        Topic::Configuration,
        format!("DigitalOcean does not sell droplets of the size {slug:?}"),
        "No droplets of this size can be added.",
        format!(
            "Set `{setting}` in [clusters.{}.clone] to another size{example}. `doctl compute size \
             list` shows all",
            facts.spec.name
        ),
    )
}
