//! `init`: sets up a cluster, starting from one droplet. It reads the account, proposes a cluster,
//! creates what is missing after confirmation, and writes the configuration. `questions` asks for
//! what cannot be read from the account, and `file` writes the configuration file.

mod args;
mod configured;
mod existing_balancer;
mod file;
mod firewalls;
mod global_balancer;
mod https;
mod questions;
mod scopes;
mod ssh_key;
mod ssh_user;
mod steps;
mod survey;
mod text;
mod undo;
mod way_on;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

pub use args::InitArgs;
use file::NewFile;
use futures::future::OptionFuture;
use https::Https;
use questions::Choices;
use serde_json::json;
use ssh_key::CloneKey;
use ssh_user::UserChange;
use tokio_util::sync::CancellationToken;
pub use undo::undo;

use crate::app::commands::scaling::scale::confirm;
use crate::app::program::cluster_flags::ClusterFlags;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::json::planned;
use crate::app::program::options::{Global, OutputFormat};
use crate::app::program::refusals::{RefusalReport, by_hand};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::patient_client;
use crate::app::program::settle::settle;
use crate::app::program::signals::Signals;
use crate::app::program::token_expiry::{advise_renewal, warn_of_expiry};
use crate::config::{self, Config, Environment, Flags, NewCluster, Token, example_file};
use crate::control::doctor::{Diagnosis, Survey, clone_differences};
use crate::control::setup::{
    Builder, Ceiling, Cluster, Configured, Inventory, Proposal, ProposalError, SetupError,
    SetupStep, Wanted, WantedCertificate, obtain_certificate,
};
use crate::io::cloud::digitalocean::{Client, ClientOptions, Write};
use crate::io::cloud::{ApiRequest, Cloud, CloudError, ConsistentCloud, NewLoadBalancer, Window};
use crate::io::ssh::Ssh;
use crate::model::cluster::{
    Advice, Droplet, DropletSeries, DropletStatus, FirewallExtension, Image, LoadBalancer, Message,
    Timing, ToAdvice, advise,
};
use crate::model::policy::Refusal;
use crate::util::advice::dropscale;

/// How recently a metrics agent must have sent data to count as working.
const METRICS_WINDOW: Duration = Duration::from_mins(15);

impl From<SetupError> for Failure {
    fn from(error: SetupError) -> Self {
        let exit = match &error {
            SetupError::Cloud(cause) if cause.is_unauthorized() => Exit::Unauthorized,
            _ => Exit::Failed,
        };
        Self::new(exit, &error)
    }
}

impl From<ProposalError> for Failure {
    fn from(error: ProposalError) -> Self {
        Self::new(Exit::Usage, &error)
    }
}

/// What `init` is about to do.
struct SetupPlan {
    proposal: Proposal,
    https: Https,
    /// The firewalls that get the ownership tag.
    firewalls: Option<FirewallExtension>,
    survey: Survey,
    clone_key: CloneKey,
    user_change: Option<UserChange>,
    /// Whether the base droplet is powered off while its snapshot is taken.
    power_off: bool,
    max: usize,
    path: PathBuf,
    /// Whether the base droplet sends metrics.
    has_agent: bool,
    /// The used disk space of the base droplet in GB, if it is known.
    used_disk: Option<f64>,
    /// Whether the token came from the `.env` file, where other commands will not find it.
    needs_token: bool,
}

/// The resources of the cluster after the setup, whether they were found or created.
struct Built {
    snapshot: Image,
    load_balancer: Option<LoadBalancer>,
    is_healthy: bool,
}

