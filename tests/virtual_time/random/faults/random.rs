//! Random faults in random clusters. Every fourth seed has late reads.

use dropscale::simulator::RequestKind;
use fastrand::Rng;

use super::checker::report;
use super::fault::{CPU, Fault, HEALTH, REQUESTS, RESPONSE_TIME, RESPONSES};
use super::plan::{ClusterKind, Driver, MINUTE_S, Plan, Rule};
use super::run::{TICK_S, run};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::support::sample::sample;

const READS: [RequestKind; 7] = [
    RequestKind::ListDroplets,
    RequestKind::ReadDroplet,
    RequestKind::ReadActions,
    RequestKind::ReadSnapshots,
    RequestKind::ReadBalancer,
    RequestKind::ReadTags,
    RequestKind::ReadAccount,
];

const WRITES: [RequestKind; 9] = [
    RequestKind::CreateDroplet,
    RequestKind::DeleteDroplet,
    RequestKind::StartAction,
    RequestKind::Attach,
    RequestKind::Detach,
    RequestKind::CreateTag,
    RequestKind::DeleteTag,
    RequestKind::Tag,
    RequestKind::Untag,
];

const SCOPES: [&str; 12] = [
    "account:read",
    "droplet:create",
    "droplet:delete",
    "droplet:read",
    "droplet:update",
    "load_balancer:read",
    "load_balancer:update",
    "monitoring:read",
    "snapshot:read",
    "tag:create",
    "tag:delete",
    "tag:read",
];

const OF_DROPLETS: [Fault; 6] = [
    Fault::Locked,
    Fault::LockedWhileLeaving,
    Fault::DeletionRefused,
    Fault::EndlessShutdown,
    Fault::OneCreationHangs,
    Fault::CreationsHang,
];

fn draw_cluster(rng: &mut Rng) -> Plan {
    let droplets = rng.choice([2, 3, 3, 4, 5, 6, 10]).unwrap();
    let mut plan = Plan::new(droplets, Fault::None);
    plan.min = rng.usize(1..=droplets.min(3));
    plan.max = droplets + rng.usize(1..=droplets + 4);
    plan.creation_s = rng.u64(30..=90);
    if rng.u8(0..3) == 0 {
        plan.driver = Driver::Timer { every_s: rng.choice([2, 5]).unwrap() * MINUTE_S };
    }

    if rng.u8(0..5) == 0 {
        plan.cluster_kind = ClusterKind::QueueWorkers;
        plan.rule = rng.choice([Rule::Cpu, Rule::Backlog]).unwrap();
        return plan;
    }

    let rules = [Rule::Cpu, Rule::Cpu, Rule::Forecast, Rule::Load, Rule::CpuAndRequests];
    plan.rule = rng.choice(rules).unwrap();
    // A load balancer takes at most ten droplets by their IDs.
    if plan.max <= 10 && rng.u8(0..3) > 0 {
        plan.cluster_kind = ClusterKind::BalancerById;
    }
    plan
}

fn draw_fault(rng: &mut Rng, plan: &Plan) -> Fault {
    match rng.u8(0..20) {
        0..5 => draw_source_fault(rng, plan),
        5..7 => Fault::Fails(rng.choice(READS).unwrap()),
        7..9 => Fault::Fails(rng.choice(WRITES).unwrap()),
        9..11 => Fault::Refused(rng.choice(WRITES).unwrap()),
        11..14 => Fault::MissingScope(rng.choice(SCOPES).unwrap()),
        14 => Fault::ReadOnlyToken,
        _ => rng.choice(OF_DROPLETS).unwrap(),
    }
}

fn draw_source_fault(rng: &mut Rng, plan: &Plan) -> Fault {
    if plan.rule == Rule::Backlog {
        return Fault::BacklogFails;
    }

    let target = *rng.choice(plan.targets()).unwrap();
    let source = match plan.cluster_kind {
        ClusterKind::QueueWorkers => target,
        _ => rng.choice([target, CPU, HEALTH, HEALTH, REQUESTS, RESPONSES, RESPONSE_TIME]).unwrap(),
    };
    if rng.bool() { Fault::Fails(source) } else { Fault::Empty(source) }
}

/// Returns a time of up to this many minutes, at which the run looks at its plan.
fn draw_time_s(rng: &mut Rng, minutes: u64) -> u64 {
    rng.u64(0..=minutes * MINUTE_S / TICK_S) * TICK_S
}

fn draw(seed: u64) -> Plan {
    let rng = &mut Rng::with_seed(seed);
    let mut plan = draw_cluster(rng);
    plan.seed = seed;
    plan.fault = draw_fault(rng, &plan);
    plan.from_s = draw_time_s(rng, 10);
    plan.until_s = plan.from_s + 65 * MINUTE_S + draw_time_s(rng, 30);
    if seed % 4 == 3 {
        plan.lag_s = rng.choice([1, 5, 20]).unwrap();
    }

    plan = match rng.u8(0..8) {
        _ if plan.fault.only_stops_removals() => plan.falling_and_rising(),
        0 => plan,
        1..3 => plan.rising(2.0),
        3..5 => plan.rising_twice(),
        _ => plan.falling_and_rising(),
    };
    if let Some(rise) = &mut plan.rise {
        rise.at_s += draw_time_s(rng, 5);
    }
    if rng.u8(0..5) == 0 {
        plan.release_at_s = Some(plan.from_s.saturating_sub(draw_time_s(rng, 8)) + MINUTE_S);
    }
    if rng.u8(0..6) == 0 {
        shorten_fault(rng, &mut plan);
    }
    plan
}

/// Lets the fault pass within five minutes, at about the time of a removal or an addition.
fn shorten_fault(rng: &mut Rng, plan: &mut Plan) {
    if let Some(fall) = plan.fall
        && (plan.fault.only_stops_removals() || rng.bool())
    {
        plan.from_s = fall.at_s + 11 * MINUTE_S + draw_time_s(rng, 5);
    } else if let Some(rise) = plan.rise {
        plan.from_s = rise.at_s + draw_time_s(rng, 4);
    }
    plan.until_s = plan.from_s + 30 + draw_time_s(rng, 4);
}

fn try_seed(seed: u64) -> Option<String> {
    let plan = draw(seed);
    report(&plan, &run(&plan))
}

#[test]
fn no_lasting_fault_blocks_growth_or_goes_unreported() {
    // The sample is seed 1, which is far quicker than seed 0.
    let with_release_beside_lasting_locks = [34_035];
    let seeds = (1..93).chain([0]).chain(with_release_beside_lasting_locks);
    try_seeds(sample(94, seeds).collect(), try_seed, "many_seeds_of_faults");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_faults() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_faults");
    }
}
