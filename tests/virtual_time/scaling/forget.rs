//! `limits --forget` while a service still has the samples that taught the limit.

use std::future::pending;
use std::sync::Arc;

use dropscale::cloud::Cloud;
use dropscale::cluster::Nonce;
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Operation};
use dropscale::worker::{Command, Setup, start};
use tokio::time::sleep;

use crate::random::traffic::day::{Day, Kind, Trouble, Workers};
use crate::random::traffic::run::{MINUTE, Stage, run_with};

async fn stored_limits(stage: &Stage) -> Vec<String> {
    let names = stage.cloud.tags().await.unwrap().into_iter().map(|tag| tag.name);
    names.filter(|name| name.starts_with("dropscale-full:")).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_a_later_overload_teaches_a_forgotten_limit_again() {
    let day = Day::new(4, 42.0, 91)
        .with(Trouble::always(Kind::Workers(Workers::full_at(0.5))))
        .with_step(50, 70.0);
    run_with(&day, async |stage| {
        let setup = Setup::new(vec![stage.setup.clone()], Arc::new(|| Nonce::new(1)));
        let service = start(stage.cloud.clone(), Arc::new(Processes), setup);
        sleep(MINUTE * 35).await;
        let forgotten = stored_limits(stage).await;
        assert_eq!(forgotten.len(), 1);

        let operation = Operation::requested(Change::ForgetLimit);
        service.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
        for _ in 0..55 {
            sleep(MINUTE).await;
            assert!(!stored_limits(stage).await.contains(&forgotten[0]));
        }
        assert_eq!(stored_limits(stage).await.len(), 1);
        pending::<()>().await;
    });
}
