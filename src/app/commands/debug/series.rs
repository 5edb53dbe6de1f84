//! What `reboot` and `run --rolling` print about a series. If the cluster cannot spare a droplet, a
//! person at a terminal is offered the clones that it lacks.

use serde_json::{Value, json};

use crate::app::commands::scaling::scale::{self, CONFIRMED};
use crate::app::commands::{steps, text};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::Failure;
use crate::app::program::screen::StepEnd;
use crate::app::program::session::Session;
use crate::control::scaling::Plan;
use crate::control::worker::series::{Offer, PlanInput, RollingSeries, SeriesNews, TemporaryClone};
use crate::control::worker::{Controller, Driver, DriverError, Evaluation};
use crate::model::cluster::advise;
use crate::util::amount::plural;
use crate::util::text::capitalize;

pub fn plan_input<'a>(evaluation: &'a Evaluation, session: &'a Session) -> PlanInput<'a> {
    PlanInput {
        evaluation,
        spec: session.spec(),
        configured: session.policy(),
        options: CONFIRMED,
        follows_other_work: false,
    }
}

/// Returns the field `temporary_clone` of a result in JSON.
pub fn temporary_clone_document(clone: &TemporaryClone) -> Value {
    json!({ "id": clone.id, "name": clone.name, "removed": clone.is_removed() })
}

/// Returns an offer to add clones before the series. Returns `None` if the offer cannot be
/// confirmed, if the series needs no clone, or if none can be added.
pub async fn find_offer(
    series: &RollingSeries,
    yes: bool,
    evaluation: &Evaluation,
    controller: &mut Controller,
    session: &Session,
    console: Console,
) -> Option<Offer> {
    let shortage = if yes {
        series.temporary_shortage(evaluation)?
    } else if scale::may_offer(yes, session, console) {
        series.shortage(plan_input(evaluation, session))?
    } else {
        return None;
    };

    let counted = controller.count_other_droplets(evaluation).await;
    match shortage.plan_addition(plan_input(&counted, session)) {
        Ok(offer) => Some(offer),
        Err(refusal) => {
            if yes {
                let why = refusal.explain(&counted.observation);
                let text = advise!("no temporary clone can be added: {}", why);
                console.warn(&safe(&session.command_flags.complete(text), console.style));
            }
            None
        }
    }
}

/// Confirms the addition and the series with one question, so that nobody has to wait at the
/// terminal while the clones start. `task` ends the question.
pub fn confirm_offer(
    offer: &Offer,
    series_plan: &str,
    task: &str,
    session: &Session,
    console: Console,
) -> Result<(), Failure> {
    let print_line = |line: &str| console.print(&console.style.wrap(&safe(line, console.style)));
    let mut addition = offer.addition.clone();
    scale::add_command_flags(&mut addition, session);

    print_line(&format!("{}.", capitalize(&session.command_flags.complete(&offer.reason))))?;
    console.print(&format!("\n{}", text::plan(&addition, console.style)))?;
    print_line(&offer.describe_afterwards())?;
    console.print(&format!("\n{series_plan}"))?;
    let clones = plural(addition.droplet_count(), "clone");
    console.confirm(&format!("Add {clones} first, and then {task}?"))
}

/// The steps that a terminal shows for a series.
pub struct SeriesSteps<'a> {
    pub offer: Option<&'a Offer>,
    pub reboots: Option<&'a Plan>,
    pub evaluation: &'a Evaluation,
    pub session: &'a Session,
    pub console: Console,
}

impl SeriesSteps<'_> {
    /// Adds the offered clones, and runs the series.
    pub async fn run(
        &self,
        series: &mut RollingSeries,
        driver: &mut Driver<'_>,
    ) -> Result<(), DriverError> {
        if let Some(offer) = self.offer {
            series.extra_clones = Some(offer.clones);
            self.begin(&offer.addition);
        }
        Box::pin(driver.run_series(series, &|news| self.show(news))).await
    }

    fn show(&self, news: SeriesNews<'_>) {
        match (news, self.reboots) {
            (SeriesNews::Started, Some(plan)) | (SeriesNews::Removing(plan), _) => self.begin(plan),
            // The output of a command follows, so the step of an addition ends here.
            (SeriesNews::Started | SeriesNews::StepsDone, _) => {
                self.console.close_board(StepEnd::Done);
            }
            (SeriesNews::RemovalEnded(clone), _) => {
                let end = if clone.is_removed() { StepEnd::Done } else { StepEnd::Incomplete };
                self.console.close_board(end);
            }
            (SeriesNews::Advanced(_), _) => {}
        }
    }

    fn begin(&self, plan: &Plan) {
        steps::begin(plan, &self.evaluation.observation, self.session.spec(), self.console);
    }
}
