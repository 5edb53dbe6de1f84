//! The settings of the hooks `clone.prepare`, `clone.check` and `clone.drain`.

use std::path::PathBuf;

use toml::Value;

use super::cluster::{CLONE, DAY, seconds};
use super::field::{Field, duration, no_detail};
use super::input::Input;
use super::program::{locate_program, parse_program};
use crate::model::cluster::{CloneSpec, HookCommand, Preparation, format_duration};

/// Reads the hooks. The other fields get their defaults.
pub fn read_hooks(input: &mut Input<'_>, resolve: &dyn Fn(&str) -> PathBuf) -> CloneSpec {
    let prepare = input.read(
        &CLONE,
        hook("prepare").example(vec!["/usr/local/bin/install-release"]),
        "Runs once for each new droplet before its check, for example to fetch your current code. \
         Every machine that scales needs it. docs/hooks.md explains it.",
    );
    let timeout = input.read(
        &CLONE,
        duration("prepare_timeout", seconds(1)..=seconds(3600)).default("10m"),
        "Remove a new droplet that is not prepared after this time.",
    );
    let check = input.read(
        &CLONE,
        hook("check").example(vec!["/usr/local/bin/check-droplet"]),
        "Checks each new droplet before it gets requests. Without a load balancer, it is repeated \
         as the health check. docs/hooks.md explains it.",
    );
    let drain = input.read(
        &CLONE,
        hook("drain").example(vec!["/usr/local/bin/drain-worker"]),
        "Without a load balancer: stops a droplet from taking jobs, and succeeds once it is idle. \
         docs/hooks.md explains it.",
    );
    let drain_timeout = input.read(
        &CLONE,
        duration("drain_timeout", seconds(1)..=DAY * 30)
            .default(format_duration(CloneSpec::default().drain_timeout)),
        "Report a droplet that is not idle after this time, and stop automatic removals. It is \
         not removed while it is busy.",
    );

    CloneSpec {
        prepare: locate(prepare, resolve).map(|command| Preparation { command, timeout }),
        check: locate(check, resolve),
        drain: locate(drain, resolve),
        drain_timeout,
        ..CloneSpec::default()
    }
}

fn locate(
    mut command: Option<HookCommand>,
    resolve: &dyn Fn(&str) -> PathBuf,
) -> Option<HookCommand> {
    if let Some(HookCommand::Local(words)) = &mut command {
        locate_program(words, resolve);
    }
    command
}

/// Declares a hook: a command on this machine, or a shell line for the droplet. Its arguments are
/// never shown, since they may contain a secret.
fn hook(name: &'static str) -> Field<Option<HookCommand>> {
    let expects = r#"a command, a list of a command and its arguments, or { ssh = "COMMAND" }"#;
    let field = Field::new(name, expects, |value| {
        let Some(command) = parse_hook(value) else {
            if value.as_array().is_some_and(|words| !words.is_empty()) {
                *value = "(hidden)".into();
            }
            return Err(no_detail());
        };
        *value = describe_without_arguments(&command).into();
        Ok(command)
    });
    field.optional("none")
}

fn parse_hook(value: &Value) -> Option<HookCommand> {
    let Value::Table(table) = value else { return parse_program(value).map(HookCommand::Local) };
    let line = table.get("ssh")?.as_str()?;
    if table.len() != 1 || line.trim().is_empty() || line.contains('\0') {
        return None;
    }
    Some(HookCommand::Remote(line.to_owned()))
}

fn describe_without_arguments(command: &HookCommand) -> String {
    let has_arguments = match command {
        HookCommand::Local(words) => words.len() > 1,
        HookCommand::Remote(line) => line.trim().contains(char::is_whitespace),
    };
    if has_arguments { format!("{} (arguments hidden)", command.name()) } else { command.name() }
}
