//! What the user decides: by flags, by the `.env` file of `scale.go`, or by answers. Everything
//! else is proposed.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::path::Path;

use super::InitArgs;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::config::{self, ClusterConfig, Environment, Flags, NewCluster};
use crate::control::setup::{
    Candidate, Ceiling, Configured, InitOptions, Inventory, Proposal, ProposalError, Wanted,
    propose,
};
use crate::model::cluster::{Image, advise};
use crate::model::policy::Policy;
use crate::util::advice::dropscale;
use crate::util::amount::plural;
use crate::util::suggest::nearest;

/// The variables of `scale.go` that name the parts of a cluster.
const CLUSTER_VARIABLES: [&str; 5] =
    ["BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"];

/// Returns the cluster that an `.env` file configures. Each mistake names the file.
fn load_cluster(variables: &Environment, path: &Path) -> Result<Option<ClusterConfig>, Failure> {
    let errors = match config::load(&Flags::default(), variables) {
        Ok(mut config) => return Ok(config.clusters.pop()),
        Err(errors) => errors,
    };

    let mut empty = CLUSTER_VARIABLES.to_vec();
    empty.retain(|name| variables.variable(name).is_none());
    let text = if empty.is_empty() {
        advise!("{}: {}", path.display().to_string(), errors)
    } else {
        advise!(
            "{} has no value for {}. Fill that in, or run {} without --from-env",
            path.display().to_string(),
            empty.join(", "),
            dropscale("init")
        )
    };
    Err(Failure::new(Exit::Usage, text))
}

pub struct Choices {
    args: InitArgs,
    options: InitOptions,
    max: Option<usize>,
    pub env_file: Option<Environment>,
    /// The cluster that the `.env` file configures.
    from_env: Option<ClusterConfig>,
}

impl Choices {
    /// Returns the choices of the command line. Flags override the `.env` file.
    pub fn new(args: &InitArgs, global: &Global) -> Result<Self, Failure> {
        let env_file = Self::read_env_file(args)?;
        let from_env = match (&env_file, &args.from_env) {
            (Some(variables), Some(path)) => load_cluster(variables, path)?,
            _ => None,
        };

        let spec = from_env.as_ref().map(|cluster| &cluster.spec);
        let flag_or =
            |flag: &Option<String>, value: Option<&String>| flag.as_ref().or(value).cloned();
        let options = InitOptions {
            name: global.flags.cluster.clone(),
            base: flag_or(&args.droplet, spec.map(|spec| &spec.base_droplet)),
            tag: flag_or(&args.tag, spec.map(|spec| &spec.tag)),
            snapshot: flag_or(&args.snapshot, spec.map(|spec| &spec.snapshot)),
            clone_prefix: flag_or(&args.prefix, spec.map(|spec| &spec.clone_prefix)),
            load_balancer: flag_or(&args.load_balancer, spec.map(|spec| &spec.load_balancer)),
            is_without_load_balancer: args.no_load_balancer,
            port: args.port,
            health_path: args.health_path.clone(),
        };

        let max = match args.max {
            Some(max) => Some(usize::from(max)),
            None => from_env.as_ref().map(|cluster| cluster.policy.max),
        };
        Ok(Self { args: args.clone(), options, max, env_file, from_env })
    }

    fn read_env_file(args: &InitArgs) -> Result<Option<Environment>, Failure> {
        let Some(path) = &args.from_env else { return Ok(None) };
        Environment::from_env_file(path).map(Some).map_err(|error| Failure::new(Exit::Usage, error))
    }

    /// Returns the proposed cluster, or `None` if there is only what is configured already. Asks
    /// which droplet to start from if that is unclear.
    pub fn propose(
        &self,
        inventory: &Inventory,
        configured: &Configured,
        console: Console,
    ) -> Result<Option<Proposal>, Failure> {
        self.check_env_file(inventory)?;

        let mut proposal = propose(inventory, &self.options, configured);
        if let Err(ProposalError::SeveralDroplets(candidates)) = &proposal {
            if self.can_ask(console) {
                let base = Some(ask_droplet(candidates, console)?);
                proposal =
                    propose(inventory, &InitOptions { base, ..self.options.clone() }, configured);
            } else if !configured.names.is_empty() {
                // A script that runs `init` again has not asked for another cluster.
                return Ok(None);
            }
        }

        match proposal {
            Err(ProposalError::AlreadyConfigured(_)) => Ok(None),
            Err(error) => Err(error.into()),
            Ok(proposal) => Ok(Some(proposal)),
        }
    }

