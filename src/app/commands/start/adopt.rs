//! `adopt`: lets dropscale manage droplets that it did not create. They get the ownership tag that
//! its clones have.

use std::collections::BTreeSet;
use std::fmt::Write;

use clap::Args;
use serde_json::{Value, json};

use crate::app::commands::find::find_member;
use crate::app::commands::scaling::scale::confirm;
use crate::app::commands::text::{self, TextTable, plain};
use crate::app::program::console::{Console, Style, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::planned;
use crate::app::program::options::OutputFormat;
use crate::app::program::session::Session;
use crate::control::scaling::{AdoptError, adopt, check_adoptable, operation_tags};
use crate::io::cloud::{ApiRequest, Cloud};
use crate::model::cluster::{
    ClusterSpec, Droplet, Observation, Role, advise, clone_number, elapsed, format_duration,
};
use crate::model::policy::Refusal;
use crate::util::advice;
use crate::util::amount::plural;
use crate::util::ink::Ink;

#[derive(Debug, Clone, Default, Args)]
pub struct AdoptArgs {
    /// Names or IDs of droplets in the cluster [default: all that look like clones]
    #[arg(value_name = "NAME|ID")]
    pub names: Vec<String>,
    /// Do not ask for confirmation. Required without a terminal
    #[arg(short, long)]
    pub(crate) yes: bool,
}

struct Adoption<'a> {
    droplet: &'a Droplet,
    result: Result<(), Failure>,
}

/// Why a droplet that looks like a clone is only adopted by name. A person may have set it up, and
/// it may hold the only copy of something.
#[derive(Debug, Clone, Copy, thiserror::Error)]
enum Doubt {
    #[error("it has a volume")]
    Volume,
    #[error("it comes from a public image")]
    PublicImage,
    #[error(
        "it does not come from the cluster's snapshot, and may have a volume, which only a token \
         with the scope block_storage:read can see"
    )]
    UnknownVolumes,
}

impl Doubt {
    fn about(droplet: &Droplet, observation: &Observation, sees_volumes: bool) -> Option<Self> {
        if droplet.looks_hand_built() {
            return Some(if droplet.has_volumes { Self::Volume } else { Self::PublicImage });
        }
        if !sees_volumes && !is_from_snapshot(droplet, observation) {
            return Some(Self::UnknownVolumes);
        }
        None
    }
}

impl From<AdoptError> for Failure {
    fn from(error: AdoptError) -> Self {
        match error {
            AdoptError::Refused(reason) => Self::new(Exit::Refused, reason),
            AdoptError::Cloud(error) => error.into(),
        }
    }
}

/// Shows the droplets, asks for confirmation, and adopts them.
pub async fn run(args: &AdoptArgs, session: &Session, console: Console) -> Result<Exit, Failure> {
    let spec = session.spec();
    let cloud = &session.cloud.strict();
    let mut observer = session.observer();
    let observation = observer.read().await?;
    check_idle(&observation, spec)?;

    let droplets = if args.names.is_empty() {
        select_unnamed(&observation, session, console).await
    } else {
        select_named(&observation, spec, &args.names)?
    };
    if droplets.is_empty() {
        let text =
            "Nothing to adopt. To adopt a droplet that does not look like a clone, pass its name.";
        console.show(
            || json!({ "success": true, "msg": text, "droplets": [] }),
            || format!("{text}\n"),
        )?;
        return Ok(Exit::Done);
    }
    if session.dry_run {
        return show_dry_run(&droplets, &observation, spec, console);
    }
    if session.config.read_only {
        return Err(Refusal::ReadOnly.into());
    }

    show_plan(&droplets, &observation, session.policy().max, console)?;
    confirm(args.yes, &format!("Adopt {}?", plural(droplets.len(), "droplet")), console)?;

    // An operation may have started while the question was open.
    let observation = observer.read().await?;
    check_idle(&observation, spec)?;

    cloud.create_tag(&spec.ownership_tag()).await?;
    let mut adoptions = Vec::new();
    for droplet in droplets {
        let result = adopt(cloud, spec, &observation, droplet.id).await.map_err(Failure::from);
        adoptions.push(Adoption { droplet, result });
    }
    report(&adoptions, console)
}

