//! A command, the cluster that it runs on, and the clones that should be there in the end. The
//! bounds are as tight as possible: one droplet more or less violates them.

use std::path::Path;

use dropscale::cloud::NewDroplet;
use dropscale::cluster::{Nonce, OperationTag};
use dropscale::simulator::{Scenario, World};
use jiff::Timestamp;

use super::always::{OWNERSHIP, TAG};

/// A command on a cluster of the base droplet, one droplet that a person created, and clones.
#[derive(Clone, Copy)]
pub struct Setup {
    pub name: &'static str,
    pub command: &'static [&'static str],
    /// The number of clones at the start.
    pub clones: u32,
    /// Whether someone else created these clones.
    pub foreign: bool,
    /// Whether the load balancer selects its members by the cluster's tag.
    pub by_tag: bool,
    pub min: usize,
    pub max: usize,
    /// The lines of the configuration that say when to scale.
    pub thresholds: &'static str,
    /// More lines for the table `timing`.
    pub timing: &'static str,
    /// More settings of the scenario.
    pub settings: &'static str,
    /// What happened before the start.
    pub prepare: fn(&mut World),
    /// The names of all clones in the end: one of these lists.
    pub expected: &'static [&'static [&'static str]],
}

pub const NO_CHANGE: &str = "scale_up = { load = 90.0 }";
pub const BUSY: &str = "scale_up = { load = 0.01 }";
pub const CALM: &str = "scale_up = { load = 90.0 }\nscale_down = { load = 40.0 }";

/// The droplet that a person created: the newest, and named like a clone.
pub const GUEST: &str = "web009";

pub const UP: Setup = Setup {
    name: "up",
    command: &["up", "--yes"],
    clones: 1,
    foreign: false,
    by_tag: false,
    min: 3,
    max: 4,
    thresholds: NO_CHANGE,
    timing: "",
    settings: "",
    prepare: |_| {},
    expected: &[&["web001", "web002"]],
};
pub const DOWN: Setup =
    Setup { name: "down", command: &["down", "--yes"], clones: 2, expected: &[&["web001"]], ..UP };
pub const AUTO_UP: Setup =
    Setup { name: "auto under load", command: &["auto"], thresholds: BUSY, ..UP };
pub const AUTO_DOWN: Setup =
    Setup { name: "auto without load", command: &["auto"], thresholds: CALM, ..DOWN };

/// From 3 to 6 droplets in parallel, and from 5 to 3 one after another.
pub const UP_BY_3: Setup = Setup {
    name: "up by 3",
    command: &["scale", "6", "--yes"],
    max: 6,
    expected: &[&["web001", "web002", "web003", "web004"]],
    ..UP
};
pub const DOWN_BY_2: Setup = Setup {
    name: "down by 2",
    command: &["scale", "3", "--yes"],
    clones: 3,
    max: 5,
    expected: &[&["web001"]],
    ..UP
};

/// One clone was being added and one was being removed. The former is brought in, or removed if
/// that takes too long.
pub const AUTO_RECOVERS: Setup = Setup {
    name: "auto after a crash",
    command: &["auto"],
    clones: 2,
    max: 5,
    prepare: leave_unfinished,
    expected: &[&["web001", "web003"], &["web001"]],
    ..UP
};

pub const UP_BY_TAG: Setup = Setup { name: "up by tag", by_tag: true, ..UP };
pub const DOWN_BY_TAG: Setup = Setup { name: "down by tag", by_tag: true, ..DOWN };

/// Reads lack the changes of the last five requests.
const LATE: &str = "[consistency]\nlag = '5s'";
pub const UP_LATE: Setup = Setup { name: "up with late reads", settings: LATE, ..UP };
pub const DOWN_LATE: Setup = Setup { name: "down with late reads", settings: LATE, ..DOWN };

/// A clone that was being added when the program died is finished like any other.
pub const REHEARSE: Setup = Setup {
    name: "rehearsal",
    command: &["doctor", "--rehearse", "--yes"],
    max: 5,
    expected: &[&["web001"], &["web001", "web002"]],
    ..UP
};

