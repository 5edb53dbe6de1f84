//! Recognises the reasons that DigitalOcean gives for a refusal. One status stands for several:
//! 403 for a missing scope or an unpaid bill, and 429 for a rate limit or a quota.

/// Messages that say no more than their status, in lower case.
const STANDARD_MESSAGES: &[&str] = &[
    "",
    "no explanation",
    "an html page",
    "unauthorized",
    "unable to authenticate you",
    "forbidden",
    "you are not authorized to perform this operation",
    "you do not have access for the attempted action",
    "not found",
    "the resource you requested could not be found",
    "the resource you were accessing could not be found",
    "too many requests",
    "api rate limit exceeded",
];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Reason {
    Standard,
    Billing,
    LockedAccount,
    RateLimit,
    Quota,
    Permission,
    Other,
}

impl Reason {
    pub fn of(message: &str) -> Self {
        let words = words(message);
        if STANDARD_MESSAGES.contains(&words.as_str()) {
            return Self::Standard;
        }

        // Only whole words count, because "balance" is also part of "load balancer".
        let padded = format!(" {words} ");
        let says =
            |phrases: &[&str]| phrases.iter().any(|phrase| padded.contains(&format!(" {phrase} ")));
        if says(&["scope", "scopes", "required permission"]) {
            return Self::Permission;
        }
        if says(&["balance", "billing", "payment", "unpaid", "overdue", "past due"]) {
            return Self::Billing;
        }
        if says(&["account", "team"]) && says(&["lock", "locked", "suspended", "on hold"]) {
            return Self::LockedAccount;
        }
        if says(&["rate", "ratelimit", "requests", "request limit", "per minute", "per hour"]) {
            return Self::RateLimit;
        }
        if says(&["quota", "limit", "limits", "maximum", "will exceed"]) {
            return Self::Quota;
        }
        if says(&[
            "not authorized",
            "unauthorized",
            "permission",
            "permissions",
            "not have access",
            "access denied",
        ]) {
            return Self::Permission;
        }
        Self::Other
    }

    /// Returns true if the whole account is blocked, so that neither waiting nor a new token helps.
    pub fn blocks_account(self) -> bool {
        matches!(self, Self::Billing | Self::LockedAccount)
    }
}

/// Returns the words in lower case, without numbers. A name such as `billing-api` is one word.
fn words(message: &str) -> String {
    let message = message.to_lowercase().replace("rate-", "rate ");
    let words =
        message.split([' ', '_']).map(|word| word.trim_matches(|c: char| !c.is_alphabetic()));
    words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join(" ")
}
