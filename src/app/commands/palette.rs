//! Reads a line of the interface's palette with the parser of the command line, and finds what it
//! means for the cluster on the screen.

use std::cell::RefCell;

use clap::parser::ValueSource;
use clap::{ArgMatches, FromArgMatches};

use super::{CliCommand, DeployArgs, DropletCount, LimitsArgs, LogsArgs, command_line};
use crate::config::keymap::KeyAction;
use crate::config::{TimeUse, When};
use crate::control::scaling::{Change, Selection};
use crate::model::cluster::{DropletId, Observation, Pause, TemporaryLimits, elapsed};
use crate::tui::{CommandError, Context, Request, Tab, limits_until};
use crate::util::suggest::did_you_mean;
use crate::util::text::capitalize;

/// The commands that work in the interface, with their arguments that do. A new flag is refused
/// until it is listed, and never ignored.
const USABLE: [(&str, &[&str]); 17] = [
    ("status", &["watch"]),
    ("top", &["watch"]),
    ("logs", &["name", "on", "grep", "follow"]),
    ("history", &["follow"]),
    ("cost", &[]),
    ("ssh", &["name"]),
    ("up", &[]),
    ("down", &["name"]),
    ("scale", &["droplets"]),
    ("detach", &["name"]),
    ("attach", &["name", "all"]),
    ("power-on", &["name"]),
    ("reboot", &["name", "power_cycle"]),
    // Not `size`: the interface has only read the sizes that are in use.
    ("deploy", &["snapshot", "extra", "retire_base", "strict", "undo", "renew"]),
    ("limits", &["min", "max", "until", "end"]),
    ("pause", &["time"]),
    ("resume", &[]),
];

thread_local! {
    /// Advice on the screen is parsed for each frame, and building the parser takes far longer than
    /// using it.
    static PARSER: RefCell<clap::Command> = RefCell::new(parser());
}

type Parsed<T> = Result<T, CommandError>;

/// Returns the parser of the command line. Its help fits the palette, and only lists what works
/// there.
fn parser() -> clap::Command {
    // Unlike the command, the palette has always taken pauses of less than a minute.
    let allow_short_pause = |pause: clap::Command| {
        pause.mut_arg("time", |time| time.value_parser(parse_any_pause_time))
    };
    command_line().mut_subcommand("pause", allow_short_pause).no_binary_name(true).mut_subcommands(
        |command| {
            let usable = usable_arguments(command.get_name()).unwrap_or_default();
            let arguments = command
                .get_arguments()
                .filter(|arg| usable.contains(&arg.get_id().as_str()))
                .map(label);
            let usage: Vec<String> =
                [command.get_name().to_owned()].into_iter().chain(arguments).collect();
            let help = format!(
                "{}\n\n{}",
                command.get_about().cloned().unwrap_or_default(),
                usage.join(" ")
            );
            command.override_help(help)
        },
    )
}

fn parse_any_pause_time(text: &str) -> Result<When, String> {
    let when = When::parse(text, TimeUse::Pause)?;
    if when.duration().is_some_and(|time| time > Pause::LONGEST) {
        return Err("the pause must end within the next 30 days".to_owned());
    }
    Ok(when)
}

fn usable_arguments(command: &str) -> Option<&'static [&'static str]> {
    USABLE.iter().find(|(name, _)| *name == command).map(|(_, arguments)| *arguments)
}

pub fn parse(line: &str, context: &Context) -> Parsed<Request> {
    let words = shell_words::split(line).map_err(|_| CommandError::Unknown)?;
    let words =
        expand_shortcuts(words.into_iter().skip_while(|word| word == "dropscale").collect());
    let command = PARSER.with_borrow_mut(|parser| parse_words(&words, parser))?;
    match page_action(&command) {
        Some(action) => Ok(Request::Press(action)),
        None => resolve(&command, context),
    }
}

/// Rewrites the forms that only the palette has.
fn expand_shortcuts(words: Vec<String>) -> Vec<String> {
    // The offset of a time zone, such as -08:00, is no flag.
    let is_flag = |word: &&str| {
        word.strip_prefix('-').is_some_and(|rest| !rest.starts_with(|c: char| c.is_ascii_digit()))
    };
    match words.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["rollback", ref flags @ ..] => {
            ["deploy", "--undo"].iter().chain(flags).map(|&word| word.to_owned()).collect()
        }
        ["pause"] => vec!["pause".to_owned(), "1h".to_owned()],
        ["pause", ref time @ ..] if !time.iter().any(is_flag) => {
            vec!["pause".to_owned(), time.join(" ")]
        }
        _ => words,
    }
}

