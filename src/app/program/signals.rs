//! Ctrl-C, SIGTERM, and the SIGHUP of a lost connection. They end the program immediately, unless a
//! command listens to them. Commands only listen while they may change something.

use std::process::{self, Command, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, thread};

use futures::future::OptionFuture;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::console::Console;
use super::exit::{Exit, Failure};
use super::session::block_on;
use crate::model::cluster::{Advice, advise};
use crate::util::advice::dropscale;

/// The failure of a program that has not waited for the end of an interrupted operation.
pub fn abandoned() -> Advice {
    advise!(
        "exited before the operation finished. Run {} to finish or undo it",
        dropscale("doctor --fix")
    )
}

/// How long a program that was asked to end waits for its terminal.
const LAST_OUTPUT_TIMEOUT: Duration = Duration::from_secs(2);

/// Whether any listener of this process has received a signal.
static IS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Whether a command has listened to signals, has stopped that, and has not started again.
static HAS_STOPPED_LISTENING: AtomicBool = AtomicBool::new(false);

/// The exit code that a shell shows for a program that Ctrl-C has ended.
const ENDED_BY_CTRL_C: i32 = 130;

/// Whether the program was started with SIGHUP ignored, as under `nohup`. Reading that needs
/// `unsafe` or Linux's `/proc`, so a child shell, which inherits it, sends itself the signal.
static IS_HANGUP_IGNORED: LazyLock<bool> = LazyLock::new(|| {
    let mut shell = Command::new("/bin/sh");
    shell
        .args(["-c", "kill -HUP $$"])
        .env_clear()
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    shell.status().is_ok_and(|status| status.success())
});

/// Returns true if a signal has asked the program to end.
pub fn is_stopping() -> bool {
    IS_STOPPING.load(Ordering::Relaxed)
}

/// Waits for the last output. A frozen terminal may take it much later, so a signal ends the wait.
pub fn wait_unless_stopped(written: impl Future) {
    let _ = block_on(async {
        let mut signals = Signals::listen()?;
        let patience = OptionFuture::from(is_stopping().then(|| sleep(LAST_OUTPUT_TIMEOUT)));
        tokio::select! {
            _ = written => {}
            () = signals.receive() => {}
            Some(()) = patience => {}
        }
        Ok(())
    });
}

/// Listens to the signals that end the program.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// The listener for SIGHUP, unless that is ignored, means something else, or a signal has come.
    pub hangup: Option<Signal>,
    pub was_received: bool,
}

impl Signals {
    pub fn listen() -> Result<Self, Failure> {
        let listen = |kind| signal(kind).map_err(|error| cannot_listen(&error));
        let interrupt = listen(SignalKind::interrupt())?;
        let terminate = listen(SignalKind::terminate())?;
        let hangup = if *IS_HANGUP_IGNORED { None } else { Some(listen(SignalKind::hangup())?) };
        HAS_STOPPED_LISTENING.store(false, Ordering::Relaxed);
        Ok(Self { interrupt, terminate, hangup, was_received: false })
    }

    /// Lets signals end the program again, until the next [`Self::listen`]. Tokio never removes its
    /// handlers, and a question blocks this thread, so that takes another thread.
    pub fn stop_listening(mut self) -> Result<(), Failure> {
        HAS_STOPPED_LISTENING.store(true, Ordering::Relaxed);
        let exit_on_signal = async move {
            self.receive().await;
            if HAS_STOPPED_LISTENING.load(Ordering::Relaxed) {
                process::exit(ENDED_BY_CTRL_C);
            }
            Ok(())
        };
        let thread = thread::Builder::new().name("signals".to_owned());
        thread.spawn(|| block_on(exit_on_signal)).map_err(|error| cannot_listen(&error))?;
        Ok(())
    }

    pub async fn receive(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            Some(_) = OptionFuture::from(self.hangup.as_mut().map(Signal::recv)) => {}
        }
        // A closed terminal can send several hangups, which must not count as further signals.
        self.hangup = None;
        self.was_received = true;
        IS_STOPPING.store(true, Ordering::Relaxed);
    }

    /// Runs `work`. The first signal cancels `stop`, so that the work can end early. The second
    /// signal abandons it.
    pub async fn guard<T>(
        &mut self,
        work: impl Future<Output = T>,
        stop: &CancellationToken,
        console: Console,
    ) -> Result<T, Failure> {
        let two_signals = async {
            self.receive().await;
            let _stopping =
                console.announce_wait("Stopping. Press Ctrl-C again to exit immediately");
            stop.cancel();
            self.receive().await;
        };
        tokio::select! {
            biased;
            result = work => Ok(result),
            () = two_signals => Err(Failure::new(Exit::Failed, abandoned())),
        }
    }
}

fn cannot_listen(error: &io::Error) -> Failure {
    Failure::new(Exit::Failed, format!("cannot listen to signals: {error}"))
}
