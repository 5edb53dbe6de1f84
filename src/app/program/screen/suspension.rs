//! Removes the frame before Ctrl-Z stops the process. The cursor waits at the top of the frame, so
//! the shell would write over it.

use std::{io, thread};

use nix::unistd::{getpgrp, getsid};
use rustix::process::{Signal, getpid, kill_process};
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{Signal as Stream, SignalKind, signal};

use super::Screen;
use crate::tui::has_shell;

/// Handles Ctrl-Z until the process ends.
pub fn watch(screen: &'static Screen) -> io::Result<()> {
    // Only a shell can resume the process, so Ctrl-Z stays ignored without one.
    if !is_job_of_shell() {
        return Ok(());
    }

    let runtime = Builder::new_current_thread().enable_io().build()?;
    let requests = listen(&runtime, Signal::TSTP)?;
    let suspension = thread::Builder::new().name("suspension".to_owned());
    suspension.spawn(move || suspend_on_request(screen, &runtime, requests))?;
    Ok(())
}

fn suspend_on_request(screen: &Screen, runtime: &Runtime, mut requests: Stream) -> io::Result<()> {
    while runtime.block_on(requests.recv()).is_some() {
        // Threads run for a moment after the signal to stop. The lock keeps them from drawing.
        let mut terminal = screen.terminal();
        let _ = terminal.vacate();

        let mut resumptions = listen(runtime, Signal::CONT)?;
        kill_process(getpid(), Signal::STOP)?;
        runtime.block_on(resumptions.recv());

        // A second Ctrl-Z from before the stop must not stop the process again.
        requests = listen(runtime, Signal::TSTP)?;
    }
    Ok(())
}

fn listen(runtime: &Runtime, wanted: Signal) -> io::Result<Stream> {
    let _context = runtime.enter();
    signal(SignalKind::from_raw(wanted.as_raw()))
}

/// Returns true if a shell runs this process as a job, with its own process group in the session.
fn is_job_of_shell() -> bool {
    has_shell() && getsid(None) != Ok(getpgrp())
}
