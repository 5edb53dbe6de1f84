//! What is wrong with a cluster, and what to do about it. Pure functions of an observation.
//!
//! A `finding` is a fact about one droplet or the cluster. `kind` lists those facts, `check` and
//! `droplet` find them, and `text` and `solution` have their words. `release` and `firewall` do all
//! of that for releases and for firewalls, and `end` decides when a problem is over.
//!
//! A `notice` is the wording of a group of findings, and is what every output reads. `list`
//! collects the notices, `rank` orders them together with the release and the decision, and
//! `lasting` has the words for messages that are read later. `failure`, `setup` and `certificate`
//! word problems that have no finding, and `load` those of the diagnosis. `cause` finds the likely
//! cause of errors or slow responses, and `explained` adds that cause to the problems that it
//! explains. `lost_base` notices when another tool takes the base droplet out of the load balancer.
//! `watched` has the problems of a group without a configuration, and `error_rise` detects the rise
//! in server errors that stops a series or a replacement.

mod blame;
mod cause;
mod certificate;
mod check;
mod droplet;
mod end;
mod error_rise;
mod explained;
mod failure;
mod finding;
mod firewall;
mod kind;
mod lasting;
mod list;
mod load;
mod lost_base;
mod notice;
mod rank;
mod release;
mod setup;
mod solution;
mod text;
mod watched;

pub(crate) use blame::may_rejected_version_be_to_blame;
pub(crate) use cause::{CauseHistory, CauseKind, Circumstances, LikelyCause, Place};
pub use check::findings;
pub(crate) use check::{errors_finding, firewall_gaps, other_limits};
pub(crate) use droplet::{attach_command, power_on_command};
pub(crate) use end::{describe_droplets_now, remind_of_clones};
pub(crate) use error_rise::{ErrorRise, ErrorShares, Excuses, ResponseSamples};
pub(crate) use failure::STATUS_PAGE;
pub(crate) use finding::FindingKey;
pub use finding::{Finding, Level};
pub use firewall::FirewallFault;
pub(crate) use firewall::{firewall_faults, may_base_be_cut_off};
pub use kind::FindingKind;
pub(crate) use list::{ProblemList, ProblemSources};
pub(crate) use load::LoadText;
pub(crate) use lost_base::{BaseState, describe_lost_base};
pub(crate) use notice::{Notice, NoticeKind};
pub(crate) use rank::Rank;
pub use release::ReleaseFinding;
pub use text::group_findings;
pub(crate) use text::{FindingGroup, GONE, RESOLVED};
pub(crate) use watched::{WatchedProblems, describe_missing_errors};
