//! Plays a day with default timings, and notes every second what is true in the simulator.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Metric, Nonce, ToAdvice};
use dropscale::io::hook::Processes;
use dropscale::model::release::Deployment;
use dropscale::scaling::Phase;
use dropscale::scaling::{Change, Outcome};
use dropscale::simulator::{Call, Droplet, Flaw, LastingFault, State, World};
use dropscale::worker::ReleaseError;
use dropscale::worker::{ClusterSetup, Handle, Setup, start};
use tokio::time::{sleep, timeout};

use super::day::{Day, Fate, Victim, Wish};
use super::laws::{Facts, Life, ms};
use crate::deploy::driver::MINUTE;
use crate::random::monitor::{Monitor, Violation, has_operation, has_tag, is_leaving};
use crate::scaling::bench::Bench;
use crate::scaling::reboot::room::busy_cluster;
use crate::support::driving::Drive;

const SECOND: Duration = Duration::from_secs(1);
const SERVICE: u32 = 10;
/// The caller of `Bench::controller`.
const PERSON: u32 = 3;
const NEW: &str = "new";

pub async fn play(day: &Day) -> (Facts, Vec<Violation>) {
    let bench = prepare(day).await;
    let cluster = ClusterSetup {
        spec: bench.spec.clone(),
        policy: bench.policy.clone(),
        auto: day.has_rush || day.wish == Wish::RollbackOfCanary,
    };
    let monitor = bench.world.with(|world| Monitor::install(world, &cluster));
    let counter = AtomicU64::new(1_000);
    let nonces = Arc::new(move || Nonce::new(counter.fetch_add(1, Ordering::Relaxed)));
    let setup = Setup::new(vec![cluster], nonces);
    let service = start(bench.cloud(SERVICE), Arc::new(Processes), setup);

    let mut facts = Facts::default();
    let subject = bench.world.with(|world| world.droplets().last().unwrap().id);
    let watcher = async {
        loop {
            note_waits(&service, &bench, &mut facts);
            bench.world.with(|world| {
                note_lives(world, &mut facts);
                interfere(day, subject, world, &mut facts);
            });
            sleep(SECOND).await;
        }
    };
    let story = async {
        let command = Box::pin(ask(day, &bench, subject)).await;
        sleep(MINUTE * 20).await;
        // A later addition needs time too, and an earlier clone's confirmation can wait for its lock.
        let is_later = |it: &Droplet| has_operation(it) && it.created_at_ms > command.ended_at_ms;
        if bench.world.with(|world| world.droplets().any(is_later)) {
            sleep(MINUTE * 20).await;
        }
        command
    };
    let command = tokio::select! {
        biased;
        command = timeout(MINUTE * 120, story) => command,
        () = watcher => unreachable!(),
    };
    let command = command.unwrap_or_else(|_| panic!("the command has not ended: {day:?}"));

    facts.asked_at_ms = command.asked_at_ms;
    facts.ended_at_ms = command.ended_at_ms;
    facts.outcome = command.outcome;
    bench.world.with(|world| {
        note_requests(world.log(), &mut facts);
        (facts, monitor.lock().unwrap().finish(world))
    })
}

/// Returns three droplets. In a rush, they are so busy that autoscaling wants two more.
async fn prepare(day: &Day) -> Bench {
    let mut bench = busy_cluster(3, 45.0, &day.scenario()).await;
    let policy = bench.configure();
    policy.targets = [(Metric::Cpu, 50.0)].into();
    policy.max = day.max;
    policy.min = if day.wish == Wish::Rollback { 3 } else { 2 };
    bench.world.with(|world| {
        world.add_built_image(NEW, Flaw::None);
        if day.selects_by_tag {
            give_serving_tag(world);
        }
    });
    sleep(MINUTE * 15).await;

    if day.wish == Wish::Rollback {
        bench.deploy(NEW).await.succeeds();
    }
    if day.has_rush {
        bench.set_cpu(3, 80.0);
    }
    sleep(MINUTE * 15).await;
    bench
}

pub fn give_serving_tag(world: &mut World) {
    world.create_tag("serving").unwrap();
    for id in world.droplets().map(|droplet| droplet.id).collect::<Vec<_>>() {
        world.tag_droplet("serving", id).unwrap();
    }
}

