//! Why the cluster was scaled. The rule chooses a [`ScalingReason`], a scaling record stores it as
//! a [`RecordedReason`], and later decisions read it back.

use strum::VariantArray;

use super::scalings::RecordedReason;
use crate::model::cluster::Metric;

/// The longest droplet name in a scaling reason. A longer one would not fit in the tag or on its
/// line.
const MAX_NAME_LENGTH: usize = 40;

/// The reason for a scaling. `WORDS` says what each variant without fields means.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum ScalingReason {
    Target {
        metric: Metric,
        value: f64,
        target: f64,
    },
    Threshold {
        metric: Metric,
        value: f64,
        limit: f64,
    },
    Manual,
    Release,
    Calm,
    Forecast,
    MoreReserve,
    Surge,
    Minimum,
    Maximum,
    Unhealthy,
    Busiest,
    HealthTrial,
    TooManyRequests,
    RemovalTakenBack,
    AdditionTakenBack,
    FailedHook,
    HarmfulDroplet,
    TrialForVisitors,
    LearnedLimit,
    Probe,
    DidNotHelp,
    Other,
    /// A word that no decision depends on: it names lost droplets, or only a later version knows it.
    Word(String),
}

/// The word that a tag stores for each scaling reason, and what it means. Released versions read
/// these words.
static WORDS: [(ScalingReason, &str, &str); 21] = [
    (ScalingReason::Manual, "manual", "requested by hand"),
    (ScalingReason::Release, "release", "a new version was released"),
    (ScalingReason::Calm, "calm", "all metrics are beyond their scale-down thresholds"),
    (ScalingReason::Forecast, "forecast", "usually needed at this time"),
    (ScalingReason::MoreReserve, "more-reserve", "the load needs more reserve"),
    (ScalingReason::Surge, "surge", "a sudden rise of the CPU usage"),
    (ScalingReason::Minimum, "minimum", "below the minimum"),
    (ScalingReason::Maximum, "maximum", "above the maximum"),
    (ScalingReason::Unhealthy, "unhealthy", "a clone failed its health check"),
    (ScalingReason::Busiest, "busiest", "one droplet was overloaded"),
    (
        ScalingReason::HealthTrial,
        "trial",
        "most droplets failed the health check, so one clone was tried",
    ),
    (
        ScalingReason::TooManyRequests,
        "too-many-requests",
        "visitors suffered at more requests than were known to be fine",
    ),
    (
        ScalingReason::RemovalTakenBack,
        "removal-taken-back",
        "visitors suffered after the last removal",
    ),
    (
        ScalingReason::AdditionTakenBack,
        "addition-taken-back",
        "errors rose when the last droplets joined",
    ),
    (ScalingReason::FailedHook, "failed-the-hook", "an unchecked clone kept failing `clone.check`"),
    (
        ScalingReason::HarmfulDroplet,
        "errors-beyond-the-maximum",
        "requests failed with a droplet beyond the maximum",
    ),
    (
        ScalingReason::TrialForVisitors,
        "trial-for-visitors",
        "visitors suffered, so more droplets were tried",
    ),
    (ScalingReason::LearnedLimit, "learned-limit", "the requests came close to the learned limit"),
    (ScalingReason::Probe, "test-of-the-limit", "a test of whether the learned limit still holds"),
    (ScalingReason::DidNotHelp, "did-not-help", "the last clone did not help"),
    (ScalingReason::Other, "other", "unknown reason"),
];

/// Why droplets have stopped serving.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub(crate) enum Loss {
    Failed,
    /// The droplet has failed its health check for so long that it is removed.
    Unhealthy,
    Off,
    Detached,
    Various,
}

impl Loss {
    /// Returns how the reason ends for one droplet, and for several.
    fn endings(self) -> [&'static str; 2] {
        match self {
            Self::Failed => ["-failed"; 2],
            Self::Unhealthy => ["-failed-its-health-check", "-failed-their-health-checks"],
            Self::Off => ["-is-off", "-are-off"],
            Self::Detached => ["-is-detached", "-are-detached"],
            Self::Various => ["-stopped-serving"; 2],
        }
    }
}

impl ScalingReason {
    pub fn describe(self) -> String {
        RecordedReason::from(self).to_string()
    }

    /// Returns a scaling reason such as `web002-is-off`. Earlier versions show a word that they
    /// don't know with spaces, so they get it right, too.
    pub(crate) fn loss(names: &[&str], loss: Loss) -> Self {
        let [one, several] = loss.endings();
        let [name] = names else { return Self::Word(format!("{}-droplets{several}", names.len())) };
        let code = format!("{}{one}", name.replace('.', "_"));
        let fits = name.len() <= MAX_NAME_LENGTH
            && code.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
        // With a name like `load`, the code would be read as a metric with invalid numbers.
        let is_read_as_word = matches!(RecordedReason::parse(&code), Some(RecordedReason::Word(_)));
        if fits && is_read_as_word {
            Self::Word(code)
        } else {
            Self::Word(format!("a-droplet{one}"))
        }
    }
}

impl From<&RecordedReason> for ScalingReason {
    fn from(reason: &RecordedReason) -> Self {
        match *reason {
            RecordedReason::Target(metric, value, target) => Self::Target { metric, value, target },
            RecordedReason::Threshold(metric, value, limit) => {
                Self::Threshold { metric, value, limit }
            }
            RecordedReason::Word(ref word) => {
                match WORDS.iter().find(|(_, known, _)| known == word) {
                    Some((scaling_reason, ..)) => scaling_reason.clone(),
                    None => Self::Word(word.clone()),
                }
            }
        }
    }
}

impl From<ScalingReason> for RecordedReason {
    fn from(scaling_reason: ScalingReason) -> Self {
        match scaling_reason {
            ScalingReason::Target { metric, value, target } => Self::Target(metric, value, target),
            ScalingReason::Threshold { metric, value, limit } => {
                Self::Threshold(metric, value, limit)
            }
            ScalingReason::Word(word) => Self::Word(word),
            fixed => {
                let entry = WORDS.iter().find(|(scaling_reason, ..)| *scaling_reason == fixed);
                Self::word(entry.map_or("other", |(_, word, _)| word))
            }
        }
    }
}

pub(super) fn describe_word(word: &str) -> String {
    if let Some((_, _, text)) = WORDS.iter().find(|(_, known, _)| *known == word) {
        return (*text).to_owned();
    }

    // The word may name a user's metric, which this machine's configuration need not have.
    let parts: Vec<&str> = word.split('-').collect();
    if let [name, value, target] = parts[..]
        && target.starts_with(|c: char| c.is_ascii_digit())
    {
        return format!("{name} {}, target {}", value.replace('_', "."), target.replace('_', "."));
    }

    describe_loss(word).unwrap_or_else(|| word.replace('-', " "))
}

/// Describes the loss of one droplet, whose name keeps its hyphens and dots.
fn describe_loss(code: &str) -> Option<String> {
    let mut endings = Loss::VARIANTS.iter().copied().map(|loss| loss.endings()[0]);
    let (name, ending) = endings.find_map(|ending| Some((code.strip_suffix(ending)?, ending)))?;
    let is_name = name != "a-droplet" && !name.ends_with("-droplets");
    is_name.then(|| name.replace('_', ".") + &ending.replace('-', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_word_is_read_and_written_unchanged() {
        for word in WORDS.iter().map(|(_, word, _)| *word).chain(["full-moon", "web001-is-off"]) {
            let stored = RecordedReason::word(word);
            assert_eq!(RecordedReason::from(ScalingReason::from(&stored)), stored);
        }
    }
}
