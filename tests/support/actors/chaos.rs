//! Random faults of requests, and kills of controllers.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use dropscale::simulator::{ApiError, ApiFault, Call};
use fastrand::Rng;
use tokio::sync::Notify;

use super::EPOCH;
use super::plan::Plan;
use super::releases::FIRST;

/// The share of changes that fail during an outage.
const OUTAGE: f64 = 0.97;

/// A controller that makes requests.
struct Life {
    /// The number of requests until it is killed.
    fuse: Option<u64>,
    died: Arc<Notify>,
    alive: bool,
}

pub struct Chaos {
    rng: Rng,
    read: f64,
    change: f64,
    outage: Range<i64>,
    over: bool,
    lives: BTreeMap<u32, Life>,
    pub calls: u64,
    pub faults: u64,
    pub deaths: u64,
}

impl Chaos {
    pub fn of(plan: &Plan) -> Self {
        Self {
            rng: Rng::with_seed(plan.seed ^ 0x5eed),
            read: plan.faults_read,
            change: plan.faults_change,
            outage: plan
                .outage
                .as_ref()
                .map_or(0..0, |seconds| at_ms(seconds.start)..at_ms(seconds.end)),
            over: false,
            lives: BTreeMap::new(),
            calls: 0,
            faults: 0,
            deaths: 0,
        }
    }

    /// Whether there are no more faults.
    pub fn is_over(&self) -> bool {
        self.over
    }

    /// Registers a controller with this number. The receiver is notified when it is killed.
    pub fn born(&mut self, caller: u32, fuse: Option<u64>) -> Arc<Notify> {
        let died = Arc::new(Notify::new());
        let fuse = fuse.map(|most| self.rng.u64(1..=most));
        self.lives.insert(caller, Life { fuse, died: Arc::clone(&died), alive: true });
        died
    }

    /// Kills a controller at one of its next requests.
    pub fn shorten_life(&mut self, caller: u32, most_requests: u64) {
        if !self.over
            && let Some(life) = self.lives.get_mut(&caller)
        {
            life.fuse = Some(self.rng.u64(1..=most_requests));
        }
    }

    /// Ends all faults. Before that, all controllers may be killed.
    pub fn end(&mut self, all_die: bool) {
        self.over = true;
        for life in self.lives.values_mut().filter(|life| life.alive) {
            life.fuse = None;
            if all_die {
                life.alive = false;
                life.died.notify_one();
                self.deaths += 1;
            }
        }
    }

    pub fn fate(&mut self, call: &Call) -> ApiFault {
        self.calls += 1;
        if let Some(life) = self.lives.get_mut(&call.caller) {
            if !life.alive {
                return ApiFault::CallerKilled { done: false };
            }
            if let Some(fuse) = &mut life.fuse {
                *fuse -= 1;
                if *fuse == 0 {
                    life.alive = false;
                    life.died.notify_one();
                    self.deaths += 1;
                    return ApiFault::CallerKilled { done: self.rng.bool() };
                }
            }
        }
        let rate = match call.method {
            "GET" => self.read,
            _ if self.outage.contains(&call.at_ms) => OUTAGE,
            _ => self.change,
        };
        if self.over || call.caller == FIRST || self.rng.f64() >= rate {
            return ApiFault::None;
        }
        self.faults += 1;
        self.fault(call)
    }

    fn fault(&mut self, call: &Call) -> ApiFault {
        let error = || ApiError::new(500, "Unexpected server-side error");
        let is_balancer = call.method != "GET" && call.path.starts_with("/v2/load_balancers/");
        match self.rng.u8(0..12) {
            0 | 1 => ApiFault::Error(error()),
            2 => ApiFault::ErrorAfter(error()),
            3 => ApiFault::Error(ApiError::rate_limited(Some(5))),
            4 => ApiFault::ConnectionLost,
            5 | 6 => ApiFault::ResponseLost,
            7 => ApiFault::Hangs,
            8 => ApiFault::InvalidResponse,
            9 => ApiFault::Duplicated,
            10 if is_balancer => ApiFault::Error(ApiError::balancer_busy()),
            10 => ApiFault::Error(ApiError::new(503, "Service Unavailable")),
            _ => ApiFault::Error(ApiError::unprocessable("this cannot be processed now")),
        }
    }
}

/// Seconds since the start, by the server's clock.
fn at_ms(seconds: u64) -> i64 {
    (EPOCH + i64::try_from(seconds).unwrap()) * 1000
}