impl SetupPlan {
    fn steps(&self) -> Vec<SetupStep<'_>> {
        self.proposal.steps(self.power_off)
    }

    /// Returns the certificate of the load balancer that has to be created.
    fn new_certificate(&self) -> Option<&WantedCertificate> {
        match self.proposal.load_balancer {
            Wanted::Missing(_) => self.https.certificate.as_ref(),
            Wanted::Found(_) => None,
        }
    }

    fn requests(&self) -> Vec<ApiRequest> {
        let mut requests = self.firewalls.as_ref().map_or_default(FirewallExtension::requests);
        let certificate_id = match self.new_certificate() {
            Some(Wanted::Found(certificate)) => Some(certificate.id.as_str()),
            Some(Wanted::Missing(new)) => {
                requests.push(ApiRequest::order_certificate(new));
                Some("<certificate>")
            }
            None => None,
        };

        for step in self.steps() {
            match (step, certificate_id) {
                (SetupStep::CreateLoadBalancer(new), Some(id)) => {
                    let new =
                        NewLoadBalancer { certificate_id: Some(id.to_owned()), ..(*new).clone() };
                    requests.push(ApiRequest::create_load_balancer(&new));
                }
                _ => requests.extend(step.requests()),
            }
        }
        requests
    }

    fn show_requests(&self, console: Console) -> Result<Exit, Failure> {
        let requests = self.requests();
        let mut document = planned(&json!({ "requests": requests }));
        document["survey"] = super::survey::document(&self.survey);
        let text = || {
            self.text(console.style)
                + &crate::app::commands::text::requests(&requests, console.style)
        };
        console.show(|| document, text)?;
        Ok(Exit::Done)
    }

    /// Shows the plan and asks for confirmation, and once more before the droplet is shut down.
    fn confirm(&self, yes: bool, console: Console) -> Result<(), Failure> {
        if console.format == OutputFormat::Text {
            console.print(&self.text(console.style))?;
        }
        confirm(yes, "Continue?", console)?;
        if self.power_off {
            let name = &self.proposal.base.name;
            let question =
                format!("{name} will be offline for {}. Shut it down?", self.snapshot_time());
            confirm(yes, &question, console)?;
        }
        Ok(())
    }
}

pub async fn run(
    args: &InitArgs,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Exit, Failure> {
    if args.print {
        console.print(&example_file())?;
        return Ok(Exit::Done);
    }
    let Some(path) = global.flags.config.clone().or_else(|| environment.default_config_path())
    else {
        return Err(Failure::new(
            Exit::Usage,
            "there is no home folder. Choose a path with --config",
        ));
    };
    let has_options = *args != InitArgs::default() || global.dry_run;
    if !has_options && !console.can_ask && !path.exists() {
        return write_template(&path, console);
    }

    let init = Init::connect(args, global, environment, path, console)?;
    if let Err(failure) = init.power_on_droplets_left_off().await {
        let way_on = |write: &Write| advise!("{}. Then repeat the command", by_hand(write));
        return init.report_refusals(Err(failure), way_on);
    }

    let (inventory, global_balancers) = Inventory::read_with_global(&init.cloud).await?;
    let proposed = init.choices.propose(&inventory, &configured(&init.existing), console)?;
    let Some(mut proposal) = proposed else {
        return Box::pin(init.review_configured(&inventory)).await;
    };
    global_balancer::check(&global_balancers, &proposal, &inventory, args, console)?;
    if console.format == OutputFormat::Text {
        console.print(&text::found(&proposal, console.style))?;
    }
    check_power(&proposal.base)?;

    if let Wanted::Found(balancer) = &proposal.load_balancer {
        init.review_http_flags(balancer).await;
        init.print_balancer_notes(balancer, &proposal, &inventory);
    }
    init.choices.ask_port(&mut proposal, console)?;
    let https = init.choose_https(&proposal).await?;
    init.warn_of_old_snapshot(&proposal, &inventory);
    let firewalls = init.choose_firewalls(&proposal).await?;
    let mut survey = Box::pin(init.survey(&proposal, &https, firewalls.as_ref())).await?;

    let (cluster, clone_key) = init.choose_settings(&proposal, &inventory).await?;
    survey.estimate_connections(cluster.max);
    super::survey::print_notes(&survey, console);

    let plan = init.plan(proposal, https, firewalls, survey, clone_key, &cluster).await?;
    if global.dry_run {
        return plan.show_requests(console);
    }

    init.approve(&plan).await?;
    let result = Box::pin(init.carry_out(&plan, cluster, &inventory)).await;
    init.report_refusals(result, |write| plan.way_on(write, args))
}

/// What all steps of `init` work with.
struct Init<'a> {
    args: &'a InitArgs,
    global: &'a Global,
    console: Console,
    /// The configuration file, which may not exist yet.
    path: PathBuf,
    existing: Config,
    /// The configured settings, with the user of `--ssh-user`.
    ssh: Ssh,
    user_change: Option<UserChange>,
    choices: Choices,
    client: Client,
    cloud: ConsistentCloud,
    /// Whether the token came from the `.env` file, where other commands will not find it.
    needs_token: bool,
}

