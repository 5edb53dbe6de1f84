//! The results of an operation: one for each droplet, and their summary.

use super::{OperationState, Outcome, ServerErrors};
use crate::control::observe::ReadError;
use crate::io::cloud::CloudError;
use crate::model::cluster::{
    Advice, DropletId, FailedAttempt, FailedStep, FailureClass, Message, ToAdvice, advise,
};
use crate::model::policy::Refusal;
use crate::util::advice::dropscale;
use crate::util::amount::plural;

/// Tells the user how to finish an operation that was interrupted.
pub(super) fn how_to_finish() -> Advice {
    advise!(
        "The next scaling operation will finish this. To finish it now, run {}",
        dropscale("doctor --fix")
    )
}

/// Tells the user how to put back a droplet that an interrupted operation left out of service.
pub(super) fn how_to_put_back() -> Advice {
    advise!(
        "The droplet may be out of service until the next scaling operation. To put it back now, \
         run {}",
        dropscale("doctor --fix")
    )
}

/// Tells the user what is still unknown after an operation that was interrupted while it only
/// waited for a health result.
pub(crate) fn how_to_check() -> Advice {
    advise!(
        "The change was made, but it is not known whether the droplet works. To find out, run {}",
        dropscale("status")
    )
}

/// The reason why the work on a clone, or a whole operation, ended early.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum OperationError {
    /// The operation stopped on purpose, and left nothing behind.
    Refused(Refusal),
    /// What was confirmed or decided no longer applies. Nothing was changed.
    Outdated(Outdated),
    Failed {
        /// The kind of failure, for the backoff.
        class: FailureClass,
        /// What failed and what remains.
        text: Message,
        /// The error of the request that has failed, if that was the cause.
        cause: Option<Box<CloudError>>,
    },
}

/// Why a confirmed number of droplets, or a decision, no longer applies.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Outdated {
    /// Other operations have already added enough droplets to reach the confirmed number.
    #[error("the cluster has {} by now", plural(*size, "droplet"))]
    Reached { size: usize },
    /// The cluster's size has changed, so the confirmed change would no longer lead to the
    /// confirmed number.
    #[error(
        "the cluster has {} by now, so nothing was changed. Ask for the number again",
        plural(*size, "droplet")
    )]
    Missed { size: usize },
    #[error("it was changed or withdrawn")]
    Withdrawn,
    /// A person has cancelled the removal of the clone with this name.
    #[error("{0} was put back")]
    PutBack(String),
    /// A series of operations has started, and keeps autoscaling from scaling down. The text
    /// describes the series.
    #[error("{0}")]
    Reserved(String),
    /// A wait has ended early, because a person needs the lock.
    #[error("a person's change goes first")]
    Preempted,
}

impl OperationError {
    pub fn failed(class: FailureClass, text: impl Into<Message>) -> Self {
        Self::Failed { class, text: text.into(), cause: None }
    }

    /// A failure because the time of `timing.<setting>` is over.
    pub(super) fn timed_out(class: FailureClass, text: String, setting: &str) -> Self {
        let advice = advise!(
            "If that only takes longer, raise `timing.{setting}`, and measure it with {}",
            dropscale("doctor --rehearse")
        );
        Self::failed(class, Message::new(text).and(advice))
    }

    pub(super) fn has_class(&self, wanted: FailureClass) -> bool {
        matches!(self, Self::Failed { class, .. } if *class == wanted)
    }

    pub(super) fn is_refusal(&self) -> bool {
        matches!(self, Self::Refused(_) | Self::Outdated(_))
    }

    pub(super) fn is_preempted(&self) -> bool {
        *self == Self::Outdated(Outdated::Preempted)
    }

    /// Appends a sentence about what remains. This turns a refusal into a failure.
    pub fn and(self, rest: impl Into<Advice>) -> Self {
        let text = self.message().and(rest);
        match self {
            Self::Refused(_) | Self::Outdated(_) => Self::failed(FailureClass::Changed, text),
            Self::Failed { class, cause, .. } => Self::Failed { class, text, cause },
        }
    }