fn parse_words(words: &[String], parser: &mut clap::Command) -> Parsed<CliCommand> {
    let first = words.first().ok_or(CommandError::Unknown)?;
    if usable_arguments(first).is_none() && !first.starts_with('-') {
        let command = parser.find_subcommand(first).ok_or(CommandError::Unknown)?;
        return Err(only_in_shell(&format!("`dropscale {}`", command.get_name())));
    }
    let usage = |error: clap::Error| CommandError::Unusable(error.to_string());
    let matches = parser.try_get_matches_from_mut(words).map_err(usage)?;
    if let Some(option) = given(parser, &matches).next() {
        let text =
            format!("{} is a global option. It only works when dropscale starts", label(option));
        return Err(CommandError::Unusable(text));
    }
    let (name, arguments) = matches.subcommand().ok_or(CommandError::Unknown)?;
    let (command, usable) =
        parser.find_subcommand(name).zip(usable_arguments(name)).ok_or(CommandError::Unknown)?;
    match given(command, arguments).find(|arg| !usable.contains(&arg.get_id().as_str())) {
        Some(arg) if ["yes", "interrupt_jobs"].contains(&arg.get_id().as_str()) => {
            Err(CommandError::Unusable(format!(
                "The interface always asks first. Leave out {}",
                label(arg)
            )))
        }
        Some(arg) => Err(only_in_shell(&format!("`{name} {}`", label(arg)))),
        None => CliCommand::from_arg_matches(&matches).map_err(usage),
    }
}

/// Returns the arguments that were typed, without those that have their default.
fn given<'a>(
    command: &'a clap::Command,
    matches: &'a ArgMatches,
) -> impl Iterator<Item = &'a clap::Arg> {
    let typed = matches
        .ids()
        .filter(|id| matches.value_source(id.as_str()) == Some(ValueSource::CommandLine));
    typed.filter_map(|id| command.get_arguments().find(|arg| arg.get_id() == id))
}

fn label(arg: &clap::Arg) -> String {
    let value = || {
        arg.get_value_names()
            .and_then(<[_]>::first)
            .map_or(arg.get_id().as_str(), |it| it)
            .to_uppercase()
    };
    arg.get_long().map_or_else(value, |long| format!("--{long}"))
}

fn only_in_shell(what: &str) -> CommandError {
    CommandError::Unusable(format!("{what} only works in a shell"))
}

/// Returns the action whose key does the same as the command.
fn page_action(command: &CliCommand) -> Option<KeyAction> {
    use CliCommand as C;
    Some(match command {
        C::Status(_) => Tab::Overview.action(),
        C::Top(_) => Tab::Live.action(),
        C::Logs(args) if args.name.is_none() && args.on.is_empty() && args.grep.is_none() => {
            Tab::Logs.action()
        }
        C::History(_) => Tab::Events.action(),
        C::Cost(_) => Tab::Why.action(),
        C::Ssh(args) if args.name.is_none() => KeyAction::Ssh,
        C::Up(_) => KeyAction::Operate("up"),
        C::Down(args) if args.name.is_none() => KeyAction::Operate("down"),
        C::Limits(args) if args.until.is_none() && !args.end => KeyAction::Limits,
        C::Deploy(args) if *args == DeployArgs::default() => KeyAction::NewRelease,
        C::Deploy(args) if *args == DeployArgs { undo: true, ..DeployArgs::default() } => {
            KeyAction::TakeBack
        }
        _ => return None,
    })
}

fn resolve(command: &CliCommand, context: &Context) -> Parsed<Request> {
    use CliCommand as C;
    let seen = context.cluster.observation.as_deref().ok_or("The cluster is still being read")?;
    let find = |name: &Option<String>| find_droplet(name.as_deref().unwrap_or_default(), seen);
    Ok(Request::Operate(match command {
        C::Ssh(args) => return find(&args.name).map(Request::Ssh),
        // Its Logs tab would be a way to log in to every droplet.
        _ if context.state.account_index() == Some(context.settings.cluster) => {
            return Err("Open a cluster or a group first".into());
        }
        C::Logs(args) => return logs(args, seen),
        _ if context.cluster.group.is_some() => {
            return Err("This group is only watched, and cannot be changed".into());
        }
        C::Scale(args) => return scale(args.droplets, context, seen),
        C::Down(args) => Change::Down(Selection::Droplets(vec![find(&args.name)?])),
        C::Attach(args) if args.all => Change::AttachAll,
        C::Attach(args) => Change::Attach(find(&args.name)?),
        C::Detach(args) => Change::Detach(find_droplet(&args.name, seen)?),
        C::PowerOn(args) => Change::PowerOn(find_droplet(&args.name, seen)?),
        C::Reboot(args) => match &args.names[..] {
            [name] => Change::Reboot(find_droplet(name, seen)?, args.method()),
            _ => return Err(only_in_shell("Rebooting several droplets")),
        },
        C::Deploy(args) => deploy(args, context, seen)?,
        C::Limits(args) => Change::Limit(limits(args, context, seen)?),
        C::Pause(args) => pause(&args.time, context)?,
        C::Resume => Change::Pause(None),
        _ => return Err(CommandError::Unknown),
    }))
}

