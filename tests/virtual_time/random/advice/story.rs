//! What goes wrong on a day: one fault, and perhaps a rush or a release beside it.

use std::future::pending;
use std::sync::Arc;

use dropscale::scaling::Deployment;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::Flaw;
use dropscale::worker::Command;
use fastrand::Rng;
use tokio::sync::mpsc::Sender;
use tokio::time::sleep;

use crate::random::traffic::day::{Day, Kind, Trouble};
use crate::random::traffic::run::{MINUTE, Stage};
use crate::support::driving::Drive;

/// The day goes on for this long after its fault, so that the person can clean up.
const CALM_MINUTES: u32 = 35;

const VICTIM: &str = "web001";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    PowerOff,
    FailingDroplet,
    Crash,
    FullMemory,
    Database,
    Maximum,
    BadRelease,
}

const FAULTS: [Fault; 7] = [
    Fault::PowerOff,
    Fault::FailingDroplet,
    Fault::Crash,
    Fault::FullMemory,
    Fault::Database,
    Fault::Maximum,
    Fault::BadRelease,
];

impl Fault {
    pub fn name(self) -> &'static str {
        match self {
            Self::PowerOff => "a clone is powered off",
            Self::FailingDroplet => "a clone fails its requests",
            Self::Crash => "a clone's application crashes",
            Self::FullMemory => "a clone is out of memory",
            Self::Database => "the database fails",
            Self::Maximum => "a rush needs more than the maximum",
            Self::BadRelease => "a bad release",
        }
    }
}

#[derive(Debug)]
pub struct Story {
    pub fault: Fault,
    from: u32,
    /// The minute at which a release starts, and what is wrong with its version.
    release: Option<(u32, Flaw)>,
    pub day: Day,
}

impl Story {
    pub fn draw(seed: u64) -> Self {
        let rng = &mut Rng::with_seed(seed);
        let fault = FAULTS[usize::try_from(seed).unwrap() % FAULTS.len()];
        let from = rng.u32(3..8);
        let until = from + rng.u32(15..30);

        // In every fourth rush, the maximum is also the most that the load balancer can list.
        let fills_balancer = fault == Fault::Maximum && seed / FAULTS.len() as u64 % 4 == 1;
        let droplets = if fills_balancer { 9 } else { rng.u32(3..=4) };
        let calm = Day::new(droplets, f64::from(rng.u32(42..56)), until + CALM_MINUTES);
        let mut day = Day { seed, min: rng.usize(1..=3), max: rng.usize(6..=9), ..calm };
        day.has_default_timing = true;
        if fills_balancer {
            day.balancer_tag = None;
        }
        let during = |kind| Trouble::between(kind, from, until);
        match fault {
            Fault::FailingDroplet => day.troubles.push(during(Kind::Broken).on(VICTIM)),
            Fault::Crash => day.troubles.push(during(Kind::Crash).on(VICTIM)),
            Fault::FullMemory => day.troubles.push(during(Kind::FullMemory(0.6)).on(VICTIM)),
            Fault::Database => day.troubles.push(during(Kind::FailingDatabase(0.4))),
            Fault::Maximum => day.max = droplets as usize + 1,
            Fault::PowerOff | Fault::BadRelease => {}
        }

        let companion = rng.u8(0..3);
        let rush = if fault == Fault::Maximum { day.rate * 2.0 } else { day.rate * 0.7 };
        if fault == Fault::Maximum || companion == 1 {
            day = day.with_ramp(from + rng.u32(0..8), 2, rush).with_ramp(until + 8, 2, -rush);
        }
        let mut release = None;
        if fault == Fault::BadRelease {
            release = Some((from, Flaw::Errors));
        } else if companion == 2 {
            release = Some((from + rng.u32(0..8), Flaw::None));
        }
        Self { fault, from, release, day }
    }

    /// Does what the day's scenario cannot describe.
    pub async fn unfold(&self, stage: &Stage, interface: &Sender<Command>) {
        tokio::join!(self.cut_power(stage), Box::pin(self.release(stage, interface)));
    }

    pub async fn cut_power(&self, stage: &Stage) {
        if self.fault != Fault::PowerOff {
            return;
        }
        sleep(MINUTE * self.from).await;
        stage.cloud.world().with(|world| {
            let victim = world.droplets().find(|it| it.name == VICTIM).map(|it| it.id);
            if let Some(id) = victim {
                world.cut_power(id).ok();
            }
        });
    }

    /// Releases a version from another machine, as a colleague or a pipeline would. Every second bad
    /// version is released from the interface instead, which then reports each step itself.
    async fn release(&self, stage: &Stage, interface: &Sender<Command>) {
        let Some((minute, flaw)) = self.release else { return };
        sleep(MINUTE * minute).await;

        let id = stage.cloud.world().with(|world| world.add_built_image("web-v2", flaw));
        let mut controller = stage.controller();
        let seen = controller.read_for_release().await.unwrap();
        let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
        let deployment = Deployment::of(image, None, &seen, &stage.setup.spec).unwrap();
        if self.fault == Fault::BadRelease && self.day.seed % 2 == 1 {
            let operation = Operation::requested(Change::Deploy(deployment));
            return interface.send(Command::Run { cluster: 0, operation }).await.unwrap();
        }
        Box::pin(controller.deploy(&deployment, &|_| {}, Arc::new(|_| {}), pending())).await;
    }
}
