//! Releases in virtual time, through the driver of the command and through autoscaling.

use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{Image, Metric, Observation, ToAdvice};
use dropscale::model::findings::group_findings;
use dropscale::policy::Policy;
use dropscale::scaling::{Change, Deployment, OperationState};
use dropscale::simulator::Flaw;
use dropscale::worker::ReleaseError;
use tokio::time::{sleep, timeout};

use crate::scaling::bench::Bench;
use crate::support::driving::Drive;

pub const MINUTE: Duration = Duration::from_secs(60);
pub const OLD: &str = "web-snapshot";

/// A cluster whose load causes no scaling. `a`, `b` and `bad` are snapshots of the base droplet,
/// and `built` is from elsewhere.
pub fn cluster(clones: u32, settings: &str) -> Bench {
    let mut bench = Bench::new(&format!(
        "history = '3m'\nmetrics = {{ step = '10s', lag = '1s' }}\nload_balancer.healthy_after = \
         '3s'\ncluster.clones = {clones}\n{settings}"
    ));
    bench.world.with(|world| {
        for (name, flaw) in [("a", Flaw::None), ("b", Flaw::None), ("bad", Flaw::Errors)] {
            world.add_snapshot(name, flaw);
        }
        world.add_built_image("built", Flaw::None);
    });
    let policy = bench.configure();
    (policy.scale_up, policy.scale_down) = ([(Metric::Load, 90.0)].into(), [].into());
    bench
}

/// What the driver has returned and said.
#[derive(Debug)]
pub struct Story {
    pub result: Result<(), ReleaseError>,
    pub said: String,
}

impl Story {
    #[track_caller]
    pub fn succeeds(self) -> Self {
        assert_eq!(self.result, Ok(()), "{}", self.said);
        self
    }

    #[track_caller]
    pub fn fails(self) -> Self {
        assert_eq!(self.result, Err(ReleaseError::NotInUse), "{}", self.said);
        self
    }

    #[track_caller]
    pub fn says(self, text: &str) -> Self {
        assert!(self.said.contains(text), "no {text:?} in {}", self.said);
        self
    }
}

impl Bench {
    pub fn configure(&mut self) -> &mut Policy {
        Arc::make_mut(&mut self.policy)
    }

    /// Returns the request for arguments such as `a --extra`. `--fresh` says that the snapshot was
    /// taken for it, and `--yes` decides about the base droplet as the command does.
    pub async fn request(&self, line: &str) -> Deployment {
        let (seen, words) = (self.look().await, line.split(' ').collect::<Vec<_>>());
        let size = words.iter().find_map(|word| word.strip_prefix("--size="));
        let is_named = |image: &&Image| image.name == words[0] || image.id.to_string() == words[0];
        let deployment = match seen.snapshots.iter().find(is_named) {
            Some(image) => Deployment::of(image, size, &seen, &self.spec).unwrap(),
            None => Deployment::undo(&seen).filter(|_| words[0] == "--undo").unwrap(),
        };
        let deployment =
            if words.contains(&"--renew") { deployment.renewing() } else { deployment };
        let deployment = Deployment {
            is_fresh: words.contains(&"--fresh"),
            is_strict: words.contains(&"--strict"),
            ..deployment
        }
        .with_options(words.contains(&"--extra"), words.contains(&"--retire-base").then_some(true));
        if words.contains(&"--yes") {
            return deployment.with_default_retirement(&seen, &self.spec, &self.policy);
        }
        deployment
    }

    pub async fn deploy(&self, line: &str) -> Story {
        self.deploy_until(line, pending()).await
    }

    pub async fn deploy_until(&self, line: &str, stop: impl Future<Output = ()>) -> Story {
        let (said, deployment, mut controller) =
            (Mutex::new(String::new()), self.request(line).await, self.controller());
        let say = |text: &str| said.lock().unwrap().extend([text, "\n"]);
        let end = timeout(
            MINUTE * 600,
            Box::pin(controller.deploy(&deployment, &say, Arc::new(|_| {}), stop)),
        )
        .await;
        let said = said.into_inner().unwrap();
        Story { result: end.expect(&said).result, said }
    }

    /// Starts a release and makes no step.
    pub async fn start(&self, line: &str) {
        let outcome = self.run(Change::Deploy(self.request(line).await)).await.outcome.unwrap();
        assert!(outcome.is_done(), "{outcome:?}");
    }

    /// Checks that a request is refused with this text, and that nothing is written.
    pub async fn refuses(&self, line: &str, text: &str) {
        let before = self.mutations();
        let story = self.deploy(line).await;
        let Err(ReleaseError::Refused(refusal)) = story.result else { panic!("{line}: {story:?}") };
        assert!(refusal.to_advice().plain().contains(text), "{line}: {refusal:?}");
        assert_eq!(self.mutations(), before, "{line}");
    }

    /// Runs autoscaling until the release has ended.
    pub async fn serve(&self) -> Vec<OperationState> {
        self.serve_until(|seen| seen.releasing.is_none() && seen.lost.restorable.is_empty()).await
    }

    pub async fn serve_for(&self, time: Duration) {
        let end = self.look().await.at + time;
        self.serve_until(|seen| seen.at >= end).await;
    }

    pub async fn serve_until(&self, is_over: impl Fn(&Observation) -> bool) -> Vec<OperationState> {
        let (mut controller, mut operations) = (self.controller(), Vec::new());
        for _ in 0..1500 {
            sleep(Duration::from_secs(10)).await;
            let Ok(evaluation) = controller.evaluate().await else { continue };
            if is_over(&evaluation.observation) {
                return operations;
            }
            operations.extend(controller.act(&evaluation, Arc::new(|_| {}), pending()).await);
        }
        panic!("{}\n{:#?}", self.findings().await, operations.last());
    }

    /// The findings with their levels, one per line.
    pub async fn findings(&self) -> String {
        let findings = self.controller().evaluate().await.unwrap().findings;
        let lines: Vec<String> = group_findings(findings.iter())
            .iter()
            .map(|g| format!("{:?}: {}", g.level(), g.text().plain()))
            .collect();
        lines.join("\n")
    }

    pub async fn reports(&self, text: &str) {
        let findings = self.findings().await;
        assert!(findings.contains(text), "no {text:?} in {findings}");
    }

    /// The snapshot of each clone, oldest first.
    pub fn versions(&self) -> Vec<String> {
        self.world.with(|world| {
            let clones = world
                .droplets()
                .filter(|droplet| droplet.tags.contains(crate::scaling::bench::OWNERSHIP));
            clones.map(|clone| world.droplet_image(clone).name).collect()
        })
    }

    pub fn image(&self, name: &str) -> u64 {
        self.world.with(|world| world.images().iter().find(|image| image.name == name).unwrap().id)
    }

    /// The command that advice names to roll a snapshot back.
    pub fn rollback_command(&self, name: &str) -> String {
        format!("dropscale rollback --from {}", self.image(name))
    }

    pub fn delete_snapshot(&self, name: &str) {
        let id = self.image(name);
        self.world.with(|world| world.delete_snapshot(id));
    }
}
