//! `hosts`: lists the droplets that a deploy has to reach, for other tools. A list that may be
//! incomplete is an error.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::net::IpAddr;
use std::sync::Arc;

use clap::{Args, ValueEnum};
use serde_json::{Map, Value, json};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::app::program::console::{Console, pretty, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::lookup::Lookup;
use crate::app::program::session::Session;
use crate::app::program::subject::{Subject, WatchedGroup};
use crate::control::next::{Attempts, Goal, Next, Situation, has_open_outcome, next};
use crate::control::worker::{Driver, DriverError};
use crate::io::ssh::{Routes, Ssh, SshError};
use crate::model::cluster::{
    Advice, Droplet, GroupId, Health, Manager, Member, Observation, Problem, Resources, Role,
    Stage, Tag, TagValue, advise, is_unknown_tag, owning_cluster, short_list,
};
use crate::model::policy::Refusal;
use crate::util::advice::dropscale;
use crate::util::text::escape;

#[derive(Debug, Clone, Args)]
pub struct HostsArgs {
    /// What to print [default: addresses, or with --output a document]
    #[arg(long)]
    format: Option<HostsFormat>,
    /// Wait for a running operation, so that a clone that is being added is listed
    #[arg(long)]
    wait: bool,
    /// Any droplet, load balancer, Autoscale Pool or tag of the account [default: the cluster]
    pub name: Option<String>,
}

impl HostsArgs {
    pub fn target(&self) -> Lookup<'_> {
        Lookup::named(self.name.as_deref(), &[])
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum HostsFormat {
    /// One address on each line
    Addresses,
    /// The same as --output json
    Json,
    /// The output of an inventory script
    Ansible,
    /// A file for ssh -F, or for Include
    SshConfig,
}

struct ListedHost<'a> {
    member: &'a Member,
    /// A name for the host that is unique, and safe to use in the files of other tools.
    alias: String,
    address: IpAddr,
}

pub async fn run(
    args: &HostsArgs,
    subject: Subject<'_>,
    console: Console,
) -> Result<Exit, Failure> {
    let observation = read(args.wait, subject, console).await?;
    let ssh = &subject.config().ssh;
    let members = choose(&observation, subject).await?;
    let hosts = describe(&members, ssh)?;

    let off: Vec<&&Member> = members.iter().filter(|member| member.is_off()).collect();
    if !off.is_empty() {
        console.warn(&format!(
            "listed, but powered off: {}",
            short_list(&off, |member| escape(&member.droplet.name))
        ));
    }

    let document =
        || json!({ "hosts": hosts.iter().map(|host| document(host, ssh)).collect::<Vec<_>>() });
    let addresses = || hosts.iter().map(|host| host.address.to_string() + "\n").collect::<String>();
    match args.format {
        None => console.show(document, addresses),
        Some(HostsFormat::Addresses) => console.print(&addresses()),
        Some(HostsFormat::Json) => console.document(&document()),
        Some(HostsFormat::Ansible) => console.print(&pretty(&inventory(subject, &hosts, ssh)?)),
        Some(HostsFormat::SshConfig) => console.print(&ssh_config(subject, &hosts, ssh, console)?),
    }?;
    Ok(Exit::Done)
}

/// Reads the droplets. With `waits`, first waits until no operation is working on them.
async fn read(
    waits: bool,
    subject: Subject<'_>,
    console: Console,
) -> Result<Arc<Observation>, Failure> {
    let with_health = false;
    let observation = match subject {
        Subject::Cluster(session) if waits => wait_for_cluster(session, console).await?,
        Subject::Cluster(_) => subject.read(with_health).await?.into(),
        Subject::Group(_) => read_group(waits, subject, console).await?.into(),
    };

    if let Some(lock) = observation.lock() {
        let text =
            advise!("{}. Pass --wait to wait for it", Refusal::of_lock(lock, observation.at));
        console.warn(&subject.command_flags().complete(text));
    }
    Ok(observation)
}

async fn wait_for_cluster(
    session: &Session,
    console: Console,
) -> Result<Arc<Observation>, Failure> {
    let first = Arc::new(session.observer().read().await?);
    let mut controller = session.controller();
    let say =
        |text: &Advice| console.note(&safe(&session.command_flags.complete(text), console.style));
    let driver = Driver::new(&mut controller, &say, Arc::new(|_| {}), CancellationToken::new());
    let mut driver = driver.with_observation(Some(Arc::clone(&first)));

    let (result, _operations) = driver.pursue(&Goal::Idle).await;
    result.map_err(|error| match error {
        DriverError::Unauthorized(error) => error.into(),
        DriverError::GaveUp(why) => Failure::new(Exit::Failed, advise!("giving up: {}", why)),
        _ => Failure::new(Exit::Failed, "stopped"),
    })?;
    Ok(driver.observation.unwrap_or(first))
}

/// Waits for the same goal as [`wait_for_cluster`], but without the driver, which needs a cluster's
/// controller.
async fn read_group(
    waits: bool,
    subject: Subject<'_>,
    console: Console,
) -> Result<Observation, Failure> {
    let spec = subject.spec();
    let with_health = false;
    let mut attempts = Attempts::default();
    let mut reported_kind = None;
    loop {
        let mut observation = subject.read(with_health).await?;
        recognize_clusters(&mut observation);
        if !waits {
            return Ok(observation);
        }

        let situation = Situation { observation: &observation, spec, policy: subject.policy() };
        let answer = next(&Goal::Idle, situation, &attempts);
        let Next::Wait(delay) = &answer else { return Ok(observation) };

        // The wait is only explained again when its cause changes.
        let kind = discriminant(delay);
        if reported_kind != Some(kind) {
            reported_kind = Some(kind);
            let text = subject.command_flags().complete(answer.describe(situation));
            console.note(&safe(&text, console.style));
        }
        let interval = observation.refresh_interval(spec.timing.step_poll * 2);
        attempts.record_wait(&answer, interval);
        sleep(interval).await;
    }
}

/// Finds clones and locks from the tags alone, for a group that has no configuration.
fn recognize_clusters(observation: &mut Observation) {
    for member in &mut observation.members {
        if member.droplet.tags.iter().any(|tag| owning_cluster(tag).is_some()) {
            member.role = Role::Clone;
        }
        for tag in member.droplet.tags.iter().filter_map(|tag| Tag::parse(tag)) {
            if let TagValue::Lock(lock) = tag.value {
                observation.locks.push(lock);
            }
        }
    }
}

/// Leaves out the clones whose removal has started. A deploy would start their workers again, just
/// before they are deleted.
async fn choose<'a>(
    observation: &'a Observation,
    subject: Subject<'_>,
) -> Result<Vec<&'a Member>, Failure> {
    let session = match subject {
        Subject::Cluster(session) => session,
        Subject::Group(watched) => return choose_in_group(observation, watched).await,
    };
    observation.require_base(session.spec()).map_err(Refusal::from)?;

    let is_listed = |member: &&Member| member.role != Role::Guest && !member.stage().is_going();
    let members: Vec<&Member> = observation.members.iter().filter(is_listed).collect();
    // A tag of a newer version could say that a clone is being removed.
    if let Some(tag) =
        members.iter().flat_map(|member| &member.droplet.tags).find(|tag| is_unknown_tag(tag))
    {
        return Err(Refusal::from(Problem::UnknownTag { tag: tag.clone() }).into());
    }

    // A clone that the load balancer has confirmed serves, even if it still has its pending tag.
    let is_confirmed =
        |clone: &Member| observation.handover(clone).is_open() && clone.health == Health::Healthy;
    let pending: Vec<&&Member> =
        members.iter().filter(|it| it.is_pending() && !is_confirmed(it)).collect();
    if pending.is_empty() {
        return Ok(members);
    }

    let names = short_list(&pending, |member| escape(&member.droplet.name));
    let is_under_way = observation.lock().is_some() || has_open_outcome(observation);
    let advice = if is_under_way {
        "Pass --wait".into()
    } else {
        advise!("Run {} to finish that", dropscale("doctor --fix"))
    };
    Err(Failure::new(
        Exit::Refused,
        advise!("the list would be incomplete while clones are being added ({names}). {}", advice),
    ))
}

