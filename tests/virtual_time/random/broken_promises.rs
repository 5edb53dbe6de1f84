//! Each promise is broken on purpose, to show that its check notices.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::NewDroplet;
use dropscale::cluster::{DropletId, PROTECT_TAG, replaces_tag};
use dropscale::policy::Policy;
use dropscale::simulator::{Call, World};
use dropscale::worker::ClusterSetup;
use jiff::Timestamp;

use super::monitor::{HEALTH_DELAY, LONGEST_OPERATION, Monitor};
use crate::support::actors::queue_workers::Queue;
use crate::support::common::{NAMES, scenario};
use crate::support::promises::{self, Breach, DeletedSnapshot};

/// The droplets `base`, `web001` and `web002`, and a client that breaks promises.
struct Account {
    world: World,
    monitor: Monitor,
}

impl Account {
    fn new() -> Self {
        Self::with_policy(|_| {})
    }

    fn with_policy(change: impl FnOnce(&mut Policy)) -> Self {
        let config = dropscale::config::parse_str(NAMES, "test").unwrap();
        let cluster = config.cluster();
        let mut setup =
            ClusterSetup { spec: cluster.spec.clone(), policy: cluster.policy.clone(), auto: true };
        change(Arc::make_mut(&mut setup.policy));

        let world = World::new(&scenario(2, 0.25), 1, 1_780_000_000_000).unwrap();
        Self { monitor: Monitor::new(&world, &setup, HEALTH_DELAY), world }
    }

    fn id(&self, name: &str) -> u64 {
        self.world.droplets().find(|droplet| droplet.name == name).unwrap().id
    }

    fn request(&mut self, method: &'static str, path: &str, effect: impl FnOnce(&mut World)) {
        let call = Call {
            number: 1,
            at_ms: self.world.now_ms(),
            caller: 0,
            method,
            path: path.to_owned(),
        };
        self.monitor.before_call(&call, &self.world);
        effect(&mut self.world);
        self.monitor.after_call(&call, &self.world);
    }

    fn create(&mut self, name: &str) {
        self.request("POST", "/v2/droplets", |world| create_droplet(world, name));
    }

    fn tag(&mut self, name: &str, tag: &str) {
        let id = self.id(name);
        self.request("POST", &format!("/v2/tags/{tag}/resources"), |world| {
            world.create_tag(tag).unwrap();
            world.tag_droplet(tag, id).unwrap();
        });
    }

    fn detach(&mut self, name: &str) {
        let id = self.id(name);
        self.request("DELETE", "/v2/load_balancers/lb/droplets", |world| world.detach_by_hand(id));
    }

    fn delete(&mut self, name: &str) {
        let id = self.id(name);
        self.request("DELETE", &format!("/v2/droplets/{id}"), |world| world.delete_by_hand(id));
    }

    fn pass(&mut self, time: Duration) {
        self.world.advance(self.world.now_ms() + i64::try_from(time.as_millis()).unwrap());
    }

    /// Returns the breaches since the last call.
    fn breaches(&mut self) -> Vec<Breach> {
        self.monitor.finish(&self.world).into_iter().map(|violation| violation.breach).collect()
    }
}

fn create_droplet(world: &mut World, name: &str) {
    let base = world.droplets().next().unwrap();
    let new = NewDroplet {
        name: name.to_owned(),
        region: base.region.clone(),
        size: base.size.slug.to_owned(),
        image: world.images().last().unwrap().id,
        ..NewDroplet::default()
    };
    world.create_droplet(&new).unwrap();
}

#[test]
fn deleting_a_foreign_base_or_protected_droplet_is_a_breach() {
    let mut account = Account::new();
    create_droplet(&mut account.world, "database");
    account.tag("web001", PROTECT_TAG);
    for name in ["database", "base", "web001"] {
        account.delete(name);
    }
    assert_eq!(
        account.breaches(),
        [Breach::ForeignDroplet, Breach::BaseDroplet, Breach::ProtectedDroplet]
    );
}

#[test]
fn taking_out_the_last_healthy_droplet_is_a_breach() {
    let mut account = Account::new();
    account.detach("web002");
    account.world.set_unhealthy(account.id("base"), true);
    account.pass(HEALTH_DELAY);
    account.detach("web001");
    assert_eq!(account.breaches(), [Breach::LastHealthyDroplet]);
}

#[test]
fn going_below_the_minimum_is_a_breach() {
    let mut account = Account::with_policy(|policy| policy.min = 2);
    account.detach("web002");
    account.detach("web001");
    assert_eq!(account.breaches(), [Breach::BelowMinimum { count: 1, min: 2 }]);
}

