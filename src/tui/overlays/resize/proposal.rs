//! What confirming a number would do. It is planned on known data, without a request to the API.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use super::choice::{Choice, Start, Wanted};
use super::keep::Keep;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Plan, PlannedDroplets, Resize};
use crate::model::cluster::{DropletId, Member, TemporaryLimits, ToAdvice};
use crate::model::policy::Refusal;
use crate::tui::view::Context;
use crate::util::amount::plural;

pub enum ProposedAction {
    Change(Box<Plan>),
    /// Withdraws the change that is waiting.
    Withdraw,
    Refused(Refusal),
    /// Nothing can be planned, for this reason.
    Nothing(String),
}

/// What a confirmation covers. If that changes, the user has to read it again.
#[derive(Debug, Clone, PartialEq, Default)]
pub enum Consent {
    #[default]
    Nothing,
    Withdrawal,
    Change {
        droplets: PlannedDroplets,
        kept: Option<usize>,
    },
}

pub struct Proposal<'a> {
    pub start: Start<'a>,
    /// The number that the user asks for. Limits may allow only a part of the change.
    pub number: usize,
    /// The number of serving droplets that the user has named.
    named: Option<usize>,
    pub step: ProposedAction,
    pub keep: Keep,
    /// The limits that are written with the addition.
    pub kept: Option<TemporaryLimits>,
    /// Why the plan cannot be confirmed.
    pub obstacle: Option<String>,
    /// The clones that the plan deletes.
    deleted: BTreeSet<DropletId>,
}

impl<'a> Proposal<'a> {
    /// Returns `None` until the cluster has been read.
    pub fn new(choice: &Choice, context: &Context<'a>) -> Option<Self> {
        let start = Start::of(context.cluster)?;
        let number = choice.number(&start);
        let mut proposal = Self {
            step: plan_step(number, choice, &start, context),
            start,
            number,
            named: choice.serving(),
            keep: Keep::Needless,
            kept: None,
            obstacle: None,
            deleted: BTreeSet::new(),
        };

        let clones = proposal.plan().map_or_default(Plan::existing);
        proposal.deleted = clones.iter().map(|clone| clone.droplet).collect();
        proposal.obstacle = proposal.find_obstacle(context);
        if proposal.added() > 0 {
            proposal.keep = Keep::of(proposal.serving_after(), context);
        }
        if choice.keeps
            && let Keep::Possible(limits) = proposal.keep
        {
            proposal.kept = Some(limits);
        }
        Some(proposal)
    }

    pub fn plan(&self) -> Option<&Plan> {
        if let ProposedAction::Change(plan) = &self.step { Some(plan) } else { None }
    }

    /// Returns the plan for the limits that keep the addition.
    pub fn plan_of_limits(&self) -> Option<Plan> {
        self.start.cluster.plan_change(&Change::Limit(Some(self.kept?)))?.ok()
    }

    pub fn added(&self) -> usize {
        self.plan().map_or(0, |plan| plan.new_names().len())
    }

    pub fn removed(&self) -> usize {
        self.plan().map_or(0, |plan| plan.existing().len())
    }

    pub fn removes(&self, member: &Member) -> bool {
        self.deleted.contains(&member.droplet.id)
    }

    pub fn count_after(&self) -> usize {
        (self.start.count + self.added()).saturating_sub(self.removed())
    }

    /// Returns the droplets that count towards the cluster's size before the change.
    pub fn counted(&self) -> impl Iterator<Item = &Member> {
        let observation = &self.start.expected.observation;
        let members = observation.members.iter();
        members.filter(|member| !member.is_draining() && !observation.is_extra(member))
    }

    pub fn serving_after(&self) -> usize {
        let staying = self.counted().filter(|member| member.serves() && !self.removes(member));
        staying.count() + self.added()
    }

    /// Returns the number that the dialog shows, which only counts droplets that serve.
    pub fn shown_number(&self) -> usize {
        let reached = (self.shown_after() + self.number).saturating_sub(self.count_after());
        self.named.unwrap_or(reached)
    }