/// Returns the droplets that look like clones, and warns of those among them that are left out.
async fn select_unnamed<'a>(
    observation: &'a Observation,
    session: &Session,
    console: Console,
) -> Vec<&'a Droplet> {
    let candidates = find_candidates(observation, session.spec());
    if candidates.is_empty() {
        return candidates;
    }
    let sees_volumes = session.client.check_volume_scope().await.is_ok();

    let mut selected = Vec::new();
    for droplet in candidates {
        let Some(doubt) = Doubt::about(droplet, observation, sees_volumes) else {
            selected.push(droplet);
            continue;
        };
        let argument = droplet.argument_among(observation.members.iter().map(|it| &it.droplet));
        let text = advise!(
            "{} is left out, because {doubt}. If dropscale may delete it, run {}",
            droplet.name,
            advice::command(["adopt", &argument])
        );
        console.warn(&safe(&session.command_flags.complete(text), console.style));
    }

    if !selected.is_empty() && !sees_volumes {
        console.warn(
            "cannot see volumes, which needs the scope block_storage:read. Check that these \
             droplets have none",
        );
    }
    selected
}

fn show_dry_run(
    droplets: &[&Droplet],
    observation: &Observation,
    spec: &ClusterSpec,
    console: Console,
) -> Result<Exit, Failure> {
    let requests = requests(droplets, spec);
    console.show(
        || planned(&json!({ "droplets": documents(droplets), "requests": requests })),
        || table(droplets, observation, console.style) + &text::requests(&requests, console.style),
    )?;
    Ok(Exit::Done)
}

/// Lists the droplets, and warns about the consequences of adopting them.
fn show_plan(
    droplets: &[&Droplet],
    observation: &Observation,
    max: usize,
    console: Console,
) -> Result<(), Failure> {
    if console.format == OutputFormat::Text {
        console.print(&table(droplets, observation, console.style))?;
        let surplus = surplus(droplets, observation, max);
        if surplus > 0 {
            console.warn(&format!(
                "the cluster will be {} above its maximum, so dropscale will remove that many",
                plural(surplus, "droplet")
            ));
        }
    }

    for droplet in droplets.iter().filter(|droplet| droplet.finishing().is_some()) {
        console.warn(&format!(
            "`clone.drain` may have stopped the workers on {}. Start them again",
            droplet.name
        ));
    }
    Ok(())
}

/// Refuses while an operation runs. Also refuses if the base droplet is not found, because its lock
/// cannot be seen then, and any droplet could be the base.
fn check_idle(observation: &Observation, spec: &ClusterSpec) -> Result<(), Refusal> {
    observation.require_base(spec)?;
    observation.require_known_tags()?;
    if let Some(lock) = observation.lock() {
        return Err(Refusal::of_lock(lock, observation.at));
    }
    Ok(())
}

/// Returns the droplets with these names or IDs.
fn select_named<'a>(
    observation: &'a Observation,
    spec: &ClusterSpec,
    names: &[String],
) -> Result<Vec<&'a Droplet>, Failure> {
    let mut selected = BTreeSet::new();
    for name in names {
        let droplet = &find_member(observation, name, Role::Guest)?.droplet;
        if let Err(reason) = check_adoptable(droplet, observation.base, spec) {
            let text = format!("cannot adopt {}: {reason}", droplet.name);
            return Err(Failure::new(Exit::Refused, text));
        }
        selected.insert(droplet.id);
    }
    let all = observation.members.iter().map(|member| &member.droplet);
    Ok(all.filter(|droplet| selected.contains(&droplet.id)).collect())
}

