//! The default demo in virtual time, for the tests that check its story and record its screen.

use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::sleep;

use super::prologue::{DemoRecording, SHOP, cannot_simulate};
use super::{FAST_RANGE, HOST, cluster, handle_commands, versions};
use crate::app::program::exit::Failure;
use crate::app::program::session::random_nonces;
use crate::control::worker::{self, Handle, Setup};
use crate::io::hook::Processes;
use crate::model::cluster::elapsed;
use crate::simulator::{Scenario, SimulatedCloud, SimulatedShell};
use crate::tui::Options;

pub struct VirtualDemo {
    pub worker: Handle,
    pub options: Options,
}

impl VirtualDemo {
    /// Plays the prologue up to `now`, and starts the control loop. Tokio's clock must be paused.
    pub async fn start(
        scenario: &Scenario,
        config: &str,
        seed: u64,
        now: Timestamp,
        options: Options,
    ) -> Result<Self, Failure> {
        let cluster = cluster(scenario, config)?;
        let recording = DemoRecording::new().map_err(|error| cannot_simulate(&error))?;
        let recorder = Arc::new(recording.recorder("service"));
        let world = SHOP.create_world(scenario, seed, now)?;
        SHOP.serve(&world, cluster.clone(), Arc::clone(&recorder), now).await;
        recorder.finish();
        // The prologue ends with a sample, but the control loop starts whenever the demo does.
        sleep(elapsed(world.clock().now(), now)).await;

        let clock = Arc::clone(world.clock());
        let cloud = Arc::new(SimulatedCloud::new(world.clone(), Arc::clone(&clock)));
        let setup = Setup {
            is_demo: true,
            host: HOST.into(),
            shell: Arc::new(SimulatedShell),
            range: FAST_RANGE,
            ..Setup::new(vec![cluster], random_nonces())
        };
        let mut worker = worker::start(cloud, Arc::new(Processes), setup);

        let demo_versions = world.with(|world| versions(world, scenario));
        let (sender, commands) = mpsc::channel(worker.commands.max_capacity());
        let control_loop = std::mem::replace(&mut worker.commands, sender);
        tokio::spawn(handle_commands(world, commands, control_loop));
        Ok(Self { worker, options: Options { clock, range: FAST_RANGE, demo_versions, ..options } })
    }
}
