//! The palette: every action by its name or its words, and the commands of the shell with their
//! arguments.

use super::choices::sortable;
use super::{Confirm, List, ListEntry, Question};
use crate::config::keymap::{Binding, KeyContext};
use crate::control::scaling::{Change, Selection};
use crate::model::cluster::{elapsed, format_duration, plural};
use crate::tui::command::{CommandError, Request, open_ssh};
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, LogScope, Settings};

/// Returns true for actions that can be used here.
pub fn is_available(binding: &Binding, context: &Context) -> bool {
    let is_configured = context.cluster.group.is_none() || !binding.action.needs_configuration();
    binding.contexts.contains(&KeyContext::Page)
        && (context.state.demo || !binding.is_demo())
        && is_configured
}

pub fn palette(context: &Context) -> List {
    let keymap = &context.options.keymap;
    let is_command = |binding: &&Binding| {
        is_available(binding, context)
            && !binding.action.is_navigation()
            && !["cluster", "palette"].contains(&binding.name)
    };
    let action = |binding: &Binding| {
        let (action, detail) =
            (binding.action, format!("{}  {}", binding.name, keymap.keys(binding)));
        ListEntry::new(binding.description, detail, move || vec![Effect::Press(action)])
    };
    let mut entries: Vec<ListEntry> =
        keymap.bindings().iter().filter(is_command).map(action).collect();
    entries.extend(Settings::RANGES.map(|(name, range)| {
        ListEntry::new(format!("Show the last {name}"), format!("range {name}"), move || {
            vec![Effect::SetRange(range)]
        })
    }));
    entries.extend(sortable().map(|column| {
        let label = format!("Sort by {}", column.describe());
        ListEntry::new(label, format!("sort {}", column.key()), move || vec![Effect::Sort(column)])
    }));
    entries.extend(context.state.clusters.iter().enumerate().map(|(index, cluster)| {
        let label = format!("Go to the cluster {}", cluster.spec.name);
        ListEntry::new(label, format!("cluster {}", index + 1), move || {
            vec![Effect::SelectCluster(index)]
        })
    }));
    List::new("Commands", entries).with_filter().with_parser(typed_entry)
}

/// Returns the entry for a command of the shell, unless an action has the same name and effect.
fn typed_entry(line: &str, context: &Context) -> Result<ListEntry, Option<String>> {
    let keymap = &context.options.keymap;
    let ask = |label, question: Question| {
        ListEntry::new(label, "asks first", move || {
            vec![Effect::Unpause, Effect::Show(Box::new(Confirm::new(question.clone())))]
        })
    };
    let request = (context.parse_command)(line, context).map_err(|error| match error {
        CommandError::Unknown => None,
        CommandError::Unusable(text) | CommandError::Refused(text) => Some(text),
    });
    Ok(match request? {
        Request::Press(action) => {
            let binding = keymap
                .bindings()
                .iter()
                .find(|it| it.action == action)
                .filter(|it| it.name != line.trim());
            let binding = binding.ok_or(None)?;
            // The key of the open tab would leave it.
            let home = move || Tab::of(action).map(|_| Effect::Home);
            ListEntry::new(binding.description, keymap.keys(binding), move || {
                home().into_iter().chain([Effect::Press(action)]).collect()
            })
        }
        Request::Logs { droplet, filter } => {
            let scope = LogScope { droplet, ..LogScope::default() };
            ListEntry::new(
                if droplet.is_some() { "Show its logs" } else { "Show the logs" },
                "",
                move || {
                    [Effect::ShowLogs(scope)]
                        .into_iter()
                        .chain(filter.clone().map(Effect::SetFilter))
                        .collect()
                },
            )
        }
        Request::Ssh(id) => {
            let (droplet, is_demo) =
                (context.member(id).ok_or(None)?.droplet.clone(), context.state.demo);
            let label = format!("Open an SSH session to {}", droplet.name);
            ListEntry::new(label, "", move || vec![open_ssh(Some(&droplet), is_demo)])
        }
        Request::Scale(count) => {
            ask(format!("Scale to {}", plural(count, "droplet")), Question::Scale(count))
        }
        Request::Operate(change) => ask(describe(&change, context), Question::Operate(change)),
    })
}

fn describe(change: &Change, context: &Context) -> String {
    match change {
        Change::Up(count) => format!("Add {}", plural(*count, "droplet")),
        Change::Down(Selection::Count(count)) => format!("Remove {}", plural(*count, "clone")),
        Change::Pause(Some(pause)) => {
            format!(
                "Pause autoscaling on every machine for {}",
                format_duration(elapsed(context.now, pause.until))
            )
        }
        change => match change.droplet().and_then(|id| context.member(id)) {
            Some(member) => format!("{}: {}", change.title(), member.droplet.name),
            None => change.title(),
        },
    }
}