pub const REBOOT: Setup = Setup {
    name: "reboot",
    command: &["reboot", "web001", "--yes"],
    min: 2,
    expected: &[&["web001"]],
    ..UP
};
pub const REBOOT_BASE: Setup = Setup {
    name: "power cycle of the base",
    command: &["reboot", "web-base", "--power-cycle", "--yes"],
    ..REBOOT
};

/// Those whose load balancer names its members by id.
pub const BY_ID: [Setup; 6] = [UP, DOWN, AUTO_UP, AUTO_DOWN, AUTO_RECOVERS, REHEARSE];
pub static ALL: [Setup; 14] = [
    UP,
    DOWN,
    AUTO_UP,
    AUTO_DOWN,
    AUTO_RECOVERS,
    UP_BY_TAG,
    DOWN_BY_TAG,
    UP_BY_3,
    DOWN_BY_2,
    REHEARSE,
    UP_LATE,
    DOWN_LATE,
    REBOOT,
    REBOOT_BASE,
];

fn leave_unfinished(world: &mut World) {
    let at = Timestamp::from_millisecond(world.now_ms()).unwrap();
    let draining = OperationTag { at, nonce: Nonce::new(1) }.draining();
    let removed = id(world, "web002");
    world.create_tag(&draining).unwrap();
    world.tag_droplet(&draining, removed).unwrap();
    world.detach_by_hand(removed);
    create(
        world,
        "web003",
        &[TAG, OWNERSHIP, &OperationTag { at, nonce: Nonce::new(2) }.pending()],
    );
}

/// The id of the droplet with this name.
pub fn id(world: &World, name: &str) -> u64 {
    world.droplets().find(|droplet| droplet.name == name).unwrap().id
}

/// Creates a droplet without the program.
pub fn create(world: &mut World, name: &str, tags: &[&str]) -> u64 {
    let new = NewDroplet {
        name: name.to_owned(),
        region: "nyc3".to_owned(),
        size: "s-1vcpu-1gb".to_owned(),
        image: world.images().last().unwrap().id,
        tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
        monitoring: true,
        ..NewDroplet::default()
    };
    world.create_droplet(&new).unwrap().0
}

impl Setup {
    /// A cluster without delays, beside droplets that do not belong to it.
    pub fn scenario(&self) -> Scenario {
        let tag = if self.by_tag { "tag = \"web\"," } else { "" };
        let text = format!(
            "description = \"{}\"\nhistory = \"60s\"\nlimits = {{ hour = 0, minute = 0 \
             }}\ncluster = {{ clones = {}, foreign = {} }}\nload_balancer = {{ {tag} \
             healthy_after = \"0s\" }}\nboot = {{ time = \"2s\", jitter = 0.0, ready_after = \
             \"0s\", shutdown = \"1s\" }}\nmetrics = {{ step = \"1s\", lag = \"0s\", \
             load_smoothing = \"2s\" }}\nothers = {{ droplets = 3 }}\n[workload]\nbase = 40.0\n{}",
            self.name, self.clones, self.foreign, self.settings
        );
        Scenario::parse(&text, self.name).unwrap()
    }

    /// Changes the world to what it is when the program starts.
    pub fn prepare(&self, world: &mut World) {
        let guest = create(world, GUEST, &[TAG]);
        if !self.by_tag {
            let balancer = world.balancers().last().unwrap().id.clone();
            world.add_members(&balancer, &[guest]).unwrap();
        }
        (self.prepare)(world);
    }

    /// Writes the configuration, with timeouts as short as possible.
    pub fn write_config(&self, path: &Path) {
        let text = format!(
            "[clusters.web]\ntag = \"web\"\nbase_droplet = \"web-base\"\nsnapshot = \
             \"web-snapshot\"\nclone_prefix = \"web\"\nload_balancer = \"web-lb\"\nmin = {}\nmax \
             = {}\nscaling_interval = \"10s\"\n{}\n[clusters.web.timing]\nlock_settle = \
             \"10ms\"\nstep_poll = \"50ms\"\nmetrics_step = \"1s\"\nmetrics_window = \
             \"4s\"\ncreate = \"1s\"\nattach = \"90s\"\ndrain = 0\nshutdown = \"5s\"\ndelete = \
             \"20s\"\nbackoff = \"1s\"\nbackoff_max = \"1s\"\n{}\n",
            self.min, self.max, self.thresholds, self.timing
        );
        std::fs::write(path, text).unwrap();
    }
}