/// Returns by how many droplets the cluster will exceed `max` after adopting these.
fn surplus(adopted: &[&Droplet], observation: &Observation, max: usize) -> usize {
    let managed = observation.members.iter().filter(|member| {
        let is_adopted = adopted.iter().any(|droplet| droplet.id == member.droplet.id);
        let will_be_clone = member.role == Role::Clone || is_adopted;
        member.role == Role::Base || (will_be_clone && member.is_in_rotation())
    });
    managed.count().saturating_sub(max + usize::from(observation.is_base_beside_maximum()))
}

/// Returns the unmanaged droplets that have the image or the name of a clone.
fn find_candidates<'a>(observation: &'a Observation, spec: &ClusterSpec) -> Vec<&'a Droplet> {
    let all = observation.members.iter().map(|member| &member.droplet);
    all.filter(|droplet| looks_like_clone(droplet, observation, spec)).collect()
}

fn looks_like_clone(droplet: &Droplet, observation: &Observation, spec: &ClusterSpec) -> bool {
    let is_named_like_one = clone_number(&spec.clone_prefix, &droplet.name).is_some();
    (is_from_snapshot(droplet, observation) || is_named_like_one)
        && !droplet.is_protected(spec)
        && check_adoptable(droplet, observation.base, spec).is_ok()
}

fn is_from_snapshot(droplet: &Droplet, observation: &Observation) -> bool {
    match (&droplet.image, &observation.snapshot) {
        (Some(image), Some(snapshot)) => image.id == snapshot.id,
        _ => false,
    }
}

fn requests(droplets: &[&Droplet], spec: &ClusterSpec) -> Vec<ApiRequest> {
    let ownership = spec.ownership_tag();
    let mut requests = vec![ApiRequest::create_tag(&ownership)];
    for droplet in droplets {
        requests
            .extend(operation_tags(droplet).map(|tag| ApiRequest::untag_droplet(tag, droplet.id)));
        requests.push(ApiRequest::tag_droplet(&ownership, droplet.id));
    }
    requests
}

fn documents(droplets: &[&Droplet]) -> Vec<Value> {
    let document = |droplet: &&Droplet| {
        json!({
            "id": droplet.id,
            "name": droplet.name,
            "image": droplet.image.as_ref().map(|image| &image.name),
            "created_at": droplet.created_at,
            "monthly": droplet.size.price.map(|price| price.monthly),
        })
    };
    droplets.iter().map(document).collect()
}

/// Returns the table of droplets, with a sentence on what adopting them means.
fn table(droplets: &[&Droplet], observation: &Observation, style: Style) -> String {
    let mut table =
        TextTable::new(&["DROPLET", "ID", "IMAGE", "AGE", "PRICE"]).fitted("IMAGE", &["ID"]);
    for droplet in droplets {
        let image = droplet.image.as_ref().map_or("unknown", |image| &image.name);
        table.row(vec![
            plain(safe(&droplet.name, style)),
            plain(droplet.id.to_string()),
            plain(safe(image, style)),
            plain(format_duration(elapsed(droplet.created_at, observation.at))),
            plain(text::price(droplet.size.price)),
        ]);
    }

    let meaning = "dropscale manages adopted droplets like clones that it created: it may delete \
                   them when it scales down.";
    format!("{}\n{meaning}\n", table.render(style))
}

