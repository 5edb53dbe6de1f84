//! The commands of the shell, as far as the interface can do them. The palette takes them, and advice names them by their keys.

use std::time::Duration;

use jiff::Timestamp;

use super::tab::Tab;
use super::view::Context;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::config::{TimeUse, When};
use crate::control::scaling::{Change, Deployment, Selection};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{DropletId, Observation, Pause, TemporaryLimits, elapsed, plural};
use crate::model::policy::Refusal;
use crate::util::suggest::did_you_mean;
use crate::util::text::add_flags;

/// How long `pause` without a time lasts.
const USUAL_PAUSE: Duration = Duration::from_secs(3600);

/// What a command does here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Press(KeyAction),
    /// Asks for confirmation.
    Operate(Change),
    /// Asks whether to change to this many droplets.
    Scale(usize),
    Logs(DropletId),
}

/// A request, or what is wrong with the arguments.
type Parsed = Result<Request, String>;

/// Returns `None` if the interface has no such command.
pub fn parse(line: &str, context: &Context) -> Option<Parsed> {
    let words = shell_words::split(line).ok()?;
    let words: Vec<&str> = words.iter().map(String::as_str).skip_while(|word| *word == "dropscale").collect();
    let action = match words[..] {
        ["status"] => Tab::Overview.action(),
        ["top"] => Tab::Live.action(),
        ["logs"] => Tab::Logs.action(),
        ["history"] => Tab::Events.action(),
        ["cost"] => Tab::Why.action(),
        ["ssh"] => KeyAction::Ssh,
        ["up"] => KeyAction::Operate("up"),
        ["down"] => KeyAction::Operate("down"),
        ["limits"] => KeyAction::Limits,
        ["deploy"] => KeyAction::NewRelease,
        ["rollback"] | ["deploy", "--undo"] => KeyAction::TakeBack,
        _ => return parse_with_arguments(&words, context, context.cluster.observation.as_deref()?),
    };
    Some(Ok(Request::Press(action)))
}

fn parse_with_arguments(words: &[&str], context: &Context, seen: &Observation) -> Option<Parsed> {
    let on = |name, change: fn(DropletId) -> Change| find_droplet(name, seen).map(change);
    let change = match *words {
        // Its Logs tab would be a way to log in to every droplet.
        _ if context.state.account_index() == Some(context.settings.cluster) => return None,
        ["logs", name] => return Some(find_droplet(name, seen).map(Request::Logs)),
        _ if context.cluster.group.is_some() => return None,
        ["scale", count] => return Some(scale(count, context, seen)),
        ["down", name] => on(name, |id| Change::Down(Selection::Droplets(vec![id]))),
        ["attach", "--all"] => Ok(Change::AttachAll),
        ["attach", name] => on(name, Change::Attach),
        ["detach", name] => on(name, Change::Detach),
        ["power-on", name] => on(name, Change::PowerOn),
        ["reboot", name] => on(name, |id| Change::Reboot(id, RebootMethod::Graceful)),
        ["deploy", name, ref flags @ ..]
            if flags.iter().all(|flag| ["--extra", "--retire-base", "--renew"].contains(flag)) =>
        {
            deploy(name, flags, context, seen).map(Change::Deploy)
        }
        ["limits", "--end"] => Ok(Change::Limit(None)),
        ["limits", ref flags @ ..] => limits(flags, context, seen).map(|limits| Change::Limit(Some(limits))),
        ["pause"] => Ok(Change::Pause(Some(Pause { until: context.now.checked_add(USUAL_PAUSE).ok()? }))),
        ["pause", ref time @ ..] => pause(&time.join(" "), context),
        ["resume"] => Ok(Change::Pause(None)),
        _ => return None,
    };
    Some(change.map(Request::Operate))
}

/// Takes a whole name or an ID, so that a half-typed name never chooses a droplet.
fn find_droplet(name: &str, seen: &Observation) -> Result<DropletId, String> {
    let droplets = || seen.members.iter().map(|member| &member.droplet);
    match droplets().filter(|it| it.name == name || it.id.to_string() == name).collect::<Vec<_>>()[..] {
        [droplet] => Ok(droplet.id),
        [] => Err(format!("There is no droplet {name:?}{}", did_you_mean(name, droplets().map(|it| it.name.as_str())))),
        _ => Err(format!("Several droplets are named {name:?}. Use an ID")),
    }
}

fn scale(text: &str, context: &Context, seen: &Observation) -> Parsed {
    let count = text.strip_prefix('-').unwrap_or(text).parse::<u16>().ok().filter(|count| *count > 0);
    let count = usize::from(count.ok_or_else(|| format!("{text:?} is not a number of droplets"))?);
    let (wanted, request) = match text.chars().next() {
        Some('+') => (seen.count() + count, Request::Operate(Change::Up(count))),
        Some('-') => (seen.count().saturating_sub(count), Request::Operate(Change::Down(Selection::Count(count)))),
        _ => (count, Request::Scale(count)),
    };
    let policy = &context.cluster.policy;
    match request {
        _ if wanted > policy.max => Err(format!("The maximum is {}", plural(policy.max, "droplet"))),
        _ if wanted < policy.min => Err(format!("The minimum is {}", plural(policy.min, "droplet"))),
        request => Ok(request),
    }
}