impl<'a> Init<'a> {
    /// Reads the configuration and the token. Sends no request.
    fn connect(
        args: &'a InitArgs,
        global: &'a Global,
        environment: &Environment,
        path: PathBuf,
        console: Console,
    ) -> Result<Self, Failure> {
        let existing = config::load_existing(&global.flags, environment)?;
        for warning in &existing.warnings {
            console.warn(warning);
        }

        let user_change = UserChange::find(args, &existing);
        let mut ssh = existing.ssh.clone();
        if let Some(change) = &user_change {
            ssh.user.clone_from(&change.user);
        }

        let choices = Choices::new(args, global)?;
        let (token, needs_token) = find_token(&choices, global, environment)?;
        advise_renewal(&token, environment);
        if !global.dry_run {
            warn_of_expiry(token.context.as_deref(), environment, console);
        }
        for warning in &token.warnings {
            console.warn(warning);
        }

        let client =
            patient_client(ClientOptions::new(existing.api_url.clone(), token.secret), console)?;
        let cloud = ConsistentCloud::new(Arc::new(client.clone()), &Timing::default()).strict();
        Ok(Self {
            args,
            global,
            console,
            path,
            existing,
            ssh,
            user_change,
            choices,
            client,
            cloud,
            needs_token,
        })
    }

    /// Powers on the droplets that an interrupted run has shut down for a snapshot.
    async fn power_on_droplets_left_off(&self) -> Result<(), Failure> {
        if self.global.dry_run || self.existing.read_only {
            return Ok(());
        }
        let report = |progress: &str| self.console.progress(progress);
        let builder = Builder::new(&self.cloud, &report);
        for droplet in Inventory::read(&self.cloud).await?.left_off() {
            builder.power_on(droplet).await?;
        }
        Ok(())
    }

    fn warn(&self, text: &str) {
        self.console.warn(&safe(text, self.console.style));
    }

    /// Returns the flags with which a command will reach the new cluster, and not an earlier one.
    fn command_flags(&self, proposal: &Proposal) -> ClusterFlags {
        if self.existing.clusters.is_empty() {
            return ClusterFlags::as_given(self.global);
        }
        ClusterFlags::with_cluster(self.global, Some(proposal.name.clone()))
    }

    /// Warns if the snapshot that the user has named, or that clones run, is old.
    fn warn_of_old_snapshot(&self, proposal: &Proposal, inventory: &Inventory) {
        let Wanted::Found(image) = &proposal.snapshot else { return };
        let Some(days) = image.days_if_old(inventory.at) else { return };
        let deploy = self.command_flags(proposal).command("deploy");
        self.warn(&format!(
            "the snapshot {} is {days} days old, so clones lack what has changed on {} since. For \
             a fresh one, pass --snapshot with a new name, or run `{deploy}` afterwards",
            image.name, proposal.base.name
        ));
    }

    /// Completes a message that says to run `init` again.
    fn with_unsaved_flags(&self, message: Advice) -> Advice {
        match &self.user_change {
            Some(change) => change.add_flag(message),
            None => message.clone(),
        }
    }

    fn new_file(&self, cluster: &NewCluster) -> Result<NewFile, Failure> {
        let ssh_user = self.user_change.as_ref().map(|change| change.user.as_str());
        NewFile::new(&self.path, cluster, ssh_user, &self.existing)
    }

    /// Asks for the maximum and the SSH key. Returns the cluster's part of the configuration, and
    /// the key.
    async fn choose_settings(
        &self,
        proposal: &Proposal,
        inventory: &Inventory,
    ) -> Result<(NewCluster, CloneKey), Failure> {
        // The token may not read the account.
        let droplet_limit =
            self.client.account().await.ok().and_then(|account| account.droplet_limit);
        let max = self.choices.max(
            proposal,
            Ceiling::find(proposal, inventory, droplet_limit),
            self.console,
        )?;

        let mut cluster = self.choices.new_cluster(proposal, inventory, max);
        let clone_key = self.choose_ssh_key(proposal).await?;
        cluster.ssh_key = clone_key.id();
        warn_about_clones(&proposal.base, &cluster, self.console);
        if let Some(warning) = self.user_change.as_ref().and_then(UserChange::warning) {
            self.warn(&warning);
        }

        // A mistake must be found before anything is created.
        self.new_file(&cluster)?;
        Ok((cluster, clone_key))
    }

    async fn plan(
        &self,
        proposal: Proposal,
        https: Https,
        firewalls: Option<FirewallExtension>,
        survey: Survey,
        clone_key: CloneKey,
        cluster: &NewCluster,
    ) -> Result<SetupPlan, Failure> {
        Ok(SetupPlan {
            power_off: self.args.power_off && matches!(proposal.snapshot, Wanted::Missing(_)),
            max: cluster.max,
            path: self.path.clone(),
            has_agent: has_metrics(&self.client, &proposal.base).await?,
            used_disk: used_disk(&self.client, &proposal.base).await,
            needs_token: self.needs_token,
            user_change: self.user_change.clone(),
            proposal,
            https,
            firewalls,
            survey,
            clone_key,
        })
    }

