//! The words for droplets that are busier than the others.

use super::reason::describe_recent_load;
use super::{Description, LoadText};
use crate::model::cluster::{Advice, Metric, Remedy, Role, short_list};
use crate::model::findings::CauseKind;
use crate::model::policy::evidence::diagnosis::{Burden, Busiest, OnlyDroplet, Spread, Uneven};
use crate::model::policy::{NAME_WIDTH, ScalingAction};
use crate::util::amount::{dollars, plural};
use crate::util::text::fit_name;

const UNEVEN: &str = "some droplets get far more work than the others";

impl LoadText<'_> {
    pub(in crate::model::findings) fn describe_spread(&self) -> Option<Description> {
        let description = match &self.diagnosis.spread {
            Spread::Even => return None,
            Spread::Uneven(uneven) if self.is_spread_explained() => {
                Description::new(compare_groups(uneven), describe_uneven(uneven).effect)
                    .with_brief(UNEVEN)
            }
            Spread::Uneven(uneven) => describe_uneven(uneven),
            Spread::Busiest(busiest) if self.only_compares(busiest) => {
                Description::new(compare(busiest), self.describe_busiest(busiest).effect)
            }
            Spread::Busiest(busiest) => self.describe_busiest(busiest),
        };
        Some(description)
    }

    /// Returns true if the likely cause already explains why some droplets are busier than others.
    fn is_spread_explained(&self) -> bool {
        self.cause.is_some_and(|it| it.mark().is_some() || it == CauseKind::UnevenWork)
    }

    /// Returns true if a guess about the busiest droplet would mislead.
    pub(super) fn only_compares(&self, busiest: &Busiest) -> bool {
        let Self { diagnosis, decision, .. } = *self;
        if self.is_spread_explained() {
            return true;
        }
        if busiest.burden != Burden::Extra {
            return false;
        }

        // Droplets that fail in turns differ by chance.
        let may_be_chance = diagnosis.has_harm() && !diagnosis.has_overloaded_droplet();
        may_be_chance || (!busiest.is_notable() && decision.wanted != ScalingAction::NoChange)
    }

    fn describe_busiest(&self, busiest: &Busiest) -> Description {
        const NO_CLONES: &str =
            "Clones cannot take that work, so none are added for it while it lasts.";

        let metric = busiest.metric;
        let name = fit_name(&busiest.name, NAME_WIDTH);
        let usage = format!("{} {}", metric.title(), metric.format(busiest.value));
        let others = metric.format(busiest.others_value);
        let compared = |guess| format!("{name} may {guess}: it has {usage}, the others {others}");

        match busiest.burden {
            Burden::Own { .. } if busiest.may_bypass_balancer() => {
                let evidence = format!(
                    "your domain may still point at {name}: it is busy ({usage}) beside idle clones"
                );
                let redirect = format!(
                    "point the domain at the load balancer ({}), and check for an old AAAA record. \
                     If that is done, ",
                    self.diagnosis.balancer_address
                );
                Description::new(evidence, NO_CLONES)
                    .with_brief(format!("your domain may still point at {name}"))
                    .with_advice(Advice::new(redirect).then(find_program()))
            }
            // A load average also counts the programs that wait for a mount or a disk.
            Burden::Own { .. } if metric == Metric::Load => {
                Description::new(compared("be running a backup, or waiting for a mount"), NO_CLONES)
                    .with_advice(find_program())
            }
            Burden::Own { .. } => {
                Description::new(compared("be running a backup or a runaway program"), NO_CLONES)
                    .with_advice(find_program())
            }
            Burden::Extra if busiest.is_notable() => {
                let cost = self.describe_cost(busiest.extra_droplets(self.decision));
                let advice = find_program()
                    .then(", and move it off the cluster. If there is none, ")
                    .then(advise_other_machine(busiest));
                Description::new(compared("have other work, or be slower"), cost)
                    .with_brief(format!("{name} is busier than the others"))
                    .with_advice(advice)
            }
            // Equal machines differ a little, too, which is no reason to name one.
            Burden::Extra if self.decision.wanted == ScalingAction::NoChange => Description::new(
                describe_recent_load(self.decision),
                "Autoscaling scales down once the load has stayed low.",
            ),
            Burden::Extra => Description::new(compare(busiest), self.describe_cost(0)),
        }
    }

    fn describe_cost(&self, extra: usize) -> String {
        if extra == 0 {
            return "While that lasts, no removal takes it past 90%.".to_owned();
        }
        let price = self.diagnosis.clone_price.map(|price| dollars(price.monthly * extra as f64));
        let price = price.map_or_default(|amount| format!(" ({amount}/mo)"));
        format!("While that lasts, relieving it costs {}{price}.", plural(extra, "more droplet"))
    }
}

fn find_program() -> Advice {
    Advice::new("find the busy program with ").name(Remedy::ShowPrograms)
}

fn advise_other_machine(busiest: &Busiest) -> Advice {
    if busiest.is_base() {
        return "resize the droplet".into();
    }
    if busiest.role != Role::Clone {
        return "replace the droplet".into();
    }
    Advice::default().run(Remedy::Replace(busiest.id))
}

pub(super) fn compare(busiest: &Busiest) -> String {
    let metric = busiest.metric;
    format!(
        "{} has {} {}, the others {}",
        fit_name(&busiest.name, NAME_WIDTH),
        metric.title(),
        metric.format(busiest.value),
        metric.format(busiest.others_value)
    )
}

pub(super) fn describe_only(droplet: &OnlyDroplet) -> Description {
    let OnlyDroplet { name, metric, value, .. } = droplet;
    let evidence = format!(
        "{} may be running a backup: it has {} {}, but visitors are fine",
        fit_name(name, NAME_WIDTH),
        metric.title(),
        metric.format(*value)
    );
    Description::new(evidence, "It gets one clone, and more only if that one is busy too.")
        .with_advice(find_program())
}

fn compare_groups(uneven: &Uneven) -> String {
    let group = |names: &[String], value| {
        let verb = if names.len() == 1 { "has" } else { "have" };
        let names = short_list(names, |name| fit_name(name, NAME_WIDTH));
        format!("{names} {verb} {} {}", uneven.metric.title(), uneven.metric.format(value))
    };
    format!(
        "{}, but {}",
        group(&uneven.busy, uneven.busy_value),
        group(&uneven.idle, uneven.idle_value)
    )
}

fn describe_uneven(uneven: &Uneven) -> Description {
    let evidence = format!(
        "connections may stay on some droplets, or bypass the load balancer: {}",
        compare_groups(uneven)
    );
    Description::new(evidence, "New clones may get none of that work.")
        .with_brief(UNEVEN)
        .with_advice(
            "check for sticky sessions, long connections, and DNS records of single droplets",
        )
}
