//! Ends a command only when the next one will see its changes. DigitalOcean can show them late.

use std::pin::pin;

use super::console::{Console, safe};
use super::exit::{Exit, Failure};
use super::session::{Session, block_on};
use super::signals::{Signals, is_stopping};
use crate::io::cloud::ConsistentCloud;
use crate::model::cluster::ClusterSpec;

/// Runs a command that may change the cluster, and waits until its changes are visible.
pub fn change(
    session: &Session,
    console: Console,
    command: impl AsyncFnOnce(&Session) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    block_on(settling(Box::pin(command(session)), session, console))
}

/// Like [`change`], within a runtime.
pub async fn settling<T>(
    command: impl Future<Output = T>,
    session: &Session,
    console: Console,
) -> T {
    let result = noting_delay(command, &session.cloud, || console.status(LATE)).await;
    settle(&session.cloud, session.spec(), console).await;
    result
}

const LATE: &str = "Waiting for DigitalOcean to show a change";
const SETTLING: &str = "Waiting until DigitalOcean shows the change. Ctrl-C ends only the wait";

/// Waits until the changes are visible, and warns if that is not certain. A signal ends the wait.
pub async fn settle(cloud: &ConsistentCloud, spec: &ClusterSpec, console: Console) {
    if is_stopping() || cloud.longest_wait().is_zero() {
        return;
    }
    let Ok(mut signals) = Signals::listen() else { return };

    let announce = || console.announce_wait(SETTLING);
    let problem = tokio::select! {
        () = signals.receive() => "stopped before the change was visible".to_owned(),
        missing = noting_delay(cloud.settle(spec), cloud, announce) => match missing {
            Ok(missing) if missing.is_empty() => return,
            Ok(missing) => format!("written, but not visible yet: {}", missing.join("; ")),
            Err(error) => format!("cannot check whether the change is visible: {error}"),
        },
    };
    console.warn(&safe(&format!("{problem}. The next command may not see it"), console.style));
}

/// Calls `announce` once if `work` has to wait for a late response, and keeps its result until the
/// end.
async fn noting_delay<T, Announcement>(
    work: impl Future<Output = T>,
    cloud: &ConsistentCloud,
    announce: impl FnOnce() -> Announcement,
) -> T {
    let mut work = pin!(work);
    let _announcement = tokio::select! {
        biased;
        () = cloud.delayed() => announce(),
        result = &mut work => return result,
    };
    work.await
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use jiff::Timestamp;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::io::cloud::Cloud;
    use crate::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock};

    /// Writes a tag and settles. Returns how long that took, and whether another client's next list
    /// has the tag.
    async fn write(consistency: &str, seed: u64) -> (Duration, bool) {
        let text =
            format!("description = ''\nconsistency = {{ {consistency} }}\nworkload.base = 1.0");
        let scenario = Scenario::parse(&text, "late").unwrap();
        let clock =
            Arc::new(TokioClock::starting_at(Timestamp::from_second(1_780_000_000).unwrap()));
        let client = Arc::new(SimulatedCloud::new(
            SharedWorld::new(&scenario, seed, clock.clone()).unwrap(),
            clock,
        ));
        let spec = scenario.cluster_spec();
        let base = client.droplets("web").await.unwrap()[0].id;
        sleep(Duration::from_secs(60)).await;
        let cloud = ConsistentCloud::new(client.clone(), &spec.timing);
        let started = Instant::now();
        cloud.add_tag("new", base).await.unwrap();
        assert_eq!(cloud.settle(&spec).await.unwrap(), [""; 0]);
        (started.elapsed(), client.droplets("web").await.unwrap()[0].has_tag("new"))
    }

    #[tokio::test(start_paused = true)]
    async fn the_wait_is_about_as_long_as_the_lag() {
        for lag in [0, 1, 20, 60].map(Duration::from_secs) {
            let (time, is_shown) = write(&format!("lag = '{}s'", lag.as_secs()), 1).await;
            assert!(
                is_shown && time <= lag * 2 && time <= lag + Duration::from_secs(8),
                "{lag:?}: {time:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_current_response_is_not_enough_if_only_some_are_late() {
        for seed in 0..50 {
            assert!(write("lag = '10s', late_share = 0.5", seed).await.1, "{seed}");
        }
    }
}
