//! Finds the site of the web server that gets a request.

use super::facts::{Facts, Reach, Site};

/// Returns the site that answers a name on the visitors' port, unless that is in doubt.
pub fn answering<'a>(facts: &'a Facts, host: &str) -> Option<&'a Site> {
    if let Some(site) = on_port(facts).find(|site| site.names.iter().any(|name| name == host)) {
        return Some(site);
    }
    if let Some(site) = on_port(facts).find(|site| has_name(site, host)) {
        return Some(site);
    }
    default(facts)
}

/// Returns the site that serves a name. While the visitors' port only redirects to HTTPS, that is
/// the site on the other port.
pub fn serving<'a>(facts: &'a Facts, host: &str) -> Option<&'a Site> {
    let answering = answering(facts, host)?;
    if !answering.sources.is_empty() {
        return Some(answering);
    }
    let elsewhere =
        facts.sites.values().find(|site| has_name(site, host) && !site.sources.is_empty());
    Some(elsewhere.unwrap_or(answering))
}

/// Returns the sites that serve the names that the survey has requested.
pub fn visited(facts: &Facts) -> impl Iterator<Item = &Site> {
    facts.visits.iter().filter_map(|visit| serving(facts, &visit.host))
}

/// Returns true if the health check, which names no domain, reaches a site that shares no folder or
/// program with the visited sites, while the site of `host` does serve some.
pub fn is_apart_from_default(facts: &Facts, host: &str) -> bool {
    let by_address = on_port(facts).find(|site| site.gets_check);
    let Some(checked) = by_address.or_else(|| default(facts)) else { return false };
    let passes_to_another_site = checked.sources.contains(&0);
    if passes_to_another_site || has_name(checked, host) {
        return false;
    }

    if visited(facts).any(|site| !site.sources.is_disjoint(&checked.sources)) {
        return false;
    }
    serving(facts, host).is_some_and(|site| !site.sources.is_empty())
}

pub fn on_port(facts: &Facts) -> impl Iterator<Item = &Site> {
    facts.sites.values().filter(|site| site.reach != Reach::OtherPort)
}

/// Returns the default site, unless the pattern of another one may take its requests.
fn default(facts: &Facts) -> Option<&Site> {
    let has_pattern = |site: &Site| site.names.iter().any(|name| name == "?");
    if on_port(facts).any(|site| site.reach == Reach::ByName && has_pattern(site)) {
        return None;
    }
    on_port(facts).find(|site| site.reach == Reach::Default)
}

/// Returns true if a site has this name. In nginx, `.example.com` also matches all subdomains.
fn has_name(site: &Site, host: &str) -> bool {
    site.names.iter().any(|name| {
        let ending = name.trim_start_matches('*');
        let is_below = ending.starts_with('.') && host.ends_with(ending);
        is_below || name.trim_start_matches('.') == host
    })
}
