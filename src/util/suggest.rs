//! Suggestions for misspelt names.

/// A candidate that is less similar than this is not suggested.
const MIN_SIMILARITY: f64 = 0.6;

/// The similarity of a name and a part of it, such as `outbound_bandwidth` and `bandwidth`.
const SIMILARITY_OF_PART: f64 = 0.9;

/// Subtracted from Jaro-Winkler scores, which are higher than edit scores even for unrelated words.
const JARO_WINKLER_PENALTY: f64 = 0.15;

/// Returns the candidate that a misspelt word most likely stands for.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = normalize(word);
    let (best, score) = candidates
        .into_iter()
        .map(|name| (name, similarity(&word, &normalize(name))))
        .max_by(|(_, left), (_, right)| left.total_cmp(right))?;
    if score >= MIN_SIMILARITY { Some(best) } else { None }
}

fn normalize(name: &str) -> String {
    name.to_lowercase().replace('-', "_")
}

/// Returns a number from 0 for unrelated words to 1 for equal ones.
fn similarity(word: &str, candidate: &str) -> f64 {
    let is_part = word != candidate && (candidate.contains(word) || word.contains(candidate));
    if is_part && word.len() >= 3 {
        return SIMILARITY_OF_PART;
    }
    let by_edits = strsim::normalized_damerau_levenshtein(word, candidate);
    by_edits.max(strsim::jaro_winkler(word, candidate) - JARO_WINKLER_PENALTY)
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
