//! Lives through a day in virtual time, and keeps what each output has shown.

use std::cell::RefCell;
use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::app::service::NotificationFeed;
use dropscale::simulator::SimulatedCloud;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, ClusterSetup, Command, Handle};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::commands::CiJob;
use super::machine::Program;
use super::plan::{BASTION, CI, KeyPress, LAPTOP, Plan};
use super::truth::{Process, SAMPLE_INTERVAL, Sample, Sequence, Truth};
use super::words::{self, Row, Verb};
use crate::random::monitor::Violation;
use crate::random::traffic::run::{MINUTE, Stage, run_with};
use crate::tui::screen::Screen;

/// The time between two glances. It shares no factor with the interval of the refreshes.
const GLANCE: Duration = Duration::from_secs(23);

/// `status` reads everything anew, so only some glances run it.
const GLANCES_FOR_STATUS: usize = 3;

const TIME_TO_READ: Duration = Duration::from_secs(2);

/// The screen has room for the whole headline.
const SIZE: (u16, u16) = (200, 40);

/// The list of events has room for every row, in full.
const SIZE_FOR_EVENTS: (u16, u16) = (500, 200);

const SHELL: Process = Process { host: LAPTOP, run: "status" };

/// What an interface or `status` has shown of the present.
pub struct Glance {
    pub process: Process,
    /// When the cluster was read.
    pub read_at: Timestamp,
    pub at: Timestamp,
    /// The two rows of the headline, or what `status` prints above its table.
    pub lines: Vec<String>,
    /// The name and the status of each droplet.
    pub statuses: Vec<(String, String)>,
}

/// The rows of Events or of `history` at the end of the day.
pub struct Story {
    pub title: String,
    /// The interface, if these are its events. They need not name its own machine.
    pub own: Option<Process>,
    pub rows: Vec<Row>,
}

#[derive(Default)]
pub struct Outputs {
    pub glances: Vec<Glance>,
    pub stories: Vec<Story>,
    /// The messages of the service's `droplet_failing`.
    pub alerts: Vec<(Timestamp, String)>,
    pub violations: Vec<Violation>,
}

pub fn play(plan: &Plan) -> (Truth, Outputs) {
    let truth = RefCell::new(Truth::default());
    let mut outputs = Outputs::default();
    let outcome = run_with(&plan.day, async |stage| {
        let ci = Program::on_new_machine(Process { host: CI, run: "command" });
        let job = CiJob { stage, program: &ci, truth: &truth };
        let watch = watch(stage, plan, &ci, &truth, &mut outputs);
        tokio::join!(Box::pin(job.run(plan)), Box::pin(watch), sample(stage, &truth));
    });
    outputs.violations = outcome.violations;
    (truth.into_inner(), outputs)
}

async fn sample(stage: &Stage, truth: &RefCell<Truth>) {
    loop {
        truth.borrow_mut().samples.push(stage.cloud.world().with(|world| Sample::of(world)));
        sleep(SAMPLE_INTERVAL).await;
    }
}

/// Runs the service and the interfaces, and looks at them until shortly before the end of the day.
async fn watch(
    stage: &Stage,
    plan: &Plan,
    ci: &Program,
    truth: &RefCell<Truth>,
    outputs: &mut Outputs,
) {
    let started_at = Instant::now();
    let mut interfaces = vec![Interface::open(stage, BASTION)];
    let service = interfaces[0].program.beside(Process { host: plan.service_host, run: "service" });
    let service_loop = service.start(stage, true);
    let mut notifications = NotificationFeed::default();
    let mut keys = plan.keys.iter().peekable();

    for glance in 0_usize.. {
        sleep(GLANCE).await;
        let time = started_at.elapsed();
        if time + MINUTE * 2 > MINUTE * plan.day.minutes {
            break;
        }
        if interfaces.len() == 1 && time >= plan.laptop_opens_at {
            interfaces.push(Interface::open(stage, LAPTOP));
        }
        interfaces[0].note_end_of_series(truth);
        if let Some(key) = keys.next_if(|key| key.at <= time) {
            interfaces[0].operate(key, truth).await;
        } else if interfaces[0].is_asking() {
            // A change that has waited is asked about again.
            interfaces[0].confirm(Vec::new(), truth).await;
        }

        outputs.glances.extend(interfaces.iter_mut().filter_map(Interface::glance));
        outputs.alerts.extend(failing_droplets(&mut notifications, &service_loop, now(stage)));
        if glance.is_multiple_of(GLANCES_FOR_STATUS) {
            outputs.glances.push(Box::pin(run_status(stage)).await);
        }
        for program in [ci, &service].into_iter().chain(interfaces.iter().map(|it| &it.program)) {
            program.flush();
        }
    }

    outputs.stories.extend(interfaces.iter_mut().map(Interface::read_events));
    let programs: Vec<&Program> =
        [ci, &service].into_iter().chain(interfaces.iter().map(|it| &it.program)).collect();
    outputs.stories.extend(run_history(&stage.cloud, &stage.setup, &programs).await);
    complete(&mut truth.borrow_mut(), &stage.cloud, &programs);
    pending::<()>().await;
}

