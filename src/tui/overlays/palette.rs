//! The palette: every action by its name or its words, and the commands of the shell with their
//! arguments.

use super::auto::{AutoDialog, stops_without_asking};
use super::choices::sortable;
use super::confirm::{confirm_change, confirm_replacement};
use super::hints::find_hint;
use super::list::{Risk, Typed};
use super::setting::{SettingAnswer, explain_setting};
use super::suggestions::{describe_command, listed_commands, suggest};
use super::{Confirm, List, ListEntry, Question, ResizeDialog, edit_config};
use crate::config::keymap::{Binding, KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Selection};
use crate::control::worker::Command;
use crate::model::cluster::{DropletId, elapsed, format_duration};
use crate::tui::command::{CommandError, Request, open_ssh};
use crate::tui::job::{Job, JobKind, STILL_RUNNING};
use crate::tui::status::autoscaling::other_scaler;
use crate::tui::status::removal::OwnRemoval;
use crate::tui::tab::Tab;
use crate::tui::view::{Context, Effect, LogScope, Settings, Task};
use crate::util::amount::plural;

/// Returns true for actions that can be used here.
pub fn is_available(binding: &Binding, context: &Context) -> bool {
    let is_configured = context.cluster.group.is_none() || !binding.action.needs_configuration();
    let is_of_page = |it: &KeyContext| matches!(it, KeyContext::Page | KeyContext::Overview);
    binding.contexts.iter().any(is_of_page)
        && (context.state.demo || !binding.is_demo())
        && is_configured
}

pub fn palette(context: &Context) -> List {
    let keymap = &context.options.keymap;
    let mut entries = Vec::new();
    for binding in keymap.listed_bindings().iter().filter(|binding| is_command(binding, context)) {
        let action = binding.action;
        let detail = format!("{}  {}", binding.name, keymap.format_keys(binding));
        let label = describe_binding(binding, context);
        let entry = ListEntry::new(label, detail, move || vec![Effect::Press(action)]);
        let synonyms = if acts_without_asking(binding, context) { &[] } else { binding.synonyms };
        entries.push(ListEntry {
            name: Some(binding.name),
            synonyms,
            risk: risk_of(binding),
            ..entry
        });
    }
    entries.extend(stop_entry(context));
    for (name, range) in Settings::RANGES {
        let label = format!("Show the last {name}");
        let detail = format!("range {name}");
        entries.push(ListEntry::new(label, detail, move || vec![Effect::SetRange(range)]));
    }
    for column in sortable() {
        let label = format!("Sort by {}", column.describe());
        let detail = format!("sort {}", column.key());
        entries.push(ListEntry::new(label, detail, move || vec![Effect::Sort(column)]));
    }
    for (index, cluster) in context.state.clusters.iter().enumerate() {
        let label = format!("Go to the cluster {}", cluster.spec.name);
        let detail = format!("cluster {}", index + 1);
        entries.push(ListEntry::new(label, detail, move || vec![Effect::SelectCluster(index)]));
    }
    entries.extend(listed_commands(context));

    let list = List::new(KeyAction::Palette.title(), entries).with_filter();
    list.with_parser(parse_typed).with_suggestions(suggest, context)
}

/// Returns the entry that leads to the end of a running series.
fn stop_entry(context: &Context) -> Option<ListEntry> {
    context.cluster.running_series()?;
    let press = || vec![Effect::Press(KeyAction::Operate(KeyOperation::Reboot))];
    Some(ListEntry {
        name: Some("stop"),
        synonyms: &["cancel", "withdraw", "abort"],
        risk: Risk::Change,
        ..ListEntry::new("Stop the series after this step", "asks first", press)
    })
}

/// Returns the label of a binding. A key that stops autoscaling at once says only that.
fn describe_binding(binding: &Binding, context: &Context) -> String {
    if binding.action == KeyAction::ToggleAuto && stops_without_asking(context.cluster) {
        return format!("{}: turn it off here", binding.action.title());
    }
    binding.description()
}