struct Command {
    asked_at_ms: i64,
    ended_at_ms: i64,
    outcome: Option<Outcome>,
}

/// Waits for the person's moment, and runs their command.
async fn ask(day: &Day, bench: &Bench, subject: u64) -> Command {
    let now_ms = || bench.world.with(|world| world.now_ms());
    if day.wish == Wish::RollbackOfCanary {
        bench.start(NEW).await;
    }
    if day.has_rush || day.wish == Wish::RollbackOfCanary {
        while bench.count() == 3 {
            sleep(SECOND).await;
        }
    }

    // A long absence would outlast the rush's addition.
    let absence = if day.has_rush { day.absence.min(day.asks_after) } else { day.absence };
    sleep(day.asks_after.saturating_sub(absence)).await;
    bench.world.with(|world| take_away(day, subject, world));
    sleep(absence).await;
    // A person only asks for what their screen shows.
    if matches!(day.wish, Wish::Attach | Wish::PowerOn) {
        sleep(day.read_lag.saturating_sub(absence) + SECOND).await;
    }

    let asked_at_ms = now_ms();
    // The deletion of the canary can end its release before the person does.
    let may_have_ended = day.wish == Wish::RollbackOfCanary && day.deletion.is_some();
    if may_have_ended && Deployment::undo(&bench.look().await).is_none() {
        return Command { asked_at_ms, ended_at_ms: asked_at_ms, outcome: None };
    }

    let outcome = Box::pin(run_command(day.wish, bench, DropletId(subject))).await;
    Command { asked_at_ms, ended_at_ms: now_ms(), outcome: Some(outcome) }
}

fn take_away(day: &Day, subject: u64, world: &mut World) {
    match day.wish {
        Wish::Attach if day.selects_by_tag => world.untag_droplet("serving", subject).unwrap(),
        Wish::Attach => world.detach_by_hand(subject),
        Wish::PowerOn => assert!(world.power_off(subject)),
        _ => {}
    }
    if day.fate == Fate::StaysOff {
        world.start_lasting_fault(LastingFault::EndlessPowerOn(subject));
    }
}

async fn run_command(wish: Wish, bench: &Bench, subject: DropletId) -> Outcome {
    let mut controller = bench.controller();
    let change = match wish {
        Wish::Attach => Change::Attach(subject),
        Wish::PowerOn => Change::PowerOn(subject),
        Wish::Reboot => Change::Reboot(subject, RebootMethod::Graceful),
        Wish::Detach => Change::Detach(subject),
        Wish::Up => {
            return Box::pin(controller.add_clones(1)).await.pop().unwrap().outcome.unwrap();
        }
        Wish::Rollback | Wish::RollbackOfCanary => {
            let rollback = bench.request("--undo").await;
            let release = controller.deploy(&rollback, &|_| {}, Arc::new(|_| {}), pending());
            return match Box::pin(release).await.result {
                Ok(()) => Outcome::Done("".into()),
                Err(ReleaseError::Refused(refusal)) => Outcome::Refused(refusal.to_advice().into()),
                Err(error) => Outcome::Failed(format!("{error:?}").into()),
            };
        }
    };
    match Box::pin(controller.request(change)).await {
        Some(operation) => operation.outcome.unwrap(),
        None => Outcome::Refused("no operation has started".into()),
    }
}

fn note_lives(world: &World, facts: &mut Facts) {
    let now_ms = world.now_ms();
    let members = &world.balancers().last().unwrap().members;
    for droplet in world.droplets() {
        let is_new = has_operation(droplet);
        let life = facts.lives.entry(droplet.id).or_insert_with(|| Life {
            name: droplet.name.clone(),
            is_new,
            ..Life::default()
        });
        life.existed_until_ms = now_ms;
        if droplet.state == State::Active {
            life.booted_at_ms.get_or_insert(now_ms);
        }
        if let Some(member) = members.get(&droplet.id) {
            life.attached_at_ms.get_or_insert(now_ms);
            if member.passing_since_ms.is_some() {
                life.passed_at_ms.push(now_ms);
            }
        }
        if is_leaving(droplet) {
            facts.removals_at_ms.push(now_ms);
        }
    }
}

