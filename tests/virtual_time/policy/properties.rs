//! What is true for decisions and plans of any cluster.

use dropscale::cluster::{
    CooldownTag, DropletStatus, Health, Lock, Nonce, Observation, OperationTag, PROTECT_TAG, Role,
};
use dropscale::policy::{Policy, Reason, ScalingAction, decide};
use dropscale::scaling::{Change, PlanOptions, Selection};
use proptest::prelude::*;

use super::{at, cluster, loads, policy, spec};

fn reading() -> impl Strategy<Value = Option<(f64, f64)>> {
    prop_oneof![1 => Just(None), 5 => (0.0..2.0_f64, 0.0..100.0_f64).prop_map(Some)]
}

fn any_cluster() -> impl Strategy<Value = Observation> {
    let flags = prop::collection::vec((reading(), 0..12_u8), 1..9);
    (flags, prop::option::of(-300..300_i64), prop::option::of(-2000..10_i64)).prop_map(
        |(members, cooldown_tag, claim)| {
            let mut seen =
                cluster(&members.iter().map(|(reading, _)| *reading).collect::<Vec<_>>());
            let operation = OperationTag { at: at(-30), nonce: Nonce::new(3) };
            for (member, (_, flag)) in seen.members.iter_mut().zip(&members).skip(1) {
                match flag {
                    0 => member.attached = false,
                    1 => member.droplet.status = DropletStatus::Off,
                    6 => member.droplet.status = DropletStatus::Unknown,
                    9 | 10 => {
                        (member.health, member.failing_since) = (Health::Unhealthy, Some(at(-60)));
                    }
                    2 => member.droplet.tags.push(operation.pending()),
                    3 => member.droplet.tags.push(operation.draining()),
                    4 => member.droplet.tags.push(PROTECT_TAG.to_owned()),
                    5 | 7 | 8 => {
                        if *flag > 5 {
                            let tag =
                                if *flag == 7 { operation.pending() } else { operation.draining() };
                            member.droplet.tags.push(tag);
                        }
                        member.role = Role::Guest;
                        "guest".clone_into(&mut member.droplet.name);
                    }
                    _ => {}
                }
            }
            seen.cooldown_tags =
                cooldown_tag.map(|second| CooldownTag { at: at(second) }).into_iter().collect();
            seen.locks =
                claim.map(|second| Lock::new(at(second), Nonce::new(9))).into_iter().collect();
            seen
        },
    )
}

proptest! {
    #[test]
    fn it_never_scales_beyond_the_limits(seen in any_cluster(), min in 1..4_usize, max in 4..9_usize) {
        let policy = Policy { min, max, ..policy() };
        let decision = decide(&seen, &spec(), &policy);
        prop_assert!(decision.action != ScalingAction::Up || seen.count() < max, "{decision}");
        if decision.action == ScalingAction::Down {
            let victim = seen.next_to_remove(&spec(), false).unwrap();
            let rest = seen.serving().filter(|m| m.droplet.id != victim.droplet.id).count();
            prop_assert!(rest >= min || !victim.serves(), "{decision}");
            prop_assert!(rest >= 1, "{decision}");
        }
    }

    #[test]
    fn a_removal_never_leaves_fewer_droplets_than_the_minimum(seen in any_cluster(), min in 1..4_usize) {
        let policy = Policy { min, ..policy() };
        let decision = decide(&seen, &spec(), &policy);
        if decision.action == ScalingAction::Down {
            let mut after = seen.clone();
            let victim = seen.next_to_remove(&spec(), false).unwrap().droplet.id;
            after.members.retain(|member| member.droplet.id != victim);
            let next = decide(&after, &spec(), &policy);
            // Above the maximum, a failing clone is also removed while too few serve.
            let is_caused = next.current < decision.current;
            prop_assert!(!(is_caused && matches!(next.reason, Reason::BelowMinimum { .. })), "{next}");
        }
    }

    #[test]
    fn every_decision_can_be_planned(seen in any_cluster()) {
        let (spec, policy) = (spec(), policy());
        match decide(&seen, &spec, &policy).action {
            ScalingAction::Up => prop_assert!(Change::Up(1).plan(&seen, &spec, &policy, PlanOptions::default()).is_ok()),
            ScalingAction::Down => prop_assert!(Change::Down(Selection::Count(1)).plan(&seen, &spec, &policy, PlanOptions::default()).is_ok()),
            ScalingAction::NoChange => {}
        }
    }

    #[test]
    fn a_clone_that_does_not_serve_is_removed_first_and_then_the_newest(seen in any_cluster()) {
        for force in [false, true] {
            let Ok(plan) = Change::Down(Selection::Count(1)).plan(&seen, &spec(), &policy(), PlanOptions { own: None, force })
            else { continue };
            let first = seen.member(plan.existing()[0].droplet).unwrap();
            prop_assert!(first.role == Role::Clone && !first.droplet.is_protected(&spec()));
            prop_assert!(force || first.is_in_rotation(), "only a person's request removes it");
            for other in seen.removable(&spec(), force).filter(|_| first.serves()) {
                prop_assert!(other.serves() && other.droplet.created_at <= first.droplet.created_at);
            }
        }
    }

    #[test]
    fn a_new_clone_has_a_unique_name(seen in any_cluster()) {
        let policy = Policy { max: 100, ..policy() };
        if let Ok(plan) = Change::Up(1).plan(&seen, &spec(), &policy, PlanOptions { own: None, force: true }) {
            prop_assert!(seen.members.iter().all(|m| m.droplet.name != plan.new_names()[0]));
        }
    }

    #[test]
    fn missing_data_never_causes_scaling_down(seen in any_cluster(), who in 0..9_usize) {
        let before = decide(&seen, &spec(), &policy());
        let mut less = seen.clone();
        let who = who % less.members.len();
        less.members[who].readings.clear();
        let after = decide(&less, &spec(), &policy());
        prop_assert!(after.action != ScalingAction::Down || before.action == ScalingAction::Down, "{before} / {after}");
    }

    #[test]
    fn scaling_down_is_not_undone_at_once(load in 0.01..2.0_f64, count in 2..4_usize) {
        let seen = loads(&vec![load; count]);
        if decide(&seen, &spec(), &policy()).action == ScalingAction::Down {
            let shared = load * count as f64 / (count as f64 - 1.0);
            let after = decide(&loads(&vec![shared; count - 1]), &spec(), &policy());
            prop_assert!(after.wanted != ScalingAction::Up, "{after}");
        }
    }

    #[test]
    fn a_refusal_always_prevents_the_action(seen in any_cluster()) {
        let decision = decide(&seen, &spec(), &policy());
        prop_assert!(decision.action == decision.wanted || !decision.blocked_by.is_empty());
        prop_assert!(decision.blocked_by.is_empty() || decision.action == ScalingAction::NoChange);
    }
}
