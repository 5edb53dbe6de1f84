//! What the second row says about a series of this process.

use ratatui::text::Line;

use super::Viewpoint;
use super::row::{Part, Priority, Row, key_hint, title};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::worker::SeriesState;
use crate::control::worker::series::RollingWork;
use crate::io::cloud::RebootMethod;
use crate::model::cluster::short_list;
use crate::tui::pages::OutputSource;
use crate::tui::view::Context;
use crate::tui::widgets::RunningOperation;
use crate::util::amount::plural;

pub(super) fn describe(running: &SeriesState, viewpoint: Viewpoint<'_>) -> Row {
    let context = viewpoint.context;
    let theme = context.theme();
    let label = |text: String| Line::styled(text, theme.label);

    let step = running.running_step().map(|step| RunningOperation::of_own(step, context));
    let step = step.filter(|step| !step.state.names().is_empty());
    let mut row = if let Some(step) = &step {
        let [short, long] = step.describe().map(|words| title(words, theme.capacity));
        let mut row = Row::new(Part::new(Priority::Always, short).or_longer(Priority::High, long));
        if let Some([current, all]) = step.steps(context) {
            row.add(Part::new(Priority::Key, current).or_longer(Priority::Medium, all));
        }
        row
    } else {
        Row::titled(describe_pause(running), theme.capacity)
    };

    // A recovery can precede a step of the series, but is not that step.
    let is_recovery = running.running_step().is_some_and(|step| step.kind.is_recovery());
    if running.is_halting {
        row.add(Part::new(Priority::Key, Line::styled("stops after this step", theme.warning)));
    } else if !is_recovery && let Some(progress) = running.progress(context.now) {
        row.add(Part::new(Priority::Key, label(progress.describe())));
    } else if let Some(step) = &step {
        row.add(Part::new(Priority::High, label(step.time_left(context))));
    }

    let other_work = describe_other_work(running, context);
    match (&step, &running.message) {
        (Some(step), _) => {
            if let Some(note) = step.note(context) {
                row.add(Part::new(Priority::Low, label(note)));
            }
        }
        // Other work says in fewer words what the series waits for.
        (None, Some(message)) if other_work.is_empty() => {
            let text = context.sentence(&context.advise(message));
            row.add(Part::new(Priority::High, context.highlight(label(text))));
        }
        (None, _) => {}
    }
    for work in other_work {
        row.add(Part::new(Priority::Medium, Line::styled(work, theme.capacity)));
    }
    if !running.is_halting {
        let key = reboot_key(context);
        row.add_right(Part::new(Priority::Low, key_hint(&key, "stops it", theme)));
    }
    row
}

/// Says which droplets are next, while no operation of the series runs.
pub(super) fn describe_pause(running: &SeriesState) -> String {
    let series = &running.series;
    let next: Vec<&str> = series.next_batch().map(|droplet| droplet.name.as_str()).collect();
    if next.is_empty() || running.is_halting {
        return "Finishing the series".to_owned();
    }
    format!("Next: {}", series.work.verb().imperative(&short_list(&next, |name| *name)))
}

/// Describes what other processes do meanwhile. The tags also show the series itself.
fn describe_other_work(running: &SeriesState, context: &Context) -> Vec<String> {
    let cluster = context.cluster;
    let Some(observation) = cluster.observation() else { return Vec::new() };
    let own = [&running.step, &cluster.operation].map(|it| it.as_ref().map(|it| &it.nonce));
    let mut others = observation.current_work();
    others.retain(|work| {
        let is_of_series = work.series.is_some() && work.host.as_deref() == Some(&*cluster.host);
        work.host.is_some() && !is_of_series && !own.contains(&Some(&work.nonce))
    });
    others.iter().map(|work| work.describe(observation)).collect()
}

/// Says how to go on with a series that has ended early, for as long as its droplets are marked.
pub(super) fn way_on(context: &Context) -> Option<Part> {
    let state = context.cluster.series.as_ref()?;
    let end = state.end.as_ref()?;
    let left = &state.series.waiting;
    if left.is_empty() || !context.are_marked(left) {
        return None;
    }

    let theme = context.theme();
    let is_usual_reboot = state.series.work == RollingWork::Reboot(RebootMethod::Graceful);
    // After a failure, the person has to read its cause first.
    if is_usual_reboot && end.problem.is_none() && !end.is_for_release {
        let key = reboot_key(context);
        let effect = format!("goes on with {}", plural(left.len(), "marked droplet"));
        let part = Part::of_key(&key, "goes on rebooting", theme);
        return Some(part.or_longer(Priority::Medium, key_hint(&key, &effect, theme)));
    }
    let line = context.first_key(KeyContext::Page, KeyAction::Palette) + "output";
    let part = Part::new(Priority::High, key_hint(&line, "shows the stopped series", theme));
    (context.last_output == Some(OutputSource::Series)).then_some(part)
}

fn reboot_key(context: &Context) -> String {
    context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Reboot))
}