/// Notes the droplets for which the service's operation waits.
fn note_waits(service: &Handle, bench: &Bench, facts: &mut Facts) {
    let now_ms = bench.world.with(|world| world.now_ms());
    let state = service.state.borrow();
    let Some(operation) = &state.clusters[0].operation else { return };
    for clone in &operation.clones {
        let is_waiting = clone
            .current()
            .is_some_and(|it| matches!(it.phase, Phase::Boot | Phase::Attach | Phase::Health));
        if is_waiting && let Some(life) = clone.droplet.and_then(|id| facts.lives.get_mut(&id.0)) {
            life.awaited_until_ms = now_ms;
        }
    }
}

/// Breaks the person's droplet while it is away, and deletes the victim when its time has come.
fn interfere(day: &Day, subject: u64, world: &mut World, facts: &mut Facts) {
    let now_ms = world.now_ms();
    let members = &world.balancers().last().unwrap().members;
    let is_away = world
        .droplet(subject)
        .is_ok_and(|it| it.state != State::Active || !members.contains_key(&subject));
    if is_away && day.wish != Wish::Detach && day.wish != Wish::Rollback {
        facts.subject = Some(subject);
        facts.left_at_ms = now_ms;
        world.set_unhealthy(subject, day.fate == Fate::Dead);
    }
    let newest = facts.lives.iter().rfind(|(_, life)| life.is_new).map(|(id, _)| *id);
    if day.wish == Wish::Up {
        facts.subject = newest;
    }

    let Some((victim, delay)) = day.deletion else { return };
    let has_asked = world.log().iter().rev().take(50).any(is_power_on);
    let (id, since_ms) = match (victim, facts.subject, newest) {
        (Victim::OfPerson, Some(id), _) if day.fate == Fate::StaysOff && has_asked => {
            (id, Some(*facts.powered_on_at_ms.get_or_insert(now_ms)))
        }
        (Victim::OfPerson, Some(id), _) if day.wish != Wish::Up => (id, Some(facts.left_at_ms)),
        (Victim::OfPerson, Some(id), _) | (Victim::NewClone, _, Some(id)) => {
            (id, facts.lives[&id].booted_at_ms)
        }
        _ => return,
    };
    let is_due = since_ms.is_some_and(|since_ms| now_ms - since_ms >= ms(delay));
    let is_added = world.droplet(id).is_ok_and(|it| has_tag(it, &["dropscale:pending:"]));
    if is_due && facts.deleted.is_none() && (victim == Victim::OfPerson || is_added) {
        world.delete_by_hand(id);
        facts.deleted = Some(id);
    }
}

fn is_power_on(call: &Call) -> bool {
    call.caller == PERSON && call.method == "POST" && call.path.ends_with("/actions")
}

/// Returns when each write that an operation waits for was made.
pub fn awaited_writes(log: &[Call]) -> Vec<i64> {
    // These tags are renewed all the time, so only the first one of the person counts.
    let announcement = log.iter().find(|call| call.path.contains("dropscale-waiting:"));
    let mut writes_at_ms = Vec::from_iter(announcement.map(|call| call.at_ms));
    let signs_of_life = ["dropscale-waiting:", "dropscale-series:", "dropscale-seen:"];
    for call in log.iter().filter(|call| call.method != "GET" && call.path != "/v2/tags") {
        if !signs_of_life.iter().any(|tag| call.path.contains(tag)) {
            writes_at_ms.push(call.at_ms);
        }
    }
    writes_at_ms
}

/// Notes the writes, and when the person took the lock with which they made their change.
fn note_requests(log: &[Call], facts: &mut Facts) {
    facts.writes_at_ms = awaited_writes(log);

    let own = log.iter().filter(|call| call.caller == PERSON && call.at_ms >= facts.asked_at_ms);
    let mut claimed_at_ms = None;
    for call in own.filter(|call| call.method != "GET" && call.path != "/v2/tags") {
        if call.path.contains("dropscale:claim:") {
            if call.method == "POST" {
                claimed_at_ms = Some(call.at_ms);
            }
        } else if !call.path.contains("dropscale-waiting:") && claimed_at_ms.is_some() {
            facts.locked_at_ms = claimed_at_ms;
            return;
        }
    }
}