    /// Fails unless the configuration, the user and the token allow the plan.
    async fn approve(&self, plan: &SetupPlan) -> Result<(), Failure> {
        let steps = plan.steps();
        if self.existing.read_only && !steps.is_empty() {
            return Err(Refusal::ReadOnly.into());
        }
        plan.confirm(self.args.yes, self.console)?;
        if !steps.is_empty() {
            self.check_scopes(&steps).await?;
        }
        Ok(())
    }

    async fn carry_out(
        &self,
        plan: &SetupPlan,
        cluster: NewCluster,
        inventory: &Inventory,
    ) -> Result<Exit, Failure> {
        if let Some(extension) = &plan.firewalls {
            self.extend_firewalls(extension).await?;
        }
        let built = self.build(plan).await.map_err(|failure| {
            let message =
                failure.message.map(|message| self.with_unsaved_flags(message.to_advice()).into());
            Failure { exit: failure.exit, message }
        })?;
        self.finish(plan, cluster, &built, inventory).await
    }

    /// Follows a result with the writes that DigitalOcean has refused, if there are any.
    fn report_refusals(
        &self,
        result: Result<Exit, Failure>,
        way_on: impl Fn(&Write) -> Advice,
    ) -> Result<Exit, Failure> {
        let flags = ClusterFlags::as_given(self.global);
        match RefusalReport::new(&self.client.write_log(), |refused| way_on(&refused.write)) {
            Some(report) => Ok(report.conclude(result, &flags, self.console)),
            None => result,
        }
    }

    async fn build(&self, plan: &SetupPlan) -> Result<Built, Failure> {
        let console = self.console;
        console.stop_blocking();
        console.board(|board| plan.announce_steps(board));

        // Unless the droplet has to be powered on again, a signal may end the work at once.
        let mut signals =
            if console.is_live() && !plan.power_off { Some(Signals::listen()?) } else { None };
        let built = tokio::select! {
            built = self.create_resources(plan) => built?,
            Some(()) = OptionFuture::from(signals.as_mut().map(Signals::receive)) => {
                let advice = self.with_unsaved_flags(SetupError::how_to_continue());
                console.conclude(StepEnd::Incomplete, &Message::new("Stopped").and(advice), &[])?;
                return Err(Failure { message: None, ..SetupError::Stopped.into() });
            }
        };

        console.board(|board| plan.end_steps(&built, board));
        console.close_board(StepEnd::Done);
        Ok(built)
    }

    async fn create_resources(&self, plan: &SetupPlan) -> Result<Built, Failure> {
        let console = self.console;
        let report = |progress: &str| console.progress(progress);
        let on_stage = |stage| console.board(|board| plan.begin_step(stage, board));
        let mut builder = Builder::new(&self.cloud, &report);
        builder.on_stage = &on_stage;
        builder.reminds = !console.is_live();

        if let Some(wanted) = plan.new_certificate() {
            // The wait can take minutes, so the logs of scripts show it, too.
            let note = |text: &str| console.status(&safe(text, console.style));
            builder.certificate_id =
                Some(obtain_certificate(&self.client, wanted, &note).await?.id);
        }
        build(&builder, &plan.proposal, plan.power_off, console).await
    }

    /// Writes the configuration, and shows the result.
    async fn finish(
        &self,
        plan: &SetupPlan,
        mut cluster: NewCluster,
        built: &Built,
        inventory: &Inventory,
    ) -> Result<Exit, Failure> {
        let console = self.console;
        // An interrupted run, or a person, may have started a snapshot with another name.
        cluster.snapshot = questions::image_name(&built.snapshot, inventory);
        self.new_file(&cluster)?.write(&self.path)?;

        let written = Flags {
            config: Some(self.path.clone()),
            cluster: Some(cluster.name.clone()),
            ..Flags::default()
        };
        let config = config::load(&written, &Environment::default())?;
        settle(&self.cloud, &config.cluster().spec, console).await;
        plan.show_result(&cluster, built, &ClusterFlags::new(self.global, &config), console)
    }
}

/// Writes a configuration to complete by hand, for scripts that set up machines. It needs no
/// account.
fn write_template(path: &Path, console: Console) -> Result<Exit, Failure> {
    file::write_new(path, &example_file()).map_err(|error| {
        Failure::new(Exit::Failed, format!("cannot write {}: {error}", path.display()))
    })?;
    let msg = format!(
        "Wrote {}. Enter the names of your droplet, snapshot and load balancer in it",
        path.display()
    );
    console.show(|| json!({ "success": true, "msg": msg, "file": path }), || format!("{msg}\n"))?;
    Ok(Exit::Done)
}

