//! Finds the droplets that a command line names.

use std::collections::BTreeSet;

use futures::stream::{self, Stream};
use jiff::Timestamp;
use tokio::time::sleep;

use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::choose_droplet;
use crate::app::program::subject::Subject;
use crate::config::When;
use crate::control::worker::Outage;
use crate::io::cloud::Cloud;
use crate::model::cluster::{
    DropletId, Health, Member, Observation, Problem, Role, ToAdvice, advise, short_list,
};
use crate::model::policy::Schedule;
use crate::util::advice::dropscale;
use crate::util::suggest::did_you_mean;
use crate::util::text::escape;

/// The word in `--on` for the droplets that fail their health check.
pub const UNHEALTHY: &str = "unhealthy";

pub struct DropletChoice {
    /// The droplets that were named, or `None` if all are selected.
    named: Option<BTreeSet<DropletId>>,
    /// The droplets that have been unhealthy so far, or `None` unless `--on` includes `unhealthy`.
    unhealthy: Option<BTreeSet<DropletId>>,
    skips_unmanaged: bool,
}

impl DropletChoice {
    /// Reads the cluster. Health checks are only fetched for `unhealthy`, so that an outage of the
    /// metrics blocks nothing else.
    pub async fn read_cluster(
        words: &[String],
        subject: Subject<'_>,
    ) -> Result<Observation, Failure> {
        let needs_health = words.iter().any(|word| word == UNHEALTHY);
        let observation = subject.read(needs_health).await?;

        if observation.members.is_empty() {
            let text = match subject {
                Subject::Cluster(session) => {
                    Problem::UnusedTag { tag: session.spec().tag.clone() }.to_advice()
                }
                Subject::Group(watched) => advise!("{} has no droplets", watched.group.name),
            };
            return Err(Failure::new(Exit::Usage, text));
        }
        if needs_health && observation.members.iter().all(|member| member.health == Health::Unknown)
        {
            return Err(Failure::new(
                Exit::Failed,
                "the health of the droplets is unknown. Pass their names instead",
            ));
        }
        Ok(observation)
    }

    /// Finds the droplets that the words name. Without any, all droplets are selected.
    pub fn new(
        words: &[String],
        observation: &Observation,
        subject: Subject<'_>,
    ) -> Result<Self, Failure> {
        let has_droplet_named_all =
            observation.members.iter().any(|member| member.droplet.name == "all");
        let selects_all = words.is_empty() || (words == ["all"] && !has_droplet_named_all);
        if selects_all {
            return Ok(Self { named: None, unhealthy: None, skips_unmanaged: false });
        }

        let mut named = BTreeSet::new();
        let mut unhealthy = None;
        for word in words {
            if word == UNHEALTHY {
                unhealthy = Some(BTreeSet::new());
            } else {
                let member =
                    find_member_in(subject.place(), observation, word.trim(), Role::Clone)?;
                named.insert(member.droplet.id);
            }
        }

        let mut choice = Self { named: Some(named), unhealthy, skips_unmanaged: false };
        choice.add_unhealthy(observation);
        Ok(choice)
    }

    /// Adds the droplets that are unhealthy now, if they are wanted. They stay selected after they
    /// recover.
    pub fn add_unhealthy(&mut self, observation: &Observation) {
        let Some(ids) = &mut self.unhealthy else { return };
        for member in &observation.members {
            if member.health == Health::Unhealthy {
                ids.insert(member.droplet.id);
            }
        }
    }

    /// Leaves out the unmanaged droplets that are not named, and prints a note about them.
    pub fn without_unmanaged(mut self, observation: &Observation, console: Console) -> Self {
        let skipped: Vec<&Member> = observation
            .members
            .iter()
            .filter(|member| self.contains(member) && self.is_unnamed_guest(member))
            .collect();
        self.skips_unmanaged = true;

        if !skipped.is_empty() {
            let names = short_list(&skipped, |member| escape(&member.droplet.name));
            console.note(&format!(
                "Skipping {names}: unmanaged droplets are only included if --on names them"
            ));
        }
        self
    }

    pub fn contains(&self, member: &Member) -> bool {
        if self.skips_unmanaged && self.is_unnamed_guest(member) {
            return false;
        }
        let Some(named) = &self.named else { return true };
        let id = &member.droplet.id;
        named.contains(id) || self.unhealthy.as_ref().is_some_and(|ids| ids.contains(id))
    }