    /// Copies the cause of a related failure, unless this failure has one of its own.
    pub(super) fn with_cause_of(mut self, other: &Self) -> Self {
        if let Self::Failed { cause: cause @ None, .. } = &mut self {
            *cause = other.cause().cloned().map(Box::new);
        }
        self
    }

    /// Returns a failure in the form that is stored in tags for other machines, or `None` for a
    /// refusal. The failure's text is left out, because it can quote a hook's output.
    pub(super) fn attempt(
        &self,
        step: FailedStep,
        droplet: Option<DropletId>,
    ) -> Option<FailedAttempt> {
        let Self::Failed { class, cause, .. } = self else { return None };
        let reply = cause.as_deref().map(CloudError::reply);
        Some(FailedAttempt { step, class: *class, droplets: Vec::from_iter(droplet), reply })
    }

    fn cause(&self) -> Option<&CloudError> {
        match self {
            Self::Refused(_) | Self::Outdated(_) => None,
            Self::Failed { cause, .. } => cause.as_deref(),
        }
    }

    pub fn text(&self) -> Advice {
        self.message().to_advice()
    }

    fn message(&self) -> Message {
        match self {
            Self::Refused(refusal) => refusal.into(),
            Self::Outdated(why) => why.to_string().into(),
            Self::Failed { text, .. } => text.clone(),
        }
    }
}

impl From<Refusal> for OperationError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl From<CloudError> for OperationError {
    fn from(error: CloudError) -> Self {
        Self::Failed {
            class: error.failure_class(),
            text: Message::new(error.to_string()).and(error.advice()),
            cause: Some(Box::new(error)),
        }
    }
}

impl From<ReadError> for OperationError {
    fn from(error: ReadError) -> Self {
        let cause = match error {
            ReadError::HealthChecks(cause) => cause,
            ReadError::Other(cause) => return cause.into(),
        };
        let headline = format!(
            "cannot read the health checks, which show whether a droplet can be spared: {cause}"
        );
        Self::Failed {
            class: cause.failure_class(),
            text: Message::new(headline).and(cause.advice()),
            cause: Some(Box::new(cause)),
        }
    }
}

