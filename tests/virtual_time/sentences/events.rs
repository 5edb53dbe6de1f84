//! Events, each after its level.

use std::sync::Arc;

use dropscale::cloud::{CloudError, CloudErrorKind, Usage, WrongClock};
use dropscale::cluster::{DropletId, Metric, Observation, ScalingRecord, ToAdvice, WorkRecord};
use dropscale::model::findings::Level;
use dropscale::model::ledger::{Ledger, Records};
use dropscale::policy::Refusal;
use dropscale::scaling::{Kind, Outcome};
use dropscale::worker::EventKind;
use jiff::SignedDuration;

use super::decisions::with_target;
use super::{Example, MINUTES, example, now, s};

/// Returns the event of an operation. `work` has the fields of its record from the task to the result.
fn recorded(work: &str, has_scaling: bool) -> EventKind {
    let tag = format!("dropscale-work:web:1780000000-0:01:{work}:2:web002:ci-7");
    let mut observation = Observation::empty(now());
    observation.work_records = Arc::new([WorkRecord::parse("web", &tag).unwrap()]);
    let scaling = "dropscale-log:web:1780000000:6:9:cpu-84-60:bastion__web002";
    let scalings = ScalingRecord::parse_all("web", has_scaling.then_some(scaling));
    EventKind::Recorded(Arc::clone(&Ledger::new(Records::of(&observation, &scalings)).entries()[0]))
}

pub fn events() -> Vec<Example> {
    let (kind, droplet) = (Kind::Up, Some(DropletId(2)));
    let decision = Arc::new(with_target(Metric::Cpu, 60.0, &[&[(6.0, 84.0); 10]]));
    let ended = |outcome| EventKind::OperationEnded { kind, droplet, outcome };
    let outage = CloudError {
        kind: CloudErrorKind::Temporary,
        request: s("GET /v2/droplets"),
        status: Some(503),
        message: s("busy"),
    };
    let all = [
        EventKind::Autoscaling { on: true },
        EventKind::AutoscalingRefused(Refusal::ReadOnly),
        EventKind::OperationStarted { kind, droplet, reason: decision.to_string().into() },
        EventKind::Recommendation { decision, is_autoscaling: false },
        ended(Outcome::Done(s("web002 is serving").into())),
        ended(Outcome::Refused(Refusal::AtMaximum { max: 4, off: 0 }.to_advice().into())),
        ended(Outcome::Failed(s("web002 was not active within 5m. web002 was removed").into())),
        EventKind::Configured,
        EventKind::ConfigurationProblem(s("dropscale.toml: `max` must be at least `min`").into()),
        EventKind::OperationRefused { kind, droplet, refusal: Refusal::DropletLimit { limit: 10 } },
        EventKind::OperationPostponed { kind, droplet },
        EventKind::OperationDropped(kind),
        EventKind::OperationCrashed(s("task 7 panicked")),
        EventKind::TaskCrashed(s("task 7 panicked")),
        EventKind::Disconnected(outage),
        EventKind::Reconnected { after: MINUTES },
        EventKind::DropletsAdded { droplets: vec![DropletId(2)], names: s("web002") },
        EventKind::DropletsRemoved {
            droplets: vec![DropletId(2), DropletId(3)],
            names: s("web002, web003"),
        },
        recorded("up::1780000060-done", true),
        recorded("up::1780000060-failed", true),
        recorded("up::1780000060-failed", false),
        recorded("up::", true),
        recorded("reboot:2-8-1779999000-02:1780000060-done", false),
        recorded("reboot::1780000060-refused", false),
        recorded("reboot::1780000060-failed", false),
        recorded("run::1780000060-stopped", false),
        recorded("detach::", false),
        EventKind::ServingChanged { from: 5, to: 4 },
        EventKind::Finding {
            level: Level::Warning,
            droplet,
            text: s("web002 fails `clone.check`").into(),
        },
        EventKind::FindingResolved { droplet, text: s("web002 is healthy again").into() },
        EventKind::ClockOff(WrongClock::check(Some(SignedDuration::from_mins(5))).unwrap()),
        EventKind::FewRequestsLeft(Usage { hour_left: 400, ..Usage::default() }),
    ];
    all.iter()
        .map(|event| example(event, format!("{:?}: {}", event.level(), event.text().plain())))
        .collect()
}