async fn choose_in_group<'a>(
    observation: &'a Observation,
    watched: &WatchedGroup,
) -> Result<Vec<&'a Member>, Failure> {
    // A drain script asks for the address of the droplet that is being removed.
    let is_listed = |member: &&Member| watched.group.id.is_droplet() || !member.stage().is_going();
    let members: Vec<&Member> = observation.members.iter().filter(is_listed).collect();

    let is_cluster = matches!(watched.group.manager, Some(Manager::Dropscale(_)));
    let problem = if watched.may_lack_droplets {
        "may have droplets that cannot be read"
    } else if observation.members.is_empty() {
        "has no droplets"
    } else if members.is_empty() {
        "has only droplets that are being removed"
    } else if is_cluster && !has_all_clones(&watched.group.id, &watched.resources().await) {
        "is a cluster of dropscale. Only its configuration tells which droplets a deploy has to \
         reach"
    } else {
        return Ok(members);
    };
    Err(Failure::new(Exit::Failed, format!("{} {problem}", escape(&watched.group.name))))
}

/// Returns true if the group is sure to include all clones. A detached clone is outside its load
/// balancer, and has also lost the cluster's tag if the load balancer selects by that.
fn has_all_clones(group: &GroupId, resources: &Resources) -> bool {
    let GroupId::Tag(tag) = group else { return group.is_droplet() };
    !resources.droplets.values().any(|droplet| is_clone_without_tag(droplet, tag))
}

