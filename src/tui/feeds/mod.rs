//! What the interface reads besides the control loop. Each feed has its own thread.

pub(super) mod live_feed;
pub(super) mod log_feed;
pub(super) mod replay_feed;
