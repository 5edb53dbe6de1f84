//! The settings of releases.

use super::field::{Section, flag};
use super::input::Input;
use crate::policy::ReleasePolicy;

static RELEASE: Section =
    Section { name: "release", in_cluster: true, doc: "How `dropscale deploy` works. docs/releasing.md explains it." };

pub fn read_release(input: &mut Input<'_>) -> ReleasePolicy {
    let retires_base = input.read(
        &RELEASE,
        flag("retire_base").default(false),
        "Let a clone take the place of a base droplet that runs another version, like `--retire-base`.",
    );
    ReleasePolicy { retires_base }
}
