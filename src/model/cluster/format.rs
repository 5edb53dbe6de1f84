//! Formats lists of names and durations, for every message of the program.

use std::fmt;
use std::time::Duration;

use super::Observation;
use crate::util::text::{capitalize, name_sort_key};

/// Lists up to three names in their order, or the first two and the last one:
/// `web146, web147 … web299`.
pub fn short_list<T, N: fmt::Display>(items: &[T], name: impl Fn(&T) -> N) -> String {
    let mut names: Vec<String> = items.iter().map(|item| name(item).to_string()).collect();
    names.sort_by_cached_key(|name| name_sort_key(name));
    match &names[..] {
        [first, second, _, .., last] => format!("{first}, {second} … {last}"),
        few => few.join(", "),
    }
}

/// Formats a duration in its two largest units: `250ms`, `12s`, `3m 20s`, `5d`.
pub fn format_duration(duration: Duration) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3600, "h"), (60, "m"), (1, "s")];

    if duration.is_zero() {
        return "0s".to_owned();
    }
    let seconds = duration.as_secs();
    let Some(largest) = UNITS.iter().position(|(length, _)| seconds >= *length) else {
        return format!("{}ms", duration.as_millis());
    };

    let (length, unit) = UNITS[largest];
    let count = seconds / length;
    let rest = seconds % length;
    if let Some(&(next_length, next_unit)) = UNITS.get(largest + 1)
        && rest >= next_length
    {
        return format!("{count}{unit} {}{next_unit}", rest / next_length);
    }
    format!("{count}{unit}")
}

/// Rounds an estimate up, so that it does not seem exact.
pub(crate) fn round_estimate(duration: Duration) -> Duration {
    let unit_s = if duration.as_secs() >= 60 { 60 } else { 5 };
    Duration::from_secs(duration.as_secs().div_ceil(unit_s).max(1) * unit_s)
}

/// Capitalises a text, unless it starts with the name of something in the cluster.
pub(crate) fn start_sentence(text: &str, observation: Option<&Observation>) -> String {
    let first = text.split([' ', ',', ':']).next().unwrap_or_default();
    let is_named = observation.is_some_and(|seen| {
        seen.members.iter().any(|member| member.droplet.name == first)
            || seen.snapshots.iter().any(|image| image.name == first)
            || seen.load_balancer.as_ref().is_some_and(|balancer| balancer.name == first)
    });
    // A clone may be gone by now, but its name ends with a number.
    let looks_like_clone = first.ends_with(|c: char| c.is_ascii_digit());

    if is_named || looks_like_clone { text.to_owned() } else { capitalize(text) }
}

/// The seconds left of a wait, rounded up: a wait that is not over has at least one.
pub fn seconds_left(left: Duration) -> u64 {
    let whole = left.as_secs();
    if left.subsec_nanos() > 0 { whole.saturating_add(1) } else { whole.max(1) }
}

/// Formats what is left of a wait, rounded up to a second.
pub fn format_time_left(left: Duration) -> String {
    format_duration(Duration::from_secs(seconds_left(left)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_lists_show_the_first_two_and_the_last() {
        let list = |names: &[&'static str]| short_list(names, |name| *name);
        assert_eq!(list(&["a", "b", "c"]), "a, b, c");
        assert_eq!(list(&["a", "b", "c", "d"]), "a, b … d");
        assert_eq!(list(&[]), "");
    }

    #[test]
    fn durations_have_at_most_two_units() {
        let texts = [0, 45, 60, 80, 7800, 7205, 273_600, 432_000]
            .map(|s| format_duration(Duration::from_secs(s)));
        assert_eq!(texts, ["0s", "45s", "1m", "1m 20s", "2h 10m", "2h", "3d 4h", "5d"]);
        assert_eq!(format_duration(Duration::from_millis(250)), "250ms");
    }

    #[test]
    fn a_wait_has_at_least_one_second_left() {
        let left =
            [0, 1, 999, 1000, 1001, 59_900].map(|ms| seconds_left(Duration::from_millis(ms)));
        assert_eq!(left, [1, 1, 1, 1, 2, 60]);
        assert_eq!(format_time_left(Duration::from_millis(59_900)), "1m");
    }
}
