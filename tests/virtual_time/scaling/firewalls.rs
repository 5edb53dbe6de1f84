//! The base droplet's firewalls are extended to clones that would have none, and faults of firewalls
//! are reported.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Advice;
use dropscale::model::findings::{FindingKind, FirewallFault, findings};
use dropscale::observe::{CachedMetrics, Observer};
use dropscale::policy::ScalingMode;
use dropscale::scaling::{Change, Outcome, PlanOptions};
use dropscale::simulator::SimulatedRule::{AdmitBalancer, AdmitOffice, Deny, LetOut, Open};
use dropscale::simulator::{ApiError, ApiFault, Call, SimulatedRule, World};
use dropscale::worker::{Autoscaling, Controller};
use tokio::time::{Instant, sleep};

use super::bench::{Bench, OWNERSHIP};
use super::faults::faults;
use crate::support::sample::{pairs, sample};

const MARKER: &str = "dropscale-extending:web:web";
const MINUTE: Duration = Duration::from_secs(60);

/// Rules that cannot keep a clone from serving.
const HARMLESS: &[SimulatedRule] = &[AdmitBalancer(80), LetOut("tcp"), LetOut("udp")];

/// A cluster with a firewall for each list of tags. One without tags lists the base droplet.
fn with_firewalls(settings: &str, firewalls: &[&[&str]]) -> Bench {
    let bench = Bench::new(&format!("metrics = {{ step = '10s', lag = '1s' }}\n{settings}"));
    bench.tag_base("production");
    for (number, tags) in firewalls.iter().enumerate() {
        bench.world.with(|world| world.add_firewall(&format!("fw{number}"), tags));
    }
    bench
}

/// Returns for each firewall whether it has the ownership tag.
fn extended(bench: &Bench) -> Vec<bool> {
    let firewalls = bench.world.with(|world| world.firewalls());
    firewalls.iter().map(|firewall| firewall.tags.iter().any(|tag| tag == OWNERSHIP)).collect()
}

fn firewall_changes(bench: &Bench) -> usize {
    bench.mutations().iter().filter(|request| request.contains("/firewalls/")).count()
}

/// A cluster whose base droplet has a firewall for each list of rules.
fn with_rules(settings: &str, firewalls: &[&[SimulatedRule]]) -> Bench {
    let bench = with_firewalls(settings, &vec![&[][..]; firewalls.len()]);
    for (number, rules) in firewalls.iter().enumerate() {
        bench.world.with(|world| world.set_firewall_rules(&format!("fw{number}"), rules));
    }
    bench
}

/// A cluster whose base droplet has three firewalls. The second one admits the load balancer.
fn with_three_firewalls() -> Bench {
    with_rules("", &[&[AdmitOffice], &[AdmitBalancer(80)], &[LetOut("tcp")]])
}

fn has_marker(bench: &Bench) -> bool {
    bench.by_hand("web-base", |world, id| world.droplet(id).unwrap().tags.contains(MARKER))
}

/// Lets the requests for which `is_hit` returns true fail in this way.
fn fail(bench: &Bench, fault: ApiFault, is_hit: impl Fn(&Call) -> bool + Send + 'static) {
    let inject = move |call: &Call| if is_hit(call) { fault.clone() } else { ApiFault::None };
    bench.world.with(|world| world.inject(inject));
}

fn server_error() -> ApiFault {
    ApiFault::Error(ApiError::new(500, "down"))
}

/// Does once a minute what autoscaling does between operations.
async fn idle(controller: &mut Controller, minutes: usize) {
    for _ in 0..minutes {
        let seen = controller.evaluate().await.unwrap().observation;
        controller.start_round(&seen, Autoscaling::On).await;
        sleep(MINUTE).await;
    }
}

/// Adds clones, which must work, and returns the result's text.
async fn add(bench: &Bench, count: usize) -> String {
    let up = bench.up_by(count).await;
    assert!(up.outcome.as_ref().is_some_and(Outcome::is_done), "{up:#?}");
    up.outcome.unwrap().text().plain()
}

