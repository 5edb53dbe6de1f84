//! The words for what the visitors have experienced. They give the evidence, so that an operator
//! can check it against the charts. The cause and the advice are left to `findings::cause`.

use super::{Description, LoadText};
use crate::model::cluster::{Advice, Metric, Remedy};
use crate::model::findings::CauseKind;
use crate::model::policy::evidence::diagnosis::{
    Basis, ErrorsAfterScaleUp, Halt, Limit, Plateau, RecentTrouble, TroubleSign, VisitorTrial,
};
use crate::model::policy::first_fitting;
use crate::util::amount::plural;

/// The load, in requests per second, from which it is shown without a decimal.
const WHOLE_LOAD: f64 = 10.0;

const NEXT_TRIAL: &str =
    "Autoscaling tries another clone if that changes, or after an hour or more.";

impl LoadText<'_> {
    pub(super) fn describe_hold(&self, harm: &RecentTrouble) -> Description {
        let evidence = self.describe_harm(harm);
        let effect = match harm.hold_ends_at {
            _ if self.diagnosis.visitors.awaits_sample_after_change && !harm.has_ended => {
                "Autoscaling waits for a sample from after your change.".to_owned()
            }
            Some(end) => format!(
                "Autoscaling removes no droplet until that is over, for at most {}.",
                self.time_until(end)
            ),
            None => {
                "That has lasted for so long that autoscaling follows the load again.".to_owned()
            }
        };

        let description = Description::new(evidence, effect);
        if harm.has_ended { description } else { description.following_harm(None) }
    }

    fn describe_harm(&self, harm: &RecentTrouble) -> String {
        let symptom = match (harm.symptom, harm.has_ended) {
            (TroubleSign::Errors, true) if harm.is_unanswered => {
                return "requests were unanswered recently".to_owned();
            }
            (TroubleSign::Errors, true) => return "requests failed recently".to_owned(),
            (TroubleSign::SlowResponses, true) => return "responses were slow recently".to_owned(),
            (TroubleSign::Errors, false) => self.describe_errors(harm),
            (TroubleSign::SlowResponses, false) => {
                self.describe_time(harm.p95_ms.unwrap_or_default())
            }
        };

        if self.diagnosis.visitors.known_good_load.is_none() || self.is_harm_past {
            return symptom;
        }

        let load = format_load(harm.load);
        first_fitting([
            format!("{symptom}; each droplet gets {load} requests a second"),
            format!("{symptom}; each droplet gets {load}/s"),
        ])
    }

    fn describe_errors(&self, harm: &RecentTrouble) -> String {
        let outcome = match (harm.is_unanswered, self.is_harm_past) {
            (true, true) => "were unanswered",
            (true, false) => "are unanswered",
            (false, true) => "failed",
            (false, false) => "fail",
        };
        format!("{:.0}% of the requests {outcome}", harm.error_share * 100.0)
    }

    fn describe_time(&self, p95_ms: f64) -> String {
        let verb = if self.is_harm_past { "took" } else { "take" };
        format!("responses {verb} {}", Metric::ResponseTime.format(p95_ms))
    }

    pub(super) fn describe_overload(&self) -> Option<Description> {
        let harm = self.diagnosis.visitors.harm.as_ref()?;
        let effect = "Autoscaling returns to a load that was fine, whatever the CPU says.";
        let evidence = match harm.symptom {
            _ if self.diagnosis.visitors.has_probe_failed => {
                "visitors suffer, which ends the test of the learned limit"
            }
            _ if !self.diagnosis.visitors.overload?.is_taken_back => {
                return Some(
                    Description::new(self.describe_harm(harm), effect).following_harm(None),
                );
            }
            TroubleSign::Errors if self.is_harm_past => {
                "requests failed, perhaps because of the last removal"
            }
            TroubleSign::SlowResponses if self.is_harm_past => {
                "responses were slow, perhaps because of the last removal"
            }
            TroubleSign::Errors => "requests fail, perhaps because of the last removal",
            TroubleSign::SlowResponses => "responses are slow, perhaps because of the last removal",
        };
        Some(Description::new(evidence, effect).following_harm(Some(evidence)))
    }

    pub(super) fn describe_visitor_trial(&self) -> Option<Description> {
        let harm = self.diagnosis.visitors.harm.as_ref()?;
        let trial = self.diagnosis.visitors.trial?;
        let symptom = match (harm.symptom, harm.p95_ms) {
            (TroubleSign::SlowResponses, Some(p95_ms)) => self.describe_time(p95_ms),
            _ => self.describe_errors(harm),
        };
        let has_other_cause =
            self.cause.is_some_and(|it| it.is_beyond_scaling() || it.mark().is_some());
        let (conjunction, outcome, effect) = match trial {
            VisitorTrial::Due { .. } => {
                ("so", "one more droplet is tried", "More follow only if it helps.")
            }
            VisitorTrial::Running => {
                ("and", "a new droplet is on trial", "More follow only if it helps.")
            }
            VisitorTrial::Unclear { .. }
            | VisitorTrial::Helped { .. }
            | VisitorTrial::Overrun { .. }
                if has_other_cause =>
            {
                ("so", "more droplets are tried", "They may not end the cause.")
            }
            VisitorTrial::Unclear { .. } => {
                ("but", "the last droplets may have helped", "Autoscaling tries more to find out.")
            }
            VisitorTrial::Helped { .. } => {
                ("but", "the last droplets helped", "Autoscaling adds more while they help.")
            }
            VisitorTrial::Overrun { .. } => (
                "and",
                "droplets fail their check in turns",
                "That looks like overload, so autoscaling adds more.",
            ),
            VisitorTrial::Halted { why: Halt::DidNotHelp, .. } => {
                ("and", "another droplet did not help", NEXT_TRIAL)
            }
            VisitorTrial::Halted { why: Halt::CpuStillOverloaded, .. } => {
                ("and", "the CPU was still overloaded with more droplets", NEXT_TRIAL)
            }
            VisitorTrial::Halted { why: Halt::TriedEarlier, .. } => {
                ("but", "a clone was useless for an earlier problem", NEXT_TRIAL)
            }
            VisitorTrial::Halted { why: Halt::AtCeiling, .. } => (
                "but",
                "the cluster has grown several times over",
                "Autoscaling adds more once more requests succeed.",
            ),
        };

        let description = Description::new(format!("{symptom}, {conjunction} {outcome}"), effect);
        Some(description.with_brief(symptom).following_harm(Some(outcome)))
    }

    pub(super) fn describe_bottleneck(&self) -> Option<Description> {
        let (evidence, effect) = match self.diagnosis.visitors.errors_after_scale_up {
            Some(errors_after_scale_up)
                if errors_after_scale_up.undone_at.is_some()
                    || self.diagnosis.visitors.plateau.is_none() =>
            {
                let effect = match errors_after_scale_up.undone_at {
                    Some(_) => "Autoscaling takes that addition back, unless the load needs it.",
                    None if !self.decision.reason.exceptions().is_empty() => {
                        "Autoscaling removes the clone that may cause them."
                    }
                    None => "Autoscaling only removes droplets again once the traffic falls.",
                };
                (describe_errors_after_scale_up(errors_after_scale_up), effect)
            }
            // The notice about the likely cause already gives the numbers of the plateau.
            _ if self.cause == Some(CauseKind::Bottleneck) => {
                ("autoscaling cannot end the errors".to_owned(), NEXT_TRIAL)
            }
            _ => (describe_plateau(self.diagnosis.visitors.plateau?), NEXT_TRIAL),
        };
        let description = Description::new(&evidence, effect).following_harm(Some(&evidence));
        Some(description.with_brief("more droplets did not help"))
    }

    pub(super) fn describe_limit(&self, limit: &Limit) -> Description {
        let mut evidence = format!(
            "your application seems full at {} requests a second per droplet",
            format_load(limit.learned.load)
        );
        if let Some(percent) = limit.cpu_percent {
            evidence = format!("{evidence}, at {percent:.0}% CPU");
        }

        let margin = (1.0 - limit.planned_load() / limit.learned.load) * 100.0;
        let action = if limit.probe.is_some() {
            "lets the load exceed that by up to 10% in these quiet hours, to test if it still holds"
                .to_owned()
        } else if limit.learned.is_confirmed() {
            format!("adds droplets to stay {margin:.0}% below that")
        } else {
            format!("only removes a droplet if the others stay {margin:.0}% below that")
        };
        let mut effect = format!("Autoscaling {action}");
        if let extra @ 1.. = self.diagnosis.droplets_kept_by(limit, self.decision) {
            effect = format!(
                "{effect}. The limit keeps {} than your targets need",
                plural(extra, "more droplet")
            );
        }

        Description::new(evidence, format!("{effect}.")).with_advice(self.advise_on_limit(limit))
    }

    /// Advises on a learned limit. An unconfirmed one may be false, so no target is suggested.
    fn advise_on_limit(&self, limit: &Limit) -> Advice {
        let forget = Advice::new("if the limit is wrong, ").run(Remedy::command("limits --forget"));
        if !limit.learned.is_confirmed() {
            return forget;
        }

        let allowance = self.diagnosis.requests_allowance;
        let target = format_load(limit.planned_load() / allowance);
        let advice =
            forget.then(format!(". To make it permanent, set `target.requests = {target}`"));
        if allowance > 1.0 {
            return advice
                .then(" (which is lower because the forecast exceeds a target by up to half)");
        }
        advice
    }

    /// Returns the words after "Keeping 5 droplets" that say why none are added despite trouble.
    pub fn describe_patience(&self) -> Option<&'static str> {
        let visitors = &self.diagnosis.visitors;
        let concerns = self.diagnosis.concerns(self.decision);
        if concerns.iter().any(|concern| concern.basis == Basis::HealthTrial) {
            return Some(": a new one has failed the check, too");
        }

        let harm = visitors.harm.as_ref()?;

        if visitors.errors_after_scale_up.is_some() {
            return Some(": more of them made it worse");
        }
        let is_told = self.cause == Some(CauseKind::Bottleneck);
        let has_not_helped = visitors.plateau.is_some()
            || matches!(visitors.trial, Some(VisitorTrial::Halted { why: Halt::DidNotHelp, .. }));
        Some(match visitors.trial {
            Some(VisitorTrial::Running) => " to see whether the newest one helps",
            _ if has_not_helped && !is_told => ": more did not help",
            _ if harm.hold_ends_at.is_none() => return None,
            _ if harm.symptom == TroubleSign::Errors => " or more while requests fail",
            _ => " or more while responses are slow",
        })
    }

    pub(super) fn describe_small_steps(&self) -> String {
        if self.diagnosis.visitors.is_briefly_slow {
            return "the last responses were slow, which may be chance".to_owned();
        }
        if self.diagnosis.visitors.has_recent_trouble {
            return "requests were slow or failed recently, so droplets leave a few at a time"
                .to_owned();
        }
        let good = format_load(self.diagnosis.visitors.known_good_load.unwrap_or(0.0));
        format!("only {good}/s for each droplet are known to be fine so far")
    }
}

