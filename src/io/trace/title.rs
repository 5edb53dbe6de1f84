//! Finds out from titles, names of series and units what numbers count.

use std::collections::BTreeSet;
use std::time::Duration;

/// What numbers with a title count.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// Requests in this time.
    Rate(Duration),
    /// Requests.
    Count,
    /// All requests since a server started.
    Total,
    /// Something other than requests.
    Other,
    /// The title does not say. It may be the name of a server.
    Unknown,
}

/// Words for requests that also match inside a word, since German joins words: `Seitenaufrufe`.
const REQUESTS: &str = "request anfrage aufruf zugriff pageview";

const SHORT_REQUESTS: &str = "req reqs hit hits view views calls count anzahl";

const PER: &str = "per pro je par por /";

/// Words next to which a number does not count requests.
const OTHER: &str = "duration latency time ms zeit dauer antwortzeit size bytes byte kb mb gb \
                     bandwidth error errors fehler percent % ratio status code cpu memory disk \
                     load temperature droplets";

/// Words for requests, in the singular.
const REQUEST_NOUNS: &str = "request hit view pageview call";

/// What reports count beside requests, in the singular.
const AUDIENCE: &str =
    "session visitor visit besucher besuch sitzung nutzer click impression connection";

/// Things that reports count, but that services are also named after.
const THINGS: &str = "user event query order signup purchase transaction download";

/// Words that tell a summary from the series that it is made of.
const SUMMARIES: &str = "avg average min max total sum";

/// Last words that make a title the name of a service, as in `user-api`.
const SERVICES: &str = "service svc api app server backend frontend pod";

const TOP_LEVEL_DOMAINS: &str = "com net org dev app cloud shop internal local test example io co \
                                 ai eu de uk fr nl ch at es it pl se ca au br jp";

/// Words for numbers that are never traffic, even if a file has no other column.
const NO_TRAFFIC: &str = "bounce conversion engagement churn ctr revenue price cost score pct \
                          percentage share absprungrate umsatz";

/// Words that make a rate a share of something.
const SHARES: &str = "success failure fail miss exit retention open click completion abandonment \
                      growth signup refund";

/// Phrases that are removed from a title, because a word in them would wrongly match `OTHER`.
const IGNORED: [&str; 5] =
    ["over time", "over_time", "load balancer", "load_balancer", "duration_seconds_count"];

impl Meaning {
    pub const PER_SECOND: Self = Self::Rate(Duration::from_secs(1));

    /// Classifies the title of a column, the name of a series or a unit.
    pub fn of(title: &str) -> Self {
        let mut title = without_labels(title);
        for phrase in IGNORED {
            title = title.replace(phrase, " ");
        }
        let words = words(&title);

        let is_cache_hit_rate = has_any(&words, "hit") && has_any(&words, "rate");
        if is_cache_hit_rate || has_any(&words, OTHER) {
            // `status.example.com` is a site like any other.
            return if is_host_name(title.trim()) { Self::Unknown } else { Self::Other };
        }
        if let Some(time) = (0..words.len()).find_map(|start| rate(&words[start..])) {
            return Self::Rate(time);
        }

        // A rate in Prometheus is per second, unless the query scales it.
        if is_prometheus_rate(&title, &words) && !is_calculated(&words) {
            return Self::PER_SECOND;
        }

        if names_requests(&words) { Self::of_requests(&title, &words) } else { Self::Unknown }
    }

    /// Classifies a title that names requests, but no rate.
    fn of_requests(title: &str, title_words: &[String]) -> Self {
        if has_any(title_words, "average avg maximum minimum per") {
            return Self::Other;
        }
        if is_calculated(title_words) {
            return Self::Count;
        }

        // A query names its window in brackets: `increase(requests_total[5m])`.
        if let Some((_, window)) = title.rsplit_once('[') {
            return time(&words(window)).map_or(Self::Count, Self::Rate);
        }
        if title.contains("_total") { Self::Total } else { Self::Count }
    }
}

/// Returns true for a query and for a legend such as `HTTP rate (5m)`, but not for a bounce rate.
fn is_prometheus_rate(title: &str, title_words: &[String]) -> bool {
    if !has_any(title_words, "rate irate") {
        return false;
    }
    let is_query = ["rate(", ":rate", "])"].iter().any(|part| title.contains(part));
    if is_query || names_requests(title_words) {
        return true;
    }

    let is_legend = title.contains(['(', '[', ':']) || has_any(title_words, "http https traffic");
    is_legend && !has_any(title_words, NO_TRAFFIC) && !has_any(title_words, SHARES)
}

