//! Suggestions for misspelt names.

/// Returns the candidate that a misspelt word most likely stands for.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let plain = |name: &str| name.to_lowercase().replace('-', "_");
    let word = plain(word);
    let similarity = |candidate: &str| {
        let candidate = &*plain(candidate);
        // Part of a name, such as `bandwidth` for `outbound_bandwidth`.
        if word.len() >= 3
            && word != candidate
            && (candidate.contains(&word) || word.contains(candidate))
        {
            return 0.9;
        }
        let edits = strsim::normalized_damerau_levenshtein(&word, candidate);
        edits.max(strsim::jaro_winkler(&word, candidate) - 0.15)
    };
    let best = candidates
        .into_iter()
        .map(|name| (similarity(name), name))
        .max_by(|a, b| a.0.total_cmp(&b.0))?;
    (best.0 >= 0.6).then_some(best.1)
}

/// Returns the end of an error message, `: did you mean "scale_up"?`, or nothing if no candidate is
/// similar.
pub fn did_you_mean<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    nearest(word, candidates).map_or_else(String::new, |near| format!(": did you mean {near:?}?"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typing_errors_are_recognised() {
        let names = [
            "tag",
            "base_droplet",
            "snapshot",
            "clone_prefix",
            "load_balancer",
            "min",
            "max",
            "scale_up",
        ];
        assert_eq!(nearest("sclae_up", names), Some("scale_up"));
        assert_eq!(nearest("scaleup", names), Some("scale_up"));
        assert_eq!(nearest("load-balancer", names), Some("load_balancer"));
        assert_eq!(nearest("loadbalancr", names), Some("load_balancer"));
        assert_eq!(nearest("prefix", names), Some("clone_prefix"));
        assert_eq!(nearest("maxx", names), Some("max"));
        assert_eq!(nearest("colour", names), None);
        assert_eq!(nearest("x", names), None);
    }
}