fn now(stage: &Stage) -> Timestamp {
    stage.cloud.world().clock().now()
}

fn failing_droplets(
    notifications: &mut NotificationFeed,
    service: &Handle,
    now: Timestamp,
) -> Vec<(Timestamp, String)> {
    let sent = notifications.update(&service.state.borrow().clusters[0], now);
    let failing = sent.iter().filter(|body| body["event"] == "droplet_failing");
    failing.map(|body| (now, body["message"].as_str().unwrap().to_owned())).collect()
}

async fn run_status(stage: &Stage) -> Glance {
    let read_at = now(stage);
    let text =
        CommandOutputs::read(&stage.cloud, &stage.setup, &stage.nonces).await.unwrap().status;
    let above_table = text.lines().take_while(|line| !line.starts_with("DROPLET"));
    Glance {
        process: SHELL,
        read_at,
        at: now(stage),
        lines: above_table.filter(|line| !line.is_empty()).map(str::to_owned).collect(),
        statuses: words::statuses_in_table(&text),
    }
}

/// Runs `history` once on each machine.
pub async fn run_history(
    cloud: &Arc<SimulatedCloud>,
    setup: &ClusterSetup,
    programs: &[&Program],
) -> Vec<Story> {
    let mut stories = Vec::<Story>::new();
    for program in programs {
        program.flush();
    }
    for program in programs {
        let title = format!("history on {}", program.process.host);
        if stories.iter().all(|story| story.title != title) {
            let table = CommandOutputs::history(cloud, setup, program.folder());
            let rows = words::history_rows(&Box::pin(table).await.unwrap());
            stories.push(Story { title, own: None, rows });
        }
    }
    stories
}

/// Adds what is only read at the end of the day.
pub fn complete(truth: &mut Truth, cloud: &SimulatedCloud, programs: &[&Program]) {
    truth.operations = programs.iter().flat_map(|program| program.operations()).collect();
    truth.operations.sort_by_key(|operation| operation.started_at);
    truth.end_killed_operations();
    truth.find_given_up_additions();
    cloud.world().with(|world| {
        for action in world.all_actions().filter(|action| action.kind == "reboot") {
            let at = Timestamp::from_millisecond(action.started_at_ms).unwrap();
            truth.reboots.push((at, action.droplet));
        }
    });
}

struct Interface<'a> {
    stage: &'a Stage,
    program: Program,
    control_loop: Handle,
    screen: Screen,
}

impl<'a> Interface<'a> {
    fn open(stage: &'a Stage, host: &'static str) -> Self {
        let program = Program::on_new_machine(Process { host, run: "interface" });
        let control_loop = program.start(stage, false);
        let options =
            Options { clock: Arc::clone(stage.cloud.world().clock()), ..fixtures::options() };
        let published = AppState::clone(&control_loop.state.borrow());
        Self {
            stage,
            program,
            control_loop,
            screen: Screen::of_published(published, options, SIZE),
        }
    }

    /// Draws the overview. Returns `None` until the cluster has been read.
    fn glance(&mut self) -> Option<Glance> {
        let state = self.draw();
        let text = self.screen.text();
        Some(Glance {
            process: self.program.process,
            read_at: state.clusters[0].observation()?.at,
            at: now(self.stage),
            lines: text.lines().skip(1).take(2).map(|line| line.trim().to_owned()).collect(),
            statuses: words::statuses_on_screen(&text),
        })
    }