    fn is_unnamed_guest(&self, member: &Member) -> bool {
        let is_named = self.named.as_ref().is_some_and(|ids| ids.contains(&member.droplet.id));
        member.role == Role::Guest && !is_named
    }
}

/// Returns the cluster at each refresh. While the API fails, the command continues with the
/// droplets that are known.
pub fn refreshes<'a>(
    subject: Subject<'a>,
    first: &Observation,
    console: Console,
) -> impl Stream<Item = Observation> + use<'a> {
    let interval = first.refresh_interval(subject.spec().timing.poll);
    let with_health = true;
    let observer =
        if let Subject::Cluster(session) = subject { Some(session.observer()) } else { None };

    stream::unfold(observer, move |mut observer| async move {
        let mut delay = interval;
        let mut outage = Outage::default();
        loop {
            sleep(delay).await;
            let result = match &mut observer {
                Some(observer) => observer.observe().await,
                None => Box::pin(subject.read(with_health)).await,
            };
            let error = match result {
                Ok(observation) => return Some((observation, observer)),
                Err(error) => error,
            };

            let client = subject.client();
            let retry = outage.fail(&error, client.clock().now(), client.usage(), interval);
            if retry.is_new {
                console.warn(&format!(
                    "{}. New droplets join when the API works again",
                    error.explain()
                ));
            }
            delay = retry.delay;
        }
    })
}

/// Returns the time that `--since` means. Unless it is a duration, says how it was understood.
pub fn find_start(
    since: &When,
    now: Timestamp,
    schedule: &Schedule,
    console: Console,
) -> Result<Timestamp, Failure> {
    let start = since
        .resolve_past(now, &schedule.time_zone)
        .map_err(|why| Failure::new(Exit::Usage, why))?;

    note_meaning(since, console);
    if since.duration().is_none() {
        console.note(&format!("Since {}", schedule.format(start)));
    }
    Ok(start)
}

/// Says how a time with two meanings was read.
pub fn note_meaning(time: &When, console: Console) {
    if let Some(note) = &time.note {
        console.note(note);
    }
}

/// Returns the member with this name or id. If there is none, the error suggests a similar name
/// among the droplets with this role.
pub fn find_member<'a>(
    observation: &'a Observation,
    wanted: &str,
    role: Role,
) -> Result<&'a Member, Failure> {
    find_member_in("the cluster", observation, wanted, role)
}

fn find_member_in<'a>(
    place: &str,
    observation: &'a Observation,
    wanted: &str,
    role: Role,
) -> Result<&'a Member, Failure> {
    let droplets = observation.members.iter().map(|member| &member.droplet);
    if let Some(droplet) = choose_droplet(droplets, wanted)?
        && let Some(member) = observation.member(droplet.id)
    {
        return Ok(member);
    }

    let candidates = observation.members.iter().filter(|member| member.role == role);
    let suggestion = did_you_mean(wanted, candidates.map(|member| member.droplet.name.as_str()));
    let text = advise!(
        "{wanted:?} is not in {place} ({} lists its droplets){suggestion}",
        dropscale("status")
    );
    Err(Failure::new(Exit::Usage, text))
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::model::cluster::Droplet;

    #[test]
    fn a_droplet_is_found_by_id_or_by_a_name_that_only_it_has() {
        let mut observation = Observation::empty(Timestamp::UNIX_EPOCH);
        let members = [
            (1, "base", Role::Base),
            (2, "web001", Role::Guest),
            (3, "web002", Role::Clone),
            (4, "7", Role::Guest),
        ];
        observation.members = members
            .map(|(id, name, role)| Member::new(Droplet::example(id, name), role, true))
            .into();
        observation.members.push(Member::new(Droplet::example(7, "web001"), Role::Guest, true));
        let find = |wanted| {
            find_member(&observation, wanted, Role::Clone)
                .map(|m| m.droplet.id.0)
                .map_err(|f| f.message.unwrap())
        };
        assert_eq!([find("base"), find("3"), find("7")], [Ok(1), Ok(3), Ok(7)]);
        assert_eq!(
            find("web001").unwrap_err(),
            "2 droplets are named \"web001\". Pass an ID instead: 2, 7".into()
        );
        assert!(find("web0002").unwrap_err().plain().ends_with(": did you mean \"web002\"?"));
        assert!(
            find("db").unwrap_err().plain().ends_with("(`dropscale status` lists its droplets)")
        );
    }
}