    /// Like [`Self::shown_number`], but only as far as the limits allow.
    pub fn shown_after(&self) -> usize {
        self.start.serving_without(self.deleted.iter().copied()) + self.added()
    }

    /// Returns why the number cannot be reached.
    pub fn limit(&self) -> Option<&Refusal> {
        match &self.step {
            ProposedAction::Change(plan) => plan.limit.as_ref(),
            ProposedAction::Refused(refusal) => Some(refusal),
            ProposedAction::Withdraw | ProposedAction::Nothing(_) => None,
        }
    }

    /// Returns the clone that is not removed because it was taken out.
    pub fn refused_taken_out(&self) -> Option<DropletId> {
        let ProposedAction::Refused(refusal) = &self.step else { return None };
        refusal.taken_out_clone(self.start.cluster.observation()?)
    }

    /// Returns true if another minimum or maximum would help.
    pub fn exceeds_limits(&self) -> bool {
        matches!(self.limit(), Some(Refusal::AtMaximum { .. } | Refusal::AtMinimum { min: 2.. }))
    }

    pub fn consent(&self) -> Consent {
        match &self.step {
            ProposedAction::Change(plan) if self.obstacle.is_none() => Consent::Change {
                droplets: plan.droplets.clone(),
                kept: self.kept.map(|limits| limits.min),
            },
            ProposedAction::Withdraw => Consent::Withdrawal,
            _ => Consent::Nothing,
        }
    }

    /// Returns the label of the button that confirms.
    pub fn button(&self) -> Option<&'static str> {
        match &self.step {
            ProposedAction::Change(plan) if self.obstacle.is_none() => {
                Some(plan.change.kind().words().button)
            }
            ProposedAction::Withdraw => Some("withdraw"),
            _ => None,
        }
    }

    pub fn resize(&self) -> Option<Resize> {
        let change = self.plan()?.change.clone();
        Some(Resize { count: self.count_after(), change, keep: self.kept })
    }

    fn find_obstacle(&self, context: &Context) -> Option<String> {
        let plan = self.plan()?;
        if let Some(refusal) = context.state.refusal() {
            return Some(refusal.to_advice().plain());
        }
        if self.start.expected.lacks_id(plan) {
            let text = "a new clone has no ID yet. You can confirm as soon as DigitalOcean has \
                        accepted it";
            return Some(text.to_owned());
        }
        None
    }
}

fn plan_step(number: usize, choice: &Choice, start: &Start, context: &Context) -> ProposedAction {
    if choice.wanted == Wanted::Typed(0) {
        return ProposedAction::Nothing("Type the number of droplets.".to_owned());
    }

    if number < start.count
        && let Some(id) = choice.chosen.first()
        && !start.has(*id)
        && let Some(droplet) = context.current_droplet(*id)
    {
        return ProposedAction::Nothing(format!("{} is already being removed.", droplet.name));
    }

    let planned = match number.cmp(&start.count) {
        Ordering::Greater => start.expected.plan_addition(number - start.count),
        Ordering::Equal if start.waiting.is_some() => return ProposedAction::Withdraw,
        Ordering::Less if choice.may_delete => {
            start.expected.plan_removal(start.count - number, &choice.removal_order(start))
        }
        Ordering::Equal | Ordering::Less => {
            return ProposedAction::Nothing(explain_no_change(choice, start, context));
        }
    };
    match planned {
        Ok(plan) => ProposedAction::Change(Box::new(plan)),
        Err(refusal) => ProposedAction::Refused(refusal),
    }
}

fn explain_no_change(choice: &Choice, start: &Start, context: &Context) -> String {
    let serving = start.serving.len();
    let noun = if serving == start.count { "droplet" } else { "serving droplet" };
    let unchanged = format!("The cluster has {} already.", plural(serving, noun));
    let key = context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Down));
    if choice.may_delete || key.is_empty() {
        return unchanged;
    }
    format!("{unchanged} To remove some, close this dialog and press {key}.")
}