/// The words of a title that say what is measured. Series of one kind have the same.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Measures {
    /// Words such as "request", "total" or "bounce".
    pub certain: BTreeSet<String>,
    /// Words such as "user", which may as well name a service.
    pub things: BTreeSet<String>,
}

impl Measures {
    pub fn of(title: &str) -> Self {
        if title.starts_with('/') || title.contains("://") || is_host_name(title) {
            return Self::default();
        }
        let all_words = words(&without_labels(title));
        let nouns: Vec<String> = without_unit(&all_words).iter().map(|word| noun(word)).collect();
        let those_in = |list: &str| -> BTreeSet<String> {
            nouns.iter().filter(|noun| is_in(noun, list)).cloned().collect()
        };

        // In `users req/s`, the first word names a service.
        let mut certain = those_in(SUMMARIES);
        if has_any(&nouns, "request") {
            certain.insert("request".to_owned());
            return Self { certain, things: BTreeSet::new() };
        }

        let last_word = nouns.iter().rfind(|noun| noun.starts_with(char::is_alphabetic));
        if last_word.is_some_and(|word| is_in(word, SERVICES)) {
            return Self { certain, things: BTreeSet::new() };
        }

        certain.extend([REQUEST_NOUNS, NO_TRAFFIC, "rate"].into_iter().flat_map(those_in));
        if has_any(&nouns, REQUEST_NOUNS) {
            return Self { certain, things: BTreeSet::new() };
        }
        certain.extend(those_in(AUDIENCE));
        Self { certain, things: those_in(THINGS) }
    }

    pub fn names_requests(&self) -> bool {
        self.certain.contains("request")
    }

    pub fn names_no_traffic(&self) -> bool {
        self.certain.iter().any(|word| is_in(word, NO_TRAFFIC))
    }
}

/// Returns the singular of a word, with abbreviations of "request" spelled out.
fn noun(word: &str) -> String {
    if is_in(word, "req reqs rps rpm reqps reqpm qps qpm") {
        return "request".to_owned();
    }
    match word.strip_suffix("ies") {
        Some(stem) => format!("{stem}y"),
        None => word.trim_end_matches('s').to_owned(),
    }
}

/// Removes words such as `per 5 min`.
fn without_unit(title_words: &[String]) -> Vec<String> {
    let starts_unit = |start: &usize| {
        is_in(&title_words[*start], PER) && time(&title_words[start + 1..]).is_some()
    };
    let Some(start) = (0..title_words.len()).find(starts_unit) else { return title_words.to_vec() };

    let has_count = title_words[start + 1].parse::<u32>().is_ok();
    let end = start + if has_count { 3 } else { 2 };
    [&title_words[..start], &title_words[end..]].concat()
}

/// Returns true for a name such as `download.example.com:443`.
fn is_host_name(title: &str) -> bool {
    let host = title.split(':').next().unwrap_or_default();
    let Some((name, domain)) = host.rsplit_once('.') else { return false };
    // A metric can have a name such as `disk.io`.
    let is_long_enough = name.contains('.') || is_in(domain, "com org");
    is_long_enough && !name.contains(' ') && is_in(domain, TOP_LEVEL_DOMAINS)
}

/// Returns true if plain numbers below this title may be a time.
pub fn may_be_time(title: &str) -> bool {
    title.is_empty() || has_any(&words(title), "time t ts timestamp elapsed offset at zeit x")
}

/// Returns true if titles start with the same word, as `web-1` and `web-2` do.
pub fn start_alike(title: &str, other: &str) -> bool {
    words(title).first() == words(other).first()
}

/// Returns true if a title has a word of a list that is separated by spaces.
pub fn mentions_any(title: &str, list: &str) -> bool {
    has_any(&words(title), list)
}

/// Returns true if the last word of a title is in a list that is separated by spaces.
pub fn ends_with_any(title: &str, list: &str) -> bool {
    words(title).last().is_some_and(|word| is_in(word, list))
}

/// Returns true if a title is a single word of a list that is separated by spaces.
pub fn is_any_of(title: &str, list: &str) -> bool {
    matches!(&words(title)[..], [word] if is_in(word, list))
}

/// Returns true if one of the words is in a list that is separated by spaces.
fn has_any(words: &[String], list: &str) -> bool {
    words.iter().any(|word| is_in(word, list))
}