/// Returns true for an action that changes something at once, which a guessed word must not do.
fn acts_without_asking(binding: &Binding, context: &Context) -> bool {
    match binding.action {
        KeyAction::ToggleAuto => stops_without_asking(context.cluster),
        KeyAction::RollBack => context.cluster.release_after_snapshot().is_some(),
        _ => binding.is_demo() || matches!(binding.action, KeyAction::Quit | KeyAction::Suspend),
    }
}

fn risk_of(binding: &Binding) -> Risk {
    if binding.is_demo() {
        return Risk::Immediate;
    }
    // A suspended program does not scale.
    if binding.action.needs_confirmation()
        || matches!(binding.action, KeyAction::NewRelease | KeyAction::Suspend)
    {
        return Risk::Change;
    }
    Risk::Harmless
}

fn is_command(binding: &Binding, context: &Context) -> bool {
    is_available(binding, context)
        && !binding.action.is_navigation()
        && !matches!(binding.action, KeyAction::Cluster(_) | KeyAction::Palette)
}

fn parse_typed(line: &str, context: &Context) -> Typed {
    if let Some(entry) = auto_entry(line, context) {
        return Typed::Command(entry);
    }
    match line.trim() {
        "config" => return config_entry(context),
        "output" => return output_entry(context),
        _ => {}
    }
    match explain_setting(line, context) {
        Some(SettingAnswer::Text(text)) => return Typed::Invalid(text),
        Some(SettingAnswer::CpuTarget { percent, advice }) => {
            let label = format!("Compare a CPU target of {percent}% with the configured one");
            let words = ["backtest", "--targets", &percent.to_string()].map(str::to_owned);
            let job = Job::new(line.trim(), JobKind::Command(words.into()));
            return job_entry(label, Job { afterword: Some(advice), ..job }, context);
        }
        None => {}
    }

    match (context.parse_command)(line, context) {
        Ok(Request::Show(words)) => {
            let title = shell_words::join(&words);
            let label =
                words.first().and_then(|name| describe_command(name)).unwrap_or(&title).to_owned();
            job_entry(label, Job::new(title, JobKind::Command(words)), context)
        }
        Ok(request) => match request_entry(request, line, context) {
            Some(entry) => Typed::Command(entry),
            None => Typed::OnlyFilter,
        },
        Err(CommandError::Unknown) => {
            find_hint(line, context).map_or(Typed::OnlyFilter, Typed::Hint)
        }
        Err(CommandError::UnknownSnapshot(denial)) => Typed::UnknownSnapshot(denial),
        Err(CommandError::Unusable(text) | CommandError::Refused(text)) => Typed::Invalid(text),
    }
}

fn job_entry(label: String, job: Job, context: &Context) -> Typed {
    if context.runs_command() {
        return Typed::Invalid(STILL_RUNNING.to_owned());
    }
    Typed::Command(ListEntry::new(label, "", move || vec![Task::StartJob(job.clone()).into()]))
}

fn config_entry(context: &Context) -> Typed {
    match edit_config(context) {
        Ok(task) => {
            let open = move || vec![task.clone().into()];
            Typed::Command(ListEntry::new("Edit the configuration", "opens your editor", open))
        }
        Err(why) => Typed::Invalid(why),
    }
}

fn output_entry(context: &Context) -> Typed {
    let Some(source) = context.last_output else {
        return Typed::Invalid("No command has run yet".to_owned());
    };
    let open = move || vec![Effect::ShowOutput(source)];
    Typed::Command(ListEntry::new("Show the last output again", "", open))
}

