//! The setting `notify`: who is notified of which events.

use std::fmt;

use reqwest::Url;
use toml::{Table, Value};

use super::alert_event::AlertEvent;
use super::field::{Field, no_detail, tables};
use super::program::parse_program;
use crate::io::cloud::digitalocean::is_loopback;
use crate::io::hook::program_name;
use crate::util::suggest::did_you_mean;

/// A URL that contains a secret. Only its host is ever shown.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretUrl(Url);

impl SecretUrl {
    /// Returns the complete URL, only to send a request to it.
    pub(crate) fn expose(&self) -> &Url {
        &self.0
    }

    /// Returns true if a text may quote the secret, as some servers do in their errors.
    pub(crate) fn may_be_in(&self, text: &str) -> bool {
        /// The length from which a word is no common one that happens to be in a secret.
        const LONG_WORD: usize = 8;

        let url = &self.0;
        let parts = [url.username(), url.password().unwrap_or_default(), url.path()];
        let secret = format!("{} {}", parts.join(" "), url.query().unwrap_or_default());
        let secret = secret.to_lowercase();
        let text = text.to_lowercase();

        let ends_word = |c: char| !c.is_alphanumeric();
        text.contains('/')
            || secret.split(ends_word).any(|part| part.len() > 3 && text.contains(part))
            || text.split(ends_word).any(|word| word.len() >= LONG_WORD && secret.contains(word))
    }

    fn parse(text: &str) -> Result<Self, String> {
        let url = Url::parse(text).map_err(|error| format!(". The URL is invalid: {error}"))?;
        let is_safe = url.scheme() == "https"
            || url.scheme() == "http" && url.host_str().is_some_and(is_loopback);
        if is_safe {
            Ok(Self(url))
        } else {
            Err(". The URL must start with https, or with http on this machine".into())
        }
    }
}

impl fmt::Display for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.0.host_str().unwrap_or_default())
    }
}

impl fmt::Debug for SecretUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SecretUrl({self})")
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Receiver {
    /// Gets each notification as JSON.
    Webhook(SecretUrl),
    /// Gets each notification as a Slack message.
    Slack(SecretUrl),
    /// Gets a request each minute while the service works, and no notifications.
    Heartbeat(SecretUrl),
    /// A program and its arguments. Gets each notification in environment variables.
    Command(Vec<String>),
}

impl fmt::Display for Receiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Webhook(url) => write!(f, "webhook {url}"),
            Self::Slack(url) => write!(f, "slack {url}"),
            Self::Heartbeat(url) => write!(f, "heartbeat {url}"),
            // The arguments may contain a secret.
            Self::Command(command) => write!(f, "command {}", program_name(command)),
        }
    }
}

/// A receiver and the events that it is notified of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Notify {
    pub(crate) receiver: Receiver,
    pub events: Vec<AlertEvent>,
    /// The place among the entries of the configuration, from 1.
    number: usize,
}

/// Names the receiver with its place, because several can have the same host.
impl fmt::Display for Notify {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in [[notify]] entry {}", self.receiver, self.number)
    }
}

const KEYS: [&str; 5] = ["webhook", "slack", "command", "heartbeat", "events"];

/// Declares the setting `notify`. Its errors never quote the value, since URLs are secret.
pub fn notify(name: &'static str) -> Field<Vec<Notify>> {
    let field = tables(
        name,
        "a list of tables [[notify]], each with `webhook`, `slack`, `command` or `heartbeat`",
        parse_entry,
    );
    let parse = field.parse;
    Field {
        parse: Box::new(move |value| {
            // An error message would quote the value, so it stays hidden until it is parsed.
            let mut entries = std::mem::replace(value, "(hidden)".into());
            let mut parsed = parse(&mut entries)?;
            for (number, notify) in (1..).zip(&mut parsed) {
                notify.number = number;
            }
            *value = entries;
            Ok(parsed)
        }),
        ..field
    }
}

/// Parses an entry, and replaces it by the text that `info` shows.
fn parse_entry(value: &mut Value) -> Result<Notify, String> {
    let table = value.as_table().ok_or_else(no_detail)?;
    if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(format!(". Unknown key {key:?}{}", did_you_mean(key, KEYS)));
    }

    let receiver = parse_receiver(table)?;
    if matches!(receiver, Receiver::Heartbeat(_)) {
        if table.contains_key("events") {
            return Err(". `heartbeat` gets no notifications, so it has no `events`".to_owned());
        }
        *value = receiver.to_string().into();
        return Ok(Notify { receiver, events: Vec::new(), number: 0 });
    }

    let events = parse_events(table)?;
    let names: Vec<&str> = events.iter().map(|event| event.key()).collect();
    *value = format!("{receiver} ({})", names.join(", ")).into();
    Ok(Notify { receiver, events, number: 0 })
}