#[tokio::test(start_paused = true)]
async fn all_firewalls_of_the_base_droplet_get_the_tag_once_and_before_the_first_clone() {
    let bench = with_firewalls("cluster.clones = 0", &[&[], &["production"], &["databases"]]);
    let seen = bench.look().await;
    let plan =
        Change::Up(2).plan(&seen, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
    let planned = plan.requests.iter().filter(|request| request.scope == "firewall:update");
    assert_eq!(planned.count(), 2);

    assert!(!add(&bench, 2).await.contains("firewall"));
    assert_eq!(extended(&bench), [true, true, false]);
    let mutations = bench.mutations();
    let mut after_creation = mutations.iter().skip_while(|request| *request != "POST /v2/droplets");
    assert!(!after_creation.any(|request| request.contains("/firewalls/")), "{mutations:?}");

    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 2);
}

/// The owner has chosen their rules.
#[tokio::test(start_paused = true)]
async fn clones_that_have_a_firewall_or_no_public_address_get_no_other() {
    for own in ["web", OWNERSHIP, "clones"] {
        let mut bench = with_firewalls("", &[&[], &[own]]);
        Arc::make_mut(&mut bench.spec).clone.extra_tags = vec!["clones".to_owned()];
        add(&bench, 1).await;
        assert_eq!(firewall_changes(&bench), 0, "{own}");
    }

    let mut bench = with_firewalls("", &[&[]]);
    Arc::make_mut(&mut bench.spec).clone.public_networking = Some(false);
    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 0);
}

/// Somebody may have closed off the idle droplet, with rules that admit no visitor.
#[tokio::test(start_paused = true)]
async fn the_firewalls_of_a_base_droplet_that_does_not_serve_are_not_extended() {
    let bench = with_firewalls("", &[&[]]);
    bench.by_hand("web-base", World::detach_by_hand);
    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 0);
}

#[tokio::test(start_paused = true)]
async fn a_full_firewall_leaves_the_others_alone_and_does_not_stop_the_addition() {
    let bench = with_firewalls("", &[&[], &["production", "a", "b", "c", "d"]]);
    let text = add(&bench, 1).await;
    assert!(
        text.contains("without a firewall") && text.contains("remove one from \"fw1\""),
        "{text}"
    );
    assert_eq!((extended(&bench), firewall_changes(&bench)), (vec![false, false], 1));
}

