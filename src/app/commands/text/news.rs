//! The lines of `status` above its tables: problems, the release and the decision, the worst first.

use super::{age, decision, finding_line};
use crate::app::program::console::{Style, safe};
use crate::app::program::json::StatusValues;
use crate::control::next::outlook;
use crate::control::worker::Evaluation;
use crate::model::cluster::{Advice, Metric, advise};
use crate::model::findings::{FindingKind, Level, Notice, NoticeKind, Rank};
use crate::model::policy::{
    Assessment, CapacityEstimate, Decision, Harm, Refusal, ScalingAction, UnusedForecast,
    format_rate,
};
use crate::model::release::{NextStep, ReleaseProgress, Rollout};

struct Item {
    rank: Rank,
    /// Whole lines, wrapped and coloured.
    text: String,
}

struct News<'a> {
    values: StatusValues<'a>,
    style: Style,
    assessment: &'a Assessment,
    items: Vec<Item>,
}

pub fn news(values: StatusValues<'_>, style: Style) -> String {
    let assessment = &values.evaluation.assessment;
    let mut news = News { values, style, assessment, items: Vec::new() };
    news.add_harm();
    news.add_server_errors();
    news.add_decision_and_problems();
    news.add_release();
    news.add_capacity();
    news.add_notes();

    news.items.sort_by_key(|item| item.rank);
    news.items.into_iter().map(|item| item.text).collect()
}

impl News<'_> {
    fn add(&mut self, rank: Rank, text: impl Into<Advice>) {
        let text = self.line(text);
        self.items.push(Item { rank, text });
    }

    fn line(&self, text: impl Into<Advice>) -> String {
        self.style.wrap(&(safe(&self.values.command_flags.complete(text), self.style) + "\n"))
    }

    fn problem_line(&self, level: Level, text: impl Into<Advice>) -> String {
        finding_line(level, &self.values.command_flags.complete(text), self.style)
    }

    /// Adds a line for overload or slowness. Errors and outages are reported in lines of their own.
    fn add_harm(&mut self) {
        if let Some(harm @ (Harm::Overloaded { .. } | Harm::Slow { .. })) = self.assessment.harm {
            let time =
                if matches!(harm, Harm::Slow { .. }) { self.time_of_harm() } else { String::new() };
            self.add(Rank::Harm, format!("{}{time}: {}", harm.title(), harm.evidence()));
        }
    }

    /// Returns the words that date the newest responses, if the droplets have changed since.
    fn time_of_harm(&self) -> String {
        let change = self.values.evaluation.problems.change_after_harm();
        change.map_or_default(|change| format!(" {}", change.describe_time()))
    }

    fn add_server_errors(&mut self) {
        let Evaluation { observation, findings, .. } = self.values.evaluation;
        let Some((errors, _)) = observation.cluster_reading(Metric::Errors) else { return };
        // A finding about server errors already shows their share.
        if findings.iter().any(|finding| matches!(finding.kind, FindingKind::ServerErrors { .. })) {
            return;
        }

        let is_too_high = self.assessment.harm.and_then(Harm::error_percent).is_some();
        let share = Metric::Errors.format(errors.value);
        let text = if self.assessment.are_errors_unanswered {
            format!("Unanswered or failed: {share} of all requests")
        } else {
            format!("{}: {share} of all responses", Metric::Errors.title())
        };
        if is_too_high {
            self.add(Rank::Harm, text + &self.time_of_harm());
        } else {
            self.add(Rank::Note, &text);
        }
    }

    fn add_decision_and_problems(&mut self) {
        let StatusValues { evaluation, spec, command_flags, .. } = self.values;
        let decision = &evaluation.decision;
        let sentence =
            decision::sentence(decision, &evaluation.explanation(), command_flags, self.style);
        let mut rank = rank_of(decision, self.assessment.harm);
        let mut text = self.style.wrap(&sentence);
        let situation = evaluation.situation(spec);
        if let Some(remark) = outlook(decision, situation).remark(situation) {
            text += &self.line(&remark);
        }

        let mut others = Vec::new();
        for problem in self.values.problems().iter() {
            let level = problem.level;
            let line = self.problem_line(level, problem.message_below_decision());
            if continues_decision(problem) {
                text += &line;
                if level >= Level::Warning {
                    rank = rank.min(Rank::Hold);
                }
            } else {
                others.push(Item { rank: problem.rank(), text: line });
            }
        }
        self.items.push(Item { rank, text });
        self.items.extend(others);
    }

    fn add_release(&mut self) {
        let StatusValues { evaluation, spec, .. } = self.values;
        let Evaluation { observation, policy, .. } = evaluation;
        if observation.release.is_none() {
            return;
        }

        let rank = if observation.releasing.is_some() { Rank::Release } else { Rank::Note };
        let release = ReleaseProgress::new(observation, spec, policy);
        // A blocked release is explained by a finding instead.
        if !matches!(release.step, NextStep::Blocked(_)) {
            let due = release.describe_due(observation, observation.at);
            let due = due.map_or_default(|due| format!(". {due}"));
            self.add(rank, &advise!("Release: {}{due}", release.text));
        }
        self.add(rank, release.serving());
        if let Some(running) = Rollout::running(observation, spec, policy) {
            self.add(rank, running.current_advice());
        }
    }

    fn add_capacity(&mut self) {
        let Some(capacity) = self.assessment.capacity else { return };
        let CapacityEstimate { traffic, serving, .. } = capacity;

        if capacity.is_outdated() {
            return self.add(Rank::Steady, format!("Requests: {}", format_rate(traffic.rate)));
        }

        let requests = match capacity.credible_total() {
            Some(_) => format!(
                "{}, {}",
                capacity.compare(traffic.rate, serving),
                capacity.describe_source(serving)
            ),
            None => format_rate(traffic.rate),
        };
        self.add(Rank::Steady, format!("Requests: {requests}. {}", capacity.describe_room()));
    }

    fn add_notes(&mut self) {
        let StatusValues { evaluation, spec, scales_here, .. } = self.values;
        let Evaluation { observation, decision, policy, .. } = evaluation;
        if let Some(forecast) = decision.forecast {
            self.add(Rank::Steady, format!("Forecast: {forecast}"));
        }
        if let Some(why) = UnusedForecast::find(decision, observation, policy) {
            self.add(Rank::Note, format!("Forecast: not in use, because {why}"));
        }

        if !scales_here
            && let Some(scaler) =
                observation.main_scaler(observation.scaler_heartbeats.iter(), spec)
            && let Some(at) = observation.last_single_run(scaler, spec)
        {
            let text = format!(
                "Autoscaling last ran {} ago on {}. Only a timer would run it again.",
                age(at, observation.at),
                scaler.host
            );
            self.add(Rank::Note, &text);
        }
    }
}

/// Returns true for a problem that only makes sense right below the decision.
fn continues_decision(problem: &Notice) -> bool {
    problem.kind == NoticeKind::Overdue || problem.is_reason
}

fn rank_of(decision: &Decision, harm: Option<Harm>) -> Rank {
    let is_operating = decision.blocked_by.iter().any(Refusal::yields_to_other_work);
    if decision.wanted == ScalingAction::Up && matches!(harm, Some(Harm::Overloaded { .. })) {
        Rank::Harm
    } else if is_operating {
        Rank::Operation
    } else if decision.wanted == ScalingAction::Up && decision.action != ScalingAction::Up {
        Rank::Hold
    } else if decision.action == ScalingAction::NoChange {
        Rank::Steady
    } else {
        Rank::Change
    }
}