    fn draw(&mut self) -> Arc<AppState> {
        let state = Arc::clone(&self.control_loop.state.borrow());
        self.screen.app.stop_time_at(Instant::now().into_std());
        self.screen.app.show_state(Arc::clone(&state));
        self.screen.draw();
        state
    }

    fn is_asking(&self) -> bool {
        self.screen.text().contains(" (y)") || self.lacks_tick()
    }

    fn lacks_tick(&self) -> bool {
        self.screen.text().contains(" (tick first)")
    }

    /// Selects a droplet, and presses a key.
    async fn operate(
        &mut self,
        &KeyPress { row, key, has_marks, .. }: &KeyPress,
        truth: &RefCell<Truth>,
    ) {
        self.draw();
        let statuses = words::statuses_on_screen(&self.screen.text());
        let row = match statuses.iter().position(|(_, status)| status == "detached") {
            Some(detached) if key == 'A' => detached,
            _ => row,
        };
        self.screen.keys(&format!("g{}", "j".repeat(row)));
        if has_marks {
            self.screen.keys(" k ");
        }
        let mut tasks = self.screen.press(KeyCode::Char(key));
        if self.screen.text().contains(&format!("Press {key} again")) {
            tasks.extend(self.screen.press(KeyCode::Char(key)));
        }
        self.confirm(tasks, truth).await;
    }

    /// Ticks each required box, answers with yes, and closes the dialog.
    async fn confirm(&mut self, mut tasks: Vec<Task>, truth: &RefCell<Truth>) {
        for _ in 0..3 {
            self.carry_out(tasks, truth).await;
            sleep(TIME_TO_READ).await;
            self.draw();
            tasks = self.screen.app.drain_tasks();
            if self.is_asking() {
                tasks.extend(self.screen.press(KeyCode::Char('y')));
            }
            // The `y` has selected the box that is missing.
            if self.lacks_tick() {
                self.screen.keys(" ");
            }
        }
        tasks.extend(self.screen.press(KeyCode::Esc));
        self.carry_out(tasks, truth).await;
    }

    async fn carry_out(&self, tasks: Vec<Task>, truth: &RefCell<Truth>) {
        for task in tasks {
            let Task::Send(command) = task else { continue };
            if let Command::Replace { confirmed, .. } = &command {
                let now = now(self.stage);
                truth.borrow_mut().sequences.push(Sequence {
                    verb: Verb::Replace,
                    process: self.program.process,
                    // The replacement may have to wait for its turn, and nothing reports its end.
                    period: now..=Timestamp::MAX,
                    droplets: vec![confirmed.droplet.0],
                });
            }
            if let Command::Series { confirmed, .. } = &command {
                truth.borrow_mut().sequences.push(Sequence {
                    verb: Verb::Reboot,
                    process: self.program.process,
                    period: now(self.stage)..=Timestamp::MAX,
                    droplets: confirmed.droplets.iter().map(|droplet| droplet.id.0).collect(),
                });
            }
            self.control_loop.commands.send(command).await.unwrap();
        }
    }

    /// Notes the end of this interface's series.
    fn note_end_of_series(&self, truth: &RefCell<Truth>) {
        let state = self.control_loop.state.borrow();
        let Some(ended_at) = state.clusters[0].series.as_ref().and_then(|it| it.ended_at) else {
            return;
        };
        for sequence in &mut truth.borrow_mut().sequences {
            let start = *sequence.period.start();
            let is_own = sequence.process == self.program.process && sequence.verb == Verb::Reboot;
            if is_own && start <= ended_at && *sequence.period.end() == Timestamp::MAX {
                sequence.period = start..=ended_at;
            }
        }
    }

    fn read_events(&mut self) -> Story {
        self.draw();
        read_events(&mut self.screen, &self.program, &self.control_loop, now(self.stage))
    }
}

pub fn read_events(
    screen: &mut Screen,
    program: &Program,
    control_loop: &Handle,
    now: Timestamp,
) -> Story {
    screen.app.set_past(program.read_past(control_loop, now));
    screen.draw();
    screen.keys("e");
    screen.resize(SIZE_FOR_EVENTS.0, SIZE_FOR_EVENTS.1);

    let process = program.process;
    let mut rows = words::event_rows(&screen.text(), now);
    rows.reverse();
    Story { title: format!("Events on {}", process.host), own: Some(process), rows }
}