fn parse_receiver(table: &Table) -> Result<Receiver, String> {
    let parse_url = |url: &Value| SecretUrl::parse(url.as_str().unwrap_or_default());
    let mut receivers = Vec::new();
    if let Some(url) = table.get("webhook") {
        receivers.push(Receiver::Webhook(parse_url(url)?));
    }
    if let Some(url) = table.get("slack") {
        receivers.push(Receiver::Slack(parse_url(url)?));
    }
    if let Some(command) = table.get("command") {
        receivers.push(Receiver::Command(parse_command(command)?));
    }
    if let Some(url) = table.get("heartbeat") {
        receivers.push(Receiver::Heartbeat(parse_url(url)?));
    }

    let [receiver] = receivers.as_slice() else {
        let detail =
            ". Each entry needs exactly one of `webhook`, `slack`, `command` and `heartbeat`";
        return Err(detail.to_owned());
    };
    Ok(receiver.clone())
}

fn parse_command(value: &Value) -> Result<Vec<String>, String> {
    parse_program(value).ok_or_else(|| {
        ". `command` must be a path, or a list of a command and its arguments".into()
    })
}

fn parse_events(table: &Table) -> Result<Vec<AlertEvent>, String> {
    let Some(events) = table.get("events") else { return Ok(AlertEvent::all().collect()) };
    events.as_array().ok_or(". `events` must be a list")?.iter().map(parse_event).collect()
}

fn parse_event(value: &Value) -> Result<AlertEvent, String> {
    let name = value.as_str().unwrap_or_default();
    if let Some(event) = AlertEvent::all().find(|event| event.key() == name) {
        return Ok(event);
    }

    let names: Vec<&str> = AlertEvent::all().map(AlertEvent::key).collect();
    let suggestion = did_you_mean(name, names.iter().copied());
    Err(format!(". {value} is not one of {}{suggestion}", names.join(", ")))
}

#[cfg(test)]
mod tests {
    use crate::config::parse_str;
    use crate::model::cluster::ToAdvice;

    const CLUSTER: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                           'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";

    #[test]
    fn entries_are_read_and_shown_without_their_secrets() {
        let text = format!(
            "{CLUSTER}[[notify]]\nslack = 'https://hooks.example.com/T0/secret'\nevents = ['at_maximum']\n\
             [[notify]]\ncommand = ['/usr/bin/page', 'secret']\n[[notify]]\nwebhook = 'http://127.0.0.1:9/secret'\n"
        );
        let config = parse_str(&text, "config.toml").unwrap();
        assert_eq!(config.notify.len(), 3);
        assert_eq!([0, 1, 2].map(|index| config.notify[index].events.len()), [1, 13, 13]);
        let shown = config.settings.iter().find(|setting| setting.key == "notify").unwrap();
        assert!(
            shown
                .value
                .starts_with("slack hooks.example.com (at_maximum), command /usr/bin/page ("),
            "{shown:?}"
        );
        assert!(!format!("{config:?}").contains("/T0/secret"));
    }

    #[test]
    fn mistakes_are_explained_without_the_secret() {
        for (entry, message) in [
            ("webhook = 'http://example.com/secret'", "must start with https"),
            ("slack = 'hooks.example.com/secret'", "The URL is invalid"),
            ("webhook = 'https://a.b/secret'\ncommand = 'x'", "exactly one of"),
            ("webhok = 'https://a.b/secret'", "did you mean \"webhook\"?"),
            (
                "webhook = 'https://a.b/secret'\nevents = ['at_maximun']",
                "did you mean \"at_maximum\"?",
            ),
            ("command = []", "must be a path"),
        ] {
            let errors = parse_str(&format!("{CLUSTER}[[notify]]\n{entry}\n"), "config.toml")
                .unwrap_err()
                .to_advice()
                .plain();
            assert!(errors.contains(message) && !errors.contains("secret"), "{errors}");
        }
    }

    #[test]
    fn a_text_that_quotes_any_part_of_the_secret_is_recognised() {
        let url = "https://ada:sesame@hooks.example.com/services/T0/a1B2c3D4e5F6?key=k9k9k9";
        let url = super::SecretUrl::parse(url).unwrap();
        for text in ["Cannot POST /T0", "no A1B2C3D4E5F6", "a1B2c3D4…", "%3Dk9k9k9", "sesame?"] {
            assert!(url.may_be_in(text), "{text}");
        }
        for text in ["no_service", "no_active_hooks", "Invalid API key"] {
            assert!(!url.may_be_in(text), "{text}");
        }
    }
}
