//! `clone.check` tests the droplets that a series or `attach` returns, unless it cannot pass anyway.

use std::fmt;
use std::sync::Arc;

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::Droplet;
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::scaling::Change;
use dropscale::simulator::{SharedWorld, World};
use futures::FutureExt;
use futures::future::BoxFuture;

use super::bench::Bench;
use super::reboot::{assert_failed, text};
use super::responses::site;
use crate::deploy::driver::cluster;
use crate::support::actors::queue_workers::local;
use crate::support::driving::Drive;
use crate::support::sample::sample;

/// Returns true if the hook passes for a droplet.
pub type Passes = fn(&World, &Droplet) -> bool;

struct Check(SharedWorld, Passes);

impl fmt::Debug for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Check")
    }
}

impl Hooks for Check {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let passes = self.0.with(|world| self.1(world, &call.droplet));
        let result = if passes { Ok(String::new()) } else { Err(HookError::TimedOut) };
        async { result.into() }.boxed()
    }
}

impl Bench {
    pub fn check_with(&mut self, passes: Passes) {
        Arc::make_mut(&mut self.spec).clone.check = Some(local("check"));
        self.hooks = Some(Arc::new(Check(self.world.clone(), passes)));
    }

    pub fn is_attached(&self, name: &str) -> bool {
        self.by_hand(name, |world, id| world.balancers()[0].members.contains_key(&id))
    }
}

fn works(world: &World, droplet: &Droplet) -> bool {
    !world.droplet(droplet.id.0).unwrap().answers_errors
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_fails_the_hook_after_its_update_stays_outside() {
    let mut bench = site().await;
    bench.check_with(works);
    let (end, updated) = bench.update(1, 1).await;

    let advice = "web002 stays outside the load balancer until you run `dropscale attach ";
    assert!(format!("{end:?}").contains(advice) && updated == 2, "{end:?}");
    bench.settle().await;
    assert!(bench.is_attached("web001") && !bench.is_attached("web002"));
    assert!(bench.world.with(|world| world.totals().failed_requests) < 1.0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_fails_the_hook_after_its_reboot_stays_outside() {
    let mut bench = site().await;
    bench.check_with(|world, droplet| world.balancers()[0].members.contains_key(&droplet.id.0));
    let mut series = crate::support::driving::reboots();
    for member in bench.look().await.members.iter().rev() {
        series.add(member);
    }

    let mut controller = bench.controller();
    controller.reboot_series(&mut series, Graceful, Arc::new(|_| {})).await.unwrap();
    assert_failed(&series.failed.unwrap(), "web003 did not pass check");
    bench.settle().await;
    assert!(series.done.is_empty() && !bench.is_attached("web003"));
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_did_not_pass_before_stops_no_series() {
    let hooks: [Passes; 2] = [|_, _| false, |_, droplet| droplet.name != "web-base"];
    for passes in sample(2, hooks) {
        let mut bench = site().await;
        bench.check_with(passes);
        assert_eq!(bench.update(1, 9).await, (Ok(()), 4));
    }
}

#[tokio::test(start_paused = true)]
async fn attach_only_fails_for_a_hook_that_another_droplet_passes() {
    let cases: [(Passes, bool); 3] = [
        (|_, droplet| droplet.name == "web002" || droplet.name == "web003", true),
        (|_, _| false, false),
        (|_, _| true, false),
    ];
    for (passes, fails) in sample(3, cases) {
        let mut bench = site().await;
        bench.check_with(passes);
        let id = bench.id_of("web001");
        bench.command(Change::Detach(id)).await;

        let operation = bench.command(Change::Attach(id)).await;
        if fails {
            assert_failed(&operation, "web001 still gets requests");
        } else {
            assert!(operation.outcome.as_ref().unwrap().is_done(), "{}", text(&operation));
        }
        assert!(bench.is_attached("web001"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_keeps_a_droplet_outside_reports_no_failed_removal() {
    let mut bench = cluster(2, "");
    bench.check_with(|world, droplet| world.balancers()[0].members.contains_key(&droplet.id.0));
    bench.by_hand("web001", |world, id| {
        world.create_tag("dropscale-rolling").unwrap();
        world.tag_droplet("dropscale-rolling", id).unwrap();
        world.detach_by_hand(id);
    });

    assert_failed(&bench.run(Change::Recover).await, "web001 stays outside");
    let findings = bench.findings().await;
    assert!(!findings.contains("cannot shrink"), "{findings}");
    assert_eq!(bench.failure_tags(), [""; 0]);
}