/// The words for what an operation has achieved on a droplet, such as "was removed".
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ResultText {
    /// The text after the name of one droplet, and after several names.
    texts: [&'static str; 2],
    /// False if there is still something to do.
    is_complete: bool,
}

impl ResultText {
    pub const fn new(texts: [&'static str; 2]) -> Self {
        Self { texts, is_complete: true }
    }

    /// A result that leaves the rest of the work to a later operation.
    pub const fn unfinished(texts: [&'static str; 2]) -> Self {
        Self { texts, is_complete: false }
    }

    fn describe(self, names: &[&Advice], version: Option<&String>) -> Advice {
        let version = version.map_or_default(|version| format!(" with {version}"));
        let [singular, plural] = self.texts;
        let predicate = if names.len() > 1 { plural } else { singular };
        if predicate.is_empty() {
            // These results come from `Done::sentence`, so each name is a whole sentence. Keep it
            // as `Advice`, because it can contain commands.
            return Advice::join(names.iter().copied(), ", ").then(version);
        }
        advise!("{}{version} {predicate}", Advice::names(names.iter().map(|name| name.plain())))
    }
}

/// Something that was done to a droplet.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Done {
    /// The name of the droplet, or a whole sentence.
    name: Advice,
    what: ResultText,
    /// The droplet's version, in a release.
    version: Option<String>,
    /// A remark about this droplet alone, which gives it a clause of its own in the summary.
    remark: Option<Advice>,
}

impl Done {
    pub fn new(name: &str, what: ResultText) -> Self {
        Self { name: name.into(), what, version: None, remark: None }
    }

    /// Something that was done to the cluster.
    pub fn sentence(text: impl Into<Advice>) -> Self {
        Self { name: text.into(), what: ResultText::new([""; 2]), version: None, remark: None }
    }

    pub fn with_version(self, version: &str) -> Self {
        Self { version: Some(version.to_owned()), ..self }
    }

    pub fn has_remark(&self) -> bool {
        self.remark.is_some()
    }

    pub fn is(&self, what: ResultText) -> bool {
        self.what == what
    }

    pub fn is_complete(&self) -> bool {
        self.what.is_complete
    }

    pub fn and(self, remark: Option<impl Into<Advice>>) -> Self {
        let Some(remark) = remark.map(Into::into) else { return self };
        let remarks = match &self.remark {
            Some(earlier) => advise!("{}; {}", earlier, remark),
            None => remark,
        };
        Self { remark: Some(remarks), ..self }
    }

    pub fn text(&self) -> Advice {
        let text = self.what.describe(&[&self.name], self.version.as_ref());
        match &self.remark {
            Some(remark) => advise!("{} ({})", text, remark),
            None => text,
        }
    }
}

/// The result of the work on one droplet.
pub(super) type DropletResult = Result<Done, OperationError>;

/// An operation that has ended, with the details that only its caller needs.
pub struct OperationEnd {
    pub state: OperationState,

    /// Set if the operation has failed because the token is invalid or lacks a permission.
    pub(crate) denial: Option<CloudError>,
    pub(crate) errors: Vec<OperationError>,
    /// Whether the outcome announces the verdict of a release.
    pub(crate) has_judged: bool,
    /// Whether a clone stays that would usually be removed, such as a new one that is unhealthy.
    pub(crate) has_kept_clone: bool,
    /// Whether the operation ended early because someone needed the lock, and left its clones to a
    /// later operation. False if it only left them because they were slow.
    pub(crate) was_preempted: bool,
    /// Whether server errors have risen, if the operation has watched the load balancer's
    /// responses.
    pub(crate) server_errors: Option<ServerErrors>,
}

impl OperationEnd {
    /// Turns the outcome into a failure if the operation was interrupted while it checked its
    /// droplets. The history reports the change as done, but a script must not conclude that the
    /// droplets work.
    pub(crate) fn require_checks(&mut self) {
        if self.state.is_unchecked()
            && let Some(interruption) = self.errors.first()
        {
            self.state.outcome = Some(Outcome::Failed(interruption.message()));
        }
    }

    /// Returns true if the operation did not start, because other work went first.
    pub(crate) fn was_locked_out(&self) -> bool {
        matches!(&self.errors[..], [OperationError::Refused(why)] if why.yields_to_other_work())
    }

    /// Returns true if a droplet has failed its health check or `clone.check`.
    pub(crate) fn has_failed_check(&self) -> bool {
        self.errors.iter().any(|error| error.has_class(FailureClass::Health))
    }

    /// Returns true if a person has cancelled a removal, and there is no other error.
    pub(crate) fn was_taken_back(&self) -> bool {
        let is_put_back = |error| matches!(error, &OperationError::Outdated(Outdated::PutBack(_)));
        !self.errors.is_empty() && self.errors.iter().all(is_put_back)
    }

    /// Returns why the operation stopped, if what was confirmed or decided no longer applied.
    pub(crate) fn outdated(&self) -> Option<&Outdated> {
        if let [OperationError::Outdated(why)] = &self.errors[..] { Some(why) } else { None }
    }
}

/// Returns the first API error that was caused by an invalid token or a missing permission.
pub(super) fn find_denial(results: &[DropletResult]) -> Option<CloudError> {
    let errors = results.iter().filter_map(|result| result.as_ref().err());
    errors.filter_map(OperationError::cause).find(|cause| cause.is_unauthorized()).cloned()
}

/// Combines the results for droplets into one outcome. It is `Done` if all of them have succeeded,
/// `Refused` if all errors are refusals, and `Failed` otherwise.
pub(super) fn summarize<'a>(results: impl IntoIterator<Item = &'a DropletResult>) -> Outcome {
    let results: Vec<&DropletResult> = results.into_iter().collect();
    let text = describe_results(results.iter().copied());

    let errors: Vec<&OperationError> =
        results.iter().filter_map(|result| result.as_ref().err()).collect();
    if errors.is_empty() {
        Outcome::Done(text)
    } else if errors.iter().all(|error| error.is_refusal()) {
        Outcome::Refused(text)
    } else {
        Outcome::Failed(text)
    }
}

fn describe_results<'a>(results: impl IntoIterator<Item = &'a DropletResult>) -> Message {
    let mut summary = Summary::default();
    for result in results {
        match result {
            Ok(done) if done.has_remark() => summary.add_text(done.text().into()),
            Ok(done) => summary.add_to_group(done),
            Err(stop) => summary.add_text(stop.message()),
        }
    }
    summary.into_message()
}

