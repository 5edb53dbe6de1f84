//! The machines that scale a cluster know about each other.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use super::bench::Bench;
use crate::support::driving::Drive;

#[tokio::test(start_paused = true)]
async fn a_machine_that_scales_is_known_until_45_minutes_after_its_end() {
    let mut bench = Bench::new("");
    let mut first = bench.controller();
    let started = tokio::time::Instant::now();
    while started.elapsed().as_secs() < 3600 {
        let evaluation = first.evaluate().await.unwrap();
        first.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await;
        sleep(Duration::from_secs(60)).await;
    }
    let is_about_it = |path: &str| path.contains("dropscale-seen:");
    let requests =
        bench.world.with(|world| world.log().iter().filter(|call| is_about_it(&call.path)).count());
    assert_eq!(requests, 5, "it writes three tags and deletes two of them");
    let host = bench.look().await.scaled_by().unwrap().host.clone();
    Arc::make_mut(&mut bench.policy).max = 9;
    let mut other = bench.controller();
    let texts = async |other: &mut dropscale::worker::Controller| -> Vec<String> {
        other
            .evaluate()
            .await
            .unwrap()
            .findings
            .iter()
            .map(|finding| finding.text().plain())
            .collect()
    };
    let limits = format!(
        "{host} keeps 1 to 4 droplets, and this machine 1 to 9: use the same `min` and `max` on \
         both machines"
    );
    assert!(texts(&mut other).await.contains(&limits));
    sleep(Duration::from_mins(46)).await;
    let texts = texts(&mut other).await;
    assert!(
        texts.iter().any(|text| text.starts_with("nothing has scaled this cluster since ")),
        "{texts:?}"
    );
}
