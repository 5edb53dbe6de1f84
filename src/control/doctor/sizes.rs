//! The sizes of new droplets.

use super::{Diagnosis, Facts, Topic};
use crate::model::findings::Level;
use crate::util::suggest::nearest;

/// Finds sizes that DigitalOcean does not sell, or no longer.
pub fn check(facts: &Facts<'_>) -> Vec<Diagnosis> {
    let clone = &facts.spec.clone;
    let base = facts.observation.base_member().map(|member| &member.droplet.size.slug);
    let slugs = clone.size.as_ref().or(base).into_iter().chain(&clone.fallback_sizes);
    let is_sold = |slug: &&String| {
        facts.sizes.is_empty() || facts.sizes.iter().any(|size| size.slug == **slug)
    };
    slugs.filter(|slug| !is_sold(slug)).map(|slug| explain(slug, facts)).collect()
}

fn explain(slug: &str, facts: &Facts<'_>) -> Diagnosis {
    let setting = if facts.spec.clone.fallback_sizes.iter().any(|size| size == slug) {
        "fallback_sizes"
    } else {
        "size"
    };
    let similar = nearest(slug, facts.sizes.iter().map(|size| size.slug.as_str()));
    let similar = similar.map_or_else(String::new, |size| format!(", such as {size:?}"));
    Diagnosis::new(
        Level::Warning,
        Topic::Configuration,
        format!("DigitalOcean does not sell droplets of the size {slug:?}"),
        "No droplets of this size can be added.",
        format!(
            "Set `{setting}` in [clusters.{}.clone] to another size{similar}. `doctl compute size \
             list` shows all",
            facts.spec.name
        ),
    )
}
