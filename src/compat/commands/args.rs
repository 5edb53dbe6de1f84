//! The arguments of the released commands. Their help comes from the program's.

use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, FromArgMatches, value_parser};

use crate::app::commands::{self as program, DropletCount, parse_pause_time, percent, positive};
use crate::app::program::options::interval;
use crate::app::service::listen_address;
use crate::config::{Moment, When};
use crate::io::trace::TraceOptions;

/// Defines released structs with their conversions. Each starts from the shortest arguments that
/// the program accepts, which are in brackets. So a later flag gets its default, and needs no
/// change here.
macro_rules! released {
    ($(
        $(#[$meta:meta])*
        $name:ident($($required:literal),*) { $($(#[$arg:meta])* $field:ident: $type:ty,)* }
    )*) => {$(
        #[derive(Debug, Clone, Args)]
        $(#[$meta])*
        pub struct $name {
            $($(#[$arg])* pub $field: $type,)*
        }

        impl $name {
            pub(super) fn upgrade(self) -> Result<program::$name, clap::Error> {
                let command = program::$name::augment_args(clap::Command::new("dropscale"));
                let matches = command.try_get_matches_from(["dropscale", $($required),*])?;
                let mut new = program::$name::from_arg_matches(&matches)?;
                $(new.$field = Upgrade::upgrade(self.$field);)*
                Ok(new)
            }
        }
    )*};
}

/// Converts a released field to the program's type. Only the type of times has changed.
trait Upgrade<New> {
    fn upgrade(self) -> New;
}

impl<T> Upgrade<T> for T {
    fn upgrade(self) -> T {
        self
    }
}

impl Upgrade<When> for Moment {
    fn upgrade(self) -> When {
        self.into()
    }
}

impl Upgrade<Option<When>> for Option<Moment> {
    fn upgrade(self) -> Option<When> {
        self.map(When::from)
    }
}

fn pause_time(text: &str) -> Result<Moment, String> {
    match parse_pause_time(text)?.duration() {
        Some(duration) => Ok(Moment::After(duration)),
        None => Moment::parse(text),
    }
}

released! {
    #[derive(Default)]
    StatusArgs() {
        #[arg(short, long)] watch: bool,
    }
    #[derive(Default)]
    TopArgs() {
        #[arg(short, long)] watch: bool,
    }
    #[derive(Default)]
    UpArgs() {
        #[arg(short, long)] yes: bool,
    }
    #[derive(Default)]
    DownArgs() {
        name: Option<String>,
        #[arg(short, long)] yes: bool,
    }
    ScaleArgs("1") {
        #[arg(value_name = "NUMBER", allow_negative_numbers = true)] droplets: DropletCount,
        #[arg(short, long)] yes: bool,
    }
    DropletArgs("name") {
        #[arg(value_name = "NAME|ID")] name: String,
        #[arg(short, long)] yes: bool,
    }
    AttachArgs("name") {
        #[arg(value_name = "NAME|ID", required_unless_present = "all")] name: Option<String>,
        #[arg(long, conflicts_with = "name")] all: bool,
        #[arg(short, long)] yes: bool,
    }
    #[derive(Default)]
    DeployArgs() {
        snapshot: Option<String>,
        #[arg(long, value_name = "SIZE")] size: Option<String>,
        #[arg(long)] extra: bool,
        #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
        #[arg(default_missing_value = "true")]
        retire_base: Option<bool>,
        #[arg(long)] strict: bool,
        #[arg(long, conflicts_with_all = ["snapshot", "size"])] undo: bool,
        #[arg(short, long)] yes: bool,
    }
    AutoArgs() {
        #[arg(long)] watch: bool,
        #[arg(long, value_name = "TIME", default_value = "60s")]
        #[arg(value_parser = interval, requires = "watch")]
        every: Duration,
        #[arg(long, requires = "watch")] all: bool,
        #[arg(long, value_name = "ADDRESS", requires = "watch", value_parser = listen_address)]
        listen: Option<SocketAddr>,
        #[arg(long, value_name = "FILE", requires = "listen")] secret_file: Option<PathBuf>,
    }
    #[derive(Default)]
    LimitsArgs() {
        #[arg(long, value_name = "NUMBER")]
        #[arg(value_parser = value_parser!(u16).range(1..=1000), requires = "until")]
        min: Option<u16>,
        #[arg(long, value_name = "NUMBER")]
        #[arg(value_parser = value_parser!(u16).range(1..=1000), requires = "until")]
        max: Option<u16>,
        #[arg(long, value_name = "TIME", value_parser = Moment::parse)] until: Option<Moment>,
        #[arg(long, conflicts_with_all = ["min", "max", "until"])] end: bool,
    }
    PauseArgs("1h") {
        #[arg(value_parser = pause_time)] time: Moment,
    }
    #[derive(Default)]
    UnlockArgs() {
        #[arg(short, long)] yes: bool,
    }
    BacktestArgs() {
        #[arg(long, value_name = "NUMBER", default_value_t = 7)]
        #[arg(value_parser = value_parser!(u32).range(1..=90))]
        days: u32,
        #[arg(long, value_name = "PERCENT", default_value = "50,60,70", value_delimiter = ',')]
        #[arg(value_parser = percent)]
        targets: Vec<f64>,
        #[arg(long, value_name = "FILE")] trace: Option<PathBuf>,
        #[command(flatten)] trace_options: TraceOptions,
        #[arg(long, value_name = "NUMBER", value_parser = positive)] capacity: Option<f64>,
    }
    #[derive(Default)]
    AdoptArgs() {
        #[arg(value_name = "NAME|ID")] names: Vec<String>,
        #[arg(short, long)] yes: bool,
    }
    #[derive(Default)]
    DoctorArgs() {
        #[arg(long, group = "change")] fix: bool,
        #[arg(long, group = "change")] rehearse: bool,
        #[arg(short, long, requires = "change")] yes: bool,
    }
    SshArgs() {
        #[arg(value_name = "NAME|ID")] name: Option<String>,
    }
    RunArgs("--", "true") {
        #[arg(long, value_name = "NAMES", value_delimiter = ',')] on: Vec<String>,
        #[arg(long, value_name = "TIME", default_value = "5m", value_parser = interval)]
        timeout: Duration,
        #[arg(long)] stdin: bool,
        #[arg(long)] rolling: bool,
        #[arg(long, value_name = "NUMBER", requires = "rolling", default_value = "1")]
        batch: NonZeroUsize,
        #[arg(last = true, required = true)] command: Vec<String>,
    }
    LogsArgs() {
        #[arg(short, long)] follow: bool,
        #[arg(long, value_name = "TIME", default_value = "10m", value_parser = Moment::parse_past)]
        since: Moment,
        #[arg(long, value_name = "TEXT")] grep: Option<String>,
        #[arg(long, value_name = "NAMES", value_delimiter = ',')] on: Vec<String>,
        #[arg(short, long, group = "source", value_delimiter = ',')] unit: Vec<String>,
        #[arg(long, group = "source")] file: Vec<String>,
        #[arg(long, group = "source")] command: Option<String>,
    }
    #[derive(Default)]
    HistoryArgs() {
        #[arg(long, value_name = "TIME", value_parser = Moment::parse_past)] since: Option<Moment>,
        #[arg(long, value_name = "NUMBER")] limit: Option<usize>,
        #[arg(long)] details: bool,
        #[arg(short, long)] follow: bool,
    }
    DemoArgs() {
        #[arg(long, value_name = "NAME|FILE", default_value = "shop")] scenario: String,
        #[arg(long, value_name = "NUMBER", default_value_t = 1)] seed: u64,
    }
    SimulateArgs() {
        #[arg(long, value_name = "NUMBER", default_value_t = 0, hide_default_value = true)]
        port: u16,
        #[arg(long, value_name = "NAME|FILE", default_value = "demo")] scenario: String,
        #[arg(long, value_name = "NUMBER", default_value_t = 1)] seed: u64,
    }
    #[derive(Default, PartialEq, Eq)]
    InitArgs() {
        #[arg(short, long)] yes: bool,
        #[arg(long, value_name = "NAME|ID")] droplet: Option<String>,
        #[arg(long, value_name = "NAME|ID")] load_balancer: Option<String>,
        #[arg(long)]
        #[arg(conflicts_with_all = ["load_balancer", "port", "health_path", "from_env", "undo"])]
        no_load_balancer: bool,
        #[arg(long, value_name = "NAME|ID")] snapshot: Option<String>,
        #[arg(long)] tag: Option<String>,
        #[arg(long)] prefix: Option<String>,
        #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u16).range(1..=1000))]
        max: Option<u16>,
        #[arg(long, value_name = "NUMBER", value_parser = value_parser!(u16).range(1..))]
        port: Option<u16>,
        #[arg(long, value_name = "PATH")] health_path: Option<String>,
        #[arg(long)] power_off: bool,
        #[arg(long, value_name = "FILE")] from_env: Option<PathBuf>,
        #[arg(long)] print: bool,
        #[arg(long, conflicts_with_all = ["droplet", "load_balancer", "snapshot", "tag", "prefix"])]
        #[arg(conflicts_with_all = ["max", "port", "health_path", "power_off", "from_env", "print"])]
        undo: bool,
        #[arg(long, requires = "undo")] keep_clones: bool,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_with_seconds_is_a_duration() {
        assert_eq!(pause_time("02:00:00"), Ok(Moment::After(Duration::from_secs(7200))));
    }
}