/// Refuses a base droplet that is not running, because it could never become healthy.
fn check_power(base: &Droplet) -> Result<(), Failure> {
    if base.status == DropletStatus::Active {
        return Ok(());
    }
    let Droplet { name, id, status, .. } = base;
    let text = format!(
        "{name} is {status}. Power it on first: `doctl compute droplet-action power-on {id}`"
    );
    Err(Failure::new(Exit::Refused, text))
}

/// Creates what is missing. With `power_off`, a signal stops the work instead of ending the
/// program, so that the droplet is powered on again.
async fn build(
    builder: &Builder<'_>,
    proposal: &Proposal,
    power_off: bool,
    console: Console,
) -> Result<Built, Failure> {
    let stop = CancellationToken::new();
    let work = async {
        if !proposal.needs_load_balancer {
            let snapshot = builder.build_for_jobs(proposal, power_off, &stop).await?;
            return Ok(Built { snapshot, load_balancer: None, is_healthy: true });
        }
        let result = builder.build(proposal, power_off, &stop).await;
        if matches!(result, Err(SetupError::BalancerFailed(_) | SetupError::BalancerStuck { .. })) {
            console.board(steps::show_failed_balancer);
        }
        let Cluster { snapshot, load_balancer, is_healthy } = result?;
        Ok::<_, SetupError>(Built { snapshot, load_balancer: Some(load_balancer), is_healthy })
    };
    if !power_off {
        return Ok(work.await?);
    }

    let mut signals = Signals::listen()?;
    let Ok(result) = signals.guard(work, &stop, console).await else {
        // The work was abandoned before it could end.
        let Droplet { name, id, .. } = &proposal.base;
        let power_on = format!("`doctl compute droplet-action power-on {id}`");
        let text = advise!("{name} may be off. Run {} again, or {power_on}", dropscale("init"));
        return Err(Failure::new(Exit::Failed, text));
    };
    result.map_err(Failure::from)
}

/// Finds the token as all commands do, or else in the `.env` file. Returns true for the latter.
fn find_token(
    choices: &Choices,
    global: &Global,
    environment: &Environment,
) -> Result<(Token, bool), Failure> {
    match (config::token(&global.flags, environment), &choices.env_file) {
        (Err(config::TokenError::Missing { .. }), Some(file)) => {
            Ok((config::token(&global.flags, file)?, true))
        }
        (token, _) => Ok((token?, false)),
    }
}

fn configured(existing: &Config) -> Configured {
    let specs = || existing.clusters.iter().map(|cluster| &cluster.spec);
    Configured {
        names: specs().map(|spec| spec.name.clone()).collect(),
        tags: specs().map(|spec| spec.tag.clone()).collect(),
        prefixes: specs().map(|spec| spec.clone_prefix.clone()).collect(),
    }
}

/// Says what clones will lack or repeat, before a snapshot is taken.
fn warn_about_clones(base: &Droplet, cluster: &NewCluster, console: Console) {
    for Diagnosis { problem, consequence, solution, .. } in
        clone_differences(base, |tag| *tag == cluster.tag)
    {
        console.warn(&safe(
            &advise!("{}. {} {}", problem, consequence, solution).plain(),
            console.style,
        ));
    }
}

/// Returns true if the droplet's metrics agent has sent something recently.
async fn has_metrics(client: &Client, droplet: &Droplet) -> Result<bool, CloudError> {
    let series =
        client.droplet_series(droplet.id, DropletSeries::MemoryAvailable, recently(client)).await?;
    Ok(series.iter().any(|series| !series.samples.is_empty()))
}

/// Returns how many GB are used on a droplet's disk. Volumes do not count, since snapshots do not
/// contain them.
async fn used_disk(client: &Client, droplet: &Droplet) -> Option<f64> {
    let size = root_filesystem_gb(client, droplet, DropletSeries::FilesystemSize).await?;
    let free = root_filesystem_gb(client, droplet, DropletSeries::FilesystemFree).await?;
    Some(size - free)
}

/// Returns the newest value of a metric of the file system at `/`.
async fn root_filesystem_gb(
    client: &Client,
    droplet: &Droplet,
    metric: DropletSeries,
) -> Option<f64> {
    let all = client.droplet_series(droplet.id, metric, recently(client)).await.ok()?;
    let root = all
        .iter()
        .find(|series| series.labels.get("mountpoint").is_some_and(|path| path == "/"))?;
    Some(root.samples.last()?.value / f64::from(1 << 30))
}

fn recently(client: &Client) -> Window {
    let end = client.clock().now();
    Window { start: end.checked_sub(METRICS_WINDOW).unwrap_or(end), end }
}