/// Takes a whole name or an ID, so that a half-typed name never chooses a droplet.
fn find_droplet(name: &str, seen: &Observation) -> Parsed<DropletId> {
    let droplets = || seen.members.iter().map(|member| &member.droplet);
    let names = droplets().map(|it| it.name.as_str());
    match droplets().filter(|it| it.name == name || it.id.to_string() == name).collect::<Vec<_>>()[..]
    {
        [droplet] => Ok(droplet.id),
        [] => Err(format!("There is no droplet {name:?}{}", did_you_mean(name, names)).into()),
        _ => Err(format!("Several droplets are named {name:?}. Use an ID").into()),
    }
}

fn logs(args: &LogsArgs, seen: &Observation) -> Parsed<Request> {
    let droplet = match args.name.iter().chain(&args.on).collect::<Vec<_>>()[..] {
        [] => None,
        [name] => Some(find_droplet(name, seen)?),
        _ => {
            return Err(CommandError::Unusable(
                "The Logs tab shows one droplet or all of them".to_owned(),
            ));
        }
    };
    Ok(Request::Logs { droplet, filter: args.grep.clone() })
}

fn scale(count: DropletCount, context: &Context, seen: &Observation) -> Parsed<Request> {
    if let Some(text) = count.broken_limit(seen.count(), &context.cluster.policy) {
        return Err(capitalize(&text).into());
    }
    Ok(match count {
        DropletCount::Exactly(count) => Request::Scale(count),
        DropletCount::More(count) => Request::Operate(Change::Up(count)),
        DropletCount::Fewer(count) => Request::Operate(Change::Down(Selection::Count(count))),
    })
}

fn deploy(args: &DeployArgs, context: &Context, seen: &Observation) -> Parsed<Change> {
    let find = |name: &String| {
        let named = seen
            .snapshots
            .iter()
            .filter(|image| image.name == *name || image.id.to_string() == *name);
        let similar = || did_you_mean(name, seen.snapshots.iter().map(|it| it.name.as_str()));
        let newest = named.max_by_key(|image| (image.created_at, image.id));
        newest.ok_or_else(|| format!("There is no snapshot {name:?}{}", similar()))
    };
    let image = args.snapshot.as_ref().map(find).transpose()?;
    if args.renew && seen.releasing.is_some() {
        return Err("A release is running. Renew the clones when it has ended".into());
    }
    let deployment = args.deployment(image, seen, &context.cluster.spec);
    let deployment = deployment.map_err(|refusal| context.sentence(&refusal.to_string()))?;
    Ok(Change::Deploy(deployment.ok_or("There is no release to roll back")?))
}

fn limits(
    args: &LimitsArgs,
    context: &Context,
    seen: &Observation,
) -> Parsed<Option<TemporaryLimits>> {
    // A limit that is not named stays as it is, so it may still follow the schedule.
    let (min, max) = seen
        .temporary_limits()
        .map_or((TemporaryLimits::OPEN, TemporaryLimits::OPEN), |it| (it.min, it.max));
    let (min, max) = (args.min.map_or(min, usize::from), args.max.map_or(max, usize::from));
    Ok(args.until.as_ref().map(|until| limits_until(min, max, until, context)).transpose()?)
}

fn pause(time: &When, context: &Context) -> Parsed<Change> {
    let until = time.resolve(context.now, &context.cluster.policy.schedule.time_zone);
    let until = until
        .filter(|until| *until > context.now && elapsed(context.now, *until) <= Pause::LONGEST);
    Ok(Change::Pause(Some(Pause {
        until: until.ok_or("The pause must end within the next 30 days")?,
    })))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_usable_commands_and_arguments_exist() {
        let parser = parser();
        for (name, arguments) in USABLE {
            let command = parser.find_subcommand(name).unwrap();
            assert!(
                arguments.iter().all(|id| command.get_arguments().any(|arg| arg.get_id() == id)),
                "{name}"
            );
        }
    }
}
