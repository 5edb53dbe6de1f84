//! Reads the history that DigitalOcean keeps: actions on droplets, and the records in the tags.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use tokio::time::timeout;

use crate::app::program::console::Console;
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::options::Global;
use crate::app::program::token_expiry::advise_renewal;
use crate::config::{self, Config, Environment};
use crate::control::observe::{MetricSelection, Observer};
use crate::io::cloud::digitalocean::{Client, ClientOptions};
use crate::io::cloud::{Cloud, CloudError, CloudErrorKind, DropletAction};
use crate::io::hook::Processes;
use crate::model::cluster::{
    ClusterSpec, DropletId, ReleaseRecord, ScalingRecord, WorkRecord, advise, format_duration,
};
use crate::model::ledger::{Ledger, Records};
use crate::model::release::PastRelease;

/// The timeout for each part that is read from the cloud.
const CLOUD_TIMEOUT: Duration = Duration::from_secs(15);

/// The part of the history that DigitalOcean keeps.
#[derive(Default)]
pub struct CloudHistory {
    /// The id of the account, if the token may read it.
    pub account: Option<String>,
    /// The names of the cluster's droplets, if they could be read.
    pub droplets: Option<HashMap<DropletId, String>>,
    pub actions: Vec<DropletAction>,
    pub ledger: Ledger,
}

/// Returns what can be read, and warns about the rest.
pub async fn read(
    config: &Config,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> CloudHistory {
    let history = async {
        let client = connect(config, global, environment, console)?;
        read_parts(client.clone(), read_actions(&client), &config.cluster().spec, console).await
    };
    or_nothing(Box::pin(history).await, "only the history file", console)
}

/// Reads the history that DigitalOcean keeps. The number of requests does not depend on the number
/// of droplets.
pub async fn read_parts(
    client: Arc<dyn Cloud>,
    actions: impl Future<Output = Result<Vec<DropletAction>, CloudError>>,
    spec: &Arc<ClusterSpec>,
    console: Console,
) -> Result<CloudHistory, Failure> {
    let (droplets, account, actions, tags) = future::join4(
        in_time(client.droplets(&spec.tag)),
        in_time(client.account()),
        in_time(actions),
        in_time(client.tags()),
    )
    .await;

    let tags = match tags {
        // If neither can be read, one warning about the whole cloud is enough.
        Err(failure) if droplets.is_err() => return Err(failure),
        tags => or_nothing(tags, "no operations of other machines", console),
    };
    let has_releases =
        tags.iter().any(|tag| ReleaseRecord::parse(&spec.clone_prefix, &tag.name).is_some());
    let releases =
        if has_releases { read_releases(client, spec).await } else { Ok(Releases::default()) };

    let droplets = or_nothing(droplets.map(Some), "no current droplets", console);
    let actions = or_nothing(actions, "no actions on droplets", console);
    let releases = or_nothing(releases, "no releases", console);
    let tag_names = tags.iter().map(|tag| tag.name.as_str());
    let ledger = Ledger::new(Records {
        scalings: ScalingRecord::parse_all(&spec.clone_prefix, tag_names.clone()),
        work: WorkRecord::parse_all(&spec.clone_prefix, tag_names),
        releases: releases.past,
        base: releases.base,
        droplets: droplets.iter().flatten().collect(),
        // The table calls any work without a result unfinished.
        running: BTreeSet::new(),
    });
    Ok(CloudHistory {
        account: account.ok().and_then(|account| account.id),
        droplets: droplets.map(|all| all.into_iter().map(|it| (it.id, it.name)).collect()),
        actions,
        ledger,
    })
}

fn connect(
    config: &Config,
    global: &Global,
    environment: &Environment,
    console: Console,
) -> Result<Arc<Client>, Failure> {
    for warning in &config.warnings {
        console.warn(warning);
    }
    let token = config::token(&global.flags, environment)?;
    for warning in &token.warnings {
        console.warn(warning);
    }
    advise_renewal(&token, environment);
    Ok(Arc::new(Client::new(ClientOptions::new(config.api_url.clone(), token.secret))?))
}

async fn read_actions(client: &Client) -> Result<Vec<DropletAction>, CloudError> {
    match client.recent_actions().await {
        // Nothing else needs this scope, so a token without it gets no warning.
        Err(error) if matches!(error.kind, CloudErrorKind::MissingScope { .. }) => Ok(Vec::new()),
        actions => actions,
    }
}

#[derive(Default)]
struct Releases {
    past: Vec<PastRelease>,
    /// The base droplet, which a release may have retired.
    base: Option<DropletId>,
}

async fn read_releases(
    client: Arc<dyn Cloud>,
    spec: &Arc<ClusterSpec>,
) -> Result<Releases, Failure> {
    let metrics = MetricSelection::default();
    let mut observer = Observer::new(client, Arc::new(Processes), Arc::clone(spec), metrics);
    let observation = in_time(observer.read()).await?;
    Ok(Releases { past: PastRelease::all(&observation), base: observation.base })
}

async fn in_time<T>(read: impl Future<Output = Result<T, CloudError>>) -> Result<T, Failure> {
    let Ok(result) = timeout(CLOUD_TIMEOUT, read).await else {
        let text = format!("no response within {}", format_duration(CLOUD_TIMEOUT));
        return Err(Failure::new(Exit::Failed, text));
    };
    Ok(result?)
}

/// Returns a part of the history, or an empty one with a warning if it could not be read.
fn or_nothing<T: Default>(part: Result<T, Failure>, shown: &str, console: Console) -> T {
    match part {
        Ok(part) => part,
        Err(failure) => {
            console
                .warn(&advise!("showing {shown}: {}", failure.message.unwrap_or_default()).plain());
            T::default()
        }
    }
}