fn deploy(name: &str, flags: &[&str], context: &Context, seen: &Observation) -> Result<Deployment, String> {
    let named = seen.snapshots.iter().filter(|image| image.name == name || image.id.to_string() == name);
    let image = named.max_by_key(|image| (image.created_at, image.id)).ok_or_else(|| {
        format!("There is no snapshot {name:?}{}", did_you_mean(name, seen.snapshots.iter().map(|it| it.name.as_str())))
    })?;
    if flags.contains(&"--renew") && seen.releasing.is_some() {
        return Err("A release is running. Renew the clones when it has ended".to_owned());
    }
    let deployment = Deployment::of(image, None, seen, &context.cluster.spec).map_err(|it: Refusal| it.to_string())?;
    let deployment = if flags.contains(&"--renew") { deployment.renewing() } else { deployment };
    Ok(deployment.with_options(flags.contains(&"--extra"), flags.contains(&"--retire-base").then_some(true)))
}

fn resolve(time: &str, purpose: TimeUse, context: &Context) -> Result<Option<Timestamp>, String> {
    Ok(When::parse(time, purpose)?.resolve(context.now, &context.cluster.policy.schedule.time_zone))
}

fn pause(time: &str, context: &Context) -> Result<Change, String> {
    let until = resolve(time, TimeUse::Pause, context)?
        .filter(|until| *until > context.now && elapsed(context.now, *until) <= Pause::LONGEST);
    Ok(Change::Pause(Some(Pause { until: until.ok_or("The pause must end within the next 30 days")? })))
}

fn limits(flags: &[&str], context: &Context, seen: &Observation) -> Result<TemporaryLimits, String> {
    const USAGE: &str = "For example: limits --min 3 --max 8 --until 12h";
    let text = |count: usize| if count == TemporaryLimits::OPEN { String::new() } else { count.to_string() };
    // A limit that is not named stays as it is, so it may still follow the schedule.
    let (mut min, mut max) = seen.temporary_limits().map(|it| (text(it.min), text(it.max))).unwrap_or_default();
    let mut until = None;
    for pair in flags.chunks(2) {
        match *pair {
            ["--min", count] => count.clone_into(&mut min),
            ["--max", count] => count.clone_into(&mut max),
            ["--until", time] => until = Some(time),
            _ => return Err(USAGE.to_owned()),
        }
    }
    parse_limits([&min, &max, until.ok_or(USAGE)?], context)
}

/// Parses a minimum, a maximum and their end. An empty number leaves that limit open.
pub fn parse_limits([min, max, until]: [&str; 3], context: &Context) -> Result<TemporaryLimits, String> {
    let count = |text: &str| {
        let open = text.is_empty().then_some(TemporaryLimits::OPEN);
        let count = text.parse().ok().filter(|count| (1..=1000).contains(count)).or(open);
        count.ok_or_else(|| format!("{text:?} is not a number from 1 to 1000"))
    };
    let (min, max, at) = (count(min)?, count(max)?, context.now);
    let until = resolve(until, TimeUse::Until, context)?.filter(|until| TemporaryLimits::allows(at, *until));
    Ok(TemporaryLimits { at, until: until.ok_or(TemporaryLimits::PERIOD)?, min, max })
}

/// Replaces the commands in a message by what does the same here: a key, or a line for the palette. The others get the flags that
/// they need in a shell.
pub fn adapt_advice(message: &str, context: &Context) -> String {
    let can_change = context.state.refusal().is_none() && context.cluster.group.is_none();
    let key = |action| Some(context.key(KeyContext::Page, action)).filter(|key| !key.is_empty());
    let mut parts: Vec<String> = message.split('`').map(str::to_owned).collect();
    for index in (1..parts.len()).step_by(2).filter(|_| can_change) {
        let Some(line) = parts[index].strip_prefix("dropscale ") else { continue };
        let (verb, keys) = match parse(line, context) {
            Some(Ok(Request::Press(action))) if key(action).is_some() => ("press ", key(action)),
            // Also if it would be refused now, so that a past event keeps its words.
            Some(_) => ("type ", key(KeyAction::Palette).map(|palette| palette + line)),
            None => continue,
        };
        let Some(keys) = keys else { continue };
        parts[index] = keys;
        if let Some(start) = parts[index - 1].strip_suffix("run ") {
            parts[index - 1] = format!("{start}{verb}");
        }
    }
    add_flags(&parts.join("`"), &context.command_flags())
}
