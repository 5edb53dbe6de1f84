//! Reboots several droplets in a row. Each reboot is a separate operation that checks the minimum, so autoscaling can run in between.

use std::collections::VecDeque;
use std::sync::Arc;

use serde_json::json;

use super::RebootArgs;
use crate::app::commands::find::find_member;
use crate::app::commands::operator::Operator;
use crate::app::commands::scale::{self, CONFIRMED, Preview};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::{Stream, json as documents};
use crate::control::next::Goal;
use crate::control::scaling::{Change, Operation, OperationState, Plan};
use crate::control::worker::{ClusterController, Evaluation};
use crate::model::cluster::{DropletId, Member, Observation, Role, plural};

const INTERRUPTED: &str = "interrupted";

#[derive(Default)]
struct RebootSeries {
    waiting: VecDeque<(DropletId, String)>,
    rebooted: Vec<String>,
    /// Each with the end of a sentence that says why.
    skipped: Vec<(String, &'static str)>,
    operations: Vec<OperationState>,
}

pub async fn run(
    args: &RebootArgs,
    evaluation: &Evaluation,
    controller: ClusterController,
    session: &Session,
    console: Console,
) -> Result<Exit, Failure> {
    let mut series = RebootSeries::choose(args, &evaluation.observation)?;
    let plan = series.plan(args, evaluation, session)?;
    let question = format!("Reboot {}?", plural(series.waiting.len(), "droplet"));
    if !Preview::new(&plan, console.style).confirm(args.yes, &question, Stream::Out, session, console)? {
        return Ok(Exit::Done);
    }
    args.confirm_interruption(&plan.change, session, console)?;
    let mut operator = Operator::new(controller, session, console)?;
    let result = series.reboot_all(args, &mut operator).await;
    series.report(result, session, console)
}

fn reason_to_skip(member: Option<&Member>) -> Option<&'static str> {
    match member {
        None => Some("is gone"),
        Some(member) if member.is_draining() => Some("is being removed"),
        Some(member) if member.is_pending() => Some("is still being added"),
        // After an interrupted reboot, recovery powers it on first.
        Some(member) if member.is_off() && !member.is_rolling() => Some("is off"),
        Some(_) => None,
    }
}

impl RebootSeries {
    /// With `--all`, the base droplet comes last, because no snapshot can replace it.
    fn choose(args: &RebootArgs, observation: &Observation) -> Result<Self, Failure> {
        let named = args.names.iter().map(|name| find_member(observation, name, Role::Clone));
        let mut members: Vec<&Member> = named.collect::<Result<_, _>>()?;
        let with_role = |role| observation.members.iter().filter(move |member| args.all && member.role == role);
        members.extend(with_role(Role::Clone).chain(with_role(Role::Base)));
        let mut series = Self::default();
        series
            .skipped
            .extend(with_role(Role::Guest).map(|it| (it.droplet.name.clone(), "was not created by dropscale")));
        let mut seen = std::collections::BTreeSet::new();
        for member in members.into_iter().filter(|member| seen.insert(member.droplet.id)) {
            match reason_to_skip(Some(member)) {
                Some(reason) => series.skipped.push((member.droplet.name.clone(), reason)),
                None => series.waiting.push_back((member.droplet.id, member.droplet.name.clone())),
            }
        }
        Ok(series)
    }

    /// Joins the plans of all droplets. If one of them would be refused, none starts.
    fn plan(&self, args: &RebootArgs, evaluation: &Evaluation, session: &Session) -> Result<Plan, Failure> {
        let plan = |(id, _): &(DropletId, String)| {
            let plan = Change::Reboot(*id, args.method()).plan(
                &evaluation.observation,
                session.spec(),
                &evaluation.policy,
                CONFIRMED,
            );
            plan.map_err(|refusal| scale::refuse(refusal, evaluation))
        };
        let plans: Vec<Plan> = self.waiting.iter().map(plan).collect::<Result<_, _>>()?;
        let Some(mut plan) = plans.into_iter().reduce(Plan::followed_by) else {
            let text = ["there is no droplet to reboot".to_owned()].into_iter().chain(self.describe_skipped());
            return Err(Failure::new(Exit::Refused, text.collect::<Vec<_>>().join(". ")));
        };
        plan.text = format!("One at a time, each healthy again before the next:\n{}", plan.text);
        plan.warnings.extend(self.skipped.iter().map(|(name, reason)| format!("{name} is skipped: it {reason}")));
        Ok(plan)
    }

    /// Stops at the first droplet that fails, which stays among those that are waiting.
    async fn reboot_all(&mut self, args: &RebootArgs, operator: &mut Operator<'_>) -> Result<(), Failure> {
        while let Some((id, name)) = self.waiting.front().cloned() {
            operator.pursue(&Goal::Idle, None, INTERRUPTED).await?;
            let observation: Arc<Observation> =
                operator.observation().ok_or_else(|| Failure::new(Exit::Failed, INTERRUPTED))?;
            if let Some(reason) = reason_to_skip(observation.member(id)) {
                self.skipped.push((name, reason));
            } else {
                let state = operator.run(Operation::requested(Change::Reboot(id, args.method())), &observation).await?;
                let (exit, outcome) = (scale::exit_code(&state), scale::outcome(&state).to_owned());
                self.operations.push(state);
                if exit != Exit::Done {
                    return Err(Failure::new(exit, format!("stopped at {name}: {outcome}")));
                }
                operator.say(&outcome);
                self.rebooted.push(name);
            }
            self.waiting.pop_front();
            if operator.signals.was_received && !self.waiting.is_empty() {
                return Err(Failure::new(Exit::Failed, INTERRUPTED));
            }
        }
        Ok(())
    }

    fn describe_skipped(&self) -> Option<String> {
        let skipped: Vec<String> = self.skipped.iter().map(|(name, reason)| format!("{name} {reason}")).collect();
        (!skipped.is_empty()).then(|| format!("Skipped: {}", skipped.join(", ")))
    }

    fn report(&self, result: Result<(), Failure>, session: &Session, console: Console) -> Result<Exit, Failure> {
        let (exit, problem) = result.map_or_else(|failure| (failure.exit, failure.message), |()| (Exit::Done, None));
        let left: Vec<&str> = self.waiting.iter().map(|(_, name)| name.as_str()).collect();
        let rebooted = if self.rebooted.is_empty() { "none".to_owned() } else { self.rebooted.join(", ") };
        let rest = (!left.is_empty()).then(|| format!("Not done. To go on, run `dropscale reboot {}`", left.join(" ")));
        let lines =
            problem.into_iter().chain([format!("Rebooted: {rebooted}")]).chain(self.describe_skipped()).chain(rest);
        let lines: Vec<String> = lines.map(|line| session.command_flags.complete(&line)).collect();
        let document = || {
            json!({
                "success": exit == Exit::Done,
                "msg": lines.join(". "),
                "rebooted": self.rebooted,
                "skipped": self.skipped.iter().map(|(name, _)| name).collect::<Vec<_>>(),
                "remaining": left,
                "operations": self.operations.iter().map(documents::progress).collect::<Vec<_>>(),
            })
        };
        console.show(document, || lines.iter().map(|line| safe(line, console.style) + "\n").collect())?;
        Ok(exit)
    }
}