    /// Fails if the `.env` file names something that does not exist. Such a file describes a
    /// complete cluster, so the name is a mistake, and nothing must be created with it.
    fn check_env_file(&self, inventory: &Inventory) -> Result<(), Failure> {
        let Some(ClusterConfig { spec, .. }) = &self.from_env else { return Ok(()) };

        if self.args.tag.is_none() {
            let tags = inventory.droplets.iter().flat_map(|droplet| droplet.tags.clone());
            require_existing("CLUSTER_TAG", "tag", &spec.tag, tags)?;
        }
        if self.args.snapshot.is_none() {
            let names_and_ids = inventory
                .snapshots
                .iter()
                .flat_map(|image| [image.name.clone(), image.id.to_string()]);
            require_existing("SNAPSHOT", "snapshot", &spec.snapshot, names_and_ids)?;
        }
        if self.args.load_balancer.is_none() {
            let names_and_ids = inventory
                .load_balancers
                .iter()
                .flat_map(|balancer| [balancer.name.clone(), balancer.id.to_string()]);
            require_existing("LOAD_BALANCER", "load balancer", &spec.load_balancer, names_and_ids)?;
        }
        Ok(())
    }

    pub fn can_ask(&self, console: Console) -> bool {
        console.can_ask && !self.args.yes
    }

    pub fn ask_port(&self, proposal: &mut Proposal, console: Console) -> Result<(), Failure> {
        if let Wanted::Missing(new) = &mut proposal.load_balancer
            && proposal.needs_load_balancer
            && self.options.port.is_none()
            && self.can_ask(console)
        {
            console.note("A new load balancer will send HTTP requests to your droplets.");
            let port = ask_number(
                &format!("Port on which {} answers", proposal.base.name),
                80,
                1..=65535,
                console,
            )?;
            new.port = port.try_into().unwrap_or(new.port);
        }
        Ok(())
    }

    /// Returns the maximum number of droplets. The proposed one is within the ceiling, and a larger
    /// choice gets a warning.
    pub fn max(
        &self,
        proposal: &Proposal,
        ceiling: Option<Ceiling>,
        console: Console,
    ) -> Result<usize, Failure> {
        let max = match self.max {
            Some(max) => max,
            None => self.propose_max(proposal, ceiling, console)?,
        };
        if let Some(Ceiling { droplets, cause }) = ceiling
            && droplets < max
        {
            let limit = plural(droplets, "droplet");
            console.warn(&format!("the cluster cannot grow beyond {limit}, because {cause}"));
        }
        Ok(max)
    }

    /// Proposes a maximum that lets the cluster double. In a terminal, the user can change it.
    fn propose_max(
        &self,
        proposal: &Proposal,
        ceiling: Option<Ceiling>,
        console: Console,
    ) -> Result<usize, Failure> {
        let current = proposal.others.len() + 1;
        let mut proposed = usize::max(Policy::default().max, current * 2);
        if let Some(Ceiling { droplets, cause }) = ceiling
            && droplets < proposed
        {
            proposed = droplets;
            console.warn(&format!("the proposed maximum is only {proposed}, because {cause}"));
        }
        if !self.can_ask(console) {
            return Ok(proposed);
        }

        let price = match proposal.base.size.price {
            Some(price) => format!(", at ${:.2}/mo each", price.monthly),
            None => String::new(),
        };
        console.note(&format!("Autoscaling never runs more droplets than the maximum{price}."));
        ask_number("Maximum number of droplets", proposed, 1..=1000, console)
    }

    /// Returns the configuration of the cluster. One that `scale.go` managed keeps its thresholds
    /// and its cooldown.
    pub fn new_cluster(
        &self,
        proposal: &Proposal,
        inventory: &Inventory,
        max: usize,
    ) -> NewCluster {
        let policy = self.from_env.as_ref().map(|cluster| &cluster.policy);
        let base = &proposal.base;
        NewCluster {
            name: proposal.name.clone(),
            tag: proposal.tag.clone(),
            base_droplet: name_or_id(
                &base.name,
                &base.id,
                inventory.droplets.iter().map(|droplet| &droplet.name),
            ),
            snapshot: match &proposal.snapshot {
                Wanted::Found(image) => image_name(image, inventory),
                Wanted::Missing(name) => name.clone(),
            },
            clone_prefix: proposal.clone_prefix.clone(),
            load_balancer: match &proposal.load_balancer {
                _ if !proposal.needs_load_balancer => String::new(),
                Wanted::Found(balancer) => name_or_id(
                    &balancer.name,
                    &balancer.id,
                    inventory.load_balancers.iter().map(|other| &other.name),
                ),
                Wanted::Missing(new) => new.name.clone(),
            },
            ssh_key: None,
            max,
            scaling_interval: policy
                .map_or(Policy::default().scaling_interval, |policy| policy.scaling_interval),
            thresholds: policy.map(|policy| (policy.scale_up.clone(), policy.scale_down.clone())),
        }
    }
}

