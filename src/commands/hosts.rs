//! `hosts`: lists the droplets that a deploy has to reach, for other tools. A list that may be incomplete is an error.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::net::IpAddr;

use clap::{ArgMatches, Args, Command, FromArgMatches, ValueEnum};
use serde_json::{Map, Value, json};
use tokio::time::sleep;

use crate::cluster::{Group, Manager, Member, Observation, Problem, Role, is_unknown_tag, short_list};
use crate::policy::Refusal;
use crate::program::console::{Console, pretty};
use crate::program::exit::{Exit, Failure};
use crate::program::subject::{Subject, WatchedGroup};
use crate::ssh::{Ssh, SshError};
use crate::text::escape;

const NAME: &str = "hosts";

#[derive(Debug, Clone, Args)]
pub struct HostsArgs {
    /// What to print [default: addresses, or with --output a document]
    #[arg(long)]
    format: Option<HostsFormat>,
    /// Wait for a running operation, so that a clone that is being added is listed
    #[arg(long)]
    wait: bool,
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
    #[value(alias = "ssh_config")]
    SshConfig,
}

pub fn command() -> Command {
    HostsArgs::augment_args(Command::new(NAME)).about("List the droplets for a deploy tool, such as Ansible or Kamal")
}

/// Returns the arguments if this is the command of a command line.
pub fn args(matches: &ArgMatches) -> Option<Result<HostsArgs, clap::Error>> {
    matches.subcommand_matches(NAME).map(HostsArgs::from_arg_matches)
}

struct ListedHost<'a> {
    member: &'a Member,
    /// Unique, and safe in the files of other tools.
    alias: String,
    address: IpAddr,
}

/// Runs the command.
pub async fn run(args: &HostsArgs, subject: Subject<'_>, console: Console) -> Result<Exit, Failure> {
    let observation = read(args.wait, subject, console).await?;
    let (ssh, members) = (&subject.config().ssh, choose(&observation, subject)?);
    let hosts = describe(&members, ssh)?;
    let off: Vec<&&Member> = members.iter().filter(|member| member.is_off()).collect();
    if !off.is_empty() {
        console.warn(&format!("listed, but powered off: {}", short_list(&off, |member| escape(&member.droplet.name))));
    }
    let document = || json!({ "hosts": hosts.iter().map(|host| document(host, ssh)).collect::<Vec<_>>() });
    let addresses = || hosts.iter().fold(String::new(), |text, host| format!("{text}{}\n", host.address));
    match args.format {
        None => console.show(document, addresses),
        Some(HostsFormat::Addresses) => console.print(&addresses()),
        Some(HostsFormat::Json) => console.document(&document()),
        Some(HostsFormat::Ansible) => console.print(&pretty(&inventory(&subject.spec().name, &hosts, ssh)?)),
        Some(HostsFormat::SshConfig) => console.print(&ssh_config(&hosts, ssh)?),
    }?;
    Ok(Exit::Done)
}

/// Reads the droplets. A lock ends at the latest when it expires.
async fn read(waits: bool, subject: Subject<'_>, console: Console) -> Result<Observation, Failure> {
    let mut holder = None;
    loop {
        let observation = subject.read(false).await?;
        let Some(lock) = observation.lock() else { return Ok(observation) };
        let running = Refusal::in_flight(lock, observation.at);
        if !waits {
            console.warn(&format!("{running}. Pass --wait to wait for it"));
            return Ok(observation);
        } else if holder.replace(lock.nonce.clone()).as_ref() != Some(&lock.nonce) {
            console.note(&format!("Waiting, because {running}"));
        }
        sleep(observation.refresh_interval(subject.spec().timing.step_poll * 2)).await;
    }
}

/// Leaves out the clones whose removal has started. A deploy would start their workers again, just before they are deleted.
fn choose<'a>(observation: &'a Observation, subject: Subject<'_>) -> Result<Vec<&'a Member>, Failure> {
    let session = match subject {
        Subject::Cluster(session) => session,
        Subject::Group(watched) => return choose_in_group(observation, watched),
    };
    observation.require_base(session.spec()).map_err(Refusal::from)?;
    let is_listed = |member: &&Member| member.role != Role::Guest && !member.stage().is_going();
    let members: Vec<&Member> = observation.members.iter().filter(is_listed).collect();
    // It could say that a clone is being removed.
    if let Some(tag) = members.iter().flat_map(|member| &member.droplet.tags).find(|tag| is_unknown_tag(tag)) {
        return Err(Refusal::from(Problem::UnknownTag { tag: tag.clone() }).into());
    }
    let pending: Vec<&&Member> = members.iter().filter(|member| member.is_pending()).collect();
    if pending.is_empty() {
        return Ok(members);
    }
    let names = short_list(&pending, |member| escape(&member.droplet.name));
    let advice =
        if observation.lock().is_some() { "Pass --wait" } else { "Run `dropscale doctor --fix` to finish that" };
    Err(Failure::new(
        Exit::Refused,
        format!("the list would be incomplete while clones are being added ({names}). {advice}"),
    ))
}