fn report(adoptions: &[Adoption<'_>], console: Console) -> Result<Exit, Failure> {
    let first_failure = adoptions.iter().find_map(|adoption| adoption.result.as_ref().err());
    let exit = first_failure.map_or(Exit::Done, |failure| failure.exit);
    let adopted = adoptions.iter().filter(|adoption| adoption.result.is_ok()).count();
    let message = format!("Adopted {adopted} of {}", plural(adoptions.len(), "droplet"));

    let droplets: Vec<Value> = adoptions.iter().map(adoption_document).collect();
    console.show(
        || json!({ "success": exit == Exit::Done, "msg": message, "droplets": droplets }),
        || format!("{message}\n{}", list_failures(adoptions, console.style)),
    )?;
    Ok(exit)
}

fn adoption_document(Adoption { droplet, result }: &Adoption<'_>) -> Value {
    let error = result.as_ref().err().and_then(|failure| failure.message.as_ref());
    json!({ "id": droplet.id, "name": droplet.name, "adopted": result.is_ok(), "error": error })
}

fn list_failures(adoptions: &[Adoption<'_>], style: Style) -> String {
    let mut text = String::new();
    for Adoption { droplet, result } in adoptions {
        let Err(failure) = result else { continue };
        let reason = failure.message.clone().unwrap_or_default().plain();
        let line = safe(&format!("{} ({}): {reason}", droplet.name, droplet.id), style);
        let _ = writeln!(text, "{}: {line}", style.paint(Ink::Bad, "failed"));
    }
    text
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::control::scaling::tests::spec;
    use crate::model::cluster::{DropletId, Image, Member, PROTECT_TAG, ownership_tag};

    fn image(id: u64) -> Image {
        Image { id, name: format!("image {id}"), ..Image::default() }
    }

    /// The base droplet, two droplets that look like clones, and some that do not or must not be
    /// adopted.
    fn observation() -> Observation {
        let tagged = |id, name, tags: &[&str]| {
            let mut droplet = Droplet::example(id, name);
            droplet.tags.extend(tags.iter().map(|tag| (*tag).to_owned()));
            droplet
        };
        let droplets = [
            tagged(1, "web-base", &[]),
            tagged(2, "web001", &[]),
            Droplet { image: Some(image(77)), ..tagged(3, "renamed", &[]) },
            Droplet { image: Some(image(5)), ..tagged(4, "db", &[]) },
            tagged(5, "web002", &[PROTECT_TAG]),
            tagged(6, "web003", &[&spec().ownership_tag()]),
            tagged(7, "web004", &[&ownership_tag("shop", "web")]),
        ];
        let mut observation = Observation::empty(Timestamp::UNIX_EPOCH);
        observation.base = Some(DropletId(1));
        observation.snapshot = Some(image(77));
        observation.members = droplets
            .map(|d| Member::new(d.clone(), d.role(&spec(), observation.base), true))
            .into();
        observation
    }

    fn selected(names: &[&str]) -> Result<Vec<u64>, String> {
        let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
        let observation = observation();
        let droplets = select_named(&observation, &spec(), &names)
            .map_err(|failure| failure.message.unwrap().plain())?;
        Ok(droplets.iter().map(|droplet| droplet.id.0).collect())
    }

    #[test]
    fn without_names_the_droplets_that_look_like_clones_are_selected() {
        let observation = observation();
        let candidates = find_candidates(&observation, &spec());
        assert_eq!(candidates.iter().map(|droplet| droplet.id.0).collect::<Vec<_>>(), [2, 3]);
    }

    #[test]
    fn adopting_more_droplets_than_the_maximum_leaves_a_surplus() {
        let observation = observation();
        let adopted: Vec<&Droplet> = observation.members[1..4].iter().map(|m| &m.droplet).collect();
        // The base droplet, a clone, and the three.
        assert_eq!([3, 5, 9].map(|max| surplus(&adopted, &observation, max)), [2, 0, 0]);
    }

    #[test]
    fn with_names_exactly_these_guests_are_selected() {
        assert_eq!(selected(&["db", "2", "web001"]), Ok(vec![2, 4]));
        assert_eq!(selected(&["web002"]), Ok(vec![5]));
        for (name, reason) in [
            ("web-base", "cannot adopt web-base: it is the base droplet"),
            ("web003", "cannot adopt web003: dropscale manages it already"),
            ("web004", "cannot adopt web004: it is a clone of another cluster"),
        ] {
            assert_eq!(selected(&["db", name]), Err(reason.to_owned()));
        }
        assert!(selected(&["wbe001"]).unwrap_err().ends_with("did you mean \"web001\"?"));
    }
}