/// Returns true for a clone that has lost the cluster's tag and is not being removed.
fn is_clone_without_tag(droplet: &Droplet, cluster_tag: &str) -> bool {
    let mut owners = droplet.tags.iter().filter_map(|tag| owning_cluster(tag));
    let is_clone = owners.any(|owner| owner.eq_ignore_ascii_case(cluster_tag));
    let is_being_removed = Stage::of_operation(droplet).is_some_and(Stage::is_going);
    is_clone && !droplet.has_tag(cluster_tag) && !is_being_removed
}

fn describe<'a>(members: &[&'a Member], ssh: &Ssh) -> Result<Vec<ListedHost<'a>>, Failure> {
    let mut counts = BTreeMap::<String, usize>::new();
    for member in members {
        *counts.entry(member.droplet.name.to_lowercase()).or_default() += 1;
    }

    let mut hosts = Vec::new();
    for member in members {
        let Droplet { name, id, .. } = &member.droplet;
        let is_unique = counts[&name.to_lowercase()] == 1;
        let alias = if !is_safe_alias(name) {
            format!("droplet-{id}")
        } else if is_unique {
            name.clone()
        } else {
            format!("{name}-{id}")
        };
        let address = ssh.address_of(&member.droplet).map_err(|error| failure(member, &error))?;
        hosts.push(ListedHost { member, alias, address });
    }
    Ok(hosts)
}

fn is_safe_alias(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c))
}

fn failure(member: &Member, error: &SshError) -> Failure {
    Failure::new(Exit::Failed, format!("{}: {error}", escape(&member.droplet.name)))
}

fn document(ListedHost { member, address, .. }: &ListedHost<'_>, ssh: &Ssh) -> Value {
    let droplet = &member.droplet;
    let private_ip =
        droplet.addresses.iter().find(|address| !address.public).map(|address| &address.ip);
    json!({
        "name": droplet.name,
        "id": droplet.id,
        "address": address,
        "user": ssh.user,
        "public_ip": droplet.public_ip(),
        "private_ip": private_ip,
        "role": member.role,
        "stage": member.stage_word(),
    })
}

fn host_key_options(host: &ListedHost<'_>, ssh: &Ssh) -> Result<Vec<String>, Failure> {
    ssh.host_key_options(&host.member.droplet).map_err(|error| failure(host.member, &error))
}

fn inventory(subject: Subject<'_>, hosts: &[ListedHost<'_>], ssh: &Ssh) -> Result<Value, Failure> {
    let is_one_droplet =
        matches!(subject, Subject::Group(watched) if watched.group.id.is_droplet());
    let name = &subject.spec().name;
    let group: String =
        name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();

    let mut variables = Map::new();
    for host in hosts {
        // Ansible would select a host with a group's name instead of the group. That is harmless if
        // only this droplet was asked for, and then its `host_vars` need the name.
        let has_group_name = [&group, "all", "ungrouped"].contains(&host.alias.as_str());
        let alias = if has_group_name && !is_one_droplet {
            format!("{}-{}", host.alias, host.member.droplet.id)
        } else {
            host.alias.clone()
        };
        variables.insert(alias, ansible_variables(host, ssh)?);
    }

    let aliases: Vec<&String> = variables.keys().collect();
    Ok(json!({ group: { "hosts": aliases }, "_meta": { "hostvars": variables } }))
}

fn ansible_variables(host: &ListedHost<'_>, ssh: &Ssh) -> Result<Value, Failure> {
    let options: Vec<String> =
        host_key_options(host, ssh)?.iter().map(|option| format!("-o {option}")).collect();
    let extra_args = options.join(" ");

    // `ansible_ssh_common_args` is left to the user, who may need it for a jump host.
    Ok(json!({
        "ansible_host": host.address,
        "ansible_user": ssh.user,
        "droplet_id": host.member.droplet.id,
        "ansible_ssh_extra_args": extra_args,
        "ansible_sftp_extra_args": extra_args,
        "ansible_scp_extra_args": extra_args,
    }))
}

fn ssh_config(
    subject: Subject<'_>,
    hosts: &[ListedHost<'_>],
    ssh: &Ssh,
    console: Console,
) -> Result<String, Failure> {
    let mut routes = Routes::default();
    for host in hosts {
        routes
            .add(ssh, &host.member.droplet, &host.alias)
            .map_err(|error| failure(host.member, &error))?;
    }

    if routes.is_incomplete {
        let command = subject.command_flags().command("ssh");
        console.warn(&format!(
            "`ssh -G` failed, so your jump hosts, ports and keys are missing. `{command}` shows \
             the error"
        ));
    }
    Ok(routes.text())
}