/// Fails unless `name`, the value of a variable in the `.env` file, is among the existing names.
fn require_existing(
    variable: &str,
    kind: &str,
    name: &str,
    existing: impl Iterator<Item = String>,
) -> Result<(), Failure> {
    let existing: Vec<String> = existing.collect();
    if existing.iter().any(|other| other == name) {
        return Ok(());
    }

    let suggestion = match nearest(name, existing.iter().map(String::as_str)) {
        Some(similar) => format!(" (did you mean {similar:?}?)"),
        None => String::new(),
    };
    let flag = kind.replace(' ', "-");
    let advice = format!("Correct {variable}, or pass --{flag} NAME to create one");
    Err(Failure::new(Exit::Usage, format!("there is no {kind} {name:?}{suggestion}. {advice}")))
}

/// Returns how the configuration refers to a snapshot.
pub fn image_name(image: &Image, inventory: &Inventory) -> String {
    name_or_id(&image.name, &image.id, inventory.snapshots.iter().map(|other| &other.name))
}

/// Returns the name, or the id if several resources have the name.
fn name_or_id<'a>(
    name: &String,
    id: &impl Display,
    names: impl Iterator<Item = &'a String>,
) -> String {
    if names.filter(|other| *other == name).count() > 1 { id.to_string() } else { name.clone() }
}

/// Asks which droplet to start from. Returns its id.
fn ask_droplet(candidates: &[Candidate], console: Console) -> Result<String, Failure> {
    console
        .note("New droplets will be copies of an existing one. Which one runs your application?");
    for (number, Candidate { droplet, balancer }) in (1..).zip(candidates) {
        let balancer = match balancer {
            Some((name, 1)) => format!(", behind load balancer {name}"),
            Some((name, count)) => format!(", one of {count} behind load balancer {name}"),
            None => String::new(),
        };
        let line = format!("  {number}) {} ({}{balancer})", droplet.name, droplet.size.slug);
        console.note(&safe(&line, console.style));
    }

    let number = ask_number("Number", 1, 1..=candidates.len(), console)?;
    let chosen = candidates.get(number - 1).map(|candidate| candidate.droplet.id.to_string());
    chosen.ok_or_else(|| Failure::new(Exit::Usage, "there is no such droplet"))
}

/// Asks until the answer is yes or no. An empty answer means yes.
pub fn ask_yes(question: &str, console: Console) -> Result<bool, Failure> {
    loop {
        match console.ask(question, "yes")?.to_lowercase().as_str() {
            "y" | "yes" => return Ok(true),
            "n" | "no" => return Ok(false),
            _ => console.note("Enter yes or no."),
        }
    }
}

/// Asks until the answer is a number in the range.
pub fn ask_number(
    question: &str,
    default: usize,
    range: RangeInclusive<usize>,
    console: Console,
) -> Result<usize, Failure> {
    ask_until_in_range(question, &default.to_string(), range, console)
}

/// Like [`ask_number`], but shows the range, and asks again after an empty answer.
pub fn ask_number_without_default(
    question: &str,
    range: RangeInclusive<usize>,
    console: Console,
) -> Result<usize, Failure> {
    ask_until_in_range(question, &format!("{}-{}", range.start(), range.end()), range, console)
}

fn ask_until_in_range(
    question: &str,
    default: &str,
    range: RangeInclusive<usize>,
    console: Console,
) -> Result<usize, Failure> {
    loop {
        let answer = console.ask(&safe(question, console.style), default)?;
        match answer.parse() {
            Ok(number) if range.contains(&number) => return Ok(number),
            _ => {
                console.note(&format!("Enter a number from {} to {}.", range.start(), range.end()));
            }
        }
    }
}