fn describe_errors_after_scale_up(
    ErrorsAfterScaleUp { from, to, error_share_before, error_share, .. }: ErrorsAfterScaleUp,
) -> String {
    format!(
        "errors rose from {:.0}% to {:.0}% as the cluster grew from {from} to {to}",
        error_share_before * 100.0,
        error_share * 100.0
    )
}

fn describe_plateau(Plateau { successes_per_second, fewer_droplets, droplets }: Plateau) -> String {
    format!(
        "more droplets did not help: the site has served about {} requests a second with \
         {fewer_droplets} and with {droplets}",
        format_load(successes_per_second)
    )
}

pub(super) fn describe_probe(limit: &Limit) -> String {
    let full = format_load(limit.learned.load);
    format!("a test of whether droplets are still full at {full} requests a second")
}

/// Says why a limit adds or keeps droplets, on one line. The peak can be far above the present traffic.
pub(super) fn compare_with_limit(limit: &Limit, current: usize) -> String {
    let full = format_load(limit.learned.load);
    match limit.load(current) {
        Some(load) => {
            format!(
                "peaks put {} requests/s on each droplet, which seems full at {full}",
                format_load(load)
            )
        }
        None => format!("the requests are unknown, and droplets seem full at {full}/s"),
    }
}

fn format_load(load: f64) -> String {
    if load >= WHOLE_LOAD { format!("{load:.0}") } else { format!("{load:.1}") }
}