fn is_in(word: &str, list: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn names_requests(words: &[String]) -> bool {
    has_any(words, SHORT_REQUESTS)
        || REQUESTS.split(' ').any(|part| words.iter().any(|word| word.contains(part)))
}

fn is_calculated(words: &[String]) -> bool {
    has_any(words, "* /")
}

/// Returns true for the title of all requests, next to titles of parts of them.
pub fn is_general(title: &str) -> bool {
    !title.is_empty() && words(title).iter().all(|word| is_general_word(word))
}

/// Returns true if requests are what a title counts, as in `http_request_count` but not `RequestTokenCount`.
pub fn ends_with_requests(title: &str) -> bool {
    let noun = words(title).into_iter().rfind(|word| !is_in(word, "count total sum"));
    noun.is_some_and(|noun| names_requests(&[noun]))
}

/// Returns true for a title such as `bounce_count`, which counts something that need not be requests.
pub fn counts_something(title: &str) -> bool {
    let mut title_words = words(title);
    title_words.retain(|word| !is_in(word, "count anzahl"));
    // In SQL, `count(id)` counts the rows.
    let counts_rows = title.to_lowercase().contains("count(");
    Meaning::of(title) == Meaning::Count
        && !names_requests(&title_words)
        && !is_general(title)
        && !counts_rows
}

/// Returns true for a title such as `SampleCount` or `doc_count`, under which a report says how many records
/// it has summed up in a row.
pub fn counts_records(title: &str) -> bool {
    let title_words = words(title);
    let is_record = |word: &String| is_in(&noun(word), "sample doc document record row");
    title_words.iter().any(is_record)
        && title_words.iter().all(|word| is_record(word) || is_in(word, "count total sum"))
}

/// Returns true for the rate of all requests, such as `Requests/s`.
pub fn is_general_rate(title: &str) -> bool {
    let is_general = |word: &String| is_general_word(word) || is_in(word, "rate rps rpm current");
    matches!(Meaning::of(title), Meaning::Rate(_))
        && without_unit(&words(title)).iter().all(is_general)
}

fn is_general_word(word: &str) -> bool {
    word.starts_with("request")
        || is_in(word, SHORT_REQUESTS)
        || is_in(word, "total all sum gesamt summe")
}

/// Returns true for a rate that can be the traffic, unlike `Failures/s` or `Orders/s`.
pub fn is_traffic_rate(title: &str) -> bool {
    let title_words = words(title);
    let is_rate = matches!(Meaning::of(title), Meaning::Rate(_))
        || has_any(&title_words, "throughput tps")
        || title.eq_ignore_ascii_case("rate");
    let measures = Measures::of(title);
    let counts_other_things = measures.certain.iter().any(|word| is_in(word, AUDIENCE))
        || measures.things.iter().any(|thing| !is_in(thing, "transaction query"));
    is_rate && !counts_other_things && !has_any(&title_words, "failure failures failed fails")
}

pub fn names_total(title: &str) -> bool {
    has_any(&words(title), "total cumulative cumulated accumulated")
}

/// Returns the first unit of time in a title, such as the hour in `Nth hour`.
pub fn time_in(title: &str) -> Option<Duration> {
    words(title).chunks(1).find_map(|word| match word[0].as_str() {
        "ms" | "msec" | "millis" | "milliseconds" => Some(Duration::from_millis(1)),
        "us" | "µs" | "\u{fffd}s" | "micros" | "microseconds" => Some(Duration::from_micros(1)),
        _ => time(word),
    })
}

/// Splits a title into lowercase words. Operators and `%` are words, too.
fn words(text: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    let mut previous = ' ';
    for c in text.chars() {
        if continues_word(previous, c)
            && let Some(word) = words.last_mut()
        {
            word.extend(c.to_lowercase());
        } else if is_letter(c) || c.is_numeric() || matches!(c, '/' | '*' | '%') {
            words.push(c.to_lowercase().collect());
        }
        previous = c;
    }
    words
}

fn continues_word(previous: char, next: char) -> bool {
    if previous.is_ascii_digit() {
        return next.is_ascii_digit();
    }
    let is_camel_case_boundary = previous.is_lowercase() && next.is_uppercase();
    is_letter(previous) && is_letter(next) && !is_camel_case_boundary
}

/// An accent that is not in UTF-8 must not split its word, or `Accès` would end in the unit `s`.
pub fn is_letter(c: char) -> bool {
    c.is_alphabetic() || c == char::REPLACEMENT_CHARACTER
}

/// Removes the labels of Prometheus, but keeps the name of the metric:
/// `{__name__="requests:rate", job="web"}`.
fn without_labels(title: &str) -> String {
    let mut text = String::new();
    let mut rest = title;
    while let Some((before, labels)) = rest.split_once('{') {
        let (labels, after) = labels.split_once('}').unwrap_or((labels, ""));
        let name = labels.split_once("__name__=\"").and_then(|(_, name)| name.split('"').next());
        text.extend([before, name.unwrap_or_default(), " "]);
        rest = after;
    }
    text + rest
}

/// Parses the start of words such as `per 5 minutes` or `rpm`.
fn rate(words: &[String]) -> Option<Duration> {
    match words.first()?.as_str() {
        word if is_in(word, PER) => time(&words[1..]),
        "rps" | "reqps" | "qps" => Some(Duration::from_secs(1)),
        "rpm" | "reqpm" | "qpm" => Some(Duration::from_secs(60)),
        _ => None,
    }
}

/// Parses the start of words such as `5 minutes`.
fn time(words: &[String]) -> Option<Duration> {
    let first = words.first()?;
    let (count, unit) = match first.parse::<u32>() {
        Ok(0) => return None,
        Ok(count) => (count, words.get(1)?),
        Err(_) => (1, first),
    };

    let unit_s = match unit.as_str() {
        "s" | "sec" | "secs" | "second" | "seconds" | "sekunde" | "sekunden" | "seconde"
        | "segundo" => 1,
        "m" | "min" | "mins" | "minute" | "minutes" | "minuten" | "minuto" => 60,
        "h" | "hr" | "hour" | "hours" | "std" | "stunde" | "stunden" | "heure" | "hora" => 3600,
        "d" | "day" | "days" | "tag" | "tage" | "jour" => 86_400,
        _ => return None,
    };
    Duration::from_secs(unit_s).checked_mul(count)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn titles_are_understood() {
        let per = |seconds| Meaning::Rate(Duration::from_secs(seconds));
        for (title, expected) in [
            ("requests per second", per(1)),
            ("Requests/sec", per(1)),
            ("requests_per_second", per(1)),
            ("Average requests per second", per(1)),
            ("Anfragen pro Sekunde", per(1)),
            ("rps", per(1)),
            ("30.2 req/s", per(1)),
            ("Request rate", per(1)),
            ("HTTP rate (5m)", per(1)),
            ("http_rate_5m", per(1)),
            ("nginx rate [1m]", per(1)),
            ("web: rate", per(1)),
            ("sum(rate (x[5m]))", per(1)),
            ("sum(irate (price_api[$__rate_interval]))", per(1)),
            ("RPM", per(60)),
            ("12 c/m", per(60)),
            ("hits per hour", per(3600)),
            ("requests per 5 minutes", per(300)),
            ("Seitenaufrufe/Min", per(60)),
            ("sum(rate(nginx_http_requests_total{path=\"/latency\"}[5m]))", per(1)),
            ("{__name__=\"http_requests:rate5m\", job=\"web\"}", per(1)),
            ("sum(increase(nginx_http_requests_total[5m]))", per(300)),
            ("sum_over_time(requests[1m])", per(60)),
            ("rate(http_request_duration_seconds_count[1m])", per(1)),
            ("increase(requests[$__interval])", Meaning::Count),
            ("RequestCount Sum", Meaning::Count),
            ("load balancer requests", Meaning::Count),
            ("Requests over time", Meaning::Count),
            ("Views", Meaning::Count),
            ("Seitenaufrufe", Meaning::Count),
            ("sum(rate(requests[5m])) * 60", Meaning::Count),
            ("increase(requests[5m]) / 300", Meaning::Count),
            ("nginx_http_requests_total", Meaning::Total),
            ("RequestCount Average", Meaning::Other),
            ("TargetResponseTime", Meaning::Other),
            ("Errors over time", Meaning::Other),
            ("Cache hit rate", Meaning::Other),
            ("request duration", Meaning::Other),
            ("rate(bytes_sent[5m])", Meaning::Other),
            ("Views per active user", Meaning::Other),
            ("views_per_visit", Meaning::Other),
            ("status", Meaning::Other),
            ("web-1", Meaning::Unknown),
            ("visitors", Meaning::Unknown),
            ("count(*)", Meaning::Count),
            ("{job=\"requests\"}", Meaning::Unknown),
            ("Bounce rate", Meaning::Unknown),
            ("Bounce rate (7d)", Meaning::Unknown),
            ("Exit rate (mean)", Meaning::Unknown),
            ("HTTP success rate (5m)", Meaning::Unknown),
            ("Value", Meaning::Unknown),
        ] {
            assert_eq!(Meaning::of(title), expected, "{title}");
        }
    }

    #[test]
    fn a_title_can_stand_for_all_requests() {
        assert!(["total", "Requests", "Total requests"].into_iter().all(is_general));
        assert!(!["", "web-1", "GET requests", "http_requests_total"].into_iter().any(is_general));
    }
}
