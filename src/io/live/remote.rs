//! Runs the probe on a droplet over SSH, and connects again if that fails.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::timeout;

use super::parse::ProbeParser;
use super::{LiveSink, LiveSource};
use crate::io::ssh::{
    ConfiguredHooks, Reconnect, RemoteProcess, Ssh, SshError, join_for_any_shell,
};
use crate::model::cluster::Droplet;

const PROBE: &str = include_str!("../../../assets/probe.sh");
/// The probe's timeout is long: an overloaded droplet responds late, and a new login adds load.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_RESPONSE_BYTES: usize = 16 * 1024;
const MAX_RESPONSES_WITHOUT_SAMPLE: usize = 3;

impl LiveSource for Ssh {
    fn sample(&self, droplet: Droplet, sink: LiveSink) -> BoxFuture<'static, ()> {
        let ssh = self.clone();
        Box::pin(keep_sampling(move || ssh.clone(), droplet, sink))
    }
}

/// Reads the SSH settings again for each connection, so that a reload takes effect.
impl LiveSource for Arc<ConfiguredHooks> {
    fn sample(&self, droplet: Droplet, sink: LiveSink) -> BoxFuture<'static, ()> {
        let hooks = Arc::clone(self);
        Box::pin(keep_sampling(move || hooks.ssh(), droplet, sink))
    }
}

async fn keep_sampling(settings: impl Fn() -> Ssh, droplet: Droplet, mut sink: LiveSink) {
    let mut reconnect = Reconnect::default();
    loop {
        let Err(error) = connect(&settings(), &droplet, &mut sink).await;
        sink.fail(error);
        reconnect.wait().await;
    }
}

/// Why a droplet delivers no live metrics.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProbeFailure {
    #[error(transparent)]
    Login(SshError),
    #[error(transparent)]
    Response(SshError),
}

/// Starts the probe and requests one response, to check that it works on a droplet.
pub(crate) async fn try_probe(ssh: &Ssh, droplet: &Droplet) -> Result<(), ProbeFailure> {
    let mut probe = start(ssh, droplet).await.map_err(ProbeFailure::Login)?;
    request_in_time(&mut probe, &mut ProbeParser::default(), 0)
        .await
        .map_err(ProbeFailure::Response)
}

async fn start(ssh: &Ssh, droplet: &Droplet) -> Result<RemoteProcess, SshError> {
    let script: Vec<&str> =
        PROBE.lines().map(str::trim).filter(|line| !line.starts_with('#')).collect();
    // `assets/dispatch.sh` recognises the request by its comment, and runs the probe that is
    // installed.
    let command = format!(
        "# dropscale-probe\nexec {}",
        join_for_any_shell(&["sh", "-c", &script.join("\n")])
    );
    ssh.start_stream(droplet, &command).await
}

/// Reports samples until the connection fails. Only one request is pending at a time.
async fn connect(ssh: &Ssh, droplet: &Droplet, sink: &mut LiveSink) -> Result<!, SshError> {
    let mut probe = start(ssh, droplet).await?;
    let mut parser = ProbeParser::default();

    let mut responses_without_sample = 0;
    while responses_without_sample < MAX_RESPONSES_WITHOUT_SAMPLE {
        let second = sink.next_second().await;
        request_in_time(&mut probe, &mut parser, second).await?;
        if let Some(sample) = parser.finish(sink.second()) {
            responses_without_sample = 0;
            sink.send(sample);
        } else {
            responses_without_sample += 1;
        }
    }
    Err(SshError::Connection("cannot read /proc there".to_owned()))
}

async fn request_in_time(
    probe: &mut RemoteProcess,
    parser: &mut ProbeParser,
    second: i64,
) -> Result<(), SshError> {
    let response = timeout(RESPONSE_TIMEOUT, request(probe, parser, second)).await;
    response.unwrap_or(Err(SshError::NoResponse(RESPONSE_TIMEOUT)))
}

async fn request(
    probe: &mut RemoteProcess,
    parser: &mut ProbeParser,
    second: i64,
) -> Result<(), SshError> {
    probe.send(&parser.request(second)).await;
    parser.message = None;

    let mut room = MAX_RESPONSE_BYTES;
    while let Some(line) = probe.output.next_part(room).await {
        let length = line.len() + 1;
        if length > room {
            return Err(SshError::Connection("the response is too long".to_owned()));
        }
        room -= length;

        let is_last_line = parser.read(&line);
        if is_last_line {
            return Ok(());
        }
    }
    Err(SshError::Connection(parser.message.take().unwrap_or_else(|| "connection lost".to_owned())))
}