fn choose_in_group<'a>(observation: &'a Observation, watched: &WatchedGroup) -> Result<Vec<&'a Member>, Failure> {
    let problem = match &watched.group {
        _ if watched.may_lack_droplets => "may have droplets that cannot be read",
        _ if observation.members.is_empty() => "has no droplets",
        Group { manager: Some(Manager::Dropscale(_)), id, .. } if id.droplet().is_none() => {
            "is a cluster of dropscale. Only its configuration tells which droplets a deploy has to reach"
        }
        _ => return Ok(observation.members.iter().collect()),
    };
    Err(Failure::new(Exit::Failed, format!("{} {problem}", escape(&watched.group.name))))
}

fn describe<'a>(members: &[&'a Member], ssh: &Ssh) -> Result<Vec<ListedHost<'a>>, Failure> {
    let mut counts = BTreeMap::<String, usize>::new();
    for member in members {
        *counts.entry(member.droplet.name.to_lowercase()).or_default() += 1;
    }
    let host = |member: &&'a Member| {
        let (name, id) = (&member.droplet.name, member.droplet.id);
        let is_safe = name.starts_with(|c: char| c.is_ascii_alphanumeric())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "-_.".contains(c));
        let alias = match (is_safe, counts[&name.to_lowercase()]) {
            (true, 1) => name.clone(),
            (true, _) => format!("{name}-{id}"),
            (false, _) => format!("droplet-{id}"),
        };
        Ok(ListedHost {
            member,
            alias,
            address: ssh.address_of(&member.droplet).map_err(|error| failure(member, &error))?,
        })
    };
    members.iter().map(host).collect()
}

fn failure(member: &Member, error: &SshError) -> Failure {
    Failure::new(Exit::Failed, format!("{}: {error}", escape(&member.droplet.name)))
}

fn document(ListedHost { member, address, .. }: &ListedHost<'_>, ssh: &Ssh) -> Value {
    let droplet = &member.droplet;
    let private_ip = droplet.addresses.iter().find(|address| !address.public).map(|address| &address.ip);
    json!({
        "name": droplet.name, "id": droplet.id, "address": address, "user": ssh.user, "public_ip": droplet.public_ip(),
        "private_ip": private_ip, "role": member.role, "stage": member.stage_word(),
    })
}

fn host_key_options(host: &ListedHost<'_>, ssh: &Ssh) -> Result<Vec<String>, Failure> {
    ssh.host_key_options(&host.member.droplet).map_err(|error| failure(host.member, &error))
}

fn inventory(name: &str, hosts: &[ListedHost<'_>], ssh: &Ssh) -> Result<Value, Failure> {
    let mut variables = Map::new();
    for host in hosts {
        let options: Vec<String> = host_key_options(host, ssh)?.iter().map(|option| format!("-o {option}")).collect();
        // `ansible_ssh_common_args` is left to the user, who may need it for a jump host.
        let own = json!({
            "ansible_host": host.address, "ansible_user": ssh.user, "droplet_id": host.member.droplet.id,
            "ansible_ssh_extra_args": options.join(" "), "ansible_sftp_extra_args": options.join(" "),
            "ansible_scp_extra_args": options.join(" "),
        });
        variables.insert(host.alias.clone(), own);
    }
    let group: String = name.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    Ok(json!({ group: { "hosts": variables.keys().collect::<Vec<_>>() }, "_meta": { "hostvars": variables } }))
}

fn ssh_config(hosts: &[ListedHost<'_>], ssh: &Ssh) -> Result<String, Failure> {
    let mut text = String::new();
    for host in hosts {
        let _ = writeln!(text, "Host {}\n    HostName {}\n    User {}", host.alias, host.address, ssh.user);
        for option in host_key_options(host, ssh)? {
            let _ = writeln!(text, "    {}", option.replacen('=', " ", 1));
        }
    }
    Ok(text)
}
