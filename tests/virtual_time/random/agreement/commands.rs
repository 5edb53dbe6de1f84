//! The CI job, which runs the loops of the commands one after another.

use std::cell::RefCell;
use std::future::pending;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{Droplet, DropletId, Observation};
use dropscale::control::next::Goal;
use dropscale::model::release::Deployment;
use dropscale::scaling::{Change, ConfirmedRelease, Operation, Origin, RollingTask, Selection};
use dropscale::simulator::{Flaw, State};
use dropscale::worker::{Driver, Replacement, cancelled_by};
use futures::FutureExt;
use jiff::Timestamp;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::machine::Program;
use super::plan::{Job, Mishap, Plan, ScheduledCommand};
use super::truth::{Fault, SAMPLE_INTERVAL, Sequence, Truth};
use super::words::Verb;
use crate::random::traffic::run::{MINUTE, Stage};
use crate::support::driving::{self, TaskShell};

/// How long the command of `run --rolling` takes on each droplet.
const COMMAND_TIME: Duration = Duration::from_secs(50);

pub struct CiJob<'a> {
    pub stage: &'a Stage,
    pub program: &'a Program,
    pub truth: &'a RefCell<Truth>,
}

impl CiJob<'_> {
    pub async fn run(&self, plan: &Plan) {
        let started_at = Instant::now();
        for scheduled_command in &plan.scheduled_commands {
            sleep(scheduled_command.pause).await;
            if started_at.elapsed() > plan.last_start() {
                return;
            }
            Box::pin(self.run_scheduled_command(scheduled_command)).await;
        }
    }

    async fn run_scheduled_command(&self, scheduled_command: &ScheduledCommand) {
        let evaluation = self.program.controller(self.stage).evaluate().await.unwrap();
        let observation = &evaluation.observation;
        let clones = &observation.members[1..];
        let clone = &clones[scheduled_command.clone % clones.len()].droplet;
        let mishap = scheduled_command.mishap;

        match scheduled_command.job {
            Job::ScaleUp(count) => {
                let addition = self.request(Change::Up(count), mishap);
                self.breaking_new_clone(observation, mishap, addition).await;
            }
            Job::ScaleDown => self.request(Change::Down(Selection::Count(1)), mishap).await,
            Job::DetachAndAttach => {
                self.request(Change::Detach(clone.id), None).await;
                sleep(MINUTE * 3).await;
                self.request(Change::Attach(clone.id), mishap).await;
            }
            Job::PowerOn => {
                self.note_fault(clone);
                self.stage.cloud.world().with(|world| world.power_off(clone.id.0));
                sleep(MINUTE * 3).await;
                self.request(Change::PowerOn(clone.id), mishap).await;
                // `power-on` is refused while another operation runs, so the job tries again.
                while self.is_off(clone) {
                    sleep(MINUTE).await;
                    self.request(Change::PowerOn(clone.id), None).await;
                }
            }
            Job::Reboot => {
                let reboot = self.request(Change::Reboot(clone.id, RebootMethod::Graceful), mishap);
                self.breaking(clone, mishap, reboot).await;
            }
            Job::RebootAll => {
                self.breaking(clone, mishap, self.reboot_all(observation, mishap)).await;
            }
            Job::RunRolling => self.run_rolling(observation, clone, mishap).await,
            Job::Replace => self.replace(clone, mishap).await,
            Job::Release => Box::pin(self.release(mishap)).await,
        }
    }

    async fn release(&self, mishap: Option<Mishap>) {
        let id = self.stage.cloud.world().with(|world| world.add_built_image("next", Flaw::None));
        let mut controller = self.program.controller(self.stage);
        let seen = controller.evaluate().await.unwrap().observation;
        let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
        let deployment = Deployment::of(image, None, &seen, &self.stage.setup.spec).unwrap();
        let confirmed = ConfirmedRelease { deployment, approved_snapshots: Vec::new() };
        self.with_mishap(mishap, async |stop| {
            controller.release(&confirmed, &|_| {}, Arc::new(|_| {}), stop).await;
        })
        .await;
    }

    async fn request(&self, change: Change, mishap: Option<Mishap>) {
        let origin = Origin::Command { required_count: None, shortfall: None };
        let goal = Goal::Request(Operation { change, origin });
        let adds = matches!(&goal, Goal::Request(Operation { change: Change::Up(_), .. }));
        self.drive(mishap, async |driver| {
            if let Some(mut state) = driver.pursue(&goal).await.1.pop()
                && adds
            {
                driver.finish_addition(&mut state).await.ok();
            }
        })
        .await;
    }

    async fn reboot_all(&self, observation: &Observation, mishap: Option<Mishap>) {
        let mut series = crate::support::driving::reboots();
        for member in observation.members.iter().rev() {
            series.add(member);
        }
        let droplets: Vec<DropletId> = series.waiting.iter().map(|droplet| droplet.id).collect();
        let reboot = self.drive(mishap, async |driver| {
            driver.run_series(&mut series, &|_| {}).await.ok();
        });
        self.in_sequence(Verb::Reboot, &droplets, reboot).await;
    }

    async fn run_rolling(
        &self,
        observation: &Observation,
        clone: &Droplet,
        mishap: Option<Mishap>,
    ) {
        let failing = (mishap == Some(Mishap::BrokenDroplet)).then_some(clone.id);
        let failed_at = Arc::new(OnceLock::new());
        let command = {
            let failed_at = Arc::clone(&failed_at);
            let clock = Arc::clone(self.stage.cloud.world().clock());
            Arc::new(move |droplet: Droplet| {
                let fails = Some(droplet.id) == failing;
                if fails {
                    failed_at.get_or_init(|| clock.now());
                }
                sleep(COMMAND_TIME).map(move |()| !fails).boxed()
            })
        };

        let mut droplets: Vec<DropletId> = observation.serving().map(|it| it.droplet.id).collect();
        droplets.reverse();
        let batch = |id: &DropletId| RollingTask { droplets: vec![*id], run: command.clone() };
        let batches: Vec<RollingTask> = droplets.iter().map(batch).collect();
        let mut series = driving::commands(&batches);
        let mut controller = self.program.controller(self.stage);
        controller.shell = Arc::new(TaskShell(batches));
        let roll = self.with_mishap(mishap, async |stop| {
            let mut driver = Driver::new(&mut controller, &|_| {}, Arc::new(|_| {}), stop);
            Box::pin(driver.run_series(&mut series, &|_| {})).await.ok();
        });
        self.in_sequence(Verb::Run, &droplets, roll).await;

        if let Some(&at) = failed_at.get() {
            let fault = Fault { droplet: clone.id.0, name: clone.name.clone(), at };
            self.truth.borrow_mut().faults.push(fault);
        }
    }

    async fn replace(&self, clone: &Droplet, mishap: Option<Mishap>) {
        let mut replacement = Replacement::new(clone.clone(), false);
        let replace = self.drive(mishap, async |driver| {
            driver.replace_clone(&mut replacement, &|_| {}).await.ok();
        });
        self.in_sequence(Verb::Replace, &[clone.id], replace).await;
    }

    /// Runs one command. Its result is read from the history file later.
    async fn drive(&self, mishap: Option<Mishap>, work: impl AsyncFnOnce(&mut Driver<'_>)) {
        let mut controller = self.program.controller(self.stage);
        self.with_mishap(mishap, async |stop| {
            Box::pin(work(&mut Driver::new(&mut controller, &|_| {}, Arc::new(|_| {}), stop)))
                .await;
        })
        .await;
    }

    async fn with_mishap(
        &self,
        mishap: Option<Mishap>,
        command: impl AsyncFnOnce(CancellationToken),
    ) {
        let interruption = async {
            match mishap {
                Some(Mishap::Interruption(after)) => sleep(after).await,
                _ => pending().await,
            }
        };
        let running = Box::pin(cancelled_by(interruption, |stop| command(stop)));
        let Some(Mishap::Kill(after)) = mishap else { return running.await };
        if timeout(after, running).await.is_err() {
            self.truth.borrow_mut().kills.push(self.now());
        }
    }

    async fn in_sequence(
        &self,
        verb: Verb,
        droplets: &[DropletId],
        work: impl Future<Output = ()>,
    ) {
        let started_at = self.now();
        let index = self.truth.borrow().sequences.len();
        self.truth.borrow_mut().sequences.push(Sequence {
            verb,
            process: self.program.process,
            period: started_at..=Timestamp::MAX,
            droplets: droplets.iter().map(|id| id.0).collect(),
        });
        Box::pin(work).await;
        self.truth.borrow_mut().sequences[index].period = started_at..=self.now();
    }

    /// Breaks the clone's application when the work reboots it, if that is the mishap.
    async fn breaking(
        &self,
        clone: &Droplet,
        mishap: Option<Mishap>,
        work: impl Future<Output = ()>,
    ) {
        let world = self.stage.cloud.world();
        let count_actions = || world.with(|it| it.actions(clone.id.0).map_or(0, |all| all.len()));
        let actions_before = count_actions();
        let sabotage = async {
            if mishap == Some(Mishap::BrokenDroplet) {
                while count_actions() <= actions_before {
                    sleep(SAMPLE_INTERVAL).await;
                }
                self.note_fault(clone);
                world.with(|world| world.set_unhealthy(clone.id.0, true));
            }
        };
        run_beside(work, sabotage).await;
    }

    /// Breaks the application of the first clone that the work creates, if that is the mishap.
    async fn breaking_new_clone(
        &self,
        before: &Observation,
        mishap: Option<Mishap>,
        work: impl Future<Output = ()>,
    ) {
        let world = self.stage.cloud.world();
        let newest_id = before.members.iter().map(|it| it.droplet.id.0).max().unwrap();
        let find_new_clone = || {
            world.with(|it| {
                it.droplets().find(|new| new.id > newest_id).map(|new| (new.id, new.name.clone()))
            })
        };
        let sabotage = async {
            while mishap == Some(Mishap::BrokenDroplet) {
                sleep(SAMPLE_INTERVAL).await;
                if let Some((droplet, name)) = find_new_clone() {
                    self.truth.borrow_mut().faults.push(Fault { droplet, name, at: self.now() });
                    world.with(|world| world.set_unhealthy(droplet, true));
                    break;
                }
            }
        };
        run_beside(work, sabotage).await;
    }

    fn is_off(&self, clone: &Droplet) -> bool {
        self.stage.cloud.world().with(|world| {
            world.droplets().any(|droplet| droplet.id == clone.id.0 && droplet.state == State::Off)
        })
    }

    fn note_fault(&self, clone: &Droplet) {
        let fault = Fault { droplet: clone.id.0, name: clone.name.clone(), at: self.now() };
        self.truth.borrow_mut().faults.push(fault);
    }

    fn now(&self) -> Timestamp {
        self.stage.cloud.world().clock().now()
    }
}

/// Runs the work to its end, and the sabotage for at most that long.
async fn run_beside(work: impl Future<Output = ()>, sabotage: impl Future<Output = ()>) {
    tokio::select! {
        biased;
        () = Box::pin(work) => {}
        () = sabotage.then(|()| pending::<()>()) => {}
    }
}