#[tokio::test(start_paused = true)]
async fn a_partial_change_is_undone() {
    for (fault, is_extended) in [
        (ApiFault::Error(ApiError::missing_scope()), false),
        (ApiFault::Error(ApiError::new(500, "down")), false),
        (ApiFault::ResponseLost, true),
    ] {
        let bench = with_firewalls("", &[&[], &["production"]]);
        bench.world.with(|world| {
            let second = world.firewalls()[1].id.clone();
            world.inject(move |call| {
                let is_hit = call.method == "POST" && call.path.contains(&second);
                if is_hit { fault.clone() } else { ApiFault::None }
            });
        });

        let text = add(&bench, 1).await;
        assert_eq!(extended(&bench), [is_extended; 2], "{text}");
        assert_eq!(
            text.matches("doctl compute firewall add-tags").count(),
            if is_extended { 0 } else { 2 }
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_new_tag_that_is_not_usable_at_once_is_tried_again() {
    let bench =
        Bench::new("cluster.clones = 0\nconsistency.tag_usable_after = '3s'\nfirewall.name = 'fw'");
    add(&bench, 1).await;
    assert!(extended(&bench) == [true] && firewall_changes(&bench) > 1);
}

#[tokio::test(start_paused = true)]
async fn a_watching_machine_soon_sees_that_the_gap_is_closed() {
    let bench = with_firewalls("", &[&[]]);
    let mut observer = bench.observer(&bench.cloud(7));
    assert!(observer.read().await.unwrap().firewalls[0].tags.is_empty());

    add(&bench, 1).await;
    sleep(MINUTE).await;
    assert_eq!(observer.read().await.unwrap().firewalls[0].tags, [OWNERSHIP]);
}

/// Returns the numbers of the requests from the first of an extension to the last, in an addition.
async fn requests_of_extension() -> std::ops::RangeInclusive<u64> {
    let bench = with_three_firewalls();
    add(&bench, 1).await;
    let log = bench.world.with(|world| world.log().to_vec());
    let first_change = log.iter().position(|call| call.path.contains("/firewalls/")).unwrap();
    let list = log[..first_change].iter().rfind(|call| call.path == "/v2/firewalls").unwrap();
    let end = log.iter().rfind(|call| call.path.ends_with(MARKER)).unwrap();
    list.number..=end.number
}

/// Checks that another machine gives clones all firewalls or none, and that they can serve until then.
async fn check_all_or_none(bench: &Bench, context: &str) {
    let meanwhile = extended(bench);
    assert!(meanwhile[1] || meanwhile == [false; 3], "{context}: {meanwhile:?}");

    bench.world.with(World::clear_injection);
    sleep(6 * MINUTE).await;
    idle(&mut bench.controller(), 1).await;
    let finally = extended(bench);
    assert!(finally == [true; 3] || finally == [false; 3], "{context}: {finally:?}");
    assert!(!has_marker(bench), "{context}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_kill_at_each_request_ends_with_all_firewalls_or_none() {
    for (number, is_done) in pairs(requests_of_extension().await, [false, true]) {
        let bench = with_three_firewalls();
        Box::pin(bench.kill_at(number, is_done, bench.up())).await;
        check_all_or_none(&bench, &format!("killed at {number}, done: {is_done}")).await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_outage_from_each_request_on_ends_with_all_firewalls_or_none() {
    for (number, fault) in sample(7, pairs(requests_of_extension().await, faults())) {
        let bench = with_three_firewalls();
        fail(&bench, fault.clone(), move |call| {
            call.number >= number
                && (call.path.contains("/firewalls") || call.path.contains(MARKER))
        });
        add(&bench, 1).await;
        check_all_or_none(&bench, &format!("{fault:?} from {number} on")).await;
    }
}

#[tokio::test(start_paused = true)]
async fn clones_keep_the_firewall_of_the_load_balancer_while_another_cannot_be_taken_back() {
    let bench = with_three_firewalls();
    let [office, _, out] = &bench.world.with(|world| world.firewalls())[..] else { panic!() };
    let (office, out) = (office.id.clone(), out.id.clone());
    fail(&bench, server_error(), move |call| {
        call.path.contains(&office) || (call.method == "DELETE" && call.path.contains(&out))
    });

    assert!(add(&bench, 1).await.contains("not behind all firewalls"));
    assert_eq!((extended(&bench), has_marker(&bench)), (vec![false, true, true], true));

    bench.world.with(World::clear_injection);
    add(&bench, 1).await;
    assert_eq!((extended(&bench), has_marker(&bench)), (vec![true; 3], false));
}

#[tokio::test(start_paused = true)]
async fn a_firewall_that_answers_nothing_but_errors_does_not_prevent_the_undoing() {
    let bench = with_three_firewalls();
    let broken = bench.world.with(|world| world.firewalls().remove(2).id);
    fail(&bench, server_error(), move |call| call.path.contains(&broken));
    add(&bench, 1).await;
    assert_eq!((extended(&bench), has_marker(&bench)), (vec![false; 3], false));
}

#[tokio::test(start_paused = true)]
async fn a_part_that_the_owner_has_chosen_is_not_completed() {
    let bench = with_firewalls("", &[&["production"], &["production", OWNERSHIP]]);
    bench.world.with(|world| world.set_firewall_rules("fw0", HARMLESS));
    idle(&mut bench.controller(), 2).await;
    add(&bench, 1).await;
    assert_eq!(firewall_changes(&bench), 0);
}

#[tokio::test(start_paused = true)]
async fn a_marker_is_deleted_if_the_firewalls_are_gone_but_not_if_they_are_unknown() {
    let bench = with_firewalls("", &[]);
    bench.tag_base(MARKER);
    for fault in [server_error(), ApiFault::Error(ApiError::missing_scope())] {
        fail(&bench, fault, |call| call.path == "/v2/firewalls");
        idle(&mut bench.controller(), 1).await;
        assert!(has_marker(&bench));
    }

    bench.world.with(World::clear_injection);
    idle(&mut bench.controller(), 1).await;
    assert!(!has_marker(&bench));
}

#[tokio::test(start_paused = true)]
async fn harmless_rules_reach_open_clones_at_once_even_beside_an_idle_base_droplet() {
    let split: &[&[SimulatedRule]] = &[&[Open(80)], &[LetOut("all")]];
    for firewalls in [&[HARMLESS], split] {
        let bench = with_rules("", firewalls);
        bench.by_hand("web-base", World::detach_by_hand);
        idle(&mut bench.controller(), 3).await;
        assert_eq!(extended(&bench), vec![true; firewalls.len()]);
        assert_eq!((firewall_changes(&bench), has_marker(&bench)), (firewalls.len(), false));
    }
}

#[tokio::test(start_paused = true)]
async fn rules_that_may_harm_visitors_do_not_reach_clones_at_once() {
    for rules in [
        &[AdmitBalancer(443), LetOut("all")][..],
        &[AdmitOffice, LetOut("all")],
        &[AdmitBalancer(80)],
        &[AdmitBalancer(80), LetOut("tcp")],
        &[AdmitBalancer(80), LetOut("all"), Deny(6379)],
    ] {
        let bench = with_rules("", &[rules]);
        idle(&mut bench.controller(), 1).await;
        assert_eq!(firewall_changes(&bench), 0, "{rules:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_extended_at_once_without_a_clone_or_in_the_mode_advise() {
    let without_clone = with_rules("cluster.clones = 0", &[HARMLESS]);
    let mut advising = with_rules("", &[HARMLESS]);
    Arc::make_mut(&mut advising.policy).mode = ScalingMode::Advise;
    for bench in [without_clone, advising] {
        idle(&mut bench.controller(), 2).await;
        assert_eq!(firewall_changes(&bench), 0);
    }
}

#[tokio::test(start_paused = true)]
async fn rules_that_have_changed_since_they_were_read_are_judged_again() {
    let bench = with_rules("", &[HARMLESS]);
    let mut controller = bench.controller();
    let seen = controller.evaluate().await.unwrap().observation;
    bench.world.with(|world| world.set_firewall_rules("fw0", &[Open(22)]));
    controller.start_round(&seen, Autoscaling::On).await;
    assert_eq!(firewall_changes(&bench), 0);
}

#[tokio::test(start_paused = true)]
async fn a_refused_extension_is_not_repeated_at_every_refresh() {
    let bench = with_rules("", &[HARMLESS]);
    let refusal = ApiFault::Error(ApiError::missing_scope());
    fail(&bench, refusal, |call| call.path.contains("/firewalls/"));
    let mut controller = bench.controller();
    idle(&mut controller, 14).await;
    assert_eq!(firewall_changes(&bench), 1);

    bench.world.with(World::clear_injection);
    idle(&mut controller, 3).await;
    assert_eq!(extended(&bench), [true]);
}

#[tokio::test(start_paused = true)]
async fn firewalls_that_let_nothing_out_are_held_back_only_while_requests_fail() {
    for (rules, error_share, is_extended) in [
        (&[Open(80)][..], 1.0, false),
        (&[Open(80)], 0.0, true),
        (&[Open(80), LetOut("tcp")], 1.0, true),
    ] {
        let bench = with_rules("", &[rules]);
        bench.by_hand("web-base", |world, id| world.set_error_share(id, error_share));
        sleep(MINUTE).await;
        let text = add(&bench, 1).await;
        assert_eq!(extended(&bench), [is_extended], "{rules:?}: {text}");
        assert_eq!(text.contains("No rule lets anything out"), !is_extended, "{text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_rush_excuses_errors_unless_as_many_requests_fail_as_the_base_droplet_gets() {
    for (load_factor, error_share, is_extended) in
        [(2.0, 0.3, true), (2.0, 1.0, false), (1.0, 0.3, false)]
    {
        let bench = with_rules("", &[&[Open(80)]]);
        sleep(2 * MINUTE).await;
        bench.by_hand("web-base", |world, id| {
            world.set_load_factor(load_factor);
            world.set_error_share(id, error_share);
        });
        sleep(MINUTE).await;
        add(&bench, 1).await;
        assert_eq!(extended(&bench), [is_extended], "{load_factor} {error_share}");
    }
}

#[tokio::test(start_paused = true)]
async fn unknown_errors_hold_back_such_firewalls_unless_the_token_may_never_read_them() {
    let refusal = ApiFault::Error(ApiError::missing_scope());
    for (fault, is_extended) in [(ApiFault::Hangs, false), (server_error(), false), (refusal, true)]
    {
        let bench = with_rules("", &[&[Open(80)]]);
        fail(&bench, fault, |call| call.path.to_lowercase().contains("responses"));
        add(&bench, 1).await;
        assert_eq!(extended(&bench), [is_extended]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_that_hangs_is_skipped_for_five_minutes_and_the_plan_says_so() {
    let bench = with_firewalls("", &[&[]]);
    fail(&bench, ApiFault::Hangs, |call| call.path == "/v2/firewalls");
    let mut observer = bench.observer(&bench.cloud(7));
    observer.read().await.unwrap();

    sleep(4 * MINUTE).await;
    let started_at = Instant::now();
    let seen = observer.read().await.unwrap();
    assert!(started_at.elapsed() < Duration::from_secs(5));
    let plan =
        Change::Up(1).plan(&seen, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
    let warnings = Advice::join(plan.warnings.texts(), "; ").plain();
    assert!(warnings.contains("the firewalls cannot be listed"), "{warnings}");

    bench.world.with(World::clear_injection);
    sleep(MINUTE).await;
    assert_eq!(observer.read().await.unwrap().firewalls.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_token_that_may_not_read_firewalls_adds_clones_with_a_warning() {
    for is_private in [false, true] {
        let bench =
            with_firewalls(&format!("cluster.clones = 0\ncluster.private = {is_private}"), &[&[]]);
        fail(&bench, ApiFault::Error(ApiError::missing_scope()), |call| {
            call.path == "/v2/firewalls"
        });
        let is_listed = async || bench.findings().await.contains("firewall:read");
        assert!(!is_listed().await, "there is no clone yet");

        let seen = bench.look().await;
        let plan =
            Change::Up(1).plan(&seen, &bench.spec, &bench.policy, PlanOptions::default()).unwrap();
        let warnings = Advice::join(plan.warnings.texts(), "; ").plain();
        assert_eq!(warnings.contains("the scope firewall:read"), !is_private, "{warnings}");
        add(&bench, 1).await;
        assert_eq!(is_listed().await, !is_private);

        bench.world.with(World::clear_injection);
        assert!(!is_listed().await, "the token has the scope now");
    }
}

async fn read_faults(bench: &Bench, observer: &mut Observer) -> Vec<FirewallFault> {
    let seen = observer.read().await.unwrap();
    let found = findings(&seen, &bench.spec, &bench.policy).into_iter();
    found
        .filter_map(|finding| match finding.kind {
            FindingKind::Firewall { fault, .. } => Some(fault),
            _ => None,
        })
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_denial_is_reported_if_clones_lack_it_or_have_nothing_else() {
    use FirewallFault::{MissingDenial, OnlyDenies};
    for (of_clones, of_base, expected) in [
        (&[AdmitOffice][..], &[Deny(6379)][..], Some(MissingDenial)),
        (&[AdmitOffice, Deny(22)], &[Deny(6379)], Some(MissingDenial)),
        (&[AdmitOffice, Deny(6379)], &[Deny(6379)], None),
        (&[Open(80)], &[Deny(6379)], None),
        (&[Open(80)], &[Open(22)], None),
        (&[Deny(22)], &[Open(80)], Some(OnlyDenies)),
        (&[Deny(22), LetOut("all")], &[Open(80)], Some(OnlyDenies)),
    ] {
        let bench = with_firewalls("", &[&["web"], &[]]);
        bench.world.with(|world| {
            world.set_firewall_rules("fw0", of_clones);
            world.set_firewall_rules("fw1", of_base);
        });
        let found = read_faults(&bench, &mut bench.observer(&bench.cloud(7))).await;
        assert_eq!(found, Vec::from_iter(expected), "{of_clones:?} {of_base:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_firewall_of_clones_is_reported_at_once_and_delays_no_clone() {
    for (tag, expected) in [("web", Some(FirewallFault::Failed)), ("databases", None)] {
        let bench = with_firewalls("", &[&[tag]]);
        bench.world.with(|world| world.set_firewall_status("fw0", true, &[]));
        let found = read_faults(&bench, &mut bench.observer(&bench.cloud(7))).await;
        assert_eq!(found, Vec::from_iter(expected));
        assert_eq!(add(&bench, 1).await, "web002 is serving");
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_to_a_droplet_of_the_cluster_is_reported_once_it_is_pending_for_ten_minutes() {
    let bench = with_firewalls("", &[&["web"]]);
    let [base, clone] = ["web-base", "web001"].map(|name| bench.by_hand(name, |_, id| id));
    let stranger = 7;
    let mut observer = bench.observer(&bench.cloud(7));
    let mut reported = Vec::new();
    for minute in 0..24 {
        let pending = match minute {
            ..8 => vec![base, stranger],
            8..21 => vec![clone, stranger],
            _ => vec![stranger],
        };
        bench.world.with(|world| world.set_firewall_status("fw0", false, &pending));
        if read_faults(&bench, &mut observer).await == [FirewallFault::Pending] {
            reported.push(minute);
        }
        sleep(MINUTE).await;
    }
    assert_eq!(reported, [18, 19, 20]);
}

/// The cache on disk has no rules and no status, so it must not hide a fault.
#[tokio::test(start_paused = true)]
async fn the_next_command_reads_the_firewalls_again_only_if_one_has_a_problem() {
    for (rule, is_pending, reads) in
        [(Open(80), false, 1), (Deny(22), false, 2), (Open(80), true, 2)]
    {
        let bench = with_firewalls("", &[&["web"]]);
        bench.by_hand("web001", |world, id| {
            world.set_firewall_rules("fw0", &[rule]);
            world.set_firewall_status("fw0", false, &Vec::from_iter(is_pending.then_some(id)));
        });

        let (sender, saved) = tokio::sync::watch::channel(CachedMetrics::default());
        for _ in 0..2 {
            let sender = sender.clone();
            let save = Arc::new(move |cache| drop(sender.send_replace(cache)));
            let cache = saved.borrow().clone();
            bench.controller().with_cache(cache, save).evaluate().await.unwrap();
        }
        let log = bench.world.with(|world| world.log().to_vec());
        let lists = log.iter().filter(|call| call.path == "/v2/firewalls");
        assert_eq!(lists.count(), reads, "{rule:?} {is_pending}");
    }
}