/// Returns the entry for a command of the shell, unless an action has the same name and effect.
fn request_entry(request: Request, line: &str, context: &Context) -> Option<ListEntry> {
    match request {
        Request::Press(action) => key_entry(action, line, context),
        Request::Logs { droplet, filter } => Some(logs_entry(droplet, filter)),
        Request::Ssh(id) => ssh_entry(id, context),
        Request::Show(_) => None,
        Request::Series(request) => {
            let label = match request.work.command() {
                Some(_) => "Run it on one droplet after another",
                None => "Reboot them in turn",
            };
            Some(asking_entry(label, Question::Series(request)))
        }
        Request::Run(request) => Some(asking_entry("Run it at once", Question::Run(request))),
        Request::Scale(count) => {
            let label = format!("Scale to {}", plural(count, "droplet"));
            Some(question_entry(label, move || Effect::overlay(ResizeDialog::serving(count))))
        }
        Request::Replace(id) => {
            let label = format!("Replace {}", context.member(id)?.droplet.name);
            Some(question_entry(label, move || confirm_replacement(Some(id))))
        }
        Request::Operate(Change::Attach(id))
            if OwnRemoval::find(context).is_some_and(|removal| removal.removes(id)) =>
        {
            let label = format!("Put {} back", context.member(id)?.droplet.name);
            let ids = OwnRemoval::find(context)?.returning_with(id);
            let ask = move || Effect::overlay(Confirm::new(Question::PutBack(ids.clone())));
            Some(question_entry(label, ask))
        }
        Request::Operate(change) => {
            Some(question_entry(describe(&change, context), move || confirm_change(change.clone())))
        }
    }
}

/// Returns the entry for `auto on` or `auto off`, which the shell does not have.
fn auto_entry(line: &str, context: &Context) -> Option<ListEntry> {
    if context.cluster.group.is_some() {
        return None;
    }

    let line = line.to_lowercase();
    let words: Vec<&str> = line.split_whitespace().collect();
    match words[..] {
        ["auto", "on"] => Some(ListEntry::new("Turn autoscaling on here", "asks first", || {
            let turns_on = true;
            vec![Effect::Unpause, Effect::overlay(AutoDialog::new(turns_on))]
        })),
        ["auto", "off"] => Some(auto_off_entry(context)),
        _ => None,
    }
}

fn auto_off_entry(context: &Context) -> ListEntry {
    let cluster = context.settings.cluster;
    let is_on_here = context.cluster.auto;
    let is_on_elsewhere = other_scaler(context.cluster).is_some();
    ListEntry::new("Turn autoscaling off", "", move || {
        let mut effects = vec![Effect::Unpause];
        if is_on_here {
            effects.push(Command::Auto { cluster, on: false }.into());
        }
        if is_on_elsewhere {
            // Only a pause stops another machine.
            let turns_on = false;
            effects.push(Effect::overlay(AutoDialog::new(turns_on)));
        } else if !is_on_here {
            effects.push(Effect::info("Autoscaling is already off"));
        }
        effects
    })
}

fn key_entry(action: KeyAction, line: &str, context: &Context) -> Option<ListEntry> {
    let keymap = &context.options.keymap;
    let binding = keymap.listed_bindings().iter().find(|binding| binding.action == action)?;
    let is_listed_already = binding.name == line.trim();
    if is_listed_already {
        return None;
    }

    Some(ListEntry::new(binding.description(), keymap.format_keys(binding), move || {
        if Tab::opened_by(action).is_some() {
            // The key of a tab would close that tab if it were open.
            vec![Effect::Home, Effect::Press(action)]
        } else {
            vec![Effect::Press(action)]
        }
    }))
}

fn logs_entry(droplet: Option<DropletId>, filter: Option<String>) -> ListEntry {
    let label = if droplet.is_some() { "Show its logs" } else { "Show the logs" };
    let scope = LogScope { droplet, ..LogScope::default() };
    ListEntry::new(label, "", move || match &filter {
        Some(filter) => vec![Effect::ShowLogs(scope), Effect::SetFilter(filter.clone())],
        None => vec![Effect::ShowLogs(scope)],
    })
}

fn ssh_entry(id: DropletId, context: &Context) -> Option<ListEntry> {
    let droplet = context.member(id)?.droplet.clone();
    let is_demo = context.state.demo;
    let label = format!("Open an SSH session to {}", droplet.name);
    Some(ListEntry::new(label, "", move || vec![open_ssh(Some(&droplet), is_demo)]))
}

fn asking_entry(label: &str, question: Question) -> ListEntry {
    question_entry(label.to_owned(), move || Effect::overlay(Confirm::new(question.clone())))
}

fn question_entry(label: String, ask: impl Fn() -> Effect + 'static) -> ListEntry {
    ListEntry::new(label, "asks first", move || vec![Effect::Unpause, ask()])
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
