//! Describes what a watch of the responses has found, and where the droplets that may have caused
//! the errors are now.

use super::{Place, ResponseWatch};
use crate::model::cluster::{
    Advice, Droplet, Message, Observation, Remedy, Role, advise, short_list,
};
use crate::model::findings::{ErrorRise, ErrorShares};

impl ResponseWatch {
    /// Says what the watch waits for.
    pub fn describe_wait(&self, observation: &Observation) -> String {
        match self.shares() {
            Some(shares) => format!(
                "waiting to see whether the errors last: {}, and {}",
                describe_service(&self.suspects(observation)),
                describe_shares(shares)
            ),
            None => format!(
                "waiting for the next count of server errors, now that {}",
                describe_service(&Vec::from_iter(self.last_droplets()))
            ),
        }
    }

    pub(super) fn describe_unknown(&self) -> String {
        let why = match &self.wait.error {
            Some(error) => format!("cannot be read: {error}"),
            None => "are late or missing".to_owned(),
        };
        format!("server errors are unknown, because the responses {why}")
    }

    pub fn describe_untested(&self) -> Advice {
        let names = names(&Vec::from_iter(self.last_droplets()));
        advise!(
            "without `clone.check`, nothing shows that {} works: {}",
            names,
            self.describe_unknown()
        )
    }

    /// Says that a watched droplet no longer serves, with any rise in errors before that.
    pub fn describe_departure(&self, current: &Observation) -> Option<Message> {
        let departures = self.departures(current).map(|droplet| describe_place(droplet, current));
        let departures: Vec<String> = departures.collect();
        if departures.is_empty() {
            return None;
        }
        let waited =
            || format!("while dropscale waited for the responses, {}", departures.join(", and "));
        Some(self.describe_rise("", current, Some(current)).unwrap_or_else(|| waited().into()))
    }

    /// Says that the errors have risen, and have not been seen to end. `known` is the last known
    /// state of the cluster. `current` is its state after the wait, if that could be read.
    pub fn describe_failure(&self, known: &Observation, current: Option<&Observation>) -> Message {
        let is_open = matches!(self.wait.rise, ErrorRise::Open(_));
        let ending = if is_open { ", and then the responses have stopped" } else { "" };
        self.describe_rise(ending, known, current).unwrap_or_default()
    }

    /// Says why the wait has ended early, and that the errors had risen before. Returns `None` if
    /// they had not risen.
    pub fn describe_early_end(
        &self,
        why: impl Into<Advice>,
        known: &Observation,
        current: Option<&Observation>,
    ) -> Option<Message> {
        Some(self.describe_rise("", known, current)?.after(why.into().then(". Before that, ")))
    }

    /// Says that the newest sample has more errors than before an addition. The new clones are only
    /// suspected if the load does not explain that.
    pub fn describe_rise_with_addition(&self, observation: &Observation) -> Option<Message> {
        let all = self.all_samples();
        let samples = self.divide(&all, observation);
        let message = Message::new(describe_shares(samples.newest_rise()?));
        if samples.may_be_overloaded() {
            return Some(message.and("The cluster may be overloaded"));
        }

        let clones = self.last_droplets();
        let command = observation.command_for("detach", clones.first()?);
        let advice = if let [clone] = clones {
            advise!("If {} fails its requests, take it out with {}", clone.name, command)
        } else {
            advise!(
                "If the new clones fail their requests, take each of them out, starting with {}",
                command
            )
        };
        Some(message.and(advice))
    }

    fn describe_rise(
        &self,
        ending: &str,
        known: &Observation,
        current: Option<&Observation>,
    ) -> Option<Message> {
        let shares = describe_shares(self.shares()?);
        let suspects = self.suspects(known);
        let verb = if self.occasion.adds_clone() { "joined" } else { "returned" };
        let mut message =
            Message::new(advise!("{shares} after {} {verb}{ending}", names(&suspects)));

        let mut serving = suspects.clone();
        let mut has_departures = false;
        if let Some(current) = current {
            for droplet in self.departures(current) {
                message = message.and(describe_place(droplet, current));
                serving.retain(|suspect| suspect.id != droplet.id);
                has_departures = true;
            }
        }
        // Don't advise detaching a new clone, because the command that added it decides whether it
        // stays.
        if self.occasion.adds_clone() {
            return Some(message);
        }
        let Some(first) = serving.first() else { return Some(message) };

        let is_one = serving.len() == 1;
        let subject = match (has_departures, is_one) {
            (true, _) => names(&serving),
            (false, true) => "It".into(),
            (false, false) => "They".into(),
        };
        let predicate = match (current, is_one) {
            (None, _) => "may still get",
            (Some(_), true) => "still gets",
            (Some(_), false) => "still get",
        };
        let command = known.command_for("detach", first);
        let advice = if is_one {
            let is_clone = known.member(first.id).is_some_and(|it| it.role == Role::Clone);
            let remedy = if is_clone { Remedy::Detach(first.id) } else { Remedy::Command(command) };
            Advice::new("If it is the cause, take it out: ").run(remedy)
        } else {
            advise!("Take each of them out, starting with {}", command)
        };
        Some(message.and(advise!("{} {predicate} requests", subject)).and(advice))
    }
}

/// Lists all names, because each of these droplets may need attention.
fn names(droplets: &[&Droplet]) -> Advice {
    Advice::names(droplets.iter().map(|droplet| &droplet.name))
}

fn describe_place(droplet: &Droplet, observation: &Observation) -> String {
    let place = match Place::of(droplet, observation) {
        Place::Serving => "still gets requests",
        Place::Unhealthy => "no longer passes its health check",
        Place::Off => "was powered off",
        Place::Outside => "was taken out",
        Place::Removed => "was removed",
    };
    format!("{} {place}", droplet.name)
}

fn describe_service(droplets: &[&Droplet]) -> String {
    let names = short_list(droplets, |droplet| droplet.name.clone());
    let verb = if droplets.len() == 1 { "gets" } else { "get" };
    format!("{names} {verb} requests")
}

fn describe_shares(shares: ErrorShares) -> String {
    format!(
        "server errors rose from {:.1}% to {:.1}% of all responses",
        shares.before * 100.0,
        shares.since * 100.0
    )
}
