//! The settings of releases.

use super::field::{Section, count, flag, percent_or_off, plain_or_off};
use super::input::Input;
use crate::model::policy::ReleasePolicy;

static RELEASE: Section = Section {
    name: "release",
    in_cluster: true,
    doc: "How `dropscale deploy` works. docs/release-rules.md explains it.",
};

pub fn read_release(input: &mut Input<'_>) -> ReleasePolicy {
    let retires_base = input.read(
        &RELEASE,
        flag("retire_base").optional("where that is possible").example(false),
        "Let a clone take the place of a base droplet that runs another version, like \
         `--retire-base`. With `false`, it goes on serving.",
    );
    let mut read = |field, doc: &str| input.read(&RELEASE, field, doc);
    ReleasePolicy {
        retires_base,
        error_rise: read(
            percent_or_off("error_rise", 0.01..=100.0).default(1),
            "Reject a version whose share of server errors is this many percentage points higher \
             than before.",
        ),
        max_errors: read(
            percent_or_off("max_errors", 0.01..=100.0).default(20),
            "Reject a version with this percentage of server errors even if it was as bad before, \
             unless it halves them.",
        ),
        client_error_rise: read(
            percent_or_off("client_error_rise", 1.0..=100.0).default(50),
            "Reject a version whose share of 4xx responses is this many percentage points higher \
             than before.",
        ),
        slowdown: read(
            plain_or_off("slowdown", 1.1..=1000.0).default(3),
            "Reject a version if responses take this many times as long as before.",
        ),
        min_requests: read(
            plain_or_off("min_requests", 1.0..=1e9).default(100),
            "A version counts as checked if its first droplet has answered this many requests in \
             three samples.",
        ),
        doubt_minutes: read(
            plain_or_off("doubt_minutes", 1.0..=90.0).default(20),
            "Reject a version that stays suspicious for this many minutes. If this is off, only \
             clear failures count.",
        ),
    }
}

pub fn read_kept_snapshots(input: &mut Input<'_>) -> Option<usize> {
    input.read(
        &RELEASE,
        count("keep_snapshots", 1..=1000).optional("all").example(5),
        "After a release that ends well, delete the snapshots that `deploy` took, except this \
         many and those that are still needed.",
    )
}
