//! A plan. On a terminal, it is laid out to be read at a glance: what changes, the price, the time,
//! and then the warnings.

use super::finding_line;
use crate::app::program::console::{Style, safe};
use crate::control::scaling::{Plan, PlanLine};
use crate::model::cluster::{Advice, ToAdvice, short_list};
use crate::model::findings::Level;
use crate::util::ink::Ink;

/// The longest list of names that is shown in full. More would hide the rest of the sentence.
const MAX_NAMES: usize = 6;

pub fn plan(plan: &Plan, style: Style) -> String {
    let mut text = String::new();
    if style.width.is_some() {
        // A terminal omits the plan's remarks, which are for logs and are repeated if they matter.
        text.extend(condense(&plan.text.lines).iter().map(|line| plan_line(line, style)));
    } else {
        text.extend(plan.text.to_advice().plain().lines().map(|line| safe(line, style) + "\n"));
    }

    for warning in &plan.warnings.texts() {
        text += &finding_line(Level::Warning, &warning.plain(), style);
    }
    text
}

/// Sets the price and the time off from the other lines of a plan.
pub fn plan_line(line: &PlanLine, style: Style) -> String {
    let (label, value) = match line {
        PlanLine::Price(value) if style.width.is_some() => ("Price", value),
        PlanLine::Time(value) if style.width.is_some() => ("Time", value),
        _ => return style.wrap(&safe(&line.to_advice().plain(), style)) + "\n",
    };
    style.wrap_after(&style.paint(Ink::Strong, &format!("  {label:7}")), &safe(value, style)) + "\n"
}

/// Shortens a long list of these names in the outcome of an operation.
pub fn shorten_names(text: Advice, names: &[&str]) -> Advice {
    if names.len() > MAX_NAMES { text.with_short_list_of(names) } else { text }
}

/// Shortens long lists of names, and says only once what happens alike to several droplets.
fn condense(lines: &[PlanLine]) -> Vec<PlanLine> {
    let mut condensed = Vec::new();
    for alike in lines.chunk_by(have_same_course) {
        match alike {
            [PlanLine::Addition { names, details }] if names.len() > MAX_NAMES => {
                let names = short_list(names, String::clone);
                condensed.push(format!("Add clones {names} {details}").into());
            }
            [PlanLine::Droplet { course, .. }, _, ..] => {
                condensed.extend(alike.iter().map(without_course));
                condensed.push(format!("Each {course}").into());
            }
            _ => condensed.extend_from_slice(alike),
        }
    }
    condensed
}

fn have_same_course(line: &PlanLine, next: &PlanLine) -> bool {
    match (line, next) {
        (PlanLine::Droplet { course, .. }, PlanLine::Droplet { course: next_course, .. }) => {
            course == next_course
        }
        _ => false,
    }
}

fn without_course(line: &PlanLine) -> PlanLine {
    match line {
        PlanLine::Droplet { action, .. } => format!("{action}.").into(),
        other => other.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn on_terminal(lines: &[PlanLine]) -> String {
        let style = Style { width: Some(80), ..Style::default() };
        condense(lines).iter().map(|line| plan_line(line, style)).collect()
    }

    #[test]
    fn a_terminal_gets_short_lists_and_no_repetition() {
        let droplet = |action: &str, course: &str| PlanLine::Droplet {
            action: action.to_owned(),
            course: course.to_owned(),
        };
        let names = (1..=7).map(|number| format!("web{number}")).collect();
        let lines = [
            PlanLine::Addition { names, details: "to web.".to_owned() },
            droplet("Remove a", "leaves."),
            droplet("Remove b", "leaves."),
            droplet("Remove c", "is off."),
            PlanLine::Price("$6.00/mo.".to_owned()),
        ];
        assert_eq!(
            on_terminal(&lines),
            "Add clones web1, web2 … web7 to web.\nRemove a.\nRemove b.\nEach leaves.\nRemove c. \
             It is off.\n  Price  $6.00/mo.\n"
        );
    }

    #[test]
    fn the_words_of_a_line_do_not_decide_its_layout() {
        let lines = ["Price: a", "b. It is", "c. It is"].map(|text| text.to_owned().into());
        assert_eq!(on_terminal(&lines), "Price: a\nb. It is\nc. It is\n");
    }
}
