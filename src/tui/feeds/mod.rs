//! The data that the interface reads apart from the control loop's state: live metrics, logs and
//! the recording. Each feed has its own thread.

pub(super) mod live_feed;
pub(super) mod log_feed;
pub(super) mod replay_feed;
