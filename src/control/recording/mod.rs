//! Records metrics, events and logs in local files, so that they remain available after a droplet
//! is deleted. No scaling decision reads the recording.
//!
//! `entry` is the format, `files` names and prunes the files, and `writer` appends to them from its
//! own thread. `watch` turns the control loop's state into entries, `sampling` adds live samples,
//! and `final_logs` the logs of failed clones. `reader` collects the entries of a period, `owner`
//! leaves out those of other accounts, and `replay` arranges them for the screen. `symptom` and
//! `traffic` record the data in which `incident` finds problems, and `cause` records their likely
//! cause.

mod cause;
mod entry;
mod files;
mod final_logs;
mod incident;
mod owner;
mod reader;
mod replay;
mod sampling;
mod stored_text;
mod symptom;
mod traffic;
mod watch;
mod writer;

pub use cause::{CauseRecorder, CauseSource, RecordedCause};
pub use entry::{FinalLogs, LaneState};
pub(crate) use entry::{RecordedEvent, time};
pub(crate) use files::count_accounts;
pub use files::{RecordingKey, RecordingLimits};
pub(crate) use final_logs::FinalLogsHooks;
pub use incident::{Incident, closing_headline, find_incidents, find_present_incidents};
pub(crate) use incident::{IncidentStep, LEAD_UP_S, describe_calm};
pub use reader::{RecordedPeriod, read_live};
pub(crate) use replay::Lane;
pub use replay::Playback;
pub(crate) use sampling::RecentAnomalies;
pub use sampling::{LiveRecorder, record_live};
pub(crate) use stored_text::restore_advice;
pub(crate) use symptom::Symptom;
pub use watch::{StateRecorder, record_state};
pub use writer::Recorder;