#[derive(Default)]
struct Summary<'a> {
    groups: Vec<Group<'a>>,
    /// Errors, and results with a remark.
    texts: Vec<Message>,
}

/// Droplets with the same result, which share a clause.
struct Group<'a> {
    what: ResultText,
    version: Option<&'a String>,
    names: Vec<&'a Advice>,
}

impl<'a> Summary<'a> {
    fn add_to_group(&mut self, done: &'a Done) {
        let what = done.what;
        let version = done.version.as_ref();
        match self.groups.iter_mut().find(|group| group.what == what && group.version == version) {
            Some(group) => group.names.push(&done.name),
            None => self.groups.push(Group { what, version, names: vec![&done.name] }),
        }
    }

    fn add_text(&mut self, text: Message) {
        // Several clones can fail for the same reason.
        if !self.texts.contains(&text) {
            self.texts.push(text);
        }
    }

    fn into_message(self) -> Message {
        let groups =
            self.groups.iter().map(|group| group.what.describe(&group.names, group.version));
        groups.map(Message::new).chain(self.texts).reduce(Message::and_clause).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_remains_after_a_failure_is_not_in_the_headline() {
        let failure = OperationError::failed(FailureClass::Api, "interrupted").and(how_to_finish());
        let results = [Ok(Done::sentence("web001 is serving".to_owned())), Err(failure)];
        let message = describe_results(&results);
        assert_eq!(message.headline, "web001 is serving; interrupted");
        assert_eq!(message.after_headline(), format!(" {}.", how_to_finish().plain()));
    }

    #[test]
    fn a_summary_says_what_was_done_and_what_was_not() {
        const SERVING: ResultText = ResultText::new(["is serving", "are serving"]);
        const REMOVED: ResultText = ResultText::new(["was removed", "were removed"]);
        let serving = |name| Ok(Done::new(name, SERVING));
        let removed = |name| Ok(Done::new(name, REMOVED));
        assert_eq!(summarize(&[serving("web001")]), Outcome::Done("web001 is serving".into()));
        let done = [serving("web001"), removed("web003"), serving("web002")];
        assert_eq!(
            summarize(&done),
            Outcome::Done("web001, web002 are serving; web003 was removed".into())
        );
        let refused = || Err(Refusal::AtMinimum { min: 2 }.into());
        let partly = [removed("web003"), refused()];
        let text = "web003 was removed; the minimum of 2 serving droplets is reached";
        assert_eq!(summarize(&partly), Outcome::Refused(text.into()));
        let failed = || Err(OperationError::failed(FailureClass::Api, "the API failed"));
        let remark = Some("its health is unknown".to_owned());
        let failures =
            [refused(), failed(), failed(), Ok(Done::new("web004", SERVING).and(remark))];
        let text = "the minimum of 2 serving droplets is reached; the API failed; web004 is \
                    serving (its health is unknown)";
        assert_eq!(summarize(&failures), Outcome::Failed(text.into()));
    }
}