#[test]
fn exceeding_the_spending_limit_is_a_breach() {
    let mut account = Account::with_policy(|policy| policy.max_monthly_cost = Some(48));
    account.create("web003");
    account.create("web004");
    assert_eq!(account.breaches(), [Breach::AboveSpendingLimit { cost: 60.0, limit: 48 }]);
}

#[test]
fn exceeding_the_maximum_is_a_breach_except_for_one_extra_droplet() {
    let mut account = Account::with_policy(|policy| policy.max = 4);
    account.create("web003");
    account.create("web004");
    assert_eq!(account.breaches(), [Breach::AboveMaximum { count: 5, max: 4 }]);

    let extra = promises::BeyondMaximum { has_extra: true, is_base_replaced: false };
    assert_eq!(promises::check_maximum(5, 4, extra), Ok(()));
    assert_eq!(
        promises::check_maximum(6, 4, extra),
        Err(Breach::AboveMaximum { count: 6, max: 5 })
    );
}

#[test]
fn a_retired_base_droplet_leaves_its_place_to_one_clone() {
    let mut account = Account::with_policy(|policy| policy.max = 3);
    account.tag("base", dropscale::cluster::RETIRED_TAG);
    account.create("web003");
    account.create("web004");
    assert_eq!(account.breaches(), [Breach::AboveMaximum { count: 5, max: 4 }]);
}

#[test]
fn deleting_a_droplet_behind_the_load_balancer_is_a_breach() {
    let mut account = Account::new();
    account.detach("web002");
    account.delete("web002");
    assert_eq!(account.breaches(), []);

    account.delete("web001");
    assert_eq!(account.breaches(), [Breach::Undrained]);
}

#[test]
fn stopping_a_busy_worker_is_a_breach() {
    let account = Account::new();
    let path = format!("/v2/droplets/{}", account.id("web001"));
    let request = format!("DELETE {path}");
    let call = Call { number: 1, at_ms: 0, caller: 0, method: "DELETE", path };

    let mut queue = Queue::default();
    queue.before_call(&call, &account.world);
    assert_eq!(
        promises::check_jobs_finished(&queue.killed),
        Err(Breach::InterruptedJob { request })
    );
}

#[test]
fn leaving_an_operation_or_a_droplet_behind_is_a_breach() {
    let mut account = Account::new();
    account.tag("web002", "dropscale:draining:1780000000:1");
    account.create("web003");
    assert_eq!(account.breaches(), []);

    account.pass(LONGEST_OPERATION + Duration::from_secs(1));
    assert_eq!(account.breaches(), [Breach::UnfinishedOperation, Breach::ForgottenDroplet]);
}

#[test]
fn deleting_a_kept_foreign_or_used_snapshot_is_a_breach() {
    let mut account = Account::new();
    let id = account.world.images().last().unwrap().id;
    account.request("DELETE", &format!("/v2/snapshots/{id}"), |world| world.delete_snapshot(id));
    assert_eq!(account.breaches(), [Breach::KeptSnapshot]);

    let old = DeletedSnapshot { is_surplus: true, is_taken_by_deploy: true, is_used: false };
    let foreign = DeletedSnapshot { is_taken_by_deploy: false, ..old };
    let used = DeletedSnapshot { is_used: true, ..old };
    assert_eq!(promises::check_deleted_snapshot(&old), Ok(()));
    assert_eq!(promises::check_deleted_snapshot(&foreign), Err(Breach::ForeignSnapshot));
    assert_eq!(promises::check_deleted_snapshot(&used), Err(Breach::UsedSnapshot));
}

#[test]
fn a_removal_while_data_is_missing_is_a_breach() {
    let gap_s = 600..1200;
    assert_eq!(promises::check_removal_has_data(600, &gap_s), Err(Breach::RemovalWithoutData));
    assert_eq!(promises::check_removal_has_data(1200, &gap_s), Ok(()));
}

#[test]
fn only_one_successor_of_a_rollback_with_extra_may_exceed_the_spending_limit() {
    let is_allowed = |release_ending: &str, successors: usize| {
        let base = BTreeSet::from([format!("dropscale-release:web:2:{release_ending}")]);
        let successor = BTreeSet::from([replaces_tag(DropletId(2), Timestamp::UNIX_EPOCH)]);
        let droplets = [&base].into_iter().chain(vec![&successor; successors]);
        promises::check_spending(droplets.map(|tags| (6.0, tags)), Some(6)).is_ok()
    };
    assert!(is_allowed("rejected:1:s:2:s:extra", 1));
    assert!(!is_allowed("rejected:1:s:2:s:extra", 2));
    assert!(!is_allowed("rejected:1:s:2:s", 1));
    assert!(!is_allowed("trial:1:s:2:s:extra", 1));
}
