//! A day of queue workers. The service and a CI job scale them, and each removal waits for jobs of up to
//! two hours, so that operations overlap and names are reused. Only the rows at its end are checked.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::Nonce;
use dropscale::scaling::{Change, Nonces, Selection};
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, ClusterSetup};
use fastrand::Rng;
use tokio::time::{sleep, timeout};

use super::machine::Program;
use super::plan::{BASTION, CI, LAPTOP, SERVER};
use super::run::{Outputs, complete, read_events, run_history};
use super::truth::{Process, SAMPLE_INTERVAL, Sample, Truth};
use crate::queue_workers::{BACKLOG, workers};
use crate::random::traffic::run::MINUTE;
use crate::scaling::bench::Bench;
use crate::support::driving::Drive;
use crate::tui::screen::Screen;

/// The rows of a day must have one date, and the bench starts in the evening.
const MINUTES: u32 = 170;

/// The last minutes of the day are left to the last operations.
const BUSY_MINUTES: u32 = 130;

pub fn play(seed: u64) -> (Truth, Outputs) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(Box::pin(live_through_day(Rng::with_seed(seed))))
}

async fn live_through_day(mut rng: Rng) -> (Truth, Outputs) {
    let bench = workers(3, BACKLOG);
    bench.queue().job_time = MINUTE * rng.choice([1, 20, 70, 120]).unwrap();
    let count = AtomicU64::new(1 << 40);
    let nonces: Nonces = Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)));
    let cloud = bench.cloud(5);
    let setup =
        ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto: false };
    let start = |program: &Program, auto| {
        program.start_on(cloud.clone(), ClusterSetup { auto, ..setup.clone() }, nonces.clone())
    };

    let ci = Program::on_new_machine(Process { host: CI, run: "command" });
    let bastion = Program::on_new_machine(Process { host: BASTION, run: "interface" });
    let laptop = Program::on_new_machine(Process { host: LAPTOP, run: "interface" });
    let service_host = rng.choice([SERVER, BASTION]).unwrap();
    let service = bastion.beside(Process { host: service_host, run: "service" });
    let programs = [&ci, &service, &bastion, &laptop];
    let _service_loop = start(&service, true);
    let early = start(&bastion, false);

    let truth = RefCell::new(Truth { has_queue_workers: true, ..Truth::default() });
    let watch = async {
        for _ in 0..MINUTES {
            for _ in 0..MINUTE.as_secs() / SAMPLE_INTERVAL.as_secs() {
                truth.borrow_mut().samples.push(bench.world.with(|world| Sample::of(world)));
                sleep(SAMPLE_INTERVAL).await;
            }
            for program in programs {
                program.flush();
            }
        }
    };
    tokio::join!(watch, Box::pin(change_demand(&bench, &ci, &truth, rng)));

    let late = start(&laptop, false);
    sleep(MINUTE).await;
    let mut truth = truth.into_inner();
    truth.samples.push(bench.world.with(|world| Sample::of(world)));
    let mut outputs = Outputs::default();
    for (program, control_loop) in [(&bastion, &early), (&laptop, &late)] {
        let options = Options { clock: Arc::new(bench.clock), ..fixtures::options() };
        let published = AppState::clone(&control_loop.state.borrow());
        let mut screen = Screen::of_published(published, options, (200, 40));
        outputs.stories.push(read_events(&mut screen, program, control_loop, bench.clock.now()));
    }
    outputs.stories.extend(run_history(&cloud, &setup, &programs).await);
    complete(&mut truth, &cloud, &programs);
    (truth, outputs)
}

/// Changes the backlog now and then, and lets the CI job scale, which is sometimes killed.
async fn change_demand(bench: &Bench, ci: &Program, truth: &RefCell<Truth>, mut rng: Rng) {
    let busy = async {
        loop {
            sleep(MINUTE * rng.u32(4..20)).await;
            let change = match rng.u8(..4) {
                0 => Change::Up(1),
                1 => Change::Down(Selection::Count(rng.usize(1..=2))),
                _ => {
                    bench.set_backlog(&(8 * rng.u32(1..=6)).to_string());
                    continue;
                }
            };
            let is_killed = rng.u8(..4) == 0;
            let limit = if is_killed { Duration::from_secs(rng.u64(2..60)) } else { MINUTE * 15 };
            let mut controller = ci.adopt(bench.controller());
            if timeout(limit, Box::pin(controller.request(change))).await.is_err() {
                truth.borrow_mut().kills.push(bench.clock.now());
            }
        }
    };
    if timeout(MINUTE * BUSY_MINUTES, busy).await.is_err() {
        truth.borrow_mut().kills.push(bench.clock.now());
    }
}
