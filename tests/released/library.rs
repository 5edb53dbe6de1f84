//! Public items that have moved can still be imported from their old places. This file only has to
//! compile.

#![expect(unused_imports, reason = "the imports are the test")]

use dropscale::cli::{
    AdoptArgs, AutoArgs, BacktestArgs, Cli, CliCommand, ColorChoice, DemoArgs, DeployArgs,
    DoctorArgs, DownArgs, DropletArgs, DropletCount, EXAMPLES, EXIT_CODES, Global, HistoryArgs,
    InitArgs, LimitsArgs, LogsArgs, Output, OutputFormat, PauseArgs, RunArgs, ScaleArgs,
    SimulateArgs, SshArgs, StatusArgs, UnlockArgs, UpArgs,
};
use dropscale::cloud::RequestLog;
use dropscale::cluster::{LogEntry, LoggedReason};
use dropscale::recording::LastWords;
use dropscale::scaling::{
    Finding, FindingGroup, FindingKey, FindingKind, Level, findings, group_findings, other_limits,
};
use dropscale::tui::{cluster_flag, is_utf8};
use dropscale::worker::History;
